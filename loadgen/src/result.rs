//! The result of a run, and its JSON file.
//!
//! The file has whole histograms besides their percentiles, because percentiles of several runs cannot be
//! combined. To combine intervals, workers or runs, add the histograms and read the percentiles of the sum.
//! Histograms contain nanoseconds. The other latencies are in microseconds, as their names say.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer, V2DeflateSerializer};
use serde::{Deserialize, Serialize};

use crate::target::AckClass;

/// The format that this program writes, and the only one that it reads.
pub const SCHEMA: u64 = 1;

/// The percentiles in each [`Latency`], with their names in the JSON file.
pub const PERCENTILES: [(&str, f64); 5] =
    [("50", 50.0), ("90", 90.0), ("99", 99.0), ("99.9", 99.9), ("99.99", 99.99)];

/// A complete or interrupted run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunResult {
    /// Version of this format: [`SCHEMA`].
    pub schema: u64,
    /// The command that was run.
    pub command: Command,
    /// When the run began, in RFC 3339 with its offset from UTC.
    pub started: String,
    /// The machine and the target.
    pub environment: Environment,
    /// All settings, including defaults and the seed.
    pub settings: BTreeMap<String, serde_json::Value>,
    /// Whether the run has done everything that was planned.
    pub complete: bool,
    /// Why the run is incomplete.
    pub reason: Option<String>,
    /// Why the run's figures are not valid: the generator's own lateness, or another cause.
    pub void: Option<String>,
    /// The result of the verification. `None` if nothing was verified.
    pub verification: Option<Verification>,
    /// The phases: one for a simple run; one per rate for a sweep; "preload", "catch-up" and "after" for a
    /// catch-up.
    pub phases: Vec<Phase>,
    /// The highest rate that the target handled, in records per second. Only for a sweep.
    pub saturation: Option<f64>,
    /// How long the consumers took to catch up, in seconds. Only for a catch-up.
    #[serde(default)]
    pub caught_up_seconds: Option<f64>,
}

/// The commands that have a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Command {
    /// Producers only.
    Produce,
    /// Consumers only, which read existing records.
    Consume,
    /// Producers, and consumers that read at the same time.
    EndToEnd,
    /// Consumers that read a backlog while producers continue.
    CatchUp,
    /// Increasing rates, to find the one where the target saturates.
    Sweep,
}

impl fmt::Display for Command {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(match self {
            Command::Produce => "produce",
            Command::Consume => "consume",
            Command::EndToEnd => "end-to-end",
            Command::CatchUp => "catch-up",
            Command::Sweep => "sweep",
        })
    }
}

/// The machine and the target of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Environment {
    /// Release of the kernel.
    pub kernel: String,
    /// Model of the CPU.
    pub cpu: String,
    /// CPUs that the generator may use.
    pub cpus: u64,
    /// Memory of the machine, in bytes.
    pub memory_bytes: u64,
    /// File system of the broker's data directory, if the broker is on this machine and the directory is
    /// known.
    pub filesystem: Option<String>,
    /// The disk of that file system, such as `/dev/sda1`.
    #[serde(default)]
    pub disk: Option<String>,
    /// Version of the generator.
    pub loadgen_version: String,
    /// The target.
    pub target: Target,
    /// The driver of the client, such as `thread`, `tokio` or `glommio`.
    pub client_driver: String,
}

/// The target of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Target {
    /// Name of the product.
    pub name: String,
    /// The version that the product reports.
    pub version: String,
    /// The address that was used.
    pub address: String,
    /// What an acknowledgement meant in this run. Only runs of one class can be compared.
    pub ack_class: AckClass,
    /// The product's settings that affect the figures.
    pub settings: BTreeMap<String, serde_json::Value>,
}

