//! CreateTopics, CreatePartitions and DeleteTopics. They run on the controller's core.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_broker_base::limits::MAX_REPLICAS;
use ringlog_broker_base::metadata::topic::{Growth, NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{REPLICAS, is_own};
use ringlog_broker_engine::coordinators::topic_id::{topic_of, uuid_of};
use ringlog_broker_engine::ops::access::{Allowed, check};
use ringlog_broker_engine::ops::error::{QuorumError, TopicError};
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::ops::{topic_settings, topics};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_kafka_connection::brokers::{node_of, own_id};
use ringlog_broker_kafka_connection::client::Call;
use ringlog_broker_kafka_connection::errors::{Refusal, invalid, refusal, refused};
use ringlog_kafka::messages::create_partitions_request::CreatePartitionsTopic;
use ringlog_kafka::messages::create_partitions_response::CreatePartitionsTopicResult;
use ringlog_kafka::messages::create_topics_request::CreatableTopic;
use ringlog_kafka::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use ringlog_kafka::messages::delete_topics_request::DeleteTopicState;
use ringlog_kafka::messages::delete_topics_response::DeletableTopicResult;
use ringlog_kafka::messages::{
    BrokerId, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse, TopicName,
};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};
use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_replication::cluster::command::Refusal as Refused;
use ringlog_replication::cluster::state::PartitionId;

use super::configs::{source, trimmed, value_of};

/// Creates topics, all at the same time.
pub async fn create(call: &Call, asked: CreateTopicsRequest) -> CreateTopicsResponse {
    let (new, valid) = read_each(asked.topics, |topic| &topic.name, |topic| read_new(call, topic));
    let shard = call.shard();
    let made = match asked.validate_only {
        true => topics::validate_new(shard, valid).await,
        false => topics::create_all(shard, &call.caller, valid).await,
    };
    let mut made = made.into_iter().map(|made| made.map_err(refuse_new));
    let results = new.into_iter().map(|(name, checked)| {
        let result = CreatableTopicResult::default().with_name(name).with_error_message(None);
        match checked.and_then(|()| made.next().expect("each valid topic has a result")) {
            Ok(topic) => describe(call, result, &topic),
            Err(error) => refused!(result, error).with_num_partitions(-1).with_replication_factor(-1),
        }
    });
    CreateTopicsResponse::default().with_topics(results.collect())
}

/// A topic of a request, and whether it is valid.
type Checked = (TopicName, Result<(), Refusal>);

/// Reads the topics of a request. Also returns what `read` has made of the valid ones. A name that is there
/// more than once is refused, and has one result.
fn read_each<T, V>(
    topics: Vec<T>,
    name_of: impl Fn(&T) -> &TopicName,
    read: impl Fn(T) -> Result<V, Refusal>,
) -> (Vec<Checked>, Vec<V>) {
    let (mut seen, mut refused) = (BTreeSet::new(), BTreeSet::new());
    let repeated: BTreeSet<_> =
        topics.iter().map(&name_of).filter(|name| !seen.insert(*name)).cloned().collect_cold();
    let (mut all, mut valid) = (Vec::new(), Vec::new());
    for topic in topics {
        let name = name_of(&topic).clone();
        if !repeated.contains(&name) {
            all.push((name, read(topic).map(|one| valid.push(one))));
        } else if refused.insert(name.clone()) {
            all.push((name, Err(invalid("the topic is in the request twice"))));
        }
    }
    (all, valid)
}

fn bad_assignment(message: impl ToString) -> Refusal {
    Refusal::new(Code::InvalidReplicaAssignment, message)
}

/// Checks nodes that a client has named for partitions of a broker that is alone.
fn check_nodes<'a>(
    shard: &Shard,
    mut partitions: impl Iterator<Item = &'a Vec<BrokerId>>,
) -> Result<(), Refusal> {
    let is_own = |nodes: &Vec<BrokerId>| nodes[..] == [own_id(shard)];
    match partitions.all(is_own) {
        true => Ok(()),
        false => Err(bad_assignment("this broker is alone, so it has the only replica of each partition")),
    }
}

