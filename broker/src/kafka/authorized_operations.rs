//! What clients may do, with Kafka's bit for each operation: everything, because there is no authentication.

/// With the cluster.
pub const ON_CLUSTER: i32 = 8096;
/// With a topic.
pub const ON_TOPIC: i32 = 3576;
/// With a consumer group.
pub const ON_GROUP: i32 = 3400;

/// The operations, if a client has asked for them.
pub fn allowed(is_asked: bool, operations: i32) -> i32 {
    if is_asked { operations } else { i32::MIN }
}
