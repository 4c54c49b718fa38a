//! Clients change topics: their partitions, their settings, and where they begin.

use ringlog_kafka::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ringlog_kafka::messages::create_acls_request::AclCreation;
use ringlog_kafka::messages::create_partitions_request::CreatePartitionsTopic;
use ringlog_kafka::messages::delete_acls_request::DeleteAclsFilter;
use ringlog_kafka::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ringlog_kafka::messages::delete_topics_request::DeleteTopicState;
use ringlog_kafka::messages::describe_configs_request::DescribeConfigsResource;
use ringlog_kafka::messages::describe_configs_response::DescribeConfigsResult;
use ringlog_kafka::messages::incremental_alter_configs_request::{
    AlterConfigsResource as ChangedResource, AlterableConfig as ChangedConfig,
};

use super::*;
use crate::timestamps::batch_at;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

pub(super) async fn grow(client: &mut KafkaClient, topic: &str, count: i32) -> i16 {
    let topic = CreatePartitionsTopic::default().with_name(TopicName(text(topic))).with_count(count);
    let request = CreatePartitionsRequest::default().with_topics(vec![topic.with_assignments(None)]);
    client.ask(3, &request).await.results[0].error_code
}

/// Clients learn that there are no ACLs.
pub(super) async fn ask_for_rules(client: &mut KafkaClient, kind: ApiKey, versions: (i16, i16)) {
    let code = match kind {
        ApiKey::DescribeAcls => {
            ask_empty::<DescribeAclsRequest>(client, versions).await;
            client.ask(3, &DescribeAclsRequest::default()).await.error_code
        }
        ApiKey::CreateAcls => {
            let request = CreateAclsRequest::default().with_creations(vec![AclCreation::default()]);
            ask(client, versions, request.clone()).await;
            client.ask(3, &request).await.results[0].error_code
        }
        _ => {
            let request = DeleteAclsRequest::default().with_filters(vec![DeleteAclsFilter::default()]);
            ask(client, versions, request.clone()).await;
            client.ask(3, &request).await.filter_results[0].error_code
        }
    };
    assert_eq!(code, Code::SecurityDisabled.code(), "{kind:?}");
}

#[test]
fn a_topic_grows_and_is_as_large_after_a_crash() {
    for seed in ringlog_depth::sample(0..6) {
        let simulation = Simulation::new(seed);
        simulation.run(async {
            let (_node, mut client) = start(1 + seed as usize % 3).await;
            assert_eq!(client.produce_one(2, batch_of(&["a"])).await.error_code, 0);
            assert_eq!(client.produce_one(6, batch_of(&["b"])).await.error_code, 3);
            for (topic, count, code) in [
                ("orders", PARTITIONS, Code::InvalidPartitions),
                ("orders", 1_000_000, Code::InvalidPartitions),
                ("nowhere", 9, Code::UnknownTopicOrPartition),
            ] {
                assert_eq!(grow(&mut client, topic, count).await, code.code(), "{topic} {count}");
            }
            assert_eq!(grow(&mut client, "orders", 7).await, 0);
            assert_eq!(client.produce_one(6, batch_of(&["b"])).await.error_code, 0);
        });
        simulation.crash();
        Simulation::with_disk(seed, simulation.disk()).run(async {
            let _node = start_node(2).await;
            let found = KafkaClient::connect().await.fetch(0, &[0; 7]).await;
            let has_records: Vec<bool> = found.iter().map(|(_, records)| !records.is_empty()).collect();
            assert_eq!(has_records, [false, false, true, false, false, false, true]);
        });
    }
}

/// Deletes the records before an offset in each partition. Returns the errors and the new starts.
pub(crate) async fn delete_records(
    client: &mut KafkaClient,
    topic: &str,
    offsets: &[i64],
) -> Vec<(i16, i64)> {
    let partitions = (0..).zip(offsets).map(|(partition, offset)| {
        DeleteRecordsPartition::default().with_partition_index(partition).with_offset(*offset)
    });
    let topic = DeleteRecordsTopic::default().with_name(TopicName(text(topic)));
    let topics = vec![topic.with_partitions(partitions.collect())];
    let deleted = client.ask(2, &DeleteRecordsRequest::default().with_topics(topics)).await;
    deleted.topics[0].partitions.iter().map(|one| (one.error_code, one.low_watermark)).collect()
}

