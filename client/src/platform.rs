//! What the client takes from the machine: clock, random numbers, a mailbox between threads, and marks for
//! the simulator. On Linux all of it is the reactor's, so that a client also runs in a simulation. Other
//! systems have no reactor, and `--cfg ringlog_portable` selects their code on Linux.

#[cfg(any(not(target_os = "linux"), ringlog_portable))]
pub(crate) use ringlog_portable::{
    Latencies, boxed_lazily, cold, mailbox, oneshot,
    system::{Instant, marks, now, random_u64, wall_clock_ms},
    threads,
};
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) use ringlog_reactor::{
    Instant, Latencies, boxed_lazily, cold, mailbox, marks, now, oneshot, process_id, random_u64, threads,
    wall_clock_ms,
};
#[cfg(any(not(target_os = "linux"), ringlog_portable))]
pub(crate) use std::process::id as process_id;
