//! Errors, one small enum per operation. Each message says what happened and what the caller can do;
//! `is_retryable` says whether to try again. All of them are cheap to clone, because one failure can end many
//! deliveries.

mod code;

use std::fmt::Display;
use std::sync::Arc;

use ringlog_protocol::TopicName;
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use thiserror::Error;

use crate::consumer::event::TopicPartition;
pub use code::ErrorCode;

/// How the message of a refusal begins if the client has made it. A new field for this would break programs
/// that name all fields.
const BY_CLIENT: &str = "the client refused: ";

/// An error that the broker returned, or one that the client gives without asking a broker.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}{message} ({code})", if self.is_by_client() { "" } else { "the broker refused: " })]
pub struct Refusal {
    /// The kind of error; see `docs/wire.md` for the list.
    pub code: ErrorCode,
    /// True when the same request may succeed later.
    pub retryable: bool,
    /// The human-readable message.
    pub message: Arc<str>,
}

impl Refusal {
    /// A refusal that no broker has sent. The same request would be refused again.
    pub(crate) fn by_client(code: ErrorCode, reason: impl Display) -> Refusal {
        Refusal { code, retryable: false, message: format!("{BY_CLIENT}{reason}").into() }
    }

    fn is_by_client(&self) -> bool {
        self.message.starts_with(BY_CLIENT)
    }

    /// Refuses a negative offset for a commit. To a broker, it would mean that the group has no offset.
    pub(crate) fn of_negative_offset(topic: &str, partition: u32, offset: i64) -> Refusal {
        let reason = format!("the offset {offset} for topic `{topic}`, partition {partition}, is negative");
        Refusal::by_client(ErrorCode::OffsetOutOfRange, reason)
    }

    /// True if the same request may succeed later.
    pub fn is_retryable(&self) -> bool {
        self.retryable
    }

    /// Whether the partition must be opened again: another node may lead it, the broker no longer knows the
    /// handle, or the topic is gone. Only opening it shows whether a new topic has the same name.
    pub(crate) fn invalidates_handle(&self) -> bool {
        matches!(
            self.code,
            ErrorCode::UnknownHandle
                | ErrorCode::UnknownTopic
                | ErrorCode::UnknownPartition
                | ErrorCode::NotLeader
                | ErrorCode::LeadershipLost
                | ErrorCode::StorageFailed
        )
    }

    /// Whether a broker of a cluster has failed, or was replaced, during the request. The request may have
    /// had its effect, and another broker can answer it.
    pub(crate) fn is_for_next_leader(&self) -> bool {
        matches!(self.code, ErrorCode::LeadershipLost | ErrorCode::StorageFailed | ErrorCode::Undecided)
    }
}

