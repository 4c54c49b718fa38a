//! `ringlog consume`: prints a topic's records, up to the current end or continuously.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use ringlog_broker_commands::broker_address::BrokerAddress;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::misspelled;
use ringlog_broker_commands::stop::{Stop, stopped_by, unless_stopped};
use ringlog_broker_http::describe::position::{self, Place};
use ringlog_client::{
    Admin, AdminError, Client, ConsumeError, Consumer, OffsetInfo, OffsetReset, Position, TopicInfo, block_on,
};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::say;
use ringlog_reactor::units::parse_duration;

use super::decoder::DecodeArgs;
use super::format::Format;
use super::missing;
use super::queue::program::ProgramArgs;
use super::records::RecordOutput;

/// Print the records of a topic
///
/// Starts at the oldest record unless --from is given. Continues with new records until it is stopped, unless
/// --until-end or --count is given. Standard output gets only records. If the connection is lost, it
/// reconnects and says so on standard error. Exit code 0: all requested records are printed; 128 plus the
/// signal's number: SIGINT, SIGTERM or SIGHUP ended it, and all records read before are printed.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog consume orders --from end
  ringlog consume orders --from -10 --until-end          # the last ten records of each partition
  ringlog consume orders --until-end > orders.txt
  ringlog consume orders --partition 3 --from 1000 --count 10 --format '%o %k %v\\n'
  ringlog consume orders --until-end --format json > orders.jsonl
  ringlog consume orders --until-end --null NULL --format '%k %v\\n'
  ringlog consume orders --decode schema                 # Avro and Protobuf as JSON
  ringlog consume orders --group billing                 # two of them share the partitions
  ringlog consume orders --queue mails --run ./mail.sh -j 8   # a work queue, with retries
  ringlog consume orders --from time:2026-01-31T12:00:00Z --format '%T %h %v\\n'

Format:
  json: one JSON object a line with all data of a record, as `ringlog produce --help` describes it
  %t topic   %p partition   %o offset   %T timestamp (RFC 3339)   %k key   %v value
  %h headers (name=value,…)   %% percent sign   \\n \\r \\t \\0 \\\\
  A null key, value or header value prints as nothing, or as the text of --null.

Order: records of one partition are in the order of their offsets; records of different partitions are mixed.")]
pub struct ConsumeArgs {
    /// The topic
    pub topic: String,
    /// Share the partitions with all other members of this consumer group. The group goes on where it has
    /// stopped; --from is for partitions that it has never read. If its offset is not in the log, it warns
    /// and goes on at the oldest record, or at the end with --from end
    #[arg(long, value_name = "NAME", conflicts_with_all = ["partition", "reset", "skip_unreadable"])]
    pub group: Option<String>,
    /// Be a worker of this queue: each record goes to one worker, and is acknowledged when it is printed.
    /// --from is for a new queue. --count counts deliveries
    #[arg(long, value_name = "NAME", value_parser = parse_queue, conflicts_with_all = ["group", "partition", "reset", "skip_unreadable", "committed", "strict_from"])]
    pub queue: Option<String>,
    #[command(flatten)]
    pub program: ProgramArgs,
    /// Read only this partition, or several, such as 0,3; may be given more than once [default: all]
    #[arg(long, value_name = "P", value_delimiter = ',', value_parser = position::parse_partition)]
    partition: Vec<u32>,
    /// Where to start in every partition; -10 means the last ten records (not with --group), and time:-1h an
    /// hour ago
    #[arg(long, value_name = "begin|end|OFFSET|-N|time:TIME", default_value = "begin", allow_hyphen_values = true,
        value_parser = position::parse)]
    pub from: Place,
    /// Stop after this many records
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
    /// Stop where each partition ended when this command started. With --group: when the group has read that
    /// far; newer records may be printed too. With --queue: when no record is left, also no newer or delayed
    /// one
    #[arg(long)]
    pub until_end: bool,
    /// With --until-end: fail if --from is after the end of a partition, instead of printing nothing of it
    #[arg(long, requires = "until_end", conflicts_with = "group")]
    strict_from: bool,
    /// After a signal, exit with 128 plus its number, instead of ending by the signal
    #[arg(long)]
    pub signal_as_exit_code: bool,
    /// End with an error if no record arrives for this long, such as 10s [default: 30s with --until-end, but
    /// not with --queue; else never]
    #[arg(long, value_name = "DUR", value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    /// Where to continue if the next offset is not in the log, for example because retention removed it; not
    /// for --group
    #[arg(long, value_name = "earliest|latest|error", default_value = "error", value_parser = parse_reset)]
    reset: OffsetReset,
    /// Only records of committed transactions, and those without a transaction
    #[arg(long)]
    pub committed: bool,
    /// Read at a replica in this rack, if one is in sync; a queue is always read at its leaders
    #[arg(
        long,
        value_name = "NAME",
        env = "RINGLOG_CLIENT_RACK",
        default_value = "",
        hide_default_value = true
    )]
    pub rack: String,
    /// Skip batches that cannot be read, and report them on standard error
    #[arg(long)]
    skip_unreadable: bool,
    /// What to print for a null key, value or header value [default: nothing]
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub null: String,
    /// What to print of each record
    #[arg(
        long,
        value_name = "FORMAT|json",
        default_value = "%v\\n",
        default_value_if("json", "true", "json")
    )]
    pub format: Format,
    /// Short for --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,
    #[command(flatten)]
    pub decode: DecodeArgs,
    #[command(flatten)]
    pub broker: BrokerAddress,
}

