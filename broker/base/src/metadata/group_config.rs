//! The settings of a group, with the names that Kafka has for those of its share groups.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use jiff::{Span, SpanRelativeTo};
use ringlog_protocol::TopicName;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_protocol::limits::LOCK_MS;
use ringlog_reactor::units::parse_millis;
use ringlog_replication::levels::{self, Level};

use super::group::{Group, QueueStart};
use super::topic_config::SettingChange;

/// The setting that names the topic for dead letters.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
/// The setting that limits the deliveries of a record.
pub const DELIVERIES: &str = "share.delivery.count.limit";
/// The setting that limits how many records the workers have locked.
pub const WINDOW: &str = "share.partition.max.record.locks";
/// The setting with the time to live of all records.
pub const TTL: &str = "record.ttl.ms";
/// The setting that names the header with the time to live of one record.
pub const TTL_HEADER: &str = "record.ttl.header";
/// The setting that limits the records that wait.
pub const MOST_WAITING: &str = "max.waiting.records";
/// The setting that gives records only to the first worker.
pub const SINGLE_ACTIVE: &str = "single.active.worker";

/// The valid windows. With the largest, and the most delayed records, a queue's snapshot fits into a batch.
const WINDOWS: RangeInclusive<usize> = 1..=10_000;

/// The settings of a group's queues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupConfig {
    /// A record waits until the earlier ones of its key are done.
    pub has_key_order: bool,
    /// The records of a key also wait for an earlier one that is dead.
    pub is_strict: bool,
    /// Records of aborted transactions are left out, and those of open ones are waited for.
    pub reads_committed: bool,
    /// How long a worker has a record, unless it extends its lock.
    pub lock_ms: u64,
    /// A record that returns after this many deliveries is dead.
    pub deliveries: Option<u32>,
    /// The most open records of a partition, without the delayed ones.
    pub window: usize,
    pub dead_letter_topic: Option<String>,
    /// A dead letter has the key, the value and the headers of its record.
    pub copies_dead_records: bool,
    /// A record that waits is dead this long after its timestamp.
    pub ttl_ms: Option<u64>,
    /// A record with this header has a time to live of its own, in milliseconds.
    pub ttl_header: Option<String>,
    /// If more records of a partition wait for a worker, the oldest one is dead.
    pub most_waiting: Option<u64>,
    /// Only the worker that has joined a partition first gets its records.
    pub has_single_active: bool,
    /// Where a queue begins that a Kafka client creates. This and the next fields are for such clients.
    reset: Reset,
    /// How often a member sends a heartbeat.
    pub heartbeat_ms: u64,
    /// A member leaves if it sends no heartbeat for this long.
    pub session_ms: u64,
    /// A member may extend its locks.
    pub allows_renewal: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Reset {
    #[default]
    Latest,
    Earliest,
    /// The queue begins at the records with this age in milliseconds.
    ByDuration(i64),
}

struct Setting {
    key: &'static str,
    default: &'static str,
    /// The valid values, for messages.
    expected: &'static str,
    /// Stores a value in the configuration. Returns `None` if the value is not valid.
    set: fn(&str, &mut GroupConfig) -> Option<()>,
}

