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
//! - `client`: connects, and returns the builders.
//! - `producer/`: producers, with their batches (`accumulator`), byte budget, acks (`delivery`) and failures.
//! - `consumer/`: consumers. `inbox` has the received batches; `reader` and `unpack` make records of them.
//! - `group/`: members of consumer groups, and their commits. `transaction` uses them and producers.
//! - `queue/`: workers of queues, and their jobs.
//! - `admin/`: topics, groups and the cluster. `access` adds users, ACLs and quotas.
//! - `driver/`: connections, partition senders, subscriptions, reconnects. All of the above reach the driver
//!   through `command` and `doorbell`. `runtime` is the thread or runtime that it runs on.
//! - `session/`: the protocol of one connection, without I/O and without a clock.
//! - `record/`, `position`, `error/`: public types of their own, so that messages can change.
//! - `dialer`: connections that a broker makes for the client inside it.
//! - `platform`: clock, random numbers and mailbox, with the reactor on Linux and without it elsewhere.
#![forbid(unsafe_code)]

#[cfg(feature = "tls")]
pub mod access;
mod admin;
mod block_on;
mod client;
mod connection;
mod consumer;
#[doc(hidden)]
pub mod dialer;
mod driver;
mod environment;
pub mod error;
mod group;
mod limits;
mod name;
mod platform;
mod position;
#[doc(hidden)]
pub mod probe;
mod producer;
mod queue;
mod record;
#[cfg(feature = "tls")]
mod security;
mod session;
mod statistics;
mod transaction;
mod wakes;

pub use admin::cluster::{
    ChangeCluster, ClusterInfo, ClusterNode, GroupMember, PartitionReplicas, ReplicaState,
};
pub use admin::health::{ClusterHealth, Symptom};
pub use admin::info::{GroupInfo, OffsetInfo, PartitionInfo, TopicInfo};
pub use admin::operation::{ClusterOperation, PartitionMove};
pub use admin::restart::NodeRestart;
pub use admin::upgrade::{NodeRelease, UpgradeAction, UpgradeInfo};
pub use admin::validator::Validator;
pub use admin::{Admin, CreateTopicBuilder};
pub use block_on::{block_on, block_on_timeout};
pub use bytes::Bytes;
pub use client::{Client, ClientBuilder};
pub use connection::ConnectionEvent;
pub use consumer::event::{ConsumerEvent, TopicPartition};
pub use consumer::partition_stream::PartitionStream;
pub use consumer::plan::OffsetReset;
pub use consumer::{Batches, Consumer, ConsumerBuilder};
pub use driver::runtime::Driver;
pub use environment::EnvError;
pub use error::{
    AdminError, CloseError, ConnectError, ConsumeError, DeliveryError, ErrorCode, FlushError, GroupError,
    MultiSendError, OpenError, PartitionError, Refusal, SendError, TransactionError, TrySendError,
};
pub use group::{Committer, GroupBatches, GroupBuilder, GroupConsumer};
pub use position::Position;
pub use producer::delivery::{Acked, Delivery};
pub use producer::failures::FailedBatch;
pub use producer::kept::{Failed, KeptDelivery};
pub use producer::ticket::{Fate, NotATicket, Ticket};
pub use producer::{MultiProducer, MultiProducerBuilder, Producer, ProducerBuilder, Scheduler};
pub use queue::error::{QueueError, SettleError};
#[doc(hidden)]
pub use queue::steered;
pub use queue::{Job, Queue, QueueBuilder, QueuePartition};
#[cfg(feature = "serde")]
pub use record::json::JsonError;
pub use record::{ConsumedBatch, ConsumedRecord, Header, Record};
pub use ringlog_protocol::messages::{
    MirrorAction, MirrorSpec, MirrorStage, MirrorState, MirroredPartition, MirroredTopic, RemoteCheck,
    RemoteReply, RemoteRequest, RemoteSpec, RemoteStatus, RemoteTopic, RestorePoint, RestoreProgress,
    RestoreSpec, StoreAddress,
};
pub use ringlog_protocol::{Ack, batch::Compression};
#[cfg(feature = "tls")]
pub use security::{Login, Tls, TlsError};
pub use statistics::{Histogram, Statistics};
pub use transaction::{Transaction, TransactionBuilder};
