//! What this node does for the partitions that it leads.

use std::rc::Rc;

use ringlog_broker_base::limits::SENT_AGAIN_WITHIN;
use ringlog_protocol::Ack;
use ringlog_reactor::now;
use ringlog_replication::cluster::state;
use ringlog_replication::leader::NotEnoughReplicas;
use ringlog_replication::messages::{Answer, Attach, Attachment, Ends};
use ringlog_replication::notice::Notice;
use ringlog_replication::packet::Packet;
use ringlog_replication::quorum::voter::{Epoch, NodeId, Voter};
use ringlog_storage::{Partition, PartitionId, TopicAck};

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::role::{AttachRequest, Leads, Replica, Role, cluster_id, packet_id};
use super::session::{Cursor, Session};
use super::{near, remote_parts};

/// The answer of a node that does not lead a partition at all.
const NO_EPOCH: Epoch = -1;

/// Why a batch may not be appended now.
#[derive(Debug, thiserror::Error)]
pub enum NotAdmitted {
    /// Another node leads the partition.
    #[error("this node does not lead the partition; send the batch to its leader")]
    NotLeader,
    /// Another node may lead the partition.
    #[error(
        "this node does not hear a majority of the nodes, so another one may lead the partition; nothing was appended"
    )]
    NoContact,
    /// Too few replicas are in sync.
    #[error("{0}; nothing was appended, send it again later")]
    Replicas(#[from] NotEnoughReplicas),
}

impl Replicas {
    /// The partition, if this node leads it.
    pub fn led(self: &Rc<Self>, id: PartitionId) -> Option<Rc<Partition>> {
        self.take_due_role(id);
        self.roles
            .replica(id)
            .filter(|replica| replica.is_leader())
            .map(|replica| Rc::clone(&replica.partition))
    }

    /// Reads the state of the leader. `None` if this node does not lead the partition.
    fn as_leader<T>(&self, partition: &Partition, read: impl FnOnce(&Leads) -> T) -> Option<T> {
        match &*self.roles.replica(partition.id())?.role.borrow() {
            Role::Leads(leads) => Some(read(leads)),
            Role::Idle | Role::Follows(_) => None,
        }
    }

    /// Whether another node may lead the partition now, without this one having learned of it.
    pub fn may_be_replaced(&self, partition: &Partition) -> bool {
        self.as_leader(partition, |leads| self.is_replaceable(leads)).unwrap_or(!self.liveness.has_contact())
    }

    fn is_replaceable(&self, leads: &Leads) -> bool {
        !self.liveness.has_contact() && !leads.leader.is_only_candidate()
    }

    /// Whether this node has contact with the metadata quorum.
    pub fn has_contact(&self) -> bool {
        self.liveness.has_contact()
    }

    /// The leader to name to clients. This node does not name itself if another one may lead now.
    pub fn leader_for_clients(&self, known: &state::Partition) -> Option<NodeId> {
        let may_be_replaced = !self.has_contact() && known.isr.len() + known.elr.len() > 1;
        known.leader.filter(|leader| !may_be_replaced || *leader != self.identity.me.node)
    }

    /// If a partition has no leader: the nodes that can lead it when they run.
    pub fn awaited_leaders(&self, id: PartitionId) -> Option<Vec<NodeId>> {
        let cluster = self.cluster();
        let known = cluster.partitions.get(&cluster_id(id)).filter(|known| known.leader.is_none())?;
        Some(known.isr.union(&known.elr).copied().collect())
    }

    /// Whether this node is about to hand the partition to another leader, because its own log is corrupt.
    pub fn gives_up(&self, partition: &Partition) -> bool {
        partition.quarantined().is_some() && self.has_other_leader(partition.id())
    }

    /// Notes whether this node has contact with the metadata quorum.
    pub fn set_contact(&self, has_contact: bool) {
        self.liveness.set_contact(has_contact);
    }

    /// Visits the partitions that this node leads and does not serve, because it has no contact.
    pub async fn visit_unserved(&self, mut visit: impl FnMut(&Partition)) {
        self.roles
            .visit_all(|replica| {
                let is_led = replica.partition.id() != METADATA_PARTITION && replica.is_leader();
                if is_led && self.may_be_replaced(&replica.partition) {
                    visit(&replica.partition);
                }
            })
            .await;
    }

