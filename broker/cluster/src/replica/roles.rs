//! Takes over the roles that the cluster's metadata gives to this node.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::metadata::topic::owner;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{boxed, now};
use ringlog_replication::cluster::command::{Change, Command};
use ringlog_replication::cluster::settings::SUSPENDED;
use ringlog_replication::cluster::state::{self, Cluster, TopicId};
use ringlog_replication::follower::Follower;
use ringlog_replication::isr::{InSyncState, Member};
use ringlog_replication::leader::{Leader, Leadership};
use ringlog_replication::messages::{Ends, Level};
use ringlog_replication::quorum::voter::{Epoch, NodeId};
use ringlog_storage::{Partition, PartitionId, Role as StoreRole};

use super::replicas::Replicas;
use super::role::{Asking, Follows, Leads, Replica, Role, cluster_id, stored_id};
use super::session::Session;
use super::steps;
use super::turn::Turn;

impl Replicas {
    /// Takes over the state of the cluster and every role in it, once this node has applied its registration.
    #[boxed]
    pub async fn install(self: &Rc<Self>, cluster: Cluster) {
        self.addresses.learn(&cluster);
        let ids: Vec<_> = cluster.partitions.keys().copied().collect();
        self.roles.remove_unknown(&cluster);
        *self.cluster.borrow_mut() = cluster;
        self.node_changed();
        self.end_earlier_sessions();
        self.roles_changed(ids).await;
    }

    /// Applies the next entries of the metadata log.
    #[boxed]
    pub async fn apply(self: &Rc<Self>, commands: &[Command]) {
        let mut turn = Turn::default();
        for command in commands {
            let Ok(changes) = steps::apply(&self.cluster, command).await else { continue };
            if let Command::ReplaceSettings { changes, .. } = command {
                for topic in changes.iter().filter_map(|(key, _)| key.strip_prefix(SUSPENDED)?.parse().ok()) {
                    self.topic_changed(topic).await;
                }
            }
            for change in changes {
                match change {
                    Change::Node(node) => {
                        match command {
                            Command::Fence { .. } => self.liveness.note_fence(node),
                            Command::Unfence { .. } => self.liveness.note_unfence(node),
                            _ => {}
                        }
                        self.node_changed();
                    }
                    Change::Partition(id) => self.role_changed(id),
                    Change::TopicDeleted(topic) => self.roles.remove_topic(topic),
                    Change::ReplicaDamaged { partition, node } => {
                        self.forget_progress(stored_id(partition), node)
                    }
                    Change::Topic(topic) => self.topic_changed(topic).await,
                    Change::Level => self.end_earlier_sessions(),
                    Change::UncleanLeader(_) | Change::ProducerIds { .. } | Change::Voters => {}
                }
                turn.step().await;
            }
        }
    }

    /// Called when a topic's settings have changed, or this node has created more of its replicas.
    pub async fn topic_changed(self: &Rc<Self>, topic: TopicId) {
        let ids: Vec<_> = self.cluster().partitions_of(topic).map(|(id, _)| id).collect();
        self.roles_changed(ids).await;
    }

    async fn roles_changed(self: &Rc<Self>, ids: Vec<state::PartitionId>) {
        let mut turn = Turn::default();
        for id in ids {
            self.role_changed(id);
            turn.step().await;
        }
    }

    fn node_changed(&self) {
        self.addresses.learn(&self.cluster.borrow());
        self.end_replaced_sessions();
        self.end_roles_if_replaced();
        self.watchlist.watch_all();
    }

    /// Notes that this node's role or the in-sync set has changed in the metadata. After the failure of a
    /// node, that concerns thousands of partitions, so [`Replicas::take_roles`] does the work between other
    /// tasks. Only a role that ends permanently ends now: the partition's files may be removed when this
    /// returns.
    fn role_changed(self: &Rc<Self>, id: state::PartitionId) {
        if owner(id.topic, id.index, self.cores.count()) != self.cores.own() {
            return;
        }
        let me = self.identity.me.node;
        let is_here = self.cluster().partitions.get(&id).is_some_and(|known| known.replicas.contains(&me));
        if is_here {
            self.roles.add_due(id);
        } else {
            self.take_role(id);
        }
    }

    /// Takes over the roles that have changed, for as long as the node runs.
    pub async fn take_roles(self: Rc<Self>) {
        let mut turn = Turn::default();
        loop {
            let changed = self.roles.more_due();
            while let Some(id) = self.roles.take_next_due() {
                self.take_role(id);
                turn.step().await;
            }
            changed.await;
        }
    }