/// Checks the parts of a request that the broker's own creation of a topic does not check.
fn check_new(shard: &Shard, asked: &CreatableTopic) -> Result<(), Refusal> {
    let is_alone = Layout::of(shard).is_none();
    if is_alone {
        check_nodes(shard, asked.assignments.iter().map(|partition| &partition.broker_ids))?;
    }
    if let Some(first) = asked.assignments.first() {
        if asked.assignments.iter().any(|one| one.broker_ids.len() != first.broker_ids.len()) {
            return Err(bad_assignment("all partitions must have the same number of replicas"));
        }
        if (asked.num_partitions, asked.replication_factor) != (-1, -1) {
            return Err(invalid(
                "the nodes of the partitions say how many partitions and replicas there are",
            ));
        }
        let mut numbers: Vec<i32> = asked.assignments.iter().map(|one| one.partition_index).collect();
        numbers.sort_cold_by(Ord::cmp);
        if !numbers.into_iter().eq(0..asked.assignments.len() as i32) {
            return Err(bad_assignment("the partitions must have the numbers from 0 on, without a gap"));
        }
    }
    let most = if is_alone { 1 } else { MAX_REPLICAS as i16 };
    if asked.replication_factor != -1 && !(1..=most).contains(&asked.replication_factor) {
        let message = format!("a topic can have 1 to {most} replicas here, not {}", asked.replication_factor);
        return Err(Refusal::new(Code::InvalidReplicationFactor, message));
    }
    if let Some(config) = asked.configs.iter().find(|config| config.value.is_none()) {
        return Err(Refusal::new(Code::InvalidConfig, format!("setting `{}` has no value", &*config.name)));
    }
    Ok(())
}

fn read_new(call: &Call, asked: CreatableTopic) -> Result<Allowed<to::CreateTopic, NewTopic>, Refusal> {
    let core = &call.core;
    let name = check(call.shard(), &call.caller, asked.name.as_str()).map_err(|denied| refusal(&denied))?;
    check_new(&core.shard, &asked)?;
    let configs = asked.configs.iter();
    let mut config: BTreeMap<String, String> = configs
        .filter_map(|config| Some((config.name.to_string(), trimmed(config.value.as_ref()?))))
        .collect_cold();
    if asked.replication_factor != -1 {
        config.insert(REPLICAS.to_owned(), asked.replication_factor.to_string());
    }
    let partitions = match asked.num_partitions {
        -1 if asked.assignments.is_empty() => core.default_partitions(),
        -1 => asked.assignments.len() as u32,
        count => u32::try_from(count).unwrap_or(0),
    };
    let mut assigned = asked.assignments;
    assigned.sort_cold_by_key(|one| one.partition_index);
    let nodes = assigned.into_iter().map(|one| one.broker_ids.into_iter().map(node_of).collect());
    Ok(name.with(NewTopic { name: asked.name.to_string(), partitions, config, nodes: nodes.collect() }))
}

fn refuse_new(error: TopicError) -> Refusal {
    match &error {
        TopicError::TooFewNodes { .. } | TopicError::AllDrained => {
            Refusal::new(Code::InvalidReplicationFactor, error)
        }
        TopicError::Quorum(QuorumError::Refused(Refused::BadReplicas)) => bad_assignment(error),
        _ => refusal(&error),
    }
}

/// Adds all settings of the new topic to the result, because newer clients expect them.
fn describe(call: &Call, result: CreatableTopicResult, topic: &Topic) -> CreatableTopicResult {
    let version = call.version;
    if version < 5 {
        return result;
    }
    let configs = topic_settings::describe(call.shard(), topic).into_iter().map(|setting| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_static_str(setting.key))
            .with_config_source(source(&setting))
            .with_value(value_of(&setting))
            .with_read_only(is_own(setting.key))
    });
    let replicas = topic.config.get(REPLICAS).and_then(|count| count.parse().ok()).unwrap_or(1);
    let result = if version >= 7 { result.with_topic_id(uuid_of(topic.id)) } else { result };
    if !call.may::<to::DescribeTopicConfigs>(&topic.name) {
        return result.with_topic_config_error_code(Code::TopicAuthorizationFailed.code());
    }
    result
        .with_num_partitions(topic.partitions as i32)
        .with_replication_factor(replicas)
        .with_configs(Some(configs.collect()))
}

