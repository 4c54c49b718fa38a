//! The test topics, which use different code paths in the broker, and the contents of each record.

use std::ops::Range;

use ringlog_client::Ack;

use super::random::Random;

/// A topic and the load on it.
pub struct Topic {
    /// The topic's name.
    pub name: &'static str,
    /// The number of partitions. Records go to them in turn.
    pub partitions: u32,
    /// The ack level.
    pub ack: Ack,
    /// Other settings.
    settings: &'static [&'static str],
    /// The range of value sizes in bytes.
    sizes: Range<usize>,
    /// The most records for each millisecond.
    pub per_ms: f64,
    /// The size of a full batch in bytes.
    pub batch_bytes: usize,
}

/// Batches of 256 KiB and more are written directly into segments. Segments of 64 KiB are full after a short
/// time.
pub const TOPICS: [Topic; 4] = [
    Topic {
        name: "disk",
        partitions: 3,
        ack: Ack::Disk,
        settings: &[],
        sizes: 8..400,
        per_ms: 2.0,
        batch_bytes: 4 << 10,
    },
    Topic {
        name: "memory",
        partitions: 2,
        ack: Ack::Memory,
        settings: &[],
        sizes: 8..400,
        per_ms: 2.0,
        batch_bytes: 4 << 10,
    },
    Topic {
        name: "large",
        partitions: 2,
        ack: Ack::Disk,
        settings: &["segment.bytes=4194304"],
        sizes: 1_000..900_000,
        per_ms: 0.008,
        batch_bytes: 1_000_000,
    },
    Topic {
        name: "tiny-segments",
        partitions: 2,
        ack: Ack::Disk,
        settings: &["segment.bytes=65536"],
        sizes: 8..30_000,
        per_ms: 0.05,
        batch_bytes: 32 << 10,
    },
];

impl Topic {
    /// The command that creates the topic, without retention.
    pub fn create_command(&self) -> Vec<&'static str> {
        let ack = if self.ack == Ack::Memory { "ack=memory" } else { "ack=disk" };
        let partitions = ["1", "2", "3"][self.partitions as usize - 1];
        let mut command = vec!["topic", "create", self.name, "--partitions", partitions];
        let always = ["retention.ms=-1", "retention.bytes=-1", ack];
        for setting in always.iter().chain(self.settings) {
            command.extend(["--set", setting]);
        }
        command
    }

    /// The partition of a record.
    pub fn partition_of(&self, sequence: u64) -> u32 {
        (sequence % u64::from(self.partitions)) as u32
    }

    /// The value of a record: its sequence number, and noise that depends on it.
    pub fn value(&self, sequence: u64) -> Vec<u8> {
        let mut random = Random::new(sequence ^ u64::from(self.name.as_bytes()[0]) << 56);
        let bytes = self.sizes.start as u64 + random.below((self.sizes.end - self.sizes.start) as u64);
        let words = bytes.div_ceil(8).max(1) - 1;
        let noise = (0..words).map(|_| random.next().to_le_bytes());
        std::iter::once(sequence.to_le_bytes()).chain(noise).collect::<Vec<_>>().concat()
    }

    /// The sequence number of a record, if the value is correct.
    pub fn sequence_of(&self, value: &[u8]) -> Option<u64> {
        let sequence = u64::from_le_bytes(*value.first_chunk()?);
        (self.value(sequence) == value).then_some(sequence)
    }
}
