//! A member of a consumer group: what its consumer and the driver's tasks share.
//!
//! Invariant: the broker gives a partition to another member only when a heartbeat has shown that this one
//! does not have it any more. So a heartbeat names the partitions in the inbox, and also those that may be
//! added to it before the reply comes. Tested by
//! `a_member_names_what_it_may_begin_to_read`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::{
    GroupAction, GroupPartition, GroupReply, GroupRequest, MemberRequest, TransactionReply,
};

use crate::consumer::inbox::{Inbox, Queues, Snapshot};
use crate::consumer::plan::MemberPlan;
use crate::driver::lock::Lock;
use crate::driver::notify::{Notified, Notify};
use crate::error::{AdminError, ErrorCode};
use crate::platform::cold::ColdCollect;
use crate::platform::{now, random_u64};

/// Applications filter their logs by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "ringlog_client::membership";

/// The epoch of a heartbeat with which a member joins, leaves, or leaves until its restart.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const RESTARTS: i32 = -2;

#[derive(Debug)]
pub(crate) struct Membership {
    pub plan: MemberPlan,
    pub inbox: Arc<Inbox>,
    /// One commit runs at a time, so that an earlier one does not replace a later one.
    pub is_committing: Lock<bool>,
    pub commit_ended: Notify,
    id: String,
    state: Lock<State>,
    /// Notified after each heartbeat.
    heard: Notify,
    /// Notified when the next heartbeat is due at once.
    is_urgent: Notify,
}

#[derive(Debug, Default)]
struct State {
    epoch: i32,
    /// The topics that the member wants, in their order.
    topics: Vec<String>,
    /// The partitions that the member may read.
    partitions: BTreeSet<GroupPartition>,
    /// The broker does not know yet which partitions the member reads, or which topics it wants.
    has_changed: bool,
    /// The broker has accepted the member once. From then on, the member does not replace another one with
    /// the same instance id.
    has_joined: bool,
    /// The refusal of the last heartbeat, if another process has the instance.
    replaced: Option<AdminError>,
    is_leaving: bool,
    has_left: bool,
}

/// Offsets to store, and the transaction that they belong to, if any.
#[derive(Debug)]
pub(crate) struct Commit {
    pub snapshot: Snapshot,
    pub transaction: Option<(Arc<str>, TransactionReply)>,
}

/// A member that leaves its group when this is dropped. Without a consumer, it would keep its partitions.
#[derive(Debug)]
pub(crate) struct Joined(pub Arc<Membership>);

impl Drop for Joined {
    fn drop(&mut self) {
        self.0.leave();
    }
}

impl Membership {
    /// A member that has not joined yet.
    pub fn new(plan: MemberPlan, topics: Vec<String>) -> Arc<Membership> {
        Arc::new(Membership {
            inbox: Inbox::new(plan.reading),
            plan,
            is_committing: Lock::default(),
            commit_ended: Notify::new(),
            id: format!("{:016x}{:016x}", random_u64(), random_u64()),
            state: Lock::new(State { topics, ..State::default() }),
            heard: Notify::new(),
            is_urgent: Notify::new(),
        })
    }

    // For the task that sends heartbeats.

