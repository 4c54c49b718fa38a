//! Runs each benchmark on a small input.
#![forbid(unsafe_code)]

mod goals;
#[cfg(feature = "kafka")]
mod librdkafka;
mod limits;
mod peers;
