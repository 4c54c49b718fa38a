//! Creates, changes, deletes and looks up topics, and looks up partitions.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::metadata::group::Logs;
use ringlog_broker_base::metadata::remote_config::is_copied;
use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic, Topic};
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_broker_control::controller::TopicError;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_control::topic_checks::added_partitions;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::boxed;
use ringlog_security::access::{Rate, Resource};
use ringlog_storage::{Partition, PartitionId};

use super::access::Allowed;
use super::backup::BackupService;
use super::entries::catch_up;
use super::error::{ErrorKind, HasKind};
use super::permissions::to;
use super::topic_settings::{self, Asker, merge, mirror_of, valid};
use crate::ops::last_resort::LastResort;
use crate::ops::owners::{elsewhere, named, not_created, readable};
use crate::shard::state::Shard;

/// The result of a look-up by name.
pub struct Listing {
    /// The topics that exist.
    pub topics: Vec<Arc<Topic>>,
    /// The names without a topic.
    pub unknown: Vec<String>,
}

/// Why a partition was not found.
#[derive(Debug, thiserror::Error)]
pub enum FindError {
    /// No topic has that name.
    #[error("there is no topic `{0}`; create it with `ringlog topic create`")]
    UnknownTopic(String),
    /// The topic has no such partition.
    #[error("topic `{}` has partitions 0 to {}, and no {partition}", topic.name, topic.partitions - 1)]
    UnknownPartition { topic: Arc<Topic>, partition: u32 },
    /// Another node leads the partition.
    #[error(
        "this node does not lead partition {partition} of topic `{topic}`; the metadata names its leader"
    )]
    NotLeader { topic: String, partition: u32 },
    /// A restore writes to the topic.
    #[error("topic `{0}` is being restored; see `ringlog remote status`")]
    Restoring(String),
    /// This node is the leader, but could not create its replica.
    #[error(
        "node {node} could not create its replica of partition {partition} of topic `{topic}`, and another node is to lead it; `ringlog cluster status` and the log of the node name the cause"
    )]
    NotCreated { topic: String, partition: u32, node: u32 },
    /// No node leads the partition.
    #[error(
        "partition {partition} of topic `{topic}` has no leader: {}see `ringlog cluster elect {topic} --partition {partition}`",
        starting(nodes)
    )]
    NoLeader {
        topic: String,
        partition: u32,
        /// The nodes that have all records of the partition.
        nodes: Vec<u32>,
    },
}

impl HasKind for FindError {
    fn kind(&self) -> ErrorKind {
        match self {
            FindError::UnknownTopic(_) => ErrorKind::UnknownTopic,
            FindError::UnknownPartition { .. } => ErrorKind::UnknownPartition,
            FindError::NotLeader { .. }
            | FindError::NotCreated { .. }
            | FindError::NoLeader { .. }
            | FindError::Restoring(_) => ErrorKind::NotLeader,
        }
    }
}

fn starting(nodes: &[u32]) -> String {
    let names: Vec<String> = nodes.iter().map(u32::to_string).collect();
    match &names[..] {
        [] => String::new(),
        [node] => format!("start node {node}, or "),
        nodes => format!("start one of the nodes {}, or ", nodes.join(", ")),
    }
}

/// Looks up topics by name, or returns all of them, from this shard's table.
pub fn list(shard: &Shard, names: Option<Vec<String>>) -> Listing {
    let table = shard.topics().borrow();
    let Some(names) = names else {
        let topics = table.iter().cloned().chain(not_created(shard, |_| true)).collect();
        return Listing { topics, unknown: Vec::new() };
    };
    let mut listing = Listing { topics: Vec::new(), unknown: Vec::new() };
    for name in names {
        match named(shard, &name) {
            Some(topic) => listing.topics.push(topic),
            None => listing.unknown.push(name),
        }
    }
    listing
}

/// Creates a topic for the broker itself or one of its gateways. Any core may call this.
pub(crate) async fn create_anywhere(shard: &Shard, request: NewTopic) -> Result<(), TopicError> {
    let create = async move |home: Rc<Shard>| {
        topic_settings::create(ByBroker, &home, Asker::Gateway, vec![request]).await.remove(0).map(drop)
    };
    shard.cores().call(HOME_SHARD, create).await.unwrap_or(Err(TopicError::Stopping))
}

