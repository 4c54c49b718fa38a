//! An operator who takes any step, in any order, between faults and jumps of clocks: the invariant T8 of
//! `docs/testing.md`. `RINGLOG_OPERATOR_SEEDS=FROM..END` runs other seeds, and prints the steps of a failed
//! one.
//!
//! `model` has what was acknowledged, and `table` the steps. Those are in `topics`, `restores`, `mirrors` and
//! `faults`.

mod faults;
mod mirrors;
mod model;
mod restores;
mod table;
mod topics;

use ringlog_reactor::{Instant, Notify};

use self::model::{Found, Topic, Topics};
use super::*;

const STEPS: usize = 30;
const POINT_EVERY_MS: u64 = 2_000;
/// The few names of topics, so that each is used again.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// A restore point, and what it must restore.
#[derive(Clone)]
struct Known {
    time_ms: i64,
    made_at: Instant,
    topics: Topics,
}

struct Operator<'a> {
    machines: &'a Machines,
    /// The nodes of the cluster in use. The machine `LATER` is for others.
    nodes: Vec<u32>,
    stops: Vec<(u32, Notify)>,
    site: Site,
    url: String,
    keep_ms: u64,
    topics: Topics,
    /// The last state of each deleted topic, with its name.
    deleted: Vec<(String, Topic)>,
    points: Vec<Known>,
    /// An earlier copy of the store, its address, and its newest point.
    copy: Option<(SimulatedBucket, String, Known)>,
    /// Counts records, topics and stores, so that each has its own number.
    count: u32,
}

fn below(count: usize) -> usize {
    (random_u64() % count as u64) as usize
}

fn any<T: Clone>(all: &[T]) -> Option<T> {
    (!all.is_empty()).then(|| all[below(all.len())].clone())
}

fn at(url: &str) -> Option<StoreAddress> {
    Some(StoreAddress { url: url.to_owned(), ..StoreAddress::default() })
}

/// Repeats a request that may fail while a cluster recovers.
async fn patiently<T, E: std::fmt::Debug>(what: &str, request: impl AsyncFn() -> Result<T, E>) -> T {
    let until = now() + 60 * SECOND;
    loop {
        match request().await {
            Ok(reply) => return reply,
            Err(error) => assert!(now() < until, "{what}: {error:?}"),
        }
        sleep(2 * PAUSE).await;
    }
}

/// Starts a node alone, or as one of the cluster. The result stops it.
fn start_node(machines: &Machines, node: u32, is_alone: bool) -> (u32, Notify) {
    let stop = Notify::new();
    let stopped = stop.notified();
    let config = config_of(node, begin_of(node));
    let config = BrokerConfig { cluster: config.cluster.clone().filter(|_| !is_alone), ..config };
    machines.hosts[&node]
        .start(move || async move { serve(config, shards_of(node), |_| {}, stopped).await.unwrap() });
    machines.running.borrow_mut().extend((node != LATER).then_some(node));
    (node, stop)
}

/// Connects to these nodes when they are all sound.
async fn reach(nodes: &[u32], bucket: &SimulatedBucket) -> Site {
    let addresses = || nodes.iter().map(|node| client_address(*node).to_string());
    let client = patiently("a connection", async || Client::connect(addresses()).await).await;
    let admin = client.admin();
    eventually("a sound cluster", async || {
        let all = admin.cluster(None).await.map(|cluster| cluster.nodes).unwrap_or_default();
        all.len() == nodes.len() && all.iter().all(|node| node.is_running && node.out_of_sync == 0)
    })
    .await;
    Site { bucket: bucket.clone(), admin, client }
}

/// The high watermark of a partition. The client library gives the end of its last record, which may be
/// lower.
async fn end_of(nodes: &[u32], topic: &str, partition: u32) -> i64 {
    let open = Open { topic: topic.into(), partition };
    let ask = async || connect(any(nodes).unwrap()).await.try_ask::<_, Opened>(Kind::Open, 0, &open).await;
    patiently("the leader", ask).await.1.high_watermark
}

