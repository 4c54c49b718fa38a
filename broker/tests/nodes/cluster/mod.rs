//! Three nodes that are one cluster, on simulated machines.

mod addresses;
mod compaction;
mod damaged_log;
mod doubtful_cuts;
mod emptied;
mod failback;
mod folders;
mod followed;
mod full_disks;
mod full_starts;
mod gateways;
mod growing;
mod kafka;
mod levels;
mod listeners;
mod lost_majority;
mod many_partitions;
mod mirrored_queues;
mod mirrored_schedules;
mod mirrors;
mod moves;
mod near;
mod new_topics;
mod old_folders;
mod operations;
mod orderly_stops;
mod own_clients;
mod planned;
mod proposals;
mod queues;
mod racks;
mod random_sites;
mod remote;
mod scale;
mod security;
mod sickness;
mod sizes;
mod stalls;
mod starts;
mod status;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker::config::{Begin, BrokerConfig, ClusterConfig, KafkaConfig, NodeAddress, StorageSizes};
use ringlog_broker::node::serve;
use ringlog_broker_cluster::replica::packets::read_first;
use ringlog_client::Client;
use ringlog_protocol::batch::split_batches;
use ringlog_protocol::messages::{
    ChangeCluster, ChangeClusterReply, ClusterNode, CreateTopic, CreateTopicReply, Credit, DescribeCluster,
    DescribeClusterReply, Fetch, Fetched, MetadataReply, MetadataRequest, Open, Opened, PartitionMetadata,
    Position, Subscribe, Subscribed, TopicMetadata,
};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{now, random_u64, sleep, spawn, timeout};
use ringlog_reactor_sim::{Host, SimDisk, SimNet, Simulation};
use ringlog_replication::packet::{Hello, Packet, VERSION};
use ringlog_replication::quorum::voter::Voter;

use super::{Prepare, Test, batch_of, config, delete_topic, new_topic, slow_down, value_of};
#[cfg(feature = "mutants")]
use super::{assert_found, fails};
use crate::wire_client::WireClient;

/// The first nodes of the cluster.
const NODES: u32 = 3;
/// A node that joins the cluster later.
const LATER: u32 = 4;
const PAUSE: Duration = Duration::from_millis(100);

fn ip_of(node: u32) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, node as u8))
}

fn client_address(node: u32) -> SocketAddr {
    SocketAddr::new(ip_of(node), 7171)
}

fn kafka_address(node: u32) -> SocketAddr {
    SocketAddr::new(ip_of(node), 9092)
}

/// The address of a node for other nodes.
fn peer_address(node: u32) -> SocketAddr {
    SocketAddr::new(ip_of(node), 7172)
}

fn config_of(node: u32, begin: Begin) -> BrokerConfig {
    let cluster = ClusterConfig { node, listen: peer_address(node).into(), begin };
    let storage =
        StorageSizes { journal_file_bytes: 1 << 20, tail_bytes: 2 << 20, ..StorageSizes::default() };
    let kafka = Some(KafkaConfig::on(kafka_address(node)));
    BrokerConfig { listen: client_address(node), kafka, cluster: Some(cluster), storage, ..config() }
}

fn first_nodes() -> Vec<NodeAddress> {
    (1..=NODES).map(|node| peer_address(node).into()).collect()
}

fn begin_of(node: u32) -> Begin {
    if node == LATER { Begin::Join(first_nodes()) } else { Begin::With(first_nodes()) }
}

/// The settings of a node on the machine of another one.
fn config_on(machine: u32, node: u32, begin: Begin) -> BrokerConfig {
    let config = config_of(machine, begin);
    BrokerConfig { cluster: config.cluster.map(|cluster| ClusterConfig { node, ..cluster }), ..config }
}

fn all_but(node: u32) -> impl Iterator<Item = u32> {
    (1..=NODES).filter(move |other| *other != node)
}

fn shards_of(node: u32) -> usize {
    1 + node as usize % 2
}

fn other_than(node: u32) -> u32 {
    all_but(node).next().expect("there are three")
}

/// The machines of the nodes, and which of them run.
struct Machines {
    hosts: BTreeMap<u32, Host>,
    network: SimNet,
    running: RefCell<Vec<u32>>,
}