/// No connection to a broker could be made.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConnectError {
    /// An address is not `HOST:PORT`.
    #[error(
        "`{address}` is not an address of a broker: {reason}; write HOST:PORT, for example 127.0.0.1:7171"
    )]
    BadAddress {
        /// The address that the application gave.
        address: Arc<str>,
        /// Why the address cannot be used.
        reason: Arc<str>,
    },
    /// The host name of an address could not be looked up.
    #[error("the host of `{address}` is not known: {reason}")]
    UnknownHost {
        /// The address that the application gave.
        address: Arc<str>,
        /// The resolver's error message.
        reason: Arc<str>,
    },
    /// No address was given.
    #[error("no broker address was given; write HOST:PORT, for example 127.0.0.1:7171")]
    NoAddress,
    /// No broker accepts connections at the address.
    #[error(
        "no broker at {address}: {reason}; {}",
        unless_out_of_files(reason, "start one with `ringlog serve`")
    )]
    NoBroker {
        /// The addresses that were tried, comma separated.
        address: Arc<str>,
        /// The operating system's error message.
        reason: Arc<str>,
    },
    /// The connection was accepted, but the handshake was not complete within the time-out.
    #[error(
        "{address} accepted the connection and did not answer within {waited_ms} ms; is it a Ringlog broker, and is it healthy?"
    )]
    NoAnswer {
        /// The address that was tried.
        address: Arc<str>,
        /// The connect time-out, in milliseconds.
        waited_ms: u64,
    },
    /// Something accepted the connection and closed it before the handshake was over.
    #[error(
        "{address} closed the connection before it had answered: it is a port for other clients, such as Kafka's (9092), or the broker has no room for one client more; Ringlog's own port is 7171 unless `ringlog serve --listen` says otherwise"
    )]
    ClosedEarly {
        /// The address that was tried.
        address: Arc<str>,
    },
    /// The other side does not speak the protocol, or the handshake of TLS has failed.
    #[error("{}", not_a_broker(address, reason))]
    NotABroker {
        /// The address that was tried.
        address: Arc<str>,
        /// What is wrong with the received data.
        reason: Arc<str>,
    },
    /// The address belongs to another node of this cluster, or to another cluster.
    #[error(
        "{address} is node {found}, but the partition's leader is node {wanted}; that one may advertise a wrong address, or lack this listener"
    )]
    OtherNode {
        /// The address that was tried.
        address: Arc<str>,
        /// The node that answers at the address.
        found: u32,
        /// The node that leads the partition.
        wanted: u32,
    },
    /// The broker refused the handshake, for example because client and broker have no protocol version in
    /// common.
    #[error("{}: {refusal}", refuser(address, refusal))]
    Refused {
        /// The address that was tried.
        address: Arc<str>,
        /// The broker's reason.
        refusal: Refusal,
    },
    /// The client could not start its event loop or its thread.
    #[error(
        "the client could not start its I/O: {reason}; {}",
        unless_out_of_files(reason, "run `ringlog doctor` to find the cause")
    )]
    NoReactor {
        /// The operating system's error message.
        reason: Arc<str>,
    },
    /// The chosen driver needs a runtime, and `connect` was not called inside one.
    #[error("there is no {runtime} runtime here: call connect() inside one, or use Driver::Thread")]
    NoRuntime {
        /// The runtime.
        runtime: &'static str,
    },
    /// The driver has ended.
    #[error("the client is closed")]
    Closed,
}

/// How the reason begins if TLS has failed. A new variant for this would break programs that name all
/// variants.
pub(crate) const TLS_FAILED: &str = "TLS: ";

fn not_a_broker(address: &str, reason: &str) -> String {
    match reason.strip_prefix(TLS_FAILED) {
        Some(reason) => format!("no TLS connection with {address}: {reason}"),
        None => format!("{address} does not speak Ringlog's protocol: {reason}"),
    }
}

/// Returns `advice`, or the advice to raise the limit if the process has no file descriptor left.
fn unless_out_of_files(reason: &str, advice: &'static str) -> &'static str {
    if reason.contains("Too many open files") {
        "raise this process's limit with `ulimit -n`"
    } else {
        advice
    }
}

fn refuser(address: &str, refusal: &Refusal) -> String {
    if refusal.is_by_client() {
        format!("no connection to {address}")
    } else {
        format!("the broker at {address} refused the connection")
    }
}

impl ConnectError {
    /// Whether TLS or authentication has failed.
    pub(crate) fn is_about_identity(&self) -> bool {
        match self {
            Self::NotABroker { reason, .. } => reason.starts_with(TLS_FAILED),
            Self::Refused { refusal, .. } => matches!(
                refusal.code,
                ErrorCode::NotHandshaken
                    | ErrorCode::AUTHENTICATION_REQUIRED
                    | ErrorCode::AUTHENTICATION_FAILED
            ),
            _ => false,
        }
    }

    /// True if another attempt may succeed without a change of configuration.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NoBroker { .. }
            | Self::NoAnswer { .. }
            | Self::ClosedEarly { .. }
            | Self::OtherNode { .. }
            | Self::UnknownHost { .. } => true,
            Self::Refused { refusal, .. } => refusal.retryable,
            _ => false,
        }
    }
}

