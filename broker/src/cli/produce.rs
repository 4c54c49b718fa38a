//! `ringlog produce`: publishes one record for each line, and counts the acknowledgements.
//!
//! Invariant: after a failed record nothing more is sent. So each partition has a prefix of its records in
//! the input; only the last batches, which were in flight, may have an unknown outcome.
//! Tested by `a_broker_that_dies_leaves_a_prefix_of_the_input`.
//!
//! There are three threads. One reads bytes (`input`). The main thread splits them into records and sends
//! them. The last one waits for the ack of each record, in the order of the lines, and counts the results.
//! The channel to it and the producer's buffer are bounded. So with a slow broker, the command reads more
//! slowly and does not need more memory.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Once;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use clap::builder::PossibleValuesParser;
use indicatif::{ProgressBar, ProgressStyle};
use ringlog_broker_commands::broker_address::BrokerAddress;
use ringlog_broker_commands::failure::Failure;
use ringlog_broker_commands::internal;
use ringlog_broker_commands::misspelled;
use ringlog_broker_commands::output::Output;
use ringlog_broker_commands::stop::{Reason, Stop, unless_stopped};
use ringlog_broker_http::describe::json;
use ringlog_broker_http::describe::position::LEAST_MILLIS;
use ringlog_client::{
    Ack, Acked, Client, Compression, Delivery, DeliveryError, Position, Producer, Record, Scheduler,
    SendError, TrySendError, block_on, block_on_timeout,
};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_reactor::say;
use ringlog_reactor::stdio::Stdin;
use ringlog_reactor::units::{grouped, parse_bytes, parse_duration};

use super::due_time::{self, DueTime};
use super::input::{Input, Stopped};

use super::lines::Lines;
use super::resumed::{self, Passed, Written};
use super::text_forms::TextForms;

/// The most records that wait for the counting thread. Except for very small records, the producer's buffer
/// is the lower limit.
const WAITING_FOR_TALLY: usize = 64 << 10;
/// Larger than the library's default: the input has many records, and none of them waits for a reader.
const BATCH_BYTES: usize = 256 << 10;
/// After a failure, the time limit for the remaining acks.
const CLOSE_WITHIN: Duration = Duration::from_secs(30);

/// Publish records, one a line, from standard input or a file
///
/// The record's value is the line without its line feed. With --format json, each line is a whole record, as
/// `consume --format json` prints it. Exit code 0: every record was acknowledged. After a failed record
/// nothing more is sent, so each partition has a prefix of the input. The last line on standard error has the
/// number of records that were acknowledged, refused, not sent, and unknown (the connection ended before the
/// ack). Refused and unsent records are not in the log. SIGINT, SIGTERM and SIGHUP end the input; records
/// already read are sent, and their acks awaited for up to 30 seconds. A second signal ends the command at
/// once.
#[derive(Args)]
#[command(after_help = "\
Examples:
  ringlog produce orders < orders.txt
  ringlog produce orders --file orders.txt --key-sep : --header source=import
  seq 1000 | ringlog produce orders --partition 3 --ack memory
  printf 'ada:NULL\\n' | ringlog produce orders --key-sep : --null NULL
  ringlog consume orders --format json --until-end | ringlog produce orders-2 --format json
  tail -f app.log | ringlog produce logs --linger 5ms --compression zstd
  echo ann@example.com | ringlog produce reminders --deliver-at +24h
  ringlog produce orders --name import-7 --resume orders.txt   # run it again if it was interrupted
  echo \"$HOSTNAME\" | ringlog produce leader --partition 0 --expect-offset 41   # one succeeds

