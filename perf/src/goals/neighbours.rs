//! Goals 21 and 22: whether producers are slowed down by a reader of old records, or a scrape of a full node.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ringlog_protocol::Ack;
use ringlog_reactor::CoreConfig;

use super::acks::one_by_one;
use super::case::{Case, Limit, Row, Sample};
use super::full_node::make_idle_topics;
use super::world::World;
use crate::cpus::{CLIENT_CPU, on_client_cpu, on_core};
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{Connection, KafkaConnection, Pipeline, Until, large_batch};

const OLD: &str = "old";
/// The time that the reader spends on each byte. It limits the reader to 100 MB a second, like a consumer
/// that processes its records.
const BYTE_TAKES: Duration = Duration::from_nanos(10);
/// The time between two scrapes, which is much shorter than the usual 15 seconds.
const SCRAPE_EVERY: Duration = Duration::from_secs(1);

/// What runs beside the producer.
enum Neighbour {
    /// A reader of old records: its broker address, and the bytes of the log that are not in memory.
    Reader(SocketAddr, usize),
    Scraper(SocketAddr),
}

pub struct NeighbourCase<'a> {
    world: &'a World,
    neighbour: Neighbour,
    producer: Pipeline,
    _broker: Server,
}

const QUIET: &str = "p99 alone, µs";
const BESIDE_READER: &str = "p99 beside a reader of old records, µs";
const ALONE_IN_FULL: &str = "p99 in a full node, µs";
const SCRAPED: &str = "p99 during scrapes, µs";

impl<'a> NeighbourCase<'a> {
    pub fn with_reader(world: &'a World) -> Result<Self, Failure> {
        // With the default memory, all records would stay in memory.
        let memory = (128 << 20).to_string();
        let broker = Server::for_kafka_with(&world.fresh_folder(), world.wait, &["--memory", &memory])?;
        let mut filler =
            Pipeline { batch: large_batch(256 << 10)?, depth: 4, ..one_by_one(&broker, OLD, Ack::Disk)? };
        filler.run(Until::Count(2 * world.scale.bulk_bytes / filler.batch.len()))?;
        let neighbour = Neighbour::Reader(broker.for_kafka_clients()?, world.scale.bulk_bytes);
        Ok(NeighbourCase {
            world,
            neighbour,
            producer: one_by_one(&broker, "live", Ack::Disk)?,
            _broker: broker,
        })
    }

    pub fn with_scraper(world: &'a World) -> Result<Self, Failure> {
        let (broker, admin) = Server::with_admin_port(&world.fresh_folder(), world.wait)?;
        make_idle_topics(
            &mut Connection::open(broker.address)?,
            world.scale.idle_partitions + world.scale.partitions - 1,
        )?;
        let neighbour = Neighbour::Scraper(admin);
        Ok(NeighbourCase {
            world,
            neighbour,
            producer: one_by_one(&broker, "live", Ack::Disk)?,
            _broker: broker,
        })
    }

    fn p99(&mut self, with_neighbour: bool) -> Result<f64, Failure> {
        let (producer, neighbour, limit) = (&mut self.producer, &self.neighbour, 3 * self.world.scale.sample);
        let is_done = AtomicBool::new(!with_neighbour);
        std::thread::scope(|scope| {
            let beside = scope.spawn(|| neighbour.run(&is_done));
            let done = on_client_cpu(|| async { producer.run(Until::Elapsed(limit)) });
            is_done.store(true, Ordering::Relaxed);
            beside.join().map_err(|_| "a thread panicked")??;
            Ok(done?.latencies.percentile_us(99.0))
        })
    }
}

impl Neighbour {
    fn run(&self, is_done: &AtomicBool) -> Result<(), Failure> {
        let goes_on = || !is_done.load(Ordering::Relaxed);
        on_core(CoreConfig { cpu: Some(CLIENT_CPU), ..CoreConfig::default() }, || async {
            match *self {
                Neighbour::Reader(address, old_bytes) => {
                    let (mut reader, begun) = (KafkaConnection::open(address).await?, Instant::now());
                    let (mut offset, mut read) = (0, 0);
                    while goes_on() && read < old_bytes {
                        let (next, more) = reader.read(OLD, offset).await?;
                        (offset, read) = (next, read + more);
                        std::thread::sleep((BYTE_TAKES * read as u32).saturating_sub(begun.elapsed()));
                    }
                }
                Neighbour::Scraper(address) => {
                    let mut due = Instant::now();
                    while goes_on() {
                        if Instant::now() >= due {
                            due += SCRAPE_EVERY;
                            scrape(address)?;
                        }
                        std::thread::sleep(SCRAPE_EVERY / 20);
                    }
                }
            }
            Ok(())
        })
    }
}

fn scrape(address: SocketAddr) -> Result<(), Failure> {
    let (mut stream, mut page) = (TcpStream::connect(address)?, String::new());
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
    stream.read_to_string(&mut page)?;
    if page.contains("ringlog_core_up") { Ok(()) } else { Err(format!("a scrape has failed: {page}").into()) }
}

impl Case for NeighbourCase<'_> {
    fn rows(&self) -> Vec<Row> {
        vec![match self.neighbour {
            Neighbour::Reader(..) => Row {
                goal: 21,
                what: "ack disk, p99 beside a reader of old records / alone",
                limit: Limit::AtMost(1.5),
                ratio: |alone, beside| beside.get(BESIDE_READER) / alone.get(QUIET),
            },
            Neighbour::Scraper(_) => Row {
                goal: 22,
                what: "ack disk, p99 while 100,000 partitions are scraped / without",
                limit: Limit::AtMost(1.1),
                ratio: |alone, beside| beside.get(SCRAPED) / alone.get(ALONE_IN_FULL),
            },
        }]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        let name = if matches!(self.neighbour, Neighbour::Reader(..)) { QUIET } else { ALONE_IN_FULL };
        Ok(Sample::of([(name, self.p99(false)?)]))
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        let name = if matches!(self.neighbour, Neighbour::Reader(..)) { BESIDE_READER } else { SCRAPED };
        Ok(Sample::of([(name, self.p99(true)?)]))
    }

    fn needs_steady_disk(&self) -> bool {
        true
    }
}