/// Creates a topic unless it exists, without quota and audit record. Any core may call this.
#[boxed]
pub async fn provide(
    shard: &Shard,
    request: Allowed<to::CreateTopic, NewTopic>,
) -> Result<Arc<Topic>, TopicError> {
    let name = request.name.clone();
    if let Some(topic) = named(shard, &name) {
        return Ok(topic);
    }
    match create_anywhere(shard, request.into_inner()).await {
        Ok(()) => {}
        Err(TopicError::Exists(_)) => catch_up(shard).await,
        Err(error) => return Err(error),
    }
    named(shard, &name).ok_or(TopicError::Unknown(name))
}

/// Creates topics, on this node or in its cluster. Many topics take about as long as one. Returns the results
/// in order.
#[boxed]
pub async fn create_all(
    shard: &Shard,
    caller: &Arc<Caller>,
    requests: Vec<Allowed<to::CreateTopic, NewTopic>>,
) -> Vec<Result<Arc<Topic>, TopicError>> {
    let topics = requests.iter().map(|new| (new.name.clone(), new.partitions)).collect();
    let create = topic_settings::create(ByBroker, shard, Asker::Client, without_proofs(requests));
    mutate(shard, caller, ("create", topics), create).await
}

/// The topics that [`create_all`] would create, with the id 0. Nothing is changed.
pub async fn validate_new(
    shard: &Shard,
    requests: Vec<Allowed<to::CreateTopic, NewTopic>>,
) -> Vec<Result<Arc<Topic>, TopicError>> {
    topic_settings::validate_new(ByBroker, shard, Asker::Client, without_proofs(requests)).await
}

fn without_proofs<A, T>(all: Vec<Allowed<A, T>>) -> Vec<T> {
    all.into_iter().map(Allowed::into_inner).collect()
}

/// Whether so many changes wait that a client should try again later. Only on the controller's shard.
pub fn is_overloaded(shard: &Shard) -> bool {
    shard.controller().is_overloaded()
}

/// Makes a change within the client's quota. Each topic, with the number of partitions that it gains or
/// loses, gets an audit record if its change was made.
async fn mutate<T>(
    shard: &Shard,
    caller: &Arc<Caller>,
    (action, topics): (&str, Vec<(String, u32)>),
    change: impl Future<Output = Vec<Result<T, TopicError>>>,
) -> Vec<Result<T, TopicError>> {
    let throttle = Throttle::new(shard.security(), Arc::clone(caller));
    throttle.take(Rate::Mutations, 0).await;
    let results = change.await;
    for ((name, partitions), _) in topics.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
        throttle.charge(Rate::Mutations, *partitions as usize);
        shard.security().audit.changed(caller, action, Resource::topic(name));
    }
    results
}

fn partitions_of(shard: &Shard, name: &str) -> u32 {
    named(shard, name).map_or(0, |topic| topic.partitions)
}

/// Checks that [`alter_all`] would make a change. Returns warnings about its effect.
pub async fn validate_alteration(
    shard: &Shard,
    wanted: &Allowed<to::AlterTopicConfigs, Alteration>,
) -> Result<Vec<String>, TopicError> {
    topic_settings::validate_alteration(ByBroker, shard, Asker::Client, wanted).await
}

/// Changes settings of different topics. Many topics take about as long as one. Returns the results in order.
#[boxed]
pub async fn alter_all(
    shard: &Shard,
    caller: &Caller,
    wanted: Vec<Allowed<to::AlterTopicConfigs, Alteration>>,
) -> Vec<Result<(), TopicError>> {
    let wanted = without_proofs(wanted);
    let results = topic_settings::alter(ByBroker, shard, Asker::Client, &wanted).await;
    for (one, _) in wanted.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
        shard.security().audit.changed(caller, "alter-configs", Resource::topic(&one.name));
    }
    results
}

/// Checks that [`grow_all`] would add these partitions.
pub fn validate_growth(shard: &Shard, wanted: &Allowed<to::AddPartitions, Growth>) -> Result<(), TopicError> {
    check_growth(shard, wanted)?;
    shard.decider().check_growth(wanted)
}

