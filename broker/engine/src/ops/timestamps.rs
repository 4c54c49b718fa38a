//! Checks the timestamps of a batch, or sets them (Kafka's `message.timestamp.*`, KIP-32, KIP-937, KIP-1030).
//!
//! Invariant: no appended record is further ahead of the broker's clock than the topic's
//! `message.timestamp.after.max.ms`. Without that setting, clients of Kafka get Kafka's limit, and others
//! none: reminders and expiry dates are in the future.
//! Tested by `a_record_that_is_too_new_or_too_old_is_refused_and_nothing_is_appended` and
//! `only_kafkas_clients_have_a_limit_for_the_future_that_no_topic_has_set`.

use jiff::Timestamp;
use ringlog_protocol::batch::{BatchHeader, Walked};
use ringlog_storage::{PartitionConfig, TimestampType};

/// A record is too old or too new for its topic.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTimestamp {
    /// The timestamp is too far ahead of the broker's clock. The producer's clock may be wrong, or use
    /// another unit.
    #[error(
        "a record's timestamp, {}, is later than the broker's clock, {}, by more than the topic's message.timestamp.after.max.ms of {most_ms}; timestamps are milliseconds since 1970; nothing of the batch was appended", Time(*timestamp_ms), Time(*now_ms)
    )]
    TooLate { timestamp_ms: i64, now_ms: i64, most_ms: u64 },
    /// The timestamp is too far behind the broker's clock.
    #[error(
        "a record's timestamp, {}, is earlier than the broker's clock, {}, by more than the topic's message.timestamp.before.max.ms of {most_ms}; timestamps are milliseconds since 1970; nothing of the batch was appended", Time(*timestamp_ms), Time(*now_ms)
    )]
    TooEarly { timestamp_ms: i64, now_ms: i64, most_ms: u64 },
}

/// Checks the timestamps of a batch, or sets them to the broker's clock, as the topic's type says. A record
/// without a timestamp (-1) is never too old.
#[inline]
pub fn check_or_give(
    config: &PartitionConfig,
    header: &mut BatchHeader,
    walked: Walked,
    now_ms: i64,
    has_default_limit: bool,
) -> Result<(), InvalidTimestamp> {
    if config.timestamp_type == TimestampType::LogAppendTime {
        header.set_log_append_time(now_ms);
        return Ok(());
    }
    let is_over = |later: i64, earlier: i64, most_ms: u64| {
        // The largest value means no limit, as in Kafka. The difference of two timestamps may not fit in an
        // `i64`.
        most_ms < i64::MAX as u64 && i128::from(later) - i128::from(earlier) > i128::from(most_ms)
    };
    let most_ms = match has_default_limit {
        true => config.timestamp_after_max_ms_for_kafka(),
        false => config.timestamp_after_max_ms,
    };
    let latest = header.max_timestamp;
    if is_over(latest, now_ms, most_ms) {
        return Err(InvalidTimestamp::TooLate { timestamp_ms: latest, now_ms, most_ms });
    }
    let most_ms = config.timestamp_before_max_ms;
    match walked.earliest_ms {
        Some(earliest) if is_over(now_ms, earliest, most_ms) => {
            Err(InvalidTimestamp::TooEarly { timestamp_ms: earliest, now_ms, most_ms })
        }
        _ => Ok(()),
    }
}

/// A timestamp, printed as a date if possible.
struct Time(i64);

impl std::fmt::Display for Time {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match Timestamp::from_millisecond(self.0) {
            Ok(date) => write!(f, "{} ({date})", self.0),
            Err(_) => write!(f, "{}", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlog_protocol::batch::{BatchBuilder, NO_TIMESTAMP};

    use super::*;

    const NOW_MS: i64 = 1_700_000_000_000;

    fn check(config: &PartitionConfig, timestamps: &[i64]) -> Result<(), InvalidTimestamp> {
        check_of(config, timestamps, true)
    }

    fn check_of(
        config: &PartitionConfig,
        timestamps: &[i64],
        has_default_limit: bool,
    ) -> Result<(), InvalidTimestamp> {
        let mut builder = BatchBuilder::new(1 << 16);
        for timestamp in timestamps {
            builder.push(*timestamp, None, None, []).unwrap();
        }
        let mut header = BatchHeader::parse(&builder.finish_plain()).unwrap();
        let earliest_ms = timestamps.iter().copied().filter(|timestamp| *timestamp != NO_TIMESTAMP).min();
        let walked = Walked { earliest_ms, lacks_key: false, has_largest: true };
        check_or_give(config, &mut header, walked, NOW_MS, has_default_limit)
    }

    #[test]
    fn an_hour_ahead_is_taken_and_a_millisecond_more_is_not() {
        let config = PartitionConfig::default();
        assert_eq!(check(&config, &[NOW_MS + 3_600_000]), Ok(()));
        let error = check(&config, &[NOW_MS, NOW_MS + 3_600_001]).unwrap_err();
        assert!(matches!(error, InvalidTimestamp::TooLate { most_ms: 3_600_000, .. }));
        let says = error.to_string();
        assert!(says.contains("2023-11-14") && says.contains("message.timestamp.after.max.ms"), "{says}");
        // A time in microseconds, which is not a valid date.
        assert!(check(&config, &[NOW_MS * 1000]).is_err());
        assert!(check(&config, &[i64::MAX]).unwrap_err().to_string().contains("9223372036854775807"));
    }

    #[test]
    fn only_kafkas_clients_have_a_limit_for_the_future_that_no_topic_has_set() {
        let config = PartitionConfig::default();
        let in_a_year = NOW_MS + 366 * 86_400_000;
        assert_eq!(check_of(&config, &[in_a_year], false), Ok(()));
        let config = PartitionConfig { timestamp_after_max_ms: 1000, ..config };
        assert!(check_of(&config, &[in_a_year], false).is_err());
        assert_eq!(check_of(&config, &[NOW_MS + 1000], true), Ok(()));
    }

    #[test]
    fn the_past_is_bounded_only_if_the_topic_says_so() {
        let config = PartitionConfig::default();
        assert_eq!(check(&config, &[i64::MIN]), Ok(()));
        let config = PartitionConfig { timestamp_before_max_ms: 1000, ..config };
        assert_eq!(check(&config, &[NOW_MS - 1000, NO_TIMESTAMP]), Ok(()));
        assert!(matches!(check(&config, &[NOW_MS, NOW_MS - 1001]), Err(InvalidTimestamp::TooEarly { .. })));
        assert!(check(&config, &[i64::MIN]).is_err());
    }

    #[test]
    fn the_brokers_own_time_takes_any() {
        let config =
            PartitionConfig { timestamp_type: TimestampType::LogAppendTime, ..PartitionConfig::default() };
        assert_eq!(check(&config, &[i64::MAX]), Ok(()));
    }
}
