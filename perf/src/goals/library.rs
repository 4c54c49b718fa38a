//! Goals 26 and 27: what a program gets through the client library with its default settings, one record at a
//! time and in bulk.

use std::time::Instant;

use bytes::Bytes;
use ringlog_client::{Ack, Client, Driver, Producer, ProducerBuilder, Record, block_on};

use super::acks::{one_by_one, p50};
use super::bulk::{S_DEPTH, S_NEW, SETTLED};
use super::case::{Case, Limit, Row, Sample};
use super::world::World;
use crate::cpus::on_client_cpu;
use crate::failure::Failure;
use crate::limits::fio;
use crate::limits::tool::{ToolError, say_missing};
use crate::process::Server;
use crate::stats::Latencies;
use crate::wire::{Pipeline, Until};

const VALUE: Bytes = Bytes::from_static(&[7; 1024]);
const WARM_UP: usize = 200;

/// The topics, and the names of their medians with bare frames.
const LEVELS: [(Ack, &str, &str); 2] = [
    (Ack::Memory, "memory", "bare frames, memory, p50, µs"),
    (Ack::Disk, "disk", "bare frames, disk, p50, µs"),
];
/// For each way in which a program waits: its driver, whether it blocks, and the names of its medians.
const WAYS: [(Driver, bool, [&str; 2]); 3] = [
    (Driver::Thread, true, ["library, blocking, memory, p50, µs", "library, blocking, disk, p50, µs"]),
    (Driver::Thread, false, ["library, async, memory, p50, µs", "library, async, disk, p50, µs"]),
    (Driver::Polled, true, ["library, polled, memory, p50, µs", "library, polled, disk, p50, µs"]),
];

/// Creates a producer. Call this on the client's CPU, which the client's thread inherits.
fn producer(broker: &Server, driver: Driver, topic: &str, ack: Ack) -> Result<Producer, Failure> {
    let client = block_on(Client::builder().driver(driver).connect([broker.address.to_string()]))?;
    Ok(block_on(client.producer(topic).ack(ack).build())?)
}

/// Goal 26: one record at a time.
pub struct SingleCase<'a> {
    world: &'a World,
    bare: [Pipeline; 2],
    broker: Server,
}

impl<'a> SingleCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let broker = world.broker()?;
        let [memory, disk] = LEVELS.map(|(ack, topic, _)| one_by_one(&broker, topic, ack));
        Ok(SingleCase { world, bare: [memory?, disk?], broker })
    }
}

async fn median(producer: &Producer, records: usize) -> Result<f64, Failure> {
    let mut latencies = Latencies::default();
    for number in 0..WARM_UP + records {
        let begun = Instant::now();
        producer.send(Record::new(VALUE)).await?.await?;
        if number >= WARM_UP {
            latencies.record(begun.elapsed());
        }
    }
    Ok(latencies.percentile_us(50.0))
}

fn to_bare<const WAY: usize, const LEVEL: usize>(bare: &Sample, library: &Sample) -> f64 {
    library.get(WAYS[WAY].2[LEVEL]) / bare.get(LEVELS[LEVEL].2)
}

impl Case for SingleCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let row = |what, most, ratio| Row { goal: 26, what, limit: Limit::AtMost(most), ratio };
        vec![
            row("library / bare frames, p50, blocking, memory", 1.2, to_bare::<0, 0>),
            row("the same, disk", 1.1, to_bare::<0, 1>),
            row("the same, awaited in a runtime, memory", 1.2, to_bare::<1, 0>),
            row("the same, disk", 1.1, to_bare::<1, 1>),
            row("the same, Driver::Polled, memory", 1.2, to_bare::<2, 0>),
            row("the same, disk", 1.1, to_bare::<2, 1>),
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        let ([memory, disk], records) = (&mut self.bare, self.world.scale.operations);
        Ok(Sample::of([(LEVELS[0].2, p50(memory, records)?), (LEVELS[1].2, p50(disk, records)?)]))
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        let (broker, records, mut medians) = (&self.broker, self.world.scale.operations, Vec::new());
        for (driver, blocks, names) in WAYS {
            for ((ack, topic, _), name) in LEVELS.into_iter().zip(names) {
                let measure = || async move {
                    let producer = producer(broker, driver, topic, ack)?;
                    if blocks {
                        block_on(median(&producer, records))
                    } else {
                        median(&producer, records).await
                    }
                };
                medians.push((name, on_client_cpu(measure)?));
            }
        }
        Ok(Sample::of(medians))
    }

    fn needs_steady_disk(&self) -> bool {
        true
    }
}

const SPEED: &str = "library in bulk, MB/s";
const CPU: &str = "the broker's CPU for a MB, µs";
const WRITTEN: &str = "library in bulk, bytes written for 100 sent";

/// Goal 27: one producer sends records of 1 KiB as fast as it can.
pub struct BulkCase<'a> {
    world: &'a World,
    has_fio: bool,
    broker: Server,
}

