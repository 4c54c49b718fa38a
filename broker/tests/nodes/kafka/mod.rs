//! Clients of Kafka's protocol.

pub(super) mod admin;
mod consumer_groups;
mod fetches;
pub(super) mod groups;
pub(super) mod in_place;
mod incomplete_batches;
mod mixed_groups;
mod share_groups;
pub(super) mod transactions;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker::config::{BrokerConfig, KafkaConfig};
use ringlog_broker_kafka::served;
use ringlog_kafka::client::{Replies, request};
use ringlog_kafka::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ringlog_kafka::messages::create_topics_response::CreatableTopicResult;
use ringlog_kafka::messages::describe_topic_partitions_request::Cursor;
use ringlog_kafka::messages::fetch_request::{FetchPartition, FetchTopic};
use ringlog_kafka::messages::fetch_response::PartitionData;
use ringlog_kafka::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ringlog_kafka::messages::metadata_request::MetadataRequestTopic;
use ringlog_kafka::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ringlog_kafka::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ringlog_kafka::messages::produce_response::PartitionProduceResponse;
use ringlog_kafka::messages::*;
use ringlog_kafka::protocol::Request;
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes};
use ringlog_protocol::batch::{BatchBuilder, Compression, ProducerStamp, split_batches};
use ringlog_protocol::codec::compress;
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{now, sleep, spawn, timeout};
use ringlog_reactor_sim::Simulation;

#[cfg(feature = "mutants")]
use super::assert_found;
use super::{Boxed, Prepare, SimNode, batch_of, config, ends_of};

pub(super) const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9092);
const PARTITIONS: i32 = 3;

pub struct KafkaClient {
    stream: TcpStream,
    replies: Replies,
    sent: i32,
    answered: i32,
}

impl KafkaClient {
    pub(super) async fn connect() -> KafkaClient {
        KafkaClient::connect_to(ADDRESS).await.expect("the broker listens")
    }

    pub(super) async fn connect_to(address: SocketAddr) -> std::io::Result<KafkaClient> {
        TcpStream::connect(address).await.map(KafkaClient::on)
    }

    pub(super) fn on(stream: TcpStream) -> KafkaClient {
        KafkaClient { stream, replies: Replies::default(), sent: 0, answered: 0 }
    }

    pub(super) async fn send<R: Request>(&mut self, version: i16, body: &R) {
        self.sent += 1;
        self.stream.send(vec![request(version, self.sent, body)]).await.unwrap();
    }

    /// The next reply. `None` if the broker has closed the connection.
    async fn next<R: Request>(&mut self, version: i16) -> Option<R::Response> {
        loop {
            if let Some((correlation, response)) = self.replies.next::<R>(version).unwrap() {
                self.answered += 1;
                assert_eq!(correlation, self.answered, "replies have the order of the requests");
                return Some(response);
            }
            let more = self.stream.recv().await.ok()??;
            self.replies.add(&more);
        }
    }

    pub(super) async fn ask<R: Request>(&mut self, version: i16, body: &R) -> R::Response {
        self.send(version, body).await;
        self.next::<R>(version).await.expect("the broker answers")
    }

    /// Asks a broker that may stop meanwhile.
    pub(super) async fn try_ask<R: Request>(&mut self, version: i16, body: &R) -> Option<R::Response> {
        self.sent += 1;
        self.stream.send(vec![request(version, self.sent, body)]).await.ok()?;
        self.next::<R>(version).await
    }

    async fn produce(&mut self, acks: i16, batches: &[(i32, Bytes)]) -> Vec<PartitionProduceResponse> {
        let response = self.ask(9, &produce(acks, batches)).await;
        response.responses.into_iter().flat_map(|topic| topic.partition_responses).collect()
    }

    /// Sends a request this many times in one write. All must succeed.
    pub(super) async fn produce_together(&mut self, body: &ProduceRequest, times: usize) {
        let all = Vec::from_iter((1..=times as i32).map(|number| request(9, self.sent + number, body)));
        self.sent += times as i32;
        self.stream.send(vec![all.concat().into()]).await.unwrap();
        for _ in 0..times {
            let reply = self.next::<ProduceRequest>(9).await.expect("the broker answers");
            assert_eq!(reply.responses[0].partition_responses[0].error_code, 0);
        }
    }

