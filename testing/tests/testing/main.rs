//! Tests of the test brokers, and of the client's examples with them.
#![forbid(unsafe_code)]

mod brokers;
mod examples;
