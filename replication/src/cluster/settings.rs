//! The settings of a cluster, and the goals that the leader of its quorum works towards.
//!
//! Settings and goals are strings in one map, and the metadata log does not interpret them. So a later
//! release can add keys without a new feature level, if nodes that ignore them do no harm.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use crate::quorum::voter::NodeId;

/// Keys and their new values. `None` removes a key.
pub type SettingChanges = Vec<(String, Option<String>)>;

/// The bytes a second that each node may send, and receive, to bring replicas up to date.
pub const MOVE_RATE: &str = "move.rate";
/// No replica moves to a node whose disk would then be fuller than this.
pub const MOVE_DISK_PERCENT: &str = "move.disk.percent";
const DEFAULT_DISK_PERCENT: u64 = 85;
/// Whether the cluster balances itself from time to time.
pub const BALANCE_AUTO: &str = "balance.auto";
/// The time after which a node that stays offline is decommissioned.
pub const REPLACE_AFTER: &str = "replace.after";
/// The nodes that store no topics.
pub const REPLICAS_NONE: &str = "replicas.none";
/// The nodes that are to vote.
pub const VOTERS: &str = "voters";
/// All keys that operators set, besides the rates of single nodes.
pub const KEYS: [&str; 6] =
    [BALANCE_AUTO, MOVE_DISK_PERCENT, MOVE_RATE, REPLACE_AFTER, REPLICAS_NONE, VOTERS];
/// The key that records that an operator has cancelled the last balance.
pub const BALANCE_CANCELLED: &str = "balance.cancelled";
/// The keys of goals begin with this. Operators do not set them as settings.
const GOAL: &str = "goal.";
/// The key of the goal that all shards and nodes have about the same number of replicas and leaders.
pub const BALANCING: &str = "goal.balancing";
const LEAVING: &str = "goal.leaving.";

/// The key of the goal that a node has no replicas.
pub fn leaving(node: NodeId) -> String {
    format!("{LEAVING}{node}")
}

/// The keys of mirrors begin with this. The broker gives them their meaning.
pub const MIRRORS: &str = "mirror.";

/// While a key has this and the id of a topic, no node leads or follows its partitions: a failback cuts them.
pub const SUSPENDED: &str = "mirror-cut.";

/// The keys of the exchanges, queues and bindings of gateways begin with this.
pub const ROUTING: &str = "routing.";

/// The keys of the object store, its last restore point and a restore begin with this.
pub const REMOTE: &str = "remote.";

/// The key of a mirror.
pub fn mirror_key(name: &str) -> String {
    format!("{MIRRORS}{name}")
}

/// The key that suspends a topic.
pub fn suspended_key(topic: u64) -> String {
    format!("{SUSPENDED}{topic}")
}

/// The key of [`MOVE_RATE`] for one node.
pub fn move_rate_of(node: NodeId) -> String {
    format!("{MOVE_RATE}.{node}")
}

/// The settings and the goals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(pub BTreeMap<String, String>);

impl Settings {
    /// The settings that operators have set.
    pub fn of_operators(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter(|(key, _)| key.starts_with(MOVE_RATE) || KEYS.contains(&key.as_str()))
    }

    /// The keys of all goals.
    pub fn goals(&self) -> impl Iterator<Item = &String> {
        self.0.keys().filter(|key| key.starts_with(GOAL))
    }

    /// The entries whose keys begin with `prefix`. The returned keys do not have the prefix.
    pub fn under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a String)> {
        let later = self.0.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        later.map_while(move |(key, value)| Some((key.strip_prefix(prefix)?, value)))
    }

    /// Whether a setting or a goal is set.
    pub fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// The nodes that are being decommissioned.
    pub fn leaving(&self) -> impl Iterator<Item = NodeId> {
        self.0.keys().filter_map(|key| key.strip_prefix(LEAVING)?.parse().ok())
    }

    /// The node that is to get the replicas of one that leaves. `None`: any node may.
    pub fn successor(&self, node: NodeId) -> Option<NodeId> {
        self.0.get(&leaving(node))?.parse().ok()
    }

    /// Reads a setting whose value is a list of nodes.
    pub fn nodes(&self, key: &str) -> impl Iterator<Item = NodeId> {
        self.0.get(key).into_iter().flat_map(|list| list.split(',')).filter_map(|node| node.parse().ok())
    }

    /// Whether a node may have replicas of topics.
    pub fn stores_topics(&self, node: NodeId) -> bool {
        self.nodes(REPLICAS_NONE).all(|other| other != node)
    }

    /// The value of [`MOVE_DISK_PERCENT`].
    pub fn disk_percent(&self) -> u64 {
        self.0.get(MOVE_DISK_PERCENT).and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_DISK_PERCENT)
    }

    /// The value of [`BALANCE_AUTO`].
    pub fn balances_itself(&self) -> bool {
        self.0.get(BALANCE_AUTO).is_some_and(|value| value == "true")
    }

    /// The value of [`REPLACE_AFTER`].
    pub fn replace_after(&self) -> Option<Duration> {
        self.0.get(REPLACE_AFTER)?.strip_suffix("ms")?.parse().ok().map(Duration::from_millis)
    }

    /// The rate of a node. `None`: it has no limit.
    pub fn move_rate(&self, node: NodeId) -> Option<u64> {
        let text = self.0.get(&move_rate_of(node)).or_else(|| self.0.get(MOVE_RATE))?;
        text.parse().ok().filter(|rate| *rate > 0)
    }
}

/// Whether these keys have these values in a map of texts.
pub fn are_as(texts: &BTreeMap<String, String>, seen: &[(String, Option<String>)]) -> bool {
    seen.iter().all(|(key, value)| texts.get(key) == value.as_ref())
}

/// Makes changes to a map of texts.
pub fn change(texts: &mut BTreeMap<String, String>, changes: &[(String, Option<String>)]) {
    for (key, value) in changes.iter().cloned() {
        match value {
            Some(value) => texts.insert(key, value),
            None => texts.remove(&key),
        };
    }
}