#[test]
fn deleted_records_are_gone_on_whichever_core() {
    run(6, async |_node, mut client| {
        let batches = batch_for_each(PARTITIONS, &["a", "b"]);
        client.produce(-1, &batches).await;
        client.produce(-1, &batches).await;
        let results = delete_records(&mut client, "orders", &[2, -1, 5, 0]).await;
        let (range, unknown) = (Code::OffsetOutOfRange.code(), Code::UnknownTopicOrPartition.code());
        assert_eq!(results, [(0, 2), (0, 4), (range, -1), (unknown, -1)]);
        let found = client.fetch(0, &[1, 4, 0]).await;
        assert_eq!(found.iter().map(|(error, _)| *error).collect::<Vec<_>>(), [range, 0, 0]);
    });
}

/// Kafka Streams does this with all partitions that it has read, twice a minute.
#[test]
fn records_of_many_partitions_are_deleted_as_fast_as_those_of_one() {
    const MANY: i32 = 60;
    let simulation = Simulation::new(1);
    simulation.run(async {
        let (_node, mut client) = start(1).await;
        assert_eq!(grow(&mut client, "orders", MANY).await, 0);
        client.produce(-1, &batch_for_each(MANY, &["a", "b"])).await;
        let mut took = Vec::new();
        for count in [1, MANY as usize] {
            let begun = now();
            let deleted = delete_records(&mut client, "orders", &vec![1; count]).await;
            took.push(now() - begun);
            assert!(deleted.iter().all(|(_, start)| *start == 1), "{deleted:?}");
        }
        assert!(took[1] < took[0] * 15, "{took:?}");
    });
    simulation.crash();
    simulation.run(async {
        let _node = start_node(1).await;
        let found = KafkaClient::connect().await.fetch(0, &[0; MANY as usize]).await;
        assert!(found.iter().all(|(error, _)| *error == Code::OffsetOutOfRange.code()), "{found:?}");
    });
}

/// Creates a topic with the default number of partitions. Returns the error and that number.
async fn create_with(client: &mut KafkaClient, name: &str, settings: &[(&str, &str)]) -> (i16, i32) {
    let settings = settings.iter().map(|(name, value)| setting(name, value)).collect();
    let made = client.create_topic(7, creatable(name, -1).with_configs(settings)).await;
    (made.error_code, made.num_partitions)
}

/// If the request were slow, its client would time out, and send it again.
#[test]
fn many_topics_are_created_changed_and_deleted_as_fast_as_one() {
    let simulation = Simulation::new(3);
    let names: Vec<String> = (0..100).map(|number| format!("t{number}")).collect();
    simulation.run(async {
        let (_node, mut client) = start(2).await;
        let topic = |name: &String| creatable(name, 2);
        let mut took = Vec::new();
        for some in [&names[..1], &names] {
            let begun = now();
            let create = CreateTopicsRequest::default().with_topics(some.iter().map(topic).collect());
            let made = client.ask(7, &create).await.topics;
            took.push(now() - begun);
            let exists = Code::TopicAlreadyExists.code();
            for (at, made) in made.iter().enumerate() {
                let code = if at == 0 && some.len() > 1 { exists } else { 0 };
                assert_eq!(made.error_code, code, "{made:?}");
            }
        }
        let all: Vec<_> = names.iter().map(|name| TopicName(text(name))).collect();
        for (some, count) in [(&all[..1], 3), (&all, 4)] {
            let begun = now();
            let more = |name: &TopicName| {
                let topic = CreatePartitionsTopic::default().with_name(name.clone()).with_count(count);
                topic.with_assignments(None)
            };
            let grow = CreatePartitionsRequest::default().with_topics(some.iter().map(more).collect());
            let grown = client.ask(3, &grow).await.results;
            took.push(now() - begun);
            assert!(grown.iter().all(|grown| grown.error_code == 0), "{grown:?}");
        }
        for some in [&all[..1], &all] {
            let begun = now();
            let delete = DeleteTopicsRequest::default().with_topic_names(some.to_vec());
            let deleted = client.ask(5, &delete).await.responses;
            took.push(now() - begun);
            let good = deleted.iter().filter(|deleted| deleted.error_code == 0).count();
            assert_eq!(good, if some.len() > 1 { 99 } else { 1 });
        }
        assert!(took.chunks(2).all(|took| took[1] < took[0] * 10), "{took:?}");
        client.ask(7, &CreateTopicsRequest::default().with_topics(names.iter().map(topic).collect())).await;
    });
    simulation.crash();
    simulation.run(async {
        let _node = start_node(1).await;
        let all = KafkaClient::connect().await.metadata().await;
        assert_eq!(all.topics.len(), names.len() + 1);
    });
}

/// Such a deletion could remove the newest value of a key, for example a schema.
#[test]
fn records_of_a_compacted_topic_cannot_be_deleted() {
    run(2, async |_node, mut client| {
        for (policy, code) in
            [("compact", Code::PolicyViolation.code()), ("compact,delete", 0), ("delete", 0), ("", 0)]
        {
            let name = format!("policy-{}", policy.replace(',', "-"));
            assert_eq!(create_with(&mut client, &name, &[("cleanup.policy", policy)]).await, (0, 1));
            assert_eq!(delete_records(&mut client, &name, &[-1]).await[0].0, code, "{policy}");
        }
    });
}

