//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The load generator of Ringlog. It sends records on a fixed schedule, even when the broker is slow, and
//! verifies every record while it measures.
//!
//! # Map
//! - [`workload`]: the records and their schedule. Both depend only on the seed.
//! - [`stamp`]: the data at the start of every record; [`verify`]: finds lost and corrupt records by their
//!   stamps.
//! - [`engine`]: loads a target as a plan describes, and measures.
//! - [`target`]: the interface to a broker. This crate implements it for Ringlog, `perf/` for other brokers.
//! - [`executor`]: the threads of producers and consumers, and their precise timers.
//! - [`result`]: the result of a run, and its JSON file.
//! - [`report`]: tables, files, pages and comparisons of results; [`statistics`]: how precise a figure is.
#![forbid(unsafe_code)]

pub mod cli;
pub mod engine;
pub mod executor;
pub mod machine;
pub mod progress;
pub mod report;
pub mod result;
pub mod ringlog;
pub mod stamp;
pub mod statistics;
pub mod target;
pub mod verify;
pub mod workload;
