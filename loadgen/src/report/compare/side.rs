//! One side of a comparison: thousands of random draws of its seconds, and the figures of a draw.

use ringlog_reactor::Random;

use super::super::units;
use crate::result::{EncodedHistogram, Interval, Phase, ResultError};

/// A figure that can be compared.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Figure {
    /// Records per second: acknowledged, or received if there were no producers.
    Throughput,
    /// Records per second that consumers received while producers were running.
    Received,
    /// A percentile of the ack latency.
    Ack(f64),
    /// A percentile of the end-to-end latency.
    EndToEnd(f64),
    /// CPU time of the whole machine per record.
    Cpu,
    /// CPU time of the broker per record.
    CpuBroker,
}

/// All figures, with their names in the table and on the command line.
pub const FIGURES: [(&str, Figure); 10] = [
    ("throughput", Figure::Throughput),
    ("received", Figure::Received),
    ("ack-p50", Figure::Ack(50.0)),
    ("ack-p99", Figure::Ack(99.0)),
    ("ack-p99.9", Figure::Ack(99.9)),
    ("end-to-end-p50", Figure::EndToEnd(50.0)),
    ("end-to-end-p99", Figure::EndToEnd(99.0)),
    ("end-to-end-p99.9", Figure::EndToEnd(99.9)),
    ("cpu", Figure::Cpu),
    ("cpu-broker", Figure::CpuBroker),
];

/// With fewer seconds on a side, the draws are too similar to give a valid interval.
const MIN_SECONDS: usize = 10;
/// A percentile is judged only if at least this many records are above it.
const RECORDS_BEYOND: f64 = 10.0;

impl Figure {
    /// Whether more is better.
    pub fn more_is_better(self) -> bool {
        matches!(self, Figure::Throughput | Figure::Received)
    }

    /// A value with its unit.
    pub fn text(self, value: f64) -> String {
        match self {
            Figure::Throughput | Figure::Received => format!("{}/s", units::number(value)),
            Figure::Cpu | Figure::CpuBroker => format!("{} µs/record", units::number(value)),
            Figure::Ack(_) | Figure::EndToEnd(_) => units::micros(value),
        }
    }
}

/// The same phase of every run of a side.
pub struct Side<'a> {
    runs: Vec<&'a [Interval]>,
    ack: Distribution,
    end_to_end: Distribution,
}

/// How many times each second of the side is in a draw, in the order of the runs.
pub type Draw = Vec<u64>;

/// All values of the side in nanoseconds, sorted, each with its second and its count there. With this, a
/// percentile of a draw needs no sum of histograms.
struct Distribution {
    values: Vec<(u64, usize, u64)>,
    /// The number of values in each second.
    counts: Vec<u64>,
}

