//! The settings of a topic, with Kafka's names.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::str::FromStr;

use ringlog_protocol::limits::{MAX_BATCH_BYTES, MAX_DECOMPRESSED_BYTES};
use ringlog_reactor::cold::ColdSort;
use ringlog_replication::cluster::spread::{LEADER_RACKS, MIN_IN_SYNC_RACKS};
use ringlog_replication::levels::{self, Level};
use ringlog_storage::limits::{MAX_SEGMENT_BYTES, MIN_SEGMENT_BYTES};
use ringlog_storage::{CompactionRules, PartitionConfig, TimestampType, TopicAck};

use super::remote_config::{self, EARLIER_IDS, RESTORED_FROM};
use crate::limits::MAX_REPLICAS;

/// Kafka's default: seven days.
const DEFAULT_RETENTION_MS: u64 = 7 * 24 * 60 * 60 * 1000;
/// Kafka's range for a time span.
const MILLISECONDS: RangeInclusive<u64> = 0..=i64::MAX as u64;

/// The setting for the number of replicas.
pub const REPLICAS: &str = "replication.factor";
/// The setting for the number of replicas that a committed record needs.
pub const MIN_IN_SYNC: &str = "min.insync.replicas";

/// The mirror that writes to a topic. Only the broker sets it.
pub const MIRROR_NAME: &str = "mirror.name";
/// The cluster to which the records were first written, and the id of the topic at the source.
pub const MIRROR_SOURCE: &str = "mirror.source";

/// The queue for which a gateway has created a topic. Only the broker sets it.
pub const QUEUE_NAME: &str = "queue.name";

/// The groups whose queues stop retention from removing their records.
pub const RETENTION_QUEUES: &str = "retention.queues";
/// Records are removed as soon as the queues of `retention.queues` have processed them.
pub const RETENTION_CONSUMED: &str = "retention.consumed";
const FOR_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";
/// Confluent's names, which Redpanda takes too, so that the definitions of topics work unchanged.
const KEY_IDS: &str = "confluent.key.schema.validation";
const VALUE_IDS: &str = "confluent.value.schema.validation";
/// How the subject is derived from the topic. Only Confluent's defaults are supported.
const KEY_SUBJECT: &str = "confluent.key.subject.name.strategy";
const VALUE_SUBJECT: &str = "confluent.value.subject.name.strategy";
const CONTEXT: &str = "confluent.schema.validation.context.name";
const BY_TOPIC: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";

/// The settings about replicas, which the cluster uses. `None`: not set.
pub struct ReplicaSettings {
    /// The number of replicas.
    pub replicas: Option<u32>,
    /// The number of replicas that a committed record needs.
    pub min_in_sync: Option<u32>,
}

impl ReplicaSettings {
    /// Reads the replica settings from settings that [`partition_config`] has checked.
    pub fn of(settings: &BTreeMap<String, String>) -> ReplicaSettings {
        let count = |key: &str| settings.get(key).and_then(|value| replica_count(value));
        ReplicaSettings { replicas: count(REPLICAS), min_in_sync: count(MIN_IN_SYNC) }
    }
}

/// A new value for a setting, by its key; `None` for the default.
pub type SettingChange = (String, Option<String>);

/// Applies changes to settings, and checks nothing.
pub fn with_changes(
    settings: &BTreeMap<String, String>,
    changes: &[SettingChange],
) -> BTreeMap<String, String> {
    let mut changed = settings.clone();
    for (key, value) in changes {
        match value {
            Some(value) => changed.insert(key.clone(), value.clone()),
            None => changed.remove(key),
        };
    }
    changed
}

/// The settings of a topic after these changes.
///
/// # Errors
/// The first change that is not possible, and why.
pub fn change_settings(
    settings: &BTreeMap<String, String>,
    changes: &[SettingChange],
) -> Result<BTreeMap<String, String>, String> {
    for (key, _) in changes.iter().filter(|(key, _)| !is_kept(key)) {
        find_setting(key)?;
    }
    let changed = with_changes(settings, changes);
    check_kept(changes.iter().filter_map(|(key, value)| Some((key, value.as_ref()?))))?;
    if partition_config(&changed)?.ack != partition_config(settings)?.ack {
        return Err(
            "`ack` cannot be changed: acknowledged records would change their meaning; create another topic"
                .to_owned(),
        );
    }
    if changed.get(REPLICAS) != settings.get(REPLICAS) {
        return Err(format!(
            "`{REPLICAS}` cannot be changed; move the partitions with `ringlog cluster reassign`"
        ));
    }
    if changes.iter().any(|(key, _)| [LEAST_LAG, MOST_LAG].contains(&key.as_str())) {
        check_lags(&changed)?;
    }
    Ok(changed)
}

