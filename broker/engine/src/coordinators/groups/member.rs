//! A member of a consumer group, and the requests of members.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use ringlog_kafka::group_log::{ClassicInfo, StoredMember};
use ringlog_reactor::{Instant, oneshot};
use ringlog_storage::PartitionId;

use crate::ops::error::ErrorKind;

/// The kind of the members that read topics. Only their partitions can be assigned by the broker.
pub const CONSUMER: &str = "consumer";

/// A client that wants to join a group.
#[derive(Clone, Debug)]
pub struct Join {
    /// The client's id; empty if it has none yet.
    pub member: String,
    /// The instance id of a static member, which it keeps over restarts.
    pub instance: Option<String>,
    /// The client id.
    pub client: String,
    /// The client's address.
    pub host: String,
    /// How long the client may be silent.
    pub session: Duration,
    /// How long the client may take to join again.
    pub rebalance: Duration,
    /// The kind of the members, for example `consumer`.
    pub protocol_type: String,
    /// The client's assignment protocols, the preferred one first, each with its subscription.
    pub protocols: Vec<(String, Bytes)>,
    /// The client must join again with the id that it gets (KIP-394).
    pub must_return: bool,
    /// The client knows that a leader may have nothing to assign (KIP-814).
    pub can_skip: bool,
}

#[cfg(test)]
impl Join {
    /// A consumer that has no id yet, and gets one with its first generation.
    pub fn first() -> Join {
        Join {
            member: String::new(),
            instance: None,
            client: "client".to_owned(),
            host: String::new(),
            session: Duration::from_secs(10),
            rebalance: Duration::from_secs(60),
            protocol_type: "consumer".to_owned(),
            protocols: vec![("range".to_owned(), Bytes::new())],
            must_return: false,
            can_skip: true,
        }
    }
}

/// The reply to a member that has joined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    pub generation: i32,
    /// The kind of the members.
    pub protocol_type: String,
    /// How partitions are assigned.
    pub protocol: String,
    /// The member that assigns the partitions.
    pub leader: String,
    /// The id of this member.
    pub member: String,
    /// This member leads, and the last assignment is still valid.
    pub skip_assignment: bool,
    /// For the leader: all members, with their instance ids and subscriptions.
    pub members: Vec<(String, Option<String>, Bytes)>,
}

/// The reply to a member that could not join: the error, and the id with which it must join again.
pub type JoinReply = Result<Joined, (ErrorKind, String)>;

/// The reply to a member that wants its partitions: the protocol type, the protocol, and the partitions.
pub type SyncReply = Result<(String, String, Bytes), ErrorKind>;

/// A heartbeat of a member whose partitions the broker assigns. A field that is `None` is unchanged.
#[derive(Clone, Debug, Default)]
pub struct Heartbeat {
    /// The member's id.
    pub member: String,
    /// The epoch that the member has; 0 to join, and negative to leave.
    pub epoch: i32,
    /// The instance id of a static member, which it keeps over restarts.
    pub instance: Option<String>,
    /// The member replaces the one with its instance id, even if that one still runs, as in a classic group.
    pub takes_over: bool,
    /// The member's rack, if it has reported one.
    pub rack: Option<String>,
    /// The client id.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// How long the member may take to give partitions back.
    pub rebalance: Option<Duration>,
    /// The names of the topics that the member wants.
    pub topics: Option<Vec<String>>,
    /// The member also wants the topics whose names match this regular expression. Empty: there is none.
    pub pattern: Option<String>,
    /// How the member wants the partitions to be assigned.
    pub assignor: Option<String>,
    /// The partitions that the member reads.
    pub owned: Option<BTreeSet<PartitionId>>,
    /// Set if this heartbeat stands for the join of a member with the classic protocol.
    pub classic: Option<ClassicInfo>,
}

/// The reply to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// The epoch of the member.
    pub epoch: i32,
    /// When the next heartbeat is due.
    pub next: Duration,
    /// The partitions that the member may read, if they have changed, or the client does not know them.
    pub partitions: Option<BTreeSet<PartitionId>>,
}

/// The identity with which a client commits offsets, or sends another request as a member.
#[derive(Clone, Copy, Debug)]
pub struct CommitAs<'a> {
    /// The id of the member; empty if the client is not a member.
    pub member: &'a str,
    /// The instance id of a static member, which it keeps over restarts.
    pub instance: Option<&'a str>,
    /// The client's generation or epoch; negative if the client is no member.
    pub generation: i32,
}

