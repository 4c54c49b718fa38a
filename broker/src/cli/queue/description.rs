//! The part of `ringlog group` that is about queues.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use ringlog_client::{Admin, AdminError, ErrorCode, QueuePartition, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{units, wall_clock_ms};
use serde::Serialize;

use crate::cli::failure::Failure;
use crate::cli::output::{Output, counted};

#[derive(Serialize)]
struct Description<'a> {
    name: &'a str,
    state: &'static str,
    workers: u32,
    /// Empty if the user may not see them.
    settings: BTreeMap<String, String>,
    partitions: Vec<Line<'a>>,
}

#[derive(Serialize)]
struct Line<'a> {
    topic: &'a str,
    partition: u32,
    start: i64,
    ready: u64,
    out: u64,
    delayed: u64,
    lag: u64,
    oldest_ms: Option<i64>,
    dead: u64,
    lost: u64,
    trouble: Option<&'a str>,
}

/// What the list of groups shows as the state of a queue.
pub const STATE: &str = "Queue";

fn has_code(error: &AdminError, code: ErrorCode) -> bool {
    matches!(error, AdminError::Refused(refusal) if refusal.code == code)
}

/// The groups with queues or settings. A broker of an earlier release has none.
pub fn names(admin: &Admin) -> Result<Vec<String>, AdminError> {
    match block_on(admin.queues()) {
        Err(error) if has_code(&error, ErrorCode::UnsupportedVersion) => Ok(Vec::new()),
        names => names,
    }
}

/// Prints the queues of a group, and its settings.
pub fn show(admin: &Admin, name: &str, json: bool) -> Result<(), Failure> {
    let all = block_on(admin.queue(name))?;
    let settings = match block_on(admin.queue_settings(name)) {
        Err(error) if has_code(&error, ErrorCode::NOT_AUTHORIZED) => Vec::new(),
        settings => settings?,
    };
    // A worker is in each partition of its topic.
    let mut by_topic: BTreeMap<&str, u32> = BTreeMap::new();
    for one in &all {
        let workers = by_topic.entry(&one.topic).or_default();
        *workers = one.workers.max(*workers);
    }
    let (workers, settings) = (by_topic.values().sum(), settings.into_iter().collect());
    let found =
        Description { name, state: STATE, workers, settings, partitions: all.iter().map(line).collect() };
    let mut output = Output::open()?;
    if json { output.write_json(&found) } else { write(&found, &mut output) }
}

fn line(one: &QueuePartition) -> Line<'_> {
    let &QueuePartition { partition, start, lag, out, delayed, dead, lost, oldest_ms, .. } = one;
    let (ready, trouble) = (lag.saturating_sub(out + delayed), one.trouble.as_deref());
    Line { topic: &one.topic, partition, start, ready, out, delayed, lag, oldest_ms, dead, lost, trouble }
}

fn write(found: &Description<'_>, output: &mut Output) -> Result<(), Failure> {
    let workers = counted(found.workers as usize, "worker");
    output.print(|out| writeln!(out, "{}: a queue, {workers}", one_line(found.name)))?;
    let age =
        |ms: i64| format!("{} s", units::grouped((wall_clock_ms().saturating_sub(ms) / 1000).max(0) as u64));
    let row = |line: &Line<'_>| {
        let [ready, out, delayed, lag, dead, lost] =
            [line.ready, line.out, line.delayed, line.lag, line.dead, line.lost]
                .map(|count| count.to_string());
        let (partition, start, oldest) =
            (line.partition.to_string(), line.start.to_string(), line.oldest_ms.map_or("-".to_owned(), age));
        let mut cells =
            [line.topic.to_owned(), partition, start, ready, out, delayed, lag, oldest, dead, lost];
        if line.start < 0 {
            cells[2..].fill("-".to_owned());
        }
        cells
    };
    let head = ["TOPIC", "PARTITION", "START", "READY", "OUT", "DELAYED", "LAG", "OLDEST", "DEAD", "LOST"];
    output.write_table(head, found.partitions.iter().map(row))?;
    let troubles: BTreeSet<&str> = found.partitions.iter().filter_map(|line| line.trouble).collect();
    output.print(|out| troubles.iter().try_for_each(|trouble| writeln!(out, "warning: {trouble}")))?;
    if found.settings.is_empty() {
        return Ok(());
    }
    output.print(|out| writeln!(out))?;
    output.write_table(
        ["SETTING", "VALUE"],
        found.settings.iter().map(|(key, value)| [key.clone(), value.clone()]),
    )
}
