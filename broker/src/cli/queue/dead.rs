//! `ringlog queue`: lists the dead records of a queue, tries them again, or gives them up.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;
use ringlog_broker_base::limits::MAX_REDRIVE_COPIES;
use ringlog_client::{Client, Record, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{now, say, wall_clock_ms};

use super::letters::{Letter, Letters};
use crate::cli::broker_address::BrokerAddress;
use crate::cli::failure::Failure;
use crate::cli::group::check_name;
use crate::cli::output::{Output, counted};
use crate::cli::stop::{Stop, stopped_by};

/// The header that counts how often a record was copied back.
const COPIES: &str = "__dlq.redrives";

/// After a crash of the command, the letters of so much time are decided again.
const STORED_EVERY: Duration = Duration::from_millis(200);

/// List the dead records of a queue, try them again, or give them up
#[derive(Args)]
#[command(after_help = "\
Workers are `ringlog consume --queue`; `ringlog group` describes, changes and deletes queues.

Examples:
  ringlog queue dead billing
  ringlog queue redrive billing --rate 100/s
  ringlog queue discard billing --record orders:0:17")]
pub struct QueueArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    broker: BrokerAddress,
}

#[derive(Subcommand)]
enum Action {
    /// List the dead letters that are neither redriven nor discarded
    #[command(after_help = "\
Example:
  ringlog queue dead billing --json")]
    Dead {
        /// The queue
        name: String,
        /// Also those that are redriven or discarded
        #[arg(long)]
        all: bool,
        /// Print JSON: an array of dead letters
        #[arg(long)]
        json: bool,
    },
    /// Make these records ready again, in this queue only; its workers may run
    #[command(after_help = "\
Examples:
  ringlog queue redrive billing --dry-run
  ringlog queue redrive billing --rate 100/s --gone copy
  ringlog queue redrive billing --record orders:0:17")]
    Redrive {
        #[command(flatten)]
        chosen: Chosen,
        /// At most so many records a second, such as 100/s
        #[arg(long, value_name = "N/s", value_parser = parse_rate)]
        rate: Option<Duration>,
        /// What to do with a record that its topic does not have any more
        #[arg(long, value_enum, default_value = "stop", conflicts_with = "record")]
        gone: Gone,
    },
    /// Give these records up; with order=key-strict, their keys go on
    #[command(after_help = "\
Example:
  ringlog queue discard billing --count 10")]
    Discard {
        #[command(flatten)]
        chosen: Chosen,
    },
}