/// The result of the verification.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    /// Records that were checked.
    pub checked: u64,
    /// Records that were acknowledged but never received.
    pub lost: u64,
    /// Records that were received more than once.
    pub doubled: u64,
    /// Records that were received after a later record of the same producer and partition.
    pub reordered: u64,
    /// Records with a wrong checksum, or without a stamp of this run.
    pub damaged: u64,
    /// Records that were received but never acknowledged. This is allowed, because the outcome of such a send
    /// is unknown.
    pub unacked_seen: u64,
    /// Descriptions of the first problems: producer, sequence, partition, offset.
    pub first_problems: Vec<String>,
}

impl Verification {
    /// Whether there were no problems.
    pub fn passed(&self) -> bool {
        self.lost == 0 && self.doubled == 0 && self.reordered == 0 && self.damaged == 0
    }
}

/// A part of a run with a constant load.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Phase {
    /// The phase's name, such as "run", "catch-up" or the rate of a sweep's step.
    pub label: String,
    /// The rate of the schedule, in records per second. `None` without a schedule.
    pub offered_per_second: Option<f64>,
    /// The phase's length in seconds, without the warm-up.
    pub seconds: f64,
    /// Records handed to the client.
    pub sent: u64,
    /// Records acknowledged.
    pub acked: u64,
    /// Records refused, or whose outcome is unknown.
    pub failed: u64,
    /// Records that consumers received.
    pub received: u64,
    /// Payload sent, in bytes.
    pub bytes_sent: u64,
    /// Payload received, in bytes.
    pub bytes_received: u64,
    /// The latency from when a record was due to its acknowledgement.
    pub ack: Option<Latency>,
    /// The latency from when a record was due until a consumer had it.
    pub end_to_end: Option<Latency>,
    /// The time from when a record was due until it was sent, without delays that the target has caused.
    pub lateness: Option<Latency>,
    /// The CPU time that was used.
    pub cpu: Cpu,
    /// Why the latencies of this phase are not valid, if other phases are: used for the steps of a sweep.
    #[serde(default)]
    pub void: Option<String>,
    /// One interval for each second.
    pub intervals: Vec<Interval>,
    /// How many times each error has occurred.
    pub errors: BTreeMap<String, u64>,
}

impl Phase {
    /// How many records are complete: the acknowledged ones, the received ones if there were no producers, or
    /// the sent ones if there are no acknowledgements.
    pub fn records(&self) -> u64 {
        [self.acked, self.received, self.sent].into_iter().find(|count| *count > 0).unwrap_or(0)
    }
}

/// CPU time of a phase, in seconds of one core.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Cpu {
    /// CPU time of the generator's process.
    pub loadgen_seconds: f64,
    /// CPU time of the broker's process, if it was found on this machine.
    pub broker_seconds: Option<f64>,
    /// CPU time of the whole machine, including the kernel and other processes.
    pub machine_busy_seconds: f64,
    /// The CPU time for each record; `None` without records.
    pub per_record_us: Option<CpuPerRecord>,
}

/// CPU time per record, in microseconds of one core.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CpuPerRecord {
    /// CPU time of the generator's process.
    pub loadgen: f64,
    /// CPU time of the broker's process.
    pub broker: Option<f64>,
    /// CPU time of the whole machine.
    pub machine: f64,
}

impl Cpu {
    /// The CPU time that was used for this many records.
    pub fn new(
        loadgen_seconds: f64,
        broker_seconds: Option<f64>,
        machine_busy_seconds: f64,
        records: u64,
    ) -> Cpu {
        let each = |seconds: f64| seconds * 1e6 / records as f64;
        let per_record_us = (records > 0).then(|| CpuPerRecord {
            loadgen: each(loadgen_seconds),
            broker: broker_seconds.map(each),
            machine: each(machine_busy_seconds),
        });
        Cpu { loadgen_seconds, broker_seconds, machine_busy_seconds, per_record_us }
    }
}

