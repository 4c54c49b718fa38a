//! A member of a consumer group: what its consumer and the task that sends its heartbeats share.
//!
//! Invariant: the broker gives a partition to another member only when a heartbeat has shown that this one
//! does not have it any more. So the consumer stops reading first ([`Membership::reads`]), and a heartbeat
//! also names the partitions that the consumer may begin to read before the reply comes. Tested by
//! `a_member_names_what_it_may_begin_to_read`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::{GroupAction, GroupPartition, GroupReply, GroupRequest};

use crate::driver::lock::Lock;
use crate::driver::notify::{Notified, Notify};
use crate::error::{AdminError, ErrorCode};
use crate::platform::random_u64;

/// The epoch of a heartbeat with which a member joins, or leaves.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;

/// What the consumer and the task that sends heartbeats share.
#[derive(Debug)]
pub(crate) struct Membership {
    group: String,
    id: String,
    topics: Vec<String>,
    state: Lock<State>,
    /// Notified after each heartbeat.
    heard: Notify,
    /// Notified when the next heartbeat is due at once.
    is_urgent: Notify,
}

#[derive(Debug, Default)]
struct State {
    epoch: i32,
    /// The partitions that the member may read.
    partitions: Vec<GroupPartition>,
    /// Grows with every change of the partitions.
    version: u64,
    /// The partitions that the consumer reads.
    owned: Vec<GroupPartition>,
    /// The broker does not know `owned` yet.
    has_changed: bool,
    /// How often the group has given its partitions to others without asking.
    losses: u64,
    /// The group has refused the member for good.
    failure: Option<AdminError>,
    is_leaving: bool,
    has_left: bool,
}

impl State {
    /// The partitions that the consumer reads, or may begin to read at any time.
    fn claimed(&self) -> BTreeSet<GroupPartition> {
        self.partitions.iter().chain(&self.owned).copied().collect()
    }
}

impl Membership {
    /// A member that has not joined yet.
    pub fn new(group: String, topics: Vec<String>) -> Arc<Membership> {
        Arc::new(Membership {
            group,
            id: format!("{:016x}{:016x}", random_u64(), random_u64()),
            topics,
            state: Lock::default(),
            heard: Notify::new(),
            is_urgent: Notify::new(),
        })
    }

    // For the task that sends heartbeats.