/// Checks the settings of a new topic that are kept as they were given.
///
/// # Errors
/// The first value that Kafka does not accept either.
pub fn check_new(settings: &BTreeMap<String, String>) -> Result<(), String> {
    check_kept(settings)?;
    check_lags(settings)
}

fn check_lags(settings: &BTreeMap<String, String>) -> Result<(), String> {
    let lag = |key: &str| settings.get(key).and_then(|value| value.parse::<i64>().ok());
    match lag(LEAST_LAG).zip(lag(MOST_LAG)) {
        Some((least, most)) if least > most => {
            Err(format!("`{LEAST_LAG}` is {least}, and cannot be larger than `{MOST_LAG}`, which is {most}"))
        }
        _ => Ok(()),
    }
}

/// Settings that are kept as they were given, with their defaults.
fn kept() -> impl Iterator<Item = (&'static str, &'static str)> {
    COMPACTION.into_iter().chain(remote_config::KEPT).chain(WITHOUT_EFFECT)
}

fn is_kept(key: &str) -> bool {
    kept().any(|(known, _)| known == key)
}

/// Checks the values of settings that are kept as they were given. Topics from earlier versions of the broker
/// can have others.
fn check_kept<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) -> Result<(), String> {
    for (key, value) in settings {
        let Some((_, default)) = kept().find(|(known, _)| known == key) else { continue };
        let is_valid = match default {
            _ if key == COMPRESSION_TYPE => COMPRESSION_TYPES.contains(&value.as_str()),
            "true" | "false" => ["true", "false"].contains(&value.to_lowercase().as_str()),
            default if default.parse::<i64>().is_ok() => {
                let (least, most) = range_of(key);
                if !value.parse().is_ok_and(|number| (least..=most).contains(&number)) {
                    return Err(format!(
                        "setting `{key}` cannot be `{value}`: a number from {least} to {most}"
                    ));
                }
                // The levels of gzip are 1 to 9, and -1 for its default.
                key != "compression.gzip.level" || value != "0"
            }
            default if default.parse::<f64>().is_ok() => {
                if !value.parse().is_ok_and(|ratio| (0.0..=1.0).contains(&ratio)) {
                    return Err(format!("setting `{key}` cannot be `{value}`: a number from 0 to 1"));
                }
                true
            }
            _ => true,
        };
        if !is_valid {
            return Err(format!("setting `{key}` cannot be `{value}`; an example is `{default}`"));
        }
    }
    Ok(())
}

/// The least and the most that Kafka accepts for a number (its `LogConfig`).
fn range_of(key: &str) -> (i64, i64) {
    let (least, most) = (0, i64::MAX);
    match key {
        "compression.gzip.level" => (-1, 9),
        "compression.lz4.level" => (1, 17),
        "compression.zstd.level" => (-131_072, 22),
        "flush.messages" | MOST_LAG | SEGMENT_MS => (1, most),
        "index.interval.bytes" => (least, i32::MAX.into()),
        "local.retention.bytes" | "local.retention.ms" => (-2, most),
        "segment.index.bytes" => (4, i32::MAX.into()),
        _ => (least, most),
    }
}

/// Whether only Ringlog's topics have this setting.
pub fn is_own(key: &str) -> bool {
    [
        "ack",
        "max.decompressed.bytes",
        REPLICAS,
        RETENTION_CONSUMED,
        RETENTION_QUEUES,
        MIN_IN_SYNC_RACKS,
        LEADER_RACKS,
    ]
    .contains(&key)
        || is_set_by_broker(key)
}

/// The settings that a mirror takes from its source, also if they are defaults there.
pub const FOLLOWED: [&str; 12] = [
    CLEANUP_POLICY,
    KEEP_DELETES,
    MOST_LAG,
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    LEAST_NEW_RATIO,
    LEAST_LAG,
    "retention.bytes",
    "retention.ms",
    SEGMENT_MS,
];

/// Whether the key is one of [`FOLLOWED`].
pub fn is_followed(key: &str) -> bool {
    FOLLOWED.contains(&key)
}