    pub(super) async fn produce_one(&mut self, partition: i32, batch: Bytes) -> PartitionProduceResponse {
        self.produce(-1, &[(partition, batch)]).await.remove(0)
    }

    /// Produces to partition 0 of another topic than `orders`.
    async fn produce_to(&mut self, topic: &str, batch: Bytes) -> PartitionProduceResponse {
        let mut request = produce(-1, &[(0, batch)]);
        request.topic_data[0].name = TopicName(text(topic));
        self.ask(9, &request).await.responses.remove(0).partition_responses.remove(0)
    }

    /// The reply for the first partition of the request.
    pub(super) async fn fetch_one(&mut self, request: &FetchRequest) -> PartitionData {
        self.ask(11, request).await.responses.remove(0).partitions.remove(0)
    }

    /// Reads the partitions from these offsets on. Returns errors and batches.
    async fn fetch(&mut self, min_bytes: i32, from: &[i64]) -> Vec<(i16, Bytes)> {
        let response = self.ask(11, &fetch(min_bytes, from)).await;
        let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        partitions.map(|partition| (partition.error_code, partition.records.unwrap())).collect()
    }

    /// Asks for all topics.
    pub(super) async fn metadata(&mut self) -> MetadataResponse {
        self.ask(9, &MetadataRequest::default().with_topics(None)).await
    }

    pub(super) async fn create_topic(&mut self, version: i16, topic: CreatableTopic) -> CreatableTopicResult {
        self.ask(version, &CreateTopicsRequest::default().with_topics(vec![topic])).await.topics.remove(0)
    }
}

fn name() -> TopicName {
    TopicName(text("orders"))
}

pub(super) fn produce(acks: i16, batches: &[(i32, Bytes)]) -> ProduceRequest {
    let data = batches.iter().map(|(partition, batch)| {
        PartitionProduceData::default().with_index(*partition).with_records(Some(batch.clone()))
    });
    let topic = TopicProduceData::default().with_name(name()).with_partition_data(data.collect());
    ProduceRequest::default().with_acks(acks).with_topic_data(vec![topic])
}

pub(super) fn fetch(min_bytes: i32, from: &[i64]) -> FetchRequest {
    let partitions = (0..).zip(from).map(|(partition, offset)| {
        FetchPartition::default()
            .with_partition(partition)
            .with_current_leader_epoch(-1)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(1 << 20)
    });
    let topic = FetchTopic::default().with_topic(name()).with_partitions(partitions.collect());
    FetchRequest::default()
        .with_max_wait_ms(10_000)
        .with_min_bytes(min_bytes)
        .with_max_bytes(10 << 20)
        .with_topics(vec![topic])
}

/// Asks for the offsets of these times in partition 0.
pub(super) fn list_offsets(times: &[i64]) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition::default().with_current_leader_epoch(-1);
    let partitions = times.iter().map(|time| partition.clone().with_timestamp(*time));
    let topic = ListOffsetsTopic::default().with_name(name()).with_partitions(partitions.collect());
    ListOffsetsRequest::default().with_topics(vec![topic])
}

pub(super) fn metadata_of(names: impl IntoIterator<Item: AsRef<str>>) -> MetadataRequest {
    let topic = |name: &str| MetadataRequestTopic::default().with_name(Some(TopicName(text(name))));
    MetadataRequest::default().with_topics(Some(names.into_iter().map(|name| topic(name.as_ref())).collect()))
}

/// A topic with the default number of replicas.
pub(super) fn creatable(name: &str, partitions: i32) -> CreatableTopic {
    let topic = CreatableTopic::default().with_name(TopicName(text(name)));
    topic.with_num_partitions(partitions).with_replication_factor(-1)
}

fn setting(name: &str, value: &str) -> CreatableTopicConfig {
    CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
}

fn batch_for_each(partitions: i32, values: &[&str]) -> Vec<(i32, Bytes)> {
    (0..partitions).map(|partition| (partition, batch_of(values))).collect()
}

/// Starts a node that listens for Kafka's clients.
pub(super) async fn start_node(shards: usize) -> SimNode {
    SimNode::start_as(BrokerConfig { kafka: Some(KafkaConfig::on(ADDRESS)), ..config() }, shards).await
}