/// A request about topics or offsets failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AdminError {
    /// There is no connection to a broker.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// There is no such topic.
    #[error("{}", no_topic(topic))]
    UnknownTopic {
        /// The topic's name.
        topic: Arc<str>,
    },
    /// The topic has no such partition.
    #[error("topic `{topic}` has no partition {partition}: it has {partitions}, numbered from 0")]
    UnknownPartition {
        /// The topic.
        topic: Arc<str>,
        /// The partition in the request.
        partition: u32,
        /// How many partitions the topic has.
        partitions: u32,
    },
    /// The topic was deleted during the request, and another one was created with the same name.
    #[error("topic `{topic}` was deleted and created again; repeat the request")]
    TopicRecreated {
        /// The topic's name.
        topic: Arc<str>,
    },
    /// The broker refused the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The connection ended or the time-out passed before the reply came. The broker may have executed the
    /// request or not.
    #[error(
        "the connection ended before the reply came, or the time for it has passed: the request may have been executed or not; check before you repeat it"
    )]
    OutcomeUnknown,
    /// The broker's reply could not be read.
    #[error(
        "the broker's reply cannot be read: {reason}; check that client and broker have the same version"
    )]
    BadAnswer {
        /// What is wrong with the reply.
        reason: Arc<str>,
    },
}

impl AdminError {
    /// True if the same request may succeed later and can safely be sent again.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Connect(error) => error.is_retryable(),
            Self::Refused(refusal) => refusal.retryable,
            _ => false,
        }
    }

    /// Whether the request was refused with this code.
    pub(crate) fn has_code(&self, code: ErrorCode) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code == code)
    }

    /// Adds the topic's name to an error about an unknown topic.
    pub(crate) fn with_topic(self, topic: &str) -> AdminError {
        if self.has_code(ErrorCode::UnknownTopic) { Self::UnknownTopic { topic: topic.into() } } else { self }
    }
}

fn no_topic(topic: &str) -> String {
    match TopicName::check(topic) {
        Ok(()) => format!("there is no topic `{topic}`; create it with `ringlog topic create {topic}`"),
        Err(error) => format!("there is no topic `{}`: {error}", topic.escape_debug()),
    }
}

/// A producer or consumer could not be created.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum OpenError {
    /// There is no connection to a broker.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// There is no such topic.
    #[error("{}", no_topic(topic))]
    UnknownTopic {
        /// The topic's name.
        topic: Arc<str>,
    },
    /// The topic has no such partition.
    #[error("topic `{topic}` has no partition {partition}: it has {partitions}, numbered from 0")]
    UnknownPartition {
        /// The topic.
        topic: Arc<str>,
        /// The partition in the request.
        partition: u32,
        /// How many partitions the topic has.
        partitions: u32,
    },
    /// The topic has another id than the one given to the builder: it was deleted, and another one was
    /// created with the same name.
    #[error(
        "topic `{topic}` was deleted and created again, so stored offsets are not valid; start from `begin`, `end` or a time"
    )]
    TopicRecreated {
        /// The topic's name.
        topic: Arc<str>,
    },
    /// The broker refused the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A setting of the builder is invalid.
    #[error("{setting} {reason}")]
    BadSetting {
        /// The builder's method for the setting.
        setting: &'static str,
        /// What is wrong with the setting.
        reason: Arc<str>,
    },
    /// The client has the maximum number of producers and consumers.
    #[error(
        "this client already has {limit} producers and consumers, the maximum; drop some, or connect another client"
    )]
    TooManyEndpoints {
        /// The limit.
        limit: usize,
    },
    /// The connection was lost while the topic was looked up.
    #[error("the connection to the broker was lost; try again")]
    ConnectionLost,
}

impl OpenError {
    /// True when the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Connect(error) => error.is_retryable(),
            Self::Refused(refusal) => refusal.retryable,
            Self::ConnectionLost => true,
            _ => false,
        }
    }
}

impl From<AdminError> for OpenError {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Connect(error) => Self::Connect(error),
            AdminError::UnknownTopic { topic } => Self::UnknownTopic { topic },
            AdminError::UnknownPartition { topic, partition, partitions } => {
                Self::UnknownPartition { topic, partition, partitions }
            }
            AdminError::TopicRecreated { topic } => Self::TopicRecreated { topic },
            AdminError::Refused(refusal) => Self::Refused(refusal),
            AdminError::OutcomeUnknown | AdminError::BadAnswer { .. } => Self::ConnectionLost,
        }
    }
}