/// A name from a file with CRLF would make a second queue, which looks like the first and repeats its jobs.
fn parse_queue(text: &str) -> Result<String, &'static str> {
    match text.trim() == text {
        true => Ok(text.to_owned()),
        false => Err("the name begins or ends with a space or a line end"),
    }
}

/// Default time-out for the next record with `--until-end`.
const UNTIL_END_WITHIN: Duration = Duration::from_secs(30);
/// How long `--until-end` waits for the leader of a partition.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
/// After a signal, the time limit for printing the records already read.
pub const PRINT_WITHIN: Duration = Duration::from_secs(5);

impl ConsumeArgs {
    /// How long to wait for the next record.
    pub fn record_timeout(&self) -> Option<Duration> {
        self.timeout.or(self.until_end.then_some(UNTIL_END_WITHIN))
    }
}

fn parse_reset(text: &str) -> Result<OffsetReset, String> {
    match position::parse(text) {
        Ok(Place::At(Position::Begin)) => Ok(OffsetReset::Earliest),
        Ok(Place::At(Position::End)) => Ok(OffsetReset::Latest),
        _ if text.trim().eq_ignore_ascii_case("error") => Ok(OffsetReset::Error),
        _ => Err("expected `earliest`, `latest` or `error`".to_owned()),
    }
}

/// Prints records until a limit is reached or there is a reason to stop.
pub fn run(args: &ConsumeArgs) -> Result<(), Failure> {
    if args.until_end && args.reset == OffsetReset::Latest {
        return Err(Failure::refused("--reset latest cannot be used with --until-end"));
    }
    let stop = Stop::at_signals(Some(PRINT_WITHIN))?;
    let mut output = RecordOutput::decoding(&args.decode)?;
    stop.when_output_closes()?;
    let client = args.broker.connect_in(&args.rack, &stop)?;
    if args.count == Some(0) {
        return Ok(());
    }
    let admin = client.admin();
    if !args.until_end {
        let consumer = open(&client, &admin, args, None)?;
        return print(&admin, consumer, args, &mut output, &stop, None);
    }
    let fetched = block_on(unless_stopped(&stop, Ranges::fetch(&admin, args))).map_err(stopped_by)?;
    let mut ranges = fetched.map_err(|error| misspelled::about(&admin, &args.topic, error))?;
    let damaged = ranges.name_damage(args);
    if !ranges.is_done() {
        let consumer = open(&client, &admin, args, Some(&ranges))?;
        print(&admin, consumer, args, &mut output, &stop, Some(&mut ranges))?;
    }
    if damaged { Err(Failure::Told(1)) } else { missing::newer_records(&admin) }
}

fn open(
    client: &Client,
    admin: &Admin,
    args: &ConsumeArgs,
    ranges: Option<&Ranges>,
) -> Result<Consumer, Failure> {
    let builder = client.consumer(&args.topic).skip_unreadable(args.skip_unreadable).offset_reset(args.reset);
    let builder = if args.committed { builder.read_committed() } else { builder };
    let builder =
        if args.partition.is_empty() { builder } else { builder.partitions(args.partition.clone()) };
    let builder = match (ranges, args.from) {
        // Only the readable partitions, because an unreadable one would end the whole command.
        (Some(ranges), _) => builder
            .topic_id(ranges.topic_id)
            .partitions(ranges.open.keys().copied())
            .from_offsets(ranges.starts()),
        (None, Place::At(position)) => builder.from(position),
        (None, Place::Last(_)) => {
            let found = block_on(find_starts(admin, args));
            let starts = found.map_err(|error| misspelled::about(admin, &args.topic, error))?;
            builder.from(Position::Begin).from_offsets(starts)
        }
    };
    block_on(builder.build()).map_err(|error| misspelled::about(admin, &args.topic, error))
}

