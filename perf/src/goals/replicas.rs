//! Goal 12: the latency of single records on several nodes.

use std::thread::sleep;
use std::time::Duration;

use ringlog_protocol::messages::{CreateTopic, CreateTopicReply, MetadataReply, MetadataRequest};
use ringlog_protocol::{Ack, Kind};

use super::acks::{echo_on_client_cpu, p50, producer_of};
use super::case::{Case, Limit, Row, Sample};
use super::world::World;
use crate::failure::Failure;
use crate::limits::chain::start_chain;
use crate::limits::echo::{E_SIZE, EchoClient};
use crate::process::Server;
use crate::wire::{Connection, Pipeline};

/// Measures single records, with one in flight, on two and on three of three nodes. All nodes share a core
/// and a disk, like the servers of the reference.
pub struct ReplicasCase<'a> {
    world: &'a World,
    /// The references: an echo server with one follower, and one with two.
    chains: [EchoClient; 2],
    producers: [Pipeline; 2],
    _servers: Vec<Server>,
}

impl<'a> ReplicasCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let nodes = Server::cluster(&world.fresh_folder(), world.wait)?;
        let producers = [producer(&nodes, "on-2", 2)?, producer(&nodes, "on-3", 3)?];
        let mut servers = nodes;
        let mut chain = |followers| {
            servers.extend(start_chain(&world.fresh_folder(), followers, world.wait)?);
            let leader = servers.last().expect("it was just started").address;
            EchoClient::connect(leader, E_SIZE, false)
        };
        let chains = [chain(1)?, chain(2)?];
        Ok(ReplicasCase { world, chains, producers, _servers: servers })
    }
}

/// Creates a topic with this many replicas, and connects to its leader.
pub fn producer(nodes: &[Server], name: &str, replicas: u32) -> Result<Pipeline, Failure> {
    let mut connection = Connection::open(nodes[0].address)?;

    let config = [("ack", "disk".to_owned()), ("replication.factor", replicas.to_string())];
    let config = config.map(|(key, value)| (key.to_owned(), value)).to_vec();
    let create = CreateTopic { name: name.to_owned(), partitions: 1, config };
    connection.ask::<_, CreateTopicReply>(Kind::CreateTopic, 0, &create)?;
    let known = MetadataRequest { topics: Some(vec![name.to_owned()]) };
    let (_, metadata) = connection.ask::<_, MetadataReply>(Kind::Metadata, 0, &known)?;
    let leader = metadata.topics[0].partitions[0].leader;
    // The leader accepts records only after it has applied the creation of the topic.
    sleep(Duration::from_millis(500));
    producer_of(nodes[leader as usize - 1].address, name, Ack::Disk)
}

impl Case for ReplicasCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let row = |what, ratio| Row { goal: 12, what, limit: Limit::AtMost(1.3), ratio };
        vec![
            row("ack disk, 2 replicas, 1 KiB, depth 1, p50 / bare rings", |rings, ours| {
                ours.get("2 replicas p50, µs") / rings.get("2 bare rings p50, µs")
            }),
            row("ack disk, 3 replicas, 1 KiB, depth 1, p50 / bare rings", |rings, ours| {
                ours.get("3 replicas p50, µs") / rings.get("3 bare rings p50, µs")
            }),
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        let operations = self.world.scale.operations;
        let [two, three] = &mut self.chains;
        Ok(Sample::of([
            ("2 bare rings p50, µs", echo_on_client_cpu(two, operations)?.percentile_us(50.0)),
            ("3 bare rings p50, µs", echo_on_client_cpu(three, operations)?.percentile_us(50.0)),
        ]))
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        let operations = self.world.scale.operations;
        let [two, three] = &mut self.producers;
        Ok(Sample::of([
            ("2 replicas p50, µs", p50(two, operations)?),
            ("3 replicas p50, µs", p50(three, operations)?),
        ]))
    }

    fn needs_steady_disk(&self) -> bool {
        true
    }
}