/// A record was not admitted, and is not sent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SendError {
    /// The record alone is larger than a batch may be.
    #[error(
        "the record has {bytes} bytes, more than the limit of {limit}; {}", too_large_hint(*limit)
    )]
    TooLarge {
        /// The record's size in a batch of its own.
        bytes: usize,
        /// The limit for a batch, in bytes.
        limit: usize,
    },
    /// The record names a partition that the topic does not have.
    #[error("there is no partition {partition}: the topic has {partitions}, numbered from 0")]
    UnknownPartition {
        /// The partition that the record names.
        partition: u32,
        /// How many partitions the topic has.
        partitions: u32,
    },
    /// The producer is closed, or the client's driver has ended.
    #[error("the producer is closed")]
    Closed,
}

/// What to do about a record that is too large. A topic's limit is set when it is created.
fn too_large_hint(limit: usize) -> String {
    if limit < MAX_BATCH_BYTES {
        format!("split it, compress it, or raise max.message.bytes of the topic (at most {MAX_BATCH_BYTES})")
    } else {
        "split it: no topic accepts more".to_owned()
    }
}

impl SendError {
    /// Always false: the same record would be refused again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// A [`MultiProducer`](crate::MultiProducer) has not admitted a record, and does not send it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MultiSendError {
    /// The topic could not be looked up.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The record was not admitted.
    #[error(transparent)]
    Send(#[from] SendError),
}

impl MultiSendError {
    /// True if the same record may be admitted later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Open(error) if error.is_retryable())
    }
}

/// `try_send` did not admit a record.
#[derive(Debug, Error)]
pub enum TrySendError {
    /// The byte budget is used up. Wait for deliveries, or use `send`, which waits. The record is returned.
    #[error("the producer's buffer is full; wait for deliveries, or use `send`, which waits for room")]
    Full(crate::Record),
    /// The record can never be sent.
    #[error(transparent)]
    Refused(#[from] SendError),
}

impl TrySendError {
    /// True for `Full`.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Full(_))
    }
}

/// An admitted record was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DeliveryError {
    /// The record was sent, and no broker confirmed before the delivery time-out whether it is in the log. It
    /// may still be appended. A producer without acks returns this as soon as its connection ends.
    #[error(
        "the connection ended before the ack, or the ack did not come in time: the record may be in the log or not; check before you send it again"
    )]
    OutcomeUnknown,
    /// The record was not sent within the delivery time-out; it is not in the log.
    #[error("the record could not be delivered within the delivery time-out{}", reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default())]
    TimedOut {
        /// The last error that was retried.
        reason: Option<Arc<str>>,
    },
    /// The broker refused the batch permanently. The record is not in the log, except with the code
    /// [`StorageFailed`](ErrorCode::StorageFailed): it may then be in the log after the broker's next start.
    /// In a cluster, the batch is sent to the next leader instead.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The topic was deleted before the record was sent, and another one was created with the same name. The
    /// record is not in the log. Build another producer to send to the new topic.
    #[error("topic `{topic}` was deleted and created again before the record was sent")]
    TopicRecreated {
        /// The topic's name.
        topic: Arc<str>,
    },
    /// The record, alone in its batch, is larger than the topic's limit even after compression. It is not in
    /// the log.
    #[error("the record has {bytes} bytes after compression, more than the limit of {limit}; {}", too_large_hint(*limit))]
    TooLarge {
        /// The size of the batch, in bytes.
        bytes: usize,
        /// The limit for a batch, in bytes.
        limit: usize,
    },
    /// An earlier record of the partition failed, and the producer has `stop_on_failure`. This record was not
    /// sent.
    #[error("the record was not sent, because an earlier record of its partition failed")]
    NotSent,
    /// The batch could not be compressed; the record is not in the log.
    #[error("the batch could not be compressed: {reason}")]
    Compression {
        /// The codec's error message.
        reason: Arc<str>,
    },
    /// The producer was closed or its client was dropped before the record was sent. It is not in the log.
    #[error("the producer was closed before the record was sent")]
    Closed,
}