/// The offsets that `--from` means, by partition.
async fn find_starts(admin: &Admin, args: &ConsumeArgs) -> Result<Vec<(u32, i64)>, AdminError> {
    let partitions = wanted_partitions(&admin.topic(&args.topic).await?, args);
    let found = args.from.find_all(admin, &args.topic, partitions, patience(args)).await?;
    Ok(found.into_iter().map(|(partition, at)| (partition, at.offset)).collect())
}

/// The partitions to read. Those that do not exist are included, so that the broker returns an error that
/// names them.
fn wanted_partitions(topic: &TopicInfo, args: &ConsumeArgs) -> Vec<u32> {
    match args.partition.is_empty() {
        true => topic.partitions.iter().map(|info| info.partition).collect(),
        false => args.partition.iter().copied().collect_cold::<BTreeSet<_>>().into_iter().collect(),
    }
}

/// How long to wait for the leader of a partition.
pub fn patience(args: &ConsumeArgs) -> Duration {
    args.timeout.unwrap_or(LEADER_WITHIN).min(LEADER_WITHIN)
}

fn print(
    admin: &Admin,
    mut consumer: Consumer,
    args: &ConsumeArgs,
    output: &mut RecordOutput,
    stop: &Stop,
    mut ranges: Option<&mut Ranges>,
) -> Result<(), Failure> {
    let mut left = args.count.unwrap_or(u64::MAX);
    let timeout = args.record_timeout();
    // An error ends only its partition; the records of the others are still printed.
    let mut failed = false;
    let mut batches = consumer.batches();
    loop {
        let next = output.wait_at_most(timeout, unless_stopped(stop, batches.next()))?;
        let Some(next) = next else {
            output.flush()?;
            let cause = missing::leader_of(admin, &args.topic)
                .or_else(|| args.until_end.then(|| missing::old_records_of(admin, &args.topic))?)
                .map(|cause| format!(": {cause}"));
            return Err(silent(timeout, ranges.as_deref(), &cause.unwrap_or_default()));
        };
        match next {
            Err(reason) => {
                output.flush()?;
                return Err(stopped_by(reason));
            }
            Ok(None) => break,
            Ok(Some(Ok(batch))) => {
                for record in &batch.records {
                    let is_wanted = |ranges: &Ranges| ranges.contains(batch.partition, record.offset);
                    if left > 0 && ranges.as_deref().is_none_or(is_wanted) {
                        output.write_record(&args.format, record, &args.null)?;
                        left -= 1;
                    }
                }
                if let Some(ranges) = ranges.as_deref_mut() {
                    ranges.passed(batch.partition, batch.next_offset);
                }
            }
            Ok(Some(Err(error))) => {
                output.flush()?;
                failed |= !step_over(&error, args, ranges.as_deref_mut())?;
            }
        }
        if left == 0 || ranges.as_deref().is_some_and(Ranges::is_done) {
            break;
        }
    }
    output.flush()?;
    if failed { Err(Failure::Told(1)) } else { Ok(()) }
}

/// The error if no record arrived in time.
fn silent(timeout: Option<Duration>, ranges: Option<&Ranges>, cause: &str) -> Failure {
    let silence = silence_of(timeout.unwrap_or_default());
    match ranges.and_then(|ranges| ranges.open.iter().next().map(|first| (ranges.open.len(), first))) {
        Some((count, (partition, range))) => Failure::said(format!(
            "{silence}, and {count} of the partitions are not read to their end: partition {partition} was read \
             up to offset {}, and ended at {}{cause}",
            range.start, range.end
        )),
        None => Failure::said(format!("{silence}{cause}")),
    }
}

/// The message that `--timeout` has passed.
pub fn silence_of(timeout: Duration) -> String {
    match timeout {
        Duration::ZERO => "no record was there, and --timeout 0 does not wait for one".to_owned(),
        timeout => format!("no record arrived within {timeout:?}"),
    }
}

