//! Time, random numbers and marks for programs without the reactor, under the reactor's names.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::instant::Clock;
use crate::random::Random;

/// The monotonic clock of the standard library. It starts when it is first read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn nanos() -> u64 {
        static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
        u64::try_from(START.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}

/// A time on the system's monotonic clock.
pub type Instant = crate::instant::Instant<SystemClock>;

/// The time on the system's monotonic clock.
pub fn now() -> Instant {
    Instant::now()
}

/// The wall clock in milliseconds since the Unix epoch. It can jump, so use [`now`] to measure durations.
#[inline]
pub fn wall_clock_ms() -> i64 {
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => i64::try_from(since.as_millis()).unwrap_or(i64::MAX),
        Err(before) => -i64::try_from(before.duration().as_millis()).unwrap_or(i64::MAX),
    }
}

/// A random number for identifiers and jitter, not for secrets.
pub fn random_u64() -> u64 {
    thread_local! {
        static RANDOM: Random = Random::from_entropy();
    }
    RANDOM.with(Random::next)
}

/// Marks and mutants belong to the reactor's simulation, so they have no effect here.
pub mod marks {
    /// Counts nothing.
    pub const fn reached(_mark: &'static str) {}

    /// No mutant is ever switched on.
    pub const fn mutant(_name: &'static str) -> bool {
        false
    }
}