/// Adds partitions to topics, all at the same time.
pub async fn grow(call: &Call, asked: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let (all, valid) = read_each(asked.topics, |topic| &topic.name, |topic| read_growth(call, &topic));
    let grown = match asked.validate_only {
        true => valid.iter().map(|one| topics::validate_growth(call.shard(), one)).collect(),
        false => topics::grow_all(call.shard(), &call.caller, valid).await,
    };
    let mut grown = grown.into_iter().map(|grown| grown.map_err(refuse_new));
    let results = all.into_iter().map(|(name, checked)| {
        let result = CreatePartitionsTopicResult::default().with_name(name);
        match checked.and_then(|()| grown.next().expect("each valid topic has a result")) {
            Ok(()) => result,
            Err(error) => refused!(result, error),
        }
    });
    CreatePartitionsResponse::default().with_results(results.collect())
}

fn read_growth(
    call: &Call,
    asked: &CreatePartitionsTopic,
) -> Result<Allowed<to::AddPartitions, Growth>, Refusal> {
    let name = call.check(asked.name.as_str())?;
    let shard = call.shard();
    let refuse = |message: String| Err(bad_assignment(message));
    let assigned = || asked.assignments.iter().flatten().map(|partition| &partition.broker_ids);
    let known = shard.topics().borrow().get(&asked.name).cloned();
    let added = asked.count.saturating_sub(known.as_ref().map_or(0, |topic| topic.partitions as i32));
    if added > 0 && asked.assignments.as_ref().is_some_and(|nodes| nodes.len() as i32 != added) {
        return refuse(format!("the request adds {added} partitions, but has nodes for another number"));
    }
    let growth = |nodes| {
        let partitions = u32::try_from(asked.count).unwrap_or(0);
        Ok(name.with(Growth { name: asked.name.to_string(), partitions, nodes }))
    };
    let Some((layout, topic)) = Layout::of(shard).zip(known) else {
        check_nodes(shard, assigned())?;
        return growth(Vec::new());
    };
    let first = layout.partition(PartitionId { topic: topic.id, index: 0 });
    let count = first.map_or(0, |partition| partition.target().count());
    if assigned().any(|nodes| nodes.len() != count) {
        return refuse(format!(
            "the partitions of this topic have {count} replicas, and new ones need as many"
        ));
    }
    growth(assigned().map(|nodes| nodes.iter().copied().map(node_of).collect()).collect())
}

/// Deletes topics, all at the same time.
pub async fn delete(call: &Call, asked: DeleteTopicsRequest) -> DeleteTopicsResponse {
    // Older versions have only names.
    let named = asked.topic_names.into_iter().map(|name| DeleteTopicState::default().with_name(Some(name)));
    let (mut all, mut names, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for mut wanted in asked.topics.into_iter().chain(named) {
        let name = match &wanted.name {
            Some(_) if !wanted.topic_id.is_nil() => Err(invalid("a topic has either a name or an id here")),
            Some(name) => {
                let known = call.shard().topics().borrow().get(name).map(|topic| uuid_of(topic.id));
                let known = known.filter(|_| call.may::<to::DeleteTopic>(name));
                // Older versions have no ids.
                wanted.topic_id = known.filter(|_| call.version >= 6).unwrap_or(wanted.topic_id);
                Ok(name.to_string())
            }
            None => name_of(call, &wanted).inspect(|name| wanted.name = Some(TopicName(text(name)))),
        };
        let checked = match name.and_then(|name| Ok(call.check(name)?)) {
            Ok(name) if !seen.insert(name.to_string()) => Err(invalid("the topic is in the request twice")),
            name => name.map(|name| names.push(name)),
        };
        let result = DeletableTopicResult::default().with_name(wanted.name).with_topic_id(wanted.topic_id);
        all.push((result, checked));
    }
    let mut deleted = topics::delete_all(call.shard(), &call.caller, names).await.into_iter();
    let results = all.into_iter().map(|(result, checked)| {
        let mut deleted = || deleted.next().expect("each name has a result").map_err(|error| refusal(&error));
        match checked.and_then(|()| deleted()) {
            Ok(()) => result,
            Err(error) => refused!(result, error),
        }
    });
    DeleteTopicsResponse::default().with_responses(results.collect())
}

fn name_of(call: &Call, wanted: &DeleteTopicState) -> Result<String, Refusal> {
    let table = call.shard().topics().borrow();
    let topic = topic_of(wanted.topic_id).and_then(|id| table.find(id)).ok_or(Code::UnknownTopicId)?;
    call.check_describe(topic.name.as_str())?;
    Ok(topic.name.clone())
}