    /// Resolves when the next heartbeat is due at once.
    pub fn urgent(&self) -> Notified<'_> {
        self.is_urgent.notified()
    }

    /// Whether the broker must know something at once.
    pub fn is_due(&self) -> bool {
        let state = self.state.lock();
        state.has_changed || state.is_leaving
    }

    /// Whether the next heartbeat is the last one.
    pub fn is_leaving(&self) -> bool {
        self.state.lock().is_leaving
    }

    /// A heartbeat was sent, and its reply taken.
    pub fn sent(&self, was_last: bool) {
        self.state.lock().has_left = was_last;
        self.heard.notify_all();
    }

    /// Takes the reply to a heartbeat. Returns when the next one is due.
    pub fn take(&self, answer: Result<GroupReply, AdminError>) -> Result<Duration, AdminError> {
        let mut state = self.state.lock();
        let answer = match answer {
            Ok(GroupReply::Heard { epoch, heartbeat_ms, partitions }) => {
                state.epoch = epoch;
                if let Some(partitions) = partitions.filter(|partitions| *partitions != state.partitions) {
                    state.partitions = partitions;
                    state.version += 1;
                }
                return Ok(Duration::from_millis(heartbeat_ms.into()));
            }
            Ok(_) => Err(AdminError::BadAnswer { reason: "it is none to a heartbeat".into() }),
            Err(error) => Err(error),
        };
        match &answer {
            // Others may have its partitions already.
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnknownMember => {
                state.epoch = JOINS;
                state.partitions.clear();
                state.version += 1;
                state.losses += 1;
            }
            Err(error @ AdminError::Refused(refusal))
                if !refusal.code.is_retryable() && !refusal.is_for_next_leader() =>
            {
                state.failure = Some(error.clone());
            }
            // The broker may not know what the consumer reads.
            _ => state.has_changed = !state.is_leaving,
        }
        answer
    }

    /// The next heartbeat.
    pub fn heartbeat(&self, client: &str) -> GroupRequest {
        let mut state = self.state.lock();
        let epoch = if state.is_leaving { LEAVES } else { state.epoch };
        state.has_changed = false;
        let action = GroupAction::Heartbeat {
            member: self.id.clone(),
            epoch,
            client: client.to_owned(),
            topics: (epoch == JOINS).then(|| self.topics.clone()),
            // In each heartbeat: the reply with new partitions may have been lost.
            owned: Some(state.claimed().into_iter().collect()),
        };
        GroupRequest { group: self.group.clone(), action }
    }

    // For the consumer.

    /// The group.
    pub fn group(&self) -> &str {
        &self.group
    }

    /// The id and the epoch, for commits, and how often the partitions were lost.
    pub fn id(&self) -> (String, i32, u64) {
        let state = self.state.lock();
        (self.id.clone(), state.epoch, state.losses)
    }

    /// Why the group does not take the member any more.
    pub fn take_failure(&self) -> Option<AdminError> {
        self.state.lock().failure.take()
    }

    /// Sends the next heartbeat at once, and waits for it.
    pub async fn beat_now(&self) {
        let heard = self.heard();
        self.is_urgent.notify_all();
        heard.await;
    }

    /// The partitions that the consumer may read, and their version.
    pub fn partitions(&self) -> (u64, Vec<GroupPartition>) {
        let state = self.state.lock();
        (state.version, state.partitions.clone())
    }

    /// The version of the partitions.
    pub fn version(&self) -> u64 {
        self.state.lock().version
    }

    /// The consumer reads the partitions of this version from now on, and no others. Returns false if there
    /// is a newer version: then the broker may have given some of them to other members.
    pub fn reads(&self, version: u64) -> bool {
        let mut state = self.state.lock();
        if state.version != version {
            return false;
        }
        let before = state.claimed();
        state.owned = state.partitions.clone();
        if state.claimed() != before {
            state.has_changed = true;
            drop(state);
            self.is_urgent.notify_all();
        }
        true
    }

    /// Resolves after the next heartbeat.
    pub fn heard(&self) -> Notified<'_> {
        self.heard.notified()
    }

    /// Leaves the group. [`Membership::left`] waits until the broker knows it.
    pub fn leave(&self) {
        self.state.lock().is_leaving = true;
        self.is_urgent.notify_all();
    }

    /// Waits until the last heartbeat was sent.
    pub async fn left(&self) {
        loop {
            let heard = self.heard();
            if self.state.lock().has_left {
                return;
            }
            heard.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_names_what_it_may_begin_to_read() {
        let given = |partitions: &[u32]| {
            let all =
                partitions.iter().map(|partition| GroupPartition { topic_id: 1, partition: *partition });
            all.collect::<Vec<_>>()
        };
        let heard =
            |partitions| GroupReply::Heard { epoch: 1, heartbeat_ms: 1, partitions: Some(partitions) };
        let member = Membership::new("readers".to_owned(), Vec::new());
        let named = || match member.heartbeat("client").action {
            GroupAction::Heartbeat { owned, .. } => owned.expect("a heartbeat names the partitions"),
            other => panic!("{other:?}"),
        };
        member.take(Ok(heard(given(&[0, 1])))).expect("it is a member");
        let (earlier, _) = member.partitions();
        assert_eq!(named(), given(&[0, 1]), "the consumer may begin to read them at any time");

        member.take(Ok(heard(given(&[0])))).expect("it is a member");
        assert_eq!(named(), given(&[0]));
        assert!(!member.reads(earlier), "another member may have partition 1 now");

        let (version, _) = member.partitions();
        assert!(member.reads(version));
        member.take(Ok(heard(given(&[2])))).expect("it is a member");
        assert_eq!(named(), given(&[0, 2]), "the consumer still reads partition 0");
    }
}
