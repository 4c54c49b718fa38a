//! Internal to Ringlog, with no stable interface: what the reactor and the client need on every operating
//! system. It uses only the standard library's system calls.
//!
//! Other crates take these items from `ringlog-reactor`, which adds the clock and the random numbers of a
//! simulation. Where there is no reactor, the client takes them from [`system`].
#![forbid(unsafe_code)]

pub mod cold;
mod instant;
mod latencies;
pub mod mailbox;
pub mod oneshot;
mod random;
pub mod system;
pub mod threads;

pub use instant::{Clock, Instant};
pub use latencies::Latencies;
pub use random::Random;
pub use ringlog_macros::{boxed, boxed_lazily};