JSON, one object a line (also what `consume --format json` prints):
{\"partition\":3,\"timestamp\":1769860800000,\"key\":\"a\",\"value\":\"1\",\"headers\":[{\"name\":\"b\",\"value\":\"c\"}]}
Only `value` is required. Bytes that are not UTF-8 are {\"base64\":\"/w==\"}. `timestamp` is in Unix milliseconds \
[default: now]; `topic` and `offset` are ignored. A record goes to its `partition`, unless --partition is given; remove \
the field (jq -c 'del(.partition)') to choose the partition by key.")]
pub struct ProduceArgs {
    /// The topic
    topic: String,
    /// Read lines from this file, or `-` [default: standard input]
    #[arg(long, value_name = "F")]
    file: Option<PathBuf>,
    /// Read lines from this file, without those that an earlier run with the same --name has written
    #[arg(long, value_name = "F", requires = "name", conflicts_with_all = ["file", "ack"])]
    resume: Option<PathBuf>,
    /// The name of an import that can be resumed, for up to seven days after its last record
    #[arg(long, value_name = "NAME", requires = "resume")]
    name: Option<String>,
    /// Whether a line is the value of a record, or a whole record in JSON
    #[arg(long, value_name = "lines|json", default_value = "lines", default_value_if("json", "true", "json"), value_parser = parse_format)]
    format: InputFormat,
    /// Short for --format json
    #[arg(long, conflicts_with = "format")]
    json: bool,
    /// Send every record to this partition
    #[arg(long, value_name = "P")]
    partition: Option<u32>,
    /// Append the first record only if the partition ends at this offset, and the others directly after it
    #[arg(long, value_name = "OFFSET", requires = "partition", conflicts_with = "resume", value_parser = parse_offset)]
    expect_offset: Option<i64>,
    /// The records appear in the topic at this time (UTC, unless it has an offset), after this delay, or at
    /// the Unix milliseconds in each one's header `deliver-at`. Until then, the broker keeps them
    #[arg(long, value_name = "TIME|+DUR|header", conflicts_with_all = ["resume", "expect_offset", "compression"], value_parser = due_time::parse)]
    deliver_at: Option<DueTime>,
    /// Text between key and value: with `--key-sep :` the line `k:v` has key k and value v; a line without it
    /// has no key. `\t` is a tab
    #[arg(long, value_name = "SEP", value_parser = parse_separator)]
    key_sep: Option<String>,
    /// Keys and values with this text become null, such as --null NULL
    #[arg(long, value_name = "TEXT")]
    null: Option<String>,
    /// The input is from Windows: remove the CR of each CR LF, and a byte order mark, which are otherwise
    /// data
    #[arg(long)]
    crlf: bool,
    /// Header for every record; may be given more than once
    #[arg(long, value_name = "K=V", value_parser = parse_header)]
    header: Vec<(String, String)>,
    /// When a record is acknowledged: on stable storage, in the broker's memory, or as soon as it is sent
    #[arg(long, value_name = "disk|memory|none", default_value = "disk", value_parser = parse_ack)]
    ack: Ack,
    /// Size of a full batch in bytes, such as 64k [default: 256k, or the topic's limit]
    #[arg(long, value_name = "N", value_parser = parse_bytes)]
    batch_bytes: Option<u64>,
    /// How long a batch waits for more records, such as 5ms; with 0 it is sent at once
    #[arg(long, value_name = "DUR", default_value = "0", value_parser = parse_duration)]
    linger: Duration,
    /// How batches are compressed
    #[arg(long, value_name = "CODEC", default_value = "none", ignore_case = true,
        value_parser = PossibleValuesParser::new(["none", "gzip", "snappy", "lz4", "zstd"]))]
    compression: String,
    /// How long a record may wait for a broker that cannot be reached, such as 10s [default: 2m]
    #[arg(long, value_name = "DUR", value_parser = parse_duration)]
    delivery_timeout: Option<Duration>,
    /// Succeed if the input has no records, without a check of --partition and --expect-offset
    #[arg(long)]
    allow_empty: bool,
    /// Earlier versions could write to the broker's own topics with this. Scripts may still name it.
    #[arg(long, hide = true)]
    internal: bool,
    /// Print one line for each record: partition and offset, or `- refused`, `- unknown` or `- not sent`.
    /// With `--ack none` or --deliver-at, the offset is -1
    #[arg(long)]
    print_acks: bool,
    #[command(flatten)]
    broker: BrokerAddress,
}

/// The format of the input lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InputFormat {
    Lines,
    Json,
}

