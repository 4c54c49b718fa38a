//! What a client counts about its own side, with the names and buckets of the broker's metrics.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::platform::Latencies;

/// The counters of a client since it has connected; see [`Client::statistics`](crate::Client::statistics).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Statistics {
    /// Connections to brokers that are open now.
    pub connections: u64,
    /// Connections that have ended although the client needed them.
    pub connections_lost: u64,
    /// Bytes to brokers, without those of TLS.
    pub sent_bytes: u64,
    /// Bytes from brokers, without those of TLS.
    pub received_bytes: u64,
    /// Records in the batches that were sent. A batch that is sent again counts again.
    pub sent_records: u64,
    /// Records that producers have admitted, and that have ended with an error instead of an ack.
    pub failed_records: u64,
    /// Bytes of the batches that consumers have received.
    pub read_bytes: u64,
    /// The time from sending a batch until its acknowledgement arrives. The difference from the broker's
    /// `request_seconds` is the time in the network.
    pub produce_ack: Histogram,
    /// How long brokers have held requests because of a quota, summed over all connections.
    pub throttled: Duration,
    /// Requests and batches that brokers have refused, by the name of the error. The client repeats many of
    /// them by itself.
    pub request_errors: BTreeMap<String, u64>,
}

/// Latencies, in buckets from 25 microseconds to five seconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Histogram(pub(crate) Latencies);

impl Histogram {
    /// The number of latencies.
    pub fn count(&self) -> u64 {
        self.0.count()
    }

    /// The sum of the latencies.
    pub fn sum(&self) -> Duration {
        self.0.sum()
    }

    /// The upper bound of each bucket, and the number of latencies up to that bound, as in Prometheus.
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> {
        self.0.buckets()
    }
}

/// Called on the driver's thread.
pub(crate) type Callback = Arc<dyn Fn(&Statistics) + Send + Sync + UnwindSafe + RefUnwindSafe>;

/// The running counters, which the driver and the application share.
#[derive(Clone, Default)]
pub(crate) struct Counters {
    counted: Arc<Mutex<Statistics>>,
    /// The batches of all producers that have no result yet.
    pub unfinished_batches: Arc<AtomicUsize>,
    /// The application's callback, and the time between its calls.
    pub report: Option<(Duration, Callback)>,
}

impl Counters {
    pub fn new(report: Option<(Duration, Callback)>) -> Counters {
        Counters { report, ..Counters::default() }
    }

    pub fn lock(&self) -> MutexGuard<'_, Statistics> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Counters").finish_non_exhaustive()
    }
}
