//! Whole nodes in the simulation, with several cores, real frames, and a disk that can crash. This file
//! has the set-up that the tests share.

mod added_partitions;
mod bad_clients;
mod batch_limits;
mod cluster;
mod consumers;
mod dropped_futures;
mod error_codes;
mod failed_syncs;
mod full_disk;
mod fuzz;
mod gateway_clients;
mod idempotence;
mod internal_topics;
mod kafka;
mod missing_parts;
mod named_producers;
mod old_folders;
mod producers;
mod queues;
mod records;
mod restarts;
mod security;
mod shared_folder;
mod timestamps;
mod topics;
mod transactions;
mod unreadable;
mod unreadable_entries;
mod wire_client;

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker::config::{BrokerConfig, NodeConfig, StorageSizes};
use ringlog_broker::limits::{HANDSHAKE_WITHIN, MAX_SUBSCRIPTIONS, STALLED_AFTER};
use ringlog_broker::node::{NodeError, serve, serve_with};
use ringlog_client::{Acked, Client, ConsumedRecord, DeliveryError};
use ringlog_protocol::batch::{BatchBuilder, split_batches};
use ringlog_protocol::limits::HEADER_BYTES;
use ringlog_protocol::messages::{
    CreateTopic, CreateTopicReply, Credit, DeleteTopic, Fetch, Fetched, Hello, ListOffsets, ListOffsetsReply,
    MetadataReply, MetadataRequest, Open, Opened, Position, Produced, Subscribe, Subscribed, Unsubscribe,
};
use ringlog_protocol::{Ack, Body, ErrorCode, Kind, encode, encode_with_payload};
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{mailbox, now, sleep, spawn, timeout};
use ringlog_reactor_sim::{DiskFaults, SimDisk, Simulation};

use crate::wire_client::{Received, WireClient};

fn config() -> BrokerConfig {
    BrokerConfig {
        data_dir: PathBuf::from("/data"),
        listen: "127.0.0.1:0".parse().unwrap(),
        storage: StorageSizes { journal_file_bytes: 4 << 20, ..StorageSizes::default() },
        ..BrokerConfig::default()
    }
}

/// Changes a simulation before its run, for example by switching a mutant on.
type Prepare<'a> = &'a dyn Fn(&Simulation);
type Boxed<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

/// The body of a test without its type. The code that runs it is compiled once, and not for each test.
trait Test<T> {
    fn run<'a>(&'a self, set_up: &'a T) -> Boxed<'a>;
}

impl<T, F: AsyncFn(&T)> Test<T> for F {
    fn run<'a>(&'a self, set_up: &'a T) -> Boxed<'a> {
        Box::pin(self(set_up))
    }
}

#[cfg(feature = "mutants")]
fn fails(test: &dyn Fn()) -> bool {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| ringlog_depth::in_full(test))).is_err()
}

/// The test must fail with a mutant. The test's argument switches the mutant on in a simulation.
#[cfg(feature = "mutants")]
fn assert_found(mutant: &'static str, test: impl Fn(Prepare<'_>)) {
    assert!(fails(&|| test(&|simulation| simulation.set_mutant(Some(mutant)))), "{mutant} was not found");
}

/// A node with this many shards; `stop` ends it.
struct SimNode {
    address: SocketAddr,
    stop: mailbox::Sender<()>,
    running: ringlog_reactor::Task<Result<(), NodeError>>,
}

impl SimNode {
    async fn start(shards: usize) -> SimNode {
        SimNode::start_as(config(), shards).await
    }

    async fn start_as(config: impl Into<NodeConfig>, shards: usize) -> SimNode {
        let (ready, started) = mailbox::channel(1);
        let (stop, stopped) = mailbox::channel::<()>(1);
        let running = spawn(serve_with(
            config.into(),
            shards,
            move |summary| assert!(ready.try_send(summary.address).is_ok()),
            async move {
                stopped.recv().await;
            },
        ));
        let Some(address) = started.recv().await else {
            panic!("the node does not start: {:?}", running.await)
        };
        SimNode { address, stop, running }
    }

    async fn connect(&self) -> WireClient {
        WireClient::connect(self.address, None).await
    }

