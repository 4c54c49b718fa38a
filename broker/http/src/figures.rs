//! The figures that a node measures for the console, and the requests for them. Nodes send each other both as
//! JSON, so a new field must have a default.

use std::collections::{BTreeMap, BTreeSet};

use ringlog_reactor::Latencies;
use serde::{Deserialize, Serialize};

/// The buckets of [`Latencies`], with the one that has no bound.
pub const BUCKETS: usize = 17;

/// A request for the figures of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FiguresRequest {
    /// The answer is a [`Present`].
    Present,
    /// The answer is a list of [`Client`]s.
    Clients,
    /// The answer has a [`Line`] for each subject.
    Lines(Vec<Subject>, Window),
}

/// What a history is about.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The whole node.
    Node,
    /// A topic, by its name.
    Topic(String),
    /// A consumer group or a queue, by its name.
    Group(String),
}

/// The times of a history. They are relative, so the clocks of nodes need not agree.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Window {
    /// The length of a slot.
    pub step_ms: u32,
    /// How many slots there are.
    pub slots: u16,
    /// How long ago the last slot has ended.
    pub ago_ms: u32,
}

/// The slots of a [`Window`], the oldest first. `None`: the node does not know.
pub type Line = Vec<Option<Slot>>;

/// The figures of one time interval. Rates are per second.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Slot {
    pub records_in: f32,
    pub bytes_in: f32,
    pub bytes_out: f32,
    pub lag_records: f32,
    pub lag_seconds: f32,
    /// The jobs of a queue that workers have.
    pub out: f32,
    /// The jobs that wait for a delay.
    pub delayed: f32,
    /// The share of the time in which the busiest core has worked.
    pub busy: f32,
    /// The rate of acknowledgements in each bucket of [`Latencies`].
    pub acks: Vec<f32>,
    /// The rate of fsyncs in each bucket.
    pub syncs: Vec<f32>,
}

impl Slot {
    /// Adds the figures that another node has for the same time.
    pub fn add(&mut self, other: &Slot) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.lag_records += other.lag_records;
        self.out += other.out;
        self.delayed += other.delayed;
        self.lag_seconds = self.lag_seconds.max(other.lag_seconds);
        self.busy = self.busy.max(other.busy);
        for (own, more) in [(&mut self.acks, &other.acks), (&mut self.syncs, &other.syncs)] {
            own.resize(own.len().max(more.len()), 0.0);
            own.iter_mut().zip(more).for_each(|(own, more)| *own += more);
        }
    }
}

/// Estimates a quantile of a histogram in seconds, as Prometheus does.
pub fn quantile(buckets: &[f32], share: f64) -> Option<f64> {
    let mut left = share * buckets.iter().map(|rate| f64::from(*rate)).sum::<f64>();
    if left <= 0.0 {
        return None;
    }
    let mut low = 0.0;
    for ((bound, _), rate) in Latencies::default().buckets().zip(buckets.iter().map(|rate| f64::from(*rate)))
    {
        if left <= rate {
            return Some(low + (bound.as_secs_f64() - low) * left / rate);
        }
        (left, low) = (left - rate, bound.as_secs_f64());
    }
    Some(low)
}

/// A node, as it is now.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Present {
    /// The version of the node's software.
    pub version: String,
    /// For how many seconds the node has run.
    pub uptime: f64,
    /// The node's figures in the last seconds.
    pub now: Slot,
    /// The share of the time in which each core has worked.
    pub cores: Vec<f32>,
    /// The disk of the node's data directory.
    pub disk: Option<Disk>,
    /// The problems of the node's cores.
    pub alarms: Vec<String>,
    /// The topics with a partition that is corrupt on this node.
    pub quarantined: BTreeSet<String>,
    /// Each file with certificates, and from when until when they are valid, in Unix milliseconds.
    pub certificates: Vec<(String, i64, i64)>,
    /// The partitions of the cluster without a leader.
    pub without_leader: u64,
    /// The partitions that refuse records, because too few replicas are in sync.
    pub under_min_insync: u64,
    /// The partitions with a replica that is not in sync.
    pub under_replicated: u64,
    /// How many partitions of the cluster move, and the first ones. `None`: not known.
    pub moves: Option<(u64, Vec<Move>)>,
    /// The partitions whose replicas share a machine or a rack, although they need not.
    pub crowded: u64,
    /// The node's part of each mirror, by name.
    pub mirrors: BTreeMap<String, Mirror>,
    /// The state of the object store. `None` if the cluster has none.
    pub remote: Option<Remote>,
    /// The figures of each topic, by name.
    pub topics: BTreeMap<String, Topic>,
    /// The consumer groups that the node coordinates, and the queues in the partitions that it leads.
    pub readers: Vec<Reader>,
}

