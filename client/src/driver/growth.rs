//! Lets running producers and consumers use partitions that are added to their topics, and lets producers
//! follow their topics' limits for batches.
//!
//! A consumer reads new partitions only if it was built to read all. A named producer keeps the
//! partitions that it had at its start, because only those know how many of its records they have.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlog_protocol::messages::TopicMetadata;

use super::consumers::ConsumerEntry;
use super::engine::{EndpointEntry, Engine, ProducerEntry};
use crate::limits::{TOPIC_KNOWN_WITHIN, TOPICS_CHECKED_EVERY};
use crate::producer::topic_rules::BatchLimits;

/// A topic with this many partitions is looked up half as often as a small one, because its metadata is
/// larger.
const LARGE_TOPIC: usize = 100;

impl Engine {
    /// Checks for added partitions, in an endless loop.
    pub(super) async fn watch_topics(self: Arc<Self>) {
        for round in 1_u64.. {
            self.runtime.sleep(TOPICS_CHECKED_EVERY).await;
            let known = self.topics_due(round);
            if known.is_empty() {
                continue;
            }
            // After an error, the next round asks again.
            let found = self.pool.look_at(known.keys().cloned().collect()).await.unwrap_or_default();
            found.iter().for_each(|topic| self.limit_batches(topic));
            let has_grown = |topic: &TopicMetadata| known.get(&topic.name) < Some(&topic.partitions.len());
            let grown: Vec<String> = found.into_iter().filter(has_grown).map(|topic| topic.name).collect();
            if !grown.is_empty() {
                // After this time, every node of a cluster knows the new partitions.
                self.runtime.sleep(TOPIC_KNOWN_WITHIN).await;
                self.pool.refresh(grown).await.unwrap_or_default().iter().for_each(|topic| self.grow(topic));
            }
        }
    }

    /// The topics to look up in this round, and how many partitions they have here.
    fn topics_due(&self, round: u64) -> BTreeMap<String, usize> {
        let mut topics = BTreeMap::new();
        for endpoint in self.endpoints.lock().values() {
            let (name, count, can_grow) = match endpoint {
                EndpointEntry::Producer(producer) => {
                    (&producer.shared.topic, producer.senders.len(), producer.can_grow())
                }
                EndpointEntry::Consumer(ConsumerEntry { next: Some(next), .. }) => {
                    (&next.name.topic, next.name.partition as usize, true)
                }
                _ => continue,
            };
            if round.is_multiple_of(1 + (count / LARGE_TOPIC) as u64) {
                let count = if can_grow { count } else { usize::MAX };
                let least = topics.entry(name.to_string()).or_insert(count);
                *least = count.min(*least);
            }
        }
        topics
    }

    fn limit_batches(&self, topic: &TopicMetadata) {
        for endpoint in self.endpoints.lock().values() {
            if let EndpointEntry::Producer(producer) = endpoint
                && producer.shared.topic_id == topic.id
            {
                producer.shared.limit_batches(BatchLimits::of(topic, producer.broker_limit));
            }
        }
    }

    fn grow(&self, topic: &TopicMetadata) {
        let count = topic.partitions.len();
        for endpoint in self.endpoints.lock().values_mut() {
            match endpoint {
                EndpointEntry::Producer(producer)
                    if producer.shared.topic_id == topic.id
                        && producer.can_grow()
                        && producer.senders.len() < count =>
                {
                    producer.senders.resize_with(count, || None);
                    producer.shared.grow(count as u32);
                }
                EndpointEntry::Consumer(consumer) => consumer.read_more(&self.pool, topic),
                _ => {}
            }
        }
    }
}

impl ProducerEntry {
    fn can_grow(&self) -> bool {
        self.shared.settings.identity.most_partitions().is_none()
    }
}
