//! `ringlog cluster moves`: the progress of the moving partitions, and the estimated time left.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::thread::sleep;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use ringlog_client::{Admin, ClusterOperation, PartitionMove, ReplicaState, block_on};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::units::size;
use serde::Serialize;

use super::moving::names;
use crate::failure::Failure;
use crate::output::{Output, column_width, counted};

/// The time between the two samples that give the rate.
const MEASURED_FOR: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Progress {
    balancing: bool,
    leaving: Vec<Leaving>,
    moves: Vec<Move>,
    /// How fast the bytes that are left have shrunk.
    bytes_per_second: u64,
    seconds_left: Option<u64>,
    settings: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct Leaving {
    node: u32,
    obstacle: Option<String>,
}

#[derive(Serialize)]
struct Move {
    topic: String,
    partition: u32,
    adding: Vec<u32>,
    removing: Vec<u32>,
    /// The bytes of all new replicas together. `None`: the partition's leader has not answered.
    bytes: Option<u64>,
    bytes_left: Option<u64>,
    obstacle: Option<String>,
}

/// The states of the replicas, by node, topic and partition.
type Replicas = BTreeMap<(u32, u64, u32), ReplicaState>;

/// Shows the moves.
pub fn show(admin: &Admin, json: bool) -> Result<(), Failure> {
    let operation = block_on(admin.operation())?;
    let (mut moves, mut bytes_per_second) = (look(admin, &operation.moves), 0);
    if !moves.is_empty() {
        let began = Instant::now();
        sleep(MEASURED_FOR);
        let earlier = std::mem::replace(&mut moves, look(admin, &operation.moves));
        let gained = |(then, now): (&Move, &Move)| Some(then.bytes_left? as f64 - now.bytes_left? as f64);
        let gained: f64 = earlier.iter().zip(&moves).filter_map(gained).sum();
        bytes_per_second = (gained / began.elapsed().as_secs_f64()) as u64;
    }
    let ClusterOperation { is_balancing: balancing, leaving, settings, .. } = operation;
    let leaving = leaving.into_iter().map(|(node, obstacle)| Leaving { node, obstacle }).collect();
    let left: Option<u64> = moves.iter().map(|one| one.bytes_left.filter(|_| one.obstacle.is_none())).sum();
    let seconds_left = left.and_then(|left| left.checked_div(bytes_per_second));
    let progress = Progress { balancing, leaving, moves, bytes_per_second, seconds_left, settings };
    match json {
        true => Output::open()?.write_json(&progress),
        false => Output::open()?.print(|out| write(&progress, out)),
    }
}

/// Shows the moves that a balance would make.
pub fn show_plan(admin: &Admin) -> Result<(), Failure> {
    let (copies, others): (Vec<_>, Vec<_>) =
        block_on(admin.plan_balance())?.into_iter().partition(|one| !one.adding.is_empty());
    let moves = look(admin, &copies);
    Output::open()?.print(|out| {
        if !moves.is_empty() {
            write_table(&moves, out)?;
        }
        let (count, bytes) =
            (counted(moves.len(), "partition"), size(moves.iter().filter_map(|one| one.bytes).sum()));
        writeln!(
            out,
            "a balance would move {count} with {bytes}, and give {} more another leader",
            others.len()
        )
    })
}

/// Asks the leaders and the new nodes for their replicas. A node that does not answer has copied nothing.
fn look(admin: &Admin, moves: &[PartitionMove]) -> Vec<Move> {
    let nodes_of = |one: &PartitionMove| {
        let adding = one.adding.iter().filter(|_| one.obstacle.is_none());
        Vec::from_iter(one.leader.iter().chain(adding).map(|node| (*node, one.topic_id)))
    };
    let ask = async |(node, topic)| {
        let found = admin.replicas(node, topic).await.unwrap_or_default();
        found.into_iter().map(move |replica| ((node, topic, replica.partition), replica))
    };
    let asked = moves.iter().flat_map(nodes_of).collect_cold::<BTreeSet<_>>().into_iter().map(ask);
    let replicas: Replicas = block_on(join_all(asked)).into_iter().flatten().collect_cold();
    let measure = |one: &PartitionMove| {
        let on = |node: &u32| replicas.get(&(*node, one.topic_id, one.partition));
        let whole = one.leader.as_ref().and_then(on);
        let lacks = |whole, node| lacking_bytes(whole, on(node).map_or(0, |copy| copy.end_offset));
        Move {
            topic: one.topic.clone(),
            partition: one.partition,
            adding: one.adding.clone(),
            removing: one.removing.clone(),
            bytes: whole.map(|whole| whole.bytes * one.adding.len() as u64),
            bytes_left: whole.map(|whole| one.adding.iter().map(|node| lacks(whole, node)).sum()),
            obstacle: one.obstacle.clone(),
        }
    };
    moves.iter().map(measure).collect()
}

/// The bytes that a copy with this end offset lacks, estimated from the mean size of the records.
fn lacking_bytes(whole: &ReplicaState, end: i64) -> u64 {
    let offsets = whole.end_offset - whole.start_offset;
    (whole.bytes as f64 * (whole.end_offset - end).clamp(0, offsets) as f64 / offsets.max(1) as f64) as u64
}

fn write(progress: &Progress, out: &mut impl Write) -> io::Result<()> {
    let Progress { moves, bytes_per_second, .. } = progress;
    if moves.is_empty() {
        writeln!(out, "no partition moves")?;
    } else {
        write_table(moves, out)?;
        let left = moves
            .iter()
            .map(|one| one.bytes_left)
            .sum::<Option<u64>>()
            .map_or("an unknown size".to_owned(), size);
        let speed = match (bytes_per_second, progress.seconds_left) {
            (0, _) => "no batch has arrived in two seconds".to_owned(),
            (rate, None) => format!("{}/s", size(*rate)),
            (rate, Some(seconds @ ..120)) => format!("{}/s, about {} s more", size(*rate), seconds.max(1)),
            (rate, Some(seconds)) => format!("{}/s, about {} min more", size(*rate), seconds / 60),
        };
        writeln!(out, "{} with {left} left; {speed}", counted(moves.len(), "move"))?;
    }
    for Leaving { node, obstacle } in &progress.leaving {
        writeln!(
            out,
            "node {node} is being emptied{}",
            obstacle.as_ref().map_or(String::new(), |why| format!(", but {why}"))
        )?;
    }
    if progress.balancing {
        writeln!(out, "the cluster is being balanced")?;
    }
    super::settings::write_limits(&progress.settings, out)
}

fn write_table(moves: &[Move], out: &mut impl Write) -> io::Result<()> {
    let width = column_width("TOPIC", moves.iter().map(|one| one.topic.as_str()));
    writeln!(
        out,
        "{:width$}  PARTITION  FROM        TO                SIZE        LEFT  WAITS BECAUSE",
        "TOPIC"
    )?;
    for Move { topic, partition, adding, removing, bytes, bytes_left, obstacle } in moves {
        let [from, to] =
            [removing, adding].map(|nodes| if nodes.is_empty() { "-".to_owned() } else { names(nodes) });
        let [bytes, left] = [bytes, bytes_left].map(|bytes| bytes.map_or("unknown".to_owned(), size));
        let obstacle = obstacle.as_deref().unwrap_or("-");
        writeln!(
            out,
            "{topic:width$}  {partition:9}  {from:10}  {to:10}  {bytes:>10}  {left:>10}  {obstacle}"
        )?;
    }
    Ok(())
}