impl InputFormat {
    /// The longest line that can be a record. In JSON a byte can take six characters, such as `\u0000`.
    fn max_line_bytes(self) -> usize {
        match self {
            InputFormat::Lines => MAX_BATCH_BYTES,
            InputFormat::Json => 6 * MAX_BATCH_BYTES + 4096,
        }
    }
}

fn parse_format(text: &str) -> Result<InputFormat, String> {
    match text.to_lowercase().as_str() {
        "lines" => Ok(InputFormat::Lines),
        "json" => Ok(InputFormat::Json),
        _ => Err("expected `lines` or `json`".to_owned()),
    }
}

fn parse_offset(text: &str) -> Result<i64, String> {
    let offset = text.parse().ok().filter(|offset| *offset >= 0);
    offset.ok_or_else(|| "expected an offset from 0 on; a partition without records ends at 0".to_owned())
}

fn parse_separator(text: &str) -> Result<String, String> {
    if text.is_empty() { Err("must not be empty".to_owned()) } else { Ok(text.replace("\\t", "\t")) }
}

fn parse_header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("want name=value".to_owned()),
    }
}

fn parse_ack(text: &str) -> Result<Ack, String> {
    match text.to_lowercase().as_str() {
        "disk" => Ok(Ack::Disk),
        "memory" => Ok(Ack::Memory),
        "none" => Ok(Ack::None),
        _ => Err("expected `disk`, `memory` or `none`".to_owned()),
    }
}

fn compression(name: &str) -> Compression {
    match name.to_lowercase().as_str() {
        "gzip" => Compression::Gzip,
        "snappy" => Compression::Snappy,
        "lz4" => Compression::Lz4,
        "zstd" => Compression::Zstd,
        _ => Compression::None,
    }
}

fn check_options(args: &ProduceArgs) -> Result<(), Failure> {
    if args.format == InputFormat::Json && (args.key_sep.is_some() || args.null.is_some()) {
        return Err(Failure::refused("--key-sep and --null work only with --format lines"));
    }
    if args.expect_offset.is_some() && args.ack == Ack::None {
        return Err(Failure::refused("--expect-offset needs the broker's answer; leave out --ack none"));
    }
    if args.delivery_timeout == Some(Duration::ZERO) {
        return Err(Failure::said(
            "--delivery-timeout 0 leaves no time to send a record; give one such as 10s",
        ));
    }
    internal::check_writable(&args.topic)
}

/// Checks the partition and its end, because the input had no record that the broker could refuse.
fn check_without_records(client: &Client, args: &ProduceArgs, partitions: u32) -> Result<(), Failure> {
    let Some(partition) = args.partition else { return Ok(()) };
    if partition >= partitions {
        return Err(Failure::said(SendError::UnknownPartition { partition, partitions }));
    }
    let Some(expected) = args.expect_offset else { return Ok(()) };
    match block_on(client.admin().offsets(&args.topic, partition, Position::End))?.high_watermark {
        end if end == expected => Ok(()),
        end => Err(Failure::said(format!("the log ends at offset {end}, and not at {expected}"))),
    }
}

/// Publishes the input and reports the result.
pub fn run(args: &ProduceArgs) -> Result<(), Failure> {
    check_options(args)?;
    let stop = Stop::at_signals(None)?;
    let output = if args.print_acks { Some(Output::open()?) } else { None };
    let (input, bytes) = open_input(args)?;
    let client = args.broker.connect_unless(&stop)?;
    let producer = build_producer(&client, args)?;
    let partitions = producer.partitions();
    // A pipe can be read only once.
    if let (Some(name), Some(path)) = (&args.name, args.resume.as_ref().filter(|path| path.is_file())) {
        resumed::check(name, &producer, records_of(args, path)?)?;
    }
    let input = Input::start(input, &stop).map_err(Failure::said)?;
    let progress = match args.print_acks && io::stdout().is_terminal() {
        // The acks would be printed into the bar's line.
        true => ProgressBar::hidden(),
        false => progress_bar(bytes),
    };
    let (deliveries, receiver) = sync_channel(WAITING_FOR_TALLY);
    let tally = {
        let (progress, stop) = (progress.clone(), stop.clone());
        thread::spawn(move || Tally::count(receiver, &progress, output, &stop))
    };
    let end = send_all(args, progress.wrap_read(input), &producer, &deliveries, &stop);
    drop(deliveries);
    // Ends the linger time. If there is a reason to stop, this wait ends, and the records already sent still
    // have a limited time for their acks.
    if block_on(unless_stopped(&stop, producer.flush())).is_err() {
        let _ = block_on(producer.close(CLOSE_WITHIN));
    }
    let tally = tally.join().map_err(|_| Failure::said("the thread that counts acks has panicked"))?;
    progress.finish_and_clear();
    if tally.total() == 0 && !args.allow_empty && stop.reason().is_none() {
        check_without_records(&client, args, partitions)?;
    }
    tally.report(&end, stop.reason())
}