/// One second of a phase.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Interval {
    /// The interval's start, in seconds since [`RunResult::started`], so that all phases of a run have one
    /// time axis.
    pub at_seconds: f64,
    /// The interval's length in seconds. The last interval of a phase may be shorter than the others.
    #[serde(default = "one_second")]
    pub seconds: f64,
    /// Records handed to the client.
    pub sent: u64,
    /// Records acknowledged.
    pub acked: u64,
    /// Records refused, or whose outcome is unknown.
    pub failed: u64,
    /// Records that consumers received.
    pub received: u64,
    /// Payload sent, in bytes.
    pub bytes_sent: u64,
    /// Payload received, in bytes.
    pub bytes_received: u64,
    /// How many records the consumers had not received at the end of the interval, if that is known.
    #[serde(default)]
    pub backlog: Option<u64>,
    /// The latencies of the acknowledgements in this second.
    pub ack: Option<IntervalLatency>,
    /// The latencies of the records that were received in this second.
    pub end_to_end: Option<IntervalLatency>,
    /// The generator's lateness, p99, in microseconds.
    pub lateness_p99_us: Option<f64>,
    /// CPU of the generator, as a fraction of one core.
    pub cpu_loadgen: f64,
    /// CPU of the broker, as a fraction of one core.
    pub cpu_broker: Option<f64>,
    /// CPU of the whole machine, as a fraction of one core: up to the number of cores.
    pub cpu_machine: f64,
}

fn one_second() -> f64 {
    1.0
}

/// A distribution of latencies.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Latency {
    /// The number of values.
    pub count: u64,
    /// The mean, in microseconds.
    pub mean_us: f64,
    /// The smallest value, in microseconds.
    pub min_us: f64,
    /// The largest value, in microseconds.
    pub max_us: f64,
    /// The [`PERCENTILES`] by name, in microseconds.
    pub percentiles: BTreeMap<String, f64>,
    /// The whole distribution.
    pub histogram: EncodedHistogram,
}

impl Latency {
    /// Summarises a histogram of nanoseconds. `None` if it is empty.
    pub fn of(histogram: &Histogram<u64>) -> Option<Latency> {
        (!histogram.is_empty()).then(|| Latency {
            count: histogram.len(),
            mean_us: histogram.mean() / 1e3,
            min_us: micros(histogram.min()),
            max_us: micros(histogram.max()),
            percentiles: PERCENTILES
                .iter()
                .map(|(name, percentile)| {
                    ((*name).to_owned(), micros(histogram.value_at_percentile(*percentile)))
                })
                .collect(),
            histogram: EncodedHistogram::of(histogram),
        })
    }

    /// One of the [`PERCENTILES`] by name, in microseconds. `None` for other names.
    pub fn percentile_us(&self, name: &str) -> Option<f64> {
        self.percentiles.get(name).copied()
    }
}

/// The latencies of one interval.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct IntervalLatency {
    /// Median, in microseconds.
    pub p50_us: f64,
    /// 99th percentile, in microseconds.
    pub p99_us: f64,
    /// The largest value, in microseconds.
    pub max_us: f64,
    /// The whole distribution.
    pub histogram: EncodedHistogram,
}

impl IntervalLatency {
    /// Summarises a histogram of nanoseconds. `None` if it is empty.
    pub fn of(histogram: &Histogram<u64>) -> Option<IntervalLatency> {
        (!histogram.is_empty()).then(|| IntervalLatency {
            p50_us: micros(histogram.value_at_percentile(50.0)),
            p99_us: micros(histogram.value_at_percentile(99.0)),
            max_us: micros(histogram.max()),
            histogram: EncodedHistogram::of(histogram),
        })
    }
}

fn micros(nanos: u64) -> f64 {
    nanos as f64 / 1e3
}

/// A histogram of nanoseconds as text: HdrHistogram's compressed V2 format in base64, as in its logs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncodedHistogram(String);

