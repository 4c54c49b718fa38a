//! The wall clock, and marks for the simulator: the reactor's, on the systems that have it.

#[cfg(any(not(target_os = "linux"), ringlog_portable))]
pub(crate) use ringlog_portable::system::{marks, wall_clock_ms};
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) use ringlog_reactor::{marks, wall_clock_ms};
