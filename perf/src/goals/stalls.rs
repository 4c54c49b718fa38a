//! Goal 29: the slowest acknowledgement while one of three replicas is stopped by SIGSTOP.

use std::time::Duration;

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{DescribeCluster, DescribeClusterReply};
use rustix::process::Signal;

use super::case::{Case, Limit, Row, Sample};
use super::replicas::producer;
use super::world::World;
use crate::cpus::on_client_cpu;
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::Until;

const SLOWEST: &str = "slowest ack, µs";
/// How long the replica is stopped. It is shorter than the time after which a node is fenced.
const STALL: Duration = Duration::from_millis(500);

pub struct StallCase<'a> {
    world: &'a World,
    nodes: Vec<Server>,
    topics: u32,
}

impl<'a> StallCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        Ok(StallCase { world, nodes: Server::cluster(&world.fresh_folder(), world.wait)?, topics: 0 })
    }

    /// Each sample has a new topic, because a follower stays out of the in-sync set for longer after each
    /// stall.
    fn slowest(&mut self, stalls: bool) -> Result<Sample, Failure> {
        self.topics += 1;
        let topic = format!("stalled-{}", self.topics);
        let mut producer = producer(&self.nodes, &topic, 3)?;
        let describe = DescribeCluster { topic: Some(topic) };
        let (_, cluster): (_, DescribeClusterReply) =
            producer.connection.ask(Kind::DescribeCluster, 0, &describe)?;
        let leaders = [cluster.controller, cluster.partitions[0].leader];
        let follower =
            (1..).zip(&self.nodes).find(|(node, _)| !leaders.contains(node)).ok_or("too few nodes")?.1;
        let mut run = |until| on_client_cpu(|| async { producer.run(until) });
        run(Until::Count(self.world.scale.operations))?;
        if stalls {
            follower.signal(Signal::STOP)?;
        }
        let done = std::thread::scope(|scope| {
            let going_on = scope.spawn(|| {
                std::thread::sleep(STALL);
                follower.signal(Signal::CONT)
            });
            let done = run(Until::Elapsed(STALL + self.world.scale.sample));
            going_on.join().map_err(|_| "a thread panicked")?.and(done)
        });
        Ok(Sample::of([(SLOWEST, done?.latencies.percentile_us(100.0))]))
    }
}

impl Case for StallCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let what = "one of three replicas stalls: slowest ack, ms";
        vec![Row {
            goal: 29,
            what,
            limit: Limit::AtMost(30.0),
            ratio: |_, stalled| stalled.get(SLOWEST) / 1e3,
        }]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.slowest(false)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.slowest(true)
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}
