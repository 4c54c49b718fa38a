//! Turns the reports of the cores into series. There are no sums while a core does not answer.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::AddAssign;
use std::time::Duration;

use ringlog_broker_base::limits::MAX_NAMED_GROUPS;
use ringlog_broker_base::meters::{Listener, Requests, Traffic};
use ringlog_broker_cluster::replica::report::FollowerLag;
use ringlog_reactor::Latencies;
use ringlog_security::access::Rate;

use crate::core_report::{ClusterReport, CoreReport, PartitionReport};
use crate::exposition::Series;
use crate::lag::{GroupLag, TopicLag};
use crate::observer::Snapshot;
use crate::queues::QueueSum;
use crate::stage::Phase;

/// A topic, over all cores.
#[derive(Default)]
pub struct TopicSum {
    pub traffic: Traffic,
    pub bytes: u64,
}

/// The reports of all cores, or none if a core has not answered.
pub fn whole(all: &Snapshot) -> impl Iterator<Item = &CoreReport> {
    let is_whole = all.is_whole();
    all.cores().map(|(_, core)| core).filter(move |_| is_whole)
}

fn sum_by<K: Ord, V: Default + AddAssign>(pairs: impl Iterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut sums: BTreeMap<K, V> = BTreeMap::new();
    pairs.for_each(|(key, value)| *sums.entry(key).or_default() += value);
    sums
}

pub fn cluster(all: &Snapshot, to: &mut Series<'_>, value: fn(&ClusterReport) -> u64) {
    all.cluster.iter().for_each(|cluster| to.add(&[], value(cluster)));
}

/// Adds a count that only the metadata quorum knows. There is no series while the quorum has no leader.
pub fn of_quorum(all: &Snapshot, to: &mut Series<'_>, value: fn(&ClusterReport) -> u64) {
    all.cluster.iter().filter(|cluster| cluster.has_leader).for_each(|cluster| to.add(&[], value(cluster)));
}

/// Adds a count of nodes. A new node has no such series until it has joined, because it knows no nodes.
pub fn of_nodes(all: &Snapshot, to: &mut Series<'_>, value: fn(&ClusterReport) -> u64) {
    let known = all.cluster.iter().filter(|cluster| cluster.active_nodes > 0 || !cluster.fenced.is_empty());
    known.for_each(|cluster| to.add(&[], value(cluster)));
}

pub fn faults(all: &Snapshot, to: &mut Series<'_>) {
    let faults = all.cluster.iter().flat_map(|cluster| cluster.faults());
    faults.for_each(|(node, fault)| to.add(&[&node, &fault.cause], 1));
}

pub fn total(all: &Snapshot, to: &mut Series<'_>, value: fn(&CoreReport) -> u64) {
    whole(all).map(value).reduce(|sum, one| sum + one).into_iter().for_each(|sum| to.add(&[], sum));
}

pub fn each_core<V: Display>(all: &Snapshot, to: &mut Series<'_>, value: fn(&CoreReport) -> V) {
    all.cores().for_each(|(number, core)| to.add(&[&number], value(core)));
}

pub fn each_listener(all: &Snapshot, to: &mut Series<'_>, value: fn(&CoreReport, Listener) -> u64) {
    let sums =
        sum_by(whole(all).flat_map(|core| Listener::all().map(|listener| (listener, value(core, listener)))));
    sums.into_iter().for_each(|(listener, sum)| to.add(&[&listener.name()], sum));
}

/// All topics, also those without traffic, so that their first records count in a rate.
pub fn topics(all: &Snapshot) -> impl Iterator<Item = (&str, TopicSum)> {
    let known = all.cluster.iter().filter(|_| all.is_whole()).flat_map(|cluster| &cluster.topics);
    known.map(|(id, topic)| {
        let mut sum = TopicSum::default();
        for (_, core) in all.cores() {
            let Traffic { appended_records, appended_bytes, read_bytes } =
                core.traffic.get(id).copied().unwrap_or_default();
            sum.traffic.appended_records += appended_records;
            sum.traffic.appended_bytes += appended_bytes;
            sum.traffic.read_bytes += read_bytes;
            sum.bytes += core.logs.bytes.get(id).unwrap_or(&0);
        }
        (topic.name.as_str(), sum)
    })
}

