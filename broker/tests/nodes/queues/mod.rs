//! Queues and their workers, through the bundled client. This file has the set-up.

mod administration;
mod crashes;
mod dead_letters;
mod deliveries;
mod logs;
mod redrive;
mod schedule;

use std::collections::{BTreeMap, BTreeSet};

use ringlog_client::{
    AdminError, Compression, ErrorCode, Job, Position, Queue, QueueBuilder, QueuePartition, Record,
    SettleError,
};
use ringlog_protocol::messages::{JobOutcome, JobRange, Jobs, Settle, Settled, Want, Work, Working};

use super::{
    Client, Duration, Kind, Prepare, SimDisk, SimNode, Simulation, Test, WireClient, encode, now, open,
    sleep, spawn, timeout, value_of,
};

const ORDERS: &str = "orders";
const BILLING: &str = "billing";
const SECOND: Duration = Duration::from_secs(1);
/// If no job comes for this long, there is none.
const SILENCE: Duration = Duration::from_secs(5);

/// A node with two cores and the topic `orders`, and a client.
struct Shop {
    node: SimNode,
    client: Client,
    disk: SimDisk,
}

/// The test must pass. With the feature `mutants`, it must also fail with each of these.
#[cfg_attr(not(feature = "mutants"), expect(unused_variables))]
fn run(partitions: u32, mutants: &[&'static str], test: impl AsyncFn(&Shop)) {
    run_prepared(&|_| (), partitions, &test);
    #[cfg(feature = "mutants")]
    mutants
        .iter()
        .for_each(|mutant| super::assert_found(mutant, |plant| run_prepared(plant, partitions, &test)));
}

fn run_prepared(prepare: Prepare<'_>, partitions: u32, test: &dyn Test<Shop>) {
    let simulation = Simulation::new(0);
    prepare(&simulation);
    let whole = async {
        let shop = Shop::start(simulation.disk(), 2).await;
        shop.client.admin().create_topic(ORDERS).partitions(partitions).send().await.unwrap();
        test.run(&shop).await;
    };
    simulation.run(timeout(3600 * SECOND, whole)).expect("it ends");
}

impl Shop {
    async fn start(disk: SimDisk, shards: usize) -> Shop {
        let node = SimNode::start(shards).await;
        Shop { client: node.client().await, node, disk }
    }

    /// Appends records, with one batch for each partition if they fit.
    async fn send_all(&self, records: impl IntoIterator<Item = Record>) {
        let producer = self.client.producer(ORDERS).linger(SECOND).build().await.unwrap();
        for record in records {
            producer.send(record).await.unwrap();
        }
        producer.close(SILENCE).await.unwrap();
    }

    /// Appends records with these numbers as their values, to the first `partitions` in turn.
    async fn send(&self, numbers: std::ops::Range<u32>, partitions: u32) {
        self.send_all(numbers.map(|number| Record::new(number.to_string()).partition(number % partitions)))
            .await;
    }

    fn queue(&self) -> QueueBuilder {
        self.client.queue(ORDERS, BILLING)
    }

    async fn worker(&self, prefetch: usize) -> Queue {
        self.queue().prefetch(prefetch).build().await.unwrap()
    }

    async fn set(&self, key: &str, value: &str) {
        self.client.admin().alter_queue(BILLING, [(key.to_owned(), Some(value.to_owned()))]).await.unwrap();
    }

    async fn set_on_topic(&self, settings: &[(&str, &str)]) {
        let changes = settings.iter().map(|(key, value)| (key.to_string(), Some(value.to_string())));
        self.client.admin().alter_topic(ORDERS, changes).await.unwrap();
    }

    async fn described(&self) -> Vec<QueuePartition> {
        self.client.admin().queue(BILLING).await.unwrap()
    }

    /// A worker of partition 0 that does nothing by itself. Its locks last one second.
    async fn bare_worker(&self) -> BareWorker {
        self.worker(1).await.close().await.unwrap();
        let mut client = self.node.connect().await;
        let handle = open(&mut client, 0).await;
        let work = Work { group: BILLING.into(), lock_ms: 1_000 };
        let id = client.ask::<_, Working>(Kind::Work, handle, &work).await.0.request;
        BareWorker { client, handle, id }
    }
}

struct BareWorker {
    client: WireClient,
    handle: u32,
    id: u32,
}

impl BareWorker {
    /// The ranges of one push, and the size of its batches.
    async fn take(&mut self, records: u32) -> (Vec<JobRange>, usize) {
        let want = encode(Kind::Want, self.id, self.handle, 0, &Want { records, waits: true });
        self.client.send_raw(want.freeze()).await.unwrap();
        let pushed = self.client.next_frame().await;
        (pushed.message::<Jobs>().ranges, pushed.payload.len())
    }

    /// The indexes of the ranges that are refused.
    async fn ack(&mut self, ranges: &[JobRange]) -> Vec<u32> {
        let ranges = ranges.iter().map(|range| (*range, JobOutcome::Acknowledge)).collect();
        let settle = Settle { worker: self.id, ranges };
        let settled: Settled = self.client.ask(Kind::Settle, self.handle, &settle).await.1;
        settled.refused.into_iter().map(|(index, _)| index).collect()
    }
}

async fn next(worker: &mut Queue) -> Option<Job> {
    timeout(SILENCE, worker.next()).await.ok().map(Result::unwrap)
}

fn number_of(job: &Job) -> u32 {
    value_of(job).trim().parse().unwrap()
}

/// Acknowledges all jobs until there is silence. Returns their numbers, sorted.
async fn drain(worker: &mut Queue) -> Vec<u32> {
    let mut numbers = Vec::new();
    while let Some(job) = next(worker).await {
        numbers.push(number_of(&job));
        job.ack().await.unwrap();
    }
    numbers.sort_unstable();
    numbers
}

fn all(numbers: std::ops::Range<u32>) -> Vec<u32> {
    numbers.collect()
}

fn assert_refused<T: std::fmt::Debug>(result: Result<T, AdminError>, code: ErrorCode, words: &str) {
    let is_it = matches!(&result, Err(AdminError::Refused(refusal)) if refusal.code == code && refusal.message.contains(words));
    assert!(is_it, "{result:?}");
}