/// Whether only a mirror may set this key, and no user.
pub fn is_of_mirror(key: &str) -> bool {
    [MIRROR_NAME, MIRROR_SOURCE].contains(&key)
}

/// Whether only a mirror, a gateway or a restore may set this key, and no user.
pub fn is_set_by_broker(key: &str) -> bool {
    is_of_mirror(key) || [QUEUE_NAME, RESTORED_FROM, EARLIER_IDS].contains(&key)
}

/// The feature level that these settings need, and a key that needs it. `None`: any level is enough.
pub fn needed_level(settings: &BTreeMap<String, String>) -> Option<(Level, &'static str)> {
    let later: [(Level, &[&str]); _] = [
        (levels::REMOTE, &[RESTORED_FROM, EARLIER_IDS]),
        (levels::GATEWAYS, &[QUEUE_NAME]),
        (levels::SITES, &[MIN_IN_SYNC_RACKS, LEADER_RACKS, MIRROR_NAME, MIRROR_SOURCE]),
        (levels::SCHEMA_IDS, &[KEY_IDS, VALUE_IDS, KEY_SUBJECT, VALUE_SUBJECT, CONTEXT]),
        (levels::QUEUES, &[FOR_DEAD_LETTERS, RETENTION_CONSUMED, RETENTION_QUEUES]),
    ];
    later
        .into_iter()
        .find_map(|(level, keys)| Some((level, *keys.iter().find(|key| settings.contains_key(**key))?)))
}

/// Whether a setting makes its topic demand schema ids.
pub fn is_schema_demand(key: &str, value: &str) -> bool {
    [KEY_IDS, VALUE_IDS].contains(&key) && switch(value) == Some(true)
}

/// Whether the setting is kept for Kafka's tools, and has no effect.
pub fn has_no_effect(key: &str) -> bool {
    WITHOUT_EFFECT.iter().any(|(known, _)| *known == key)
}

/// Whether the value is a list, with commas.
pub fn is_list(key: &str) -> bool {
    [CLEANUP_POLICY, RETENTION_QUEUES, LEADER_RACKS].contains(&key)
        || key.ends_with(".replication.throttled.replicas")
}

fn find_setting(key: &str) -> Result<&'static Setting, String> {
    SETTINGS.iter().find(|setting| setting.key == key).ok_or_else(|| {
        let known = SETTINGS
            .iter()
            .map(|setting| setting.key)
            .chain(COMPACTION.into_iter().chain(remote_config::KEPT).map(|(key, _)| key));
        let mut known: Vec<&str> = known.filter(|key| !is_set_by_broker(key)).collect();
        known.sort_cold_by(Ord::cmp);
        let is_similar = |name: &&&str| key.len() <= name.len() + 2 && strsim::osa_distance(name, key) <= 2;
        let hint = known.iter().find(is_similar).map(|meant| format!(" (did you mean `{meant}`?)"));
        let hint = hint.unwrap_or_default();
        format!("unknown setting `{key}`; valid settings are {}{hint}", known.join(", "))
    })
}

fn replica_count(value: &str) -> Option<u32> {
    value.parse().ok().filter(|count| (1..=MAX_REPLICAS).contains(count))
}

/// One possible setting.
struct Setting {
    key: &'static str,
    help: &'static str,
    apply: fn(&str, &mut PartitionConfig) -> bool,
    show: fn(&PartitionConfig) -> String,
}

/// The settings of compaction, with Kafka's defaults.
const COMPACTION: [(&str, &str); 6] = [
    (CLEANUP_POLICY, DELETE),
    (KEEP_DELETES, "86400000"),
    (MOST_LAG, "9223372036854775807"),
    (LEAST_NEW_RATIO, "0.5"),
    (LEAST_LAG, "0"),
    (SEGMENT_MS, "604800000"),
];

const CLEANUP_POLICY: &str = "cleanup.policy";
const COMPACT: &str = "compact";
const DELETE: &str = "delete";
const KEEP_DELETES: &str = "delete.retention.ms";
const MOST_LAG: &str = "max.compaction.lag.ms";
const LEAST_LAG: &str = "min.compaction.lag.ms";
const LEAST_NEW_RATIO: &str = "min.cleanable.dirty.ratio";
const SEGMENT_MS: &str = "segment.ms";

