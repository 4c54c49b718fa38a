//! What is printed about a topic: a line in a list, and for `describe` also its partitions and replicas.

use std::collections::BTreeMap;
use std::io::Write;

use ringlog_client::{Admin, AdminError, PartitionReplicas, ReplicaState, TopicInfo, block_on};
use ringlog_reactor::escape::one_line;
use ringlog_reactor::units::size;
use serde::Serialize;

use super::super::failure::Failure;
use super::super::misspelled;
use super::super::output::{Output, joined};

/// A topic as `list` and `create` show it.
#[derive(Serialize)]
pub struct TopicLine {
    pub name: String,
    pub id: u64,
    pub partitions: usize,
    pub config: BTreeMap<String, String>,
}

impl TopicLine {
    /// What a client knows of the topic.
    pub fn of(topic: &TopicInfo) -> TopicLine {
        TopicLine {
            name: topic.name.to_string(),
            id: topic.id,
            partitions: topic.partitions.len(),
            config: topic.config.iter().cloned().collect(),
        }
    }
}

#[derive(Serialize)]
struct Description {
    #[serde(flatten)]
    topic: TopicLine,
    #[serde(rename = "partition_offsets")]
    partitions: Vec<PartitionLine>,
}

#[derive(Serialize)]
struct PartitionLine {
    partition: u32,
    /// The node that leads it, and the shard on that node. Without a leader, the offsets are not known.
    leader: Option<u32>,
    shard: u32,
    leader_epoch: i32,
    replicas: Vec<u32>,
    in_sync: Vec<u32>,
    start_offset: Option<i64>,
    /// The offset after the last record that may be read.
    end_offset: Option<i64>,
    size_bytes: Option<u64>,
    /// How many records the slowest running replica lacks.
    lag: Option<i64>,
    /// The partition is damaged and refuses records.
    quarantined: bool,
}

/// Prints a topic.
pub fn show(admin: &Admin, name: &str, json: bool) -> Result<(), Failure> {
    let description = block_on(Description::fetch(admin, name));
    let description = description.map_err(|error| misspelled::about(admin, name, error))?;
    let mut output = Output::open()?;
    if json { output.write_json(&description) } else { output.print(|out| description.write(out)) }
}

impl Description {
    fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        writeln!(out, "topic {}, id {}", self.topic.name, self.topic.id)?;
        self.topic
            .config
            .iter()
            .try_for_each(|(key, value)| writeln!(out, "  {key} = {}", one_line(value)))?;
        let head = "PARTITION  LEADER  EPOCH  REPLICAS   IN SYNC    START OFFSET  END OFFSET     RECORDS       SIZE    LAG";
        writeln!(out, "{head}")?;
        self.partitions.iter().try_for_each(|line| line.write(out))
    }

    async fn fetch(admin: &Admin, name: &str) -> Result<Description, AdminError> {
        let topic = admin.topic(name).await?;
        let cluster = admin.cluster(Some(name)).await?;
        let mut logs = BTreeMap::new();
        for node in cluster.nodes.iter().filter(|node| node.is_running) {
            // A node may have failed just now. Its replicas are left out then.
            let found = admin.replicas(node.node, topic.id).await.unwrap_or_default();
            logs.extend(found.into_iter().map(|log| ((log.partition, node.node), log)));
        }
        let partitions = topic.partitions.iter().zip(cluster.partitions);
        let partitions =
            partitions.map(|(info, known)| PartitionLine::of(info.shard, known, &logs)).collect();
        Ok(Description { topic: TopicLine::of(&topic), partitions })
    }
}

impl PartitionLine {
    fn of(shard: u32, known: PartitionReplicas, logs: &BTreeMap<(u32, u32), ReplicaState>) -> PartitionLine {
        let log_of = |node: &u32| logs.get(&(known.partition, *node));
        let own = log_of(&known.leader);
        let ends = known.replicas.iter().filter_map(log_of).map(|log| log.end_offset);
        PartitionLine {
            partition: known.partition,
            leader: (known.leader > 0).then_some(known.leader),
            shard,
            leader_epoch: known.leader_epoch,
            start_offset: own.map(|log| log.start_offset),
            end_offset: own.map(|log| log.high_watermark),
            size_bytes: own.map(|log| log.bytes),
            // The logs were looked at one after the other.
            lag: own.zip(ends.min()).map(|(own, least)| (own.end_offset - least).max(0)),
            quarantined: own.is_some_and(|log| log.is_quarantined),
            replicas: known.replicas,
            in_sync: known.in_sync,
        }
    }

    fn write(&self, out: &mut impl Write) -> std::io::Result<()> {
        let number = |number: Option<i64>| number.map_or("-".to_owned(), |number| number.to_string());
        let (all, in_sync) = (joined(&self.replicas, ","), joined(&self.in_sync, ","));
        let leader = self.leader.map_or("none".to_owned(), |node| node.to_string());
        let (start, end, lag) = (number(self.start_offset), number(self.end_offset), number(self.lag));
        let records = number(self.end_offset.zip(self.start_offset).map(|(end, start)| end - start));
        let bytes = self.size_bytes.map_or("-".to_owned(), size);
        let damage = if self.quarantined { "  QUARANTINED" } else { "" };
        writeln!(
            out,
            "{:9}  {leader:>6}  {:>5}  {all:9}  {in_sync:9}  {start:>12}  {end:>10}  {records:>10}  {bytes:>9}  {lag:>5}{damage}",
            self.partition, self.leader_epoch
        )
    }
}
