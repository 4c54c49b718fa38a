//! The options of the commands, and checks that involve several of them.

use std::num::NonZeroUsize;
use std::thread::available_parallelism;
use std::time::Duration;

use clap::Args;
use ringlog_client::{Ack, Compression};
use ringlog_flags::BrokerFlags;
use ringlog_reactor::units::{parse_bytes, parse_duration};

use crate::ringlog::Driver;
use crate::workload::{Arrivals, Keys, Load, Payload, Sizes};

const DEFAULT_RATE: f64 = 1000.0;
/// The highest allowed rate. Above it, the time between two records is less than a nanosecond.
const MAX_RATE: f64 = 1e9;
const MAX_MEMBERS: u32 = 1024;
/// The default of `--spin` if there are more CPUs than threads: twice the time that a sleeping thread of a
/// virtual machine needs to wake up.
const SPIN: Duration = Duration::from_micros(100);

/// The options that all runs have.
#[derive(Args, Clone, Debug)]
#[command(
    mut_arg("broker", |arg| arg.alias("servers").help_heading("Target")),
    mut_arg("connect_timeout", |arg| arg.help("How long to wait for a broker that has just been started [default: 10s]").help_heading("Target"))
)]
pub struct RunArgs {
    #[command(flatten)]
    pub broker: BrokerFlags,
    /// Consumers read at a replica in this rack, if one is in sync
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true, help_heading = "Target")]
    pub rack: String,
    /// What an ack means: the record is on stable storage, in the broker's memory, or unknown
    #[arg(long, value_name = "disk|memory|none", default_value = "disk", value_parser = parse_ack, help_heading = "Target")]
    pub ack: Ack,
    /// The largest size of a batch
    #[arg(long, value_name = "BYTES", default_value = "64k", value_parser = parse_bytes, help_heading = "Target")]
    pub batch_bytes: u64,
    /// How long a batch waits for more records
    #[arg(long, value_name = "TIME", default_value = "0", value_parser = parse_duration, help_heading = "Target")]
    pub linger: Duration,
    /// How batches are compressed
    #[arg(long, value_name = "none|gzip|snappy|lz4|zstd", default_value = "none", value_parser = parse_compression, help_heading = "Target")]
    pub compression: Compression,
    /// Where the client's connections run
    #[arg(long, value_enum, default_value = "thread", help_heading = "Target")]
    pub driver: Driver,
    /// What idle threads of the generator do: sleep at once, or poll for 50 µs before that
    #[arg(long, value_enum, default_value = "block", help_heading = "Target")]
    pub wait: Wait,
    /// Number of clients, each with its own connections; producers and consumers share them
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1024), help_heading = "Target")]
    pub connections: u32,
    /// The broker's process, to measure its CPU time [default: the process that listens at the first broker's
    /// address on this machine]
    #[arg(long, value_name = "PID", help_heading = "Target")]
    pub broker_pid: Option<u32>,

    /// The topic; created if it does not exist, and not deleted. With --topics, the first part of the names
    /// [default: a new topic, deleted at the end]
    #[arg(long, value_name = "NAME", help_heading = "Workload")]
    pub topic: Option<String>,
    /// The number of topics
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000), help_heading = "Workload")]
    pub topics: u32,
    /// The number of partitions of a new topic
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000), help_heading = "Workload")]
    pub partitions: u32,
    /// The number of producers; those of one topic share its partitions [default: one for each topic]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_MEMBERS)), help_heading = "Workload")]
    pub producers: Option<u32>,
    /// The sizes of the values: `1k`, `uniform:100..2k`, or with weights `list:100*80,1k*20`
    #[arg(long, value_name = "SIZES", default_value = "1k", help_heading = "Workload")]
    pub size: Sizes,
    /// The content of the values: `random`, or `lines:FILE`, which also sets the sizes
    #[arg(long, value_name = "PAYLOAD", default_value = "random", help_heading = "Workload")]
    pub payload: Payload,
    /// The keys of the records: `none`, `uniform:N` or `zipf:N,S`
    #[arg(long, value_name = "KEYS", default_value = "none", help_heading = "Workload")]
    pub keys: Keys,
    /// The seed of all random choices
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Workload")]
    pub seed: u64,

    /// The number of threads of the generator; producers and consumers share them
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64), help_heading = "Generator")]
    pub threads: u32,
    /// How long to run before the measurement starts [default: 1s; 0 for consume and catch-up]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Generator")]
    pub warm_up: Option<Duration>,
    /// Give up when a record takes longer, or when nothing happens for this long
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_timeout, help_heading = "Generator")]
    pub timeout: Duration,
    /// Continue after a record has failed (the exit code is still 1)
    #[arg(long, help_heading = "Generator")]
    pub keep_going: bool,
    /// The most records without an answer, over all producers. At this limit the producers wait, but their
    /// schedule continues
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..=100_000_000), help_heading = "Generator")]
    pub max_outstanding: u64,
    /// Poll for this long before a record is due, because waking up can take longer than an ack. 0 only
    /// sleeps [default: 100us; 0 unless there are more CPUs than --threads]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Generator")]
    pub spin: Option<Duration>,
}

