//! Topics that demand schema ids.

use std::path::Path;

use bytes::Bytes;
use ringlog_client::{Client, Record, block_on};
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::{ProduceRequest, TopicName};
use ringlog_kafka::{Code, StrBytes};
use ringlog_protocol::batch::{BatchBuilder, Compression};
use ringlog_protocol::codec::compress;
use serde_json::json;

use super::cluster::Cluster;
use super::helpers::{Broker, Running, folder, run, run_with_input};
use super::kafka::{KafkaClient, port_of};
use super::registry::{SUBJECTS, delete, record, register, started};
use super::web::Web;

const KEYS: &str = "confluent.key.schema.validation=true";
const VALUES: &str = "confluent.value.schema.validation=true";

/// What a serializer makes of the number 7.
fn with_id(id: u64) -> Vec<u8> {
    [&[0][..], &(id as u32).to_be_bytes(), &[14]].concat()
}

/// A line with the key and the value of a version in `_schemas`.
fn stored(id: u64) -> String {
    let key = json!({ "keytype": "SCHEMA", "subject": "t-value", "version": id, "magic": 1 });
    format!("{key}|{}\n", json!({ "subject": "t-value", "version": id, "id": id, "schema": "\"int\"" }))
}

fn with_demanding_topic(data: &Path) -> (Web, Broker) {
    let (web, broker) = started(data, "on", &["--kafka-listen", "127.0.0.1:0"]);
    broker.run(&["topic", "create", "t", "--partitions", "2", "--set", VALUES]);
    (web, broker)
}

fn send(broker: &Broker, record: Record) -> Result<(), String> {
    block_on(async {
        let client = Client::connect([broker.address.to_string()]).await.unwrap();
        let producer = client.producer("t").build().await.unwrap();
        producer.send(record).await.unwrap().await.map(drop).map_err(|error| error.to_string())
    })
}

#[track_caller]
fn is_refused(sent: Result<(), String>, words: &str) {
    let why = sent.expect_err("it is refused");
    assert!(why.contains(words), "{why}");
}

