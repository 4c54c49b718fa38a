//! A broker gets a copy of its disk that was taken while it ran, and leads while the only other replica with
//! the newest records is offline. No broker can know that these records are missing. When that replica comes
//! back, they must not vanish: each is in the log, in a replica that refuses to follow, or in a side file.
//!
//! Offsets are used twice here, which every checker of the history forbids. So this incident comes after the
//! final checks, and uses a topic that is not in the history.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Client, PartitionReplicas, Position, Producer, Record};
use ringlog_reactor::{fs, marks, sleep, spawn, timeout};
use ringlog_storage::format::side_file::{SideFileReader, SideItem};
use ringlog_storage::is_side_file;

use super::disks::copy_while_running;
use crate::machines::Scenario;
use crate::members::{Members, end};
use crate::random::Rng;
use crate::workloads::connect;

const TOPIC: &str = "restored";
/// The separator stands before and after the 16 digits of a value, so that one pass over a file finds all
/// values.
const SEPARATOR: char = '#';
/// In this time, running brokers elect leaders, and compare and cut their logs.
const SETTLED_WITHIN: Duration = Duration::from_secs(15);

/// Runs the incident. Afterwards, the cluster need not be healthy.
pub async fn restored_leader(members: &Members, rng: &mut Rng) -> Result<(), String> {
    let client = connect(&members.all()[0].context.addresses()).await;
    client.admin().create_topic(TOPIC).partitions(1).send().await.map_err(|error| error.to_string())?;
    let producer = client.producer(TOPIC).build().await.map_err(|error| error.to_string())?;
    let mut acked = Vec::new();
    send_some(&producer, &mut acked, rng).await?;
    let mut replicas = partition(&client).await.ok_or("the topic is not described")?.replicas;
    if rng.once_in(2) {
        replicas.rotate_left(rng.within(0..3) as usize);
    }
    let broker = |number: &u32| members.all().iter().find(|node| node.node + 1 == *number);
    let [restored, newest, behind] = replicas.iter().filter_map(broker).collect::<Vec<_>>()[..] else {
        return Err(format!("the topic has the replicas {replicas:?}"));
    };
    let copy = copy_while_running(restored, rng).await;
    end(behind, rng).await?;
    send_some(&producer, &mut acked, rng).await?;
    for node in if rng.once_in(2) { [restored, newest] } else { [newest, restored] } {
        end(node, rng).await?;
    }
    restored.broker.host().replace_disk(copy);
    // A broker's start may wait for another broker, or be refused.
    let _starts = [restored, behind].map(|node| start_later(node, rng));
    sleep(SETTLED_WITHIN).await;
    if rng.once_in(2) {
        let _ = timeout(SETTLED_WITHIN, send_some(&producer, &mut acked, rng)).await;
    }
    let _start = start_later(newest, rng);
    sleep(2 * SETTLED_WITHIN).await;
    find_all(members, &client, acked).await
}

fn start_later(node: &Rc<Scenario>, rng: &mut Rng) -> impl Sized + use<> {
    let (node, shards) = (Rc::clone(node), rng.within(1..5) as usize);
    node.set_name(true);
    spawn(async move { node.broker.start(shards).await })
}

/// Sends records with unique values, and adds the acknowledged values to `acked`.
async fn send_some(producer: &Producer, acked: &mut Vec<String>, rng: &mut Rng) -> Result<(), String> {
    for _ in 0..rng.any_magnitude(1..100) {
        let value = format!("{SEPARATOR}{:016x}{SEPARATOR}", rng.next());
        let delivery = producer.send(Record::new(value.clone())).await.map_err(|error| error.to_string())?;
        delivery.await.map_err(|error| error.to_string())?;
        acked.push(value);
    }
    Ok(())
}

async fn partition(client: &Client) -> Option<PartitionReplicas> {
    client.admin().cluster(Some(TOPIC)).await.ok()?.partitions.pop()
}

async fn find_all(members: &Members, client: &Client, mut missing: Vec<String>) -> Result<(), String> {
    if let Ok(mut consumer) = client.consumer(TOPIC).from(Position::Begin).build().await {
        while let Ok(Some(Ok(record))) = timeout(SETTLED_WITHIN, consumer.next()).await {
            missing.retain(|value| record.value.as_deref() != Some(value.as_bytes()));
        }
    }
    if !missing.is_empty() {
        marks::reached("log without acknowledged records after a restored copy");
    }
    let in_sync = partition(client).await.map(|known| known.in_sync).unwrap_or_default();
    for node in members.all() {
        // A replica that follows may still have records that it has cut, in files that it will use again.
        for kept in read_disk(node, !in_sync.contains(&(node.node + 1))).await {
            for value in kept.split(|byte| *byte == SEPARATOR as u8).filter(|part| part.len() == 16) {
                missing.retain(|missing| missing.trim_matches(SEPARATOR).as_bytes() != value);
            }
        }
    }
    match missing.first() {
        None => Ok(()),
        Some(first) => Err(format!(
            "{} acknowledged records are in no log and in no side file, first `{first}`",
            missing.len()
        )),
    }
}

/// The batches in the side files of a broker. With `all_files`, also its journals and its segments of the
/// topic.
async fn read_disk(node: &Scenario, all_files: bool) -> Vec<Vec<u8>> {
    let disk = node.broker.host().disk().copy();
    let files = disk.files();
    let reader = node.world.host(&format!("reader-{}", node.node), node.address(99), disk);
    let found = Rc::new(RefCell::new(Vec::new()));
    let kept = Rc::clone(&found);
    reader.start(async move || {
        for (path, _) in files {
            let name = path.to_string_lossy();
            if is_side_file(&name) {
                let bytes = fs::read(&path).await.expect("the disk has no faults");
                let mut file = SideFileReader::new(&bytes[..]).expect("memory can be read");
                while let Ok(Some(SideItem::Batch(_, _, batch))) = file.read() {
                    kept.borrow_mut().push(batch.to_vec());
                }
            } else if all_files && (name.contains(TOPIC) || name.contains("/journal-")) {
                let bytes = fs::read(&path).await.expect("the disk has no faults");
                kept.borrow_mut().push(bytes.to_vec());
            }
        }
    });
    reader.ended().await;
    found.take()
}
