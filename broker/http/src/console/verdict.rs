//! The health of the cluster, and the reasons if it is not healthy.
//!
//! Invariant: a state that cannot be read is shown as unknown, and never as healthy. Tested by
//! `the_overview_names_a_lost_node_at_any_other`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use ringlog_reactor::cold::{ColdCollect, ColdSort};
use ringlog_reactor::wall_clock_ms;

use super::display::{self, address, counted, group_path, sentence, shown, topic_path};
use super::survey::Survey;
use super::table::{Link, State};
use crate::describe::cluster::{self, Status};
use crate::figures::{Present, Reader};

/// A group with members is late with this many seconds of lag, as in the alerts for Prometheus.
const GROUP_LATE: f64 = 600.0;
const QUEUE_LATE: f64 = 3600.0;
pub const MIRROR_LATE: f64 = 300.0;
const POINT_LATE: f64 = 600.0;
/// A group is stuck if the offset of a partition with records left does not move for this many seconds.
const STUCK_AFTER: f64 = 60.0;
/// A group with members and records should have its first offset after this many seconds.
const FIRST_COMMIT_WITHIN: f64 = 300.0;
/// Groups commit every few seconds, so a smaller lag is normal.
const KEEPS_UP_WITHIN: f64 = 15.0;
/// A lag is steady if it changes by less than this share in a minute.
const STEADY_SHARE: f64 = 0.01;
const DISK_FULL_SHARE: f64 = 0.9;
const DISK_FULL_WITHIN: f64 = 4.0 * 3600.0;
const CERTIFICATE_ENDS_WITHIN_MS: i64 = 14 * 86_400_000;
/// At most this many groups, or topics of a node, get a finding.
const MOST_NAMED: usize = 5;

pub struct Finding {
    pub state: State,
    pub text: String,
    pub link: Link,
}

pub struct Verdict {
    pub state: State,
    pub headline: &'static str,
    /// The findings, the worst first.
    pub findings: Vec<Finding>,
}

/// The progress of a group or a queue: a state and its label.
pub fn progress(reader: &Reader) -> (State, String) {
    if reader.topic.is_empty() {
        let state = if reader.standing >= FIRST_COMMIT_WITHIN { State::Warn } else { State::Unknown };
        return (state, "has never committed".to_owned());
    }
    let Some((records, seconds)) = reader.lag else { return (State::Unknown, "lag unknown".to_owned()) };
    let is_late = seconds >= if reader.is_queue { QUEUE_LATE } else { GROUP_LATE };
    let state = if is_late { State::Warn } else { State::Plain };
    let (state, message) = match reader {
        Reader { is_queue: true, members: 0, .. } => (state, "no workers"),
        Reader { members: 0, .. } => (State::Plain, "no members"),
        Reader { is_queue: false, standing: STUCK_AFTER.., .. } => (State::Warn, "stuck"),
        _ if records <= reader.delayed as i64 || seconds < KEEPS_UP_WITHIN => (State::Good, "keeping up"),
        _ if reader.growth.abs() * 60.0 < records as f64 * STEADY_SHARE => (state, "lag is steady"),
        Reader { growth: ..0.0, .. } => {
            return (state, format!("catching up in {}", display::time(records as f64 / -reader.growth)));
        }
        _ => (state, "lag is growing"),
    };
    (state, message.to_owned())
}

/// Why a group or a queue needs attention. `readers` has its parts in each topic.
fn reason_for_attention<'a>(
    group: &'a Reader,
    mut readers: impl Iterator<Item = &'a Reader>,
) -> Option<String> {
    let subject = format!("The {} {}", if group.is_queue { "queue" } else { "group" }, shown(&group.name));
    let ((state, message), standing) = (progress(group), display::time(group.standing));
    Some(match *group {
        Reader { lost: count @ 1.., .. } => {
            format!("{subject} has lost {} to retention", counted(count, "record"))
        }
        Reader { archiving_for: STUCK_AFTER.., .. } => {
            format!("{subject} cannot store its dead letters")
        }
        _ if state != State::Warn => return None,
        Reader { uncommitted: count @ 1.., .. } => {
            let left = counted(count, "record");
            format!("{subject} has had members for {standing}, has never committed, and has {left} left")
        }
        Reader { is_queue: false, standing: STUCK_AFTER.., .. } => {
            // The topic with the most lag can be another one.
            let stuck = readers.find(|one| one.name == group.name && one.standing >= group.standing);
            let topic = &stuck.unwrap_or(group).topic;
            format!("{subject} is stuck in {topic}: an offset has not moved for {standing}")
        }
        Reader { lag, .. } => {
            let lag = display::time(lag.unwrap_or_default().1);
            format!("{subject} has a lag of {lag} in {} ({message})", group.topic)
        }
    })
}

