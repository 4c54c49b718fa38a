//! The settings of a topic that make a broker refuse a whole batch because of one record.
//!
//! A producer keeps such records out of the batches of the others. It does not refuse them itself, because
//! the settings may have changed since it was built, and the broker's clock decides.

use ringlog_protocol::batch::Compression;
use ringlog_protocol::limits::DEFAULT_MAX_BATCH_BYTES;
use ringlog_protocol::messages::TopicMetadata;

use crate::platform::wall_clock_ms;
use crate::record::Record;

/// What a topic demands of each record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TopicRules {
    needs_key: bool,
    /// How far a timestamp may be before and after the current time.
    before_ms: Option<i64>,
    after_ms: Option<i64>,
}

impl TopicRules {
    /// Reads the rules of a topic. `None` if the topic accepts every record.
    pub fn of(topic: &TopicMetadata) -> Option<Self> {
        let limit = |key| setting(topic, key)?.parse().ok().filter(|ms| *ms < i64::MAX);
        let rules = Self {
            needs_key: setting(topic, "cleanup.policy")
                .is_some_and(|all| all.to_lowercase().contains("compact")),
            before_ms: limit("message.timestamp.before.max.ms"),
            after_ms: limit("message.timestamp.after.max.ms"),
        };
        (rules != Self::default()).then_some(rules)
    }

    /// Whether the broker will probably refuse the record.
    pub fn are_broken_by(&self, record: &Record) -> bool {
        let is_out_of_range = |timestamp_ms: i64| {
            let ahead_ms = timestamp_ms.saturating_sub(wall_clock_ms());
            self.after_ms.is_some_and(|most| ahead_ms > most)
                || self.before_ms.is_some_and(|most| timestamp_ms != -1 && ahead_ms.saturating_neg() > most)
        };
        self.needs_key && record.key.is_none() || record.timestamp_ms.is_some_and(is_out_of_range)
    }
}

/// The largest batch that a topic accepts, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchLimits {
    pub sent: usize,
    /// The limit for a compressed batch after decompression.
    pub decompressed: usize,
}

impl BatchLimits {
    /// Reads the limits of a topic. `of_broker` is the broker's limit for all topics.
    pub fn of(topic: &TopicMetadata, of_broker: usize) -> BatchLimits {
        let bytes = |key| setting(topic, key)?.parse().ok();
        BatchLimits {
            sent: bytes("max.message.bytes").unwrap_or(DEFAULT_MAX_BATCH_BYTES).min(of_broker),
            decompressed: bytes("max.decompressed.bytes").unwrap_or(usize::MAX),
        }
    }

    /// The largest uncompressed size at which a batch is within both limits, however badly it compresses.
    pub fn before(self, compression: Compression) -> usize {
        if compression == Compression::None { self.sent } else { self.sent.min(self.decompressed) }
    }
}

fn setting<'a>(topic: &'a TopicMetadata, wanted: &str) -> Option<&'a str> {
    topic.config.iter().find(|(key, _)| key == wanted).map(|(_, value)| value.trim())
}