/// The records of a file, with the numbers of their lines. The main pass reports invalid ones.
fn records_of<'a>(
    args: &'a ProduceArgs,
    path: &'a Path,
) -> Result<impl Iterator<Item = Result<(u64, Record), Failure>> + 'a, Failure> {
    let file = File::open(path).map_err(Failure::cannot_read(path))?;
    let mut lines = Lines::new(file, args.format.max_line_bytes());
    let texts = std::iter::from_fn(move || lines.next_line().map_err(Failure::cannot_read(path)).transpose());
    Ok((1..).zip(texts).filter_map(|(line, text)| match text {
        Ok(text) => record(args, line, text).ok()?.map(|record| Ok((line, record))),
        Err(failure) => Some(Err(failure)),
    }))
}

fn open_input(args: &ProduceArgs) -> Result<(Box<dyn Read + Send>, Option<u64>), Failure> {
    // `-` means standard input, unless a file has that name: earlier versions read such a file.
    let is_file = |path: &&PathBuf| path.as_os_str() != "-" || path.exists();
    let Some(path) = args.file.as_ref().or(args.resume.as_ref()).filter(is_file) else {
        let input = Stdin::open().map_err(Failure::cannot("read standard input"))?;
        return Ok((Box::new(input), None));
    };
    let file = File::open(path).map_err(Failure::cannot_read(path))?;
    let about = file.metadata().map_err(Failure::cannot_read(path))?;
    Ok((Box::new(file), about.is_file().then_some(about.len())))
}

fn build_producer(client: &Client, args: &ProduceArgs) -> Result<Producer, Failure> {
    let mut builder = client
        .producer(&args.topic)
        .ack(args.ack)
        .linger(args.linger)
        .compression(compression(&args.compression))
        .stop_on_failure(true);
    if let Some(bytes) = args.batch_bytes.or(args.deliver_at.is_none().then_some(BATCH_BYTES as u64)) {
        builder = builder.batch_bytes(usize::try_from(bytes).map_err(Failure::said)?);
    }
    if let Some(timeout) = args.delivery_timeout {
        builder = builder.delivery_timeout(timeout);
    }
    if let Some(name) = &args.name {
        builder = builder.name(name);
    }
    let built = match args.deliver_at {
        Some(_) => block_on(builder.build_scheduler()).map(Scheduler::into_producer),
        None => block_on(builder.build()),
    };
    built.map_err(|error| misspelled::about(&client.admin(), &args.topic, error))
}

/// A progress bar on a terminal, and nothing elsewhere. It counts bytes, because the number of lines is not
/// known.
fn progress_bar(bytes: Option<u64>) -> ProgressBar {
    if !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let (bar, template) = match bytes {
        Some(bytes) => (ProgressBar::new(bytes), "{bar:40} {bytes}/{total_bytes}  {bytes_per_sec}  {msg}"),
        None => (ProgressBar::no_length(), "{spinner} {bytes}  {bytes_per_sec}  {msg}"),
    };
    bar.with_style(ProgressStyle::with_template(template).expect("a template"))
}

/// The number of a line, from 1, and its delivery or the error.
struct Sent {
    line: u64,
    admitted: Result<Delivery, SendError>,
}

/// How the input ended.
enum End {
    /// All lines were read.
    Whole,
    /// There was a reason to stop.
    Stopped,
    /// The input could not be read; the reason.
    Broken(String),
}