impl CommitAs<'_> {
    /// A client that chooses its partitions itself needs no group for its offsets.
    ///
    /// # Errors
    /// If the client is a member of a group that does not exist any more.
    pub fn check_without_group(self) -> Result<(), ErrorKind> {
        if self.generation < 0 { Ok(()) } else { Err(ErrorKind::EarlierGeneration) }
    }
}

/// A member of a classic group.
pub struct Member {
    pub id: String,
    /// The instance id of a static member, which it keeps over restarts.
    pub instance: Option<String>,
    /// The client id.
    pub client: String,
    /// The member's address.
    pub host: String,
    /// How long the member may be silent.
    pub session: Duration,
    /// How long the member may take to join again.
    pub rebalance: Duration,
    /// The member's assignment protocols, each with its subscription.
    pub protocols: Vec<(String, Bytes)>,
    /// The member's partitions.
    pub assignment: Bytes,
    /// The member is removed if it is silent until this time.
    pub alive_until: Instant,
    /// The member waits for the next generation.
    pub joining: Option<oneshot::Sender<JoinReply>>,
    /// The member waits for its partitions.
    pub syncing: Option<oneshot::Sender<SyncReply>>,
}

impl Member {
    /// A new member.
    pub fn new(id: String, join: Join, now: Instant) -> Member {
        Member {
            id,
            instance: join.instance,
            client: join.client,
            host: join.host,
            session: join.session,
            rebalance: join.rebalance,
            protocols: join.protocols,
            assignment: Bytes::new(),
            alive_until: now + join.session,
            joining: None,
            syncing: None,
        }
    }

    /// Restores a member from its stored form.
    pub fn restored(stored: StoredMember, protocol: Option<&String>, now: Instant) -> Member {
        let milliseconds = |ms: i32| Duration::from_millis(ms.max(0) as u64);
        let session = milliseconds(stored.session_ms);
        Member {
            id: stored.id,
            instance: stored.instance,
            client: stored.client,
            host: stored.host,
            session,
            rebalance: milliseconds(stored.rebalance_ms),
            protocols: protocol.map(|name| (name.clone(), stored.subscription.into())).into_iter().collect(),
            assignment: stored.assignment.into(),
            alive_until: now + session,
            joining: None,
            syncing: None,
        }
    }

    /// The member in the form in which the log stores it.
    pub fn stored(&self, protocol: &str, assignment: &Bytes) -> StoredMember {
        StoredMember {
            id: self.id.clone(),
            instance: self.instance.clone(),
            client: self.client.clone(),
            host: self.host.clone(),
            rebalance_ms: self.rebalance.as_millis() as i32,
            session_ms: self.session.as_millis() as i32,
            subscription: self.wants(protocol).to_vec(),
            assignment: assignment.to_vec(),
        }
    }

    /// The member's subscription for this protocol.
    pub fn wants(&self, protocol: &str) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| name == protocol);
        found.map_or_else(Bytes::new, |(_, wants)| wants.clone())
    }

    /// Whether this is the static member with this instance id.
    pub fn is_instance(&self, instance: Option<&str>) -> bool {
        instance.is_some() && self.instance.as_deref() == instance
    }

    /// Updates a member that joins again, perhaps with another subscription.
    pub fn rejoin(&mut self, join: Join, now: Instant) {
        (self.protocols, self.session, self.rebalance) = (join.protocols, join.session, join.rebalance);
        self.heard(now);
    }

    /// Sends an error to the member's waiting requests.
    pub fn refuse_waiting(&mut self, code: ErrorKind) {
        if let Some(waiting) = self.joining.take() {
            waiting.send(Err((code, self.id.clone())));
        }
        if let Some(waiting) = self.syncing.take() {
            waiting.send(Err(code));
        }
    }

    /// Extends the member's session, because it has sent a request.
    pub fn heard(&mut self, now: Instant) {
        self.alive_until = now + self.session;
    }

    /// Whether the member waits for a reply, so that it cannot send heartbeats.
    pub fn waits(&self) -> bool {
        self.joining.is_some() || self.syncing.is_some()
    }
}
