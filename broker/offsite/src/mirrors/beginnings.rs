//! Remembers which copies have begun. A copy may begin wherever its source does, but only once, and a log
//! without a record does not show whether that has happened.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::MIRROR_NAME;
use ringlog_broker_control::inside::ByBroker;
use ringlog_broker_engine::shard::entries::{Entry, Keys, Table};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::cold::ColdSort;
use ringlog_reactor::wall_clock_ms;
use serde::{Deserialize, Serialize};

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

    /// Whether all partitions of a topic have begun.
    pub fn has(&self, topic: &Topic) -> bool {
        self.find(topic.id).is_some_and(|(count, _)| count == topic.partitions)
    }

    /// The entry for these topics, with the further partitions that have begun.
    pub fn updated(&self, topics: &[Arc<Topic>], has_begun: &dyn Fn(u64, u32) -> bool) -> Beginnings {
        let mut next = Vec::new();
        for topic in topics {
            let (before, begun_ms) = self.find(topic.id).unwrap_or((0, wall_clock_ms()));
            let more = (before..topic.partitions).take_while(|number| has_begun(topic.id, *number)).count();
            next.extend(Some((topic.id, before + more as u32, begun_ms)).filter(|(_, count, _)| *count > 0));
        }
        next.sort_cold_by_key(|(id, ..)| *id);
        Beginnings(next)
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
