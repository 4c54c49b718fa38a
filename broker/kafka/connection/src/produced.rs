//! The batches of a produce that has begun, and the reply to it.

use std::rc::Rc;

use ringlog_broker_base::meters::Meters;
use ringlog_broker_engine::ops::append::{Stored, StoredLater, acknowledged};
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::produce::ProduceError;
use ringlog_broker_engine::shard::acks::AckError;
use ringlog_kafka::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use ringlog_kafka::messages::{ApiKey, ProduceResponse, TopicName};
use ringlog_kafka::reply::text;
use ringlog_kafka::{Code, StrBytes, reply};

use super::errors::{Refusal, for_clients, refusal};
use super::reply::Reply;

/// Why a batch was refused.
#[derive(Clone, Debug)]
pub struct RefusedBatch {
    pub refusal: Refusal,
    /// The indexes in the batch of the records that caused the refusal. Empty means all records.
    pub records: Vec<i32>,
}

impl From<Refusal> for RefusedBatch {
    fn from(refusal: Refusal) -> RefusedBatch {
        RefusedBatch { refusal, records: Vec::new() }
    }
}

impl From<ErrorKind> for RefusedBatch {
    fn from(kind: ErrorKind) -> RefusedBatch {
        Refusal::from(kind).into()
    }
}

impl From<&AckError> for RefusedBatch {
    fn from(why: &AckError) -> RefusedBatch {
        refusal(&ProduceError::from(why.clone())).into()
    }
}

impl From<Code> for RefusedBatch {
    fn from(code: Code) -> RefusedBatch {
        Refusal::from(code).into()
    }
}

/// The result of appending a batch. If it is in the log, its acknowledgement comes later.
pub type Appended = Result<StoredLater, RefusedBatch>;

/// The number of a partition, and the result of its batch.
type BegunBatch = (i32, Appended);

/// Batches that are in the log, and wait for their acknowledgements, or were refused.
#[derive(Default)]
pub struct Begun {
    pub topics: Vec<(TopicName, Vec<BegunBatch>)>,
    pub wants_no_reply: bool,
    /// For how long the client is over its quota.
    pub pause_ms: i32,
}

impl Begun {
    /// Adds the next batch.
    pub fn push(&mut self, topic: &str, partition: i32, appended: Appended) {
        match self.topics.last_mut() {
            Some((last, all)) if last.as_str() == topic => all.push((partition, appended)),
            _ => self.topics.push((TopicName(text(topic)), vec![(partition, appended)])),
        }
    }

    /// Adds the next batches of the same request.
    pub fn add(&mut self, next: Begun) {
        (self.wants_no_reply, self.pause_ms) = (next.wants_no_reply, next.pause_ms);
        for (name, partitions) in next.topics {
            match self.topics.last_mut() {
                Some((last, all)) if *last == name => all.extend(partitions),
                _ => self.topics.push((name, partitions)),
            }
        }
    }

    /// Waits for the acknowledgements.
    pub async fn reply(self, meters: Rc<Meters>, version: i16, correlation: i32) -> Reply {
        let (mut responses, mut failed) = (Vec::new(), None);
        for (name, partitions) in self.topics {
            let mut response = TopicProduceResponse::default().with_name(name);
            for (index, stored) in partitions {
                let stored = match stored {
                    Ok(stored) => acknowledged(stored).await.map_err(|error| refusal(&error).into()),
                    Err(refused) => Err(refused),
                };
                let stored = stored.map_err(|mut refused| {
                    let code = &mut refused.refusal.code;
                    *code = for_clients(ApiKey::Produce, version, *code);
                    meters.failed(ApiKey::Produce, *code);
                    refused
                });
                failed = stored.as_ref().err().map(|refused| refused.refusal.message.clone()).or(failed);
                response.partition_responses.push(describe(index, stored));
            }
            responses.push(response);
        }
        match failed {
            None if self.wants_no_reply => Reply::None,
            Some(why) if self.wants_no_reply => Reply::Close(why),
            _ => {
                let response =
                    ProduceResponse::default().with_responses(responses).with_throttle_time_ms(self.pause_ms);
                match reply::encode(version, correlation, &response) {
                    Ok(reply) => reply.into(),
                    Err(error) => Reply::Close(error.to_string()),
                }
            }
        }
    }
}

fn describe(index: i32, stored: Result<Stored, RefusedBatch>) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default().with_index(index);
    match stored {
        Ok(Stored { base_offset, start_offset }) => {
            response.with_base_offset(base_offset).with_log_start_offset(start_offset)
        }
        Err(RefusedBatch { refusal: Refusal { code, message }, records }) => response
            .with_error_code(code.code())
            .with_base_offset(-1)
            // Java's producers begin again with a new epoch when the broker does not know them. But without
            // the start of the log, they send the same batch until it expires.
            .with_log_start_offset(if code == Code::UnknownProducerId { 0 } else { -1 })
            .with_record_errors(records.into_iter().map(named).collect())
            .with_error_message(Some(StrBytes::from_string(message))),
    }
}

fn named(record: i32) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage::default().with_batch_index(record)
}
