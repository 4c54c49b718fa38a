//! The settings that all clients have in common.

use ringlog_loadgen::target::AckClass;
use ringlog_protocol::Ack;

/// The settings that all clients have in common.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The broker's address. For a cluster, the addresses are separated by commas.
    pub address: String,
    /// The number of replicas of each partition.
    #[cfg_attr(not(feature = "kafka"), expect(dead_code))]
    pub replicas: u32,
    /// What an ack must mean.
    pub class: AckClass,
    /// Whether the client should collect large batches, if it can, instead of sending each record at once.
    #[cfg_attr(not(any(feature = "kafka", feature = "nats", feature = "iggy")), expect(dead_code))]
    pub large_batches: bool,
}

impl Setup {
    /// Ringlog's ack level for the class.
    pub fn ack(&self) -> Ack {
        if self.class == AckClass::Flushed { Ack::Disk } else { Ack::Memory }
    }
}
