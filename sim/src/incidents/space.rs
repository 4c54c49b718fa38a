//! Brokers start on full disks. Only the metadata log says what they may remove, so they must start first.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{AdminError, Client, Producer, Record};
use ringlog_reactor::{marks, now, sleep, spawn, timeout};
use ringlog_reactor_sim::DiskFaults;

use crate::broker::Started;
use crate::machines::Scenario;
use crate::members::{Members, all_started, end};
use crate::plan::ROOMY_JOURNAL_FILE_BYTES;
use crate::random::Rng;
use crate::workloads::connect;

/// The topic whose deletion frees space on the full disk. It is not in the history.
const BALLAST: &str = "ballast";
/// A deleted topic is gone from a running broker's disk within this time.
const FREED_WITHIN: Duration = Duration::from_secs(60);

/// A broker ends, and other files take all free space. After its start, the files of a deleted topic must be
/// removed. With `is_full_early`, the disk is full before the end, so that the journals fill with records
/// that no segment has space for. In that case, all brokers may be affected.
pub async fn full_start(members: &Members, is_full_early: bool, rng: &mut Rng) -> Result<(), String> {
    let (node, _) = members.choose(rng);
    let is_alone = !is_full_early || rng.once_in(2);
    let full = if is_alone { vec![Rc::clone(&node)] } else { members.all().to_vec() };
    let client = connect(&node.context.addresses()).await;
    let partitions = members.all().len() as u32;
    let create = client.admin().create_topic(BALLAST).partitions(partitions);
    create.send().await.map_err(|error| error.to_string())?;
    let producer = client.producer(BALLAST).build().await.map_err(|error| error.to_string())?;
    write_ballast(&producer, partitions, rng.within(100..300) as u32).await;
    if is_full_early {
        full.iter().for_each(|node| take_free_space(node));
        write_ballast(&producer, partitions, 600).await;
    }
    for node in &full {
        // An orderly stop may fail on a full disk.
        let _ = end(node, rng).await;
        take_free_space(node);
    }
    let may_need_operator = node.plan.sizes.journal_file_bytes < ROOMY_JOURNAL_FILE_BYTES;
    let _operator = may_need_operator.then(|| spawn(free_space_when_asked(full.clone())));
    if is_alone {
        delete_ballast(&client).await?;
    }
    all_started(full.iter().map(|node| spawn(start_as_before(Rc::clone(node)))).collect()).await?;
    marks::reached("start on a full disk of a cluster");
    if !is_alone {
        delete_ballast(&client).await?;
    }
    let until = now() + FREED_WITHIN;
    for node in &full {
        while has_ballast(node) {
            if now() > until {
                return Err(format!("broker {} does not remove a deleted topic", node.node + 1));
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
    free_space(&full);
    Ok(())
}

/// Frees space as an operator would, when a broker logs that its metadata log has no space left.
async fn free_space_when_asked(full: Vec<Rc<Scenario>>) {
    let asked = || full[0].world.reached().get("operator asked to free space").copied();
    let before = asked();
    while asked() == before {
        sleep(Duration::from_secs(1)).await;
    }
    free_space(&full);
}

fn free_space(full: &[Rc<Scenario>]) {
    full.iter().for_each(|node| node.broker.host().disk().set_faults(DiskFaults::default()));
}

fn take_free_space(node: &Scenario) {
    node.broker.host().disk().set_faults(DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() });
}

/// Writes records to the ballast topic. Ends early if a record is not acknowledged soon.
async fn write_ballast(producer: &Producer, partitions: u32, records: u32) {
    for number in 0..records {
        let record = Record::new(vec![0; 1_500]).partition(number % partitions);
        let Ok(delivery) = producer.send(record).await else { return };
        if !matches!(timeout(Duration::from_secs(3), delivery).await, Ok(Ok(_))) {
            return;
        }
    }
}

/// Deletes the ballast topic. Repeats the request after an error, as an operator does.
async fn delete_ballast(client: &Client) -> Result<(), String> {
    let until = now() + FREED_WITHIN;
    loop {
        match client.admin().delete_topic(BALLAST).await {
            Ok(()) | Err(AdminError::UnknownTopic { .. }) => return Ok(()),
            Err(error) if now() > until => return Err(format!("a topic cannot be deleted: {error}")),
            Err(_) => sleep(Duration::from_secs(1)).await,
        }
    }
}

/// Starts a broker with as many shards as before. More shards would need space for more journals.
async fn start_as_before(node: Rc<Scenario>) -> Result<(), String> {
    node.set_name(true);
    match node.broker.start(node.broker.shards()).await {
        Started::Up => Ok(()),
        other => Err(format!("broker {} does not start on a full disk: {other:?}", node.node + 1)),
    }
}

fn has_ballast(node: &Scenario) -> bool {
    // A side file has the name of its topic too, and only an operator removes it.
    let folder = format!("/topics/{BALLAST}@");
    node.broker.host().disk().files().iter().any(|(path, _)| path.to_string_lossy().contains(&folder))
}