    /// Takes over the role for a partition now, if it has changed: a client or another node needs it.
    pub(super) fn take_due_role(self: &Rc<Self>, id: PartitionId) {
        if self.roles.take_due(id) {
            self.take_role(cluster_id(id));
        }
    }

    /// Whether this node has a replica of a suspended topic, and has ended its role. No batch reaches or
    /// leaves the log then.
    pub fn has_suspended(self: &Rc<Self>, id: PartitionId) -> bool {
        self.take_due_role(id);
        is_suspended(&self.cluster(), id.topic)
            && self.roles.replica(id).is_some_and(|replica| matches!(*replica.role.borrow(), Role::Idle))
    }

    /// Changes the role for all logs of a partition to the one in the metadata.
    fn take_role(self: &Rc<Self>, id: state::PartitionId) {
        let logs = stored_id(id).logs(self.cluster().logs_of(id.topic).count());
        logs.clone().for_each(|log| self.change_role(log));
        logs.for_each(|log| self.answer_early(log));
    }

    fn change_role(self: &Rc<Self>, log: PartitionId) {
        if !self.is_member() {
            return;
        }
        let cluster = self.cluster.borrow();
        let id = cluster_id(log);
        // The topic may have been deleted since.
        let Some(known) = cluster.partitions.get(&id) else { return };
        let level = self.level_of(log);
        let me = self.identity.me.node;
        let is_here = known.replicas.contains(&me);
        let Some(replica) = self.replica_of(log, is_here) else { return };
        let is_one_behind = known.isr.len() < known.replicas.len();
        replica.partition.keep_deletes(is_one_behind && !mutant("compaction-forgets-replica"));
        // Nothing is committed without an eligible replica. But this replica may have become eligible before
        // its restart.
        if !known.elr.contains(&me) {
            self.note_in_sync(&replica, known.isr.contains(&me).then_some(known.leader_epoch));
        }
        match known.leader.filter(|_| !is_suspended(&cluster, id.topic)) {
            Some(leader) if leader == me => {
                let incarnation = |node: &NodeId| cluster.nodes[node].info.generation;
                let member = |node: &NodeId| Member { node: *node, incarnation: incarnation(node) };
                let leadership = Leadership {
                    node: me,
                    leader_epoch: known.leader_epoch,
                    level,
                    minimum: cluster.minimum_of(cluster.settings(id), &known.replicas),
                    followers: known.replicas.iter().copied().filter(|node| *node != me).collect(),
                    in_sync: InSyncState {
                        version: known.partition_epoch.into(),
                        members: known.isr.iter().map(member).collect(),
                    },
                };
                if log.is_records() {
                    self.count_change(&replica, known);
                }
                drop(cluster);
                self.lead(&replica, leadership);
            }
            Some(leader) => {
                let epoch = known.leader_epoch;
                let unclean_epoch = known.unclean_epoch;
                drop(cluster);
                self.follow(&replica, leader, (epoch, unclean_epoch), level);
            }
            None => {
                drop(cluster);
                self.end_role(&replica);
            }
        }
    }

    /// The replica of a partition, if this node is to have one. If the partition was moved away, and perhaps
    /// came back since, the earlier replica ends: its log is deleted.
    fn replica_of(&self, id: PartitionId, is_here: bool) -> Option<Rc<Replica>> {
        let partition = self.store.partition(id).filter(|_| is_here);
        if let Some(known) = self.roles.replica(id) {
            if partition.as_ref().is_some_and(|partition| Rc::ptr_eq(partition, &known.partition)) {
                return Some(known);
            }
            self.end_role(&known);
            self.roles.remove(id);
        }
        Some(self.roles.replica_or_add(partition?))
    }

    /// Leads a partition, or takes over a new in-sync set.
    pub(super) fn lead(&self, replica: &Rc<Replica>, leadership: Leadership) {
        if let Role::Leads(leads) = &mut *replica.role.borrow_mut()
            && leads.leader.leader_epoch() == leadership.leader_epoch
        {
            let before = leads.leader.watermarks();
            leads.leader.replicas_committed(
                &leadership.followers,
                leadership.in_sync,
                leadership.minimum,
                self.now_ms(),
            );
            let removed = |session: &mut Rc<Session>| !leadership.followers.contains(&session.peer.node);
            for session in leads.sessions.extract_if(.., removed) {
                session.cursors.borrow_mut().remove(&replica.partition.id());
            }
            // A throttled backlog may be needed now.
            for session in leads.sessions.iter().filter(|one| one.has_backlog(replica.partition.id())) {
                session.enqueue(replica.partition.id());
            }
            self.watchlist.watch(replica);
            return self.advance(replica, leads, before);
        }
        self.end_role(replica);
        let role = StoreRole::Leads { leader_epoch: leadership.leader_epoch };
        if let Err(error) = replica.partition.set_role(role) {
            tracing::error!(partition = %replica.partition.id(), %error, "this node was elected, but its log has a later epoch: the partition has no leader");
            return;
        }
        let Some(leader) = self.new_leader(replica, leadership) else { return };
        let mut leads = Leads {
            leader,
            sessions: Vec::new(),
            folders: BTreeMap::new(),
            owes_watermark: false,
            reviewed_start: 0,
            since: now(),
            alone_since: None,
            with_readers: Vec::new(),
        };
        self.advance(replica, &mut leads, Ends { log_end: 0, durable_end: 0 });
        *replica.role.borrow_mut() = Role::Leads(leads);
        self.watchlist.watch(replica);
        if !replica.partition.id().is_records() {
            self.led_further_logs.add(replica.partition.id().records());
        }
    }

