//! Moves the start offset of a follower's log to that of its leader.
//!
//! A log can only begin at an offset that is in its segments. Records that a client has deleted may still be
//! in memory, so those are flushed first. Otherwise follower fetching and the next leader would serve them
//! again.
//!
//! Invariant: a client's deletion is answered when each in-sync follower has the new start, because any of
//! them may lead next. Tested by `deleted_records_stay_deleted_when_the_leader_fails_after_its_answer`.

use std::collections::BTreeSet;
use std::rc::Rc;

use futures_util::future::join_all;
use ringlog_broker_base::limits::{PEER_RETRY_AFTER, START_CONFIRMED_WITHIN};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{boxed, now, sleep, spawn};
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::{Partition, PartitionId};

use super::feed::send_start;
use super::replicas::Replicas;
use super::role::{Role, cluster_id};
use super::session::Session;

/// A log, and one of its followers.
type Follower = (PartitionId, NodeId);

impl Replicas {
    /// Sends the starts of these logs to their followers, and waits for those in sync. Returns the logs for
    /// which a follower has not answered in time, or not before this node has lost the leadership.
    #[boxed]
    pub async fn confirm_starts(self: &Rc<Self>, logs: Vec<Rc<Partition>>) -> BTreeSet<PartitionId> {
        let until = now() + START_CONFIRMED_WITHIN;
        let mut confirmed = BTreeSet::new();
        loop {
            let asked = self.send_starts(&logs, &confirmed).into_iter().map(async |(session, sent)| {
                // Version 0.2 answers no probe.
                let has_them = session.newest < levels::QUEUES || self.probe(&session, 0).await;
                if has_them { sent } else { Vec::new() }
            });
            let answered = join_all(asked).await;
            confirmed.extend(answered.into_iter().flatten());
            let is_left =
                |id: &PartitionId| self.in_sync_followers(*id).iter().any(|one| !confirmed.contains(one));
            let left: BTreeSet<_> = logs.iter().map(|log| log.id()).filter(is_left).collect_cold();
            if now() >= until || left.iter().all(|id| self.led(*id).is_none()) {
                return left;
            }
            sleep(PEER_RETRY_AFTER).await;
        }
    }

    fn in_sync_followers(&self, id: PartitionId) -> Vec<Follower> {
        let cluster = self.cluster();
        let in_sync = cluster.partitions.get(&cluster_id(id)).into_iter().flat_map(|known| &known.isr);
        in_sync.filter(|node| **node != self.identity.me.node).map(|node| (id, *node)).collect()
    }

    /// Returns the sessions of the in-sync followers that have not confirmed, and for whom each has a start.
    fn send_starts(
        &self,
        logs: &[Rc<Partition>],
        confirmed: &BTreeSet<Follower>,
    ) -> Vec<(Rc<Session>, Vec<Follower>)> {
        let mut all: Vec<(Rc<Session>, Vec<Follower>)> = Vec::new();
        for log in logs {
            let Some(replica) = self.roles.replica(log.id()) else { continue };
            let Role::Leads(leads) = &*replica.role.borrow() else { continue };
            let in_sync = self.in_sync_followers(log.id());
            for session in &leads.sessions {
                let follower = (log.id(), session.peer.node);
                if send_start(session, log) && in_sync.contains(&follower) && !confirmed.contains(&follower) {
                    match all.iter_mut().find(|(known, _)| Rc::ptr_eq(known, session)) {
                        Some((_, sent)) => sent.push(follower),
                        None => all.push((Rc::clone(session), vec![follower])),
                    }
                }
            }
        }
        all
    }

    /// Moves the start of this follower's log to the leader's later start.
    #[cold]
    pub(super) fn follow_start(self: &Rc<Self>, partition: &Partition, start: i64) {
        partition.advance_start(start);
        if partition.flushed_end() < start {
            let mut due = self.due_starts.borrow_mut();
            if due.is_none() {
                spawn(Rc::clone(self).store_starts()).detach();
            }
            due.get_or_insert_default().insert(partition.id());
        }
    }

    /// One checkpoint serves all logs that are due. After an error, the leader's next packet asks again.
    async fn store_starts(self: Rc<Self>) {
        let start_of = |id: PartitionId| {
            let replica = self.roles.replica(id)?;
            let Role::Follows(follows) = &*replica.role.borrow() else { return None };
            Some((Rc::clone(&replica.partition), follows.follower.start()))
        };
        while let Some(due) = self.due_starts.replace(Some(BTreeSet::new())).filter(|due| !due.is_empty()) {
            if self.store.delete_records(&Vec::from_iter(due.into_iter().filter_map(start_of))).await.is_err()
            {
                break;
            }
        }
        self.due_starts.take();
    }
}
