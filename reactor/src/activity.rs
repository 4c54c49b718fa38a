//! What a core has done since its start, for metrics.

use std::time::Duration;

/// The counters of a core.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Activity {
    /// The time that the core has not spent waiting for work. In a simulation, work takes no time.
    pub busy: Duration,
    /// Operations started.
    pub submissions: u64,
    /// How often the core has run out of work.
    pub waits: u64,
    /// How often the kernel had more completions than fit into the ring.
    pub overflows: u64,
    /// Receive buffers that are free now.
    pub free_buffers: u64,
}