/// Sends records until the input ends, a record is refused, or there is a reason to stop.
fn send_all(
    args: &ProduceArgs,
    input: impl Read,
    producer: &Producer,
    deliveries: &SyncSender<Sent>,
    stop: &Stop,
) -> End {
    let mut lines = Lines::new(input, args.format.max_line_bytes());
    let mut written = Written::of(producer);
    let mut next_offset = args.expect_offset;
    let mut forms = TextForms::new(args.format == InputFormat::Lines && !args.crlf);
    for line in 1.. {
        let text = match lines.next_line() {
            Ok(Some(text)) => text,
            Ok(None) => return End::Whole,
            Err(error) if Stopped::is(&error) => return End::Stopped,
            Err(error) => {
                return End::Broken(format!("cannot read the input after line {}: {error}", line - 1));
            }
        };
        if let Some(warning) = forms.warning(line, &text) {
            say!("ringlog: warning: {warning}");
        }
        let record = match record(args, line, text) {
            Ok(Some(record)) => record,
            Ok(None) => continue,
            Err(why) => return End::Broken(format!("line {line} is not a valid record: {why}")),
        };
        let Passed::New(mut record) = written.pass(record, producer) else { continue };
        if let Some(offset) = &mut next_offset {
            record = record.offset(*offset);
            *offset = offset.saturating_add(1);
        }
        let admitted = send(producer, record, stop);
        let refused = admitted.is_err();
        // After a failed record nothing more is sent, so that the log has a prefix of the input.
        if deliveries.send(Sent { line, admitted }).is_err()
            || refused
            || stop.reason() == Some(Reason::RecordFailed)
        {
            return End::Stopped;
        }
    }
    End::Whole
}

/// Usually a record is admitted at once. Only a full buffer makes it wait.
fn send(producer: &Producer, record: Record, stop: &Stop) -> Result<Delivery, SendError> {
    match producer.try_send(record) {
        Ok(delivery) => Ok(delivery),
        Err(TrySendError::Full(record)) => {
            let mut admission = pin!(producer.send(record));
            match block_on(unless_stopped(stop, admission.as_mut())) {
                Ok(admitted) => admitted,
                // The record was already read, so it still gets a limited time.
                Err(_) => block_on_timeout(CLOSE_WITHIN, admission).unwrap_or(Err(SendError::Closed)),
            }
        }
        Err(TrySendError::Refused(error)) => Err(error),
    }
}

/// The record of a line, from its number and its text. `None` for a blank line between JSON objects.
fn record(args: &ProduceArgs, number: u64, line: Bytes) -> Result<Option<Record>, String> {
    let may_have_mark = number == 1 && (args.format == InputFormat::Json || args.crlf);
    let line = if may_have_mark { json::without_mark(line)? } else { line };
    let mut record = match args.format {
        InputFormat::Lines => text_record(args, line),
        InputFormat::Json if line.trim_ascii().is_empty() => return Ok(None),
        InputFormat::Json => json::read(&line, warn_of_unit)?,
    };
    for (name, value) in &args.header {
        record = record.header(name.as_str(), value.clone());
    }
    if let Some(due) = args.deliver_at {
        record = due.set(record)?;
    }
    Ok(Some(match args.partition {
        Some(partition) => record.partition(partition),
        None => record,
    }))
}

fn text_record(args: &ProduceArgs, line: Bytes) -> Record {
    let line = if args.crlf && line.ends_with(b"\r") { line.slice(..line.len() - 1) } else { line };
    let (key, value) = split_key(args.key_sep.as_deref(), line);
    let not_null = |text: &Bytes| args.null.as_ref().is_none_or(|null| text != null.as_bytes());
    let record = if not_null(&value) { Record::new(value) } else { Record::default() };
    match key.filter(not_null) {
        Some(key) => record.key(key),
        None => record,
    }
}

fn split_key(separator: Option<&str>, line: Bytes) -> (Option<Bytes>, Bytes) {
    let Some(separator) = separator.map(str::as_bytes) else { return (None, line) };
    match line.windows(separator.len()).position(|window| window == separator) {
        Some(at) => (Some(line.slice(..at)), line.slice(at + separator.len()..)),
        None => (None, line),
    }
}

