//! Goals 16 and 28: what Kafka's protocol costs, compared with Ringlog's own, and what a batch for another
//! core costs.

use ringlog_protocol::messages::{MetadataReply, MetadataRequest};
use ringlog_protocol::{Ack, Kind};

use super::case::{Case, Limit, Row, Sample};
use super::turns::{CPU, P50, Turns};
use super::world::World;
use crate::failure::Failure;
use crate::process::Server;
use crate::wire::{Connection, KafkaPipeline, Pipeline, Until, batch_of};

/// The most requests of a Kafka client that the broker works on at a time.
const IN_FLIGHT: usize = 64;

/// Sends the same batches to the same broker, at `memory`, so that the disk does not hide the difference.
pub struct FramesCase<'a> {
    world: &'a World,
    broker: Server,
    own: Pipeline,
    kafka: KafkaPipeline,
    turns: Turns,
}

impl<'a> FramesCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let broker = Server::for_kafka(&world.fresh_folder(), world.wait)?;
        let mut connection = Connection::open(broker.address)?;
        connection.create_topic("own", 1, Ack::Memory)?;
        connection.create_topic("kafka", 1, Ack::Memory)?;
        let (handles, batch) = (vec![connection.open_partition("own", 0)?], batch_of(1)?);
        let mut own = Pipeline { connection, handles, batch, ack: Ack::Memory, depth: IN_FLIGHT };
        let mut kafka =
            KafkaPipeline::connect(broker.for_kafka_clients()?, "kafka", batch_of(1)?, IN_FLIGHT)?;
        own.run(Until::Count(2_000))?;
        kafka.run(Until::Count(2_000))?;
        Ok(FramesCase { world, broker, own, kafka, turns: Turns::default() })
    }

    fn sample_of(&mut self, side: usize) -> Result<Sample, Failure> {
        let send = |side, until| if side == 0 { self.own.run(until) } else { self.kafka.run(until) };
        self.turns.sample(side, &self.broker, self.world.scale.sample, send)
    }
}

impl Case for FramesCase<'_> {
    fn rows(&self) -> Vec<Row> {
        vec![
            Row {
                goal: 16,
                what: "Kafka's protocol / our own, 64 in flight, memory, CPU per record",
                limit: Limit::AtMost(1.25),
                ratio: |own, kafka| kafka.get(CPU) / own.get(CPU),
            },
            Row {
                goal: 16,
                what: "the same, p50",
                limit: Limit::AtMost(1.15),
                ratio: |own, kafka| kafka.get(P50) / own.get(P50),
            },
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.sample_of(0)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.sample_of(1)
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}

/// Two connections send to the same partition. Connections are assigned to cores in turn, so only one of them
/// is on the partition's core.
pub struct OtherCoreCase<'a> {
    world: &'a World,
    broker: Server,
    /// The producer on the partition's core, and the producer on the other core.
    producers: [KafkaPipeline; 2],
    turns: Turns,
}

impl<'a> OtherCoreCase<'a> {
    pub fn start(world: &'a World) -> Result<Self, Failure> {
        let broker = Server::for_kafka_with(&world.fresh_folder(), world.wait, &["--cores", "2"])?;
        let mut connection = Connection::open(broker.address)?;
        connection.create_topic("kafka", 1, Ack::Memory)?;
        let (_, metadata): (_, MetadataReply) =
            connection.ask(Kind::Metadata, 0, &MetadataRequest { topics: None })?;
        let connect = || {
            let mut kafka =
                KafkaPipeline::connect(broker.for_kafka_clients()?, "kafka", batch_of(1)?, IN_FLIGHT)?;
            kafka.run(Until::Count(2_000)).map(|_| kafka)
        };
        let mut producers = [connect()?, connect()?];
        producers.rotate_left(metadata.topics[0].partitions[0].shard as usize);
        Ok(OtherCoreCase { world, broker, producers, turns: Turns::default() })
    }

    fn sample_of(&mut self, side: usize) -> Result<Sample, Failure> {
        let send = |side: usize, until| self.producers[side].run(until);
        self.turns.sample(side, &self.broker, self.world.scale.sample, send)
    }
}

impl Case for OtherCoreCase<'_> {
    fn rows(&self) -> Vec<Row> {
        let what = "a Kafka batch for another core / for the own one, CPU";
        vec![Row {
            goal: 28,
            what,
            limit: Limit::AtMost(1.5),
            ratio: |own, other| other.get(CPU) / own.get(CPU),
        }]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        self.sample_of(0)
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        self.sample_of(1)
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}
