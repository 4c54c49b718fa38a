//! Goal 19: what TLS costs, at both ends together.

use ringlog_credentials::Authority;
use ringlog_protocol::Ack;

use super::case::{Case, Limit, Row, Sample};
use super::world::World;
use crate::cpus::{Busy, on_client_cpu};
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{Connection, Pipeline, TlsClient, Until, batch_of, large_batch};

const CPU: &str = "one at a time, CPU µs per record";
const BULK: &str = "1 MiB batches, MB/s";
const LARGE: usize = 1 << 20;

/// Sends the same batches to the same broker, at `memory`, so that the disk does not hide the difference.
pub struct TlsCase<'a> {
    world: &'a World,
    broker: Server,
    authority: Authority,
}

impl<'a> TlsCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let (authority, certificate) = (Authority::new("perf"), world.fresh_folder().with_extension("pem"));
        std::fs::write(&certificate, authority.issue("broker", &["127.0.0.1"]))?;
        let broker = Server::with_tls(&world.fresh_folder(), world.wait, &certificate)?;
        Ok(TlsCase { world, broker, authority })
    }

    fn run(&self, mut connection: Connection) -> Result<Sample, Failure> {
        let scale = self.world.scale;
        connection.create_topic("records", 1, Ack::Memory)?;
        let handles = vec![connection.open_partition("records", 0)?];
        let mut producer = Pipeline { connection, handles, batch: batch_of(1)?, ack: Ack::Memory, depth: 1 };
        let busy = Busy::begin(&[self.broker.pid()])?;
        let single = on_client_cpu(|| async { producer.run(Until::Elapsed(scale.sample)) })?;
        let cpu = busy.seconds()? * 1e6 / single.latencies.count() as f64;
        (producer.batch, producer.depth) = (large_batch(LARGE)?, 8);
        let bulk = on_client_cpu(|| async { producer.run(Until::Count(scale.memory_bytes / LARGE)) })?;
        producer.connection.delete_topic("records")?;
        Ok(Sample::of([(CPU, cpu), (BULK, bulk.per_second * producer.batch.len() as f64 / 1e6)]))
    }
}

impl Case for TlsCase<'_> {
    fn rows(&self) -> Vec<Row> {
        vec![
            Row {
                goal: 19,
                what: "TLS / plain, memory, CPU per record of 1 KiB",
                limit: Limit::AtMost(1.6),
                ratio: |plain, tls| tls.get(CPU) / plain.get(CPU),
            },
            Row {
                goal: 19,
                what: "TLS / plain, memory, 1 MiB batches, MB/s",
                limit: Limit::AtLeast(0.4),
                ratio: |plain, tls| tls.get(BULK) / plain.get(BULK),
            },
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.run(Connection::open(self.broker.address)?)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.run(Connection::open_tls(self.broker.address, &TlsClient::new(&self.authority.pem(), None)?)?)
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}
