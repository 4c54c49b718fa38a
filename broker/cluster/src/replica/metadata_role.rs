//! The role of this node for the metadata log. The role comes from the quorum and not from the metadata, and
//! the quorum decides how far the log is committed. Everything else is as for any other partition.

use std::rc::Rc;

use ringlog_reactor::now;
use ringlog_replication::isr::{InSyncState, Member};
use ringlog_replication::leader::Leadership;
use ringlog_replication::messages::Level;
use ringlog_replication::minimum::Minimum;
use ringlog_replication::quorum::voter::{Epoch, NodeId, Offset};
use ringlog_storage::PartitionId;

use super::metadata_log::{METADATA_PARTITION, MetadataLog};
use super::replicas::Replicas;
use super::role::{Replica, Role};

impl Replicas {
    /// This node leads the metadata quorum: sends the log to all nodes that attach.
    pub fn lead_metadata(&self, epoch: Epoch) {
        let node = self.identity.me.node;
        self.note_in_sync(&self.metadata_replica(), Some(epoch));
        self.has_checked_history.set(true);
        let me = Member { node, incarnation: self.identity.generation };
        self.lead(
            &self.metadata_replica(),
            Leadership {
                node,
                leader_epoch: epoch,
                level: Level::Disk,
                minimum: Minimum::of(1),
                followers: Vec::new(),
                in_sync: InSyncState { version: 0, members: vec![me] },
            },
        );
    }

    /// Follows another node that leads the metadata quorum.
    pub fn follow_metadata(self: &Rc<Self>, leader: NodeId, epoch: Epoch) {
        self.note_in_sync(&self.metadata_replica(), Some(epoch));
        self.follow(&self.metadata_replica(), leader, (epoch, 0), Level::Disk);
    }

    /// Reports to the leader of the metadata quorum, even if nothing has changed: it resigns when it hears no
    /// majority.
    pub fn report_metadata(&self) {
        let replica = self.metadata_replica();
        if let Role::Follows(follows) = &mut *replica.role.borrow_mut() {
            follows.reported = None;
            self.report(&replica, follows);
        }
    }

    /// Lets the leader report again how far the log is committed.
    pub fn attach_metadata_again(&self) {
        let replica = self.metadata_replica();
        replica.detach(now());
        self.watchlist.watch(&replica);
        self.attach(&replica);
    }

    /// Ends the role for the metadata log, because the quorum has no leader.
    pub fn leave_metadata(&self) {
        self.end_role(&self.metadata_replica());
    }

    /// The metadata log is committed up to this offset.
    pub fn metadata_committed(&self, high_watermark: Offset) {
        let replica = self.metadata_replica();
        self.store.advance_high_watermark(&replica.partition, high_watermark);
        if let Role::Leads(leads) = &*replica.role.borrow() {
            leads.sessions.iter().for_each(|session| session.enqueue(METADATA_PARTITION));
        }
    }

    /// The metadata quorum, if this partition is its log.
    pub(super) fn quorum_for(&self, id: PartitionId) -> Option<Rc<dyn MetadataLog>> {
        if id == METADATA_PARTITION { self.metadata_log() } else { None }
    }

    pub(super) fn metadata_changed(&self, id: PartitionId) {
        if let Some(log) = self.quorum_for(id) {
            log.log_changed();
        }
    }

    fn metadata_replica(&self) -> Rc<Replica> {
        let partition = self.store.partition(METADATA_PARTITION).expect("each start has the metadata log");
        self.roles.replica_or_add(partition)
    }
}