/// The options for the rate of the producers.
#[derive(Args, Clone, Debug)]
pub struct LoadArgs {
    /// Open loop: records per second over all producers, due even when the broker is slow [default: 1000]
    #[arg(long, value_name = "N", value_parser = parse_rate, conflicts_with_all = ["depth", "unlimited"], help_heading = "Load")]
    pub rate: Option<f64>,
    /// How the records of an open loop are distributed in time
    #[arg(long, value_name = "constant|poisson", default_value = "constant", value_parser = parse_arrivals, conflicts_with_all = ["depth", "unlimited"], help_heading = "Load")]
    pub arrivals: Arrivals,
    /// Closed loop: each producer keeps this many records in flight
    #[arg(long, value_name = "N", conflicts_with = "unlimited", value_parser = clap::value_parser!(u32).range(1..=1_000_000), help_heading = "Load")]
    pub depth: Option<u32>,
    /// Send as fast as the client accepts records
    #[arg(long, help_heading = "Load")]
    pub unlimited: bool,
}

/// The options for the length of a run.
#[derive(Args, Clone, Debug)]
pub struct LengthArgs {
    /// How long to send records, after the warm-up [default: 10s]
    #[arg(long, value_name = "TIME", conflicts_with = "records", value_parser = parse_positive_duration, help_heading = "Load")]
    pub duration: Option<Duration>,
    /// How many records to send, after the warm-up
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), help_heading = "Load")]
    pub records: Option<u64>,
}

/// The options for consumers.
#[derive(Args, Clone, Debug)]
pub struct ConsumerArgs {
    /// The number of consumers; those of one topic share its partitions [default: one for each topic]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_MEMBERS)), help_heading = "Workload")]
    pub consumers: Option<u32>,
}

impl ConsumerArgs {
    /// The number of consumers; by default one for each topic.
    pub fn count(&self, run: &RunArgs) -> u32 {
        self.consumers.unwrap_or(run.topics)
    }
}

/// What idle threads do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Wait {
    /// Sleep at once.
    Block,
    /// Poll for a while first.
    Spin,
}

impl LoadArgs {
    /// The load that these options describe.
    pub fn load(&self) -> Load {
        match (self.depth, self.unlimited) {
            (Some(depth), _) => Load::Depth(depth),
            (None, true) => Load::Unlimited,
            (None, false) => {
                Load::Rate { per_second: self.rate.unwrap_or(DEFAULT_RATE), arrivals: self.arrivals }
            }
        }
    }
}

impl LengthArgs {
    /// The duration. `None` if the number of records limits the run.
    pub fn duration(&self) -> Option<Duration> {
        match self.records {
            Some(_) => None,
            None => Some(self.duration.unwrap_or(Duration::from_secs(10))),
        }
    }
}

impl RunArgs {
    /// The number of producers; by default one for each topic.
    pub fn producers(&self) -> u32 {
        self.producers.unwrap_or(self.topics)
    }

