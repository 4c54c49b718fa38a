//! What the replicas report to the metadata quorum about its log. Only shard 0 has that log.

use std::rc::Rc;

use ringlog_broker_base::metadata::topic::METADATA_TOPIC_ID;
use ringlog_replication::introduction::Start;
use ringlog_replication::packet::Packet;
use ringlog_replication::quorum::voter::{DataId, Epoch, NodeId, Offset, Voter};
use ringlog_replication::readiness::Readiness;
use ringlog_storage::PartitionId;

use super::session::Session;

/// The partition of the metadata log.
pub const METADATA_PARTITION: PartitionId = PartitionId { topic: METADATA_TOPIC_ID, partition: 0 };

/// Stands for shard 0 of another node, in a connection only for the metadata quorum. So the packets that keep
/// the cluster alive do not wait for the records of thousands of partitions.
pub const METADATA_LANE: u32 = u32::MAX;

/// The metadata quorum, as the replicas use it.
pub trait MetadataLog {
    /// A batch of the leader was appended.
    fn appended(&self, batch: &[u8]);
    /// A batch of the leader was not appended, because the disk is full.
    fn lacks_room(&self);
    /// The log was cut, or more of it is on stable storage.
    fn log_changed(&self);
    /// The log is corrupt. Returns whether it may be emptied, and copied from the leader. The other nodes
    /// count on what this one has stored, so this node must first note durably that it does not vote.
    fn may_be_emptied(&self) -> bool;
    /// The leader has reported its high watermark.
    fn leader_committed(&self, high_watermark: Offset);
    /// A replica has reported how much of the log it has on stable storage.
    fn replica_stored(&self, replica: Voter, epoch: Epoch, durable_end: Offset);
    /// The epoch and the leader of the quorum, if this node hears it.
    fn leader(&self) -> Option<(Epoch, Voter)>;
    /// The nodes that vote. Without connections to them there is no leader.
    fn voters(&self) -> Vec<NodeId>;
    /// The newest start of a data directory that the cluster has accepted, as far as this node knows.
    fn accepted_start(&self, data: DataId) -> Option<Start>;
    /// The cluster can never accept this data directory.
    fn denied(&self, reason: String);
    /// The process of another node has ended.
    fn ended(&self, node: Voter);
    /// What this node reports about itself and the next feature level.
    fn readiness(&self) -> Readiness;
    /// What another node reports about itself and the next feature level.
    fn heard_readiness(&self, session: &Rc<Session>, readiness: Readiness);
    /// A packet for the quorum was received.
    fn received(&self, session: &Rc<Session>, packet: Packet);
}