/// Settings of Kafka's topics that are kept and have no effect, with Kafka's defaults. Kafka's tools set
/// them, and read them back.
const WITHOUT_EFFECT: [(&str, &str); 16] = [
    ("compression.gzip.level", "-1"),
    ("compression.lz4.level", "9"),
    (COMPRESSION_TYPE, "producer"),
    ("compression.zstd.level", "3"),
    (FOR_DEAD_LETTERS, "false"),
    ("file.delete.delay.ms", "60000"),
    ("flush.messages", "9223372036854775807"),
    ("flush.ms", "9223372036854775807"),
    ("follower.replication.throttled.replicas", ""),
    ("index.interval.bytes", "4096"),
    ("leader.replication.throttled.replicas", ""),
    ("message.downconversion.enable", "true"),
    ("preallocate", "false"),
    ("segment.index.bytes", "10485760"),
    ("segment.jitter.ms", "0"),
    ("unclean.leader.election.enable", "false"),
];

const COMPRESSION_TYPE: &str = "compression.type";
const COMPRESSION_TYPES: [&str; 6] = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];

/// A setting of a topic, as Kafka's clients see it.
pub struct Described {
    /// The setting's key.
    pub key: &'static str,
    /// The effective value.
    pub value: String,
    /// Whether the value was set, and is not the default.
    pub is_set: bool,
}

/// All settings of a topic in a cluster without an object store, in the order of their keys.
pub fn describe_settings(settings: &BTreeMap<String, String>) -> Vec<Described> {
    let config = read_settings(settings).expect("checked when the topic was made, or read");
    let honoured = SETTINGS
        .iter()
        .filter(|setting| !is_set_by_broker(setting.key) || settings.contains_key(setting.key));
    let honoured = honoured.map(|setting| (setting.key, (setting.show)(&config)));
    let kept = kept().map(|(key, default)| (key, default.to_owned()));
    let mut all: Vec<Described> = honoured
        .chain(kept)
        .map(|(key, default)| match settings.get(key) {
            Some(value) => Described { key, value: value.clone(), is_set: true },
            None => Described { key, value: default, is_set: false },
        })
        .collect();
    all.sort_cold_by_key(|setting| setting.key);
    all
}