#[derive(Args)]
struct Chosen {
    /// The queue
    name: String,
    /// Only the first N that `queue dead` lists
    #[arg(long, value_name = "N")]
    count: Option<usize>,
    /// Only this record, also without a dead letter; a letter stays in the list. May be given more than once
    #[arg(long, value_name = "TOPIC:PARTITION:OFFSET", value_parser = parse_record, conflicts_with_all = ["count", "dry_run"])]
    record: Vec<(String, u32, i64)>,
    /// Only list the dead letters
    #[arg(long)]
    dry_run: bool,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Gone {
    /// End with an error
    Stop,
    /// Append the dead letter to the topic, where all its other readers get it too; three times at most
    Copy,
    /// Give it up
    Skip,
}

/// The pause between two records.
fn parse_rate(text: &str) -> Result<Duration, String> {
    let rate = text.trim().trim_end_matches("/s").trim_end().parse::<f64>().ok().filter(|rate| *rate > 0.0);
    let pause = rate.and_then(|rate| Duration::try_from_secs_f64(1.0 / rate).ok());
    pause.ok_or_else(|| "expected records a second, such as 100/s".to_owned())
}

fn parse_record(text: &str) -> Result<(String, u32, i64), String> {
    let parsed = match text.split(':').map(str::trim).collect::<Vec<_>>()[..] {
        [topic, partition, offset] => partition
            .parse()
            .ok()
            .zip(offset.parse().ok().filter(|offset| *offset >= 0))
            .map(|(partition, offset)| (topic.to_owned(), partition, offset)),
        _ => None,
    };
    parsed.ok_or_else(|| "expected a topic, a partition and an offset, such as orders:0:17".to_owned())
}

/// Runs the chosen action.
pub fn run(args: &QueueArgs) -> Result<(), Failure> {
    let (Action::Dead { name, .. }
    | Action::Redrive { chosen: Chosen { name, .. }, .. }
    | Action::Discard { chosen: Chosen { name, .. } }) = &args.action;
    check_name(name)?;
    let client = args.broker.connect()?;
    match &args.action {
        Action::Dead { all, json, .. } => list(Letters::open(&client, name, *all)?, None, *json),
        Action::Redrive { chosen, .. } | Action::Discard { chosen } if chosen.dry_run => {
            list(Letters::open(&client, name, false)?, chosen.count, false)?;
            say!("nothing was changed");
            Ok(())
        }
        Action::Redrive { chosen, rate, gone } => {
            decide(&client, chosen, ("redrove", *rate), |record, letter| {
                redrive(&client, name, record, letter, *gone)
            })
        }
        Action::Discard { chosen } => decide(&client, chosen, ("discarded", None), |record, letter| {
            discard(&client, name, record, letter)
        }),
    }
}

fn list(mut letters: Letters<'_>, count: Option<usize>, json: bool) -> Result<(), Failure> {
    let all = std::iter::from_fn(|| letters.next().transpose()).take(count.unwrap_or(usize::MAX));
    let without_copy = |mut letter: Letter| {
        // Each of them would keep its whole batch in memory.
        (letter.copy.key, letter.copy.value, letter.copy.headers) = Default::default();
        letter
    };
    let (all, mut output) =
        (all.map(|letter| letter.map(without_copy)).collect::<Result<Vec<_>, _>>()?, Output::open()?);
    if json {
        return output.write_json(&all);
    }
    let row = |Letter { topic, partition, offset, deliveries, reason, died_ms, .. }| {
        let died = Timestamp::from_millisecond(died_ms).map_or("-".to_owned(), |time| format!("{time:.0}"));
        [died, topic, partition.to_string(), offset.to_string(), deliveries.to_string(), reason]
    };
    output.write_table(
        ["DIED", "TOPIC", "PARTITION", "OFFSET", "DELIVERIES", "REASON"],
        all.into_iter().map(row),
    )
}

/// Calls `act` for each chosen record, and its letter. It returns whether the record counts.
fn decide(
    client: &Client,
    chosen: &Chosen,
    (verb, pause): (&str, Option<Duration>),
    act: impl Fn((&str, u32, i64), Option<&Letter>) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let (stop, mut done, mut due) = (Stop::at_signals(None)?, 0, now());
    let mut paced = |record: (&str, u32, i64), letter: Option<&Letter>| {
        while now() < due && stop.reason().is_none() {
            thread::sleep((due - now()).min(STORED_EVERY));
        }
        stop.reason().map_or(Ok(()), |reason| Err(stopped_by(reason)))?;
        due = now() + pause.unwrap_or_default();
        act(record, letter).map(|counts| done += usize::from(counts))
    };
    let result = match chosen.record.is_empty() {
        false => chosen
            .record
            .iter()
            .try_for_each(|(topic, partition, offset)| paced((topic, *partition, *offset), None)),
        true => {
            let (mut letters, mut stored_at) = (Letters::open(client, &chosen.name, false)?, now());
            letters.prepare()?;
            let mut seen = BTreeSet::new();
            let mut all = || {
                for _ in 0..chosen.count.unwrap_or(usize::MAX) {
                    let Some(letter) = letters.next()? else { break };
                    // A record can have several letters, and a worker may be done with it before the next
                    // one.
                    if seen.insert((letter.topic.clone(), letter.is_orphan, letter.partition, letter.offset))
                    {
                        paced((&letter.topic, letter.partition, letter.offset), Some(&letter))?;
                    }
                    letters.note_decided(&letter);
                    if now() - stored_at > STORED_EVERY {
                        letters.store_decisions()?;
                        stored_at = now();
                    }
                }
                Ok(())
            };
            all().and(letters.store_decisions().map_err(Failure::from))
        }
    };
    say!("{verb} {}", counted(done, "record"));
    result
}

fn discard(
    client: &Client,
    group: &str,
    (topic, partition, offset): (&str, u32, i64),
    letter: Option<&Letter>,
) -> Result<bool, Failure> {
    let is_done = letter.is_some_and(|letter| letter.is_orphan)
        || block_on(client.admin().discard(group, topic, &[(partition, offset)]))?.is_empty();
    // A record with a letter may have been redriven since.
    match is_done || letter.is_some() {
        true => Ok(is_done),
        false => Err(Failure::said(format!(
            "the record at offset {offset} of partition {partition} of `{}` is not dead",
            one_line(topic)
        ))),
    }
}

fn redrive(
    client: &Client,
    group: &str,
    (topic, partition, offset): (&str, u32, i64),
    letter: Option<&Letter>,
    gone: Gone,
) -> Result<bool, Failure> {
    let is_orphan = letter.is_some_and(|letter| letter.is_orphan);
    if !is_orphan && block_on(client.admin().redrive(group, topic, &[(partition, offset)]))?.is_empty() {
        return Ok(true);
    }
    let missing = match is_orphan {
        true => {
            format!("the topic `{}` with the record at {partition}:{offset} was deleted", one_line(topic))
        }
        false => format!("partition {partition} of `{}` has no record at offset {offset}", one_line(topic)),
    };
    let cannot_copy = |why: &str| {
        Failure::said(format!(
            "{missing}, and {why}; `ringlog queue discard {} --count 1` gives it up",
            one_line(group)
        ))
    };
    let Some(letter) = letter else { return Err(Failure::said(missing)) };
    let copies =
        letter.copy.header(COPIES).and_then(|text| str::from_utf8(text).ok()?.parse().ok()).unwrap_or(0);
    match gone {
        Gone::Stop => {
            return Err(Failure::said(format!(
                "{missing}; `--gone copy` appends its dead letter to the topic, where other readers get it too, and `--gone skip` gives it up"
            )));
        }
        Gone::Skip => say!("skipped: {missing}"),
        Gone::Copy if letter.copy.value.is_none() => return Err(cannot_copy("its dead letter has no value")),
        Gone::Copy if copies >= MAX_REDRIVE_COPIES => {
            return Err(cannot_copy(&format!("it was copied {MAX_REDRIVE_COPIES} times")));
        }
        Gone::Copy => {
            let mut copy = letter.copy.clone();
            copy.headers.retain(|header| !header.name.starts_with("__dlq."));
            let copy = Record::from(copy)
                .header(COPIES, (copies + 1).to_string())
                .partition(partition)
                .timestamp_ms(wall_clock_ms());
            let producer = block_on(client.producer(topic).build()).map_err(Failure::said)?;
            block_on(producer.send(copy)).map_err(Failure::said)?.wait().map_err(Failure::said)?;
            return Ok(true);
        }
    }
    Ok(false)
}
