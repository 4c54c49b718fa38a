//! Consumer groups, also those of Kafka's clients, and how far they have read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use ringlog_client::{Admin, AdminError, ErrorCode, GroupInfo, GroupMember, Position};
use ringlog_reactor::cold::ColdCollect;
use serde::Serialize;

use super::position::ASKED_AT_ONCE;
use super::{has_code, lacks_topic, queue, topic};

/// A topic and the number of a partition.
type Partition = (String, u32);

/// A group in a list.
#[derive(Serialize)]
pub struct GroupLine {
    pub name: String,
    pub state: String,
}

/// A partition that a group reads.
#[derive(Serialize)]
pub struct PartitionLine {
    pub topic: String,
    pub partition: u32,
    /// The next offset to read, if one is committed.
    pub committed: Option<i64>,
    /// The high watermark. Without a leader, it and the lag are not known.
    pub end: Option<i64>,
    /// How many records are left.
    pub lag: Option<i64>,
    /// The member that reads the partition: its client and its address.
    pub member: Option<String>,
    /// Why the end is not known.
    #[serde(skip)]
    pub error: Option<String>,
}

#[derive(Serialize)]
pub struct Description {
    pub name: String,
    pub state: String,
    pub assignor: String,
    pub members: usize,
    pub partitions: Vec<PartitionLine>,
}

/// Consumer groups and queues share one namespace.
#[derive(Serialize)]
#[serde(untagged)]
pub enum Described {
    Group(Description),
    Queue(queue::Description),
}

/// The consumer groups and the queues, by name.
pub async fn list(admin: &Admin) -> Result<Vec<GroupLine>, AdminError> {
    // A consumer group can have taken a name that had only the settings of a queue.
    let mut groups: BTreeMap<_, _> =
        queue::names(admin).await?.into_iter().map(|name| (name, queue::STATE.to_owned())).collect_cold();
    groups.extend(admin.groups().await?);
    Ok(groups.into_iter().map(|(name, state)| GroupLine { name, state }).collect())
}

/// A consumer group or a queue. Waits for `patience` if a partition has no leader.
pub async fn describe(admin: &Admin, name: &str, patience: Duration) -> Result<Described, AdminError> {
    match describe_consumers(admin, name, patience).await {
        Err(error) if is_queue(admin, name, &error).await? => {
            queue::describe(admin, name).await.map(Described::Queue)
        }
        found => found.map(Described::Group),
    }
}

/// Whether a request about a consumer group has failed because the name is that of a queue.
pub async fn is_queue(admin: &Admin, name: &str, error: &AdminError) -> Result<bool, AdminError> {
    Ok(has_code(error, ErrorCode::UnknownGroup)
        && queue::names(admin).await?.iter().any(|queue| queue == name))
}

/// A member's display name: its client and its address.
pub fn reader(member: &GroupMember) -> String {
    format!("{} {}", member.client, member.host.trim_start_matches('/')).trim_end().to_owned()
}

/// A consumer group. Waits for `patience` if a partition has no leader.
pub async fn describe_consumers(
    admin: &Admin,
    name: &str,
    patience: Duration,
) -> Result<Description, AdminError> {
    let GroupInfo { state, assignor, members, offsets } = admin.group(name).await?;
    let mut readers = BTreeMap::new();
    for member in &members {
        let name = reader(member);
        for (topic, partitions) in &member.partitions {
            readers.extend(partitions.iter().map(|partition| ((topic.clone(), *partition), name.clone())));
        }
    }
    let mut all: BTreeSet<_> = offsets.keys().chain(readers.keys()).cloned().collect_cold();
    // Partitions without an offset have records left too.
    for topic in offsets.keys().map(|(topic, _)| topic).collect_cold::<BTreeSet<_>>() {
        let count = admin.topic(topic).await.map_or(0, |found| found.partitions.len() as u32);
        all.extend((0..count).map(|partition| (topic.clone(), partition)));
    }
    let line = |(key, ends): (Partition, Ends)| {
        let (committed, known) = (offsets.get(&key).copied(), ends.as_ref().ok());
        PartitionLine {
            committed,
            end: known.map(|(_, end)| *end),
            lag: known.map(|(start, end)| (end - committed.unwrap_or(0).max(*start)).max(0)),
            member: readers.remove(&key),
            error: ends.err(),
            topic: key.0,
            partition: key.1,
        }
    };
    let partitions = find_ends(admin, all, patience).await?.into_iter().map(line).collect();
    Ok(Description { name: name.to_owned(), state, assignor, members: members.len(), partitions })
}

/// The start offset and the high watermark of a partition, or why they are not known.
pub type Ends = Result<(i64, i64), String>;

/// The ends of these partitions. Partitions of deleted topics are left out.
pub async fn find_ends(
    admin: &Admin,
    mut wanted: BTreeSet<Partition>,
    patience: Duration,
) -> Result<BTreeMap<Partition, Ends>, AdminError> {
    let (mut found, mut counts) = (BTreeMap::new(), BTreeMap::<String, usize>::new());
    wanted.iter().for_each(|(topic, _)| *counts.entry(topic.clone()).or_default() += 1);
    // A large topic takes one request for each node. The remaining partitions are asked for below, which also
    // gives their errors.
    for (name, _) in counts.into_iter().filter(|(_, count)| *count > ASKED_AT_ONCE) {
        for line in topic::describe(admin, &name).await.map_or(Vec::new(), |topic| topic.partitions) {
            if let Some(ends) = line.start_offset.zip(line.end_offset) {
                found.extend(wanted.take(&(name.clone(), line.partition)).map(|key| (key, Ok(ends))));
            }
        }
    }
    let has_waited = &AtomicBool::new(false);
    let ask = |key: Partition| async move {
        let patience = if has_waited.load(Ordering::Relaxed) { Duration::ZERO } else { patience };
        (admin.offsets_within(&key.0, key.1, Position::End, patience).await, key)
    };
    let mut answers = stream::iter(wanted).map(ask).buffered(ASKED_AT_ONCE);
    while let Some((answer, key)) = answers.next().await {
        let ends = match answer {
            Ok(ends) => Ok((ends.start_offset, ends.high_watermark)),
            // The topic was deleted just now, and its offsets go with it.
            Err(error) if lacks_topic(&error) => continue,
            // The other partitions are still of interest. They do not wait for an election again.
            Err(error) if error.is_retryable() => {
                has_waited.store(true, Ordering::Relaxed);
                Err(error.to_string())
            }
            Err(error) => return Err(error),
        };
        found.insert(key, ends);
    }
    Ok(found)
}