/// Users also apply settings for production to the machines of developers.
#[test]
fn a_broker_alone_takes_the_settings_for_a_cluster() {
    run(2, async |_node, mut client| {
        assert_eq!(create_with(&mut client, "safe", &[("min.insync.replicas", "2")]).await, (0, 1));
        // As in Kafka, a record never needs more replicas than there are.
        assert_eq!(client.produce_to("safe", batch_of(&["a"])).await.error_code, 0);
    });
}

/// An operation on one setting of a topic or a broker.
fn change(kind: i8, name: &str, setting: &str, operation: i8, value: &str) -> ChangedResource {
    let config = ChangedConfig::default().with_name(text(setting)).with_config_operation(operation);
    let resource = ChangedResource::default().with_resource_type(kind).with_resource_name(text(name));
    resource.with_configs(vec![config.with_value(Some(text(value)))])
}

async fn alter(client: &mut KafkaClient, changes: Vec<ChangedResource>) -> IncrementalAlterConfigsResponse {
    client.ask(1, &IncrementalAlterConfigsRequest::default().with_resources(changes)).await
}

async fn describe(
    client: &mut KafkaClient,
    kind: i8,
    name: &str,
    keys: Option<Vec<StrBytes>>,
) -> DescribeConfigsResult {
    let resource = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    let resources = vec![resource.with_configuration_keys(keys)];
    client.ask(4, &DescribeConfigsRequest::default().with_resources(resources)).await.results.remove(0)
}

/// MirrorMaker sends the settings of all its topics in one request.
#[test]
fn settings_of_many_topics_are_changed_as_fast_as_those_of_one() {
    run(2, async |_node, mut client| {
        let mut names: Vec<String> = (0..40).map(|number| format!("t{number}")).collect();
        for name in &names {
            create_with(&mut client, name, &[]).await;
        }
        names.extend(["orders", "nowhere", "orders"].map(str::to_owned));
        let (throttled, mut took) = ("leader.replication.throttled.replicas", Vec::new());
        for some in [&names[..1], &names] {
            let append = |(at, name): (usize, &String)| change(TOPIC, name, throttled, 2, &format!("0:{at}"));
            let (resources, begun) = (some.iter().enumerate().map(append).collect(), now());
            let changed = alter(&mut client, resources).await;
            took.push(now() - begun);
            for (name, changed) in some.iter().zip(changed.responses) {
                assert_eq!(changed.error_code == 0, name != "nowhere", "{changed:?}");
            }
        }
        assert!(took[1] < took[0] * 10, "{took:?}");
        assert_eq!(settings(&mut client).await, pairs(&[(throttled, "0:40,0:42")]));
    });
}

#[test]
fn the_longest_transaction_is_as_the_broker_states() {
    run(1, async |_node, mut client| {
        let keys = vec![text("transaction.max.timeout.ms")];
        let described = describe(&mut client, BROKER, "1", Some(keys)).await;
        let most: i32 = described.configs[0].value.as_ref().unwrap().parse().unwrap();
        client.ask(1, &FindCoordinatorRequest::default().with_key_type(1).with_key(text("id"))).await;
        for (ms, code) in [(most, 0), (most + 1, Code::InvalidTransactionTimeout.code())] {
            let begin =
                InitProducerIdRequest::default().with_transactional_id(Some(TransactionalId(text("id"))));
            assert_eq!(client.ask(4, &begin.with_transaction_timeout_ms(ms)).await.error_code, code);
        }
    });
}

/// Other tools copy changeable settings to clusters that do not know ours.
#[test]
fn only_kafkas_settings_are_shown_as_changeable() {
    run(1, async |_node, mut client| {
        let own = [("ack", "memory"), ("max.decompressed.bytes", "5000"), ("replication.factor", "1")];
        create_with(&mut client, "own", &[&own[..], &[("retention.ms", "5")]].concat()).await;
        let described = describe(&mut client, TOPIC, "own", None).await.configs;
        let copied = described.iter().filter(|one| one.config_source != 5 && !one.read_only);
        assert_eq!(copied.map(|one| one.name.to_string()).collect::<Vec<_>>(), ["retention.ms"]);
    });
}