/// A partition whose replicas move to other nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Move {
    pub topic: String,
    pub partition: u32,
    pub from: Vec<u32>,
    pub to: Vec<u32>,
    /// The new nodes that are not in sync yet.
    pub awaited: Vec<u32>,
}

/// The object store, as one node sees it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Remote {
    /// The number of problems on this node.
    pub problems: usize,
    /// The seconds since the newest exact restore point, and between two points. `None`: there are no points.
    pub point_age: Option<(f64, f64)>,
}

/// The part of a mirror that one node runs.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Mirror {
    /// The partitions whose source differs from the copy.
    pub stopped: u64,
    /// For how long a partition has been incomplete.
    pub lag_seconds: f64,
    /// The number of reasons why topics, ACLs or offsets of groups are not copied.
    pub problems: usize,
}

/// The space on a disk.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Disk {
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// The seconds until the disk is full, if it fills as fast as in the last hour.
    pub full_in: Option<f64>,
}

/// A topic on one node, or on all.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Topic {
    pub records_in: f32,
    pub bytes_in: f32,
    pub bytes_out: f32,
    /// The stored bytes. The replicas of followers count too.
    pub stored_bytes: u64,
    /// The seconds since the topic's last record. `None`: it had none since the start of the node.
    pub idle: Option<f32>,
}

/// A consumer group or a queue, in one topic. A group without offsets has an empty name as its topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Reader {
    pub name: String,
    pub topic: String,
    pub is_queue: bool,
    /// The number of members or workers.
    pub members: u64,
    /// The records that are left, and the age of the oldest one in seconds. `None`: not known.
    pub lag: Option<(i64, f64)>,
    /// For a group without offsets: the records in the partitions that its members have.
    pub uncommitted: i64,
    /// The growth of the lag in records per second, over about the last minute.
    pub growth: f64,
    /// The records per second that a consumer group has consumed, and that were appended, over the same time
    /// as `growth`.
    pub rates: Option<(f64, f64)>,
    /// For how many seconds the offset of a partition with records left has not moved. In a queue: for how
    /// many seconds the oldest batch has been the same one.
    pub standing: f64,
    /// The jobs that workers have.
    pub out: u64,
    /// The jobs that wait for a delay.
    pub delayed: u64,
    /// The jobs whose dead letters are not stored yet.
    pub archiving: u64,
    /// For how many seconds `archiving` has not fallen.
    pub archiving_for: f64,
    /// The jobs that retention has removed.
    pub lost: u64,
}

/// The connections of one user and client id from one machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Client {
    pub id: String,
    pub user: String,
    pub host: String,
    pub listener: String,
    pub connections: u64,
    pub bytes_in: f32,
    pub bytes_out: f32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_percentiles_of_nodes_come_from_the_sum_of_their_histograms() {
        assert_eq!(Latencies::default().buckets().count() + 1, BUCKETS);
        let mut busy = Slot { acks: vec![1000.0], ..Slot::default() };
        let idle = Slot { acks: [vec![0.0; BUCKETS - 1], vec![1.0]].concat(), ..Slot::default() };
        assert_eq!(quantile(&idle.acks, 0.99), Some(5.0));
        busy.add(&idle);
        assert!(quantile(&busy.acks, 0.99).is_some_and(|seconds| (24e-6..25e-6).contains(&seconds)));
        assert_eq!(quantile(&[0.0], 0.5), None);
    }

    #[test]
    fn fuzz_figures() {
        let window = Window { step_ms: 1, slots: 2, ago_ms: 3 };
        let seeds = [
            serde_json::to_vec(&FiguresRequest::Lines(vec![Subject::Topic("t".to_owned())], window)).unwrap(),
            serde_json::to_vec(&[Some(Slot { acks: vec![1.0, 2.0], ..Slot::default() }), None]).unwrap(),
        ];
        ringlog_fuzz::Target::new("figures").seeds(seeds).run(|bytes| {
            let mut sum = Slot::default();
            let line = serde_json::from_slice::<Line>(bytes).map_err(|error| error.to_string());
            line.iter().flatten().flatten().for_each(|slot| sum.add(slot));
            quantile(&sum.acks, 0.99);
            serde_json::from_slice::<FiguresRequest>(bytes).map(drop).or(line.map(drop))
        });
    }
}