    /// Whether a batch may be appended now. Ask this before the storage: another node may lead the partition
    /// because the disk of this one is full.
    ///
    /// # Errors
    /// Why nothing may be appended now.
    pub fn admit(self: &Rc<Self>, partition: &Partition) -> Result<(), NotAdmitted> {
        self.take_due_role(partition.id());
        let replica = self.roles.replica(partition.id()).ok_or(NotAdmitted::NotLeader)?;
        match &*replica.role.borrow() {
            Role::Leads(leads) if self.is_replaceable(leads) => Err(NotAdmitted::NoContact),
            Role::Leads(_) if self.gives_up(partition) => Err(NotAdmitted::NotLeader),
            Role::Leads(leads) => Ok(leads.leader.admit()?),
            Role::Idle | Role::Follows(_) => Err(NotAdmitted::NotLeader),
        }
    }

    /// Notes that this node has refused a request for a partition, and may accept the next one.
    pub fn note_refusal(&self, id: PartitionId) {
        if let Some(replica) = self.roles.replica(id) {
            replica.refused_at.set(Some(now()));
        }
    }

    /// Whether batches may still arrive that were sent after a refused one.
    pub fn has_just_refused(&self, partition: &Partition) -> bool {
        let refused_at = self.roles.replica(partition.id()).and_then(|replica| replica.refused_at.get());
        refused_at.is_some_and(|at| now() - at < SENT_AGAIN_WITHIN)
    }

    /// Call this after this node has appended a batch as the leader. The producer waits for `ack`.
    pub fn appended(&self, partition: &Partition, ack: Ack) {
        let Some(replica) = self.roles.replica(partition.id()) else { return };
        if let Role::Leads(leads) = &mut *replica.role.borrow_mut() {
            let before = leads.leader.watermarks();
            leads.leader.appended(partition.log_end(), self.now_ms());
            for session in &leads.sessions {
                if ack == Ack::Memory || partition.config().ack == TopicAck::Memory {
                    session.await_in_memory(partition.id(), partition.log_end());
                }
                session.enqueue(partition.id());
            }
            self.advance(&replica, leads, before);
            if !leads.sessions.is_empty() {
                self.watchlist.watch(&replica);
            }
        }
        self.metadata_changed(partition.id());
    }

    /// Whether the high watermark covers everything that was acknowledged. A new leader learns that only from
    /// its followers.
    pub fn knows_the_end(&self, partition: &Partition) -> bool {
        self.as_leader(partition, |leads| leads.leader.knows_the_end()).unwrap_or(true)
    }

    /// Whether producers wait for this follower, or cannot write without it.
    pub(super) fn needs_follower(&self, partition: &Partition, node: NodeId) -> bool {
        self.as_leader(partition, |leads| leads.leader.needs_follower(node)).unwrap_or(false)
    }

    /// Whether all in-sync replicas have attached. Then no next leader has a batch that this log lacks.
    pub fn has_compared_logs(&self, partition: &Partition) -> bool {
        self.as_leader(partition, |leads| leads.leader.has_compared_logs()).unwrap_or(false)
    }

    /// How far the records of a partition are committed, on disk and in memory. `None` if this node does not
    /// lead it.
    pub fn watermarks(&self, partition: &Partition) -> Option<Ends> {
        self.as_leader(partition, |leads| leads.leader.watermarks())
    }

    /// Reports new watermarks to the storage and to the pending requests. The followers learn them with the
    /// next batches, or at the next review: a packet for each commit would cost both sides much CPU. Only
    /// followers with readers get one.
    pub(super) fn advance(&self, replica: &Rc<Replica>, leads: &mut Leads, before: Ends) {
        let id = replica.partition.id();
        if id == METADATA_PARTITION {
            return;
        }
        self.stalls.compare(replica, &mut leads.leader, || self.now_ms());
        if leads.leader.watermarks() == before {
            return;
        }
        self.store.advance_high_watermark(&replica.partition, leads.leader.high_watermark());
        self.store.report(&replica.partition);
        if !leads.sessions.is_empty() {
            leads.owes_watermark = true;
            if !leads.with_readers.is_empty() {
                near::send_watermark(leads, id);
            }
            self.watchlist.watch(replica);
        }
    }

    /// Answers a follower. If the follower knows a later leadership than this node, the answer waits until
    /// this node has applied the same entries.
    pub(super) fn attach_follower(self: &Rc<Self>, id: PartitionId, request: AttachRequest) {
        self.take_due_role(id);
        let peer = request.session.peer;
        let replica = self.roles.replica(id).filter(|_| match id {
            METADATA_PARTITION => !self.is_taken(peer),
            _ => self.registered_start(peer).is_some(),
        });
        let mut answer = Answer::NotLeader { leader_epoch: NO_EPOCH };
        if let Some(replica) = &replica
            && let Role::Leads(leads) = &mut *replica.role.borrow_mut()
        {
            answer = self.compare_logs(replica, leads, &request);
        }
        if matches!(answer, Answer::NotLeader { .. }) && self.is_early(id, request.leader_epoch) {
            self.roles.add_early(id, request);
            return;
        }
        let AttachRequest { session, attachment, .. } = request;
        if let Some(replica) = replica.as_ref().filter(|_| matches!(answer, Answer::ResetAt(_))) {
            remote_parts::send(&session, &replica.partition, false);
        }
        if matches!(answer, Answer::CutTo(_) | Answer::ResetAt(_))
            // Without contact, only shard 0 knows the count of unseen starts.
            && (self.has_contact() || self.cores.own() == 0)
            && let Some(epoch) = replica.and_then(|replica| self.in_sync_since(&replica))
        {
            session.notify(&Notice::InSyncSince { partition: packet_id(id), attachment, epoch });
        }
        session.send(&Packet::Attached { partition: packet_id(id), attachment, answer });
        session.enqueue(id);
    }

