//! Goal 24: the CPU time of a record through a consumer group, compared with a consumer without a group.

use std::future::Future;

use ringlog_client::{Ack, Client, Position, Record, block_on};
use rustix::time::{ClockId, clock_gettime};

use super::case::{Case, Limit, Row, Sample};
use super::world::World;
use crate::failure::Failure;
use crate::process::Server;

const TOPIC: &str = "records";
const PARTITIONS: u32 = 16;
/// Records are small, because a group has a cost per record, which the copying of large records would hide.
const VALUE: &[u8] = &[7; 100];

const PLAIN: &str = "consumer, the client's CPU ns per record";
const GROUP: &str = "member of a group, CPU ns per record";
const MARKED: &str = "the same with manual marks";

/// Both sides read the same records from the beginning, one at a time, with the client's default settings.
pub struct GroupCase {
    client: Client,
    records: usize,
    groups: u32,
    _broker: Server,
}

impl GroupCase {
    pub fn start(world: &World) -> Result<Self, Failure> {
        let broker = world.broker()?;
        let records = world.scale.bulk_bytes / 256;
        let client = block_on(async {
            let client = Client::connect([broker.address.to_string()]).await?;
            client.admin().create_topic(TOPIC).partitions(PARTITIONS).send().await?;
            let producer = client.producer(TOPIC).ack(Ack::Memory).build().await?;
            for _ in 0..records {
                producer.send(Record::new(VALUE)).await?;
            }
            producer.flush_checked().await?;
            Ok::<_, Failure>(client)
        })?;
        Ok(GroupCase { client, records, groups: 0, _broker: broker })
    }

    /// The CPU time of this process, which includes the client's thread, in nanoseconds for each record.
    fn cpu_of(&self, reading: impl Future<Output = Result<(), Failure>>) -> Result<f64, Failure> {
        let before = clock_gettime(ClockId::ProcessCPUTime);
        block_on(reading)?;
        let spent = clock_gettime(ClockId::ProcessCPUTime) - before;
        Ok((spent.tv_sec as f64 * 1e9 + spent.tv_nsec as f64) / self.records as f64)
    }

    /// Measures the CPU time per record in a new group, including joining, the commits and leaving.
    fn through_new_group(&mut self, has_marks: bool) -> Result<f64, Failure> {
        self.groups += 1;
        let builder = self.client.consumer_group(&format!("group-{}", self.groups)).topics([TOPIC]);
        self.cpu_of(async {
            let mut member = if has_marks { builder.manual_marks() } else { builder }.build().await?;
            let committer = member.committer();
            for _ in 0..self.records {
                let record = member.next().await?;
                if has_marks {
                    committer.mark(&record);
                }
            }
            Ok(member.close().await?)
        })
    }
}

impl Case for GroupCase {
    fn rows(&self) -> Vec<Row> {
        vec![
            Row {
                goal: 24,
                what: "the client's CPU per record, in a group / without",
                limit: Limit::AtMost(1.2),
                ratio: |plain, group| group.get(GROUP) / plain.get(PLAIN),
            },
            Row {
                goal: 24,
                what: "the same with manual marks",
                limit: Limit::None,
                ratio: |plain, group| group.get(MARKED) / plain.get(PLAIN),
            },
        ]
    }

    fn reference(&mut self) -> Result<Sample, Failure> {
        let cpu = self.cpu_of(async {
            let mut consumer = self.client.consumer(TOPIC).from(Position::Begin).build().await?;
            for _ in 0..self.records {
                consumer.next().await.ok_or("the consumer has ended")??;
            }
            Ok(())
        })?;
        Ok(Sample::of([(PLAIN, cpu)]))
    }

    fn subject(&mut self) -> Result<Sample, Failure> {
        Ok(Sample::of([(GROUP, self.through_new_group(false)?), (MARKED, self.through_new_group(true)?)]))
    }

    fn needs_steady_disk(&self) -> bool {
        false
    }
}
