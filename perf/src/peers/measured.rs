//! The result of a run, of all runs of a broker in a case, and of all brokers in that case.

use hdrhistogram::Histogram;
use ringlog_loadgen::engine::Outcome;
use ringlog_loadgen::result::{EncodedHistogram, Latency};
use ringlog_loadgen::statistics::median;
use serde::Serialize;

use super::case::{Case, RECORD_BYTES};
use super::class::Class;
use crate::failure::Failure;

/// A broker keeps up if it reaches this part of the offered rate. The time of a run includes its last ack.
const KEPT_UP: f64 = 0.95;

/// The result of a run.
#[derive(Clone, Debug, Serialize)]
pub struct Measured {
    /// Acknowledged records per second.
    pub per_second: f64,
    /// The median latency, from when a record was due (in a closed loop: begun) to its ack. With a
    /// subscriber, it ends when the subscriber has the record.
    pub p50_us: f64,
    /// The 99th percentile of the same latency.
    pub p99_us: f64,
    /// The lateness of the generator itself.
    pub lateness_p99_us: Option<f64>,
    /// CPU seconds that all clients used per second.
    pub client_cpu: f64,
    /// Name, version and settings of the broker.
    pub driven: String,
    /// All latencies. They are too large for the file of results.
    #[serde(skip)]
    pub latency: EncodedHistogram,
}

impl Measured {
    /// The figures of a run without lateness, from its latencies in nanoseconds.
    ///
    /// # Errors
    /// If there are no latencies.
    pub fn new(
        latencies: &Histogram<u64>,
        per_second: f64,
        client_cpu: f64,
        driven: String,
    ) -> Result<Measured, Failure> {
        let latency = Latency::of(latencies).ok_or("nothing was acknowledged")?.histogram;
        let [p50_us, p99_us] = [50.0, 99.0].map(|percent| percentile_us(latencies, percent));
        Ok(Measured { per_second, p50_us, p99_us, lateness_p99_us: None, client_cpu, driven, latency })
    }

    /// Reads the figures of a run of the load generator.
    ///
    /// # Errors
    /// If the run is incomplete, or nothing was acknowledged.
    pub fn of(outcome: Outcome) -> Result<Measured, Failure> {
        if let Some(reason) = outcome.reason {
            return Err(reason.into());
        }
        let phase = outcome.phases.last().ok_or("the run has no result")?;
        let latency = phase.end_to_end.as_ref().or(phase.ack.as_ref()).ok_or("nothing was acknowledged")?;
        let description = outcome.description;
        let settings: Vec<String> =
            description.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let measured = Measured::new(
            &latency.histogram.decode()?,
            phase.acked as f64 / phase.seconds,
            phase.cpu.loadgen_seconds / phase.seconds,
            format!("{} {}: {}", description.name, description.version, settings.join(", ")),
        )?;
        let lateness_p99_us = phase.lateness.as_ref().and_then(|lateness| lateness.percentile_us("99"));
        Ok(Measured { lateness_p99_us, ..measured })
    }

    /// Whether the generator itself was too late, so that the latencies are not valid.
    pub fn is_void(&self) -> bool {
        self.lateness_p99_us.is_some_and(|lateness| lateness > self.p99_us / 10.0)
    }

    /// Megabytes of values per second.
    pub fn megabytes_per_second(&self) -> f64 {
        self.per_second * RECORD_BYTES as f64 / 1e6
    }
}

/// A percentile of a histogram of nanoseconds, in microseconds.
pub fn percentile_us(histogram: &Histogram<u64>, percent: f64) -> f64 {
    histogram.value_at_percentile(percent) as f64 / 1e3
}

/// All runs of a broker in a case.
pub struct Runs {
    pub name: &'static str,
    pub runs: Vec<Measured>,
}

impl Runs {
    /// The median of a figure over the runs.
    pub fn median(&self, figure: fn(&Measured) -> f64) -> f64 {
        median(&self.runs.iter().map(figure).collect::<Vec<_>>())
    }

    pub fn is_void(&self) -> bool {
        self.runs.iter().any(Measured::is_void)
    }

    /// Whether the broker has reached the rate of an open loop. True without a rate.
    pub fn kept_up(&self, rate: Option<f64>) -> bool {
        rate.is_none_or(|rate| self.median(|run| run.per_second) >= KEPT_UP * rate)
    }
}

/// The runs of all brokers in a case. Ringlog comes first.
pub struct Comparison {
    pub class: Class,
    pub case: Case,
    /// The offered records per second of an open loop.
    pub rate: Option<f64>,
    pub all: Vec<Runs>,
}

impl Comparison {
    /// The runs of a broker, by its name.
    pub fn of(&self, name: &str) -> Option<&Runs> {
        self.all.iter().find(|runs| runs.name == name)
    }

    /// The records per second of the slowest run.
    pub fn lowest_rate(&self) -> Option<f64> {
        self.all.iter().flat_map(|runs| &runs.runs).map(|run| run.per_second).min_by(f64::total_cmp)
    }
}
