//! The settings of a topic for the object store, with Kafka's names (KIP-405, KIP-950). They have no effect
//! until the cluster has a store.

use std::collections::BTreeMap;

use ringlog_protocol::internal_topics::{
    AMQP_REPLIES_TOPIC, METADATA_TOPIC, MQTT_SESSIONS_TOPIC, is_internal,
};
use ringlog_storage::PartitionConfig;

/// With `false`, the topic is not copied.
pub const ENABLE: &str = "remote.storage.enable";
/// With `true`, the uploads are paused.
pub const PAUSE: &str = "remote.log.copy.disable";
/// Confirms that the copy may be given up.
pub const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";
pub const LOCAL_MS: &str = "local.retention.ms";
pub const LOCAL_BYTES: &str = "local.retention.bytes";
/// The id that a topic had at its restore point, until it is restored. Only the broker sets it.
pub const RESTORED_FROM: &str = "remote.restored.from";
/// The ids that a topic had in the clusters that its cluster was restored from, newest first, with commas
/// between them. Dead letters name their topic by its id. Only the broker sets it.
pub const EARLIER_IDS: &str = "remote.earlier.ids";

/// The settings for the store, with Kafka's defaults. Earlier versions have kept them as they were given.
pub(super) const KEPT: [(&str, &str); 5] = [
    (LOCAL_BYTES, "-2"),
    (LOCAL_MS, "-2"),
    (PAUSE, "false"),
    (DELETE_ON_DISABLE, "false"),
    (ENABLE, "false"),
];

type Settings = BTreeMap<String, String>;

/// Whether a setting has an effect only with an object store.
pub fn is_of_store(key: &str) -> bool {
    KEPT.iter().any(|(known, _)| *known == key)
}

/// The ids in the value of [`EARLIER_IDS`].
pub fn earlier_ids(value: &str) -> impl Iterator<Item = u64> + '_ {
    value.split(',').filter_map(|id| id.parse().ok())
}

/// Whether a setting has this value, ignoring case.
pub fn says(settings: &Settings, key: &str, value: bool) -> bool {
    settings.get(key).is_some_and(|text| text.to_lowercase().parse() == Ok(value))
}

/// Whether a topic is copied if the cluster has a store. The logs of coordinators are not: a restore point
/// has their state. Nor are MQTT sessions: they name topics by their ids, which a restore changes.
pub fn is_copied(topic: &str, settings: &Settings) -> bool {
    is_restorable(topic) && !says(settings, ENABLE, false)
}

/// Whether a restore brings a topic back.
pub fn is_restorable(topic: &str) -> bool {
    !is_internal(topic) && ![METADATA_TOPIC, AMQP_REPLIES_TOPIC, MQTT_SESSIONS_TOPIC].contains(&topic)
}

/// Adds the settings to the configuration of a topic's partitions. -2 and -1 keep everything on the disks.
pub(super) fn read(settings: &Settings, config: &mut PartitionConfig) {
    let limit = |key: &str| settings.get(key).and_then(|value| value.parse().ok());
    (config.local_retention_ms, config.local_retention_bytes) = (limit(LOCAL_MS), limit(LOCAL_BYTES));
    config.is_copy_paused = says(settings, PAUSE, true);
}

/// Checks the limits of a topic that is copied.
///
/// # Errors
/// If local retention cannot have an effect.
pub fn check_limits(config: &PartitionConfig) -> Result<(), String> {
    let pairs = [
        (LOCAL_MS, config.local_retention_ms, config.retention_ms),
        (LOCAL_BYTES, config.local_retention_bytes, config.retention_bytes),
    ];
    for (key, local, total) in pairs {
        let total_key = key.trim_start_matches("local.");
        match (local, total) {
            (Some(_), _) if config.compaction.is_some() => {
                return Err(format!("a compacted topic stays whole on the disks, so it cannot have `{key}`"));
            }
            (Some(local), Some(total)) if local > total => {
                return Err(format!(
                    "`{key}` is {local}, and cannot be larger than `{total_key}`, which is {total}; raise that, or set it to -1"
                ));
            }
            _ => {}
        }
    }
    Ok(())
}