impl DeliveryError {
    /// True if the record is certainly not in the log and sending it again may succeed.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::TimedOut { .. } | Self::NotSent => true,
            Self::Refused(refusal) => refusal.retryable,
            _ => false,
        }
    }

    /// True if the record may be in the log although there is no ack.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::OutcomeUnknown => true,
            Self::Refused(refusal) => refusal.code == ErrorCode::StorageFailed,
            _ => false,
        }
    }
}

/// Records have failed, and no delivery has returned their errors; from
/// [`Producer::flush_checked`](crate::Producer::flush_checked).
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{failed} records were not acknowledged; the last error: {last}")]
#[non_exhaustive]
pub struct FlushError {
    /// The number of failed records.
    pub failed: u64,
    /// The error of the producer's last record that failed.
    pub last: DeliveryError,
}

impl FlushError {
    /// Always false: another flush does not send the records again.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// A producer was closed, and not all its records were acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the producer was closed with {unacked} records not acknowledged; see the error of each delivery")]
pub struct CloseError {
    /// Records that failed during the close, and earlier ones whose errors no delivery or flush has returned.
    pub unacked: u64,
}

impl CloseError {
    /// Always false: the producer is closed.
    pub fn is_retryable(&self) -> bool {
        false
    }
}

/// A transaction could not continue.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// Records have failed, so the transaction was aborted. The next transaction can begin.
    #[error("{failed} records could not be written, so the transaction was aborted")]
    Aborted {
        /// The number of failed records.
        failed: u64,
    },
    /// An earlier `commit` took effect, although it was dropped or returned an error. This call has added
    /// nothing to the transaction. Call `commit` again, which succeeds; then the next transaction can begin.
    #[error(
        "the transaction is committed, by an earlier call of `commit`; call `commit` again before the next one"
    )]
    AlreadyCommitted,
    /// An abort that was dropped or has failed came before this call. The next transaction can begin.
    #[error("the transaction is aborted, by an earlier call of `abort`")]
    AlreadyAborted,
    /// The group has given partitions of the consumer to other members, which read the same records. Abort
    /// the transaction.
    #[error("other members of the consumer group have these partitions now: abort the transaction")]
    PartitionsLost,
    /// The consumer commits offsets itself, so they are not part of the transaction.
    #[error("the consumer commits its offsets itself: build it with `manual_commits()`")]
    CommitsItself,
    /// A topic could not be written to.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A record was not admitted.
    #[error(transparent)]
    Send(#[from] SendError),
    /// The broker could not be asked, or has refused. With the code
    /// [`FencedProducer`](ErrorCode::FencedProducer), another process uses the id, unless the error is
    /// retryable: then the transaction has outlasted its time-out, and is aborted.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

impl TransactionError {
    /// True if the work may succeed in another transaction of the same `Transaction`. Call `abort` first, and
    /// repeat the work only if that succeeds.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Aborted { .. } | Self::AlreadyAborted | Self::PartitionsLost => true,
            Self::Open(error) => error.is_retryable(),
            Self::Admin(error) => error.is_retryable() || *error == AdminError::OutcomeUnknown,
            Self::AlreadyCommitted | Self::CommitsItself | Self::Send(_) => false,
        }
    }
}

/// Why a member of a consumer group could not return a record.
#[derive(Clone, Debug, PartialEq, Error)]
#[non_exhaustive]
pub enum GroupError {
    /// A partition cannot be read.
    #[error(transparent)]
    Consume(#[from] ConsumeError),
    /// The member could not begin to read its partitions.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The group could not be asked about its partitions.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

impl GroupError {
    /// True if the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Consume(error) => error.is_retryable(),
            Self::Open(error) => error.is_retryable(),
            // The requests of a member can be repeated.
            Self::Admin(error) => error.is_retryable() || *error == AdminError::OutcomeUnknown,
        }
    }
}

/// A partition of a consumer could not be paused, resumed, moved or split.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PartitionError {
    /// The consumer does not read the partition. In a group, another member may have it by now.
    #[error("this consumer does not read {0}")]
    NotAssigned(TopicPartition),
    /// The partition has a stream of its own already.
    #[error("{0} has a stream already; drop that one first")]
    AlreadySplit(TopicPartition),
    /// The end of the partition could not be looked up.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