#[test]
fn a_time_is_found_although_the_log_begins_inside_of_a_batch() {
    run(3, async |_node, mut client| {
        for times in [[5, 9, 7], [8, 8, 8]] {
            client.produce_one(0, batch_at(&times, 100, Compression::Lz4)).await;
        }
        delete_records(&mut client, "orders", &[2]).await;
        for (time, found) in [(0, (0, 2, 7)), (8, (0, 3, 8)), (9, (0, -1, -1))] {
            assert_eq!(offset_of(&mut client, time).await, found, "time {time}");
        }
    });
}

/// The error, the offset and the timestamp for a time, or for a special position.
pub(crate) async fn offset_of(client: &mut KafkaClient, time: i64) -> (i16, i64, i64) {
    let found = client.ask(7, &list_offsets(&[time])).await;
    let found = &found.topics[0].partitions[0];
    (found.error_code, found.offset, found.timestamp)
}

#[test]
fn a_topic_is_refused_or_deleted_with_kafkas_words() {
    run(2, async |_node, mut client| {
        for (replicas, code) in [(0, Code::InvalidReplicationFactor), (3, Code::InvalidReplicationFactor)] {
            let created = client.create_topic(7, creatable("new", 1).with_replication_factor(replicas)).await;
            assert_eq!(created.error_code, code.code(), "{replicas} replicas");
        }
        let id = client.ask(12, &metadata_of(["orders"])).await.topics[0].topic_id;
        let by_id = DeleteTopicState::default().with_name(None).with_topic_id(id);
        let by_both = by_id.clone().with_name(Some(name()));
        for (code, wanted, named) in [
            (Code::InvalidRequest.code(), &by_both, Some(name())),
            (0, &by_id, Some(name())),
            (Code::UnknownTopicId.code(), &by_id, None),
        ] {
            let request = DeleteTopicsRequest::default().with_topics(vec![wanted.clone()]);
            let deleted = client.ask(6, &request).await.responses.remove(0);
            assert_eq!((deleted.error_code, deleted.name, deleted.topic_id), (code, named, id));
        }
    });
}

async fn settings(client: &mut KafkaClient) -> Vec<(String, String)> {
    let described = describe(client, TOPIC, "orders", None).await;
    // An empty list of keys means all keys.
    assert_eq!(described, describe(client, TOPIC, "orders", Some(Vec::new())).await);
    let set = described.configs.into_iter().filter(|config| config.config_source == 1);
    set.map(|config| (config.name.to_string(), config.value.unwrap_or_default().to_string())).collect()
}

fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn settings_are_changed_one_by_one_or_replaced() {
    run(2, async |_node, mut client| {
        let throttled = "leader.replication.throttled.replicas";
        for (name, operation, value, code) in [
            ("retention.ms", 0, "5", 0),
            ("segment.ms", 0, " 6 ", 0),
            (throttled, 2, "0:1", 0),
            (throttled, 2, "0:2, 0:1", 0),
            (throttled, 3, "0:1", 0),
            ("retention.ms", 2, "5", Code::InvalidConfig.code()),
            ("retention.ms", 0, "soon", Code::InvalidConfig.code()),
            ("flush.ms", 0, "soon", Code::InvalidConfig.code()),
        ] {
            let changed = alter(&mut client, vec![change(TOPIC, "orders", name, operation, value)]).await;
            assert_eq!(changed.responses[0].error_code, code, "{name} {operation} {value}: {changed:?}");
        }
        for (operation, code) in [(0, Code::InvalidRequest.code()), (1, 0)] {
            let rate = change(BROKER, "1", "leader.replication.throttled.rate", operation, "5");
            assert_eq!(alter(&mut client, vec![rate]).await.responses[0].error_code, code);
        }
        let set = [(throttled, "0:2"), ("retention.ms", "5"), ("segment.ms", "6")];
        assert_eq!(settings(&mut client).await, pairs(&set));

        let config = AlterableConfig::default().with_name(text("segment.ms")).with_value(Some(text("7")));
        let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(name().0);
        let resource = resource.with_configs(vec![config]);
        let only_check =
            AlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(true);
        for (request, found) in [
            (only_check.clone(), pairs(&set)),
            (only_check.with_validate_only(false), pairs(&[("segment.ms", "7")])),
        ] {
            assert_eq!(client.ask(2, &request).await.responses[0].error_code, 0);
            assert_eq!(settings(&mut client).await, found);
        }
    });
}

#[test]
fn the_newest_record_is_found_wherever_it_is() {
    run(3, async |_node, mut client| {
        const NEWEST: i64 = -3;
        assert_eq!(offset_of(&mut client, NEWEST).await, (0, -1, -1));
        for time in [5, 1_000_000, 7, 999_999] {
            client.produce_one(0, batch_at(&[1, time, 2], 100, Compression::Lz4)).await;
        }
        assert_eq!(offset_of(&mut client, NEWEST).await, (0, 4, 1_000_000));
    });
}
