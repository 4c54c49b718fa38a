//! Compares and shows the values of settings and quotas. A broker stores a value as it was given, so one
//! meaning has many spellings.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use ringlog_broker_base::metadata::topic_config::{MIN_IN_SYNC, describe_settings, is_list};
use ringlog_broker_control::cluster_topics::default_min_in_sync;
use ringlog_client::access::Rate;
use ringlog_reactor::cold::{ColdCollect, ColdSort};

/// The settings of a topic, by their keys.
pub type Settings = BTreeMap<String, String>;

/// The default of this setting depends on the client, so no explicit value is equal to the default.
const AHEAD: &str = "message.timestamp.after.max.ms";
const TIME_UNITS: [(u64, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
const SIZE_UNITS: [(u64, &str); 4] = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];

static DEFAULTS: LazyLock<BTreeMap<&str, String>> = LazyLock::new(|| {
    describe_settings(&Settings::new()).into_iter().map(|one| (one.key, one.value)).collect_cold()
});

/// The default of a setting in a topic with this many replicas. `None` if there is no single one.
pub fn default_of(key: &str, replicas: u32) -> Option<String> {
    match key {
        MIN_IN_SYNC => Some(default_min_in_sync(replicas).to_string()),
        AHEAD => None,
        _ => DEFAULTS.get(key).cloned(),
    }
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

/// The value with the largest unit that states it exactly.
pub fn with_unit(key: &str, value: &str) -> String {
    let units = match key {
        _ if key.ends_with(".ms") => &TIME_UNITS[..],
        _ if key.ends_with(".bytes") => &SIZE_UNITS[..],
        _ => &[],
    };
    let number = value.parse::<u64>().ok().filter(|number| *number > 0);
    let exact = |(size, unit): &(u64, &str)| {
        number.filter(|number| number.is_multiple_of(*size)).map(|number| format!("{}{unit}", number / size))
    };
    units.iter().find_map(exact).unwrap_or_else(|| value.to_owned())
}

/// The limit of a quota, with a unit if it is a number of bytes.
pub fn limit_text(rate: Rate, limit: f64) -> String {
    match rate {
        Rate::Produce | Rate::Consume => with_unit(".bytes", &limit.to_string()),
        _ => limit.to_string(),
    }
}