impl PartitionError {
    /// True if the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Admin(error) if error.is_retryable() || *error == AdminError::OutcomeUnknown)
    }
}

/// A consumer cannot continue with one of its partitions. A lost connection is no such error, because the
/// consumer reconnects by itself.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConsumeError {
    /// The next offset is not in the log: retention removed it, or it is after the end of the log.
    #[error("partition {partition}: {refusal}; start from `begin`, `end` or a time")]
    OffsetOutOfRange {
        /// The partition.
        partition: u32,
        /// The broker's error, with the range of valid offsets.
        refusal: Refusal,
    },
    /// Records that the consumer has received are no longer in the log, and other records have their offsets
    /// or will get them. Either the topic acknowledges in memory and a crash of the broker lost them, or the
    /// broker's disk has lost data that it had reported as written.
    #[error(
        "partition {partition}: records that were received are no longer in the log (last batch at offset {offset}): a crash lost records acknowledged in memory, or the disk lost data; start from `begin`, `end` or a time"
    )]
    Truncated {
        /// The partition.
        partition: u32,
        /// The base offset of the last received batch, which is no longer in the log.
        offset: i64,
    },
    /// The broker refused a request for this partition.
    #[error("partition {partition}: {refusal}")]
    Refused {
        /// The partition.
        partition: u32,
        /// The broker's reason.
        refusal: Refusal,
    },
    /// The topic or the partition no longer exists.
    #[error("topic `{topic}`, partition {partition}, no longer exists")]
    Gone {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: u32,
    },
    /// The topic was deleted, and another one was created with the same name. The consumer's offsets are not
    /// valid there. Build another consumer to read the new topic.
    #[error(
        "partition {partition}: topic `{topic}` was deleted and created again; start from `begin`, `end` or a time"
    )]
    TopicRecreated {
        /// The topic's name.
        topic: Arc<str>,
        /// The partition.
        partition: u32,
    },
    /// A received batch cannot be read: its checksum or its structure is wrong, or its unpacked size is over
    /// the limit. To skip it, start a consumer after `last_offset`, or use
    /// [`skip_unreadable`](crate::ConsumerBuilder::skip_unreadable).
    #[error(
        "partition {partition}: the batch at {} cannot be read: {reason}; {}",
        offsets(*offset, *last_offset),
        skip_hint(self.next_offset())
    )]
    BadBatch {
        /// The partition.
        partition: u32,
        /// The base offset in the batch's header.
        offset: i64,
        /// The offset of its last record, if its header can be read.
        last_offset: Option<i64>,
        /// What is wrong with the batch.
        reason: Arc<str>,
    },
    /// The driver has ended.
    #[error("the client is closed")]
    Closed,
}

impl ConsumeError {
    /// True if a new consumer at the same offset may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Refused { refusal, .. } if refusal.retryable)
    }

    /// The partition that the error is about, if there is one.
    pub fn partition(&self) -> Option<u32> {
        match self {
            Self::OffsetOutOfRange { partition, .. }
            | Self::Truncated { partition, .. }
            | Self::Refused { partition, .. }
            | Self::Gone { partition, .. }
            | Self::TopicRecreated { partition, .. }
            | Self::BadBatch { partition, .. } => Some(*partition),
            Self::Closed => None,
        }
    }

    /// The first offset after an unreadable batch, if it is known.
    pub fn next_offset(&self) -> Option<i64> {
        match self {
            Self::BadBatch { last_offset, .. } => last_offset.and_then(|last| last.checked_add(1)),
            _ => None,
        }
    }
}

fn offsets(first: i64, last: Option<i64>) -> String {
    match last {
        Some(last) if last != first => format!("offsets {first} to {last}"),
        _ => format!("offset {first}"),
    }
}

fn skip_hint(next: Option<i64>) -> String {
    match next {
        Some(next) => format!("start from offset {next} to skip it"),
        None => "its last offset is not known".to_owned(),
    }
}
