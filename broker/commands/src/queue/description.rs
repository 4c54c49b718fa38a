//! The part of `ringlog group` that is about queues.

use std::collections::BTreeSet;
use std::io::Write;

use ringlog_broker_http::describe::queue::{Description, Line};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{units, wall_clock_ms};

use crate::failure::Failure;
use crate::output::{Output, counted};

/// Prints the queues of a group, and its settings.
pub fn write(found: &Description, output: &mut Output) -> Result<(), Failure> {
    let workers = counted(found.workers as usize, "worker");
    output.print(|out| writeln!(out, "{}: a queue, {workers}", one_line(&found.name)))?;
    let age =
        |ms: i64| format!("{} s", units::grouped((wall_clock_ms().saturating_sub(ms) / 1000).max(0) as u64));
    let row = |line: &Line| {
        let [ready, out, delayed, lag, dead, lost] =
            [line.ready, line.out, line.delayed, line.lag, line.dead, line.lost]
                .map(|count| count.to_string());
        let (partition, start, oldest) =
            (line.partition.to_string(), line.start.to_string(), line.oldest_ms.map_or("-".to_owned(), age));
        let mut cells = [line.topic.clone(), partition, start, ready, out, delayed, lag, oldest, dead, lost];
        if line.start < 0 {
            cells[2..].fill("-".to_owned());
        }
        cells
    };
    let head = ["TOPIC", "PARTITION", "START", "READY", "OUT", "DELAYED", "LAG", "OLDEST", "DEAD", "LOST"];
    output.write_table(head, found.partitions.iter().map(row))?;
    let errors: BTreeSet<&str> =
        found.partitions.iter().filter_map(|line| line.trouble.as_deref()).collect_cold();
    output.print(|out| errors.iter().try_for_each(|error| writeln!(out, "warning: {error}")))?;
    if found.settings.is_empty() {
        return Ok(());
    }
    output.print(|out| writeln!(out))?;
    output.write_table(
        ["SETTING", "VALUE"],
        found.settings.iter().map(|(key, value)| [key.clone(), value.clone()]),
    )
}