/// Starts a node with two shards. A topic that a client names is created with this many partitions.
async fn start_creating(new_topics: u32) -> SimNode {
    let kafka = Some(KafkaConfig { new_topics, ..KafkaConfig::on(ADDRESS) });
    SimNode::start_as(BrokerConfig { kafka, ..config() }, 2).await
}

/// Starts a node, and creates the topic.
async fn start(shards: usize) -> (SimNode, KafkaClient) {
    (start_node(shards).await, create(KafkaClient::connect().await).await)
}

async fn create(mut client: KafkaClient) -> KafkaClient {
    let created = client.create_topic(5, creatable("orders", PARTITIONS)).await;
    assert_eq!(created.error_code, 0, "{created:?}");
    client
}

fn run(seeds: u64, test: impl AsyncFn(SimNode, KafkaClient)) {
    run_with(&|_| (), seeds, test);
}

/// Runs a test with each seed. `prepare` can change the simulation before.
fn run_with(prepare: Prepare<'_>, seeds: u64, test: impl AsyncFn(SimNode, KafkaClient)) {
    run_boxed(prepare, seeds, &|node, client| Box::pin(test(node, client)));
}

fn run_boxed<'a>(prepare: Prepare<'_>, seeds: u64, test: &dyn Fn(SimNode, KafkaClient) -> Boxed<'a>) {
    for seed in ringlog_depth::seeds(0..seeds) {
        let simulation = Simulation::new(seed);
        prepare(&simulation);
        simulation.run(async {
            let (node, client) = start(1 + seed as usize % 3).await;
            timeout(Duration::from_secs(120), test(node, client)).await.expect("it ends");
        });
    }
}

#[test]
fn batches_are_read_as_they_were_written_on_whichever_core() {
    run(9, async |node, mut client| {
        for round in 0..3 {
            let batches = batch_for_each(PARTITIONS, &["a", "b"]);
            for (partition, stored) in (0..).zip(client.produce(-1, &batches).await) {
                assert_eq!((stored.index, stored.error_code, stored.base_offset), (partition, 0, 2 * round));
            }
        }
        for (error, records) in client.fetch(1, &[0, 2, 4]).await {
            assert_eq!(error, 0);
            let last = split_batches(&records).last().expect("there are batches").expect("they are valid");
            assert_eq!(last.0.next_offset(), 6);
        }
        assert_eq!(ends_of(node.address).await, Some([6, 6]), "other clients see them too");
        drop(client);
        node.stop().await;
    });
}

#[test]
fn batches_that_are_sent_without_waiting_keep_their_order() {
    run(6, async |_node, mut client| {
        const SENT: i64 = 40;
        for number in 0..SENT {
            let batches = [(0, batch_of(&[&number.to_string()])), (1, batch_of(&["other"]))];
            client.send(9, &produce(-1, &batches)).await;
        }
        for number in 0..SENT {
            let response = client.next::<ProduceRequest>(9).await.expect("an answer");
            let stored = &response.responses[0].partition_responses[0];
            assert_eq!((stored.error_code, stored.base_offset), (0, number));
        }
    });
}

#[test]
fn a_fetch_waits_until_any_of_its_partitions_has_records() {
    run(6, async |_node, mut client| {
        let begun = now();
        let producing = spawn(async {
            let mut other = KafkaClient::connect().await;
            sleep(Duration::from_secs(2)).await;
            for partition in 0..PARTITIONS {
                sleep(Duration::from_secs(1)).await;
                other.produce_one(partition, batch_of(&["late"])).await;
            }
        });
        let mut from = [0; PARTITIONS as usize];
        for partition in 0..PARTITIONS as usize {
            let found = client.fetch(1, &from).await;
            assert!(!found[partition].1.is_empty(), "{found:?}");
            from[partition] = 1;
            let waited = now() - begun;
            let due = Duration::from_secs(3 + partition as u64);
            assert!(waited >= due && waited < due + Duration::from_secs(1), "{waited:?}");
        }
        producing.await;
        assert!(
            client.fetch(1, &from).await.iter().all(|(error, records)| *error == 0 && records.is_empty())
        );
        assert!(now() - begun >= Duration::from_secs(15), "the time has passed");
    });
}

