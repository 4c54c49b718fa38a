//! Measures the age of records and files, although the wall clock can jump.
//!
//! Records and files have times of the wall clock. If the wall clock is eight days ahead for ten seconds,
//! everything seems old enough to be removed. So ages are measured on the *age clock*. It begins with the
//! time of the wall clock and then follows the monotonic clock, and times of the wall clock are converted to
//! it.
//!
//! Invariants:
//! - The age clock never jumps.
//! - When the wall clock jumps, nothing gets older because of that for an hour. Until then, of the old and
//!   the new time, the earlier one counts. So a jump that is corrected within an hour removes nothing.
//! - A time that this process recorded while the wall clock was wrong still gives the true age.

use std::cell::RefCell;
use std::collections::VecDeque;

use ringlog_reactor::{now, wall_clock_ms};

/// A smaller difference between the two clocks does not count as a jump: it is corrected at once. It comes
/// from a slow clock, or from a process that was stopped for a moment.
const JUMP_MS: i64 = 60_000;
/// After this time, the new time of a wall clock that has jumped is accepted.
const DOUBTED_FOR_MS: i64 = 60 * 60 * 1000;
/// The number of stretches between two jumps that are remembered.
const MOST_STRETCHES: usize = 16;

/// A clock for the age of records that does not follow jumps of the wall clock. Each shard has one.
#[derive(Default)]
pub(crate) struct AgeClock {
    /// `None` until the clock is first read.
    clocks: RefCell<Option<Clocks>>,
}

impl AgeClock {
    /// The time on the age clock, in milliseconds.
    pub(crate) fn now_ms(&self) -> i64 {
        let (wall_ms, monotonic_ms) = (wall_clock_ms(), (now().as_nanos() / 1_000_000) as i64);
        let mut clocks = self.clocks.borrow_mut();
        let clocks = clocks.get_or_insert_with(|| Clocks::new(wall_ms, monotonic_ms));
        clocks.look(wall_ms, monotonic_ms)
    }

    /// Converts a time of the wall clock.
    pub(crate) fn convert(&self, wall_ms: i64) -> i64 {
        self.clocks.borrow().as_ref().map_or(wall_ms, |clocks| clocks.convert(wall_ms))
    }

    /// Sets the last wall clock time that is known from before this process, read from a file. If it is long
    /// ago, either the machine was off, or the wall clock is wrong now.
    pub(crate) fn last_known(&self, wall_ms: i64) {
        self.now_ms();
        if let Some(clocks) = self.clocks.borrow_mut().as_mut() {
            clocks.last_known(wall_ms);
        }
    }

    /// A counter that increases when the wall clock jumps, and when its new time is accepted. Converted times
    /// then change too.
    pub(crate) fn changes(&self) -> u64 {
        self.clocks.borrow().as_ref().map_or(0, |clocks| clocks.changes)
    }

    /// Whether the wall clock has jumped, and its new time is not accepted yet.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.clocks.borrow().as_ref().is_some_and(|clocks| clocks.doubted_until.is_some())
    }
}

/// A period without a jump of the wall clock. Its bounds are times of the wall clock.
struct Stretch {
    from_ms: i64,
    until_ms: i64,
    /// How far the wall clock was ahead of the age clock.
    ahead_ms: i64,
}

/// The state of the age clock. It gets the readings of the machine's clocks as arguments.
struct Clocks {
    wall_ms: i64,
    monotonic_ms: i64,
    age_ms: i64,
    /// The periods between jumps. The last one is the current one.
    stretches: VecDeque<Stretch>,
    /// How far the wall clock is assumed to be ahead of the age clock, for times from before this process.
    ahead_ms: i64,
    /// When the new time of the wall clock will be accepted after a jump, on the monotonic clock.
    doubted_until: Option<i64>,
    changes: u64,
}

impl Clocks {
    fn new(wall_ms: i64, monotonic_ms: i64) -> Clocks {
        let first = Stretch { from_ms: wall_ms, until_ms: wall_ms, ahead_ms: 0 };
        Clocks {
            wall_ms,
            monotonic_ms,
            age_ms: wall_ms,
            stretches: [first].into(),
            ahead_ms: 0,
            doubted_until: None,
            changes: 0,
        }
    }

    fn look(&mut self, wall_ms: i64, monotonic_ms: i64) -> i64 {
        let passed = monotonic_ms - self.monotonic_ms;
        assert!(passed >= 0, "the age clock never goes back");
        let jump = wall_ms - self.wall_ms - passed;
        self.age_ms += passed;
        (self.wall_ms, self.monotonic_ms) = (wall_ms, monotonic_ms);
        let ahead_ms = wall_ms - self.age_ms;
        if jump.abs() < JUMP_MS {
            let present = self.stretches.back_mut().expect("there is always a present one");
            (present.until_ms, present.ahead_ms) = (wall_ms, ahead_ms);
        } else {
            tracing::warn!(
                seconds = jump / 1000,
                "the wall clock jumped: for an hour, nothing is removed because of that"
            );
            self.stretches.push_back(Stretch { from_ms: wall_ms, until_ms: wall_ms, ahead_ms });
            if self.stretches.len() > MOST_STRETCHES {
                self.stretches.pop_front();
            }
            self.doubted_until = Some(monotonic_ms + DOUBTED_FOR_MS);
            self.changes += 1;
        }
        self.doubted_until = self.doubted_until.filter(|until| monotonic_ms < *until);
        if self.doubted_until.is_none() || ahead_ms < self.ahead_ms {
            self.changes += u64::from((ahead_ms - self.ahead_ms).abs() >= JUMP_MS);
            self.ahead_ms = ahead_ms;
        }
        self.age_ms
    }

