//! `ringlog consume --group`: prints the records that a consumer group gives to this member.
//!
//! Invariant: an offset is committed only after its record was written to standard output. So after a kill,
//! records can be printed twice, but none is missing.

use std::time::Duration;

use ringlog_client::{GroupConsumer, GroupError, block_on};
use ringlog_reactor::{now, say};

use super::consume::{ConsumeArgs, PRINT_WITHIN};
use super::failure::Failure;
use super::misspelled;
use super::output::Output;
use super::position::Place;
use super::stop::{Stop, stopped_by, unless_stopped};

/// How often offsets are committed.
const COMMIT_EVERY: Duration = Duration::from_secs(1);

/// Prints records until there are enough, or there is a reason to stop.
pub fn run(args: &ConsumeArgs, group: &str) -> Result<(), Failure> {
    let Place::At(from) = args.from else {
        return Err(Failure::refused(
            "--from -N cannot be used with --group: start at `begin`, `end` or a time",
        ));
    };
    let stop = Stop::at_signals(Some(PRINT_WITHIN))?;
    let mut output = Output::open()?;
    stop.when_output_closes()?;
    let client = args.broker.connect_unless(&stop)?;
    let admin = client.admin();
    // The group would wait for it.
    block_on(admin.topic(&args.topic)).map_err(|error| misspelled::about(&admin, &args.topic, error))?;
    let member = client.consumer_group(group).topics([&args.topic]).from(from).manual_commits();
    let member = if args.committed { member.read_committed() } else { member };
    let joined = block_on(unless_stopped(&stop, member.build()));
    let mut consumer = joined.map_err(stopped_by)?.map_err(Failure::said)?;
    let printed = print(&mut consumer, args, &mut output, &stop);
    let flushed = output.flush();
    // Also after an error, unless it was one of the output.
    let committed = if output.is_complete() { commit(&mut consumer, &output) } else { Ok(()) };
    let closed = block_on(consumer.close()).map_err(Failure::said);
    printed.and(flushed).and(committed).and(closed)
}

fn commit(consumer: &mut GroupConsumer, output: &Output) -> Result<(), Failure> {
    assert!(output.is_complete(), "records are written before their offsets are committed");
    block_on(consumer.commit()).map(drop).map_err(Failure::said)
}

fn print(
    consumer: &mut GroupConsumer,
    args: &ConsumeArgs,
    output: &mut Output,
    stop: &Stop,
) -> Result<(), Failure> {
    let mut left = args.count.unwrap_or(u64::MAX);
    let (mut committed_at, mut last_at) = (now(), now());
    while left > 0 {
        let next = output.wait_at_most(Some(COMMIT_EVERY), unless_stopped(stop, consumer.next()))?;
        match next {
            None => {}
            Some(Err(reason)) => return Err(stopped_by(reason)),
            Some(Ok(Ok(record))) => {
                output.write(|out| args.format.write(out, &record, &args.null))?;
                (left, last_at) = (left - 1, now());
            }
            // The other partitions go on.
            Some(Ok(Err(GroupError::Consume(error)))) => say!("ringlog: {error}"),
            Some(Ok(Err(error))) => return Err(Failure::said(error)),
        }
        if now() - committed_at >= COMMIT_EVERY {
            output.flush()?;
            commit(consumer, output)?;
            committed_at = now();
        }
        if let Some(timeout) = args.timeout.filter(|timeout| now() - last_at >= *timeout) {
            return Err(Failure::said(format!("no record arrived within {timeout:?}")));
        }
    }
    Ok(())
}
