//! Copies queues, which are share groups in Kafka's protocol: their settings, and their start in each
//! partition. This is a part of each round of `groups`.
//!
//! Invariant: a queue never starts after the end of the copy, or after a job that was not done when the
//! source was last asked. The leader of the partition ensures the former. Tested by
//! `a_queue_goes_on_after_a_lost_source_and_skips_no_job`.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ringlog_broker_base::limits::MIRRORED_GROUPS_AT_ONCE;
use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::queues::copied;
use ringlog_broker_engine::queues::error::QueueError;
use ringlog_kafka::Code;
use ringlog_kafka::messages::describe_configs_request::DescribeConfigsResource;
use ringlog_kafka::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ringlog_kafka::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup;
use ringlog_kafka::messages::{DescribeConfigsRequest, DescribeShareGroupOffsetsRequest, GroupId};
use ringlog_reactor::cold::ColdCollect;
use ringlog_storage::PartitionId;

use super::link::{Link, check};
use super::registry::Run;

/// Kafka's number for the settings of a group.
const OF_GROUP: i8 = 32;
/// Kafka's number for a value that was set for the group, and is not a default.
const SET_FOR_GROUP: i8 = 8;

/// The queues of one group at the source.
#[derive(Default, PartialEq, Eq)]
pub struct SourceQueues {
    /// The start offsets, by the partitions here. Negative: the source does not know the start.
    pub starts: BTreeMap<PartitionId, i64>,
    /// The settings of the group. `None` if they cannot be read.
    settings: Option<BTreeMap<String, String>>,
}

/// The queues at the source, by the name of the group.
pub type QueuesByGroup = BTreeMap<String, SourceQueues>;

/// Whether a broker of the source can have queues.
pub fn has_queues(link: &Link) -> bool {
    link.version::<DescribeShareGroupOffsetsRequest>(0..=0).is_ok()
}

/// Reads the queues of these groups at their coordinator. One group that fails does not hold up the others.
pub async fn read_at(
    run: &Run,
    link: &mut Link,
    names: &[GroupId],
    found: &mut QueuesByGroup,
) -> Result<(), String> {
    let mut outcome = Ok(());
    for some in names.chunks(MIRRORED_GROUPS_AT_ONCE) {
        let group = |name: &GroupId| {
            DescribeShareGroupOffsetsRequestGroup::default().with_group_id(name.clone()).with_topics(None)
        };
        let request =
            DescribeShareGroupOffsetsRequest::default().with_groups(some.iter().map(group).collect());
        let mut resources = Vec::new();
        for group in link.ask(0..=0, request).await?.groups {
            let name = group.group_id.to_string();
            let mut queues = SourceQueues::default();
            let read = read_starts(run, &group, &mut queues.starts);
            outcome = outcome.and(read.map_err(|why| format!("queue `{name}`: {why}")));
            if !queues.starts.is_empty() {
                let resource = DescribeConfigsResource::default().with_resource_type(OF_GROUP);
                resources.push(resource.with_resource_name(group.group_id.0).with_configuration_keys(None));
                found.insert(name, queues);
            }
        }
        if resources.is_empty() {
            continue;
        }
        for result in
            link.ask(1..=4, DescribeConfigsRequest::default().with_resources(resources)).await?.results
        {
            let name = result.resource_name.as_str();
            let read = check(result.error_code);
            let set = result.configs.iter().filter(|one| one.config_source == SET_FOR_GROUP);
            let set = set.filter_map(|one| Some((one.name.to_string(), one.value.as_ref()?.to_string())));
            if let Some(queues) = found.get_mut(name).filter(|_| read.is_ok()) {
                queues.settings = Some(set.collect_cold());
            }
            outcome = outcome.and(read.map_err(|why| format!("the settings of queue `{name}`: {why}")));
        }
    }
    outcome
}

/// Adds the starts in the topics of the mirror.
fn read_starts(
    run: &Run,
    group: &DescribeShareGroupOffsetsResponseGroup,
    starts: &mut BTreeMap<PartitionId, i64>,
) -> Result<(), String> {
    let is_deleted = group.error_code == Code::GroupIdNotFound.code();
    let mut outcome = if is_deleted { Ok(()) } else { check(group.error_code) };
    for topic in &group.topics {
        let Some(here) = named(&run.shard, &topic.topic_name).filter(|here| run.mirror.has(here)) else {
            continue;
        };
        for one in topic.partitions.iter().filter(|one| (one.partition_index as u32) < here.partitions) {
            let id = PartitionId { topic: here.id, partition: one.partition_index as u32 };
            starts.insert(id, if one.error_code == 0 { one.start_offset } else { -1 });
            outcome = outcome.and(check(one.error_code));
        }
    }
    outcome
}

/// Updates the queues here to match those of the source. Returns the errors.
pub async fn store(run: &Run, found: &QueuesByGroup) -> Vec<String> {
    let mut problems = Vec::new();
    for some in Vec::from_iter(found).chunks(MIRRORED_GROUPS_AT_ONCE).take_while(|_| run.is_current()) {
        let store = async |(name, queues): &(&String, &SourceQueues)| {
            store_one(run, name, queues).await.err().map(|error| format!("queue `{name}`: {error}"))
        };
        problems.extend(join_all(some.iter().map(store)).await.into_iter().flatten());
    }
    problems
}

async fn store_one(run: &Run, name: &str, queues: &SourceQueues) -> Result<(), QueueError> {
    let shard = &run.shard;
    let is_new = !shard.groups().borrow().has_queue(name);
    let topics: BTreeSet<_> = queues.starts.keys().map(|id| id.topic).collect_cold();
    copied::create(ByBroker, shard, name, topics.into_iter().collect()).await?;
    let configure = async || match &queues.settings {
        Some(settings) => copied::configure(ByBroker, shard, name, settings.clone()).await,
        None => Ok(()),
    };
    // Configure a new queue first: a worker that joins at once would prevent the copy of the settings.
    if is_new {
        configure().await?;
    }
    let known = queues.starts.iter().map(|(id, start)| (*id, *start)).filter(|(_, start)| *start >= 0);
    let has_moved = copied::copy_starts(ByBroker, shard, name, known).await?;
    if has_moved { Ok(()) } else { configure().await }
}
