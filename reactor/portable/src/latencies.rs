//! A histogram of latencies, with the same buckets in the broker and in clients.

use std::ops::AddAssign;
use std::time::Duration;

/// The upper bounds of the buckets in microseconds. One more bucket counts all longer latencies.
const BOUNDS_US: [u64; 16] = [
    25, 50, 100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200, 102_400, 500_000, 1_000_000,
    5_000_000,
];

/// Counts latencies in buckets from 25 microseconds to five seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Latencies {
    counts: [u64; BOUNDS_US.len() + 1],
    sum: Duration,
}

impl Latencies {
    /// Counts one latency.
    pub fn record(&mut self, latency: Duration) {
        let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        self.counts[BOUNDS_US.iter().take_while(|bound| nanos > *bound * 1_000).count()] += 1;
        self.sum = self.sum.saturating_add(latency);
    }

    /// The number of latencies.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of all latencies.
    pub fn sum(&self) -> Duration {
        self.sum
    }

    /// The upper bound of each bucket, and the number of latencies up to that bound.
    /// [`count`](Latencies::count) also includes those above the last bound.
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> {
        BOUNDS_US.iter().zip(self.counts).scan(0, |total, (bound, count)| {
            *total += count;
            Some((Duration::from_micros(*bound), *total))
        })
    }
}

impl AddAssign<&Latencies> for Latencies {
    fn add_assign(&mut self, other: &Latencies) {
        self.counts.iter_mut().zip(other.counts).for_each(|(own, more)| *own += more);
        self.sum = self.sum.saturating_add(other.sum);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latency_on_a_bound_is_in_its_bucket_and_in_all_later_ones() {
        let mut latencies = Latencies::default();
        for nanos in [0, 25_000, 25_001, 5_000_000_000, 5_000_000_001] {
            latencies.record(Duration::from_nanos(nanos));
        }
        latencies += &latencies.clone();
        let counts: Vec<u64> = latencies.buckets().map(|(_, count)| count).collect();
        assert_eq!((counts[0], counts[1], counts[14], counts[15], latencies.count()), (4, 6, 6, 8, 10));
        assert_eq!(latencies.sum(), 2 * Duration::from_nanos(10_000_050_002));
    }
}