#[test]
fn a_topic_takes_only_the_schema_ids_of_its_subjects() {
    let data = folder();
    let (web, broker) = with_demanding_topic(data.path());
    let value = |bytes: Vec<u8>| send(&broker, Record::new(bytes).key("plain"));
    is_refused(value(with_id(1)), "the schema id 1, which is no version of the subject `t-value`");
    let own = register(&web, "t-value", &record("R", &["x"]));
    let of_keys = register(&web, "t-key", r#""int""#);
    let foreign = register(&web, "t-value-2", r#""long""#);
    value(with_id(own)).unwrap();
    send(&broker, Record::tombstone("plain")).unwrap();
    for id in [of_keys, foreign, 99] {
        is_refused(value(with_id(id)), "no version of the subject `t-value`");
    }
    for bytes in [&b""[..], b"text", &[0, 0, 0, 1], &with_id(0)] {
        is_refused(value(bytes.to_vec()), "the value of the batch's record 0 does not begin with one");
    }
    web.post("/api/v1/topics/t/records", "text").is(400, "does not begin with one");

    broker.run(&["topic", "alter", "t", "--set", KEYS]);
    is_refused(value(with_id(own)), "the key of the batch's record 0");
    let value = |key| send(&broker, Record::new(with_id(own)).key(with_id(key)));
    is_refused(value(own), "no version of the subject `t-key`");
    value(of_keys).unwrap();
    send(&broker, Record::new(with_id(own))).unwrap();

    delete(&web, "/subjects/t-value").ok();
    value(of_keys).expect("consumers can still decode it");
    delete(&web, "/subjects/t-value?permanent=true").ok();
    is_refused(value(of_keys), "no version of the subject `t-value`");
    let stored = broker.run(&["consume", "t", "--until-end", "--format", "%o\n"]);
    assert_eq!(stored.text().lines().count(), 5);
}

#[test]
fn kafkas_clients_get_the_record_with_the_wrong_id_in_each_codec_and_size() {
    let data = folder();
    let (web, broker) = with_demanding_topic(data.path());
    let ids = [&["x"][..], &["x", "y"]].map(|fields| register(&web, "t-value", &record("R", fields)));
    let mut client = KafkaClient::connect(port_of(&broker));
    let mut produce = |partition, batch: Bytes| {
        let partition = PartitionProduceData::default().with_index(partition).with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(TopicName(StrBytes::from_static_str("t")));
        let topics = vec![topic.with_partition_data(vec![partition])];
        client.send(9, &ProduceRequest::default().with_acks(-1).with_topic_data(topics));
        let reply = client.next::<ProduceRequest>(9).responses.remove(0).partition_responses.remove(0);
        (reply.error_code, Vec::from_iter(reply.record_errors.iter().map(|error| error.batch_index)))
    };
    let batch = |codec, ids: &mut dyn Iterator<Item = u64>| {
        let mut builder = BatchBuilder::new(1 << 20);
        for id in ids {
            builder.push(1, None, Some(&with_id(id)), []).unwrap();
        }
        builder.finish(codec, |section| compress(codec, section)).unwrap()
    };
    let codecs =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    for (codec, (partition, count)) in
        codecs.into_iter().flat_map(|codec| [(codec, (0, 3)), (codec, (1, 20_000))])
    {
        let valid = || ids.into_iter().cycle().take(count);
        assert_eq!(produce(partition, batch(codec, &mut valid())), (0, vec![]), "{codec:?}");
        let refused = produce(partition, batch(codec, &mut valid().chain([77, 76, ids[0]])));
        assert_eq!(refused, (Code::InvalidRecord.code(), vec![count as i32]), "{codec:?}");
    }
    assert_eq!(produce(0, batch(Compression::None, &mut (1..5_000))), (Code::InvalidRecord.code(), vec![]));
}

#[test]
fn a_scheduled_record_needs_its_schema_id_when_it_is_sent() {
    let data = folder();
    let (web, broker) = with_demanding_topic(data.path());
    let id = register(&web, "t-value", r#""int""#);
    let schedule =
        |value: &[u8]| run_with_input(&mut broker.ringlog(&["produce", "t", "--deliver-at", "+1s"]), value);
    assert!(schedule(b"text").code(1).stderr.contains("does not begin with one"));
    schedule(&with_id(id)).ok();
    delete(&web, "/subjects/t-value").ok();
    delete(&web, "/subjects/t-value?permanent=true").ok();
    let delivered = broker.run(&["consume", "t", "--from", "begin", "--count", "1"]);
    assert_eq!(delivered.text().as_bytes(), [with_id(id), b"\n".to_vec()].concat());
}

#[test]
fn a_broker_without_a_registry_takes_no_record_for_a_topic_that_demands_schema_ids() {
    let data = folder();
    let (web, broker) = with_demanding_topic(data.path());
    let id = register(&web, "t-value", r#""int""#);
    broker.kill();
    let broker = Broker::start(data.path());
    let refused =
        run_with_input(&mut broker.ringlog(&["produce", "t", "--delivery-timeout", "2s"]), &with_id(id));
    assert!(refused.stderr.contains("node 1 has no schema registry"), "{}", refused.code(1).stderr);
    for (action, topic, words) in [
        ("create", "u", "--registry on"),
        ("alter", "t", "--registry on"),
        ("alter", "_schemas", "no schema ids"),
    ] {
        let refused = run(&mut broker.ringlog(&["topic", action, topic, "--set", KEYS])).code(1).stderr;
        assert!(refused.contains(words), "{refused}");
    }
    broker.run(&["topic", "alter", "t", "--set", "confluent.value.schema.validation=False"]);
    send(&broker, Record::new("text")).unwrap();
    let (_, log) = broker.stop_by("TERM");
    assert!(log.contains("a batch is refused") && log.contains("no schema registry"), "{log}");
}

#[test]
fn a_schema_id_is_taken_also_while_the_registry_is_loading() {
    let versions: u64 = ringlog_depth::pick(4_000, 20_000);
    let data = folder();
    let (_, broker) = started(data.path(), "read-only", &[]);
    broker.run(&["topic", "create", "t", "--set", VALUES]);
    broker.create_topic("_schemas", 1);
    broker.run_with_input(
        &["produce", "_schemas", "--key-sep", "|"],
        String::from_iter((1..=versions).map(stored)),
    );
    broker.kill();
    let (_, broker) = started(data.path(), "read-only", &[]);
    send(&broker, Record::new(with_id(versions))).unwrap();
}

#[test]
fn each_node_takes_a_schema_id_as_soon_as_another_one_has_registered_it() {
    let cluster = Cluster::start_with(None, &["--registry", "on"]);
    cluster.run(&["topic", "create", "t", "--partitions", "3", "--set", VALUES]);
    let web = Web::at(&cluster.admins[0]);
    web.until(SUBJECTS, |reply| reply.status == 200);
    block_on(async {
        let client = Client::connect(cluster.clients.clone()).await.unwrap();
        let producer = client.producer("t").build().await.unwrap();
        for step in 0..9 {
            let id = register(&web, "t-value", &record("R", &[&format!("f{step}")]));
            let send =
                async |id| producer.send(Record::new(with_id(id)).partition(step % 3)).await.unwrap().await;
            send(id).await.unwrap();
        }
    });
}

#[test]
fn without_a_leader_of_the_schemas_known_ids_pass_and_others_name_the_cause() {
    let mut cluster = Cluster::start_with(None, &["--registry", "read-only"]);
    for (topic, setting, node) in [("t", VALUES, "1"), ("_schemas", "cleanup.policy=compact", "3")] {
        cluster.run(&["topic", "create", topic, "--replicas", "1", "--set", setting]);
        cluster.run(&["cluster", "reassign", topic, "--to", node]);
    }
    run_with_input(&mut cluster.ringlog(&["produce", "_schemas", "--key-sep", "|"]), stored(1).as_bytes())
        .ok();
    let produce = |cluster: &Cluster, id, within| {
        run_with_input(&mut cluster.ringlog(&["produce", "t", "--delivery-timeout", within]), &with_id(id))
    };
    produce(&cluster, 1, "60s").ok();
    drop(cluster.brokers[2].take());
    produce(&cluster, 1, "60s").ok();
    let refused = produce(&cluster, 2, "8s").code(1).stderr;
    assert!(refused.contains("_schemas is not available"), "{refused}");
    cluster.brokers[2] = Some(Running::spawn(&mut cluster.serve(3)));
    let refused = produce(&cluster, 2, "60s").code(1).stderr;
    assert!(refused.contains("no version of the subject"), "{refused}");
}