/// Whether a disk needs attention.
pub fn disk_state(node: &Present) -> Option<(f64, State)> {
    let disk = node.disk.filter(|disk| disk.total_bytes > 0)?;
    let used = 1.0 - disk.free_bytes as f64 / disk.total_bytes as f64;
    let is_filling =
        used >= DISK_FULL_SHARE || disk.full_in.is_some_and(|seconds| seconds < DISK_FULL_WITHIN);
    Some((used, if is_filling { State::Warn } else { State::Plain }))
}

impl Verdict {
    pub fn of(survey: &Survey) -> Verdict {
        let mut verdict = Verdict { state: State::Good, headline: "All is well", findings: Vec::new() };
        match &survey.status {
            Ok(status) => verdict.add_cluster(status, survey),
            Err(problem) => {
                let text = format!("The state of the cluster is not known: {}", problem.reason);
                verdict.add(State::Unknown, &text, Link::default());
            }
        }
        if !survey.may_describe {
            let text = "Figures, lag and charts need the permission `describe` on the cluster";
            verdict.add(State::Unknown, text, Link::default());
        }
        verdict.add_partitions(survey);
        let is_full = |number| {
            survey
                .status
                .iter()
                .flat_map(|status| &status.nodes)
                .any(|one| one.node == number && one.disk_full)
        };
        survey.figures.iter().for_each(|(number, node)| verdict.add_node(*number, node, is_full(*number)));
        verdict.add_groups(survey);
        verdict.add_mirrors(survey);
        verdict.add_remote(survey);
        verdict.findings.sort_cold_by_key(|finding| Reverse(finding.state));
        (verdict.state, verdict.headline) = match verdict.findings.first().map(|worst| worst.state) {
            Some(State::Bad) => (State::Bad, "Not serving"),
            Some(State::Warn) => (State::Warn, "Needs attention"),
            Some(State::Unknown) => (State::Unknown, "Partly unknown"),
            _ => (verdict.state, verdict.headline),
        };
        verdict
    }

    fn add(&mut self, state: State, text: &str, link: Link) {
        self.findings.push(Finding { state, text: sentence(text), link });
    }

    fn add_cluster(&mut self, status: &Status, survey: &Survey) {
        if status.state == cluster::State::NoQuorum {
            let text = "The metadata quorum has no leader, so topics and leaders cannot change. Start a majority of the nodes";
            self.add(State::Bad, text, Link::new("Nodes", "/console/nodes"));
        }
        for node in &status.nodes {
            let link = || node_link(node.node);
            let symptoms =
                Vec::from_iter(status.health.symptoms.iter().flatten().filter(|one| one.node == node.node));
            for symptom in &symptoms {
                let state = match &*symptom.cause {
                    // In a cluster, the other nodes take over. If they cannot, partitions have no leader.
                    _ if symptom.fault && status.nodes.len() == 1 => State::Bad,
                    "unknown" => State::Unknown,
                    "recovering" => State::Plain,
                    _ => State::Warn,
                };
                let link = if symptom.cause == "disk_full" { largest_topics() } else { link() };
                self.add(state, &format!("Node {}: {}", node.node, symptom.message), link);
            }
            let mut is_explained = symptoms.iter().any(|symptom| symptom.fault);
            if node.disk_full && !is_explained {
                let state = if status.nodes.len() == 1 { State::Bad } else { State::Warn };
                self.add(
                    state,
                    &format!("The disk of node {} is full, so it takes no records", node.node),
                    largest_topics(),
                );
                is_explained = true;
            }
            let alarms = survey.figures.get(&node.node).into_iter().flat_map(|figures| &figures.alarms);
            for alarm in alarms.filter(|alarm| !is_explained && !alarm.contains("quarantined")) {
                self.add(State::Warn, &format!("Node {}: {alarm}", node.node), link());
            }
            if !node.running && !is_explained {
                let message = if status.controller.is_some() { "is down" } else { "is not heard" };
                self.add(State::Warn, &format!("Node {} {message}", node.node), link());
            } else if node.running && survey.may_describe && !survey.figures.contains_key(&node.node) {
                let why = "it is slow, has an earlier version, or has no console";
                self.add(State::Unknown, &format!("Node {} gives no figures: {why}", node.node), link());
            }
        }
        if status.health.symptoms.is_none() && survey.may_describe {
            let text = format!("The symptoms of the nodes are not known: {}", status.health.survives_because);
            self.add(State::Unknown, &text, Link::default());
        }
    }