impl Site {
    /// The offsets and the records of each partition, and the offset of the group `readers`.
    async fn find(&self, nodes: &[u32], topic: &str) -> Vec<Found> {
        let count = patiently("the topic", async || self.admin.topic(topic).await).await.partitions.len();
        let group = self.admin.group("readers").await.map(|group| group.offsets).unwrap_or_default();
        let mut all = Vec::new();
        for partition in 0..count as u32 {
            let ask = async |at| {
                patiently("an offset", async || self.admin.offsets(topic, partition, at).await).await
            };
            all.push(Found {
                end: end_of(nodes, topic, partition).await,
                readable: ask(Position::Begin).await.offset..ask(Position::End).await.offset,
                records: Vec::new(),
                committed: group.get(&(topic.to_owned(), partition)).copied(),
            });
        }
        let mut consumer =
            self.client.consumer(topic).from(Position::Begin).read_committed().build().await.unwrap();
        while !all.iter().all(Found::is_read) {
            let next = timeout(60 * SECOND, consumer.next()).await;
            let record = match next {
                Ok(Some(Ok(record))) => record,
                other => panic!("topic {topic} has {other:?} after {all:?}"),
            };
            let number = value_of(&record).trim_end().parse().unwrap();
            all[record.partition as usize].records.push((record.offset, number));
        }
        all
    }
}

impl<'a> Operator<'a> {
    async fn begin(machines: &'a Machines) -> Operator<'a> {
        // A broker that is alone is quicker to simulate.
        let nodes = if below(4) == 0 { Vec::from_iter(1..=NODES) } else { vec![1] };
        let stops = nodes.iter().map(|node| start_node(machines, *node, nodes.len() == 1)).collect();
        let site = reach(&nodes, &SimulatedBucket::create("0")).await;
        let url = "sim://0".to_owned();
        let keep_ms = [30_000, 600_000][below(2)];
        let times =
            RemoteSpec { point_ms: Some(POINT_EVERY_MS), keep_ms: Some(keep_ms), ..RemoteSpec::default() };
        let set = RemoteRequest::Set(RemoteSpec { address: at(&url), ..times });
        patiently("a store", async || site.ask(set.clone()).await).await;
        let topics = Topics::new();
        Operator {
            machines,
            nodes,
            stops,
            site,
            url,
            keep_ms,
            topics,
            deleted: Vec::new(),
            points: Vec::new(),
            copy: None,
            count: 0,
        }
    }

    fn next_number(&mut self) -> u32 {
        self.count += 1;
        self.count
    }

    fn any_topic(&self) -> Option<String> {
        any(&Vec::from_iter(self.topics.keys().cloned())).inspect(|name| println!("  of {name}"))
    }

    fn free_name(&self) -> Option<&'static str> {
        any(&Vec::from_iter(NAMES.into_iter().filter(|name| !self.topics.contains_key(*name))))
    }

    /// Checks that each acknowledged record can be read, unless its loss was accepted.
    async fn check(&self) {
        for (name, topic) in &self.topics {
            topic.check(name, &self.site.find(&self.nodes, name).await);
        }
    }

    async fn work(mut self) {
        self.create().await;
        self.write().await;
        for _ in 0..STEPS {
            let step = table::draw();
            println!("{}", step.name);
            (step.take)(&mut self).await;
        }
        println!("the end");
        self.restart().await;
        self.check().await;
        self.site.point().await;
        assert_eq!(self.site.faults().await, [""; 0]);
        self.restore_old_point().await;
    }
}

fn run_seed(seed: u64, mutant: Option<&'static str>) {
    println!("seed {seed}");
    let simulation = Simulation::new(seed);
    let machines = Machines::new(&simulation, seed);
    machines.hosts.values().for_each(|host| host.set_mutant(mutant));
    let work = async { Operator::begin(&machines).await.work().await };
    simulation.run(timeout(3600 * SECOND, Box::pin(work))).expect("it ends");
    for (node, host) in &machines.hosts {
        assert_eq!(host.panicked(), None, "node {node}");
    }
}

#[test]
fn no_step_of_an_operator_loses_a_record_in_silence_or_changes_a_point() {
    let Ok(seeds) = std::env::var("RINGLOG_OPERATOR_SEEDS") else {
        return ringlog_depth::seeds(0..8).for_each(|seed| run_seed(seed, None));
    };
    let (from, end) = seeds.split_once("..").expect("FROM..END");
    let has_failed = |seed: &u64| std::panic::catch_unwind(|| run_seed(*seed, None)).is_err();
    assert_eq!(Vec::from_iter((from.parse().unwrap()..end.parse().unwrap()).filter(has_failed)), [0_u64; 0]);
}

#[test]
#[cfg(feature = "mutants")]
#[ignore = "it takes minutes; scripts/mutants runs it"]
fn the_operator_finds_each_mutant_within_a_hundred_seeds() {
    for mutant in [
        "copy-into-old-folder",
        "homes-by-time",
        "row-goes-back",
        "late-is-dead",
        "restore-takes-newest",
        "restore-adds-settings",
    ] {
        let seed = (0..100).find(|seed| fails(&|| run_seed(*seed, Some(mutant))));
        eprintln!("seed {seed:?} finds {mutant}");
        run_seed(seed.expect(mutant), None);
    }
}