pub fn each_topic(all: &Snapshot, to: &mut Series<'_>, value: fn(&TopicSum) -> u64) {
    topics(all).for_each(|(name, sum)| to.add(&[&name], value(&sum)));
}

pub fn each_request(all: &Snapshot, mut add: impl FnMut(&str, &Requests)) {
    for listener in Listener::all() {
        let mut sums: BTreeMap<&str, Requests> = BTreeMap::new();
        for one in whole(all).flat_map(|core| &core.requests[listener.index()]) {
            let sum = sums
                .entry(&one.name)
                .or_insert_with(|| Requests { name: one.name.clone(), ..Requests::default() });
            sum.count += one.count;
            sum.latencies += &one.latencies;
            one.errors
                .iter()
                .for_each(|(error, count)| *sum.errors.entry(error.clone()).or_default() += count);
        }
        sums.values().for_each(|sum| add(listener.name(), sum));
    }
}

pub fn acks(all: &Snapshot, to: &mut Series<'_>) {
    for (level, name) in ["memory", "disk"].iter().enumerate().filter(|_| all.is_whole()) {
        let mut sum = Latencies::default();
        whole(all).for_each(|core| sum += &core.acks[level]);
        to.add_histogram(&[name], &sum);
    }
}

/// `outcome` is 0 for successful authentications, and 1 for failed ones.
pub fn each_login(all: &Snapshot, to: &mut Series<'_>, outcome: usize) {
    let logins = whole(all).flat_map(|core| &core.security.logins);
    let sums = sum_by(logins.map(|(key, counts)| (key, counts[outcome])));
    sums.into_iter().for_each(|((listener, mechanism), sum)| to.add(&[listener, mechanism], sum));
}

pub fn throttled(all: &Snapshot, to: &mut Series<'_>) {
    let directions = [
        (Rate::Produce, "produce"),
        (Rate::Consume, "consume"),
        (Rate::Requests, "requests"),
        (Rate::Mutations, "mutations"),
    ];
    for (rate, name) in directions.into_iter().filter(|_| all.is_whole()) {
        let sum: Duration = whole(all).filter_map(|core| core.security.throttled.get(&rate)).sum();
        to.add(&[&name], sum.as_secs_f64());
    }
}

pub fn each_group(all: &Snapshot, to: &mut Series<'_>, value: fn(&GroupLag) -> u64) {
    all.lags.groups.iter().for_each(|(name, group)| to.add(&[name], value(group)));
}

pub fn each_lag<V: Display>(all: &Snapshot, to: &mut Series<'_>, value: fn(&TopicLag) -> V) {
    for (name, group) in &all.lags.groups {
        let known = group.topics.iter().filter_map(|(id, lag)| all.topic(*id).zip(lag.as_ref()));
        known.for_each(|(topic, lag)| to.add(&[name, &topic], value(lag)));
    }
    each_queue(all, |group, topic, sum| to.add(&[&group, &topic], value(&sum.lag())));
}

pub fn scheduled(all: &Snapshot, to: &mut Series<'_>) {
    let sums = sum_by(whole(all).flat_map(|core| &core.scheduled).map(|(topic, records)| (topic, *records)));
    sums.into_iter().take(MAX_NAMED_GROUPS).for_each(|(topic, records)| to.add(&[topic], records));
}

/// Calls `add` only for the first queues by name, so that clients cannot make the page grow without a limit.
pub fn each_queue(all: &Snapshot, mut add: impl FnMut(&str, &str, QueueSum)) {
    let sums = sum_by(whole(all).flat_map(|core| &core.queues).map(|(name, sum)| (name, *sum)));
    sums.into_iter().take(MAX_NAMED_GROUPS).for_each(|((group, topic), sum)| add(group, topic, sum));
}

