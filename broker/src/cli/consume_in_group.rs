//! `ringlog consume --group`: prints the records that a consumer group gives to this member.
//!
//! Invariant: an offset is committed only after its record was written to standard output. So after a kill,
//! records can be printed twice, but none is missing.

use std::time::Duration;

use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::misspelled;
use ringlog_broker_commands::output::Output;
use ringlog_broker_commands::stop::{Stop, stopped_by, unless_stopped};
use ringlog_broker_http::describe::position::Place;
use ringlog_client::{AdminError, GroupBuilder, GroupConsumer, GroupError, block_on, block_on_timeout};
use ringlog_reactor::{now, say};

use super::consume::{ConsumeArgs, PRINT_WITHIN, silence_of};
use super::group_end::GroupEnd;
use super::records::RecordOutput;

/// How often offsets are committed.
const COMMIT_EVERY: Duration = Duration::from_secs(1);
/// How long a commit may hold up the next record. If it takes longer, the next commit includes its offsets.
const COMMIT_WITHIN: Duration = Duration::from_secs(2);
/// How long the commit at the end may take.
const LAST_COMMIT_WITHIN: Duration = Duration::from_secs(10);
/// The advice for an operator if the coordinator of a group is unavailable.
const ADVICE: &str = "`ringlog cluster status` shows which brokers are offline or full";

/// Prints records until there are enough, or there is a reason to stop.
pub fn run(args: &ConsumeArgs, group: &str) -> Result<(), Failure> {
    let Place::At(from) = args.from else {
        return Err(Failure::refused(
            "--from -N cannot be used with --group: start at `begin`, `end` or a time",
        ));
    };
    let stop = Stop::at_signals(Some(PRINT_WITHIN))?;
    let mut output = RecordOutput::decoding(&args.decode)?;
    stop.when_output_closes()?;
    let client = args.broker.connect_in(&args.rack, &stop)?;
    let admin = client.admin();
    // The group would wait for a missing topic, so this checks that the topic exists.
    block_on(admin.topic(&args.topic)).map_err(|error| misspelled::about(&admin, &args.topic, error))?;
    let member = client.consumer_group(group).topics([&args.topic]).from(from).manual_commits();
    let member = if args.committed { member.read_committed() } else { member };
    let mut consumer = join(&member, args, &stop)?;
    let end = args.until_end.then(|| block_on(GroupEnd::fetch(&client, args, group))).transpose();
    let printed =
        end.map_err(Failure::from).and_then(|end| print(&mut consumer, args, end, &mut output, &stop));
    let flushed = output.flush();
    // Commits also after an error, unless writing the output has failed.
    let committed = if output.is_complete() { commit_last(&mut consumer) } else { Ok(()) };
    let closed = block_on(consumer.close()).map_err(Failure::said);
    printed.and(flushed).and(committed).and(closed)
}

/// Joins the group. Retries after temporary errors, within the timeout for a record.
fn join(member: &GroupBuilder, args: &ConsumeArgs, stop: &Stop) -> Result<GroupConsumer, Failure> {
    let (begun, mut has_said) = (now(), false);
    loop {
        match block_on(unless_stopped(stop, member.clone().build())).map_err(stopped_by)? {
            Err(error)
                if is_temporary(&error)
                    && args.record_timeout().is_none_or(|limit| now() - begun < limit) =>
            {
                if !std::mem::replace(&mut has_said, true) {
                    say!("ringlog: waiting for the broker of the group: {error}; {ADVICE}");
                }
            }
            joined => return joined.map_err(Failure::said),
        }
    }
}

/// Commits the offsets. Returns the reason if that is not possible now, but may be later.
fn commit(consumer: &mut GroupConsumer, output: &Output, stop: &Stop) -> Result<Option<String>, Failure> {
    assert!(output.is_complete(), "records are written before their offsets are committed");
    let committed = block_on_timeout(COMMIT_WITHIN, unless_stopped(stop, consumer.commit()));
    match committed.transpose().map_err(stopped_by)? {
        None => Ok(Some(format!("no broker has stored them within {COMMIT_WITHIN:?}"))),
        Some(Err(error)) if is_temporary(&error) => Ok(Some(error.to_string())),
        Some(committed) => committed.map(|_| None).map_err(Failure::said),
    }
}

fn commit_last(consumer: &mut GroupConsumer) -> Result<(), Failure> {
    let committed = block_on_timeout(LAST_COMMIT_WITHIN, consumer.commit()).ok_or_else(|| {
        Failure::said(format!(
            "no broker has stored the offsets within {LAST_COMMIT_WITHIN:?}, so the group may print the last records again; {ADVICE}"
        ))
    });
    committed?.map(drop).map_err(Failure::said)
}

/// Whether the error ends when the brokers are back.
fn is_temporary(error: &AdminError) -> bool {
    error.is_retryable() || *error == AdminError::OutcomeUnknown
}

fn print(
    consumer: &mut GroupConsumer,
    args: &ConsumeArgs,
    mut end: Option<GroupEnd<'_>>,
    output: &mut RecordOutput,
    stop: &Stop,
) -> Result<(), Failure> {
    let mut left = args.count.unwrap_or(u64::MAX);
    let (mut committed_at, mut last_at, mut is_failing) = (now(), now(), false);
    while left > 0 && !end.as_ref().is_some_and(GroupEnd::is_reached) {
        let next = output.wait_at_most(Some(COMMIT_EVERY), unless_stopped(stop, consumer.next()))?;
        match next {
            None => {}
            Some(Err(reason)) => return Err(stopped_by(reason)),
            Some(Ok(Ok(record))) => {
                output.write_record(&args.format, &record, &args.null)?;
                end.iter_mut().for_each(|end| end.pass(&record));
                (left, last_at) = (left - 1, now());
            }
            // The other partitions are still read.
            Some(Ok(Err(GroupError::Consume(error)))) => say!("ringlog: {error}"),
            Some(Ok(Err(error))) => return Err(Failure::said(error)),
        }
        if let Some(timeout) = args.record_timeout().filter(|timeout| now() - last_at >= *timeout) {
            return Err(Failure::said(silence_of(timeout)));
        }
        if now() - committed_at >= COMMIT_EVERY {
            output.flush()?;
            let failure = commit(consumer, output, stop)?;
            match &failure {
                Some(why) if !is_failing => say!(
                    "ringlog: the offsets cannot be committed now: {why}; the member goes on, and tries again; {ADVICE}"
                ),
                None if is_failing => say!("ringlog: the offsets are committed again"),
                _ => {}
            }
            end.iter_mut().for_each(GroupEnd::look);
            (committed_at, is_failing) = (now(), failure.is_some());
        }
    }
    Ok(())
}