const SETTINGS: [Setting; 25] = [
    Setting {
        key: "ack",
        help: "disk or memory: a record can be read after it is there (default: disk)",
        apply: set_ack,
        show: |config| if config.ack == TopicAck::Disk { "disk" } else { "memory" }.to_owned(),
    },
    Setting {
        key: KEY_IDS,
        help: "true or false (default), for whether each key must begin with a schema id of the subject TOPIC-key",
        apply: |value, config| switch(value).map(|on| config.schema_demand.keys = on).is_some(),
        show: |config| config.schema_demand.keys.to_string(),
    },
    Setting {
        key: VALUE_IDS,
        help: "true or false (default), for whether each value must begin with a schema id of the subject TOPIC-value",
        apply: |value, config| switch(value).map(|on| config.schema_demand.values = on).is_some(),
        show: |config| config.schema_demand.values.to_string(),
    },
    subject_strategy(KEY_SUBJECT),
    subject_strategy(VALUE_SUBJECT),
    Setting {
        key: CONTEXT,
        help: "only default is possible, because the registry has no contexts",
        apply: |value, _| ["default", "."].contains(&value.trim()),
        show: |_| "default".to_owned(),
    },
    Setting {
        key: LEADER_RACKS,
        help: "names of racks, with commas; replicas there lead if they are in sync (default: any rack)",
        apply: |_, _| true,
        show: |_| String::new(),
    },
    Setting {
        key: "max.decompressed.bytes",
        help: "the most bytes of a record batch after decompression, 1024 to 67108864 (default)",
        apply: |value, config| {
            set_number(value, 1024..=MAX_DECOMPRESSED_BYTES as u32, &mut config.max_decompressed_bytes)
        },
        show: |config| config.max_decompressed_bytes.to_string(),
    },
    Setting {
        key: "max.message.bytes",
        help: "the largest record batch, 1024 to 8388608",
        apply: |value, config| set_number(value, 1024..=MAX_BATCH_BYTES as u32, &mut config.max_batch_bytes),
        show: |config| config.max_batch_bytes.to_string(),
    },
    Setting {
        key: "message.timestamp.after.max.ms",
        help: "milliseconds that a record may be ahead of the broker's clock (default: 3600000, an hour, for clients of Kafka; no limit for others)",
        apply: |value, config| set_number(value, MILLISECONDS, &mut config.timestamp_after_max_ms),
        show: |config| config.timestamp_after_max_ms_for_kafka().to_string(),
    },
    Setting {
        key: "message.timestamp.before.max.ms",
        help: "milliseconds that a record may be behind the broker's clock (default: 9223372036854775807)",
        apply: |value, config| set_number(value, MILLISECONDS, &mut config.timestamp_before_max_ms),
        show: |config| config.timestamp_before_max_ms.to_string(),
    },
    Setting {
        key: "message.timestamp.type",
        help: "CreateTime (default): the producer's timestamps, or LogAppendTime: the broker's",
        apply: set_timestamp_type,
        show: show_timestamp_type,
    },
    Setting {
        key: MIN_IN_SYNC_RACKS,
        help: "a record is acknowledged only when replicas in so many racks have it, 1 to 5 (default: 1)",
        apply: |value, _| replica_count(value).is_some(),
        show: |_| "1".to_owned(),
    },
    Setting {
        key: MIN_IN_SYNC,
        help: "a record is acknowledged only when so many replicas have it, 1 to 5 (default: more than half)",
        apply: |value, _| replica_count(value).is_some(),
        // A topic of a cluster always has this setting.
        show: |_| "1".to_owned(),
    },
    Setting {
        key: MIRROR_NAME,
        help: "the name of a mirror",
        apply: |value, config| {
            config.is_imported = true;
            !value.is_empty()
        },
        show: |_| String::new(),
    },
    Setting {
        key: RESTORED_FROM,
        help: "the id of a topic",
        apply: |value, config| {
            (config.is_imported, config.is_restoring) = (true, true);
            value.parse::<u64>().is_ok()
        },
        show: |_| String::new(),
    },
    Setting { key: EARLIER_IDS, help: "any text", apply: |_, _| true, show: |_| String::new() },
    Setting { key: QUEUE_NAME, help: "any text", apply: |_, _| true, show: |_| String::new() },
    Setting { key: MIRROR_SOURCE, help: "any text", apply: |_, _| true, show: |_| String::new() },
    Setting {
        key: REPLICAS,
        help: "on how many nodes each partition is, 1 to 5 (default: 3, or all nodes if there are fewer)",
        apply: |value, _| replica_count(value).is_some(),
        // A topic of a cluster always has this setting.
        show: |_| "1".to_owned(),
    },
    Setting {
        key: "retention.bytes",
        help: "a segment is removed when the newer ones have this many bytes; -1: no limit (default)",
        apply: |value, config| set_limit(value, &mut config.retention_bytes),
        show: |config| show_limit(config.retention_bytes),
    },
    Setting {
        key: RETENTION_CONSUMED,
        help: "true: a segment is removed as soon as the queues of retention.queues have done it (default: false)",
        apply: |value, config| switch(value).map(|on| config.retention_consumed = on).is_some(),
        show: |config| config.retention_consumed.to_string(),
    },
    Setting {
        key: "retention.ms",
        help: "milliseconds that a record is kept; -1: for ever (default: 604800000, seven days)",
        apply: |value, config| set_limit(value, &mut config.retention_ms),
        show: |config| show_limit(config.retention_ms),
    },
    Setting {
        key: RETENTION_QUEUES,
        help: "names of queues, with commas; retention keeps the records that one of them has not done",
        apply: set_retention_queues,
        show: |config| config.retention_queues.join(","),
    },
    Setting {
        key: "segment.bytes",
        help: "bytes of a segment file, 16384 to 2147483648",
        apply: |value, config| {
            set_number(value, MIN_SEGMENT_BYTES..=MAX_SEGMENT_BYTES, &mut config.segment_bytes)
        },
        show: |config| config.segment_bytes.to_string(),
    },
];

const fn subject_strategy(key: &'static str) -> Setting {
    Setting {
        key,
        help: "only TopicNameStrategy is possible, so the subject is TOPIC-key or TOPIC-value",
        apply: |value, _| [BY_TOPIC, "TopicNameStrategy"].contains(&value.trim()),
        show: |_| BY_TOPIC.to_owned(),
    }
}

fn switch(value: &str) -> Option<bool> {
    value.trim().to_lowercase().parse().ok()
}

fn show_limit(limit: Option<u64>) -> String {
    limit.map_or("-1".to_owned(), |limit| limit.to_string())
}

