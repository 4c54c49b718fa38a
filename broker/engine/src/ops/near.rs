//! Follower fetching (KIP-392): a consumer that names its rack reads at a replica there, in both protocols.
//!
//! Invariants:
//! - A follower serves only what its leader has reported as committed, so its readers get what they would get
//!   at the leader.
//! - Only the leader reports that an offset is out of range. A follower sends such a reader to the leader.
//!
//! Tested by `a_consumer_reads_in_its_rack_and_gets_each_record_at_once` and
//! `a_follower_compares_the_epoch_of_the_metadata_and_resets_no_consumer`.

use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::Inside;
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::PartitionId;

use super::partitions::LedPartition;
use crate::shard::state::Shard;

/// The in-sync replica at which a client in this rack should read, according to this core's metadata. The
/// leader is preferred. Several followers in the rack divide the partitions among them.
pub fn replica_in(shard: &Shard, caller: &Caller, id: PartitionId, rack: &str) -> Option<NodeId> {
    let (cluster, listener) = (shard.replicas()?.cluster(), caller.listener.key());
    let known = cluster
        .partitions
        .get(&cluster_id(id))
        .filter(|_| cluster.level >= levels::SITES && id.is_records())?;
    let is_there = |node: &NodeId| !rack.is_empty() && cluster.place_of(*node).rack == rack;
    if let Some(leader) = known.leader.filter(is_there) {
        return Some(leader);
    }
    let is_usable = |node: &NodeId| {
        !cluster.nodes[node].is_draining && !cluster.nodes[node].info.address(&listener).is_empty()
    };
    let mut there = known.isr.iter().copied().filter(is_there).filter(is_usable);
    there.nth((id.topic as usize).wrapping_add(id.partition as usize).checked_rem(there.clone().count())?)
}

/// Whether this node leads a partition, and may send a reader at this offset to a follower.
pub fn may_send_to(shard: &Shard, partition: &LedPartition, follower: NodeId, offset: i64) -> bool {
    (partition.start_offset()..=partition.high_watermark()).contains(&offset)
        && shard.replicas().is_some_and(|replicas| replicas.feeds(partition.id(), follower))
}
