//! Goal 20: Ringlog and Kafka get the same prepared requests, each on one CPU. A real client would use all of
//! its own CPU first, and hide the broker's limit.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_protocol::batch::Compression;
use ringlog_reactor::{Notify, now, random_u64, spawn, timeout};

use super::case::{Case, Limit, Row, Sample};
use super::world::{Broker, World};
use crate::cpus::{on_client_cpu, seconds_of_process};
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{KafkaConnection, batch_of, compressed_batch, large_batch, run_kafka_producers};

const CONSUMERS: usize = 100;
/// The producer is at most this many batches ahead of the average consumer, so that all consumers stay near
/// the log end.
const AHEAD: usize = 4;

/// What is measured.
#[derive(Clone, Copy)]
pub enum Work {
    /// 32 producers send single records, which are flushed.
    Producers,
    /// One consumer reads a log from its start.
    Replay,
    /// A hundred consumers follow a producer.
    Consumers,
    /// Eight producers send compressed batches, which are flushed or not.
    Compressed(Compression, bool),
}

pub struct AgainstKafka<'a> {
    world: &'a World,
    work: Work,
    /// Kafka and Ringlog, with the settings of their topics.
    sides: [(Broker, Vec<(&'static str, &'static str)>); 2],
    _server: Server,
}

/// The names of the figures of Kafka and of Ringlog.
macro_rules! figure {
    ($what:literal, $limit:expr, $name:literal) => {{
        const NAMES: [&str; 2] = [concat!("Kafka, ", $name), concat!("Ringlog, ", $name)];
        let ratio = |kafka: &Sample, ours: &Sample| ours.get(NAMES[1]) / kafka.get(NAMES[0]);
        (NAMES, Row { goal: 20, what: concat!("Ringlog / Kafka, ", $what), limit: $limit, ratio })
    }};
}

impl Work {
    fn figure(self) -> ([&'static str; 2], Row) {
        use Limit::{AtLeast, AtMost};
        match self {
            Work::Producers => {
                figure!("32 producers, flushed, CPU per record", AtMost(0.2), "flushed, CPU µs per record")
            }
            Work::Replay => figure!("reading a log, CPU per MB", AtMost(0.5), "reading, CPU µs per MB"),
            Work::Consumers => figure!("100 consumers at the end, MB/s", AtLeast(2.0), "100 consumers, MB/s"),
            Work::Compressed(Compression::Zstd, false) => {
                figure!("zstd, memory, MB/s", AtLeast(1.0), "zstd, memory, MB/s")
            }
            Work::Compressed(Compression::Zstd, true) => {
                figure!("zstd, flushed, MB/s", AtLeast(2.0), "zstd, flushed, MB/s")
            }
            Work::Compressed(_, false) => figure!("lz4, memory, MB/s", AtLeast(1.0), "lz4, memory, MB/s"),
            Work::Compressed(_, true) => figure!("lz4, flushed, MB/s", AtLeast(2.0), "lz4, flushed, MB/s"),
        }
    }
}

impl<'a> AgainstKafka<'a> {
    pub fn start(world: &'a World, work: Work) -> Result<Self, Failure> {
        let server = Server::for_kafka(&world.fresh_folder(), world.wait)?;
        let ours = Broker { address: server.for_kafka_clients()?, pid: server.pid() };
        let is_flushed = matches!(work, Work::Producers | Work::Compressed(_, true));
        let own_settings = vec![("ack", if is_flushed { "disk" } else { "memory" })];
        let mut settings = vec![("file.delete.delay.ms", "0")];
        settings.extend(is_flushed.then_some(("flush.messages", "1")));
        // The test of this program has no Kafka, and uses Ringlog in its place.
        let theirs = world.kafka.map_or((ours, own_settings.clone()), |kafka| (kafka, settings));
        let case = AgainstKafka { world, work, sides: [theirs, (ours, own_settings)], _server: server };
        // Warms up Kafka's JVM, which compiles the code that runs often.
        for _ in 0..world.scale.rounds.min(4) {
            case.run(0)?;
        }
        Ok(case)
    }