    /// A new connection, and its handle of partition 0.
    async fn open(&self) -> (WireClient, u32) {
        let mut client = self.connect().await;
        let handle = open(&mut client, 0).await;
        (client, handle)
    }

    /// Creates the topic `orders` on a new connection. Returns the connection, and its handle of partition 0.
    async fn create_and_open(&self, partitions: u32) -> (WireClient, u32) {
        let mut client = self.connect().await;
        create_topic(&mut client, partitions).await;
        let handle = open(&mut client, 0).await;
        (client, handle)
    }

    async fn client(&self) -> Client {
        Client::connect([self.address.to_string()]).await.unwrap()
    }

    async fn stop(self) {
        self.stop.send(()).await.ok();
        assert!(self.running.await.is_ok());
    }
}

async fn start_and_stop(shards: usize) {
    SimNode::start(shards).await.stop().await;
}

/// A node with the topic `orders`, and a client of `shard`.
async fn start_with_topic(shards: usize, shard: Option<u32>, partitions: u32) -> (SimNode, WireClient) {
    let node = SimNode::start(shards).await;
    let mut client = WireClient::connect(node.address, shard).await;
    create_topic(&mut client, partitions).await;
    (node, client)
}

/// A node with one shard and the topic `orders`, a client, and its handle of partition 0.
async fn start_and_open(partitions: u32) -> (SimNode, WireClient, u32) {
    let node = SimNode::start(1).await;
    let (client, handle) = node.create_and_open(partitions).await;
    (node, client, handle)
}

/// A node whose topic `orders` has one partition and these settings, a client, and its handle.
async fn start_with_settings(settings: &[(&str, &str)]) -> (SimNode, WireClient, u32) {
    let node = SimNode::start(1).await;
    let config = settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    let create = CreateTopic { name: "orders".into(), partitions: 1, config };
    let _: (_, CreateTopicReply) = node.connect().await.ask(Kind::CreateTopic, 0, &create).await;
    let (client, handle) = node.open().await;
    (node, client, handle)
}

/// Runs `work` several times on one disk, with 1 to 3 shards. Each run crashes after `polls` polls.
fn crash_repeatedly<F: Future>(seed: u64, runs: u64, polls: u64, work: impl Fn(&Simulation, usize) -> F) {
    let disk = Simulation::new(seed).disk();
    for run in 0..runs {
        let simulation = Simulation::with_disk(seed * runs + run, disk.clone());
        assert!(simulation.run_for(polls, work(&simulation, 1 + (seed + run) as usize % 3)).is_none());
        simulation.crash();
    }
}

/// Sends a batch that the broker must accept, and returns its offset.
async fn append(client: &mut WireClient, handle: u32, batch: bytes::Bytes) -> i64 {
    client.try_send_batch(handle, batch).await.unwrap().base_offset
}

/// Sends a batch that the broker must refuse.
async fn refusal_of(client: &mut WireClient, handle: u32, batch: bytes::Bytes) -> ErrorCode {
    client.try_send_batch(handle, batch).await.unwrap_err().error_code()
}

/// Sends a request, and returns the next frame, which may be an error.
async fn answer_to(client: &mut WireClient, kind: Kind, handle: u32, body: &impl Body) -> Received {
    client.tell(kind, handle, body).await;
    client.next_frame().await
}

/// The high watermark in the reply to a fetch from this offset.
async fn high_watermark(client: &mut WireClient, handle: u32, offset: i64) -> i64 {
    client.ask::<_, Fetched>(Kind::Fetch, handle, &fetch_from(offset)).await.1.high_watermark
}

fn is_refused(outcome: &Result<Acked, DeliveryError>, code: ringlog_client::ErrorCode) -> bool {
    matches!(outcome, Err(DeliveryError::Refused(refusal)) if refusal.code == code)
}

fn value_of(record: &ConsumedRecord) -> String {
    String::from_utf8(record.value.as_ref().unwrap().to_vec()).unwrap()
}

fn batch_of(values: &[&str]) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    for value in values {
        builder.push(1, None, Some(value.as_bytes()), []).unwrap();
    }
    builder.finish_plain()
}

fn new_topic(name: &str, partitions: u32) -> CreateTopic {
    CreateTopic { name: name.into(), partitions, config: Vec::new() }
}