    fn add_partitions(&mut self, survey: &Survey) {
        let most = |count: fn(&Present) -> u64| survey.figures.values().map(count).max().unwrap_or(0);
        for (state, count, message) in [
            (State::Bad, most(|node| node.without_leader), "Without a leader, so neither written nor read"),
            (State::Bad, most(|node| node.under_min_insync), "With too few replicas in sync to take records"),
            (State::Warn, most(|node| node.under_replicated), "With a replica that is not in sync"),
            (
                State::Warn,
                most(|node| node.crowded),
                "With replicas in one rack or machine, which a balance spreads",
            ),
        ] {
            if count > 0 {
                let link =
                    Link::new("Topics", address("/console/topics", &[("sort", "-State"), ("internal", "1")]));
                self.add(state, &format!("{message}: {}", counted(count, "partition")), link);
            }
        }
    }

    fn add_remote(&mut self, survey: &Survey) {
        let nodes = || survey.figures.values().filter_map(|node| node.remote);
        let late = nodes().filter_map(|node| node.point_age).find(|(age, every)| *age >= POINT_LATE + every);
        let message = match late {
            Some((age, _)) => format!("There has been no exact restore point for {}", display::time(age)),
            None if nodes().any(|node| node.problems > 0) => {
                "Something does not work with the object store".to_owned()
            }
            None => return,
        };
        self.add(State::Warn, &message, Link::new("Object store", "/console/nodes"));
    }

    fn add_mirrors(&mut self, survey: &Survey) {
        let names: BTreeSet<_> = survey.figures.values().flat_map(|node| node.mirrors.keys()).collect_cold();
        for name in names {
            let parts = || survey.figures.values().filter_map(|node| node.mirrors.get(name));
            let lag = parts().map(|part| part.lag_seconds).fold(0.0, f64::max);
            let problem = match parts().map(|part| part.stopped).sum::<u64>() {
                stopped @ 1.. => format!("has stopped in {}", counted(stopped, "partition")),
                _ if parts().any(|part| part.problems > 0) => "does not copy everything".to_owned(),
                _ if lag >= MIRROR_LATE => format!("has a lag of {}", display::time(lag)),
                _ => continue,
            };
            self.add(
                State::Warn,
                &format!("The mirror {name} {problem}"),
                Link::new("Mirrors", "/console/nodes"),
            );
        }
    }

    fn add_node(&mut self, number: u32, node: &Present, is_full: bool) {
        for topic in node.quarantined.iter().take(MOST_NAMED) {
            let text =
                format!("The topic {topic} has a corrupt partition on node {number}, which is quarantined");
            self.add(
                State::Warn,
                &text,
                Link::new("Partitions", address(&topic_path(topic), &[("tab", "partitions")])),
            );
        }
        if let Some((used, State::Warn)) = disk_state(node).filter(|_| !is_full) {
            let when = node.disk.and_then(|disk| disk.full_in).filter(|seconds| *seconds < 7.0 * 86_400.0);
            let when = when.map(|seconds| format!(", and has space for about {}", display::time(seconds)));
            let text = format!(
                "The disk of node {number} is {} full{}",
                display::percent(used),
                when.unwrap_or_default()
            );
            self.add(State::Warn, &text, largest_topics());
        }
        for (file, start, end) in &node.certificates {
            let left = end.saturating_sub(wall_clock_ms());
            if left < CERTIFICATE_ENDS_WITHIN_MS.min(end.saturating_sub(*start) / 5) {
                let when = if left > 0 {
                    format!("expires in {}", display::time(left as f64 / 1e3))
                } else {
                    "has expired".to_owned()
                };
                self.add(
                    State::Warn,
                    &format!("Node {number}: a certificate in {file} {when}"),
                    node_link(number),
                );
            }
        }
    }

