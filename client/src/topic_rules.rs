//! The settings of a topic that make a broker refuse a whole batch because of one record.
//!
//! A producer keeps such records out of the batches of the others. It does not refuse them itself, because
//! the settings may have changed since it was built, and the broker's clock decides.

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
    /// `None`: the topic accepts each record.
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

/// The largest batch a topic accepts: its own setting, or the default of the protocol.
pub(crate) fn max_batch_bytes(topic: &TopicMetadata) -> usize {
    setting(topic, "max.message.bytes")
        .and_then(|bytes| bytes.parse().ok())
        .unwrap_or(DEFAULT_MAX_BATCH_BYTES)
}

fn setting<'a>(topic: &'a TopicMetadata, wanted: &str) -> Option<&'a str> {
    topic.config.iter().find(|(key, _)| key == wanted).map(|(_, value)| value.trim())
}
