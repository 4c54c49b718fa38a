//! The client against a test broker over real sockets, with a module for each kind of driver.
#![forbid(unsafe_code)]
#![allow(clippy::duplicate_mod, reason = "`consuming` and `producing` run once with each kind of driver")]

#[cfg(all(target_os = "linux", not(ringlog_portable)))]
mod callers;
#[cfg(feature = "glommio")]
mod on_glommio;
mod on_thread;
#[cfg(feature = "tokio")]
mod on_tokio;
mod settling;
mod support;