impl<'a> BulkCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let mut case = BulkCase { world, has_fio: true, broker: world.broker()? };
        if let Err(ToolError::Missing) = case.new_file(1 << 20) {
            say_missing("fio", "the speed in bulk is not compared");
            case.has_fio = false;
        }
        // A warm-up, during which the broker creates its journal files.
        case.subject()?;
        Ok(case)
    }

    fn new_file(&self, bytes: usize) -> Result<f64, ToolError> {
        fio::synced_new_file(&self.world.disk.path().with_extension("new"), S_DEPTH, bytes)
    }
}

impl Case for BulkCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let written = Row {
            goal: 27,
            what: "library in bulk, bytes written / bytes sent",
            limit: Limit::AtMost(1.15),
            ratio: |_, ours| ours.get(WRITTEN) / 100.0,
        };
        let speed = Row {
            goal: 27,
            what: "its MB/s / fio's synced writes into a new file",
            limit: Limit::AtLeast(0.75),
            ratio: |limits, ours| ours.get(SPEED) / limits.get(S_NEW),
        };
        [written].into_iter().chain(self.has_fio.then_some(speed)).collect()
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        match self.has_fio.then(|| self.new_file(self.world.scale.bulk_bytes)).transpose() {
            Ok(speed) => Ok(Sample::of(speed.map(|speed| (S_NEW, speed / 1e6)))),
            Err(ToolError::Failed(error)) => Err(error),
            Err(ToolError::Missing) => Err("fio is not installed any more".into()),
        }
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        in_bulk(&self.broker, self.world.scale.bulk_bytes, None)
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}

/// Sends this many bytes to a new topic, in batches of the default size or of `batch_bytes`.
fn in_bulk(broker: &Server, bytes: usize, batch_bytes: Option<usize>) -> Result<Sample, Failure> {
    let send_all = async || {
        let client = Client::connect([broker.address.to_string()]).await?;
        client.admin().create_topic("bulk").send().await?;
        let producer = batch_bytes
            .into_iter()
            .fold(client.producer("bulk"), ProducerBuilder::batch_bytes)
            .build()
            .await?;
        let (before, cpu, begun) = (broker.disk_bytes()?.written, broker.cpu_seconds()?, Instant::now());
        for _ in 0..bytes / VALUE.len() {
            producer.send(Record::new(VALUE)).await?;
        }
        producer.flush_checked().await?;
        let megabytes = bytes as f64 / 1e6;
        let speed = megabytes / begun.elapsed().as_secs_f64();
        std::thread::sleep(SETTLED);
        let written = (broker.disk_bytes()?.written - before) as f64;
        let cpu = (broker.cpu_seconds()? - cpu) * 1e6 / megabytes;
        client.admin().delete_topic("bulk").await?;
        Ok(Sample::of([(SPEED, speed), (WRITTEN, 100.0 * written / bytes as f64), (CPU, cpu)]))
    };
    on_client_cpu(|| async { block_on(send_all()) })
}

const BESIDE: &str = "p99 of single records beside it, µs";

/// Goal 27: the default size of batches, compared with larger ones for the CPU, and with smaller ones for the
/// latency of another producer.
pub struct BatchSizeCase<'a> {
    world: &'a World,
    single: Pipeline,
    broker: Server,
}

impl<'a> BatchSizeCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let broker = world.broker()?;
        in_bulk(&broker, world.scale.bulk_bytes, None)?;
        Ok(BatchSizeCase { world, single: one_by_one(&broker, "single", Ack::Disk)?, broker })
    }

    fn sample(&mut self, [for_cpu, for_latency]: [Option<usize>; 2]) -> Result<Sample, Failure> {
        let (broker, single, bytes) = (&self.broker, &mut self.single, self.world.scale.bulk_bytes);
        let cpu = in_bulk(broker, bytes, for_cpu)?.get(CPU);
        std::thread::scope(|scope| {
            let (bulk, mut latencies) = (scope.spawn(|| in_bulk(broker, bytes, for_latency)), Vec::new());
            on_client_cpu(|| async {
                while !bulk.is_finished() {
                    latencies.push((Instant::now(), single.run(Until::Count(10))?.latencies));
                }
                Ok(())
            })?;
            bulk.join().map_err(|_| "a thread panicked")??;
            // Skips the last samples: the bulk transfer ended some time before its thread did.
            let mut beside = Latencies::default();
            latencies
                .into_iter()
                .filter(|(at, _)| at.elapsed() > SETTLED)
                .for_each(|(_, more)| beside.merge(more));
            Ok(Sample::of([(CPU, cpu), (BESIDE, beside.percentile_us(99.0))]))
        })
    }
}

impl Case for BatchSizeCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let row = |what, most, ratio| Row { goal: 27, what, limit: Limit::AtMost(most), ratio };
        vec![
            row("default batches / those of 1 MiB, the broker's CPU", 1.5, |set, usual| {
                usual.get(CPU) / set.get(CPU)
            }),
            row("p99 of a producer beside them / beside those of 64 KiB", 1.3, |set, usual| {
                usual.get(BESIDE) / set.get(BESIDE)
            }),
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.sample([Some(1 << 20), Some(64 << 10)])
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.sample([None; 2])
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}
