//! Time and random numbers. All other crates use only these, so that a simulation can control them.

pub use ringlog_portable::Random;
use ringlog_portable::{Clock, system};

use crate::core;
use crate::sys;

/// The clock that [`now`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CoreClock;

impl Clock for CoreClock {
    fn nanos() -> u64 {
        core::try_with(|core| core.simulated_nanos()).flatten().unwrap_or_else(sys::monotonic_nanos)
    }
}

/// A time on the core's monotonic clock, in nanoseconds since a fixed start.
pub type Instant = ringlog_portable::Instant<CoreClock>;

/// The time on the current core's clock: `CLOCK_MONOTONIC`, or the virtual clock in a simulation. On other
/// threads it is `CLOCK_MONOTONIC`.
pub fn now() -> Instant {
    Instant::now()
}

/// The start of the core's current turn, when it collected the completions that its tasks handle now. It
/// costs less than [`now`], and a request that is timed from here includes its wait for the tasks before it.
pub fn turn_began() -> Instant {
    core::try_with(|core| core.turn_began().get()).flatten().unwrap_or_else(now)
}

/// The wall clock in milliseconds since the Unix epoch. It can jump, so use [`now`] to measure durations.
pub fn wall_clock_ms() -> i64 {
    let simulated = core::try_with(|core| core.machine().map(|machine| machine.wall_clock_ms()));
    simulated.flatten().unwrap_or_else(system::wall_clock_ms)
}

/// A random number for identifiers and jitter, not for secrets. In a simulation it follows from the seed.
pub fn random_u64() -> u64 {
    core::try_with(|core| core.random()).unwrap_or_else(system::random_u64)
}