impl Machines {
    fn new(simulation: &Simulation, seed: u64) -> Machines {
        simulation.shorten_limits();
        let disk = |node| SimDisk::new(seed + u64::from(node));
        let host = |node| simulation.host(&format!("node {node}"), ip_of(node), disk(node));
        let hosts = (1..=LATER).map(|node| (node, host(node))).collect();
        Machines { hosts, network: simulation.network(), running: RefCell::default() }
    }

    fn start(&self, node: u32) {
        self.start_with(node, begin_of(node));
    }

    fn start_all(&self) {
        (1..=NODES).for_each(|node| self.start(node));
    }

    fn start_with(&self, node: u32, begin: Begin) {
        self.start_as(node, config_of(node, begin));
    }

    /// Starts a node that belongs to no cluster.
    fn start_alone(&self, node: u32) {
        let config = config_of(node, Begin::With(Vec::new()));
        self.start_as(node, BrokerConfig { cluster: None, ..config });
    }

    fn start_as(&self, node: u32, config: BrokerConfig) {
        self.start_on(node, config, shards_of(node));
    }

    fn start_on(&self, node: u32, config: BrokerConfig, shards: usize) {
        self.hosts[&node].start(move || async move {
            let stopped = serve(config, shards, |_| {}, std::future::pending()).await;
            panic!("node {node} stopped: {stopped:?}");
        });
        self.running.borrow_mut().push(node);
    }

    /// Starts a node that the cluster does not accept. Returns the reason.
    async fn refusal_of(&self, node: u32) -> String {
        let reason = self.start_to_fail(node, config_of(node, begin_of(node)), 2);
        self.hosts[&node].ended().await;
        reason.take()
    }

    /// Starts a node that may end with an error. The returned cell then gets that error.
    fn start_to_fail(&self, machine: u32, config: BrokerConfig, shards: usize) -> Rc<RefCell<String>> {
        let reason: Rc<RefCell<String>> = Rc::default();
        let result = Rc::clone(&reason);
        self.hosts[&machine].start(move || async move {
            let stopped = serve(config, shards, |_| {}, std::future::pending()).await;
            *result.borrow_mut() = stopped.expect_err("the node is refused").to_string();
        });
        reason
    }