const SETTINGS: [Setting; 15] = [
    Setting {
        key: "order",
        default: "none",
        expected: "`none`, `key` or `key-strict`",
        set: |value, config| {
            config.is_strict = value.eq_ignore_ascii_case("key-strict");
            config.has_key_order = config.is_strict || choose(value, ["none", "key"])?;
            Some(())
        },
    },
    Setting {
        key: "share.isolation.level",
        default: "read_uncommitted",
        expected: "`read_uncommitted` or `read_committed`",
        set: |value, config| {
            choose(value, ["read_uncommitted", "read_committed"]).map(|on| config.reads_committed = on)
        },
    },
    Setting {
        key: "share.record.lock.duration.ms",
        default: "30000",
        expected: "a time from 1s to 12h, or its milliseconds",
        set: |value, config| millis(value, LOCK_MS).map(|ms| config.lock_ms = ms),
    },
    Setting {
        key: DELIVERIES,
        default: "5",
        expected: "a number from 1 on, or -1 for no limit",
        set: |value, config| {
            unless_unlimited(value, || value.parse().ok().filter(|n| *n > 0)).map(|n| config.deliveries = n)
        },
    },
    Setting {
        key: WINDOW,
        default: "2000",
        expected: "a number from 1 to 10000",
        set: |value, config| value.parse().ok().filter(|n| WINDOWS.contains(n)).map(|n| config.window = n),
    },
    Setting {
        key: DEAD_LETTER_TOPIC,
        default: "",
        expected: "a valid name of a topic, and not of one that belongs to the broker",
        set: |value, config| {
            let is_valid = value.is_empty() || TopicName::check(value).is_ok() && !is_internal(value);
            is_valid.then(|| config.dead_letter_topic = (!value.is_empty()).then(|| value.to_owned()))
        },
    },
    Setting {
        key: "errors.deadletterqueue.copy.record.enable",
        default: "true",
        expected: "`true` or `false`",
        set: |value, config| choose(value, ["false", "true"]).map(|on| config.copies_dead_records = on),
    },
    Setting {
        key: "share.auto.offset.reset",
        default: "latest",
        expected: "`latest`, `earliest`, or an age such as `by_duration:PT1H`",
        set: |value, config| parse_reset(value).map(|reset| config.reset = reset),
    },
    Setting {
        key: "share.heartbeat.interval.ms",
        default: "5000",
        expected: "a time from 100ms to 15s, or its milliseconds",
        set: |value, config| millis(value, 100..=15_000).map(|ms| config.heartbeat_ms = ms),
    },
    Setting {
        key: "share.session.timeout.ms",
        default: "45000",
        expected: "a time from 30s to 1h, or its milliseconds",
        set: |value, config| millis(value, 30_000..=3_600_000).map(|ms| config.session_ms = ms),
    },
    Setting {
        key: "share.renew.acknowledge.enable",
        default: "true",
        expected: "`true` or `false`",
        set: |value, config| choose(value, ["false", "true"]).map(|on| config.allows_renewal = on),
    },
    Setting {
        key: TTL,
        default: "-1",
        expected: "a time such as 10m, its milliseconds, or -1 for no limit",
        set: |value, config| {
            unless_unlimited(value, || millis(value, 0..=i64::MAX as u64)).map(|ms| config.ttl_ms = ms)
        },
    },
    Setting {
        key: TTL_HEADER,
        default: "",
        expected: "the name of a header, of at most 255 bytes",
        set: |value, config| {
            (value.len() < 256).then(|| config.ttl_header = (!value.is_empty()).then(|| value.to_owned()))
        },
    },
    Setting {
        key: MOST_WAITING,
        default: "-1",
        expected: "a number from 0 on, or -1 for no limit",
        set: |value, config| {
            unless_unlimited(value, || value.parse().ok()).map(|most| config.most_waiting = most)
        },
    },
    Setting {
        key: SINGLE_ACTIVE,
        default: "false",
        expected: "`true` or `false`",
        set: |value, config| choose(value, ["false", "true"]).map(|on| config.has_single_active = on),
    },
];

/// The feature level that these settings need, and a key that needs it. `None`: only the level of queues.
pub fn needed_level(settings: &BTreeMap<String, String>) -> Option<(Level, &'static str)> {
    let found =
        [TTL, TTL_HEADER, MOST_WAITING, SINGLE_ACTIVE].into_iter().find(|key| settings.contains_key(*key));
    found.map(|key| (levels::GATEWAYS, key))
}

/// Parses a limit, where -1 means unlimited. Returns `None` if the value is not valid.
fn unless_unlimited<T>(value: &str, parse: impl FnOnce() -> Option<T>) -> Option<Option<T>> {
    if value == "-1" { Some(None) } else { parse().map(Some) }
}

fn millis(value: &str, valid: RangeInclusive<u64>) -> Option<u64> {
    parse_millis(value).filter(|ms| valid.contains(ms))
}

fn parse_reset(value: &str) -> Option<Reset> {
    let Some(age) = value.strip_prefix("by_duration:") else {
        return choose(value, ["latest", "earliest"])
            .map(|on| if on { Reset::Earliest } else { Reset::Latest });
    };
    let age = age.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    i64::try_from(age.as_millis()).ok().filter(|ms| *ms >= 0).map(Reset::ByDuration)
}

