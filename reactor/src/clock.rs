//! Time and random numbers. All other crates use only these, so that a simulation can control them.

use std::cell::Cell;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::ops::{Add, Sub};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::core;
use crate::sys;

/// A time on the core's monotonic clock, in nanoseconds since a fixed start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(u64);

impl Instant {
    /// Nanoseconds since the start of the clock. Only differences are meaningful.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// The time since `earlier`; zero if `earlier` is later.
    pub fn saturating_since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The time since this instant.
    pub fn elapsed(self) -> Duration {
        now().saturating_since(self)
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    /// Stops at the end of the clock, after about 584 years.
    fn add(self, by: Duration) -> Instant {
        Instant(self.0.saturating_add(u64::try_from(by.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Instant> for Instant {
    type Output = Duration;

    /// Zero if `earlier` is later.
    fn sub(self, earlier: Instant) -> Duration {
        self.saturating_since(earlier)
    }
}

/// The time on the current core's clock: `CLOCK_MONOTONIC`, or the virtual clock in a simulation. On other
/// threads it is `CLOCK_MONOTONIC`.
pub fn now() -> Instant {
    match core::try_with(|core| core.simulated_nanos()).flatten() {
        Some(nanos) => Instant(nanos),
        None => Instant(sys::monotonic_nanos()),
    }
}

/// When the core has collected the completions that its tasks handle now. It costs less than [`now`], and a
/// request that is timed from here includes its wait for the tasks before it.
pub fn turn_began() -> Instant {
    core::try_with(|core| core.turn_began().get()).flatten().unwrap_or_else(now)
}

/// The wall clock in milliseconds since the Unix epoch. It can jump, so use [`now`] to measure durations.
pub fn wall_clock_ms() -> i64 {
    if let Some(ms) = core::try_with(|core| core.machine().map(|machine| machine.wall_clock_ms())).flatten() {
        return ms;
    }
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        Err(before) => -i64::try_from(before.duration().as_millis()).unwrap_or(i64::MAX),
    }
}

/// A random number for identifiers and jitter, not for secrets. In a simulation it follows from the seed.
pub fn random_u64() -> u64 {
    core::try_with(|core| core.random()).unwrap_or_else(|| OUTSIDE.with(Random::next))
}

thread_local! {
    /// For threads that are not cores.
    static OUTSIDE: Random = Random::from_entropy();
}

/// SplitMix64 (Steele, Lea, Flood 2014): tiny, fast, and full-period from any seed. What must be reproducible
/// draws from one of its own instead of [`random_u64`].
#[derive(Clone, Debug)]
pub struct Random(Cell<u64>);

impl Random {
    /// The same seed gives the same numbers.
    pub fn new(seed: u64) -> Random {
        Random(Cell::new(seed))
    }

    /// A separate generator for one part of the work. How many numbers that part takes does not change the
    /// numbers of the other parts.
    pub fn split(&self, part: u64) -> Random {
        Random::new(self.next() ^ part.wrapping_mul(0xD6E8_FEB8_6659_FD93))
    }

    pub(crate) fn from_entropy() -> Random {
        // The standard library seeds its hash maps from the kernel, and an empty hash returns a number from
        // that seed.
        Random::new(RandomState::new().build_hasher().finish())
    }

    /// Any number.
    pub fn next(&self) -> u64 {
        let state = self.0.get().wrapping_add(0x9E37_79B9_7F4A_7C15);
        self.0.set(state);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Uniform enough for a simulation: 0 <= result < bound.
    pub fn below(&self, bound: u64) -> u64 {
        assert!(bound > 0, "there is no number below zero");
        self.next() % bound
    }

    /// Uniform in [0, 1).
    pub fn unit(&self) -> f64 {
        (self.next() >> 11) as f64 / (1_u64 << 53) as f64
    }
}
