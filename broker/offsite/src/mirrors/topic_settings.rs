//! Turns the settings of a topic at the source into those of its copy, within the rules of the object store.
//!
//! Invariant: a copy that cannot follow its source's `cleanup.policy` removes no record that the source
//! keeps. Tested by `a_copy_in_the_store_is_not_compacted_with_its_source_and_says_so`.

use std::collections::BTreeMap;

use ringlog_broker_base::metadata::remote_config::is_of_store;
use ringlog_broker_base::metadata::topic::{Alteration, Topic};
use ringlog_broker_base::metadata::topic_config::{SettingChange, describe_settings, is_only_compacted};
use ringlog_broker_engine::ops::topic_settings::{Asker, check_alteration};
use ringlog_broker_engine::shard::state::Shard;

use super::definition::Mirror;

pub const POLICY: &str = "cleanup.policy";

pub type Settings = BTreeMap<String, String>;

/// The changes that give a topic the wanted settings. A setting that an operator has named is set even if it
/// equals the default.
pub fn changes(present: &Settings, wanted: &Settings, mirror: &Mirror) -> Vec<SettingChange> {
    let described = describe_settings(present);
    let set = wanted.iter().filter(|(key, value)| {
        let known = described.iter().find(|one| one.key == key.as_str() && one.value == **value);
        known.is_none_or(|one| !one.is_set && mirror.sets(key))
    });
    set.map(|(key, value)| (key.clone(), Some(value.clone()))).collect()
}

/// Why a copy may not have these changes.
pub async fn refusal(shard: &Shard, here: &Topic, changes: &[SettingChange]) -> Option<String> {
    if changes.is_empty() {
        return None;
    }
    let wanted = Alteration { name: here.name.clone(), changes: changes.to_vec() };
    check_alteration(shard, Asker::Mirror, &wanted).await.err().map(|error| error.to_string())
}

/// Leaves the source's `cleanup.policy` out of `wanted`, if the copy may not have it. Returns a message then.
pub async fn hold_policy(
    shard: &Shard,
    here: &Topic,
    wanted: &mut Settings,
    mirror: &Mirror,
) -> Option<String> {
    let mut tried = changes(&here.config, wanted, mirror);
    tried.retain(|(key, _)| key == POLICY || is_of_store(key));
    let policy = tried.iter().find(|(key, _)| key == POLICY)?.1.clone()?;
    let why = refusal(shard, here, &tried).await?;
    let mut keeping = Vec::new();
    if is_only_compacted(wanted) {
        // The source ignores its limits of retention.
        keeping.extend(["retention.ms", "retention.bytes"].map(|key| (key, -1)));
    } else if !policy.contains("compact") {
        keeping.extend(["min.compaction.lag.ms", "max.compaction.lag.ms"].map(|key| (key, i64::MAX)));
    }
    keeping.retain(|(key, _)| !mirror.sets(key));
    wanted.extend(keeping.into_iter().map(|(key, value)| (key.to_owned(), value.to_string())));
    wanted.remove(POLICY);
    Some(format!(
        "topic `{}` does not follow `{POLICY}={policy}`, and is not compacted meanwhile: {why}. `ringlog topic alter` sets the two, and the mirror then changes the policy; a promotion does not wait for that",
        here.name
    ))
}
