//! The names of the headers that the broker reads or writes.

/// The due time of a scheduled record: Unix milliseconds, as decimal digits.
pub const DELIVER_AT: &str = "deliver-at";

/// The broker adds this header to a scheduled record. A new leader uses it to find the records that the last
/// leader has moved.
pub const SCHEDULED: &str = "__scheduled";

/// The topic of the original record of a dead letter, as in Kafka (KIP-1191).
pub const DEAD_TOPIC: &str = "__dlq.errors.topic";
/// The dead record's partition.
pub const DEAD_PARTITION: &str = "__dlq.errors.partition";
/// The dead record's offset.
pub const DEAD_OFFSET: &str = "__dlq.errors.offset";
/// The group in whose queue the record has died.
pub const DEAD_GROUP: &str = "__dlq.errors.group";
/// How often the record was delivered.
pub const DEAD_DELIVERIES: &str = "__dlq.errors.delivery.count";
/// Why the record is dead.
pub const DEAD_MESSAGE: &str = "__dlq.errors.message";
/// The id of a dead record's topic; Kafka has no such header. A later topic with the same name has another
/// id.
pub const DEAD_TOPIC_ID: &str = "__dlq.topic.id";

/// The [`DEAD_MESSAGE`] of a record whose time to live has passed.
pub const EXPIRED: &str = "its time to live has passed";
/// The [`DEAD_MESSAGE`] of the oldest record of a queue that is too long.
pub const TOO_MANY: &str = "too many records wait";
/// The [`DEAD_MESSAGE`] of a record that has returned from its last delivery.
pub const LAST_DELIVERY: &str = "it has reached the limit of deliveries";
