//! Tests of Kafka's bytes: against those that Kafka's own classes write, and with invalid input.
#![forbid(unsafe_code)]

mod common;
mod fuzz_requests;
mod golden;
mod in_place;
