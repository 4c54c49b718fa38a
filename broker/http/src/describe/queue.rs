//! The queues of a group, and its settings.

use std::collections::BTreeMap;

use ringlog_client::{Admin, AdminError, ErrorCode, QueuePartition};
use ringlog_reactor::cold::ColdCollect;
use serde::Serialize;

use super::has_code;

#[derive(Serialize)]
pub struct Description {
    pub name: String,
    pub state: &'static str,
    pub workers: u32,
    /// The settings of the group. Empty if the user may not see them.
    pub settings: BTreeMap<String, String>,
    pub partitions: Vec<Line>,
}

#[derive(Serialize)]
pub struct Line {
    pub topic: String,
    pub partition: u32,
    pub start: i64,
    pub ready: u64,
    pub out: u64,
    pub delayed: u64,
    pub lag: u64,
    pub oldest_ms: Option<i64>,
    pub dead: u64,
    pub lost: u64,
    pub trouble: Option<String>,
}

/// What the list of groups shows as the state of a queue.
pub const STATE: &str = "Queue";

/// The groups with queues or settings. A broker of an earlier release has none.
pub async fn names(admin: &Admin) -> Result<Vec<String>, AdminError> {
    match admin.queues().await {
        Err(error) if has_code(&error, ErrorCode::UnsupportedVersion) => Ok(Vec::new()),
        names => names,
    }
}

/// The queues of a group, and its settings.
pub async fn describe(admin: &Admin, name: &str) -> Result<Description, AdminError> {
    let all = admin.queue(name).await?;
    let settings = match admin.queue_settings(name).await {
        Err(error) if has_code(&error, ErrorCode::NOT_AUTHORIZED) => Vec::new(),
        settings => settings?,
    };
    // Each worker joins all partitions of its topic, so the counts of the partitions are not added.
    let mut by_topic: BTreeMap<&str, u32> = BTreeMap::new();
    for one in &all {
        let workers = by_topic.entry(&one.topic).or_default();
        *workers = one.workers.max(*workers);
    }

    Ok(Description {
        name: name.to_owned(),
        state: STATE,
        workers: by_topic.values().sum(),
        settings: settings.into_iter().collect_cold(),
        partitions: all.iter().map(line).collect(),
    })
}

fn line(one: &QueuePartition) -> Line {
    let &QueuePartition { partition, start, lag, out, delayed, dead, lost, oldest_ms, .. } = one;
    let (ready, trouble) = (lag.saturating_sub(out + delayed), one.trouble.clone());
    Line {
        topic: one.topic.clone(),
        partition,
        start,
        ready,
        out,
        delayed,
        lag,
        oldest_ms,
        dead,
        lost,
        trouble,
    }
}
