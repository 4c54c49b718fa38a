//! `ringlog queue`: lists the dead records of a queue, tries them again, or gives them up.

use std::thread;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use futures_util::future::BoxFuture;
use jiff::Timestamp;
use ringlog_broker_base::metadata::group_config::DEAD_LETTER_TOPIC;
use ringlog_broker_http::describe::dead_letters::{
    self, DeadLetter, DeadLetters, Decision, NO_TOPIC, Outcome, STORED_EVERY,
};
use ringlog_client::{Client, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::{now, say, threads};

use crate::broker_address::BrokerAddress;
use crate::failure::Failure;
use crate::group::check_name;
use crate::misspelled;
use crate::output::{Output, counted};
use crate::stop::{Stop, stopped_by};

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
        Action::Dead { all, json, .. } => list(open(&client, name, *all)?, None, *json),
        Action::Redrive { chosen, .. } | Action::Discard { chosen } if chosen.dry_run => {
            list(open(&client, name, false)?, chosen.count, false)?;
            say!("nothing was changed");
            Ok(())
        }
        Action::Redrive { chosen, rate, gone } => {
            let gone = match gone {
                Gone::Stop => dead_letters::Gone::Stop,
                Gone::Copy => dead_letters::Gone::Copy,
                Gone::Skip => dead_letters::Gone::Skip,
            };
            decide(&client, chosen, ("redrove", *rate), Decision::Redrive(gone))
        }
        Action::Discard { chosen } => decide(&client, chosen, ("discarded", None), Decision::Discard),
    }
}

fn open<'a>(client: &'a Client, group: &'a str, all: bool) -> Result<DeadLetters<'a>, Failure> {
    block_on(DeadLetters::open(client, group, all, timer)).map_err(|problem| {
        if problem.code != NO_TOPIC {
            return problem.into();
        }
        let advice = format!(
            "; set one with `ringlog group alter {} --set {DEAD_LETTER_TOPIC}=TOPIC`",
            one_line(group)
        );
        Failure::said(problem.reason + &misspelled::hint_for_group(&client.admin(), group).unwrap_or(advice))
    })
}

/// A future that is ready after `time`. Its thread ends when the future is dropped.
fn timer(time: Duration) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (ring, rung) = flume::bounded::<()>(0);
        let (_kept, dropped) = flume::bounded::<()>(0);
        let wait = move || drop((dropped.recv_timeout(time), ring));
        if threads::start("timer", wait).is_err() {
            // Without a thread, there is no time limit.
            std::future::pending::<()>().await;
        }
        let _ = rung.recv_async().await;
    })
}

fn list(mut reader: DeadLetters<'_>, count: Option<usize>, json: bool) -> Result<(), Failure> {
    let all = std::iter::from_fn(|| block_on(reader.next()).transpose()).take(count.unwrap_or(usize::MAX));
    let without_copy = |mut dead_letter: DeadLetter| {
        // Each of these fields would keep its whole batch in memory.
        (dead_letter.copy.key, dead_letter.copy.value, dead_letter.copy.headers) = Default::default();
        dead_letter
    };
    let all = all.map(|dead_letter| dead_letter.map(without_copy)).collect::<Result<Vec<_>, _>>()?;
    let mut output = Output::open()?;
    if json {
        return output.write_json(&all);
    }
    let row = |DeadLetter { topic, partition, offset, deliveries, reason, died_ms, .. }| {
        let died = Timestamp::from_millisecond(died_ms).map_or("-".to_owned(), |time| format!("{time:.0}"));
        [died, topic, partition.to_string(), offset.to_string(), deliveries.to_string(), reason]
    };
    output.write_table(
        ["DIED", "TOPIC", "PARTITION", "OFFSET", "DELIVERIES", "REASON"],
        all.into_iter().map(row),
    )
}

/// Applies the decision to each chosen record, with a pause between them.
fn decide(
    client: &Client,
    chosen: &Chosen,
    (verb, pause): (&str, Option<Duration>),
    decision: Decision,
) -> Result<(), Failure> {
    let (stop, mut done, mut due) = (Stop::at_signals(None)?, 0, now());
    let mut before = || {
        while now() < due && stop.reason().is_none() {
            thread::sleep((due - now()).min(STORED_EVERY));
        }
        due = now() + pause.unwrap_or_default();
        stop.reason().map_or(Ok(()), |reason| Err(stopped_by(reason)))
    };
    let mut after = |outcome| match outcome {
        Outcome::Done => done += 1,
        Outcome::Unchanged => {}
        Outcome::Skipped(missing) => say!("skipped: {missing}"),
    };
    let result = match chosen.record.is_empty() {
        false => chosen.record.iter().try_for_each(|(topic, partition, offset)| {
            before()?;
            after(block_on(decision.apply(client, &chosen.name, (topic, *partition, *offset), None))?);
            Ok(())
        }),
        true => {
            let mut reader = open(client, &chosen.name, false)?;
            block_on(reader.prepare())?;
            block_on(reader.decide(chosen.count.unwrap_or(usize::MAX), decision, before, after))
        }
    };
    say!("{verb} {}", counted(done, "record"));
    result
}