impl EncodedHistogram {
    /// Encodes a histogram.
    pub fn of(histogram: &Histogram<u64>) -> EncodedHistogram {
        let mut bytes = Vec::new();
        V2DeflateSerializer::new()
            .serialize(histogram, &mut bytes)
            .expect("a Vec takes every write, and a histogram of times is far below the format's 4 GiB");
        EncodedHistogram(STANDARD.encode(bytes))
    }

    /// Decodes the histogram. The range of the result grows when other histograms are added.
    pub fn decode(&self) -> Result<Histogram<u64>, ResultError> {
        let bytes = STANDARD.decode(&self.0).map_err(|_| ResultError::BadHistogram)?;
        let mut histogram: Histogram<u64> =
            Deserializer::new().deserialize(&mut bytes.as_slice()).map_err(|_| ResultError::BadHistogram)?;
        histogram.auto(true);
        Ok(histogram)
    }
}

/// The sum of several histograms. `None` if there are none.
pub fn merge<'a>(
    parts: impl IntoIterator<Item = &'a EncodedHistogram>,
) -> Result<Option<Histogram<u64>>, ResultError> {
    let mut sum: Option<Histogram<u64>> = None;
    for part in parts {
        let part = part.decode()?;
        match &mut sum {
            Some(sum) => sum.add(&part).map_err(|_| ResultError::BadHistogram)?,
            None => sum = Some(part),
        }
    }
    Ok(sum)
}

/// Why a result cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ResultError {
    /// The file cannot be read.
    #[error("cannot read {}: {error}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        error: std::io::Error,
    },
    /// The file is not a result.
    #[error(
        "{} is not a result of ringlog-loadgen ({detail}); a run writes one with --json FILE",
        path.display()
    )]
    NoResult {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        detail: String,
    },
    /// The result was written by another version.
    #[error(
        "{} has schema {found}, this ringlog-loadgen reads schema {SCHEMA}: \
         use the version that wrote it, or measure again",
        path.display()
    )]
    UnknownSchema {
        /// The file.
        path: PathBuf,
        /// The schema of the file.
        found: String,
    },
    /// A histogram in the result is corrupt.
    #[error("a histogram is damaged: it is not base64 of HdrHistogram's format V2")]
    BadHistogram,
}

/// The largest result file that is read. Even a run of several days writes far less.
const MAX_FILE_BYTES: u64 = 256 << 20;

impl RunResult {
    /// Reads a file, and checks that every histogram in it can be decoded.
    pub fn read(path: &Path) -> Result<RunResult, ResultError> {
        let text = ringlog_reactor::small_file::read(path, MAX_FILE_BYTES)
            .map_err(|error| ResultError::Unreadable { path: path.to_owned(), error })?;
        RunResult::parse(&text, path)
    }

    /// Parses a file. The path is used only in errors.
    pub fn parse(text: &[u8], path: &Path) -> Result<RunResult, ResultError> {
        let no_result = |detail: String| ResultError::NoResult { path: path.to_owned(), detail };
        let value: serde_json::Value =
            serde_json::from_slice(text).map_err(|error| no_result(format!("not JSON: {error}")))?;
        match value.get("schema") {
            None => return Err(no_result("it has no schema".to_owned())),
            Some(schema) if schema.as_u64() != Some(SCHEMA) => {
                return Err(ResultError::UnknownSchema { path: path.to_owned(), found: schema.to_string() });
            }
            Some(_) => {}
        }
        let result: RunResult =
            serde_json::from_value(value).map_err(|error| no_result(error.to_string()))?;
        for histogram in result.histograms() {
            histogram.decode().map_err(|error| no_result(error.to_string()))?;
        }
        Ok(result)
    }