/// Whether a value is the second of two words.
fn choose(value: &str, words: [&str; 2]) -> Option<bool> {
    words.iter().position(|word| word.eq_ignore_ascii_case(value)).map(|at| at == 1)
}

fn find(key: &str) -> Result<&'static Setting, String> {
    SETTINGS.iter().find(|setting| setting.key == key).ok_or_else(|| {
        let keys = SETTINGS.map(|setting| setting.key).join(", ");
        format!("a group has no setting `{}`; it has {keys}", key.escape_debug())
    })
}

impl GroupConfig {
    /// The settings of a group, with the defaults for the others.
    pub fn of(group: &Group) -> GroupConfig {
        GroupConfig::read(&group.config).expect("it was checked when it was set, or read")
    }
    /// Reads settings.
    ///
    /// # Errors
    /// The first one that is unknown or invalid, and what is valid.
    pub fn read(settings: &BTreeMap<String, String>) -> Result<GroupConfig, String> {
        settings.keys().try_for_each(|key| find(key).map(drop))?;
        let mut config = GroupConfig::default();
        for (Setting { key, expected, set, .. }, (_, value)) in SETTINGS.iter().zip(with_defaults(settings)) {
            let invalid = || format!("`{key}` cannot be `{}`: expected {expected}", value.escape_debug());
            set(value, &mut config).ok_or_else(invalid)?;
        }
        Ok(config)
    }

    /// Whether waiting records can become dead, because of their age or the length of the queue.
    pub fn sheds(&self) -> bool {
        self.ttl_ms.is_some() || self.ttl_header.is_some() || self.most_waiting.is_some()
    }

    /// Where a queue begins that a client of Kafka creates at this time, in Unix milliseconds.
    pub fn start_at(&self, now_ms: i64) -> QueueStart {
        match self.reset {
            Reset::Latest => QueueStart::End,
            Reset::Earliest => QueueStart::Begin,
            Reset::ByDuration(age_ms) => QueueStart::Time(now_ms.saturating_sub(age_ms).max(0)),
        }
    }
}

/// All settings of a group, and their values.
pub fn with_defaults(settings: &BTreeMap<String, String>) -> impl Iterator<Item = (&'static str, &str)> {
    SETTINGS.iter().map(|one| (one.key, settings.get(one.key).map_or(one.default, String::as_str)))
}

/// Changes settings.
///
/// # Errors
/// The first change that is not possible, and why. Others may have been made.
pub fn change(
    settings: &mut BTreeMap<String, String>,
    changes: &[SettingChange],
) -> Result<GroupConfig, String> {
    for (key, value) in changes {
        let key = find(key.trim())?.key;
        match value {
            Some(value) => settings.insert(key.to_owned(), value.trim().to_owned()),
            None => settings.remove(key),
        };
    }
    GroupConfig::read(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(key: &str, value: &str) -> Result<GroupConfig, String> {
        change(&mut BTreeMap::new(), &[(key.to_owned(), Some(value.to_owned()))])
    }

    #[test]
    fn values_may_have_spaces_units_and_capitals() {
        assert!(with(" order ", " KEY ").unwrap().has_key_order);
        assert_eq!(with("share.record.lock.duration.ms", "2m").unwrap().lock_ms, 120_000);
        assert_eq!(with("share.delivery.count.limit", "-1").unwrap().deliveries, None);
        let reset = with("share.auto.offset.reset", "by_duration:P1DT0.5S").unwrap();
        assert_eq!(reset.start_at(86_400_507), QueueStart::Time(7));
    }

    #[test]
    fn a_wrong_setting_is_named_with_what_is_valid() {
        for (key, value, said) in [
            ("oder", "key", "it has order, "),
            ("share.auto.offset.reset", "by_duration:-PT1H", "by_duration:PT1H"),
            ("order", "yes", "`none`, `key` or `key-strict`"),
            ("share.record.lock.duration.ms", "30", "from 1s to 12h"),
            ("share.delivery.count.limit", "0", "-1 for no limit"),
            ("share.partition.max.record.locks", "10001", "to 10000"),
            (DEAD_LETTER_TOPIC, "__audit", "belongs to the broker"),
        ] {
            let error = with(key, value).unwrap_err();
            assert!(error.contains(said), "{error}");
        }
    }
}