async fn create_topic(client: &mut WireClient, partitions: u32) {
    let reply: CreateTopicReply = client.ask(Kind::CreateTopic, 0, &new_topic("orders", partitions)).await.1;
    assert_eq!(reply.topic.partitions.len(), partitions as usize);
}

async fn delete_topic(client: &mut WireClient, name: &str) {
    client.ask::<_, ()>(Kind::DeleteTopic, 0, &DeleteTopic { name: name.into() }).await;
}

async fn topic_count(client: &mut WireClient) -> usize {
    client.ask::<_, MetadataReply>(Kind::Metadata, 0, &MetadataRequest { topics: None }).await.1.topics.len()
}

async fn open(client: &mut WireClient, partition: u32) -> u32 {
    let (header, _): (_, Opened) =
        client.ask(Kind::Open, 0, &Open { topic: "orders".into(), partition }).await;
    header.handle
}

/// A client of shard 0 produces to every partition and reads from it, on whichever shard it is.
async fn produce_and_subscribe(shards: usize) {
    let (node, mut client) = start_with_topic(shards, Some(0), 3).await;
    for partition in 0..3 {
        let handle = open(&mut client, partition).await;
        let value = format!("to {partition}");
        assert_eq!(append(&mut client, handle, batch_of(&[&value, "and more"])).await, 0);
        let subscribe = Subscribe { from: Position::Begin, credit_bytes: 1 << 20 };
        let (_, subscribed): (_, Subscribed) = client.ask(Kind::Subscribe, handle, &subscribe).await;
        assert_eq!(subscribed.high_watermark, 2);
        let delivered = client.next_frame().await;
        assert_eq!(delivered.header.kind, Kind::Delivery);
        let (header, batch) = split_batches(&delivered.payload).next().unwrap().unwrap();
        assert_eq!((header.base_offset, header.record_count), (0, 2));
        assert!(batch.windows(value.len()).any(|window| window == value.as_bytes()));
    }
    drop(client);
    node.stop().await;
}

/// The ends of both partitions. `None` if the topic does not exist because it was never acknowledged.
async fn log_ends(shards: usize) -> Option<[i64; 2]> {
    let node = SimNode::start(shards).await;
    let ends = ends_of(node.address).await;
    node.stop().await;
    ends
}

async fn ends_of(address: SocketAddr) -> Option<[i64; 2]> {
    let mut client = WireClient::connect(address, None).await;
    if topic_count(&mut client).await == 0 {
        return None;
    }
    let mut ends = [0; 2];
    for (partition, end) in (0..).zip(&mut ends) {
        let handle = open(&mut client, partition).await;
        let (_, found): (_, ListOffsetsReply) =
            client.ask(Kind::ListOffsets, handle, &ListOffsets { at: Position::End }).await;
        *end = found.offset;
    }
    Some(ends)
}

fn fetch_from(offset: i64) -> Fetch {
    Fetch { offset, max_bytes: 1 << 20, min_bytes: 1, max_wait_ms: 0 }
}

/// A batch with one record of about this size. The contents depend on the number.
fn large_batch(number: u8, bytes: usize) -> bytes::Bytes {
    let value: Vec<u8> = (0..bytes).map(|at| (at / 249) as u8 ^ at as u8 ^ number).collect();
    let mut builder = BatchBuilder::new(9 << 20);
    builder.push(1, None, Some(&value), []).unwrap();
    builder.finish_plain()
}

fn produce_frame(request: u32, handle: u32, ack: Ack, batch: &[u8]) -> Vec<u8> {
    [&encode_with_payload(Kind::Produce, request, handle, ack.flags(), &(), batch.len())[..], batch].concat()
}

/// Every read, write and sync of the disk stalls.
fn slow_down(disk: &SimDisk, stall_for: Duration) {
    disk.set_faults(DiskFaults { stall: 1, stall_for, ..DiskFaults::default() });
}

/// Fails the sync of the directory, which is the next one after the node's file was replaced.
async fn fail_the_sync_of_a_change(disk: SimDisk) {
    let is_new = |(path, _): &(PathBuf, u64)| path.ends_with("metadata.tmp");
    for there in [true, false] {
        while disk.files().iter().any(is_new) != there {
            ringlog_reactor::yield_now().await;
        }
    }
    disk.fail_next_sync(5);
}
