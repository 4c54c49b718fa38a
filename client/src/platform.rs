//! What the client takes from the machine: clock, random numbers, a mailbox between threads, and marks for
//! the simulator. All of it is the reactor's, so that a client also runs in a simulation.

#[cfg(test)]
pub(crate) use ringlog_reactor::sim;
pub(crate) use ringlog_reactor::{Instant, Latencies, mailbox, marks, now, random_u64, wall_clock_ms};
