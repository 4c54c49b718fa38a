//! The schedule of the records.

use std::fmt;

use ringlog_reactor::Random;

/// How producers decide when to send.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// An open loop: records are due on a fixed schedule, even when the broker is slow.
    Rate {
        /// Records per second, over all producers.
        per_second: f64,
        /// How the records are distributed in time.
        arrivals: Arrivals,
    },
    /// A closed loop: each producer keeps this many records in flight.
    Depth(u32),
    /// As fast as the client accepts records.
    Unlimited,
}

/// How the records of an open loop are distributed in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrivals {
    /// With equal intervals.
    Constant,
    /// With exponentially distributed intervals, like requests of independent users.
    Poisson,
}

impl fmt::Display for Arrivals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Arrivals::Constant => "constant",
            Arrivals::Poisson => "poisson",
        })
    }
}

/// The open-loop schedule of one producer, in nanoseconds after the start. Its times never decrease.
#[derive(Clone, Debug)]
pub struct Schedule {
    gap_ns: f64,
    next_ns: f64,
    /// The number of records so far. A constant schedule multiplies by it, so that rounding errors do not add
    /// up.
    count: u64,
    first_ns: f64,
    random: Option<Random>,
}

impl Schedule {
    /// The part of producer `index` of `producers` in a total of `per_second`. With a constant schedule, the
    /// producers send in turn.
    pub fn new(per_second: f64, arrivals: Arrivals, index: u32, producers: u32, random: Random) -> Self {
        let gap_ns = 1e9 * f64::from(producers) / per_second;
        let first_ns = match arrivals {
            Arrivals::Constant => gap_ns * f64::from(index) / f64::from(producers),
            Arrivals::Poisson => gap_ns * exponential(&random),
        };
        let random = (arrivals == Arrivals::Poisson).then_some(random);
        Self { gap_ns, next_ns: first_ns, count: 0, first_ns, random }
    }
}

impl Iterator for Schedule {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        let due_ns = self.next_ns;
        self.count += 1;
        self.next_ns = match &self.random {
            None => self.first_ns + self.count as f64 * self.gap_ns,
            Some(random) => due_ns + self.gap_ns * exponential(random),
        };
        Some(due_ns as u64)
    }
}

/// A random number with an exponential distribution and mean 1.
fn exponential(random: &Random) -> f64 {
    // The argument is never zero, which has no logarithm.
    -(1.0 - random.unit()).ln()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn due(arrivals: Arrivals, index: u32, producers: u32, count: usize) -> Vec<u64> {
        let random = Random::new(7).split(u64::from(index));
        Schedule::new(10_000.0, arrivals, index, producers, random).take(count).collect()
    }

    #[test]
    fn constant_producers_interleave_to_the_whole_rate() {
        let mut all: Vec<u64> = (0..4).flat_map(|index| due(Arrivals::Constant, index, 4, 2_500)).collect();
        all.sort_unstable();
        let expected: Vec<u64> = (0..10_000).map(|n| n * 100_000).collect();
        assert_eq!(all, expected);
    }

    #[test]
    fn poisson_gaps_have_the_mean_and_the_deviation_of_an_exponential() {
        let due = due(Arrivals::Poisson, 0, 1, 100_001);
        let gaps: Vec<f64> = due.windows(2).map(|pair| (pair[1] - pair[0]) as f64).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let variance = gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64;
        assert!((mean / 100_000.0 - 1.0).abs() < 0.01, "mean {mean}");
        assert!((variance.sqrt() / 100_000.0 - 1.0).abs() < 0.02, "deviation {}", variance.sqrt());
    }

    #[test]
    fn the_same_seed_gives_the_same_moments_and_another_producer_others() {
        assert_eq!(due(Arrivals::Poisson, 1, 2, 100), due(Arrivals::Poisson, 1, 2, 100));
        assert_ne!(due(Arrivals::Poisson, 0, 2, 100), due(Arrivals::Poisson, 1, 2, 100));
    }

    #[test]
    fn a_slow_schedule_does_not_drift() {
        let last = Schedule::new(3.0, Arrivals::Constant, 0, 1, Random::new(0)).nth(3_000_000);
        assert_eq!(last, Some(1_000_000_000_000_000));
    }
}