/// The lag of a mirrored topic, over the partitions that this node leads.
#[derive(Clone, Copy, Default)]
pub struct MirrorLag {
    pub records: i64,
    pub seconds: f64,
    pub stopped: u64,
}

/// The lags by mirror name and topic name.
pub fn mirror_lags(all: &Snapshot) -> BTreeMap<(&str, &str), MirrorLag> {
    let mut lags = BTreeMap::<_, MirrorLag>::new();
    for progress in whole(all).flat_map(|core| &core.mirrors) {
        for (topic, one) in progress.partitions.iter().filter_map(|one| Some((all.topic(one.topic)?, one))) {
            let lag = lags.entry((progress.mirror.as_str(), topic)).or_default();
            lag.records = lag
                .records
                .saturating_add(one.source_end.map_or(0, |end| end.saturating_sub(one.end).max(0)));
            lag.seconds = lag.seconds.max(one.lag_ms as f64 / 1000.0);
            lag.stopped += u64::from(one.is_stopped);
        }
    }
    lags
}

pub fn each_mirrored<V: Display>(all: &Snapshot, to: &mut Series<'_>, value: fn(MirrorLag) -> V) {
    mirror_lags(all).into_iter().for_each(|((mirror, topic), lag)| to.add(&[&mirror, &topic], value(lag)));
}

/// How many problems each mirror has on this node, besides those of its partitions.
pub fn mirror_problems(all: &Snapshot) -> BTreeMap<&String, usize> {
    sum_by(whole(all).flat_map(|core| &core.mirrors).map(|one| (&one.mirror, one.problems.len())))
}

pub fn each_follower<V: Display>(all: &Snapshot, to: &mut Series<'_>, value: fn(FollowerLag) -> V) {
    let sums = sum_by(whole(all).flat_map(|core| &core.logs.followers).map(|(node, lag)| (node, *lag)));
    sums.into_iter().for_each(|(node, lag)| to.add(&[node], value(lag)));
}

pub fn peer_connections(all: &Snapshot, to: &mut Series<'_>) {
    let sums = sum_by(whole(all).flat_map(|core| &core.peer_connections).map(|node| (node, 1)));
    sums.into_iter().for_each(|(node, count)| to.add(&[node], count));
}

/// Adds a series for each certificate file. `in_ms` gets the validity period of the certificate that expires
/// first in that file.
pub fn certificates(all: &Snapshot, to: &mut Series<'_>, in_ms: fn(i64, i64) -> i64) {
    let Some(secrets) = all.stage.security().map(|security| security.secrets()) else { return };
    secrets
        .expirations()
        .for_each(|(file, valid)| to.add(&[&file.display()], in_ms(*valid.start(), *valid.end()) / 1000));
}

pub fn keys_fetched(all: &Snapshot, to: &mut Series<'_>) {
    let issuer = all.stage.security().and_then(|security| security.issuer.clone());
    issuer.into_iter().for_each(|issuer| to.add(&[], issuer.fetched_ms().unwrap_or(0) / 1000));
}

/// Adds whether the quorum has a leader. A new node that still waits for the others reports 0.
pub fn has_leader(all: &Snapshot, to: &mut Series<'_>) {
    let waits = all.config.cluster.is_some() && all.stage.phase() == Phase::Starting;
    all.cluster
        .iter()
        .map(|cluster| cluster.has_leader)
        .chain(waits.then_some(false))
        .take(1)
        .for_each(|has| to.add(&[], u8::from(has)));
}

pub fn each_partition<V: Display>(all: &Snapshot, to: &mut Series<'_>, value: fn(&PartitionReport) -> V) {
    for partition in all.partitions.iter().flat_map(|of_core| of_core.iter()) {
        let topic = all.topic(partition.id.topic);
        topic.inspect(|topic| to.add(&[topic, &partition.id.partition], value(partition)));
    }
}