    /// Runs a program on the machine of a node that does not run.
    async fn run_on<T: 'static>(&self, node: u32, program: impl Future<Output = T> + 'static) -> T {
        let outcome = Rc::new(Cell::new(None));
        let result = Rc::clone(&outcome);
        self.hosts[&node].start(move || async move { result.set(Some(program.await)) });
        self.hosts[&node].ended().await;
        outcome.take().expect("it has ended")
    }

    fn kill(&self, node: u32) {
        self.hosts[&node].kill();
        self.avoid(node);
    }

    fn kill_all(&self) {
        (1..=NODES).for_each(|node| self.kill(node));
    }

    fn restart(&self, node: u32) {
        self.kill(node);
        self.start(node);
    }

    /// The test does not connect to this node any more.
    fn avoid(&self, node: u32) {
        self.running.borrow_mut().retain(|running| *running != node);
    }

    /// Whether a node has files of the topic `orders`.
    fn has_files(&self, node: u32) -> bool {
        self.hosts[&node].disk().files().iter().any(|(path, _)| path.to_string_lossy().contains("/orders@"))
    }

    async fn wait_until_files_are_gone(&self, node: u32) {
        while self.has_files(node) {
            sleep(PAUSE).await;
        }
    }

    /// Cuts a node off from the other nodes, or connects it again. Clients still reach it.
    fn cut_off(&self, node: u32, is_cut: bool) {
        for other in (1..=LATER).filter(|other| *other != node) {
            for (from, to) in [(node, other), (other, node)] {
                match is_cut {
                    true => self.network.cut(ip_of(from), ip_of(to)),
                    false => self.network.heal_between(ip_of(from), ip_of(to)),
                }
            }
        }
    }

    /// Opens the first partition at its leader.
    async fn open(&self) -> Opening {
        self.open_one(0).await
    }

    async fn open_one(&self, partition: u32) -> Opening {
        loop {
            let running = self.running.borrow().clone();
            for node in running.iter().copied() {
                let leader = metadata_of(node).await[partition as usize].leader;
                if !running.contains(&leader) {
                    continue;
                }
                let mut client = connect(leader).await;
                let open = Open { topic: "orders".into(), partition };
                if let Ok((header, _)) = client.try_ask::<_, Opened>(Kind::Open, 0, &open).await {
                    return Opening { leader, client, handle: header.handle };
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// Starts all nodes, and creates a topic with one partition on each of them.
    async fn begin(&self) {
        self.begin_with("2").await;
    }

    /// Begins a cluster with a topic, and waits until all replicas are in sync.
    async fn begin_in_sync(&self) {
        self.begin().await;
        self.wait_until_sound("orders").await;
    }

    async fn begin_with(&self, min_in_sync: &str) {
        self.start_all();
        self.create("orders", 1, min_in_sync).await;
    }

    /// Connects to a node that runs.
    async fn connect(&self) -> WireClient {
        let node = self.running.borrow()[0];
        connect(node).await
    }

    /// A client of the library, as soon as a node accepts it.
    async fn client(&self) -> Client {
        loop {
            match Client::connect((1..=NODES).map(|node| client_address(node).to_string())).await {
                Ok(client) => return client,
                Err(error) if error.is_retryable() => sleep(PAUSE).await,
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// The leader of the quorum, as soon as there is one, and the two other voters.
    async fn voters(&self) -> [u32; 3] {
        loop {
            match self.client().await.admin().cluster(None).await.map_or(0, |known| known.controller) {
                0 => sleep(PAUSE).await,
                leader => return [0, 1, 2].map(|place| (leader - 1 + place) % NODES + 1),
            }
        }
    }

    /// Waits until the cluster does not need a node.
    async fn wait_until_it_may_stop(&self, node: u32) {
        loop {
            let plan = self.client().await.admin().restart_plan().await.unwrap();
            if plan.iter().any(|known| known.node == node && known.may_stop()) {
                return;
            }
            sleep(PAUSE).await;
        }
    }

    async fn create(&self, name: &str, partitions: u32, min_in_sync: &str) {
        self.create_on(name, partitions, ("3", min_in_sync)).await;
    }

    async fn create_on(&self, name: &str, partitions: u32, (replicas, min_in_sync): (&str, &str)) {
        let mut client = self.connect().await;
        // The records have old timestamps.
        let settings =
            [("replication.factor", replicas), ("min.insync.replicas", min_in_sync), ("retention.ms", "-1")];
        let config = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        let create = CreateTopic { name: name.into(), partitions, config };
        loop {
            match client.try_ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &create).await {
                Ok((_, reply)) => return assert_eq!(reply.topic.partitions.len(), partitions as usize),
                // The other nodes have not joined yet.
                Err(error) if error.error_code() == ErrorCode::InvalidConfig => sleep(PAUSE).await,
                Err(error) => panic!("{error:?}"),
            }
        }
    }

    /// Changes the cluster. Waits for a majority.
    async fn change(&self, change: &ChangeCluster) {
        loop {
            let mut client = self.connect().await;
            match client.try_ask::<_, ChangeClusterReply>(Kind::ChangeCluster, 0, change).await {
                Ok((_, ChangeClusterReply { moving: 0 })) => return,
                Ok(_) => sleep(PAUSE).await,
                // The node that was asked may have lost the leader of the quorum.
                Err(error) if error.retryable || error.error_code() == ErrorCode::Undecided => {
                    sleep(PAUSE).await;
                }
                Err(error) => panic!("{change:?}: {error:?}"),
            }
        }
    }

    async fn drain(&self, node: u32, on: bool) {
        self.change(&ChangeCluster::Drain { node, on }).await;
    }

    /// Moves the partition `orders` to these nodes.
    async fn reassign(&self, nodes: Vec<u32>) {
        let change = ChangeCluster::Reassign { topic: "orders".into(), partition: 0, nodes: nodes.clone() };
        self.change(&change).await;
        self.wait_until("orders", |described| described.partitions[0].replicas == nodes).await;
    }

    /// Waits until the cluster is in a state, as one of its nodes describes it.
    async fn wait_until(&self, topic: &str, is_reached: impl Fn(&DescribeClusterReply) -> bool) {
        self.ask_until(topic, &is_reached).await;
    }

    /// Not generic, so that the loop is compiled once.
    async fn ask_until(&self, topic: &str, is_reached: &dyn Fn(&DescribeClusterReply) -> bool) {
        loop {
            let mut client = self.connect().await;
            let describe = DescribeCluster { topic: Some(topic.to_owned()) };
            let described = client.try_ask::<_, DescribeClusterReply>(Kind::DescribeCluster, 0, &describe);
            match described.await {
                Ok((_, described)) if is_reached(&described) => return,
                // A new node does not know the topic yet.
                Ok(_) => {}
                Err(error) if error.error_code() == ErrorCode::UnknownTopic => {}
                Err(error) => panic!("{error:?}"),
            }
            sleep(PAUSE).await;
        }
    }

    /// Waits until this node leads partition 0 of `orders`. With 0, until no node does.
    async fn wait_for_leader(&self, node: u32) {
        self.wait_until("orders", |described| described.partitions[0].leader == node).await;
    }

    /// Waits until the cluster knows the second start of a node.
    async fn wait_for_second_start(&self, node: u32) {
        let is_back = |known: &ClusterNode| known.node == node && known.generation == 2;
        self.wait_until("orders", |described| described.nodes.iter().any(is_back)).await;
    }

    /// Waits until all replicas of a topic are in sync, and the first nodes are the voters.
    async fn wait_until_sound(&self, topic: &str) {
        self.wait_until_sound_with(topic, &[1, 2, 3]).await;
    }

    async fn wait_until_sound_with(&self, topic: &str, voters: &[u32]) {
        self.wait_until(topic, |described| {
            let mut partitions = described.partitions.iter();
            described.voters == voters && partitions.all(|known| known.in_sync.len() == known.replicas.len())
        })
        .await;
    }
}

/// The partition, open at its leader.
struct Opening {
    leader: u32,
    client: WireClient,
    handle: u32,
}

impl Opening {
    /// Produces a batch, and returns its offset.
    async fn produce(&mut self, value: &str) -> i64 {
        loop {
            match self.client.try_send_batch(self.handle, batch_of(&[value])).await {
                Ok(produced) => return produced.base_offset,
                Err(error) if error.retryable => sleep(PAUSE).await,
                Err(error) => panic!("{error:?}"),
            }
        }
    }

    /// Produces a batch for each of these offsets, which it must get.
    async fn produce_each(&mut self, offsets: Range<i64>, value: &str) {
        for offset in offsets {
            assert_eq!(self.produce(value).await, offset);
        }
    }

    /// Sends a batch once. The leader must refuse it.
    async fn refusal(&mut self, value: &str) -> ErrorCode {
        super::refusal_of(&mut self.client, self.handle, batch_of(&[value])).await
    }

    async fn high_watermark(&mut self) -> i64 {
        let fetch = Fetch { offset: 0, max_bytes: 1, min_bytes: 0, max_wait_ms: 0 };
        let (_, fetched): (_, Fetched) = self.client.ask(Kind::Fetch, self.handle, &fetch).await;
        fetched.high_watermark
    }

    /// Reads from the first offset on, until there were `count` records. Returns the sizes of their batches.
    async fn read(&mut self, count: i64) -> Vec<usize> {
        let subscribe = Subscribe { from: Position::Begin, credit_bytes: 1 << 30 };
        let (header, _): (_, Subscribed) = self.client.ask(Kind::Subscribe, self.handle, &subscribe).await;
        let (mut sizes, mut next) = (Vec::new(), 0);
        while next < count {
            let delivered = self.client.next_frame().await;
            for batch in split_batches(&delivered.payload) {
                let (batch, bytes) = batch.unwrap();
                assert_eq!(batch.base_offset, next, "no record is missing or there twice");
                next = batch.next_offset();
                sizes.push(bytes.len());
            }
            self.client.tell(Kind::Credit, header.request, &Credit { bytes: 1 }).await;
        }
        sizes
    }
}

/// Connects to a node that has joined the cluster.
async fn connect(node: u32) -> WireClient {
    loop {
        let connecting = WireClient::try_connect(client_address(node));
        if let Ok(Some(client)) = timeout(Duration::from_secs(1), connecting).await {
            return client;
        }
        sleep(PAUSE).await;
    }
}

/// A client of the library that knows only this node.
async fn client_at(node: u32) -> Client {
    Client::connect([client_address(node).to_string()]).await.unwrap()
}

async fn described_to(client: &mut WireClient, topic: Option<&str>) -> DescribeClusterReply {
    client.ask(Kind::DescribeCluster, 0, &DescribeCluster { topic: topic.map(str::to_owned) }).await.1
}

/// Whether a node runs.
fn runs(described: &DescribeClusterReply, node: u32) -> bool {
    described.nodes.iter().any(|known| known.node == node && known.is_running)
}

/// The partitions of the topic `orders`, as a node knows them.
async fn metadata_of(node: u32) -> Vec<PartitionMetadata> {
    topic_of(node).await.partitions
}

/// The topic `orders`, as a node knows it.
async fn topic_of(node: u32) -> TopicMetadata {
    let orders = MetadataRequest { topics: Some(vec!["orders".to_owned()]) };
    let (_, metadata): (_, MetadataReply) = connect(node).await.ask(Kind::Metadata, 0, &orders).await;
    metadata.topics[0].clone()
}

/// Runs a test with one seed, or with `seeds` seeds at full depth. Each run must reach these marks.
fn run(seeds: u64, marks: &[&str], test: impl AsyncFn(&Machines)) {
    run_prepared(&|_| (), seeds, marks, &test);
}

fn run_prepared(prepare: Prepare<'_>, seeds: u64, marks: &[&str], test: &dyn Test<Machines>) {
    run_each(prepare, ringlog_depth::seeds(0..seeds), marks, test);
}

/// Runs a test with each of these seeds, at any depth.
fn run_each(prepare: Prepare<'_>, seeds: std::ops::Range<u64>, marks: &[&str], test: &dyn Test<Machines>) {
    for seed in seeds {
        let simulation = Simulation::new(seed);
        prepare(&simulation);
        let machines = Machines::new(&simulation, seed);
        let ended = simulation.run(timeout(Duration::from_secs(300), test.run(&machines)));
        for (node, host) in &machines.hosts {
            assert_eq!(host.panicked(), None, "seed {seed}, node {node}");
        }
        assert!(ended.is_ok(), "seed {seed} does not end");
        for mark in marks {
            assert!(simulation.reached().contains_key(mark), "seed {seed} did not reach: {mark}");
        }
    }
}

/// Whether one of fifty runs of the test fails with a mutant. The same run must pass without it.
#[cfg(feature = "mutants")]
fn finds(mutant: &'static str, test: impl AsyncFn(&Machines)) -> bool {
    let fails_with = |seed, mutant| fails(&|| run_with_mutant(seed, mutant, &test));
    let Some(seed) = (0..50).find(|seed| fails_with(*seed, Some(mutant))) else { return false };
    assert!(!fails_with(seed, None), "seed {seed} also fails without {mutant}");
    println!("seed {seed} finds {mutant}");
    true
}

#[cfg(feature = "mutants")]
fn run_with_mutant(seed: u64, mutant: Option<&'static str>, test: &dyn Test<Machines>) {
    let simulation = Simulation::new(seed);
    let machines = Machines::new(&simulation, seed);
    machines.hosts.values().for_each(|host| host.set_mutant(mutant));
    simulation.run(timeout(Duration::from_secs(300), test.run(&machines))).expect("it ends");
}

#[test]
fn records_outlive_their_leaders() {
    let marks = ["metadata quorum has a leader", "silent node fenced", "process of another node has ended"];
    run(5, &marks, async |machines| {
        machines.begin().await;
        let mut acked = 0;
        for life in 0..4 {
            let mut open = machines.open().await;
            for number in 0..20 {
                assert_eq!(open.produce(&format!("{life}:{number}")).await, acked);
                acked += 1;
            }
            let leader = open.leader;
            drop(open);
            machines.kill(leader);
            let begun = now();
            let mut next = machines.open().await;
            assert_ne!(next.leader, leader);
            assert!(now() - begun < Duration::from_secs(20), "a new leader after {:?}", now() - begun);
            assert_eq!(next.read(acked).await.len(), acked as usize);
            machines.start(leader);
        }
    });
}

#[test]
fn what_a_cut_off_leader_appends_is_not_acknowledged_and_is_cut() {
    let marks = ["request that waited when the leadership was lost", "follower's log shortened"];
    run(3, &marks, async |machines| {
        machines.begin().await;
        let mut old = machines.open().await;
        assert_eq!(old.produce("committed").await, 0);
        let cut_off = old.leader;
        machines.cut_off(cut_off, true);
        // The cut-off leader does not know that others elect another leader.
        machines.avoid(cut_off);
        let lonely =
            spawn(async move { old.client.try_send_batch(old.handle, batch_of(&["lost", "lost"])).await });
        let mut new = machines.open().await;
        assert_eq!(new.produce("instead").await, 1);
        machines.cut_off(cut_off, false);
        machines.running.borrow_mut().push(cut_off);
        let refused = lonely.await.expect_err("it was never committed");
        assert_eq!(refused.error_code(), ErrorCode::LeadershipLost);
        // The old leader gets the record that replaced its own, and is in sync again.
        sleep(Duration::from_secs(5)).await;
        machines.kill(new.leader);
        drop(new);
        let mut last = machines.open().await;
        assert_eq!(last.produce("and more").await, 2);
        assert_eq!(last.read(3).await.len(), 3);
    });
}

#[test]
fn a_replica_that_was_away_is_filled_from_the_leaders_disk() {
    run(1, &["follower reads from the leader's disk"], async |machines| {
        machines.begin().await;
        let leader = machines.open().await.leader;
        let away = other_than(leader);
        machines.kill(away);
        let value = "x".repeat(200 << 10);
        let mut open = machines.open().await;
        open.produce_each(0..40, &value).await;
        machines.start(away);
        sleep(Duration::from_secs(20)).await;
        drop(open);
        machines.kill(leader);
        let mut open = machines.open().await;
        assert_eq!(open.produce("last").await, 40);
        assert_eq!(open.read(41).await.len(), 41);
    });
}

#[test]
fn a_damaged_replica_is_rebuilt_from_the_others() {
    run(3, &["damaged replica rebuilt"], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        open.produce_each(0..20, &"y".repeat(1000)).await;
        let damaged = other_than(open.leader);
        machines.kill(damaged);
        let disk = machines.hosts[&damaged].disk();
        let owner = format!("journal/0000000001/shard-{}", damaged % 2);
        for (path, bytes) in disk.files() {
            if path.to_string_lossy().contains(&owner) && path.to_string_lossy().contains("journal-") {
                for block in 0..bytes / 4096 {
                    disk.flip_bit(&path, block * 4096 + 1_000, 1);
                }
            }
        }
        machines.start(damaged);
        sleep(Duration::from_secs(20)).await;
        assert_eq!(open.high_watermark().await, 20);
        let leader = open.leader;
        drop(open);
        machines.kill(leader);
        let mut open = machines.open().await;
        assert_eq!(open.produce("last").await, 20);
        assert_eq!(open.read(21).await.len(), 21);
    });
}

/// Without checkpoints, it is not known what the log has lost.
#[test]
fn the_only_replica_is_served_when_its_checkpoints_are_lost() {
    run(2, &[], async |machines| {
        machines.start_all();
        // All nodes must run before the partitions are distributed.
        machines.create("first", 1, "2").await;
        machines.wait_until_sound("first").await;
        machines.create_on("orders", 12, ("1", "1")).await;
        // Shard 0 also has the metadata log. A node that has lost it starts with an empty data directory.
        let is_elsewhere = |known: &PartitionMetadata| known.shard == 1;
        let partitions = metadata_of(1).await;
        let PartitionMetadata { partition, leader, .. } =
            partitions.into_iter().find(is_elsewhere).expect("one of twelve");
        let mut open = machines.open_one(partition).await;
        assert_eq!(open.produce("a").await, 0);
        drop(open);
        // This start writes the record into a segment.
        machines.restart(leader);
        drop(machines.open_one(partition).await);
        machines.kill(leader);
        let disk = machines.hosts[&leader].disk();
        for (path, _) in disk.files() {
            if path.to_string_lossy().contains("shard-1/checkpoint") {
                disk.flip_bit(&path, 20, 1);
            }
        }
        machines.start(leader);
        let mut open = machines.open_one(partition).await;
        assert_eq!(open.read(1).await.len(), 1);
        assert_eq!(open.refusal("b").await, ErrorCode::Quarantined, "it is damaged");
    });
}

#[test]
fn below_the_minimum_in_sync_batches_are_refused_and_reads_go_on() {
    run(2, &[], async |machines| {
        machines.begin_with("3").await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        let away = other_than(open.leader);
        machines.kill(away);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(open.refusal("b").await, ErrorCode::NotEnoughReplicas, "two of three are left");
        assert_eq!(open.read(1).await.len(), 1);
        machines.start(away);
        assert_eq!(open.produce("c").await, 1, "the refused batch was never in the log");
    });
}

#[test]
fn strangers_on_the_port_for_nodes_cost_nothing() {
    run(2, &[], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        let port = peer_address(open.leader);
        for _ in 0..200 {
            let bytes: Vec<u8> = (0..random_u64() % 60).map(|_| random_u64() as u8).collect();
            let stranger = TcpStream::connect(port).await.unwrap();
            stranger.send(vec![bytes.into()]).await.ok();
            spawn(async move {
                sleep(Duration::from_secs(random_u64() % 3)).await;
                drop(stranger)
            })
            .detach();
        }
        let from = Voter { node: 9, data: 9 };
        let hello = Hello { version: VERSION, cluster: 1, from, generation: 1, to: open.leader, shard: 0 };
        let stranger = TcpStream::connect(port).await.unwrap();
        stranger.send(vec![Packet::Hello(hello).encode(0).into()]).await.unwrap();
        let Ok(Packet::Refused { reason }) = read_first(&stranger.into()).await else {
            panic!("it is refused")
        };
        assert!(reason.contains("belongs to cluster"), "{reason}");
        assert_eq!(open.produce("a").await, 0);
    });
}

#[test]
fn without_a_majority_nothing_is_acknowledged() {
    run(1, &[], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        let others: Vec<u32> = all_but(open.leader).collect();
        // A majority stays, so that the metadata can change.
        machines.hosts[&others[0]].pause(Duration::from_secs(3600));
        sleep(Duration::from_secs(5)).await;
        assert_eq!(open.produce("b").await, 1);
        machines.kill(others[1]);
        // The refused record may be in the log of the next leader.
        assert_eq!(open.refusal("c").await, ErrorCode::LeadershipLost, "one node alone acknowledges nothing");
        assert_eq!(open.refusal("d").await, ErrorCode::NotLeader, "it is not appended");
        machines.start(others[1]);
        assert!(open.produce("e").await >= 2);
    });
}

#[test]
fn a_leader_whose_storage_fails_leaves_its_partitions_to_others() {
    const EIO: i32 = 5;
    run(3, &["node retired because its storage failed"], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        let failed = open.leader;
        machines.hosts[&failed].disk().fail_next_write(EIO);
        let refused = open.client.try_send_batch(open.handle, batch_of(&["b"])).await;
        assert!(refused.is_err(), "its outcome is unknown");
        drop(open);
        machines.avoid(failed);
        let mut next = machines.open().await;
        // The other replicas may have the refused record.
        let offset = next.produce("c").await;
        assert!(offset == 1 || offset == 2, "{offset}");
        machines.restart(failed);
        sleep(Duration::from_secs(10)).await;
        assert_eq!(next.produce("d").await, offset + 1);
    });
}

/// The leader sends a batch before its own sync, so the syncs of all replicas overlap.
#[test]
fn an_acknowledgement_takes_one_round_trip_and_one_sync() {
    const LINK: Duration = Duration::from_millis(50);
    const SYNC: Duration = Duration::from_millis(100);
    run(1, &[], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        for (node, host) in &machines.hosts {
            slow_down(&host.disk(), SYNC);
            for other in all_but(*node) {
                machines.network.set_delay_between(ip_of(*node), ip_of(other), LINK, Duration::ZERO);
            }
        }
        sleep(Duration::from_secs(2)).await;
        let mut times = Vec::new();
        for offset in 1..40 {
            let begun = now();
            assert_eq!(open.produce("b").await, offset);
            times.push(now() - begun);
            sleep(SYNC).await;
        }
        times.sort_unstable();
        // A stalled write takes up to twice as long. One sync after the other would take much longer than
        // this.
        let (median, most) = (times[times.len() / 2], 2 * LINK + 2 * SYNC);
        assert!(median < most, "{median:?}, all: {times:?}");
    });
}

