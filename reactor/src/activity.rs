//! What a core has done since its start, for metrics.

use std::time::Duration;

use crate::clock::{Instant, now};
use crate::core;

/// The counters of a core.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Activity {
    /// The time that it has not spent waiting for work. In a simulation, work takes no time.
    pub busy: Duration,
    /// Operations started.
    pub submissions: u64,
    /// How often it has run out of work.
    pub waits: u64,
    /// How often the kernel had more completions than fit into the ring.
    pub overflows: u64,
    /// Receive buffers that are free now.
    pub free_buffers: u64,
}

/// The counters of the current core.
pub fn activity() -> Activity {
    core::with(|core| {
        let (overflows, free_buffers) = core.driver().borrow().overflows_and_free_buffers();
        Activity { overflows, free_buffers, ..*core.activity().borrow() }
    })
}

/// When the core has collected the completions that its tasks handle now. It costs less than [`now`], and a
/// request that is timed from here includes its wait for the tasks before it.
pub fn turn_began() -> Instant {
    core::try_with(|core| core.turn_began().get()).flatten().unwrap_or_else(now)
}
