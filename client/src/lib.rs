//! The client library of Ringlog, to produce and consume records.
//!
//! ```no_run
//! use ringlog_client::{Client, Position, Record, block_on};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! block_on(async {
//!     let client = Client::connect(["127.0.0.1:7171"]).await?;
//!     let producer = client.producer("orders").build().await?;
//!     let delivery = producer.send(Record::new("a value").key("a key")).await?;
//!     let acked = delivery.await?;
//!     println!("partition {}, offset {}", acked.partition, acked.offset);
//!
//!     let mut consumer = client.consumer("orders").from(Position::Begin).build().await?;
//!     if let Some(record) = consumer.next().await {
//!         println!("{:?}", record?.value);
//!     }
//!     Ok(())
//! })
//! # }
//! ```
//!
//! All futures work under any runtime, and with [`block_on`] without one, because a client has a background
//! thread for its connections. A service with a runtime can run the connections there instead, which saves
//! the switch between threads: see [`Driver`].
//!
//! # Map
//! - `client`, `producer`, `consumer`, `group`, `queue`, `transaction`, `admin`: the public interface. They
//!   use `command` and `doorbell` to reach the driver.
//! - `cluster`, `position`, `error_code`: public types of their own, so that messages can change.
//! - `identity`, `ticket`: what the broker knows a producer and its records by.
//! - `accumulator`, `budget`, `delivery`, `failures`: a producer's batches, byte budget, acks and errors.
//! - `inbox`: the batches that a consumer has received. `reader`, `unpack` and `pace` make records of them.
//! - `membership`: a member of a consumer group.
//! - `session`: the protocol of one connection, without I/O and without a clock.
//! - `driver`: connections, partition senders, subscriptions, reconnects. `driver::runtime` is the thread or
//!   runtime that it runs on.
//! - `dialer`: connections that a broker makes for the client inside it.
//! - `platform`: clock, random numbers and mailbox, with the reactor on Linux and without it elsewhere.
#![forbid(unsafe_code)]

#[cfg(feature = "tls")]
pub mod access;
mod accumulator;
mod admin;
mod block_on;
mod budget;
mod client;
mod cluster;
mod command;
mod connection;
mod consumer;
mod delivery;
#[doc(hidden)]
pub mod dialer;
mod doorbell;
mod driver;
mod environment;
pub mod error;
mod error_code;
mod event;
mod failures;
mod group;
mod health;
mod identity;
mod in_order;
mod inbox;
mod kept;
mod limits;
mod membership;
mod mirror;
mod name;
mod operation;
mod pace;
mod partition_stream;
mod plan;
mod platform;
mod position;
#[doc(hidden)]
pub mod probe;
mod producer;
mod queue;
mod queue_error;
mod reader;
mod record;
mod remote;
mod restart;
#[cfg(feature = "tls")]
mod security;
mod session;
mod statistics;
mod ticket;
mod topic_rules;
mod transaction;
mod unpack;
mod upgrade;
mod wakes;

pub use admin::{Admin, CreateTopicBuilder, GroupInfo, OffsetInfo, PartitionInfo, TopicInfo};
pub use block_on::{block_on, block_on_timeout};
pub use bytes::Bytes;
pub use client::{Client, ClientBuilder};
pub use cluster::{ChangeCluster, ClusterInfo, ClusterNode, GroupMember, PartitionReplicas, ReplicaState};
pub use connection::ConnectionEvent;
pub use consumer::{Batches, Consumer, ConsumerBuilder};
pub use delivery::{Acked, Delivery};
pub use driver::runtime::Driver;
pub use environment::EnvError;
pub use error::{
    AdminError, CloseError, ConnectError, ConsumeError, DeliveryError, ErrorCode, FlushError, GroupError,
    MultiSendError, OpenError, PartitionError, Refusal, SendError, TransactionError, TrySendError,
};
pub use event::{ConsumerEvent, TopicPartition};
pub use failures::FailedBatch;
pub use group::{Committer, GroupBatches, GroupBuilder, GroupConsumer};
pub use health::{ClusterHealth, Symptom};
pub use kept::{Failed, KeptDelivery};
pub use operation::{ClusterOperation, PartitionMove};
pub use partition_stream::PartitionStream;
pub use plan::OffsetReset;
pub use position::Position;
pub use producer::{MultiProducer, MultiProducerBuilder, Producer, ProducerBuilder, Scheduler};
#[doc(hidden)]
pub use queue::steered;
pub use queue::{Job, Queue, QueueBuilder, QueuePartition};
pub use queue_error::{QueueError, SettleError};
#[cfg(feature = "serde")]
pub use record::json::JsonError;
pub use record::{ConsumedBatch, ConsumedRecord, Header, Record};
pub use restart::NodeRestart;
pub use ringlog_protocol::messages::{
    MirrorAction, MirrorSpec, MirrorStage, MirrorState, MirroredPartition, MirroredTopic, RemoteCheck,
    RemoteReply, RemoteRequest, RemoteSpec, RemoteStatus, RemoteTopic, RestorePoint, RestoreProgress,
    RestoreSpec, StoreAddress,
};
pub use ringlog_protocol::{Ack, batch::Compression};
#[cfg(feature = "tls")]
pub use security::{Login, Tls, TlsError};
pub use statistics::{Histogram, Statistics};
pub use ticket::{Fate, NotATicket, Ticket};
pub use transaction::{Transaction, TransactionBuilder};
pub use upgrade::{NodeRelease, UpgradeAction, UpgradeInfo};
