//! The topics in which the broker stores the state of its coordinators, and its audit records.

/// The topic with the records of all consumer groups.
pub const GROUPS_TOPIC: &str = "__consumer_offsets";
/// The topic with the records of all transactions.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The topic with the log of a cluster's metadata. Clients do not see it.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
/// The topic with the audit records: authentications, refusals and changes.
pub const AUDIT_TOPIC: &str = "__audit";
/// The topic of the schema registry. While the registry is off, another registry may write to it.
pub const SCHEMAS_TOPIC: &str = "_schemas";
/// The dead messages of AMQP's queues, until they are routed to their dead-letter exchanges.
pub const AMQP_DEAD_TOPIC: &str = "__amqp_dead";
/// The replies to `amq.rabbitmq.reply-to`.
pub const AMQP_REPLIES_TOPIC: &str = "__amqp_replies";
/// The retained messages of MQTT.
pub const MQTT_RETAINED_TOPIC: &str = "__mqtt_retained";
/// The sessions of MQTT.
pub const MQTT_SESSIONS_TOPIC: &str = "__mqtt_sessions";

/// Whether only gateways write to a topic.
pub fn is_of_gateways(topic: &str) -> bool {
    [AMQP_DEAD_TOPIC, AMQP_REPLIES_TOPIC, MQTT_RETAINED_TOPIC, MQTT_SESSIONS_TOPIC].contains(&topic)
}

/// Whether only the broker writes to a topic.
pub fn is_internal(topic: &str) -> bool {
    [GROUPS_TOPIC, TRANSACTIONS_TOPIC, AUDIT_TOPIC].contains(&topic)
}

/// The partition of an internal topic that stores a group or a transactional id. Kafka's tools must find it,
/// so it is chosen as in Kafka: by the hash of a Java string, without its sign.
pub fn partition_of(name: &str, partitions: u32) -> u32 {
    let hash = name.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    (hash & i32::MAX) as u32 % partitions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_kafkas_partition() {
        // "g".hashCode() is 103, and "console-consumer-1".hashCode() is 35782224.
        assert_eq!((partition_of("g", 50), partition_of("g", 16)), (3, 7));
        assert_eq!(partition_of("console-consumer-1", 50), 24);
        assert_eq!(partition_of("", 50), 0);
    }
}
