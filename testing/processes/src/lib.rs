//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Starts and stops brokers and other programs, for tests and benchmarks. A process is killed when its value
//! is dropped. This crate runs the binary `ringlog`, and does not link the broker.
#![forbid(unsafe_code)]

mod binary;
mod broker;
mod folder;
mod running;
mod waiting;

pub use binary::broker_binary;
pub use broker::{BrokerProcess, serve};
pub use folder::{folder, folder_on_disk};
pub use running::{Ran, Running, run, run_with_input, take_signals};
pub use waiting::{PATIENCE, next_of, patiently};