/// The other voters commit an entry before it is on the leader's disk. They must learn that it is committed.
#[test]
fn changes_do_not_wait_for_the_next_one_if_the_leaders_disk_is_slow() {
    const SLOW: Duration = Duration::from_millis(50);
    run(3, &[], async |machines| {
        machines.begin_in_sync().await;
        let leader = described_to(&mut connect(1).await, None).await.controller;
        slow_down(&machines.hosts[&leader].disk(), SLOW);
        let mut client = connect(other_than(leader)).await;
        for number in 0..5 {
            let config = vec![("replication.factor".to_owned(), "1".to_owned())];
            let create = CreateTopic { name: format!("new-{number}"), partitions: 1, config };
            let created = client.ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &create);
            assert!(timeout(200 * SLOW, created).await.is_ok(), "topic {number} is not created");
            sleep(Duration::from_secs(1)).await;
        }
    });
}

#[test]
fn every_disk_can_be_replaced_in_turn() {
    run(4, &["joined without a vote"], async |machines| {
        machines.begin().await;
        let mut acked = 0;
        for node in 1..=NODES {
            let mut open = machines.open().await;
            open.produce_each(acked..acked + 10, "kept").await;
            acked += 10;
            drop(open);
            // The starts of the new disk are counted from 1 again.
            for _ in 0..3 {
                machines.restart(node);
                sleep(Duration::from_secs(3)).await;
                machines.wait_until_sound("orders").await;
            }
            machines.kill(node);
            machines.hosts[&node].replace_disk(SimDisk::new(u64::from(node) + 100));
            machines.start(node);
            sleep(Duration::from_secs(5)).await;
            machines.wait_until_sound("orders").await;
        }
        let mut open = machines.open().await;
        assert_eq!(open.produce("last").await, acked);
        assert_eq!(open.read(acked + 1).await.len(), acked as usize + 1);
    });
}