    /// Resolves when the next heartbeat is due at once.
    pub fn urgent(&self) -> Notified<'_> {
        self.is_urgent.notified()
    }

    /// Whether a heartbeat must be sent at once.
    pub fn is_due(&self) -> bool {
        let state = self.state.lock();
        state.has_changed || state.is_leaving
    }

    /// Whether the next heartbeat is the last one.
    pub fn is_leaving(&self) -> bool {
        self.state.lock().is_leaving
    }

    /// Notes that a heartbeat was sent and its reply was handled.
    pub fn sent(&self, was_last: bool) {
        self.state.lock().has_left = was_last;
        self.heard.notify_all();
    }

    /// Takes the reply to a heartbeat. Returns when the next one is due.
    pub fn take(&self, answer: Result<GroupReply, AdminError>) -> Result<Duration, AdminError> {
        let mut state = self.state.lock();
        let error = match answer {
            Ok(GroupReply::Heard { epoch, heartbeat_ms, partitions }) => {
                (state.epoch, state.has_joined, state.replaced) = (epoch, true, None);
                if let Some(partitions) = partitions
                    .map(|all| all.into_iter().collect_cold::<BTreeSet<_>>())
                    .filter(|new| *new != state.partitions)
                {
                    self.inbox.with(|queues| queues.revoke_all_but(&partitions, now()));
                    self.inbox.changed.notify_all();
                    state.partitions = partitions;
                }
                return Ok(Duration::from_millis(heartbeat_ms.into()));
            }
            Ok(_) => AdminError::BadAnswer { reason: "it is none to a heartbeat".into() },
            Err(error) => error,
        };
        let code = if let AdminError::Refused(refusal) = &error { Some(refusal.code) } else { None };
        // Other members may have the partitions already. `GroupInUse`: another process has the instance id.
        if matches!(code, Some(ErrorCode::UnknownMember | ErrorCode::GroupInUse)) && !state.is_leaving {
            if !std::mem::take(&mut state.partitions).is_empty() {
                tracing::warn!(target: LOG_TARGET, group = self.plan.group, %error, "the member has lost its partitions");
            }
            self.inbox.with(Queues::lose_all);
        }
        if code == Some(ErrorCode::GroupInUse) {
            state.replaced = Some(error.clone());
        }
        match code {
            Some(ErrorCode::UnknownMember) => state.epoch = JOINS,
            _ if is_lasting(&error) => self.inbox.with(|queues| queues.refused(error.clone())),
            // The broker may not know what the consumer reads.
            _ => state.has_changed = !state.is_leaving,
        }
        Err(error)
    }

    /// The next heartbeat.
    pub fn heartbeat(&self, client: &str) -> MemberRequest {
        let (mut state, plan) = (self.state.lock(), &self.plan);
        let epoch = match (state.is_leaving, &plan.instance) {
            (false, _) => state.epoch,
            (true, None) => LEAVES,
            (true, Some(_)) => RESTARTS,
        };
        state.has_changed = false;
        let owned = self.inbox.with(|queues| queues.owned());
        let action = GroupAction::Heartbeat {
            member: self.id.clone(),
            epoch,
            client: client.to_owned(),
            topics: (epoch == JOINS || plan.pattern.is_some()).then(|| state.topics.clone()),
            // Sent in each heartbeat, because a reply with new partitions may have been lost.
            owned: Some(owned.union(&state.partitions).copied().collect()),
        };
        let rebalance = plan.rebalance_timeout.filter(|_| epoch == JOINS);
        MemberRequest {
            instance: plan.instance.clone(),
            rebalance_ms: rebalance
                .map_or(0, |time| u32::try_from(time.as_millis()).unwrap_or(u32::MAX).max(1)),
            is_first: !state.has_joined,
            ..self.request(action)
        }
    }

    // For the other tasks, and the consumer.

    /// A request about the member's group.
    pub fn request(&self, action: GroupAction) -> MemberRequest {
        GroupRequest { group: self.plan.group.clone(), action }.into()
    }

    /// The id and the epoch, for commits.
    pub fn id(&self) -> (String, i32) {
        (self.id.clone(), self.state.lock().epoch)
    }

    /// The error to return if another process has taken this member's instance id.
    pub fn replaced(&self) -> Option<AdminError> {
        self.state.lock().replaced.clone()
    }

    /// The topics that the member wants.
    pub fn topics(&self) -> Vec<String> {
        self.state.lock().topics.clone()
    }

    /// Sets the topics that the member wants.
    pub fn set_topics(&self, topics: Vec<String>) {
        if self.topics() != topics {
            self.state.lock().topics = topics;
            self.changed();
        }
    }

    /// The partitions that the member may read, and that are not in the inbox.
    pub fn missing(&self) -> Vec<GroupPartition> {
        let owned = self.inbox.with(|queues| queues.owned());
        self.state.lock().partitions.difference(&owned).copied().collect()
    }

    /// The broker must get a heartbeat at once.
    pub fn changed(&self) {
        self.state.lock().has_changed = true;
        self.is_urgent.notify_all();
    }

    /// Sends the next heartbeat at once, and waits for it.
    pub async fn beat_now(&self) {
        let heard = self.heard.notified();
        self.is_urgent.notify_all();
        heard.await;
    }

    /// Stops reading, and leaves the group. [`Membership::left`] waits until the broker knows it.
    pub fn leave(&self) {
        self.inbox.with(Queues::close);
        self.state.lock().is_leaving = true;
        self.is_urgent.notify_all();
    }

    /// Waits until the last heartbeat was sent.
    pub async fn left(&self) {
        loop {
            let heard = self.heard.notified();
            if self.state.lock().has_left {
                return;
            }
            heard.await;
        }
    }
}

/// Whether the error remains after the brokers are available again, so that the application must get it.
pub(crate) fn is_lasting(error: &AdminError) -> bool {
    match error {
        AdminError::Refused(refusal) => !refusal.code.is_retryable() && !refusal.is_for_next_leader(),
        AdminError::Connect(error) => error.is_about_identity(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consumer::event::TopicPartition;

    #[test]
    fn a_member_names_what_it_may_begin_to_read() {
        let given = |partitions: &[u32]| {
            let all =
                partitions.iter().map(|partition| GroupPartition { topic_id: 1, partition: *partition });
            all.collect::<Vec<_>>()
        };
        let heard =
            |partitions| GroupReply::Heard { epoch: 1, heartbeat_ms: 1, partitions: Some(partitions) };
        let member = Membership::new(MemberPlan::of("readers"), Vec::new());
        let named = || match member.heartbeat("client").request.action {
            GroupAction::Heartbeat { owned, .. } => owned.expect("a heartbeat names the partitions"),
            other => panic!("{other:?}"),
        };
        member.take(Ok(heard(given(&[0, 1])))).expect("it is a member");
        assert_eq!(named(), given(&[0, 1]), "the consumer may begin to read them at any time");

        member.take(Ok(heard(given(&[0])))).expect("it is a member");
        assert_eq!((named(), member.missing()), (given(&[0]), given(&[0])));

        member.inbox.with(|queues| queues.add(TopicPartition::new("orders", 0), 1, None));
        member.take(Ok(heard(given(&[2])))).expect("it is a member");
        assert_eq!(named(), given(&[0, 2]), "the consumer has not given partition 0 back");
    }
}
