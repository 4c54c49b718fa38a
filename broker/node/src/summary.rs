//! What a start found, and how it is printed.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use ringlog_reactor::cold::ColdCollect;
use ringlog_storage::{Damage, RecoverySummary};

/// What a start found.
#[derive(Clone, Debug)]
pub struct StartSummary {
    /// The address for clients.
    pub address: SocketAddr,
    /// The addresses for clients of Kafka. The first one is the address of `--kafka-listen`.
    pub kafka_addresses: Vec<SocketAddr>,
    /// The number of shards.
    pub shards: u32,
    /// The number of topics.
    pub topics: usize,
    /// The number of partitions of all topics.
    pub partitions: usize,
    /// The time until the node accepted clients.
    pub took: Duration,
    /// The recovery of each shard.
    pub recovery: Vec<RecoverySummary>,
}

impl fmt::Display for StartSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let frames = self.recovery.iter().map(|shard| shard.replayed_frames).sum::<u64>() as usize;
        let records = self.recovery.iter().map(|shard| shard.replayed_records).sum::<u64>() as usize;
        // Several shards may find the same corrupt journal.
        let damaged: BTreeSet<_> = self
            .recovery
            .iter()
            .flat_map(|shard| shard.damage.iter().chain(&shard.spare_copies))
            .map(place_of)
            .collect_cold();
        let damaged = damaged.len();
        let quarantined: usize = self.recovery.iter().map(|shard| shard.quarantined.len()).sum();
        let count = |number: usize, noun| format!("{number} {noun}{}", if number == 1 { "" } else { "s" });
        // Scripts wait for this line and read its parts, so new parts come after the old ones.
        write!(f, "listening on {}", self.address)?;
        write!(f, ", {}", count(self.shards as usize, "shard"))?;
        write!(f, ", {}, {}", count(self.topics, "topic"), count(self.partitions, "partition"))?;
        match frames {
            0 => f.write_str(", nothing to recover")?,
            _ => write!(f, ", replayed {} of {}", count(records, "record"), count(frames, "journal frame"))?,
        }
        if damaged > 0 {
            write!(f, ", {} DAMAGED: see above", count(damaged, "place"))?;
        }
        if quarantined > 0 {
            write!(f, ", {} QUARANTINED: see above", count(quarantined, "partition"))?;
        }
        if let Some(address) = self.kafka_addresses.first() {
            write!(f, ", for Kafka on {address}")?;
        }
        write!(f, ", ready in {} ms", self.took.as_millis())
    }
}

fn place_of(damage: &Damage) -> (&Path, u64) {
    (&damage.path, damage.offset)
}