fn show_timestamp_type(config: &PartitionConfig) -> String {
    match config.timestamp_type {
        TimestampType::CreateTime => "CreateTime".to_owned(),
        TimestampType::LogAppendTime => "LogAppendTime".to_owned(),
    }
}

fn set_ack(value: &str, config: &mut PartitionConfig) -> bool {
    config.ack = match value {
        "disk" => TopicAck::Disk,
        "memory" => TopicAck::Memory,
        _ => return false,
    };
    true
}

fn set_retention_queues(value: &str, config: &mut PartitionConfig) -> bool {
    config.retention_queues =
        value.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
    true
}

fn set_number<T: FromStr + PartialOrd>(value: &str, range: RangeInclusive<T>, field: &mut T) -> bool {
    let Some(number) = value.parse().ok().filter(|number| range.contains(number)) else { return false };
    *field = number;
    true
}

fn set_timestamp_type(value: &str, config: &mut PartitionConfig) -> bool {
    config.timestamp_type = match value {
        "CreateTime" => TimestampType::CreateTime,
        "LogAppendTime" => TimestampType::LogAppendTime,
        _ => return false,
    };
    true
}

/// Parses a number, or -1 for no limit, as in Kafka.
fn set_limit(value: &str, limit: &mut Option<u64>) -> bool {
    *limit = match value.parse() {
        Ok(number) => Some(number),
        Err(_) if value == "-1" => None,
        Err(_) => return false,
    };
    true
}

/// The values of `cleanup.policy`. If there are none, all records are kept.
fn policies(settings: &BTreeMap<String, String>) -> impl Iterator<Item = &str> + Clone {
    let policies = settings.get(CLEANUP_POLICY).map_or(DELETE, String::as_str);
    policies.split(',').map(str::trim).filter(|policy| !policy.is_empty())
}

/// Whether only a newer record with the same key may replace a record, so that clients cannot delete it.
pub fn is_only_compacted(settings: &BTreeMap<String, String>) -> bool {
    let mut policies = policies(settings).peekable();
    policies.peek().is_some() && policies.all(|policy| policy == COMPACT)
}

