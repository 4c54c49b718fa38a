//! Clusters with a simulated object store: the invariants T1 to T8 of `docs/testing.md`.

mod half_restored;
mod losses;
mod mirrors;
mod operator;
mod random;
mod refusals;
mod restores;
mod settings;
mod steps;
mod tiering;

use ringlog_client::{
    Admin, Position, Record, RemoteReply, RemoteRequest, RemoteSpec, RemoteTopic, RestoreSpec, StoreAddress,
};
use ringlog_remote::simulated::{Behaviour, SimulatedBucket};

use super::*;

/// This many records fill a segment.
const PER_SEGMENT: u32 = 16;
/// The settings of a topic that keeps about one segment on the disks.
const TIERED: &[(&str, &str)] =
    &[("segment.bytes", "16384"), ("local.retention.ms", "1000"), ("retention.ms", "-1")];
const SECOND: Duration = Duration::from_secs(1);

fn address() -> Option<StoreAddress> {
    Some(StoreAddress { url: "sim://archive".into(), ..StoreAddress::default() })
}

/// A cluster, and its store.
struct Site {
    bucket: SimulatedBucket,
    client: Client,
    admin: Admin,
}

/// A record of 1 KiB that begins with its number.
fn record(number: u32) -> Record {
    Record::new(format!("{number:<1024}"))
}

/// The partition, the offset and the number of a record.
type Seen = (u32, i64, u32);

fn numbers(records: &[Seen]) -> Vec<u32> {
    records.iter().map(|(.., number)| *number).collect()
}

async fn eventually(what: &str, is_reached: impl AsyncFn() -> bool) {
    let until = now() + 100 * SECOND;
    while !is_reached().await {
        assert!(now() < until, "never: {what}");
        sleep(2 * PAUSE).await;
    }
}

impl Site {
    /// Starts the nodes, without a store.
    async fn bare(machines: &Machines, bucket: SimulatedBucket) -> Site {
        machines.start_all();
        machines.create("first", 1, "2").await;
        machines.raise_level().await;
        let client = machines.client().await;
        client.admin().delete_topic("first").await.unwrap();
        Site { bucket, admin: client.admin(), client }
    }

    /// Starts a site that writes a restore point every `point_seconds`, and keeps each for ten times as long.
    async fn start(machines: &Machines, point_seconds: u64) -> Site {
        let site = Site::bare(machines, SimulatedBucket::create("archive")).await;
        let (point_ms, keep_ms) = (Some(point_seconds * 1000), Some(point_seconds * 10_000));
        site.ask(RemoteRequest::Set(RemoteSpec {
            address: address(),
            point_ms,
            keep_ms,
            ..RemoteSpec::default()
        }))
        .await
        .unwrap();
        site
    }

    /// All disks are lost, and a new cluster begins on empty ones.
    async fn lose(self, machines: &Machines) -> Site {
        let bucket = self.bucket.clone();
        drop(self);
        machines.kill_all();
        (1..=NODES).for_each(|node| machines.lose_disk(node));
        Site::bare(machines, bucket).await
    }

    async fn ask(&self, request: RemoteRequest) -> Result<RemoteReply, String> {
        self.admin.remote(request).await.map_err(|error| error.to_string())
    }

    async fn refuses(&self, request: RemoteRequest, words: &str) {
        let refusal = self.ask(request.clone()).await.expect_err(words);
        assert!(refusal.contains(words), "{request:?}: {refusal}");
    }

    async fn create(&self, name: &str, partitions: u32, settings: &[(&str, &str)]) {
        let builder = self.admin.create_topic(name).partitions(partitions);
        settings
            .iter()
            .fold(builder, |builder, (key, value)| builder.config(*key, *value))
            .send()
            .await
            .unwrap();
    }

    async fn alter(&self, name: &str, settings: &[(&str, &str)]) -> Result<(), String> {
        let changes = settings.iter().map(|(key, value)| (key.to_string(), Some(value.to_string())));
        self.admin.alter_topic(name, changes).await.map_err(|error| error.to_string())
    }

