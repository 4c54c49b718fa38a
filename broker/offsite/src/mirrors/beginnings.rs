//! Remembers which copies have begun. A copy may begin wherever its source does, but only once, and a log
//! without a record does not show whether that has happened.

use std::rc::Rc;

use ringlog_broker_base::limits::MIRROR_RETRY_AFTER;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::MIRROR_NAME;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::shard::entries::{Entry, Keys, Table};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::{sleep, wall_clock_ms};
use serde::{Deserialize, Serialize};

use super::definition::Mirror;
use super::registry::Run;
use super::reports::Reports;

const PREFIX: &str = "mirror-begun.";

/// For each topic of a mirror, in the order of their ids: its id, how many of its partitions have begun, and
/// when the first ones did, in Unix milliseconds.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Beginnings(Vec<(u64, u32, i64)>);

impl Entry for Beginnings {
    const KEYS: Keys = Keys::Under(PREFIX);

    fn parse(_: &str, text: &str) -> serde_json::Result<Beginnings> {
        serde_json::from_str(text)
    }
}

/// The key of a mirror's entry.
pub fn key(mirror: &str) -> String {
    format!("{PREFIX}{mirror}")
}

impl Beginnings {
    /// The entry of a mirror. `None` if it cannot be read.
    pub fn of(shard: &Shard, mirror: &str) -> Option<Rc<Beginnings>> {
        shard
            .with_entries(ByBroker, |table: &Table<Beginnings>| table.get(mirror))
            .ok()
            .map(Option::unwrap_or_default)
    }

    fn find(&self, topic: u64) -> Option<(u32, i64)> {
        let at = self.0.binary_search_by_key(&topic, |(id, ..)| *id).ok()?;
        Some((self.0[at].1, self.0[at].2))
    }

    /// Lets the copy of a topic begin again.
    pub fn forget(&mut self, topic: u64) {
        self.0.retain(|(id, ..)| *id != topic);
    }

    /// The change of the settings that stores this entry.
    pub fn stored(&self, mirror: &str) -> (String, Option<String>) {
        (key(mirror), Some(serde_json::to_string(self).expect("it has only numbers")))
    }
}

/// When the copy of a partition has begun, if that is stored.
pub fn begun_ms(shard: &Shard, topic: &Topic, partition: u32) -> Option<i64> {
    let (partitions, begun_ms) = Beginnings::of(shard, topic.config.get(MIRROR_NAME)?)?.find(topic.id)?;
    (partition < partitions).then_some(begun_ms)
}

/// Runs on shard 0 of each node, and works while that node is the controller.
pub async fn follow(run: Rc<Run>) {
    while run.is_current() {
        if run.shard.decider().is_controller() {
            record(&run.shard, &run.mirror).await;
        }
        sleep(MIRROR_RETRY_AFTER).await;
    }
}

/// Stores the topics whose copies have all begun. The nodes are asked only if some topic is not stored yet.
pub async fn record(shard: &Shard, mirror: &Mirror) {
    let Some(known) = Beginnings::of(shard, &mirror.name) else { return };
    let mut topics = mirror.topics(shard);
    if topics.iter().all(|topic| known.find(topic.id).is_some_and(|(count, _)| count == topic.partitions)) {
        return;
    }
    let reports = Reports::collect(shard).await;
    let reported = reports.partitions(mirror);
    let mut next = Beginnings::default();
    topics.sort_cold_by_key(|topic| topic.id);
    for topic in topics {
        let has_begun = |number: &u32| reported.get(&(topic.id, *number)).is_some_and(|one| one.has_begun);
        let (before, begun_ms) = known.find(topic.id).unwrap_or((0, wall_clock_ms()));
        let count = before + (before..topic.partitions).take_while(has_begun).count() as u32;
        if count > 0 {
            next.0.push((topic.id, count, begun_ms));
        }
    }
    if next != *known && mirror.is_in_settings(shard) {
        let _next_round_tries_again = shard.decider().change_entries(vec![next.stored(&mirror.name)]).await;
    }
}
