//! The interface between the engine and a broker's client.
//!
//! A [`Target`] contains settings and is sent to every worker thread. There it [connects](Target::connect),
//! and everything that this creates stays on the thread. All calls are dispatched statically, and this
//! interface allocates nothing per record.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::executor::Executor;

/// The settings for a system under load.
pub trait Target: Clone + Send + Sync + 'static {
    /// A connection of a worker thread.
    type Connection: Connection;

    /// The executor that the target's client needs.
    fn executor(&self) -> Executor;

    /// Connects. Called on each worker thread, inside its executor, once for each connection.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, TargetError>>;
}

/// A connection to the target. The target's client decides what a connection consists of.
pub trait Connection: 'static {
    /// See [`Connection::publisher`].
    type Publisher: Publisher;
    /// See [`Connection::subscriber`].
    type Subscriber: Subscriber;

    /// Describes the system and its settings.
    fn describe(&self) -> Description;

    /// Creates a topic if it does not exist. Returns its number of partitions.
    fn create_topic(&self, topic: &str, partitions: u32) -> impl Future<Output = Result<u32, TargetError>>;

    /// Deletes a topic that [`create_topic`](Connection::create_topic) has created.
    fn delete_topic(&self, topic: &str) -> impl Future<Output = Result<(), TargetError>>;

    /// The offsets that can be read now, by partition from 0.
    fn extents(&self, topic: &str) -> impl Future<Output = Result<Vec<Extent>, TargetError>>;

    /// Opens a publisher to a topic.
    fn publisher(&self, topic: &str) -> impl Future<Output = Result<Self::Publisher, TargetError>>;

    /// Opens a subscriber for some partitions of a topic, each with its first offset.
    fn subscriber(
        &self,
        topic: &str,
        from: &[(u32, u64)],
    ) -> impl Future<Output = Result<Self::Subscriber, TargetError>>;

    /// The partition for a record with this key, if the record names none. The default is the rule of Kafka's
    /// clients.
    fn partition_for_key(&self, key: &[u8], partitions: u32) -> u32 {
        ringlog_protocol::partitioner::partition_for_key(key, partitions)
    }
}

/// Sends records to one topic.
pub trait Publisher: 'static {
    /// The acknowledgement of a record. If it is dropped, the acknowledgement is ignored.
    type Ack: Future<Output = Result<(), TargetError>> + Unpin + 'static;

    /// Waits until the client accepts the record. Returns the future of its acknowledgement.
    ///
    /// Records of one partition must be written and acknowledged in the order of these calls.
    fn publish(&mut self, record: Outgoing) -> impl Future<Output = Result<Self::Ack, TargetError>>;

    /// Sends the records that the client has buffered. Need not wait for acknowledgements.
    fn flush(&mut self) -> impl Future<Output = ()>;
}

/// Receives records of some partitions of one topic.
pub trait Subscriber: 'static {
    /// Waits for at least one record, and adds all received records to `into`, in order for each partition.
    /// If the future is dropped before it is ready, no record is lost.
    fn next(&mut self, into: &mut Vec<Incoming>) -> impl Future<Output = Result<(), TargetError>>;
}

/// A record to be published.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// The record's partition. `None`: the client chooses one by the key.
    pub partition: Option<u32>,
    /// The record's key.
    pub key: Option<Bytes>,
    /// The record's value, which begins with a stamp.
    pub value: Bytes,
}

/// A record that was received.
#[derive(Clone, Debug)]
pub struct Incoming {
    /// The record's partition.
    pub partition: u32,
    /// The record's offset. The offsets of a partition increase, and may have gaps.
    pub offset: u64,
    /// The record's value.
    pub value: Bytes,
}

/// The readable offsets of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The first offset.
    pub start: u64,
    /// The offset after the last record.
    pub end: u64,
}

/// What an acknowledgement means. Only results of the same class are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AckClass {
    /// The record is in the broker's memory, or its state is unknown.
    Memory,
    /// The broker has given the record to the operating system with write(2).
    Written,
    /// The record is on stable storage.
    Flushed,
}

impl fmt::Display for AckClass {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(match self {
            AckClass::Memory => "memory",
            AckClass::Written => "written",
            AckClass::Flushed => "flushed",
        })
    }
}

/// The system and its settings.
#[derive(Clone, Debug)]
pub struct Description {
    /// The name of the system, such as `Ringlog`.
    pub name: String,
    /// The version of the broker, or of the client if the broker does not report one.
    pub version: String,
    /// The address of the broker. It is also used to find the process of a local broker.
    pub address: String,
    /// What the system's acknowledgements mean, with these settings.
    pub ack_class: AckClass,
    /// Settings of client, topic and broker that affect a comparison.
    pub settings: BTreeMap<String, String>,
}

/// An operation on the target failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct TargetError {
    /// Whether the record may be in the log in spite of the error.
    pub outcome_unknown: bool,
    /// What is wrong and what to do. Errors of one kind must have the same text, because they are counted by
    /// it.
    pub reason: Cow<'static, str>,
}

impl TargetError {
    /// The operation was not done.
    pub fn refused(reason: impl Into<Cow<'static, str>>) -> TargetError {
        TargetError { outcome_unknown: false, reason: reason.into() }
    }

    /// The operation may have been done.
    pub fn unknown(reason: impl Into<Cow<'static, str>>) -> TargetError {
        TargetError { outcome_unknown: true, reason: reason.into() }
    }
}