    /// Each record is a batch, and goes to the next partition.
    async fn write(&self, topic: &str, numbers: Range<u32>) {
        let producer = self.client.producer(topic).build().await.unwrap();
        for number in numbers {
            producer
                .send(record(number).partition(number % producer.partitions()))
                .await
                .unwrap()
                .await
                .unwrap();
        }
    }

    /// All committed records from a position on, sorted.
    async fn read_from(&self, topic: &str, from: Position) -> Vec<Seen> {
        let mut consumer = self.client.consumer(topic).from(from).read_committed().build().await.unwrap();
        let mut all = Vec::new();
        while let Ok(record) = timeout(2 * SECOND, consumer.next()).await {
            let record = record.unwrap().unwrap();
            all.push((record.partition, record.offset, value_of(&record).trim_end().parse().unwrap()));
        }
        all.sort_unstable();
        all
    }

    async fn read(&self, topic: &str) -> Vec<Seen> {
        self.read_from(topic, Position::Begin).await
    }

    async fn copy_of(&self, topic: &str) -> RemoteTopic {
        let topics = self.admin.remote_status().await.map(|status| status.topics).unwrap_or_default();
        topics.into_iter().find(|one| one.name == topic).unwrap_or_default()
    }

    /// Waits until at least this many offsets are only in the object store.
    async fn wait_for_remote(&self, topic: &str, offsets: u32) {
        eventually("local retention", async || self.copy_of(topic).await.remote_only >= offsets.into()).await;
    }

    /// Writes an exact restore point, and returns its time.
    async fn point(&self) -> i64 {
        loop {
            match self.ask(RemoteRequest::MakePoint).await.map(|made| made.points[0]) {
                Ok(point) if point.is_exact => return point.time_ms,
                _ => sleep(5 * PAUSE).await,
            }
        }
    }

    async fn restored(&self) {
        eventually("the end of the restore", async || {
            self.admin.remote_status().await.is_ok_and(|status| status.restore.is_none())
        })
        .await;
    }

    async fn restore(&self, spec: RestoreSpec) {
        while let Some((_, left_ms)) = self.ask(RemoteRequest::Restore(spec.clone())).await.unwrap().waits {
            sleep(Duration::from_millis(left_ms)).await;
        }
        self.restored().await;
    }

    async fn begin_to_restore_all(&self) {
        let spec = RestoreSpec { from: address(), is_urgent: true, ..RestoreSpec::default() };
        self.ask(RemoteRequest::Restore(spec)).await.unwrap();
    }

    async fn restore_all(&self) {
        self.begin_to_restore_all().await;
        self.restored().await;
    }

    async fn restore_as(&self, topic: &str, new_name: &str, at_ms: Option<i64>) {
        self.restore(RestoreSpec {
            topic: Some(topic.into()),
            new_name: Some(new_name.into()),
            at_ms,
            ..RestoreSpec::default()
        })
        .await;
    }

    /// The faults that a check of the newest restore point finds.
    async fn faults(&self) -> Vec<String> {
        let mut found = self.ask(RemoteRequest::BeginCheck(true)).await.unwrap().check.unwrap();
        while !found.is_over {
            sleep(PAUSE).await;
            found = self.ask(RemoteRequest::DescribeCheck).await.unwrap().check.unwrap();
        }
        assert_eq!(found.failure, "");
        found.faults
    }

    async fn problems(&self) -> String {
        self.admin.remote_status().await.map(|status| status.problems.join("\n")).unwrap_or_default()
    }

    async fn leader(&self, topic: &str) -> u32 {
        self.admin.cluster(Some(topic)).await.map_or(0, |cluster| cluster.partitions[0].leader)
    }

    fn segments(&self) -> usize {
        self.bucket.names().iter().filter(|name| name.contains("/logs/")).count()
    }
}

/// The test passes with these seeds, and finds these mutants.
fn run_and_find(seeds: u64, marks: &[&str], mutants: &[&'static str], test: impl AsyncFn(&Machines)) {
    run(seeds, marks, &test);
    for mutant in mutants {
        #[cfg(feature = "mutants")]
        assert!(finds(mutant, &test), "{mutant} was not found");
        #[cfg(not(feature = "mutants"))]
        let _ = mutant;
    }
}
