//! The ids of topics as UUIDs, which newer clients of Kafka use.

use ringlog_kafka::Uuid;

/// The upper half of all ids. Kafka has reserved the ids whose upper half is zero.
const UPPER: u64 = u64::from_be_bytes(*b"ringlog1");

/// The UUID of a topic.
pub fn uuid_of(topic: u64) -> Uuid {
    Uuid::from_u64_pair(UPPER, topic)
}

/// The topic with this UUID.
pub fn topic_of(id: Uuid) -> Option<u64> {
    let (upper, topic) = id.as_u64_pair();
    (upper == UPPER).then_some(topic)
}