/// An administrator restores an image of the disk. Records that this node had acknowledged are not in it.
#[test]
fn an_old_copy_of_a_disk_is_refused_and_the_later_one_is_not() {
    run(4, &[], async |machines| {
        machines.begin().await;
        for (node, acked) in (1..=NODES).zip((0..).step_by(2)) {
            machines.wait_until_sound("orders").await;
            assert_eq!(machines.open().await.produce("before").await, acked);
            machines.kill(node);
            let old = machines.hosts[&node].disk().copy();
            machines.start(node);
            machines.wait_for_second_start(node).await;
            machines.wait_until_sound("orders").await;
            assert_eq!(machines.open().await.produce("after").await, acked + 1);
            machines.kill(node);
            let later = machines.hosts[&node].disk();
            machines.hosts[&node].replace_disk(old);
            let reason = machines.refusal_of(node).await;
            assert!(reason.contains("old copy"), "{reason}");
            machines.hosts[&node].replace_disk(later);
            machines.start(node);
        }
        assert_eq!(machines.open().await.read(6).await.len(), 6);
    });
}

#[test]
fn a_node_that_joins_later_gets_partitions_and_a_vote_when_one_is_free() {
    run(3, &["node joined an existing cluster"], async |machines| {
        machines.begin().await;
        machines.start(LATER);
        machines.wait_until("orders", |described| described.nodes.len() == 4).await;
        machines.create("later", 4, "2").await;
        machines.wait_until_sound("later").await;
        let has_later = |described: &DescribeClusterReply| {
            described.partitions.iter().any(|partition| partition.leader == LATER)
        };
        machines.wait_until("later", has_later).await;
        // The new node keeps its number and its replicas after a restart.
        machines.restart(LATER);
        sleep(Duration::from_secs(5)).await;
        machines.wait_until_sound("later").await;
    });
}

