//! Goal 18: the throughput of compaction, and how it slows down producers.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ringlog_protocol::batch::BatchBuilder;
use ringlog_protocol::messages::{AlterTopic, CreateTopic, CreateTopicReply};
use ringlog_protocol::{Ack, Kind};
use ringlog_reactor::wall_clock_ms;

use super::acks::one_by_one;
use super::case::{Case, Limit, Row, Sample};
use super::world::World;
use crate::cpus::on_client_cpu;
use crate::failure::Failure;
use crate::process::Server;
use crate::stats::Latencies;
use crate::wire::{Connection, Pipeline, RECORD_BYTES, Until};

/// The records of one batch. Each batch is sent twice, so one half of all records is replaced.
const RECORDS: usize = 60;
/// How many records are sent between two checks of the segment files.
const AT_ONCE: usize = 50;
/// The number of segments of a topic.
const SEGMENTS: usize = 16;
/// The time for the broker to finish its writes in the background.
const SETTLED: Duration = Duration::from_millis(300);
/// The longest time for the compaction of one sample.
const PATIENCE: Duration = Duration::from_secs(60);
const COPY: &str = "copy of a file, MB/s";
const ALONE: &str = "p99 without compaction, µs";
const BESIDE: &str = "p99 while a file is copied, µs";
const DURING: &str = "p99 during compaction, µs";

pub struct CompactionCase<'a> {
    world: &'a World,
    folder: PathBuf,
    /// Sends single records to another topic.
    producer: Pipeline,
    next_topic: u32,
    broker: Server,
}

impl<'a> CompactionCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let folder = world.fresh_folder();
        let broker = Server::broker(&folder, world.wait)?;
        let producer = one_by_one(&broker, "live", Ack::Disk)?;
        Ok(CompactionCase { world, folder, producer, next_topic: 0, broker })
    }

    fn segment_bytes(&self) -> u64 {
        (self.world.scale.bulk_bytes / SEGMENTS) as u64
    }

    /// Creates a topic with several segments.
    fn fill(&self, topic: &str) -> Result<Connection, Failure> {
        let mut connection = Connection::open(self.broker.address)?;
        let config = vec![("segment.bytes".to_owned(), self.segment_bytes().to_string())];
        let create = CreateTopic { name: topic.to_owned(), partitions: 1, config };
        connection.ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &create)?;
        let handles = vec![connection.open_partition(topic, 0)?];
        let mut producer = Pipeline { connection, handles, batch: Bytes::new(), ack: Ack::Disk, depth: 2 };
        for number in 0..self.world.scale.bulk_bytes / (2 * RECORDS * RECORD_BYTES) {
            producer.batch = keyed_batch(number)?;
            producer.run(Until::Count(2))?;
        }
        Ok(producer.connection)
    }

    /// Compacts a topic. Returns the bytes of its sealed segments, how long this took, and the latencies of
    /// single records in another topic meanwhile.
    fn compact(&mut self, topic: &str) -> Result<(u64, Duration, Latencies), Failure> {
        let mut connection = self.fill(topic)?;
        sleep(SETTLED);
        let bytes = sealed_segments(&self.folder, topic)?.iter().sum();
        let most_bytes = self.segment_bytes() * 3 / 4;
        let config = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0")];
        let config = config.map(|(key, value)| (key.to_owned(), Some(value.to_owned()))).to_vec();
        let (folder, producer, mut latencies) = (&self.folder, &mut self.producer, Latencies::default());
        let took = on_client_cpu(|| async {
            let begun = Instant::now();
            connection.ask::<_, ()>(
                Kind::AlterTopic,
                0,
                &AlterTopic { partitions: 0, name: topic.into(), config },
            )?;
            while sealed_segments(folder, topic)?.iter().any(|bytes| *bytes > most_bytes) {
                if begun.elapsed() > PATIENCE {
                    return Err("the topic is not compacted".into());
                }
                latencies.merge(producer.run(Until::Count(AT_ONCE))?.latencies);
            }
            Ok(begun.elapsed())
        })?;
        connection.delete_topic(topic)?;
        Ok((bytes, took, latencies))
    }
}

impl Case for CompactionCase<'_> {
    fn rows(&self) -> Vec<Row> {
        vec![
            Row {
                goal: 18,
                what: "compaction of a log, one half of it replaced / copy of a file",
                limit: Limit::AtLeast(0.5),
                ratio: |limits, ours| ours.get("compaction, MB/s") / limits.get(COPY),
            },
            Row {
                goal: 18,
                what: "ack disk, depth 1, p99 during compaction / without it",
                limit: Limit::AtMost(1.5),
                ratio: |limits, ours| ours.get(DURING) / limits.get(ALONE),
            },
            // A synced write (fsync) waits for everything that was written before it.
            Row {
                goal: 18,
                what: "the same / while a file is copied",
                limit: Limit::None,
                ratio: |limits, ours| ours.get(DURING) / limits.get(BESIDE),
            },
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        let (producer, disk, bytes) = (&mut self.producer, &self.world.disk, self.world.scale.bulk_bytes);
        let copied = disk.copy(bytes)?;
        let records = self.world.scale.operations;
        let mut alone = on_client_cpu(|| async { producer.run(Until::Count(records)) })?;
        let mut beside = Latencies::default();
        std::thread::scope(|scope| {
            let disk = disk.clone();
            let copy = scope.spawn(move || disk.copy(bytes).is_ok());
            on_client_cpu(|| async {
                while !copy.is_finished() {
                    beside.merge(producer.run(Until::Count(AT_ONCE))?.latencies);
                }
                Ok(())
            })
        })?;
        Ok(Sample::of([
            (COPY, copied / 1e6),
            (ALONE, alone.latencies.percentile_us(99.0)),
            (BESIDE, beside.percentile_us(99.0)),
        ]))
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.next_topic += 1;
        let (bytes, took, mut latencies) = self.compact(&format!("compacted-{}", self.next_topic))?;
        // The files of the deleted topic are removed in the background.
        sleep(SETTLED);
        Ok(Sample::of([
            ("compaction, MB/s", bytes as f64 / took.as_secs_f64() / 1e6),
            (DURING, latencies.percentile_us(99.0)),
        ]))
    }

    fn needs_steady_disk(&self) -> bool {
        true
    }
}

/// A batch whose keys are unique to this `number`.
fn keyed_batch(number: usize) -> Result<Bytes, Failure> {
    let mut builder = BatchBuilder::new(1 << 20);
    let now_ms = wall_clock_ms();
    for record in 0..RECORDS {
        let key = (number * RECORDS + record).to_string();
        builder.push(now_ms, Some(key.as_bytes()), Some(&[0x42; RECORD_BYTES]), [])?;
    }
    Ok(builder.finish_plain())
}

/// The lengths of a topic's sealed segments, in their order.
fn sealed_segments(data: &Path, topic: &str) -> Result<Vec<u64>, Failure> {
    let mut segments = Vec::new();
    for folder in fs::read_dir(data.join("topics"))? {
        let folder = folder?;
        if !folder.file_name().to_string_lossy().starts_with(&format!("{topic}@")) {
            continue;
        }
        for file in fs::read_dir(folder.path().join("0"))? {
            let file = file?;
            // A file may be removed at any time.
            if let (Some("log"), Ok(metadata)) =
                (file.path().extension().and_then(|name| name.to_str()), file.metadata())
            {
                segments.push((file.file_name(), metadata.len()));
            }
        }
    }
    segments.sort();
    segments.pop();
    Ok(segments.into_iter().map(|(_, length)| length).collect())
}
