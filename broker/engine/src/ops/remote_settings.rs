//! Checks the settings of topics for the object store. Without a store, these settings are stored and have no
//! effect.

use ringlog_broker_base::metadata::remote_config::{
    DELETE_ON_DISABLE, ENABLE, RESTORED_FROM, check_limits, is_copied, says,
};
use ringlog_broker_base::metadata::topic::{NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{
    Described, SettingChange, change_settings, describe_settings, partition_config,
};
use ringlog_broker_control::inside::ByBroker;

use super::owners::named;
use crate::shard::entries::{Entry, Keys, Table};
use crate::shard::state::Shard;

/// The fields of the object store's entry that the checks need.
struct StoreMode {
    is_off: bool,
}

impl Entry for StoreMode {
    const KEYS: Keys = Keys::Exactly("remote.store");

    /// An unreadable entry counts as a store, so the checks stay on. `broker/offsite` reports it.
    fn parse(_: &str, text: &str) -> serde_json::Result<StoreMode> {
        let is_off =
            serde_json::from_str::<serde_json::Value>(text).is_ok_and(|entry| entry["mode"] == "off");
        Ok(StoreMode { is_off })
    }
}

fn has_store(shard: &Shard) -> bool {
    let mode = shard.with_entries(ByBroker, |table: &Table<StoreMode>| table.get(""));
    mode.is_ok_and(|mode| mode.is_some_and(|mode| !mode.is_off))
}

fn only_by_restore() -> String {
    format!("only a restore sets and removes `{RESTORED_FROM}`; see `ringlog restore --help`")
}

/// All settings of a topic. With a store, a topic is copied unless its settings say otherwise.
pub fn describe(shard: &Shard, topic: &Topic) -> Vec<Described> {
    let mut all = describe_settings(&topic.config);
    if has_store(shard) && is_copied(&topic.name, &topic.config) {
        all.iter_mut().filter(|one| one.key == ENABLE).for_each(|one| one.value = true.to_string());
    }
    all
}

pub(super) fn check_new(shard: &Shard, new: &NewTopic) -> Result<(), String> {
    match partition_config(&new.config) {
        _ if new.config.contains_key(RESTORED_FROM) => Err(only_by_restore()),
        Ok(config) if is_copied(&new.name, &new.config) && has_store(shard) => check_limits(&config),
        _ => Ok(()),
    }
}

pub(super) fn check_changes(shard: &Shard, name: &str, changes: &[SettingChange]) -> Result<(), String> {
    let Some(topic) = named(shard, name) else { return Ok(()) };
    if changes.iter().any(|(key, value)| key == RESTORED_FROM && value.as_ref() != topic.config.get(key)) {
        return Err(only_by_restore());
    }
    if topic.config.contains_key(RESTORED_FROM) {
        return Err(format!("topic `{name}` is being restored; change its settings after that"));
    }
    // Other checks report invalid settings.
    let (true, Ok(next)) = (has_store(shard), change_settings(&topic.config, changes)) else { return Ok(()) };
    let (Ok(before), Ok(after)) = (partition_config(&topic.config), partition_config(&next)) else {
        return Ok(());
    };
    match (is_copied(name, &topic.config), is_copied(name, &next)) {
        (true, false) if !says(&next, DELETE_ON_DISABLE, true) => Err(format!(
            "`{ENABLE}=false` gives up the records that only the object store has, and needs `{DELETE_ON_DISABLE}=true`; remote.log.copy.disable=true only pauses the uploads"
        )),
        (true, true) if before.compaction.is_none() && after.compaction.is_some() => Err(format!(
            "compaction cannot reach the records in the object store. `{ENABLE}=false` with `{DELETE_ON_DISABLE}=true` allows it, and gives up all records that only the store has; to keep those, copy the topic into a compacted one"
        )),
        (true, true) if before.compaction.is_some() && after.compaction.is_none() => Err(format!(
            "the object store has records that compaction has removed, and they would come back; set `{ENABLE}=false` and `{DELETE_ON_DISABLE}=true` with this change, which loses nothing, and switch the copy on again afterwards"
        )),
        // Limits that were set before the cluster had a store stay allowed.
        (was_copied, true) if !was_copied || check_limits(&before).is_ok() => check_limits(&after),
        _ => Ok(()),
    }
}
