//! Lets consumers read at a follower in their rack (KIP-392).
//!
//! Invariant: a follower serves readers only while it is in sync and hears its leader. Otherwise they would
//! stay on an old end. Tested by `a_follower_that_is_cut_off_sends_its_readers_away`.

use std::rc::Rc;

use ringlog_broker_base::limits::READERS_NOTED_FOR;
use ringlog_reactor::marks::reached;
use ringlog_reactor::now;
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::{Epoch, NodeId};
use ringlog_replication::report::ReportPacket;
use ringlog_storage::{Partition, PartitionId};

use super::replicas::Replicas;
use super::role::{Leads, Role, cluster_id};
use super::session::Session;

impl Replicas {
    /// The partition and the epoch of its leader, if a consumer may read at this follower. The leader then
    /// sends each new high watermark at once, for a while.
    pub fn followed(self: &Rc<Self>, id: PartitionId) -> Option<(Rc<Partition>, Epoch)> {
        self.take_due_role(id);
        let replica = self.roles.replica(id).filter(|replica| {
            id.is_records()
                && replica.partition.quarantined().is_none()
                && !replica.partition.config().is_restoring
        })?;
        let Role::Follows(follows) = &mut *replica.role.borrow_mut() else { return None };
        let found = (Rc::clone(&replica.partition), follows.follower.leader_epoch());
        let cluster = self.cluster();
        let is_in_sync = cluster.partitions.get(&cluster_id(id))?.isr.contains(&self.identity.me.node);
        let is_current = is_in_sync && self.has_contact() && follows.follower.attachment().is_some();
        let session = self.session_to(follows.leader, id).filter(|session| session.is_alive());
        let session = session.filter(|_| is_current && cluster.level >= levels::SITES)?;
        if follows.readers_noted.is_none_or(|at| now() - at >= READERS_NOTED_FOR / 3) {
            reached("consumer reads at a follower");
            follows.readers_noted = Some(now());
            session.send_envelope(ReportPacket::HasReaders(cluster_id(id)).encode());
        }
        Some(found)
    }

    /// Whether this node leads a partition, and sends its log to this follower now.
    pub fn feeds(&self, id: PartitionId, node: NodeId) -> bool {
        let Some(replica) = self.roles.replica(id) else { return false };
        let Role::Leads(leads) = &*replica.role.borrow() else { return false };
        leads.sessions.iter().any(|session| session.peer.node == node && session.is_alive())
    }

    pub(super) fn follower_has_readers(&self, session: &Session, id: PartitionId) {
        let Some(replica) = self.roles.replica(id) else { return };
        let Role::Leads(leads) = &mut *replica.role.borrow_mut() else { return };
        leads.with_readers.retain(|(node, _)| *node != session.peer.node);
        leads.with_readers.push((session.peer.node, now()));
        session.enqueue(id);
    }
}

/// Sends a new high watermark to the followers with readers.
#[cold]
pub(super) fn send_watermark(leads: &mut Leads, id: PartitionId) {
    leads.with_readers.retain(|(_, noted_at)| now() - *noted_at < READERS_NOTED_FOR);
    let has_readers =
        |session: &&Rc<Session>| leads.with_readers.iter().any(|(node, _)| *node == session.peer.node);
    leads.sessions.iter().filter(has_readers).for_each(|session| session.enqueue(id));
}
