//! The state of the whole cluster: what the metadata quorum knows, and the figures of each node.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ringlog_broker_base::limits::{CONSOLE_ANSWER_WITHIN, CONSOLE_FIGURES_SHARED_FOR};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::wall_clock_ms;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

use super::chart::History;
use super::host::{Console, Figures};
use crate::describe::cluster::{NodeStatus, Status};
use crate::describe::problem::Problem;
use crate::figures::{FiguresRequest, Line, Reader, Slot, Subject, Topic, Window};

/// The time range of a chart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TimeRange {
    /// The value of the parameter `range`.
    pub word: &'static str,
    pub name: &'static str,
    length_ms: u32,
    slots: u16,
}

pub const RANGES: [TimeRange; 3] = [
    TimeRange { word: "5m", name: "5 min", length_ms: 300_000, slots: 75 },
    TimeRange { word: "1h", name: "1 h", length_ms: 3_600_000, slots: 120 },
    TimeRange { word: "24h", name: "24 h", length_ms: 86_400_000, slots: 144 },
];
/// The range of the small charts in tables.
pub const SPARKS: TimeRange = TimeRange { slots: 30, ..RANGES[0] };

const LEAST_SLOTS: usize = 8;

pub struct Survey {
    console: Arc<Console>,
    pub status: Result<Status, Problem>,
    /// The figures of each node. Empty if the user may not describe the cluster.
    pub figures: Arc<Figures>,
    pub may_describe: bool,
    /// The groups and queues, by name and topic.
    pub readers: BTreeMap<(String, String), Reader>,
}

/// The replies of the nodes that answer in time.
async fn ask<T: DeserializeOwned>(
    console: &Console,
    nodes: &[u32],
    request: &FiguresRequest,
) -> BTreeMap<u32, T> {
    let answers = ask_for_json(console, nodes, request).await.into_iter();
    answers.filter_map(|(node, json)| Some((node, serde_json::from_slice(&json).ok()?))).collect_cold()
}

async fn ask_for_json(console: &Console, nodes: &[u32], request: &FiguresRequest) -> Vec<(u32, Vec<u8>)> {
    let request = serde_json::to_string(request).expect("it has no map");
    let ask = async |node: u32| {
        let answer = timeout(CONSOLE_ANSWER_WITHIN, console.host.ask(node, request.clone())).await.ok()??;
        Some((node, answer))
    };
    join_all(nodes.iter().copied().map(ask)).await.into_iter().flatten().collect()
}

/// Adds what another node knows about the same reader, or what it reads in another topic.
pub fn add_reader(sum: &mut Reader, other: &Reader) {
    if other.lag.map(|(_, seconds)| seconds) > sum.lag.map(|(_, seconds)| seconds) {
        sum.topic = other.topic.clone();
    }
    sum.standing = sum.standing.max(other.standing);
    sum.lag = sum.lag.zip(other.lag).map(|(own, more)| (own.0.saturating_add(more.0), own.1.max(more.1)));
    sum.members = sum.members.max(other.members);
    sum.growth += other.growth;
    sum.rates = sum.rates.zip(other.rates).map(|(own, more)| (own.0 + more.0, own.1 + more.1));
    sum.out += other.out;
    sum.delayed += other.delayed;
    sum.archiving += other.archiving;
    sum.archiving_for = sum.archiving_for.max(other.archiving_for);
    sum.lost += other.lost;
}

impl Survey {
    /// Collects the state of the cluster. `own` is the number of this node.
    pub async fn take(
        console: Arc<Console>,
        status: Result<Status, Problem>,
        own: u32,
        may_describe: bool,
    ) -> Survey {
        let mut figures = Arc::default();
        if may_describe {
            let others =
                status.iter().flat_map(|status| &status.nodes).filter(|one| one.running && one.node != own);
            let nodes = Vec::from_iter(others.map(|one| one.node).chain([own]));
            let mut shared = console.figures.lock().await;
            if shared.as_ref().is_none_or(|(at, _)| at.elapsed() > CONSOLE_FIGURES_SHARED_FOR) {
                let figures = Arc::new(ask(&console, &nodes, &FiguresRequest::Present).await);
                *shared = Some((Instant::now(), figures));
            }
            figures = shared.as_ref().map(|(_, figures)| Arc::clone(figures)).unwrap_or_default();
        }
        let mut readers = BTreeMap::new();
        for one in Figures::values(&figures).flat_map(|node| &node.readers) {
            let entry = readers.entry((one.name.clone(), one.topic.clone()));
            entry.and_modify(|sum| add_reader(sum, one)).or_insert_with(|| one.clone());
        }
        Survey { console, status, figures, may_describe, readers }
    }