/// The results of the records.
#[derive(Default)]
struct Tally {
    acked: u64,
    refused: u64,
    unknown: u64,
    not_sent: u64,
    /// The first line that failed, from 1, and the reason.
    first_failure: Option<(u64, String)>,
    /// The last line that was refused.
    last_refused: u64,
    /// Why some outcomes could not be printed.
    unprinted: Option<String>,
}

impl Tally {
    fn count(
        deliveries: Receiver<Sent>,
        progress: &ProgressBar,
        mut output: Option<Output>,
        stop: &Stop,
    ) -> Tally {
        let (mut tally, mut was_refused) = (Tally::default(), false);
        while let Some(sent) = tally.next(&deliveries, &mut output) {
            assert!(!was_refused, "no record follows one that the producer has refused");
            was_refused = sent.admitted.is_err();
            let outcome = match sent.admitted {
                Ok(delivery) => tally.wait_for(delivery, &mut output).map_err(Refusal::Delivery),
                Err(error) => Err(Refusal::Send(error)),
            };
            if outcome.is_err() {
                stop.raise(Reason::RecordFailed);
            }
            tally.print(&mut output, |output| print_outcome(output, &outcome));
            tally.add(sent.line, outcome);
            if tally.total().is_multiple_of(1_024) {
                progress.set_message(format!("{} acked", grouped(tally.acked)));
            }
        }
        tally.print(&mut output, Output::flush);
        tally
    }

    /// Returns the next record to wait for. If none is there, writes out the buffer first, because the input
    /// may stay silent forever.
    fn next(&mut self, deliveries: &Receiver<Sent>, output: &mut Option<Output>) -> Option<Sent> {
        if let Ok(sent) = deliveries.try_recv() {
            return Some(sent);
        }
        self.print(output, Output::flush);
        deliveries.recv().ok()
    }

    fn wait_for(
        &mut self,
        mut delivery: Delivery,
        output: &mut Option<Output>,
    ) -> Result<Acked, DeliveryError> {
        let mut result = None;
        self.print(output, |output| {
            result = Some(output.wait_for(&mut delivery)?);
            Ok(())
        });
        result.unwrap_or_else(|| delivery.wait())
    }

    /// Prints an outcome, if standard output can still be written. A closed output does not stop the command.
    fn print(&mut self, output: &mut Option<Output>, print: impl FnOnce(&mut Output) -> Result<(), Failure>) {
        let Some(Err(failure)) = output.as_mut().map(print) else { return };
        *output = None;
        if !matches!(failure, Failure::OutputClosed) {
            self.unprinted = Some(failure.message().to_owned());
        }
    }

    fn add(&mut self, line: u64, outcome: Result<Acked, Refusal>) {
        let Err(refusal) = outcome else {
            self.acked += 1;
            return;
        };
        if self.first_failure.is_none() {
            self.first_failure = Some((line, refusal.to_string()));
        }
        match refusal.fate() {
            Fate::Refused => (self.refused, self.last_refused) = (self.refused + 1, line),
            Fate::Unknown => self.unknown += 1,
            Fate::NotSent => self.not_sent += 1,
        }
    }

    fn total(&self) -> u64 {
        self.acked + self.refused + self.unknown + self.not_sent
    }

    /// Prints the totals on standard error, in a form that scripts can parse.
    fn report(&self, end: &End, stopped: Option<Reason>) -> Result<(), Failure> {
        if let End::Broken(why) = end {
            say!("ringlog: {why}");
        }
        if let Some((line, why)) = &self.first_failure {
            say!("ringlog: line {line} failed: {why}");
        }
        if self.refused > 1 {
            say!(
                "ringlog: {} records up to line {} were refused; a broker refuses a batch as a whole, so the cause may be in any of them",
                self.refused,
                self.last_refused
            );
        }
        if let Some(why) = &self.unprinted {
            say!("ringlog: {why}");
        }
        let all_acked = self.acked == self.total();
        let signal = match stopped {
            Some(Reason::Signal(signal)) if !all_acked || !matches!(end, End::Whole) => Some(signal),
            _ => None,
        };
        if let Some(signal) = signal {
            say!("ringlog: stopped by {} before the end of the input", signal.name());
        }
        let Tally { acked, refused, unknown, not_sent, .. } = self;
        match all_acked {
            true => say!("acked {acked} of {acked} records"),
            false => say!(
                "acked {acked}, refused {refused}, unknown {unknown}, not sent {not_sent} of {} records",
                self.total()
            ),
        }
        match signal {
            Some(signal) => Err(Failure::Stopped(signal)),
            None if all_acked && matches!(end, End::Whole) && self.unprinted.is_none() => Ok(()),
            None => Err(Failure::Told(1)),
        }
    }
}

