//! The replicas of one shard with their roles, and the changes of roles that are not complete. `roles.rs`
//! makes these changes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::rc::Rc;

use ringlog_reactor::{Notified, Notify};
use ringlog_replication::cluster::state::{self, TopicId};
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::{Partition, PartitionId};

use super::metadata_log::METADATA_PARTITION;
use super::role::{AttachRequest, Replica, Role, cluster_id};
use super::session::Session;
use super::turn::Turn;

/// The replicas of one shard, with their roles.
#[derive(Default)]
pub(super) struct RoleTable {
    replicas: RefCell<BTreeMap<PartitionId, Rc<Replica>>>,
    /// The partitions whose role has changed in the metadata, but not yet in their replicas.
    due: RefCell<BTreeSet<state::PartitionId>>,
    more_due: Notify,
    /// The requests of followers that know a later leader epoch than this node.
    early: RefCell<BTreeMap<(PartitionId, NodeId), AttachRequest>>,
    /// The logs that this node has stopped leading, and whose pending requests are not refused yet.
    deposed: RefCell<BTreeSet<PartitionId>>,
}

impl RoleTable {
    pub(super) fn replica(&self, id: PartitionId) -> Option<Rc<Replica>> {
        self.replicas.borrow().get(&id).cloned()
    }

    /// The replica of a log. If there is none, one without a role is added.
    pub(super) fn replica_or_add(&self, log: Rc<Partition>) -> Rc<Replica> {
        Rc::clone(self.replicas.borrow_mut().entry(log.id()).or_insert_with(|| Replica::new(log)))
    }

    /// Removes a replica whose role has ended.
    pub(super) fn remove(&self, id: PartitionId) {
        self.replicas.borrow_mut().remove(&id);
    }

    /// Removes the replicas of partitions that the cluster does not have. The metadata log stays.
    pub(super) fn remove_unknown(&self, cluster: &state::Cluster) {
        let is_known =
            |id: PartitionId| id == METADATA_PARTITION || cluster.partitions.contains_key(&cluster_id(id));
        self.replicas.borrow_mut().retain(|id, _| is_known(*id));
    }

    /// Removes the replicas of a deleted topic.
    pub(super) fn remove_topic(&self, topic: TopicId) {
        let ids = PartitionId { topic, partition: 0 }..=PartitionId { topic, partition: u32::MAX };
        for (_, replica) in self.replicas.borrow_mut().extract_if(ids, |_, _| true) {
            // The review and the timer for stalls would keep a leader whose proposal is never answered.
            replica.role.replace(Role::Idle);
        }
    }

    /// The number of replicas.
    pub(super) fn count(&self) -> usize {
        self.replicas.borrow().len()
    }

    /// The replicas of topics that match a condition. The metadata log is never among them.
    pub(super) fn of_topics(&self, is_wanted: fn(&Replica) -> bool) -> Vec<Rc<Replica>> {
        let replicas = self.replicas.borrow();
        let of_topics = replicas.values().filter(|replica| replica.partition.id() != METADATA_PARTITION);
        of_topics.filter(|replica| is_wanted(replica)).cloned().collect()
    }

    /// Visits all replicas, and lets other tasks run in between.
    pub(super) async fn visit_all(&self, mut visit: impl FnMut(&Rc<Replica>)) {
        let mut from = Bound::Unbounded;
        let mut turn = Turn::default();
        let next = |from| {
            self.replicas.borrow().range((from, Bound::Unbounded)).next().map(|(_, next)| Rc::clone(next))
        };
        while let Some(replica) = next(from) {
            from = Bound::Excluded(replica.partition.id());
            visit(&replica);
            turn.step().await;
        }
    }

    /// Visits up to `count` replicas, from the first one or after the id `after`. Returns the last id.
    /// `visit` must not add or remove a replica.
    pub(super) fn visit_some(
        &self,
        after: Option<PartitionId>,
        count: usize,
        visit: impl Fn(&Rc<Replica>),
    ) -> Option<PartitionId> {
        let replicas = self.replicas.borrow();
        let next = replicas.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        next.take(count).inspect(|(_, replica)| visit(replica)).last().map(|(id, _)| *id)
    }

    /// Notes that the role for a partition has changed in the metadata, and wakes the task that takes it.
    pub(super) fn add_due(&self, id: state::PartitionId) {
        self.due.borrow_mut().insert(id);
        self.more_due.notify_all();
    }

    /// Notified by [`RoleTable::add_due`].
    pub(super) fn more_due(&self) -> Notified {
        self.more_due.notified()
    }

    /// Whether the role of a log lags behind the metadata.
    pub(super) fn is_due(&self, log: PartitionId) -> bool {
        self.due.borrow().contains(&cluster_id(log))
    }

    /// Returns whether the role of a log was due. The caller must then take that role.
    #[inline]
    pub(super) fn take_due(&self, log: PartitionId) -> bool {
        self.due.borrow_mut().remove(&cluster_id(log))
    }

    /// Returns a partition whose role was due. The caller must take that role.
    pub(super) fn take_next_due(&self) -> Option<state::PartitionId> {
        self.due.borrow_mut().pop_first()
    }

    /// Stores a request until the role of its log changes. It replaces an earlier one of the same follower.
    pub(super) fn add_early(&self, log: PartitionId, request: AttachRequest) {
        let follower = request.session.peer.node;
        self.early.borrow_mut().insert((log, follower), request);
    }

    /// Removes the stored requests for a log, and returns them.
    pub(super) fn take_early(&self, log: PartitionId) -> Vec<AttachRequest> {
        let of_log = (log, NodeId::MIN)..=(log, NodeId::MAX);
        self.early.borrow_mut().extract_if(of_log, |_, _| true).map(|(_, request)| request).collect()
    }

    /// Drops the stored requests of a session that has ended.
    pub(super) fn drop_early(&self, session: &Rc<Session>) {
        self.early.borrow_mut().retain(|_, request| !Rc::ptr_eq(&request.session, session));
    }

    /// Notes that this node has stopped leading a log.
    pub(super) fn add_deposed(&self, log: PartitionId) {
        self.deposed.borrow_mut().insert(log);
    }

    /// Whether this node has stopped leading a log since the last call.
    #[inline]
    pub(super) fn take_deposed(&self, log: PartitionId) -> bool {
        self.deposed.borrow_mut().remove(&log)
    }
}
