//! Checks and changes the settings of the cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use ringlog_reactor::boxed;
use ringlog_reactor::units::{parse_bytes, parse_duration};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::settings::{
    BALANCE_AUTO, KEYS, MOVE_DISK_PERCENT, MOVE_RATE, REPLACE_AFTER, REPLICAS_NONE, SettingChanges, VOTERS,
    move_rate_of,
};
use ringlog_replication::cluster::state::Cluster;
use ringlog_replication::levels;
use ringlog_replication::quorum::voter::NodeId;

use crate::operations::OperationError;
use crate::quorum::Quorum;

/// The least `replace.after`, so that a restart does not look like the loss of a node.
const LEAST_REPLACE_AFTER: Duration = Duration::from_secs(10);

impl Quorum {
    /// Makes all of these changes, or none.
    ///
    /// # Errors
    /// See [`OperationError`].
    #[boxed]
    pub async fn change_settings(&self, changes: SettingChanges) -> Result<(), OperationError> {
        self.catch_up().await;
        let mut changes = checked(&self.cluster(), changes).map_err(OperationError::Setting)?;
        // Kafka's tools remove limits that they have never set, even if the feature level is too low.
        changes.retain(|(key, value)| value.is_some() || self.cluster().settings.has(key));
        if changes.is_empty() {
            return Ok(());
        }
        let level = if changes.iter().all(|(key, _)| key.starts_with(MOVE_RATE)) {
            levels::SETTINGS
        } else {
            levels::SITES
        };
        if !self.reaches_level(level).await {
            return Err(OperationError::NoSettings(level));
        }
        Ok(self.change(Command::ChangeSettings(changes)).await?)
    }
}

/// The changes in the form in which they are stored.
///
/// # Errors
/// The first one that is not possible, and why.
pub fn checked(cluster: &Cluster, changes: SettingChanges) -> Result<SettingChanges, String> {
    let check = |(key, value): (String, Option<String>)| {
        let node = key.strip_prefix(MOVE_RATE).and_then(|rest| rest.strip_prefix('.')?.parse().ok());
        match node.filter(|node| key == move_rate_of(*node)) {
            Some(node) if value.is_some() => check_node(cluster, node)?,
            None if !KEYS.contains(&key.as_str()) => {
                return Err(format!(
                    "unknown setting `{key}`; there are {}, and `{MOVE_RATE}.NODE` for one node",
                    KEYS.join(", ")
                ));
            }
            _ => {}
        }
        let stored = |value: String| {
            stored(cluster, &key, &value.trim().to_lowercase())
                .map_err(|why| format!("`{key}` cannot be `{value}`: {why}"))
        };
        let value = value.map(stored).transpose()?;
        Ok((key, value))
    };
    changes.into_iter().map(check).collect()
}

fn stored(cluster: &Cluster, key: &str, text: &str) -> Result<String, String> {
    let (value, expected) = match key {
        VOTERS | REPLICAS_NONE => {
            let nodes = nodes(cluster, text)?;
            if key == VOTERS { check_voters(cluster, &nodes) } else { check_witnesses(cluster, &nodes) }?;
            return Ok(Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(","));
        }
        BALANCE_AUTO => (text.parse::<bool>().ok().map(|is_on| is_on.to_string()), "true or false"),
        MOVE_DISK_PERCENT => {
            let percent = text.trim_end_matches('%').trim_end().parse::<u8>().ok();
            (
                percent.filter(|percent| (1..=100).contains(percent)).map(|percent| percent.to_string()),
                "1 to 100",
            )
        }
        REPLACE_AFTER => {
            let after = parse_duration(text).ok().filter(|after| *after >= LEAST_REPLACE_AFTER);
            (
                after.map(|after| format!("{}ms", after.as_millis())),
                "a time of at least 10s, such as 30m. Unset it to empty no node",
            )
        }
        _ => (
            parse_bytes(text.strip_suffix("/s").unwrap_or(text))
                .ok()
                .filter(|bytes| *bytes > 0)
                .map(|bytes| bytes.to_string()),
            "bytes a second, such as 50MiB/s, and more than 0. Unset it for no limit; `ringlog cluster moves --cancel` ends the moves",
        ),
    };
    value.ok_or_else(|| expected.to_owned())
}

fn check_node(cluster: &Cluster, node: NodeId) -> Result<(), String> {
    let unknown = || format!("there is no node {node}; `ringlog cluster status` lists them");
    cluster.nodes.get(&node).map(drop).ok_or_else(unknown)
}

fn nodes(cluster: &Cluster, text: &str) -> Result<BTreeSet<NodeId>, String> {
    let node = |text: &str| {
        let node = text.trim().parse().map_err(|_| "numbers of nodes, with commas, such as 1,2,5")?;
        check_node(cluster, node).map(|()| node)
    };
    text.split(',').map(node).collect()
}

fn check_voters(cluster: &Cluster, nodes: &BTreeSet<NodeId>) -> Result<(), String> {
    match nodes.iter().find(|node| !cluster.is_active(**node)) {
        _ if ![3, 5].contains(&nodes.len()) => {
            Err("3 or 5 different nodes, so that a majority is left when one fails".to_owned())
        }
        Some(node) => {
            Err(format!("node {node} is offline, and the voters could lose their majority; start it first"))
        }
        None => Ok(()),
    }
}

fn check_witnesses(cluster: &Cluster, nodes: &BTreeSet<NodeId>) -> Result<(), String> {
    if nodes.len() < cluster.nodes.len() { Ok(()) } else { Err("some node must store the topics".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_stored_in_bytes_and_other_keys_are_refused() {
        let check = |key: &str, value: Option<&str>| {
            let changes = vec![(key.to_owned(), value.map(str::to_owned))];
            checked(&Cluster::default(), changes).map(|mut all| all.remove(0).1)
        };
        for (typed, stored) in [("50MiB/s", "52428800"), (" 1 KB/S ", "1024"), ("7", "7")] {
            assert_eq!(check(MOVE_RATE, Some(typed)), Ok(Some(stored.to_owned())));
        }
        assert_eq!(check(REPLACE_AFTER, Some("30m")), Ok(Some("1800000ms".to_owned())));
        assert_eq!(check("move.rate.9", None), Ok(None), "the node may have been removed");
        for (key, value, words) in [
            (MOVE_RATE, Some("0"), "more than 0"),
            (MOVE_RATE, Some("fast"), "50MiB/s"),
            ("move.rate.9", Some("1"), "no node 9"),
            ("move.rate.+9", None, "unknown setting"),
            ("goal.balancing", Some(""), "unknown setting"),
            ("mirror.kafka", Some("{}"), "unknown setting"),
            (REPLACE_AFTER, Some("1s"), "at least 10s"),
            (MOVE_DISK_PERCENT, Some("101"), "1 to 100"),
            (BALANCE_AUTO, Some("often"), "true or false"),
            (VOTERS, Some("1 2 3"), "with commas"),
            (REPLICAS_NONE, Some("9"), "no node 9"),
        ] {
            assert!(check(key, value).unwrap_err().contains(words), "{key}");
        }
    }
}