impl<'a> Side<'a> {
    /// Combines the same phase of several runs.
    pub fn of(phases: &[&'a Phase]) -> Result<Side<'a>, ResultError> {
        let runs: Vec<&[Interval]> = phases.iter().map(|phase| phase.intervals.as_slice()).collect();
        let ack = Distribution::of(&runs, |second| Some(&second.ack.as_ref()?.histogram))?;
        let end_to_end = Distribution::of(&runs, |second| Some(&second.end_to_end.as_ref()?.histogram))?;
        Ok(Side { runs, ack, end_to_end })
    }

    /// The draw that contains every second once.
    pub fn whole(&self) -> Draw {
        vec![1; self.runs.iter().copied().map(<[Interval]>::len).sum()]
    }

    /// A draw with replacement: first of the runs, then of the seconds of each run.
    pub fn draw(&self, random: &Random) -> Draw {
        let below = |end: usize| random.below(end as u64) as usize;
        let mut draw = vec![0; self.whole().len()];
        for _ in &self.runs {
            let run = below(self.runs.len());
            let first: usize = self.runs[..run].iter().copied().map(<[Interval]>::len).sum();
            let seconds = self.runs[run].len();
            (0..seconds).for_each(|_| draw[first + below(seconds)] += 1);
        }
        draw
    }

    /// The figure of a draw. `None` if the side does not have it.
    pub fn value(&self, figure: Figure, draw: &Draw) -> Option<f64> {
        let sum = |of: fn(&Interval) -> f64| -> f64 {
            self.runs
                .iter()
                .copied()
                .flatten()
                .zip(draw)
                .map(|(second, times)| of(second) * *times as f64)
                .sum()
        };
        let (acked, received) = (sum(|second| second.acked as f64), sum(|second| second.received as f64));
        // The same rule as in `Phase::records`.
        let records =
            [acked, received, sum(|second| second.sent as f64)].into_iter().find(|count| *count > 0.0)?;
        let value = match figure {
            Figure::Throughput => records / sum(|second| second.seconds),
            Figure::Received if acked > 0.0 => received / sum(|second| second.seconds),
            Figure::Received => return None,
            Figure::Ack(percentile) => self.ack.percentile_us(percentile, draw)?,
            Figure::EndToEnd(percentile) => self.end_to_end.percentile_us(percentile, draw)?,
            Figure::Cpu => sum(|second| second.cpu_machine * second.seconds) * 1e6 / records,
            Figure::CpuBroker => {
                sum(|second| second.cpu_broker.unwrap_or(f64::NAN) * second.seconds) * 1e6 / records
            }
        };
        (value > 0.0 && value.is_finite()).then_some(value)
    }

    /// Why this side has too little data for a figure.
    pub fn too_little(&self, figure: Figure, name: &str) -> Option<String> {
        let seconds = self.whole().len();
        if seconds < MIN_SECONDS {
            return Some(format!("{seconds} seconds in {name}, need {MIN_SECONDS}"));
        }
        let (percentile, records) = match figure {
            Figure::Ack(percentile) => (percentile, self.ack.count(&self.whole())),
            Figure::EndToEnd(percentile) => (percentile, self.end_to_end.count(&self.whole())),
            _ => return None,
        };
        let needed = (RECORDS_BEYOND / (1.0 - percentile / 100.0)).round() as u64;
        (records < needed).then(|| {
            format!("{} records in {name}, need {}", units::grouped(records), units::grouped(needed))
        })
    }
}

impl Distribution {
    fn of<'a>(
        runs: &[&'a [Interval]],
        of: impl Fn(&'a Interval) -> Option<&'a EncodedHistogram>,
    ) -> Result<Distribution, ResultError> {
        let (mut values, mut counts) = (Vec::new(), Vec::new());
        for (second, interval) in runs.iter().copied().flatten().enumerate() {
            counts.push(0);
            let Some(histogram) = of(interval) else { continue };
            let histogram = histogram.decode()?;
            counts[second] = histogram.len();
            let steps = histogram.iter_recorded();
            values.extend(
                steps.map(|step| (step.value_iterated_to(), second, step.count_since_last_iteration())),
            );
        }
        values.sort_unstable();
        Ok(Distribution { values, counts })
    }

    fn count(&self, draw: &Draw) -> u64 {
        self.counts.iter().zip(draw).map(|(count, times)| count * times).sum()
    }

    fn percentile_us(&self, percentile: f64, draw: &Draw) -> Option<f64> {
        let rank = (percentile / 100.0 * self.count(draw) as f64).ceil().max(1.0) as u64;
        let mut seen = 0;
        let reaches = |(_, second, count): &&(u64, usize, u64)| {
            seen += count * draw[*second];
            seen >= rank
        };
        Some(self.values.iter().find(reaches)?.0 as f64 / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::sample;
    use super::*;

    #[test]
    fn merged_seconds_have_the_percentiles_of_the_whole() {
        let result = sample::end_to_end(1);
        let phase = &result.phases[0];
        let side = Side::of(&[phase, phase]).unwrap();
        assert_eq!(side.ack.count(&side.whole()), 40_000);
        for (name, percentile) in [("50", 50.0), ("99", 99.0), ("99.9", 99.9)] {
            let whole = phase.ack.as_ref().unwrap().percentile_us(name).unwrap();
            let merged = side.value(Figure::Ack(percentile), &side.whole()).unwrap();
            assert!((merged / whole - 1.0).abs() < 0.002, "p{name}: {merged}, not {whole}");
        }
    }

    #[test]
    fn a_draw_has_as_many_seconds_as_there_are() {
        let result = sample::end_to_end(1);
        let side = Side::of(&[&result.phases[0], &result.phases[0]]).unwrap();
        let draw = side.draw(&Random::new(1));
        assert_eq!((draw.len(), draw.iter().sum::<u64>()), (40, 40));
        assert!(draw.contains(&0) && draw != side.draw(&Random::new(2)));
    }
}