/// Replaces an empty `cleanup.policy` with `delete` and unlimited retention, which all releases understand.
pub fn name_policy(settings: &mut BTreeMap<String, String>) {
    if policies(settings).next().is_none() {
        let limits = [(CLEANUP_POLICY, DELETE), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        settings.extend(limits.map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
}

/// Converts a topic's settings to the configuration of its partitions.
///
/// # Errors
/// The first unknown key or invalid value, with the valid ones.
pub fn partition_config(settings: &BTreeMap<String, String>) -> Result<PartitionConfig, String> {
    let mut config = read_settings(settings)?;
    let policies: Vec<&str> = policies(settings).collect();
    if let Some(unknown) = policies.iter().find(|policy| ![COMPACT, DELETE].contains(policy)) {
        return Err(format!(
            "setting `{CLEANUP_POLICY}` cannot be `{unknown}`: delete (default), compact, or compact,delete"
        ));
    }
    if config.retention_consumed && config.retention_queues.is_empty() {
        return Err(format!("`{RETENTION_CONSUMED}=true` needs the names of queues in `{RETENTION_QUEUES}`"));
    }
    if policies.contains(&COMPACT) {
        config.compaction = Some(compaction_rules(settings));
    }
    if !policies.contains(&DELETE) {
        (config.retention_ms, config.retention_bytes) = (None, None);
    }
    remote_config::read(settings, &mut config);
    Ok(config)
}

/// The rules of compaction. Values that [`check_kept`] does not accept have no effect.
fn compaction_rules(settings: &BTreeMap<String, String>) -> CompactionRules {
    let default = CompactionRules::default();
    let ms = |key: &str, default: i64| {
        let set = settings.get(key).and_then(|value| value.parse().ok());
        set.filter(|ms| *ms >= 0).unwrap_or(default)
    };
    let max_lag_ms = ms(MOST_LAG, default.max_lag_ms);
    let ratio = settings.get(LEAST_NEW_RATIO).and_then(|value| value.parse().ok());
    CompactionRules {
        min_new_ratio: ratio.unwrap_or(default.min_new_ratio),
        min_lag_ms: ms(LEAST_LAG, default.min_lag_ms),
        max_lag_ms,
        segment_ms: ms(SEGMENT_MS, default.segment_ms).min(max_lag_ms),
        keep_deletes_ms: ms(KEEP_DELETES, default.keep_deletes_ms),
    }
}

/// Reads the settings without those of compaction.
fn read_settings(settings: &BTreeMap<String, String>) -> Result<PartitionConfig, String> {
    let mut config =
        PartitionConfig { retention_ms: Some(DEFAULT_RETENTION_MS), ..PartitionConfig::default() };
    for (key, value) in settings.iter().filter(|(key, _)| !is_kept(key)) {
        let setting = find_setting(key)?;
        if !(setting.apply)(value, &mut config) {
            return Err(format!("setting `{key}` cannot be `{value}`: {}", setting.help));
        }
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    #[test]
    fn settings_have_kafkas_names() {
        let config = partition_config(&settings(&[
            ("ack", "memory"),
            ("segment.bytes", "65536"),
            ("retention.ms", "-1"),
            ("retention.bytes", "1000"),
            ("max.message.bytes", "2048"),
            ("max.decompressed.bytes", "4096"),
            ("message.timestamp.type", "LogAppendTime"),
            ("message.timestamp.before.max.ms", "1"),
            ("message.timestamp.after.max.ms", "9223372036854775807"),
        ]))
        .unwrap();
        assert_eq!(config.segment_bytes, 65536);
        assert_eq!((config.retention_ms, config.retention_bytes), (None, Some(1000)));
        assert_eq!((config.max_batch_bytes, config.max_decompressed_bytes), (2048, 4096));
        assert_eq!(config.timestamp_type, TimestampType::LogAppendTime);
        assert_eq!((config.timestamp_before_max_ms, config.timestamp_after_max_ms), (1, i64::MAX as u64));
    }

    #[test]
    fn the_range_that_a_setting_names_is_the_one_it_takes() {
        let mut ranges = 0;
        for setting in &SETTINGS {
            let words: Vec<&str> = setting.help.split([' ', ',']).collect();
            let Some(at) =
                words.windows(3).position(|three| three[1] == "to" && three[0].parse::<u64>().is_ok())
            else {
                continue;
            };
            let bound = |at: usize| words[at].parse::<u64>().expect("a number");
            let (least, most) = (bound(at), bound(at + 2));
            let takes = |value: u64| (setting.apply)(&value.to_string(), &mut PartitionConfig::default());
            assert!(takes(least) && takes(most), "{}", setting.key);
            assert!(!takes(least - 1) && !takes(most + 1), "{}", setting.key);
            ranges += 1;
        }
        assert!(ranges >= 3, "the ranges are written as `A to B`");
    }

    #[test]
    fn every_setting_is_described_with_a_value_that_can_be_set() {
        let set = settings(&[("retention.ms", "5"), ("segment.ms", "7")]);
        let described = describe_settings(&set);
        assert_eq!(described.len(), SETTINGS.len() + kept().count() - 5, "the broker has set nothing");
        for Described { key, value, is_set } in described {
            assert_eq!(is_set, set.contains_key(key), "{key}");
            partition_config(&settings(&[(key, &value)])).unwrap();
        }
    }

    #[test]
    fn a_topic_is_compacted_if_its_policy_says_so() {
        let config = |policy| {
            let set =
                [("cleanup.policy", policy), ("retention.ms", "7"), ("min.cleanable.dirty.ratio", "0.1")];
            partition_config(&settings(&set))
        };
        let compacted = config("compact").unwrap();
        assert_eq!(compacted.compaction.map(|rules| rules.min_new_ratio), Some(0.1));
        assert_eq!(compacted.retention_ms, None, "old records stay");
        let both = config("compact, delete").unwrap();
        assert!(both.compaction.is_some() && both.retention_ms == Some(7));
        assert!(config("delete").unwrap().compaction.is_none());
        let kept = config("").unwrap();
        assert_eq!((kept.compaction, kept.retention_ms), (None, None), "all records stay");
        assert!(config("shrink").unwrap_err().contains("compact,delete"));
    }

    #[test]
    fn changed_settings_are_checked_and_the_others_stay() {
        let old = settings(&[("retention.ms", "5"), ("segment.bytes", "65536")]);
        let change = |key: &str, value: Option<&str>| {
            change_settings(&old, &[(key.to_owned(), value.map(str::to_owned))])
        };
        assert_eq!(change("retention.ms", None).unwrap(), settings(&[("segment.bytes", "65536")]));
        assert_eq!(change("retention.ms", Some("7")).unwrap()["retention.ms"], "7");
        assert_eq!(change("ack", Some("disk")).unwrap()["ack"], "disk", "it is the default");
        for (key, value) in [
            ("ack", Some("memory")),
            (REPLICAS, Some("2")),
            ("retention.ms", Some("soon")),
            ("retention", None),
        ] {
            let refused = change(key, value).unwrap_err();
            assert!(refused.contains(&format!("`{key}`")), "{refused}");
        }
    }

    #[test]
    fn values_without_effect_are_checked_too() {
        for (key, value, is_valid) in [
            ("compression.type", "zstd", true),
            ("compression.type", "rar", false),
            ("flush.ms", "soon", false),
            ("preallocate", "maybe", false),
            ("min.cleanable.dirty.ratio", "0.1", true),
            ("min.cleanable.dirty.ratio", "50", false),
            ("min.cleanable.dirty.ratio", "-1", false),
            ("min.cleanable.dirty.ratio", "NaN", false),
            ("delete.retention.ms", "-1", false),
            ("delete.retention.ms", "0", true),
            ("segment.ms", "0", false),
            ("max.compaction.lag.ms", "0", false),
            ("segment.jitter.ms", "-1", false),
            ("local.retention.ms", "-2", true),
            ("compression.gzip.level", "0", false),
            ("compression.gzip.level", "9", true),
            ("compression.zstd.level", "23", false),
            ("leader.replication.throttled.replicas", "0:1", true),
        ] {
            let change = (key.to_owned(), Some(value.to_owned()));
            assert_eq!(change_settings(&BTreeMap::new(), &[change]).is_ok(), is_valid, "{key}={value}");
            assert_eq!(check_kept(&settings(&[(key, value)])).is_ok(), is_valid, "{key}={value}");
        }
    }

    #[test]
    fn the_default_of_each_setting_can_be_set() {
        for (key, default) in kept() {
            assert_eq!(check_new(&settings(&[(key, default)])), Ok(()), "{key}");
        }
        let lags = |least| settings(&[(LEAST_LAG, least), (MOST_LAG, "10")]);
        assert!(check_new(&lags("10")).is_ok());
        assert!(check_new(&lags("11")).unwrap_err().contains(MOST_LAG));
    }

    #[test]
    fn only_the_default_way_to_a_subject_is_taken() {
        let usual =
            settings(&[(VALUE_SUBJECT, BY_TOPIC), (KEY_SUBJECT, "TopicNameStrategy"), (CONTEXT, "default")]);
        assert_eq!(partition_config(&usual), partition_config(&settings(&[])));
        assert_eq!(needed_level(&usual), Some((levels::SCHEMA_IDS, KEY_SUBJECT)));
        let refused = partition_config(&settings(&[(VALUE_SUBJECT, "RecordNameStrategy")])).unwrap_err();
        assert!(refused.contains("only TopicNameStrategy"), "{refused}");
    }

    #[test]
    fn a_misspelled_setting_is_answered_with_the_right_one() {
        let words = partition_config(&settings(&[("cleanup.polcy", "compact")])).unwrap_err();
        assert!(words.contains("did you mean `cleanup.policy`") && words.contains("segment.ms"), "{words}");
    }

    #[test]
    fn a_topic_that_keeps_everything_says_so_to_older_nodes() {
        let mut kept = settings(&[("cleanup.policy", ""), ("retention.ms", "5")]);
        let config = partition_config(&kept).unwrap();
        name_policy(&mut kept);
        assert_eq!((kept["cleanup.policy"].as_str(), partition_config(&kept).unwrap()), ("delete", config));
        for (policy, is_only) in
            [("compact", true), ("compact,delete", false), ("delete", false), ("", false)]
        {
            assert_eq!(is_only_compacted(&settings(&[("cleanup.policy", policy)])), is_only, "{policy}");
        }
    }

    #[test]
    fn a_wrong_setting_is_named_with_what_would_do() {
        let unknown = partition_config(&settings(&[("acks", "all")])).unwrap_err();
        assert!(unknown.contains("`acks`") && unknown.contains("segment.bytes"), "{unknown}");
        let wrong = partition_config(&settings(&[("ack", "none")])).unwrap_err();
        assert!(wrong.contains("disk or memory"), "{wrong}");
    }
}