    fn histograms(&self) -> impl Iterator<Item = &EncodedHistogram> {
        self.phases.iter().flat_map(|phase| {
            let whole = [&phase.ack, &phase.end_to_end, &phase.lateness].into_iter().flatten();
            let parts = phase.intervals.iter().flat_map(|interval| [&interval.ack, &interval.end_to_end]);
            whole.map(|latency| &latency.histogram).chain(parts.flatten().map(|latency| &latency.histogram))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(values: impl IntoIterator<Item = u64>) -> Histogram<u64> {
        let mut histogram = Histogram::new_with_bounds(1, 60_000_000_000, 3).unwrap();
        values.into_iter().for_each(|value| histogram.record(value).unwrap());
        histogram
    }

    #[test]
    fn fuzz_result() {
        // The header of a histogram can ask for any range with five digits, and HdrHistogram allocates that
        // much memory.
        let target = ringlog_fuzz::Target::new("result").corpus(env!("CARGO_MANIFEST_DIR"));
        target.allowing(256 << 20, 64).rounds(4_000).run(|text| {
            let result = RunResult::parse(text, Path::new("a.json")).map_err(|error| error.to_string())?;
            let again = serde_json::to_vec(&result).map_err(|error| error.to_string())?;
            let read = RunResult::parse(&again, Path::new("a.json")).map_err(|error| error.to_string());
            assert_eq!(read.as_ref(), Ok(&result));
            Ok(())
        });
    }

    fn parse(text: &str) -> Result<RunResult, ResultError> {
        RunResult::parse(text.as_bytes(), Path::new("a.json"))
    }

    #[test]
    fn a_latency_states_microseconds_and_keeps_the_histogram() {
        let whole = histogram((1..=1000).map(|us| us * 1000));
        let latency = Latency::of(&whole).unwrap();
        assert_eq!(latency.count, 1000);
        assert!((latency.percentile_us("50").unwrap() - 500.0).abs() < 1.0);
        assert!((latency.percentile_us("99.9").unwrap() - 999.0).abs() < 2.0);
        assert_eq!(latency.histogram.decode().unwrap(), whole);
    }

    #[test]
    fn nothing_measured_is_no_latency() {
        assert_eq!(Latency::of(&histogram([])), None);
        assert_eq!(IntervalLatency::of(&histogram([])), None);
    }

    #[test]
    fn merging_adds_the_counts_even_beyond_the_first_one_s_range() {
        let mut narrow = Histogram::<u64>::new_with_bounds(1, 1_000_000, 3).unwrap();
        narrow.record(1_000).unwrap();
        let parts = [EncodedHistogram::of(&narrow), EncodedHistogram::of(&histogram([50_000_000_000]))];
        let sum = merge(&parts).unwrap().unwrap();
        assert_eq!(sum.len(), 2);
        assert!(sum.max() >= 50_000_000_000);
    }

    #[test]
    fn cpu_by_record_is_in_microseconds_and_absent_without_records() {
        let cpu = Cpu::new(1.0, None, 3.0, 1_000_000).per_record_us.unwrap();
        assert_eq!((cpu.loadgen, cpu.broker, cpu.machine), (1.0, None, 3.0));
        assert_eq!(Cpu::new(1.0, None, 3.0, 0).per_record_us, None);
    }

    #[test]
    fn another_schema_is_named() {
        let words = parse(r#"{"schema": 2}"#).unwrap_err().to_string();
        assert!(words.contains("a.json has schema 2") && words.contains("reads schema 1"), "{words}");
    }

    #[test]
    fn a_file_that_is_not_a_result_is_refused() {
        for text in ["", "hello", "[1]", "{}", r#"{"schema": 1}"#, r#"{"schema": 1, "command": "dance"}"#] {
            let words = parse(text).unwrap_err().to_string();
            assert!(words.starts_with("a.json is not a result of ringlog-loadgen"), "{text:?}: {words}");
        }
    }

    #[test]
    fn a_damaged_histogram_is_an_error() {
        for text in ["!", "", "AAAA", "HISTFAAAAB"] {
            assert!(EncodedHistogram(text.to_owned()).decode().is_err(), "{text:?} was taken");
        }
    }
}