#[test]
fn errors_have_kafkas_numbers() {
    run(3, async |_node, mut client| {
        let good = batch_of(&["a"]);
        let mut damaged = good.to_vec();
        *damaged.last_mut().unwrap() ^= 1;
        let twice = Bytes::from([&good[..], &good[..]].concat());
        let cases = [
            (0, Bytes::from(damaged), Code::CorruptMessage),
            (1, Bytes::new(), Code::InvalidRecord),
            (2, twice, Code::InvalidRecord),
            (PARTITIONS, good.clone(), Code::UnknownTopicOrPartition),
        ];
        for (partition, batch, code) in cases {
            let stored = client.produce_one(partition, batch).await;
            assert_eq!(stored.error_code, code.code(), "{stored:?}");
        }
        assert_eq!(client.produce(7, &[(0, good)]).await[0].error_code, Code::InvalidRequiredAcks.code());
        assert_eq!(client.fetch(0, &[5]).await[0].0, Code::OffsetOutOfRange.code());
    });
}

/// Clients with an older version of the request could not read zstd batches.
#[test]
fn batches_with_zstd_need_a_client_that_knows_it() {
    run(1, async |_node, mut client| {
        let mut builder = BatchBuilder::new(1 << 10);
        builder.push(1, None, Some(&[b'a'; 500]), []).unwrap();
        let batch =
            builder.finish(Compression::Zstd, |records| compress(Compression::Zstd, records)).unwrap();
        for (version, code) in [(6, Code::UnsupportedCompressionType.code()), (7, 0)] {
            let stored = client.ask(version, &produce(-1, &[(0, batch.clone())])).await;
            assert_eq!(stored.responses[0].partition_responses[0].error_code, code);
        }
    });
}

/// Producers fail these records, and may send the others again.
#[test]
fn a_compacted_topic_names_the_records_without_a_key() {
    run(3, async |_node, mut client| {
        let settings = vec![setting("cleanup.policy", "compact")];
        client.create_topic(5, creatable("compacted", 1).with_configs(settings)).await;
        for codec in [Compression::None, Compression::Lz4] {
            let mut builder = BatchBuilder::new(1 << 10);
            for key in [Some(&b"a"[..]), None, Some(b"b"), None] {
                builder.push(1, key, Some(b"value"), []).unwrap();
            }
            let batch = builder.finish(codec, |records| compress(codec, records)).unwrap();
            let refused = client.produce_to("compacted", batch).await;
            let records: Vec<i32> = refused.record_errors.iter().map(|record| record.batch_index).collect();
            assert_eq!((refused.error_code, &records[..]), (Code::InvalidRecord.code(), &[1, 3][..]));
        }
    });
}

async fn ask<R: Request>(client: &mut KafkaClient, versions: (i16, i16), body: R) {
    for version in versions.0..=versions.1 {
        client.ask(version, &body).await;
    }
}

async fn ask_empty<R: Request + Default>(client: &mut KafkaClient, versions: (i16, i16)) {
    ask(client, versions, R::default()).await;
}

fn next_of(found: &DescribeTopicPartitionsResponse) -> Option<Cursor> {
    let next = found.next_cursor.as_ref().expect("there are more");
    let cursor = Cursor::default().with_topic_name(next.topic_name.clone());
    Some(cursor.with_partition_index(next.partition_index))
}

