//! Warnings about topic settings that will not have the expected effect.

use ringlog_broker_base::metadata::remote_config::{ENABLE, LOCAL_BYTES, LOCAL_MS, is_of_store};
use ringlog_broker_base::metadata::topic_config::{SettingChange, check_new, has_no_effect};
use ringlog_client::{Admin, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::say;

use crate::output::counted;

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
    let checked = check_new(&[setting.clone()].into());
    checked.inspect_err(|why| say!("ringlog: warning: left out: {why}")).is_ok()
}

/// The broker's warnings about a change of a topic's copy. There are none if it refuses the change, or cannot
/// validate it.
pub fn warnings_of_broker(admin: &Admin, topic: &str, changes: &[SettingChange]) -> Vec<String> {
    if !changes.iter().any(|(key, _)| is_of_store(key)) {
        return Vec::new();
    }
    block_on(admin.validator().alter_topic(topic, changes.to_vec())).unwrap_or_default()
}

/// Warns of settings that the broker has stored for a topic, and that have no effect.
pub fn warn_without_effect(admin: &Admin, topic: &str, settings: &[(String, String)]) {
    for (key, value) in settings {
        if has_no_effect(key) {
            say!("ringlog: warning: `{key}` is stored for Kafka's tools, and has no effect");
        }
        if is_of_store(key)
            && let Ok(status) = block_on(admin.remote_status())
        {
            let is_local_limit = [LOCAL_MS, LOCAL_BYTES].contains(&key.as_str());
            if status.spec.address.is_none() {
                say!(
                    "ringlog: warning: `{key}` has no effect until the cluster has an object store; see `ringlog remote set --help`"
                );
            } else if is_local_limit && status.topics.iter().any(|one| one.name == topic && !one.is_copied) {
                say!("ringlog: warning: `{key}` has no effect with {ENABLE}=false");
            }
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

/// Warns of queues that keep the order of keys, because new partitions move keys. The groups that the user
/// may not describe are left out.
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
