//! The names of the headers that the broker reads or writes.

/// The due time of a scheduled record: Unix milliseconds, as decimal digits.
pub const DELIVER_AT: &str = "deliver-at";

/// The broker adds this to a scheduled record. A new leader finds out by it what the last one has moved.
pub const SCHEDULED: &str = "__scheduled";

/// The topic of the record for which a dead letter stands, as in Kafka (KIP-1191).
pub const DEAD_TOPIC: &str = "__dlq.errors.topic";
/// Its partition.
pub const DEAD_PARTITION: &str = "__dlq.errors.partition";
/// Its offset.
pub const DEAD_OFFSET: &str = "__dlq.errors.offset";
/// The group in whose queue it has died.
pub const DEAD_GROUP: &str = "__dlq.errors.group";
/// How often it was delivered.
pub const DEAD_DELIVERIES: &str = "__dlq.errors.delivery.count";
/// Why it is dead.
pub const DEAD_MESSAGE: &str = "__dlq.errors.message";
/// The id of the topic of a dead record, which Kafka does not have. A later topic of that name has another.
pub const DEAD_TOPIC_ID: &str = "__dlq.topic.id";
