//! Goal 23: how much slower a broker is with `--io epoll`. This goal has no limit.

use ringlog_protocol::Ack;
use ringlog_reactor::Backend;

use super::acks::one_by_one;
use super::case::{Case, Limit, Row, Sample};
use super::world::World;
use crate::cpus::{Busy, on_client_cpu};
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{Pipeline, Until, large_batch};

/// The figures of io_uring, and of epoll.
const NAMES: [[&str; 4]; 2] = [
    [
        "io_uring, p50, µs",
        "io_uring, CPU µs per record",
        "io_uring, 64 in flight, acks/s",
        "io_uring, bulk, MB/s",
    ],
    ["epoll, p50, µs", "epoll, CPU µs per record", "epoll, 64 in flight, acks/s", "epoll, bulk, MB/s"],
];

pub struct EpollCase<'a> {
    world: &'a World,
    brokers: [Server; 2],
}

impl<'a> EpollCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let start = |backend| Server::with_backend(&world.fresh_folder(), world.wait, backend);
        Ok(EpollCase { world, brokers: [start(Backend::Uring)?, start(Backend::Epoll)?] })
    }

    fn run(&self, side: usize) -> Result<Sample, Failure> {
        let (broker, scale) = (&self.brokers[side], self.world.scale);
        let mut producer = one_by_one(broker, "records", Ack::Disk)?;
        let run = |producer: &mut Pipeline, until| on_client_cpu(|| async { producer.run(until) });
        let busy = Busy::begin(&[broker.pid()])?;
        let mut single = run(&mut producer, Until::Elapsed(scale.sample))?;
        let cpu = busy.seconds()? * 1e6 / single.latencies.count() as f64;
        producer.depth = 64;
        let many = run(&mut producer, Until::Elapsed(scale.sample))?;
        (producer.batch, producer.depth) = (large_batch(1 << 20)?, 8);
        let bulk = run(&mut producer, Until::Count(scale.bulk_bytes >> 21))?.per_second
            * producer.batch.len() as f64
            / 1e6;
        producer.connection.delete_topic("records")?;
        let values = [single.latencies.percentile_us(50.0), cpu, many.per_second, bulk];
        Ok(Sample::of([0, 1, 2, 3].map(|at| (NAMES[side][at], values[at]))))
    }
}

fn ratio<const AT: usize>(uring: &Sample, epoll: &Sample) -> f64 {
    epoll.get(NAMES[1][AT]) / uring.get(NAMES[0][AT])
}

impl Case for EpollCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let row = |what, ratio| Row { goal: 23, what, limit: Limit::None, ratio };
        vec![
            row("epoll / io_uring, ack disk, depth 1, p50", ratio::<0>),
            row("the same, CPU per record", ratio::<1>),
            row("the same, 64 in flight, acks/s", ratio::<2>),
            row("the same, 1 MiB batches, MB/s", ratio::<3>),
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.run(0)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.run(1)
    }

    fn needs_steady_disk(&self) -> bool {
        true
    }
}