    /// Asks the nodes that have given their figures.
    pub async fn ask<T: DeserializeOwned>(&self, request: &FiguresRequest) -> BTreeMap<u32, T> {
        ask(&self.console, &Vec::from_iter(self.figures.keys().copied()), request).await
    }

    /// Whether each group has a coordinator that has given its figures.
    pub fn knows_all_groups(&self) -> bool {
        let has_answered = |node: &NodeStatus| !node.running || self.figures.contains_key(&node.node);
        self.status
            .as_ref()
            .is_ok_and(|status| status.controller.is_some() && status.nodes.iter().all(has_answered))
    }

    /// The figures of the last seconds.
    pub fn now(&self) -> Option<Slot> {
        self.figures.values().map(|node| node.now.clone()).reduce(|mut sum, other| {
            sum.add(&other);
            sum
        })
    }

    pub fn topic(&self, name: &str) -> Option<Topic> {
        self.figures.values().filter_map(|node| node.topics.get(name).copied()).reduce(|sum, other| Topic {
            records_in: sum.records_in + other.records_in,
            bytes_in: sum.bytes_in + other.bytes_in,
            bytes_out: sum.bytes_out + other.bytes_out,
            stored_bytes: sum.stored_bytes + other.stored_bytes,
            idle: sum.idle.into_iter().chain(other.idle).reduce(f32::min),
        })
    }

    /// Each group and queue over all its topics. The field `topic` is the one with the oldest record.
    pub fn groups(&self) -> BTreeMap<&str, Reader> {
        let mut groups = BTreeMap::new();
        for ((name, _), one) in &self.readers {
            groups.entry(&**name).and_modify(|sum| add_reader(sum, one)).or_insert_with(|| one.clone());
        }
        groups
    }

    /// The history of each subject, over all nodes or for one.
    pub async fn histories(
        &self,
        subjects: Vec<Subject>,
        range: TimeRange,
        only: Option<u32>,
    ) -> Vec<History> {
        let (now, count, step_ms) =
            (wall_clock_ms(), subjects.len(), range.length_ms / u32::from(range.slots));
        // Slots begin at round times, so that a line does not change its shape when it is drawn again.
        let window = Window { step_ms, slots: range.slots, ago_ms: (now % i64::from(step_ms)) as u32 };
        let nodes =
            Vec::from_iter(self.figures.keys().copied().filter(|node| only.is_none_or(|only| only == *node)));
        let answers = ask::<Vec<Line>>(&self.console, &nodes, &FiguresRequest::Lines(subjects, window)).await;
        let expected =
            self.status.as_ref().ok().filter(|_| only.is_none()).map_or(1, |status| status.nodes.len());
        let starts =
            Vec::from_iter(nodes.iter().map(|node| now - (self.figures[node].uptime * 1000.0) as i64));
        let end = now - i64::from(window.ago_ms);
        let history = |subject: usize| {
            let mut sum = History {
                time: end - i64::from(range.length_ms)..end,
                starts: starts.clone(),
                ..History::default()
            };
            for at in 0..usize::from(range.slots) {
                let known =
                    Vec::from_iter(answers.values().filter_map(|all| all.get(subject)?.get(at)?.as_ref()));
                let mut slot = Slot::default();
                known.iter().for_each(|other| slot.add(other));
                sum.slots.push((!known.is_empty()).then_some(slot));
                sum.is_partial.push((1..expected).contains(&known.len()));
            }
            // The nodes of a cluster begin to measure, and take their newest samples, at different times.
            let first = sum.slots.iter().position(Option::is_some).unwrap_or(sum.slots.len());
            for at in
                [first, first + 1, sum.slots.len() - 1].into_iter().filter(|_| answers.len() == expected)
            {
                if sum.is_partial.get(at) == Some(&true) {
                    (sum.slots[at], sum.is_partial[at]) = (None, false);
                }
            }
            // The charts of a new cluster show only the time since its start.
            let unused = first.min(sum.slots.len() - LEAST_SLOTS);
            sum.time.start += unused as i64 * i64::from(step_ms);
            (sum.slots, sum.is_partial) = (sum.slots.split_off(unused), sum.is_partial.split_off(unused));
            sum
        };
        (0..count).map(history).collect()
    }

    pub async fn history(&self, subject: Subject, range: TimeRange) -> History {
        self.histories(vec![subject], range, None).await.remove(0)
    }
}