    fn convert(&self, wall_ms: i64) -> i64 {
        let noted = self.stretches.iter().rev().find(|stretch| {
            // The margin is needed because some events get the time of the last clock reading.
            (stretch.from_ms..=stretch.until_ms.saturating_add(JUMP_MS)).contains(&wall_ms)
        });
        wall_ms.saturating_sub(noted.map_or(self.ahead_ms, |stretch| stretch.ahead_ms))
    }

    fn last_known(&mut self, wall_ms: i64) {
        let missing = self.wall_ms.saturating_sub(wall_ms);
        if missing > DOUBTED_FOR_MS {
            self.ahead_ms = self.ahead_ms.min(-missing);
            self.doubted_until = Some(self.monotonic_ms + DOUBTED_FOR_MS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 60 * 60 * 1000;
    const HOUR: i64 = DAY / 24;
    const NOW: i64 = 20_000 * DAY;

    /// The age of something that was noted at this time.
    fn age(clocks: &Clocks, noted_ms: i64) -> i64 {
        clocks.age_ms - clocks.convert(noted_ms)
    }

    #[test]
    fn a_clock_that_is_ahead_for_some_seconds_makes_nothing_older() {
        let mut clocks = Clocks::new(NOW, 5);
        clocks.look(NOW + HOUR, 5 + HOUR);
        clocks.look(NOW + HOUR + 8 * DAY, 5 + HOUR);
        let noted = NOW + HOUR + 8 * DAY + 5000;
        for elapsed in [0, 10_000] {
            clocks.look(NOW + HOUR + 8 * DAY + elapsed, 5 + HOUR + elapsed);
            assert_eq!(age(&clocks, NOW - 6 * DAY), 6 * DAY + HOUR + elapsed);
            assert_eq!(age(&clocks, NOW + 1), HOUR - 1 + elapsed, "of this process");
        }
        clocks.look(NOW + 2 * HOUR, 5 + 2 * HOUR);
        assert_eq!(age(&clocks, NOW - 6 * DAY), 6 * DAY + 2 * HOUR);
        assert_eq!(age(&clocks, noted), HOUR - 5000, "it was noted while the clock was wrong");
    }

    #[test]
    fn a_clock_that_stays_ahead_counts_after_an_hour() {
        let mut clocks = Clocks::new(NOW, 0);
        clocks.look(NOW + 8 * DAY, 1);
        assert!(clocks.doubted_until.is_some());
        let changes = clocks.changes;
        clocks.look(NOW + 8 * DAY + HOUR + 1, HOUR + 2);
        assert!(clocks.doubted_until.is_none() && clocks.changes > changes);
        assert_eq!(age(&clocks, NOW - DAY), 9 * DAY + HOUR + 1);
    }

    #[test]
    fn what_was_noted_in_1970_is_young_when_the_clock_is_right() {
        let mut clocks = Clocks::new(3000, 0);
        clocks.look(63_000, 60_000);
        assert!(age(&clocks, NOW - 8 * DAY) < 0, "of an earlier process");
        for elapsed in [61_000, HOUR, 3 * HOUR] {
            clocks.look(NOW + elapsed, elapsed);
            assert_eq!(age(&clocks, 5000), elapsed - 2000);
            let is_old = age(&clocks, NOW - 8 * DAY) >= 8 * DAY;
            assert_eq!(is_old, elapsed > 2 * HOUR, "after {elapsed} ms");
        }
    }

    #[test]
    fn a_machine_that_was_off_for_long_removes_nothing_for_an_hour() {
        let mut clocks = Clocks::new(NOW, 0);
        clocks.last_known(NOW - 30 * DAY);
        assert_eq!(age(&clocks, NOW - 31 * DAY), DAY);
        clocks.look(NOW + HOUR, HOUR);
        assert_eq!(age(&clocks, NOW - 31 * DAY), 31 * DAY + HOUR);
        // After a short pause, or with a time in the future, the wall clock is accepted at once.
        for known in [NOW - HOUR, NOW + DAY] {
            let mut clocks = Clocks::new(NOW, 0);
            clocks.last_known(known);
            assert_eq!(age(&clocks, NOW - 31 * DAY), 31 * DAY);
        }
    }

    #[test]
    fn a_slow_clock_is_followed() {
        let mut clocks = Clocks::new(NOW, 0);
        for minute in 1..=10_000 {
            // The wall clock loses a second in each minute.
            clocks.look(NOW + minute * 59_000, minute * 60_000);
        }
        assert_eq!((clocks.changes, clocks.doubted_until), (0, None));
        assert_eq!(age(&clocks, NOW - DAY), DAY + 10_000 * 59_000);
    }
}
