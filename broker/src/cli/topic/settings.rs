//! Values of topic settings, as people type them. Brokers, also older ones, get the form that Kafka's tools
//! use: plain numbers of milliseconds and bytes. Warnings name the settings that will not do what they say.

use ringlog_broker::{check_kept_settings, has_no_effect};
use ringlog_client::{Admin, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;
use ringlog_reactor::units::{parse_bytes, parse_millis};

use super::super::output::counted;

/// Words that have only one spelling.
const WORDS: [&str; 6] = ["CreateTime", "LogAppendTime", "disk", "memory", "delete", "compact"];
/// Words for "no limit", which is -1.
const FOR_EVER: [&str; 5] = ["forever", "infinite", "never", "none", "unlimited"];

/// The value as a broker expects it. A value that is not understood stays as it is, and the broker names it.
pub fn plain(key: &str, value: &str) -> String {
    let number = match key {
        _ if key.starts_with("retention.") && FOR_EVER.contains(&value.to_lowercase().as_str()) => {
            return "-1".to_owned();
        }
        "cleanup.policy" => return value.split(',').map(word).collect::<Vec<_>>().join(","),
        _ if key.ends_with(".ms") => parse_millis(value),
        // `500.000` may mean half a million. As 500 bytes, it would delete nearly all records.
        _ if key.ends_with(".bytes") && value.parse::<f64>().is_err() => parse_bytes(value).ok(),
        _ => None,
    };
    number.map_or_else(|| word(value).to_owned(), |number| number.to_string())
}

/// Advice for the end of a refusal, if a value was not understood as a time or a size.
pub fn advice_on_units(settings: &[(String, String)]) -> &'static str {
    let is_wrong =
        |unit| settings.iter().any(|(key, value)| key.ends_with(unit) && value.parse::<i64>().is_err());
    if is_wrong(".ms") {
        "; a time is a number of milliseconds, or has one of the units ms, s, m (minutes), h and d"
    } else if is_wrong(".bytes") {
        "; a size is a number of bytes, or has one of the units k, m, g and t"
    } else {
        ""
    }
}

/// Whether Kafka's range for the setting has this value. Warns if it has not.
pub fn is_in_range(setting: &(String, String)) -> bool {
    let checked = check_kept_settings(&[setting.clone()].into());
    checked.inspect_err(|why| say!("ringlog: warning: left out: {why}")).is_ok()
}

/// Warns of settings that the broker has stored for a topic, and that have no effect.
pub fn warn_without_effect(admin: &Admin, topic: &str, settings: &[(String, String)]) {
    for (key, value) in settings {
        if has_no_effect(key) {
            say!("ringlog: warning: `{key}` is stored for Kafka's tools, and has no effect");
        }
        if key == "retention.queues"
            && let Ok(queues) = block_on(admin.queues())
        {
            for name in value
                .split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty() && !queues.iter().any(|queue| queue == name))
            {
                say!(
                    "ringlog: warning: there is no queue `{}`; until there is one, retention removes nothing",
                    one_line(name)
                );
            }
        }
        if key == "min.insync.replicas"
            && let Ok(cluster) = block_on(admin.cluster(Some(topic)))
            && let Some(replicas) = cluster.partitions.iter().map(|known| known.replicas.len()).min()
            && value.parse().is_ok_and(|wanted: usize| wanted > replicas)
        {
            say!(
                "ringlog: warning: {key}={value} has no effect: the topic has {}, and that is enough for an ack; more need a cluster (`ringlog serve --cluster`)",
                counted(replicas, "replica")
            );
        }
    }
}

/// More partitions move keys. The groups that the user may not describe are left out.
pub fn warn_about_key_order(admin: &Admin, topic: &str) {
    let has_order = |group: &&String| {
        let settings = block_on(admin.queue_settings(group)).unwrap_or_default();
        settings.iter().any(|(key, value)| key == "order" && value != "none")
            && block_on(admin.queue(group)).unwrap_or_default().iter().any(|one| one.topic == topic)
    };
    for group in block_on(admin.queues()).unwrap_or_default().iter().filter(has_order) {
        say!(
            "ringlog: warning: keys move to the new partitions, so in the queue `{}` new records can overtake those that wait",
            one_line(group)
        );
    }
}

fn word(typed: &str) -> &str {
    WORDS.into_iter().find(|word| word.eq_ignore_ascii_case(typed.trim())).unwrap_or(typed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_become_plain_numbers() {
        for (key, typed, plain_value) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "-1", "-1"),
            ("retention.ms", "forever", "-1"),
            ("segment.bytes", "1GB", "1073741824"),
            ("max.message.bytes", "1048576", "1048576"),
            ("ack", "Memory", "memory"),
            ("message.timestamp.type", "logappendtime", "LogAppendTime"),
            ("cleanup.policy", "Compact, delete", "compact,delete"),
            ("cleanup.policy", "", ""),
            ("retention.bytes", "500.000", "500.000"),
            ("retention.bytes", "1.5k", "1536"),
            ("retention.ms", "soon", "soon"),
        ] {
            assert_eq!(plain(key, typed), plain_value, "{key}={typed}");
        }
    }
}