    fn add_groups(&mut self, survey: &Survey) {
        let mut findings = Vec::new();
        for (name, group) in survey.groups() {
            let link = Link::new(if group.is_queue { "Queue" } else { "Partitions" }, group_path(name));
            let text = reason_for_attention(&group, survey.readers.values());
            findings.extend(text.map(|text| (group.lag.unwrap_or_default().1, text, link)));
        }
        findings.sort_cold_by(|one, other| other.0.total_cmp(&one.0));
        let others = findings.len().saturating_sub(MOST_NAMED);
        findings.into_iter().take(MOST_NAMED).for_each(|(_, text, link)| self.add(State::Warn, &text, link));
        if others > 0 {
            let link = Link::new("Groups", address("/console/groups", &[("sort", "-State")]));
            self.add(State::Warn, &format!("Also late: {}", counted(others, "other group")), link);
        }
    }
}

pub fn node_link(number: u32) -> Link {
    Link::new(&format!("Node {number}"), format!("/console/nodes/{number}"))
}

fn largest_topics() -> Link {
    Link::new("Largest topics", address("/console/topics", &[("sort", "-Size")]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::console::survey::add_reader;

    #[test]
    fn a_group_that_is_stuck_or_never_commits_is_a_finding() {
        let group = Reader { name: "g".to_owned(), members: 1, ..Reader::default() };
        let new =
            |standing| reason_for_attention(&Reader { uncommitted: 7, standing, ..group.clone() }, [].iter());
        assert_eq!(new(299.0), None);
        let text = "The group g has had members for 5 min, has never committed, and has 7 records left";
        assert_eq!(new(300.0).unwrap(), text);

        let slow = Reader { topic: "slow".to_owned(), lag: Some((9, 500.0)), ..group.clone() };
        let stuck = Reader { topic: "t".to_owned(), lag: Some((1, 70.0)), standing: 70.0, ..group };
        let mut sum = slow.clone();
        assert_eq!(reason_for_attention(&sum, [].iter()), None);
        add_reader(&mut sum, &stuck);
        let text = "The group g is stuck in t: an offset has not moved for 70 s";
        assert_eq!(reason_for_attention(&sum, [slow, stuck].iter()).unwrap(), text);
    }

    #[test]
    fn a_group_gets_a_word_for_its_progress() {
        let late =
            Reader { topic: "t".to_owned(), members: 1, lag: Some((1200, 700.0)), ..Reader::default() };
        for (reader, state, message) in [
            (Reader { lag: Some((5, 3.0)), growth: 1.0, ..late.clone() }, State::Good, "keeping up"),
            (Reader { growth: -5.0, ..late.clone() }, State::Warn, "catching up in 4 min"),
            (Reader { lag: Some((9, 90.0)), growth: 0.1, ..late.clone() }, State::Plain, "lag is growing"),
            (Reader { growth: 0.1, ..late.clone() }, State::Warn, "lag is steady"),
            (Reader { topic: String::new(), ..late.clone() }, State::Unknown, "has never committed"),
            (Reader { lag: Some((9, 90.0)), standing: 61.0, ..late.clone() }, State::Warn, "stuck"),
            (Reader { lag: Some((9, 0.0)), standing: 61.0, ..late.clone() }, State::Warn, "stuck"),
            (
                Reader { topic: String::new(), standing: 301.0, ..late.clone() },
                State::Warn,
                "has never committed",
            ),
            (Reader { members: 0, ..late.clone() }, State::Plain, "no members"),
            (Reader { lag: None, ..late }, State::Unknown, "lag unknown"),
        ] {
            assert_eq!(progress(&reader), (state, message.to_owned()));
        }
    }
}