    /// How long workers poll before a record is due.
    pub fn spin(&self) -> Duration {
        let cpus = available_parallelism().map_or(1, NonZeroUsize::get);
        self.spin.unwrap_or(if cpus > self.threads as usize { SPIN } else { Duration::ZERO })
    }

    /// Checks options that depend on each other. An error names the option, its value and what is allowed.
    pub fn check(&self, consumers: u32) -> Result<(), String> {
        let Self { topics, threads, .. } = self;
        for (flag, count) in [("--producers", self.producers()), ("--consumers", consumers)] {
            if count > 0 && count < *topics {
                return Err(format!(
                    "{flag} {count} with --topics {topics}: each topic needs one, so use at least {topics}"
                ));
            }
        }
        let members = self.producers() + consumers;
        if *threads > members {
            return Err(format!(
                "--threads {threads}: there are {members} producers and consumers, so use at most {members}"
            ));
        }
        if self.connections < *threads && self.connections != 1 {
            return Err(format!(
                "--connections {} with --threads {threads}: each thread needs its own, so use at least {threads}",
                self.connections
            ));
        }
        if self.max_outstanding < u64::from(self.producers()) {
            return Err(format!(
                "--max-outstanding {} with {} producers: each producer needs at least 1",
                self.max_outstanding,
                self.producers()
            ));
        }
        if matches!(self.payload, Payload::Lines(_)) && self.size != Sizes::Fixed(1024) {
            return Err(format!(
                "--size {} with --payload {}: the lines of the file have their own sizes; leave --size out",
                self.size, self.payload
            ));
        }
        self.driver.check()?;
        if self.linger >= self.timeout {
            return Err(format!(
                "--linger {:?} with --timeout {:?}: a batch must not wait longer than a record may take",
                self.linger, self.timeout
            ));
        }
        Ok(())
    }

    /// The names of the topics. Without --topic, they contain the number of the run.
    pub fn topics(&self, run: u64) -> Vec<String> {
        let stem = self.topic.clone().unwrap_or_else(|| format!("loadgen-{run:016x}"));
        match self.topics {
            1 => vec![stem],
            count => (0..count).map(|index| format!("{stem}-{index}")).collect(),
        }
    }
}

pub(super) fn parse_rate(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(rate) if (0.001..=MAX_RATE).contains(&rate) => Ok(rate),
        _ => Err(format!("expected records a second, from 0.001 to {MAX_RATE:e}")),
    }
}

pub(super) fn parse_arrivals(text: &str) -> Result<Arrivals, String> {
    [Arrivals::Constant, Arrivals::Poisson]
        .into_iter()
        .find(|arrivals| arrivals.to_string() == text)
        .ok_or_else(|| "expected `constant` or `poisson`".to_owned())
}

fn parse_ack(text: &str) -> Result<Ack, String> {
    [Ack::Disk, Ack::Memory, Ack::None]
        .into_iter()
        .find(|ack| ack.name() == text)
        .ok_or_else(|| "expected `disk`, `memory` or `none`".to_owned())
}

fn parse_compression(text: &str) -> Result<Compression, String> {
    match text {
        "none" => Ok(Compression::None),
        "gzip" => Ok(Compression::Gzip),
        "snappy" => Ok(Compression::Snappy),
        "lz4" => Ok(Compression::Lz4),
        "zstd" => Ok(Compression::Zstd),
        _ => Err("expected `none`, `gzip`, `snappy`, `lz4` or `zstd`".to_owned()),
    }
}

pub(super) fn parse_positive_duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("expected more than 0, such as `10s`".to_owned()),
        duration => Ok(duration),
    }
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    if timeout < Duration::from_millis(100) {
        Err("expected at least `100ms`".to_owned())
    } else {
        Ok(timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_possible_rates_are_accepted() {
        for wrong in ["0", "-1", "nan", "inf", "1e12", "fast"] {
            assert!(parse_rate(wrong).is_err(), "{wrong:?} was taken");
        }
    }
}