fn check_growth(shard: &Shard, wanted: &Growth) -> Result<(), TopicError> {
    let (name, partitions) = (&wanted.name, wanted.partitions);
    if is_internal(name) {
        let words =
            format!("`{name}` has the state of coordinators, so the number of its partitions is fixed");
        return Err(TopicError::Config(words));
    }
    if let Some(mirror) = mirror_of(shard, name) {
        return Err(TopicError::Config(format!(
            "mirror `{mirror}` writes to `{name}`; add the partitions at its source"
        )));
    }
    let topic = named(shard, name).ok_or_else(|| TopicError::Unknown(name.to_owned()))?;
    added_partitions(name, topic.partitions, partitions).map(drop)
}

/// Adds partitions to topics. Many topics take about as long as one. Returns the results in order.
#[boxed]
pub async fn grow_all(
    shard: &Shard,
    caller: &Arc<Caller>,
    wanted: Vec<Allowed<to::AddPartitions, Growth>>,
) -> Vec<Result<(), TopicError>> {
    let checked: Vec<_> = wanted.iter().map(|one| check_growth(shard, one)).collect();
    let valid = valid(without_proofs(wanted), &checked);
    let added = |one: &Growth| (one.name.clone(), one.partitions - partitions_of(shard, &one.name));
    let decider = shard.decider();
    let grow = decider.grow_topics(&valid);
    merge(checked, mutate(shard, caller, ("alter", valid.iter().map(added).collect()), grow).await)
}

/// Checks that [`delete_all`] would delete a topic.
pub fn validate_deletion(shard: &Shard, name: &Allowed<to::DeleteTopic, String>) -> Result<(), TopicError> {
    named(shard, name).map(drop).ok_or_else(|| TopicError::Unknown(name.to_string()))
}

/// Deletes topics and all their records. Many topics take about as long as one. Returns the results in order.
#[boxed]
pub async fn delete_all(
    shard: &Shard,
    caller: &Arc<Caller>,
    names: Vec<Allowed<to::DeleteTopic, String>>,
) -> Vec<Result<(), TopicError>> {
    let names = &Vec::from_iter(names.into_iter().map(Allowed::into_inner));
    let topics = names.iter().map(|name| (name.clone(), partitions_of(shard, name))).collect();
    // Without a last point, a restore of these topics would lack their newest records.
    let has_copy = |name: &String| named(shard, name).is_some_and(|topic| is_copied(name, &topic.config));
    if let Some(backup) = shard.service::<BackupService>().filter(|_| names.iter().any(has_copy)) {
        Rc::clone(&backup.0).make_last_point().await;
    }
    let decider = shard.decider();
    let delete = decider.delete_topics(names);
    mutate(shard, caller, ("delete", topics), delete).await
}

/// Finds a partition that this shard leads, or its schedule log.
pub(super) fn find(
    shard: &Shard,
    topic: &str,
    partition: u32,
    last_resort: &LastResort,
) -> Result<(Arc<Topic>, Rc<Partition>), FindError> {
    let topic = named(shard, topic).ok_or_else(|| FindError::UnknownTopic(topic.to_owned()))?;
    let id = PartitionId { topic: topic.id, partition };
    let has_schedule =
        || shard.replicas().is_none_or(|replicas| replicas.cluster().logs_of(topic.id) == Logs::WithSchedule);
    if !(id.is_records() || id == id.schedule_log() && has_schedule()) {
        return Err(FindError::UnknownPartition { topic, partition });
    }
    let partition = id.records().partition;
    match readable(shard, id, || last_resort.is_reached()) {
        Ok(found) if found.config().is_restoring => Err(FindError::Restoring(topic.name.clone())),
        Ok(found) => Ok((topic, found)),
        Err(_)
            if partition < topic.partitions
                && let Some(replicas) = shard.replicas() =>
        {
            let topic = topic.name.clone();
            Err(match replicas.awaited_leaders(id) {
                None if elsewhere(shard, id).is_none() && shard.store().partition(id).is_none() => {
                    FindError::NotCreated { topic, partition, node: shard.node().number }
                }
                None => FindError::NotLeader { topic, partition },
                Some(nodes) => FindError::NoLeader { topic, partition, nodes },
            })
        }
        Err(_) => Err(FindError::UnknownPartition { topic, partition }),
    }
}
