//! Sends direct replies. Their clients, which speak AMQP, have no queue of their own.
//!
//! A reply is a record in one topic, with the address as its key. The address names the partition that the
//! client's core reads, and has a random part, so only a client that got the request can answer.

use ringlog_protocol::internal_topics::AMQP_REPLIES_TOPIC;
use ringlog_protocol::limits::MAX_BATCH_BYTES;

use super::publishing::Message;
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::sending::Sending;
use crate::state::Gateway;

/// The name of the pseudo-queue that a client consumes for direct replies, and sets in `reply_to`.
pub const REPLY_QUEUE: &str = "amq.rabbitmq.reply-to";
pub const PARTITIONS: u32 = 8;

/// The partition for a message, if it is a reply.
pub fn partition_of(exchange: &str, key: &str) -> Option<u32> {
    let (partition, _) =
        key.strip_prefix(REPLY_QUEUE).filter(|_| exchange.is_empty())?.strip_prefix('.')?.split_once('.')?;
    partition.parse().ok().filter(|partition| *partition < PARTITIONS)
}

pub async fn provide_topic(gateway: &Gateway) -> Result<(), Refusal> {
    let most = MAX_BATCH_BYTES.to_string();
    let settings = [
        ("ack", "memory"),
        ("retention.ms", "60000"),
        ("segment.bytes", "16777216"),
        ("max.message.bytes", &most),
    ];
    gateway.provide_topic(AMQP_REPLIES_TOPIC, PARTITIONS, &settings).await.map(drop)
}

impl<T> Sending<T> {
    pub async fn reply(&self, partition: u32, message: Message) {
        let bytes = message.bytes();
        match provide_topic(self.gateway()).await {
            Ok(()) => {
                self.send(Permit::for_direct_reply(), message.into_record().partition(partition), bytes).await
            }
            Err(refusal) => self.fail(refusal),
        }
    }
}