/// Reports a batch that cannot be read. False if its partition ends there.
fn step_over(error: &ConsumeError, args: &ConsumeArgs, ranges: Option<&mut Ranges>) -> Result<bool, Failure> {
    let Some(partition) = error.partition() else { return Err(Failure::said(error)) };
    if ranges.as_deref().is_some_and(|ranges| !ranges.open.contains_key(&partition)) {
        // The rest of the partition is not needed.
        return Ok(true);
    }
    let next = error.next_offset().filter(|_| args.skip_unreadable);
    let what = if next.is_some() { "skipped: " } else { "" };
    say!("ringlog: {what}{error}");
    match (next, ranges) {
        (Some(next), Some(ranges)) => ranges.passed(partition, next),
        (None, Some(ranges)) => drop(ranges.open.remove(&partition)),
        (_, None) => {}
    }
    Ok(next.is_some())
}

/// For `--until-end`: the offsets that are still to be read in each partition, up to its end at the start of
/// the command.
#[derive(Default)]
struct Ranges {
    topic_id: u64,
    open: BTreeMap<u32, std::ops::Range<i64>>,
    /// Partitions whose start position is not in the log, with their valid offsets.
    out_of_range: Vec<(u32, OffsetInfo)>,
    /// Partitions that end before the start position.
    too_short: usize,
    /// Corrupt partitions, with the end of their readable part.
    damaged: Vec<(u32, i64)>,
}

impl Ranges {
    async fn fetch(admin: &Admin, args: &ConsumeArgs) -> Result<Ranges, AdminError> {
        let topic = admin.topic(&args.topic).await?;
        let mut ranges = Ranges { topic_id: topic.id, ..Ranges::default() };
        let partitions = wanted_partitions(&topic, args);
        for (partition, at) in args.from.find_all(admin, &args.topic, partitions, patience(args)).await? {
            if at.topic_id != topic.id {
                return Err(AdminError::TopicRecreated { topic: args.topic.as_str().into() });
            }
            ranges.add(partition, at, args);
        }
        Ok(ranges)
    }

    fn add(&mut self, partition: u32, at: OffsetInfo, args: &ConsumeArgs) {
        let OffsetInfo { offset, start_offset, high_watermark, .. } = at;
        let range = match (start_offset..=high_watermark).contains(&offset) {
            true => offset..high_watermark,
            false if args.reset == OffsetReset::Earliest => start_offset..high_watermark,
            // There is nothing to read yet. Scripts poll all partitions from one offset.
            false if offset > high_watermark && !args.strict_from => {
                self.too_short += 1;
                return;
            }
            false => return self.out_of_range.push((partition, at)),
        };
        if at.quarantined {
            self.damaged.push((partition, high_watermark));
        }
        if !range.is_empty() {
            self.open.insert(partition, range);
        }
    }

    /// Reports corrupt partitions. True if there is one.
    fn name_damage(&self, args: &ConsumeArgs) -> bool {
        if self.too_short > 0 && self.open.is_empty() {
            say!("ringlog: topic {} has no records from there on", args.topic);
        }
        for (partition, OffsetInfo { offset, start_offset, high_watermark, .. }) in &self.out_of_range {
            say!(
                "ringlog: partition {partition}: offset {offset} is not in the log, which has {start_offset} to {high_watermark}; \
                 start from `begin`, `end` or a time, or see --reset"
            );
        }
        for (partition, end) in &self.damaged {
            say!(
                "ringlog: partition {partition} of {} is damaged and set aside (quarantined): what can be read of it ends before \
                 offset {end}, and records after that may be lost; `ringlog check` names the damage",
                args.topic
            );
        }
        !self.out_of_range.is_empty() || !self.damaged.is_empty()
    }

    fn starts(&self) -> Vec<(u32, i64)> {
        self.open.iter().map(|(partition, range)| (*partition, range.start)).collect()
    }

    fn contains(&self, partition: u32, offset: i64) -> bool {
        self.open.get(&partition).is_some_and(|range| range.contains(&offset))
    }

    /// The records before `next` were printed or skipped.
    fn passed(&mut self, partition: u32, next: i64) {
        let Some(range) = self.open.get_mut(&partition) else { return };
        range.start = range.start.max(next);
        if range.is_empty() {
            self.open.remove(&partition);
        }
    }

    fn is_done(&self) -> bool {
        self.open.is_empty()
    }
}