/// Each kind of request in each version that the broker names.
#[test]
fn every_version_that_is_named_is_answered() {
    run(2, async |_node, mut client| {
        let client = &mut client;
        client.produce_one(0, batch_of(&["a"])).await;
        for (kind, first, last) in &served() {
            let versions = (*first, *last);
            match kind {
                ApiKey::Produce => ask(client, (3, *last), produce(-1, &[(0, batch_of(&["a"]))])).await,
                ApiKey::Fetch => {
                    ask(client, (*first, 12), fetch(0, &[0])).await;
                    ask(client, (13, *last), FetchRequest::default()).await;
                }
                ApiKey::Metadata => {
                    ask(client, versions, metadata_of(["orders"])).await;
                    ask(client, (1, *last), MetadataRequest::default().with_topics(None)).await;
                }
                ApiKey::ListOffsets => {
                    let request = list_offsets(&[-1, -2, 0, i64::MAX]);
                    let found = client.ask(5, &request).await;
                    let offsets = found.topics[0].partitions.iter().map(|partition| partition.offset);
                    assert!(offsets.eq([11, 0, 0, -1]), "{found:?}");
                    ask(client, versions, request).await;
                }
                ApiKey::ApiVersions => ask_empty::<ApiVersionsRequest>(client, versions).await,
                ApiKey::CreateTopics => ask_empty::<CreateTopicsRequest>(client, versions).await,
                ApiKey::DeleteTopics => ask_empty::<DeleteTopicsRequest>(client, versions).await,
                ApiKey::InitProducerId => {
                    ask(client, versions, InitProducerIdRequest::default().with_transactional_id(None)).await;
                }
                ApiKey::OffsetForLeaderEpoch => {
                    ask_empty::<OffsetForLeaderEpochRequest>(client, versions).await
                }
                ApiKey::DescribeLogDirs => ask_empty::<DescribeLogDirsRequest>(client, versions).await,
                ApiKey::UnregisterBroker => ask_empty::<UnregisterBrokerRequest>(client, versions).await,
                ApiKey::DescribeQuorum => ask_empty::<DescribeQuorumRequest>(client, versions).await,
                ApiKey::DescribeConfigs => ask_empty::<DescribeConfigsRequest>(client, versions).await,
                ApiKey::AlterConfigs => ask_empty::<AlterConfigsRequest>(client, versions).await,
                ApiKey::CreatePartitions => ask_empty::<CreatePartitionsRequest>(client, versions).await,
                ApiKey::DeleteRecords => ask_empty::<DeleteRecordsRequest>(client, versions).await,
                ApiKey::IncrementalAlterConfigs => {
                    ask_empty::<IncrementalAlterConfigsRequest>(client, versions).await
                }
                ApiKey::ListPartitionReassignments => {
                    ask_empty::<ListPartitionReassignmentsRequest>(client, versions).await
                }
                ApiKey::DescribeTopicPartitions => {
                    let request = DescribeTopicPartitionsRequest::default().with_response_partition_limit(2);
                    let found = client.ask(0, &request).await;
                    assert_eq!(found.topics[0].partitions.len(), 2);
                    let found = client.ask(0, &request.with_cursor(next_of(&found))).await;
                    assert_eq!(found.topics[0].partitions[0].partition_index, 2);
                }
                ApiKey::DescribeAcls | ApiKey::CreateAcls | ApiKey::DeleteAcls => {
                    admin::ask_for_rules(client, *kind, versions).await;
                }
                ApiKey::DescribeCluster => ask_empty::<DescribeClusterRequest>(client, versions).await,
                other => share_groups::ask_all_versions(client, *other, versions).await,
            }
        }
    });
}

/// Java's producers begin with a new epoch when the broker does not know them. But without the start of the
/// log, they send the same batch again until it expires.
#[test]
fn an_unknown_producer_learns_where_the_log_begins() {
    run(2, async |_node, mut client| {
        let mut builder = BatchBuilder::new(1 << 10);
        builder.push(1, None, None, []).unwrap();
        builder.set_producer(Some(ProducerStamp { id: 7, epoch: 0, sequence: 4 }));
        let refused = client.produce_one(0, builder.finish_plain()).await;
        assert_eq!((refused.error_code, refused.log_start_offset), (Code::UnknownProducerId.code(), 0));
    });
}

/// A consumer that has read nothing asks this after a restart of the broker. If its epoch were unknown, it
/// would begin at the end.
#[test]
fn the_epoch_of_an_earlier_start_ends_where_the_next_one_begins() {
    let simulation = Simulation::new(1);
    let asked_in = |shards| {
        simulation.run(async move {
            let _node = start_node(shards).await;
            let mut client = KafkaClient::connect().await;
            if shards == 1 {
                client = create(client).await;
            } else {
                client.produce_one(0, batch_of(&["new"])).await;
            }
            let partition =
                OffsetForLeaderPartition::default().with_current_leader_epoch(-1).with_leader_epoch(1);
            let topic = OffsetForLeaderTopic::default().with_topic(name()).with_partitions(vec![partition]);
            let found = client.ask(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic])).await;
            let found = &found.topics[0].partitions[0];
            (found.error_code, found.leader_epoch, found.end_offset)
        })
    };
    assert_eq!((asked_in(1), asked_in(2)), ((0, 1, 0), (0, 1, 0)));
}