    /// A further log takes the in-sync set from the log of records, with a proposal that is open. `None` if
    /// that log has no leader.
    fn new_leader(&self, replica: &Replica, leadership: Leadership) -> Option<Leader> {
        let id = replica.partition.id();
        let log = replica.log_state();
        if id.is_records() {
            return Some(Leader::new(leadership, &log.as_log(), self.now_ms()));
        }
        match &*self.roles.replica(id.records())?.role.borrow() {
            Role::Leads(first) => Some(first.leader.beside(&log.as_log(), leadership.level, self.now_ms())),
            Role::Idle | Role::Follows(_) => None,
        }
    }

    /// The logs of a partition that this node has, the one of records first.
    pub(super) fn logs_of(&self, id: PartitionId) -> Vec<Rc<Replica>> {
        id.logs(self.cluster().logs_of(id.topic).count()).filter_map(|log| self.roles.replica(log)).collect()
    }

    /// Follows the leader of `epoch`. `unclean_epoch` is that of the last unclean election.
    pub(super) fn follow(
        self: &Rc<Self>,
        replica: &Rc<Replica>,
        leader: NodeId,
        (epoch, unclean_epoch): (Epoch, Epoch),
        level: Level,
    ) {
        if let Role::Follows(follows) = &*replica.role.borrow()
            && follows.follower.leader_epoch() == epoch
        {
            return;
        }
        self.end_role(replica);
        let last = replica.partition.epochs().last().map_or(0, |last| last.leader_epoch);
        let is_replaced = last < unclean_epoch;
        let own = if is_replaced { 0 } else { replica.partition.high_watermark() };
        let follower = Follower::new(self.identity.me.node, epoch, level, own);
        let asking = Asking::After(now());
        let follows = Follows {
            follower,
            leader,
            is_replaced,
            reported: None,
            asking,
            leader_in_sync_since: None,
            readers_noted: None,
        };
        *replica.role.borrow_mut() = Role::Follows(follows);
        self.attach(replica);
        self.watchlist.watch(replica);
    }

    /// Ends the present role. The log accepts no batches of producers then.
    pub(super) fn end_role(&self, replica: &Rc<Replica>) {
        let id = replica.partition.id();
        replica.partition.set_role(StoreRole::Follows).expect("a follower has no epoch of its own");
        if let Role::Leads(leads) = replica.role.replace(Role::Idle) {
            for session in leads.sessions {
                session.cursors.borrow_mut().remove(&id);
            }
            self.roles.add_deposed(id);
            self.store.report(&replica.partition);
            self.end_hold(id);
        }
    }

    /// Whether this node has stopped leading the partition since the last call. Requests that still wait for
    /// their acknowledgement then have an unknown outcome.
    pub fn take_deposed(&self, partition: &Partition) -> bool {
        self.roles.take_deposed(partition.id())
    }

    /// Ends all roles if another process has taken this node's number, because they belong to that process.
    fn end_roles_if_replaced(&self) {
        if self.is_member() {
            return;
        }
        self.roles.of_topics(|_| true).iter().for_each(|replica| self.end_role(replica));
    }

    /// Ends the session of a replica that has lost records, so that only reports from a new attachment count.
    fn forget_progress(&self, id: PartitionId, node: NodeId) {
        for replica in self.logs_of(id) {
            let Role::Leads(leads) = &mut *replica.role.borrow_mut() else { continue };
            leads.leader.forget(node, self.now_ms());
            let sessions = leads.sessions.iter().filter(|session| session.peer.node == node);
            sessions.for_each(|session| session.end());
        }
    }
}

/// Whether a failback cuts the logs of a topic.
fn is_suspended(cluster: &Cluster, topic: TopicId) -> bool {
    cluster.settings.under(SUSPENDED).any(|(id, _)| id.parse() == Ok(topic))
}