/// Why a line is not in the log, or may not be.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(transparent)]
    Send(SendError),
    #[error(transparent)]
    Delivery(DeliveryError),
}

/// The outcome of a record without an ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// Refused, and so not in the log.
    Refused,
    /// The record may be in the log or not.
    Unknown,
    /// Not sent, and so not in the log.
    NotSent,
}

impl Refusal {
    fn fate(&self) -> Fate {
        match self {
            Refusal::Delivery(error) if error.is_outcome_unknown() => Fate::Unknown,
            Refusal::Send(SendError::Closed)
            | Refusal::Delivery(
                DeliveryError::NotSent
                | DeliveryError::TimedOut { .. }
                | DeliveryError::TopicRecreated { .. }
                | DeliveryError::Closed,
            ) => Fate::NotSent,
            Refusal::Send(_) | Refusal::Delivery(_) => Fate::Refused,
        }
    }
}

fn print_outcome(output: &mut Output, outcome: &Result<Acked, Refusal>) -> Result<(), Failure> {
    output.write(|out| match outcome.as_ref().map_err(Refusal::fate) {
        Ok(acked) => writeln!(out, "{} {}", acked.partition, acked.offset),
        Err(Fate::Refused) => writeln!(out, "- refused"),
        Err(Fate::Unknown) => writeln!(out, "- unknown"),
        Err(Fate::NotSent) => writeln!(out, "- not sent"),
    })
}

/// Warns once of a timestamp that is probably in another unit, because retention uses timestamps.
fn warn_of_unit(timestamp: i64) {
    static WARNED: Once = Once::new();
    let unit = match timestamp / (LEAST_MILLIS / 1_000) {
        1..1_000 => "seconds",
        1_000_000.. => "microseconds or nanoseconds",
        _ => return,
    };
    WARNED.call_once(|| {
        say!("ringlog: warning: the timestamp {timestamp} looks like {unit}, and counts as milliseconds")
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_ends_at_the_first_separator() {
        let split = |line: &'static str| split_key(Some(":"), Bytes::from(line));
        assert_eq!(split("k:v:w"), (Some("k".into()), "v:w".into()));
        assert_eq!(split(":v"), (Some("".into()), "v".into()));
        assert_eq!(split("plain"), (None, "plain".into()));
    }

    #[test]
    fn a_separator_may_be_a_tab_or_longer_than_one_byte() {
        assert_eq!(parse_separator("\\t"), Ok("\t".to_owned()));
        assert_eq!(split_key(Some("=>"), Bytes::from("a=b=>c")), (Some("a=b".into()), "c".into()));
        assert!(parse_separator("").is_err());
    }

    #[test]
    fn the_tally_tells_refused_from_unknown_and_from_not_sent() {
        let mut tally = Tally::default();
        let too_large = SendError::TooLarge { bytes: 9, limit: 8 };
        tally.add(1, Ok(Acked { partition: 0, offset: 0 }));
        tally.add(3, Err(Refusal::Delivery(DeliveryError::OutcomeUnknown)));
        tally.add(4, Err(Refusal::Send(too_large)));
        tally.add(5, Err(Refusal::Delivery(DeliveryError::NotSent)));
        tally.add(6, Err(Refusal::Send(SendError::Closed)));
        assert_eq!((tally.acked, tally.refused, tally.unknown, tally.not_sent), (1, 1, 1, 2));
        assert_eq!(tally.first_failure.as_ref().map(|(line, _)| *line), Some(3));
        assert!(tally.report(&End::Whole, None).is_err());
    }
}
