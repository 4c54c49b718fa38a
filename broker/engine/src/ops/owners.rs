//! Finds partitions, by name, and the cores and nodes that they are on.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::metadata::group::Logs;
use ringlog_broker_base::metadata::topic::{Topic, owner};
use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_control::local_topics::describe;
use ringlog_protocol::internal_topics::partition_of;
use ringlog_storage::{Partition, PartitionId};

use super::error::ErrorKind;
use crate::shard::state::Shard;

/// Finds a partition by the name of its topic, and the core that owns it.
pub fn locate(shard: &Shard, topic: &str, partition: i32) -> Result<(u32, PartitionId), ErrorKind> {
    let table = shard.topics().borrow();
    match table.get(topic) {
        Some(topic) => place(shard, topic, partition),
        None => place(shard, &*named(shard, topic).ok_or(ErrorKind::UnknownTopic)?, partition),
    }
}

/// The topic with this name, also if this node could not create it.
pub fn named(shard: &Shard, name: &str) -> Option<Arc<Topic>> {
    let found = shard.topics().borrow().get(name).cloned();
    found.or_else(|| not_created(shard, |other| other == name).pop())
}

/// The wanted topics that the cluster has, and that this node could not create. Other nodes serve them.
pub fn not_created(shard: &Shard, is_wanted: impl Fn(&str) -> bool) -> Vec<Arc<Topic>> {
    let Some(replicas) = shard.replicas() else { return Vec::new() };
    let (cluster, table) = (replicas.cluster(), shard.topics().borrow());
    // A request may have thousands of unknown names, and each would cost a search.
    if cluster.topics.len() <= table.count() {
        return Vec::new();
    }
    let missing =
        cluster.topics.iter().filter(|(_, topic)| is_wanted(&topic.name) && table.get(&topic.name).is_none());
    missing.map(|(id, topic)| Arc::new(describe(&cluster, *id, topic))).collect()
}

/// Finds a partition of a topic, and the core that owns it.
///
/// # Errors
/// If the partition does not exist.
pub fn place(shard: &Shard, topic: &Topic, partition: i32) -> Result<(u32, PartitionId), ErrorKind> {
    let partition = u32::try_from(partition).ok().filter(|partition| *partition < topic.partitions);
    let partition = partition.ok_or(ErrorKind::UnknownTopic)?;
    Ok((owner(topic.id, partition, shard.cores().count()), PartitionId { topic: topic.id, partition }))
}

/// The partition of a topic that has the log for this name, and the core that owns it.
///
/// # Errors
/// If the topic does not exist yet. Clients then ask for the coordinator, and that request creates the topic.
pub fn log_of(shard: &Shard, topic: &str, name: &str) -> Result<(u32, PartitionId), ErrorKind> {
    let count = named(shard, topic).map_or(1, |topic| topic.partitions);
    locate(shard, topic, partition_of(name, count) as i32).map_err(|_| ErrorKind::NotCoordinator)
}

/// Whether the topic with this id was deleted. An unknown id is not enough: it may belong to a new topic that
/// this node does not know yet.
pub(crate) fn is_deleted(shard: &Shard, topic: u64) -> bool {
    let is_known = shard.topics().borrow().find(topic).is_some();
    let was_created = shard.replicas().is_none_or(|replicas| {
        let cluster = replicas.cluster();
        topic <= cluster.last_topic_id && !cluster.topics.contains_key(&topic)
    });
    !is_known && was_created
}

/// The partitions of a topic that this core owns, and its node leads.
pub fn logs_on(shard: &Shard, topic: &str) -> Vec<PartitionId> {
    let known = shard.topics().borrow().get(topic).cloned();
    let ids = known
        .iter()
        .flat_map(|topic| (0..topic.partitions).map(|partition| PartitionId { topic: topic.id, partition }));
    let is_here = |id: &PartitionId| {
        owner(id.topic, id.partition, shard.cores().count()) == shard.index()
            && led(ByBroker, shard, *id).is_ok()
    };
    ids.filter(is_here).collect()
}

/// The partition, if this core has it and its node leads it.
///
/// # Errors
/// If another node leads it, or it was deleted.
pub fn led(_: ByBroker, shard: &Shard, id: PartitionId) -> Result<Rc<Partition>, ErrorKind> {
    readable(shard, id, || false)
}

/// As [`led`], for a reader. If another node may lead the partition now, `is_last_resort` decides.
///
/// # Errors
/// As [`led`].
pub(crate) fn readable(
    shard: &Shard,
    id: PartitionId,
    is_last_resort: impl FnOnce() -> bool,
) -> Result<Rc<Partition>, ErrorKind> {
    let Some(replicas) = shard.replicas() else {
        return shard.store().partition(id).ok_or(ErrorKind::UnknownTopic);
    };
    let led = replicas.led(id).filter(|partition| !replicas.gives_up(partition));
    let led = led.filter(|partition| !replicas.may_be_replaced(partition) || is_last_resort());
    led.ok_or(ErrorKind::NotLeader).inspect_err(|_| replicas.note_refusal(id))
}

/// Whether a partition of this core has a schedule log. In a cluster, any core knows that.
pub fn has_schedule(shard: &Shard, id: PartitionId) -> bool {
    match shard.replicas() {
        Some(replicas) => replicas.cluster().logs_of(id.topic) == Logs::WithSchedule,
        None => shard.store().partition(id.schedule_log()).is_some(),
    }
}

/// Whether a partition has no leader, or another one than this node.
pub fn is_elsewhere(shard: &Shard, id: PartitionId) -> bool {
    elsewhere(shard, id).is_some()
}

/// The replicas of this shard, if another node leads a partition.
pub(crate) fn elsewhere(shard: &Shard, id: PartitionId) -> Option<&Rc<Replicas>> {
    shard.replicas().filter(|replicas| replicas.leader_of(id) != Some(shard.node().number))
}
