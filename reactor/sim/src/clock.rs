//! The clocks of one machine: a wall clock that may be wrong, and a monotonic clock that may run faster or
//! slower than the virtual time of the world.
//!
//! Invariant: the monotonic clock never goes back. A timer fires at the first virtual time at which this
//! clock shows the timer's deadline.

use std::cell::Cell;

/// Virtual time starts here on the wall clock: 14 November 2023.
const EPOCH_MS: i64 = 1_700_000_000_000;
const MILLION: i64 = 1_000_000;

/// The wall clock and the monotonic clock of one machine. `true_nanos` is always the virtual time of the
/// world.
#[derive(Default)]
pub(super) struct HostClock {
    skew_ms: Cell<i64>,
    /// How much faster than virtual time the monotonic clock runs, in parts per million.
    fast_ppm: Cell<i64>,
    /// The virtual time at which the rate was set, and what the clock showed then.
    set_at: Cell<(u64, u64)>,
}

impl HostClock {
    pub(super) fn set_skew(&self, ms: i64) {
        self.skew_ms.set(ms);
    }

    pub(super) fn wall_ms(&self, true_nanos: u64) -> i64 {
        EPOCH_MS + (true_nanos / 1_000_000) as i64 + self.skew_ms.get()
    }

    /// Changes the rate at `true_nanos`. The clock continues from the time that it shows.
    pub(super) fn set_rate(&self, fast_ppm: i64, true_nanos: u64) {
        assert!(fast_ppm > -MILLION, "a clock that is {fast_ppm} parts per million fast stands still");
        self.set_at.set((true_nanos, self.monotonic(true_nanos)));
        self.fast_ppm.set(fast_ppm);
    }

    /// What the monotonic clock shows.
    pub(super) fn monotonic(&self, true_nanos: u64) -> u64 {
        let (began, shown) = self.set_at.get();
        shown + scale(true_nanos - began, MILLION + self.fast_ppm.get(), MILLION, false)
    }

    /// The virtual time at which the monotonic clock first shows `shown`.
    pub(super) fn true_time_of(&self, shown: u64) -> u64 {
        let (began, first) = self.set_at.get();
        let left = shown.saturating_sub(first);
        began.saturating_add(scale(left, MILLION, MILLION + self.fast_ppm.get(), true))
    }
}

/// `nanos * by / of`, rounded up or down.
fn scale(nanos: u64, by: i64, of: i64, up: bool) -> u64 {
    if by == of {
        return nanos;
    }
    let (product, of) = (u128::from(nanos) * by as u128, of as u128);
    let scaled = if up { product.div_ceil(of) } else { product / of };
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_is_shown_at_its_true_time_and_not_before() {
        let clock = HostClock::default();
        let mut now = 1_000;
        for fast_ppm in [0, 200, -200, 0, 3_000_000, -999_000, 7] {
            let shown = clock.monotonic(now);
            clock.set_rate(fast_ppm, now);
            assert_eq!(clock.monotonic(now), shown, "it goes on from where it was");
            for ahead in [0, 1, 2, 999, 1_000_003, 90_000_000_000] {
                let due = clock.true_time_of(shown + ahead);
                assert!(clock.monotonic(due) >= shown + ahead);
                assert!(due == now || clock.monotonic(due - 1) < shown + ahead, "{fast_ppm} {ahead}");
            }
            now += 12_345_678_901;
        }
    }
}
