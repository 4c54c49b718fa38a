//! Consumers and groups of the bundled client, as services use them. This file has the set-up.

mod cancelled;
mod commits;
mod messages;
mod other_suites;
mod plain;
mod rebalances;
mod subscriptions;

use std::collections::BTreeMap;

use futures_util::{FutureExt, StreamExt};
use ringlog_client::{
    AdminError, ConsumerEvent, ErrorCode, GroupBuilder, GroupConsumer, PartitionError, Position, Record,
    TopicPartition,
};

use super::{
    Client, ConsumedRecord, Duration, Prepare, SimNode, Simulation, Test, now, sleep, spawn, timeout,
};

const ORDERS: &str = "orders";
/// If no record comes for this long, there is none.
const SILENCE: Duration = Duration::from_secs(5);

/// A node with the topic `orders`, and a client.
struct Shop {
    node: SimNode,
    client: Client,
}

/// The test must pass. With the feature `mutants`, it must also fail with each of these.
#[cfg_attr(not(feature = "mutants"), expect(unused_variables))]
fn run(partitions: u32, mutants: &[&'static str], test: impl AsyncFn(&Shop)) {
    run_prepared(&|_| (), partitions, &test);
    #[cfg(feature = "mutants")]
    mutants
        .iter()
        .for_each(|mutant| super::assert_found(mutant, |plant| run_prepared(plant, partitions, &test)));
}

fn run_prepared(prepare: Prepare<'_>, partitions: u32, test: &dyn Test<Shop>) {
    let simulation = Simulation::new(0);
    prepare(&simulation);
    let whole = async {
        let node = SimNode::start(2).await;
        let shop = Shop { client: node.client().await, node };
        shop.create(ORDERS, partitions).await;
        test.run(&shop).await;
    };
    simulation.run(timeout(Duration::from_secs(600), whole)).expect("it ends");
}

impl Shop {
    async fn create(&self, topic: &str, partitions: u32) {
        self.client.admin().create_topic(topic).partitions(partitions).send().await.unwrap();
    }

    /// Appends one batch with this many records to each of these partitions.
    async fn send_to(&self, topic: &str, partitions: impl IntoIterator<Item = u32>, count: usize) {
        let producer = self.client.producer(topic).linger(Duration::from_secs(1)).build().await.unwrap();
        for partition in partitions {
            for _ in 0..count {
                producer.send(Record::new("x").partition(partition)).await.unwrap();
            }
        }
        producer.close(SILENCE).await.unwrap();
    }

    async fn send(&self, partitions: impl IntoIterator<Item = u32>, count: usize) {
        self.send_to(ORDERS, partitions, count).await;
    }

    fn group(&self) -> GroupBuilder {
        self.client.consumer_group("billing").topics([ORDERS])
    }

    /// The offsets of the group, in the order of the partitions.
    async fn committed(&self) -> Vec<i64> {
        self.client.admin().group("billing").await.unwrap().offsets.into_values().collect()
    }
}

fn orders(partitions: impl IntoIterator<Item = u32>) -> Vec<TopicPartition> {
    partitions.into_iter().map(|partition| TopicPartition::new(ORDERS, partition)).collect()
}

/// The offsets of all records until there is silence, by partition.
async fn drain<E: std::fmt::Debug>(
    records: &mut (impl futures_util::Stream<Item = Result<ConsumedRecord, E>> + Unpin),
) -> BTreeMap<u32, Vec<i64>> {
    let mut read: BTreeMap<u32, Vec<i64>> = BTreeMap::new();
    while let Ok(Some(record)) = timeout(SILENCE, records.next()).await {
        let record = record.unwrap();
        read.entry(record.partition).or_default().push(record.offset);
    }
    read
}

/// The same offsets in each of these partitions.
fn each(partitions: impl IntoIterator<Item = u32>, offsets: std::ops::Range<i64>) -> BTreeMap<u32, Vec<i64>> {
    partitions.into_iter().map(|partition| (partition, offsets.clone().collect())).collect()
}

async fn take(member: &mut GroupConsumer, count: usize) -> Vec<ConsumedRecord> {
    member.take(count).map(Result::unwrap).collect().await
}

fn has_code(error: &AdminError, code: ErrorCode) -> bool {
    matches!(error, AdminError::Refused(refusal) if refusal.code == code)
}