/// Node 1 starts first with a list of all nodes, and then joins through only one of them.
#[test]
fn a_first_node_that_joins_again_can_name_the_others() {
    run(1, &[], async |machines| {
        machines.begin().await;
        machines.kill(1);
        machines.start_with(1, Begin::Join(vec![peer_address(2).into()]));
        machines.start_with(LATER, Begin::Join(vec![peer_address(1).into()]));
        machines.wait_until("orders", |described| described.nodes.len() == 4).await;
    });
}

#[test]
fn a_node_that_was_away_for_long_takes_a_snapshot_of_the_metadata() {
    run(3, &["snapshot of the metadata", "metadata taken over from a snapshot"], async |machines| {
        machines.begin().await;
        let mut open = machines.open().await;
        assert_eq!(open.produce("a").await, 0);
        let away = other_than(open.leader);
        machines.kill(away);
        for number in 0..60 {
            let name = format!("short-lived-{number}");
            machines.create_on(&name, 2, ("2", "1")).await;
            delete_topic(&mut connect(open.leader).await, &name).await;
        }
        machines.create_on("new", 3, ("2", "1")).await;
        // The start offset of the metadata log advances only when the log is in segments, as after a start.
        for node in all_but(away) {
            machines.restart(node);
            drop(machines.open().await);
        }
        sleep(Duration::from_secs(5)).await;
        machines.start(away);
        machines.wait_until_sound("new").await;
        machines.wait_until_sound("orders").await;
        assert_eq!(machines.open().await.produce("b").await, 1);
    });
}

#[test]
fn a_client_that_knows_one_node_lists_the_groups_of_all() {
    run(1, &[], async |machines| {
        machines.begin().await;
        let client = client_at(1).await;
        assert_eq!(client.admin().groups().await, Ok(Vec::new()));
    });
}
