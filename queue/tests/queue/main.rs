//! Tests of a queue and of its schedule: by rule, and in random runs.
#![forbid(unsafe_code)]

#[cfg(feature = "mutants")]
mod mutants;
mod rules;
mod schedule;
mod walker;
mod walks;
