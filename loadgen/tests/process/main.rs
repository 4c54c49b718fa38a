//! Tests the real binary with a real broker: a healthy, missing, paused, hanging or killed one. The results
//! must be correct each time.
#![forbid(unsafe_code)]

mod commands;
mod faults;
mod flags;
mod helpers;
