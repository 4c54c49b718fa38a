//! Prints a topic with its partitions and replicas.

use std::io::Write;

use ringlog_broker_http::describe::topic::{self, Description, PartitionLine};
use ringlog_client::{Admin, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::units::size;

use crate::failure::Failure;
use crate::misspelled;
use crate::output::{Output, joined};

/// Prints a topic.
pub fn show(admin: &Admin, name: &str, json: bool) -> Result<(), Failure> {
    let description = block_on(topic::describe(admin, name));
    let description = description.map_err(|error| misspelled::about(admin, name, error))?;
    let mut output = Output::open()?;
    if json { output.write_json(&description) } else { output.print(|out| write(&description, out)) }
}

fn write(found: &Description, out: &mut impl Write) -> std::io::Result<()> {
    writeln!(out, "topic {}, id {}", found.topic.name, found.topic.id)?;
    found.topic.config.iter().try_for_each(|(key, value)| writeln!(out, "  {key} = {}", one_line(value)))?;
    let head = "PARTITION  LEADER  EPOCH  REPLICAS   IN SYNC    START OFFSET  END OFFSET     RECORDS       SIZE    LAG";
    writeln!(out, "{head}")?;
    found.partitions.iter().try_for_each(|line| write_partition(line, out))
}

fn write_partition(line: &PartitionLine, out: &mut impl Write) -> std::io::Result<()> {
    let number = |number: Option<i64>| number.map_or("-".to_owned(), |number| number.to_string());
    let (all, in_sync) = (joined(&line.replicas, ","), joined(&line.in_sync, ","));
    let leader = line.leader.map_or("none".to_owned(), |node| node.to_string());
    let (start, end, lag) = (number(line.start_offset), number(line.end_offset), number(line.lag));
    let records = number(line.end_offset.zip(line.start_offset).map(|(end, start)| end - start));
    let bytes = line.size_bytes.map_or("-".to_owned(), size);
    let damage = if line.quarantined { "  QUARANTINED" } else { "" };
    writeln!(
        out,
        "{:9}  {leader:>6}  {:>5}  {all:9}  {in_sync:9}  {start:>12}  {end:>10}  {records:>10}  {bytes:>9}  {lag:>5}{damage}",
        line.partition, line.leader_epoch
    )
}
