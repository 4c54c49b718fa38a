//! The operator of a cluster drains and empties nodes, and moves partitions, while brokers fail.

use std::time::Duration;

use ringlog_client::{Admin, ChangeCluster, Client};
use ringlog_reactor::{marks, now, sleep};

use crate::context::Context;
use crate::random::Rng;

/// The longest time between two changes.
const CHANGE_EVERY: Duration = Duration::from_secs(5);
/// After the last fault, the operator's last changes are made within this time.
const DONE_WITHIN: Duration = Duration::from_secs(60);
/// With this many replicas, records can still be committed while one broker is down.
const LEAST_REPLICAS: usize = 3;

/// Changes the cluster until the task is dropped. Many requests fail, which is expected.
pub async fn run(context: &Context, client: &Client, nodes: u32, mut rng: Rng) {
    loop {
        sleep(Duration::from_micros(rng.any_magnitude(10_000..CHANGE_EVERY.as_micros() as u64))).await;
        let Some(change) = draw(context, nodes, &mut rng) else { continue };
        marks::note(&format!("operator: {change:?}"));
        let changed = client.admin().change_cluster(change).await;
        marks::note(&format!("operator: {changed:?}"));
    }
}

fn draw(context: &Context, nodes: u32, rng: &mut Rng) -> Option<ChangeCluster> {
    let node = rng.within(1..u64::from(nodes) + 1) as u32;
    Some(match rng.within(0..8) {
        0 => ChangeCluster::Drain { node, on: true },
        1 => ChangeCluster::Drain { node, on: false },
        2 => ChangeCluster::Empty { node },
        3 => ChangeCluster::Balance,
        _ => {
            let topics = context.topics();
            let topic = topics.get(rng.within(0..topics.len().max(1) as u64) as usize)?;
            let mut to: Vec<u32> = (1..=nodes).collect();
            to.rotate_left(rng.within(0..u64::from(nodes)) as usize);
            let replicas = rng.within(2..LEAST_REPLICAS as u64 + 1) as usize;
            while to.len() > replicas {
                to.remove(rng.within(0..to.len() as u64) as usize);
            }
            let partition = rng.within(0..topic.partitions.into()) as u32;
            ChangeCluster::Reassign { topic: topic.made.name.clone(), partition, nodes: to }
        }
    })
}

/// Gives every partition enough replicas again. Returns false if that is not possible, although all brokers
/// run.
pub async fn finish(context: &Context, admin: &Admin, nodes: u32) -> bool {
    let until = now() + DONE_WITHIN;
    let drained = (1..=nodes).map(|node| ChangeCluster::Drain { node, on: false });
    let topics = context.topics();
    let partitions =
        topics.iter().flat_map(|topic| (0..topic.partitions).map(move |partition| (topic, partition)));
    let moved = partitions.map(|(topic, partition)| {
        let first = (0..LEAST_REPLICAS as u32).map(|place| 1 + (partition + place) % nodes);
        ChangeCluster::Reassign { topic: topic.made.name.clone(), partition, nodes: first.collect() }
    });
    for change in drained.chain(moved) {
        while let Err(error) = admin.change_cluster(change.clone()).await {
            marks::note(&format!("operator: {change:?}: {error}"));
            if now() > until {
                return false;
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
    true
}