    /// Decides where the follower continues, and begins to send.
    fn compare_logs(&self, replica: &Rc<Replica>, leads: &mut Leads, request: &AttachRequest) -> Answer {
        let AttachRequest { session, attachment, leader_epoch, log } = request;
        let id = replica.partition.id();
        let before = leads.leader.watermarks();
        let Voter { node, data } = session.peer;
        if id == METADATA_PARTITION {
            // Every node has this log, also before it is registered.
            leads.leader.allow(node, self.now_ms());
        }
        if leads.folders.insert(node, data).is_some_and(|known| known != data) {
            // The starts of a new disk are counted from 1 again.
            leads.leader.forget(node, self.now_ms());
        }
        let attachment = *attachment;
        let leader_epoch = *leader_epoch;
        let attach = Attach { node, attachment, leader_epoch, log: log.as_log() };
        let answer = leads.leader.attach(&attach, &replica.log_state().as_log(), self.now_ms());
        if let Answer::From(next) = answer {
            let cursor = Cursor {
                attachment,
                next,
                sent: (-1, -1),
                remote_version: 0,
                awaited_end: 0,
                backlog: if id == METADATA_PARTITION { 0 } else { replica.partition.log_end() - next },
                is_reading: false,
                is_queued: false,
            };
            session.cursors.borrow_mut().insert(id, cursor);
            leads.sessions.retain(|known| known.peer.node != node);
            leads.sessions.push(Rc::clone(session));
        }
        self.advance(replica, leads, before);
        self.watchlist.watch(replica);
        answer
    }

    /// Whether another node knows a leadership or a log of the partition that this shard does not know yet.
    fn is_early(&self, id: PartitionId, leader_epoch: Epoch) -> bool {
        let cluster = self.cluster();
        match cluster.partitions.get(&cluster_id(id)) {
            Some(known) => {
                known.leader_epoch < leader_epoch
                    || !id.logs(cluster.logs_of(id.topic).count()).any(|log| log == id)
            }
            None => id != METADATA_PARTITION && id.topic > cluster.last_topic_id,
        }
    }

    /// Answers the followers that knew the present leadership before this node.
    pub(super) fn answer_early(self: &Rc<Self>, id: PartitionId) {
        self.roles.take_early(id).into_iter().for_each(|request| self.attach_follower(id, request));
    }

    /// Whether another node with this number runs. It would lose its attachment to this one.
    pub(super) fn is_taken(&self, peer: Voter) -> bool {
        let cluster = self.cluster();
        cluster.nodes.get(&peer.node).is_some_and(|known| known.info.data != peer.data && !known.is_fenced)
    }

    /// Handles a follower's report of its log ends.
    pub(super) fn follower_stored(
        &self,
        session: &Rc<Session>,
        id: PartitionId,
        attachment: Attachment,
        ends: Ends,
    ) {
        session.catch_up.reported(id, ends.durable_end);
        let Some(replica) = self.roles.replica(id) else { return };
        let leader_epoch = {
            let Role::Leads(leads) = &mut *replica.role.borrow_mut() else { return };
            let before = leads.leader.watermarks();
            let now_ms = self.now_ms();
            if id != METADATA_PARTITION {
                self.stalls.note_delay(&leads.leader, session.peer.node, now_ms);
            }
            if !leads.leader.progress(session.peer.node, attachment, ends, now_ms) {
                tracing::error!(partition = %id, node = session.peer.node, ?ends, "a follower reported impossible ends");
                return session.end();
            }
            self.advance(&replica, leads, before);
            self.watchlist.watch(&replica);
            leads.leader.leader_epoch()
        };
        let is_attached =
            session.cursors.borrow().get(&id).is_some_and(|cursor| cursor.attachment == attachment);
        if is_attached && let Some(log) = self.quorum_for(id) {
            log.replica_stored(session.peer, leader_epoch, ends.durable_end);
        }
    }
}