#[test]
fn a_topic_is_created_when_a_client_names_it_if_the_broker_is_set_so() {
    for (new_topics, found) in [(0, 0), (4, 4)] {
        Simulation::new(1).run(async {
            let _node = start_creating(new_topics).await;
            let mut client = KafkaClient::connect().await;
            let request = metadata_of(["orders"]);
            let only_looks = request.clone().with_allow_auto_topic_creation(false);
            assert_eq!(client.ask(9, &only_looks).await.topics[0].partitions.len(), 0);
            assert_eq!(client.ask(9, &request).await.topics[0].partitions.len(), found);
            // The stated default holds for other new topics, too.
            let made = client.create_topic(7, creatable("other", -1)).await;
            assert_eq!(made.num_partitions as usize, found.max(1));
        });
    }
}

#[test]
fn many_named_topics_are_created_as_fast_as_one() {
    Simulation::new(1).run(async {
        let _node = start_creating(1).await;
        let (mut client, mut took) = (KafkaClient::connect().await, Vec::new());
        for count in [1, 100] {
            let names = (0..count).map(|number| format!("t{number}")).chain(["not valid".to_owned()]);
            let begun = now();
            let found = client.ask(9, &metadata_of(names)).await;
            took.push(now() - begun);
            assert_eq!(found.topics.iter().filter(|topic| topic.partitions.len() == 1).count(), count);
            assert_eq!(found.topics[count].error_code, Code::InvalidTopicException.code());
        }
        assert!(took[1] < took[0] * 10, "{took:?}");
    });
}

/// A monitor may ask for the topic of the groups before there is a group. As an ordinary topic, it would lose
/// old offsets.
#[test]
fn the_log_of_groups_is_as_it_must_be_whoever_creates_it() {
    Simulation::new(1).run(async {
        let _node = start_creating(4).await;
        let mut client = KafkaClient::connect().await;
        let found = client.ask(9, &metadata_of(["__consumer_offsets"])).await;
        assert_eq!((found.topics[0].partitions.len(), found.topics[0].is_internal), (16, true));
    });
}

/// After a disconnection, clients would retry until their timeout.
#[test]
fn a_client_with_a_password_learns_that_there_is_no_authentication() {
    run(1, async |_node, mut client| {
        let request = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        assert_eq!(client.ask(1, &request).await.error_code, Code::IllegalSaslState.code());
    });
}

#[test]
fn what_is_not_kafkas_protocol_ends_only_its_own_connection() {
    run(4, async |_node, mut client| {
        let requests: [&[u8]; 5] = [
            b"GET / HTTP/1.1\r\n\r\n",
            &[0x7f, 0xff, 0xff, 0xff],
            &[0, 0, 0, 2, 0, 3],
            // A count of topics that would need 155 GB.
            &[0, 0, 0, 15, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff, 0],
            // A kind of request that does not exist.
            &[0, 0, 0, 10, 3, 0, 0, 1, 0, 0, 0, 1, 0xff, 0xff],
        ];
        for request in requests {
            let mut stranger = KafkaClient::connect().await;
            stranger.stream.send(vec![Bytes::copy_from_slice(request)]).await.unwrap();
            assert!(stranger.next::<MetadataRequest>(1).await.is_none(), "{request:?}");
        }
        // A version of ApiVersions that is newer than the broker is answered with the known ones.
        let newer = Bytes::from_static(&[0, 0, 0, 14, 0, 18, 0, 99, 0, 0, 0, 1, 0xff, 0xff, 0, 1, 1, 0]);
        client.stream.send(vec![newer]).await.unwrap();
        client.answered = 0;
        let known = client.next::<ApiVersionsRequest>(0).await.expect("an answer");
        assert_eq!(known.error_code, Code::UnsupportedVersion.code());
        assert_eq!(known.api_keys.len(), served().len());
    });
}