    fn run(&self, side: usize) -> Result<Sample, Failure> {
        let ((broker, settings), work, scale) = (&self.sides[side], self.work, self.world.scale);
        let (topic, limit) = (format!("perf-{:x}", random_u64()), 2 * scale.sample);
        let value = on_client_cpu(|| async {
            let mut admin = KafkaConnection::open(broker.address).await?;
            let partitions = match work {
                Work::Producers => 32,
                Work::Compressed(..) => 8,
                Work::Replay | Work::Consumers => 1,
            };
            admin.create_topic(&topic, partitions, settings).await?;
            let value = match work {
                Work::Producers => {
                    let before = seconds_of_process(broker.pid)?;
                    let done = run_kafka_producers(broker.address, &topic, batch_of(1)?, limit).await?;
                    (seconds_of_process(broker.pid)? - before) * 1e6 / done.latencies.count() as f64
                }
                Work::Compressed(codec, _) => {
                    let batch = compressed_batch(codec)?;
                    run_kafka_producers(broker.address, &topic, batch.clone(), limit).await?.per_second
                        * batch.len() as f64
                        / 1e6
                }
                Work::Replay => replay(broker, &topic, 2 * scale.bulk_bytes).await?,
                Work::Consumers => follow(broker.address, &topic, batch_of(10)?, limit).await?,
            };
            admin.delete_topic(&topic).await?;
            Ok(value)
        })?;
        Ok(Sample::of([(work.figure().0[side], value)]))
    }
}

/// Writes this many bytes, and reads them. Returns the broker's CPU time for the reads, in µs per MB.
async fn replay(broker: &Broker, topic: &str, bytes: usize) -> Result<f64, Failure> {
    let (mut client, batch) = (KafkaConnection::open(broker.address).await?, large_batch(256 << 10)?);
    let batches = bytes / batch.len();
    for _ in 0..batches {
        client.append(topic, &batch).await?;
    }
    let (before, mut offset, mut read) = (seconds_of_process(broker.pid)?, 0, 0);
    while read < batches * batch.len() {
        let (next, more) = client.read(topic, offset).await?;
        (offset, read) = (next, read + more);
    }
    Ok((seconds_of_process(broker.pid)? - before) * 1e12 / read as f64)
}

/// Lets the consumers follow one producer. Returns their total throughput, in MB/s.
async fn follow(
    address: SocketAddr,
    topic: &str,
    batch: Bytes,
    limit: std::time::Duration,
) -> Result<f64, Failure> {
    let (received, more) = (Rc::new(Cell::new(0)), Notify::new());
    let mut consumers = Vec::new();
    for _ in 0..CONSUMERS {
        let mut consumer = KafkaConnection::open(address).await?;
        let (topic, received, more) = (topic.to_owned(), Rc::clone(&received), more.clone());
        consumers.push(spawn(async move {
            let mut offset = 0;
            loop {
                match consumer.read(&topic, offset).await {
                    Ok((next, bytes)) => {
                        offset = next;
                        received.set(received.get() + bytes);
                    }
                    Err(failure) => break failure,
                }
                more.notify_all();
            }
        }));
    }
    let (mut producer, begun, mut sent) = (KafkaConnection::open(address).await?, now(), 0_usize);
    while begun.elapsed() < limit {
        if received.get() < sent.saturating_sub(AHEAD) * batch.len() * CONSUMERS {
            timeout(limit, more.notified()).await.ok();
        } else {
            producer.append(topic, &batch).await?;
            sent += 1;
        }
    }
    match consumers.into_iter().find(|consumer| consumer.is_finished()) {
        Some(failed) => Err(failed.await),
        None => Ok(received.get() as f64 / begun.elapsed().as_secs_f64() / 1e6),
    }
}

impl Case for AgainstKafka<'_> {
    fn rows(&self) -> Vec<Row> {
        vec![self.work.figure().1]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.run(0)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.run(1)
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}
