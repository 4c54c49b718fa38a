//! The effect of a setting that a topic does not have, and of each spelling of one that it has. The broker,
//! the console and the command line share this.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use ringlog_reactor::cold::ColdSort;

use super::remote_config::{ENABLE, is_copied};
use super::topic_config::{Described, MIN_IN_SYNC, describe_settings, is_list};

/// No value of these settings is equal to the default. The first default depends on the client, and the
/// second on whether the cluster has an object store, which it may get later.
const WITHOUT_SINGLE_DEFAULT: [&str; 2] = ["message.timestamp.after.max.ms", ENABLE];

static DEFAULTS: LazyLock<Vec<Described>> = LazyLock::new(|| describe_settings(&BTreeMap::new()));

/// The default of `min.insync.replicas`: more than half of the replicas.
pub fn default_min_in_sync(replicas: u32) -> u32 {
    replicas / 2 + 1
}

/// The default of a setting in a topic with this many replicas. `None` if there is no single one.
pub fn default_of(key: &str, replicas: u32) -> Option<String> {
    match key {
        MIN_IN_SYNC => Some(default_min_in_sync(replicas).to_string()),
        _ if WITHOUT_SINGLE_DEFAULT.contains(&key) => None,
        _ => DEFAULTS.iter().find(|one| one.key == key).map(|one| one.value.clone()),
    }
}

/// All settings of a topic, with the values in effect. With a store, a topic is copied unless its settings
/// say otherwise.
pub fn in_effect(topic: &str, settings: &BTreeMap<String, String>, has_store: bool) -> Vec<Described> {
    let mut all = describe_settings(settings);
    if has_store && is_copied(topic, settings) {
        all.iter_mut().filter(|one| one.key == ENABLE).for_each(|one| one.value = true.to_string());
    }
    all
}

/// One spelling for all values that mean the same. A value of `None` is the default.
pub fn meaning(key: &str, value: Option<&String>, replicas: u32) -> Option<String> {
    // The settings about subjects have several spellings of their only possible value.
    let has_choice = !key.ends_with(".subject.name.strategy") && !key.ends_with(".context.name");
    let Some(value) = value.filter(|_| has_choice).map(|value| value.trim()) else {
        return default_of(key, replicas);
    };
    if is_list(key) {
        let mut items: Vec<_> = value.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
        items.sort_cold_by(Ord::cmp);
        items.dedup();
        return Some(items.join(","));
    }
    Some(match (value.parse::<i128>(), value.parse::<f64>()) {
        (Ok(number), _) => number.to_string(),
        (_, Ok(ratio)) => ratio.to_string(),
        _ if ["true", "false"].contains(&value.to_lowercase().as_str()) => value.to_lowercase(),
        _ => value.to_owned(),
    })
}
