//! The figures for `ringlog top`. They are counters since the start; the command turns them into rates.

use ringlog_reactor::wall_clock_ms;
use ringlog_storage::Health;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::observer::Snapshot;
use super::stage::Phase;
use super::{health, metrics};

/// What the rows are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "they would be repeated in the help of `top`")]
pub enum View {
    Topics,
    Partitions,
    Groups,
    Clients,
    Cores,
}

impl View {
    /// The view's name in the address of the page.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The page `/api/v1/top/VIEW`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Top {
    /// The number of the node; 0 until its recovery has ended.
    pub node: u32,
    /// When the figures were taken, in seconds on a clock of that node.
    pub at: f64,
    /// The problems of the node and of its cluster.
    pub alarms: Vec<String>,
    /// An object for each row.
    pub rows: Vec<Value>,
}

/// The page of a view.
pub(super) fn page(all: &Snapshot, view: View) -> Top {
    let at = all.cores().map(|(_, core)| core.at.as_nanos()).max().unwrap_or(0) as f64 / 1e9;
    let node = all.cluster.as_ref().map_or(0, |cluster| cluster.node);
    Top { node, at, alarms: alarms(all), rows: rows(all, view) }
}

fn alarms(all: &Snapshot) -> Vec<String> {
    if all.stage.phase() != Phase::Serving {
        return vec![all.stage.describe()];
    }
    [all.cluster.as_deref().map(health::faults).unwrap_or_default(), alarms_of_cores(all)].concat()
}

/// What is wrong with the cores of this node.
pub(super) fn alarms_of_cores(all: &Snapshot) -> Vec<String> {
    let mut alarms = Vec::new();
    for (number, core) in all.cores.iter().enumerate() {
        match core.as_deref().map(|core| (&core.health, core.logs.quarantined)) {
            None => alarms.push(format!("core {number} does not answer")),
            Some((Health::Failed(why), _)) => {
                alarms.push(format!("the storage of core {number} has failed: {why}"))
            }
            Some((Health::DiskFull, _)) => alarms.push("the disk is full".to_owned()),
            Some((Health::Ok, 0)) => {}
            Some((Health::Ok, _)) => alarms.push("partitions are quarantined".to_owned()),
        }
    }
    alarms.dedup();
    alarms
}

fn rows(all: &Snapshot, view: View) -> Vec<Value> {
    match view {
        View::Topics => Vec::from_iter(metrics::topics(all).map(|(topic, sum)| {
            json!({
                "topic": topic, "records_in": sum.traffic.appended_records, "bytes_in": sum.traffic.appended_bytes,
                "bytes_out": sum.traffic.read_bytes, "stored_bytes": sum.bytes,
            })
        })),
        View::Partitions => {
            let led = all.partitions.iter().flat_map(|of_core| of_core.iter()).filter(|one| one.is_leader);
            Vec::from_iter(led.filter_map(|one| {
                Some(json!({
                    "topic": all.topic(one.id.topic)?, "partition": one.id.partition, "end": one.high_watermark,
                    "stored_bytes": one.bytes,
                }))
            }))
        }
        View::Groups => Vec::from_iter(all.lags.groups.iter().flat_map(|(name, group)| {
            group.topics.iter().filter_map(move |(id, lag)| {
                Some(json!({
                    "group": name, "topic": all.topic(*id)?, "members": group.members,
                    "lag_records": lag.map(|lag| lag.records), "lag_seconds": lag.map(|lag| lag.seconds(wall_clock_ms())),
                }))
            })
        })),
        View::Clients => Vec::from_iter(all.cores().flat_map(|(_, core)| &core.clients).map(|client| {
            json!({
                "client": client.caller.client, "user": client.caller.principal.user,
                "address": client.address.to_string(), "listener": client.listener.name(),
                "bytes_in": client.transferred.received, "bytes_out": client.transferred.sent,
            })
        })),
        View::Cores => Vec::from_iter(all.cores().map(|(number, core)| {
            let requests: u64 = core.requests.iter().flatten().map(|kind| kind.count).sum();
            json!({
                "core": number, "busy_seconds": core.activity.busy.as_secs_f64(), "requests": requests,
                "commits": core.store.commits, "bytes_in": core.store.appended_bytes,
                "clients": core.clients.len(), "log_memory_bytes": core.store.tail_bytes,
            })
        })),
    }
}
