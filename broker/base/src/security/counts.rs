//! A core's metrics about the clients that it accepts, refuses and throttles.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_security::access::Rate;

use crate::meters::Listener;

/// A core's metrics about the clients that it accepts, refuses and throttles.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// By listener and mechanism: the authentications that have succeeded, and those that have failed.
    pub logins: BTreeMap<(&'static str, &'static str), [u64; 2]>,
    /// By listener: connections that were refused because there were too many.
    pub refused: [u64; Listener::COUNT],
    /// By the kind of quota: how long clients have waited for it.
    pub throttled: BTreeMap<Rate, Duration>,
}
