//! The errors on the wire: a code, whether the same request may succeed later, and a human-readable message.

use rkyv::{Archive, Deserialize, Serialize};

use crate::limits::MAX_ERROR_MESSAGE;

macro_rules! codes {
    ($($(#[doc = $doc:literal])* $name:ident = $number:literal, $retryable:literal, $word:literal;)*) => {
        /// The kind of an error. A number never changes its meaning. An unknown number of a newer peer
        /// becomes `Other`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum ErrorCode {
            $($(#[doc = $doc])* $name,)*
            /// A code that this version does not know.
            Other(u16),
        }

        impl ErrorCode {
            /// All codes of this version.
            pub const ALL: &[ErrorCode] = &[$(ErrorCode::$name,)*];

            /// The number on the wire.
            pub const fn number(self) -> u16 {
                match self { $(ErrorCode::$name => $number,)* ErrorCode::Other(number) => number }
            }

            /// The code with this number.
            pub const fn from_number(number: u16) -> ErrorCode {
                match number { $($number => ErrorCode::$name,)* other => ErrorCode::Other(other) }
            }

            /// Whether the same request may succeed later. For unknown codes this is false; use the flag in
            /// the reply.
            pub const fn is_retryable(self) -> bool {
                match self { $(ErrorCode::$name => $retryable,)* ErrorCode::Other(_) => false }
            }

            /// The code's name, for logs and metrics.
            pub const fn name(self) -> &'static str {
                match self { $(ErrorCode::$name => $word,)* ErrorCode::Other(_) => "other" }
            }
        }
    };
}

codes! {
    /// No protocol version in common.
    UnsupportedVersion = 1, false, "unsupported_version";
    /// Not a frame, or not a valid body. The connection is closed.
    MalformedFrame = 2, false, "malformed_frame";
    /// A frame, body or payload is over its limit. The connection is closed.
    FrameTooLarge = 3, false, "frame_too_large";
    /// The kind of frame does not exist, or only brokers send it. The connection is closed.
    UnknownKind = 4, false, "unknown_kind";
    /// The first frame is not `Hello`, or there is a second `Hello`. The connection is closed.
    NotHandshaken = 5, false, "not_handshaken";
    /// There is no such topic, or it was deleted while the partition was open.
    UnknownTopic = 10, false, "unknown_topic";
    /// The topic has no such partition.
    UnknownPartition = 11, false, "unknown_partition";
    /// A topic with this name exists.
    TopicExists = 12, false, "topic_exists";
    /// The name breaks the rule for topic names.
    InvalidTopicName = 13, false, "invalid_topic_name";
    /// Zero partitions, or more than the limit.
    InvalidPartitionCount = 14, false, "invalid_partition_count";
    /// An unknown configuration key, or a value that does not fit it.
    InvalidConfig = 15, false, "invalid_config";
    /// The current state of the cluster does not allow this change.
    InvalidClusterChange = 16, false, "invalid_cluster_change";
    /// The handle was never opened on this connection, or was closed.
    UnknownHandle = 20, false, "unknown_handle";
    /// The connection has too many open partitions.
    TooManyHandles = 21, false, "too_many_handles";
    /// No such subscription on this connection.
    UnknownSubscription = 22, false, "unknown_subscription";
    /// The connection has too many subscriptions.
    TooManySubscriptions = 23, false, "too_many_subscriptions";
    /// The offset is before the partition's start or after its high watermark.
    OffsetOutOfRange = 30, false, "offset_out_of_range";
    /// The CRC of the batch is wrong.
    CorruptBatch = 31, false, "corrupt_batch";
    /// The header of the batch is invalid (magic, counts, deltas, length, attributes), or its records cannot
    /// be read.
    InvalidBatch = 32, false, "invalid_batch";
    /// The batch is over the topic's limit, before or after decompression.
    BatchTooLarge = 33, false, "batch_too_large";
    /// The acknowledgement level does not exist, or the topic does not support it.
    UnsupportedAck = 34, false, "unsupported_ack";
    /// A timestamp is outside of the topic's limits.
    InvalidTimestamp = 35, false, "invalid_timestamp";
    /// Records of the same producer are missing before the batch; nothing was appended.
    OutOfOrderSequence = 36, false, "out_of_order_sequence";
    /// The batch is already in the log, but its offset is not remembered.
    DuplicateSequence = 37, false, "duplicate_sequence";
    /// The broker does not know the producer, and the batch is not its first one; nothing was appended.
    UnknownProducer = 38, false, "unknown_producer";
    /// The producer has started a later epoch; nothing was appended.
    FencedProducer = 39, false, "fenced_producer";
    /// The broker has reached a limit; nothing was done.
    Overloaded = 40, true, "overloaded";
    /// The disk is full; nothing was done. Reads still work.
    DiskFull = 41, true, "disk_full";
    /// The storage of the shard has failed. The shard acknowledges nothing until the broker restarts.
    StorageFailed = 42, false, "storage_failed";
    /// The partition is corrupt and refuses records.
    Quarantined = 43, false, "quarantined";
    /// The broker is shutting down; nothing was done.
    ShuttingDown = 44, true, "shutting_down";
    /// Another node leads the partition; nothing was done. Ask for the metadata again.
    NotLeader = 45, true, "not_leader";
    /// The partition has fewer in-sync replicas than the topic's `min.insync.replicas`; nothing was appended.
    NotEnoughReplicas = 46, true, "not_enough_replicas";
    /// The node has stopped leading the partition before the batch was committed. The new leader may have it
    /// or not.
    LeadershipLost = 47, false, "leadership_lost";
    /// The cluster's metadata has no leader, because a majority of its nodes does not answer; nothing was
    /// done.
    NoQuorum = 48, true, "no_quorum";
    /// The cluster has not decided about the request in time. It may still be carried out.
    Undecided = 49, false, "undecided";
    /// A bug in the broker.
    Internal = 50, false, "internal";
    /// There is no such consumer group.
    UnknownGroup = 60, false, "unknown_group";
    /// The group does not know the member, or not with this epoch: join again.
    UnknownMember = 61, false, "unknown_member";
    /// The consumer group has members, so this is not possible.
    GroupInUse = 62, false, "group_in_use";
    /// The batch belongs to no open transaction, or its producer has one that the batch is not a part of;
    /// nothing was appended.
    InvalidTransaction = 63, false, "invalid_transaction";
    /// The log does not end at the offset where the batch must be; nothing was appended.
    OtherLogEnd = 64, false, "other_log_end";
    /// An open transaction has a pending offset for the group. Readers wait until it ends, because they would
    /// otherwise read the same records again.
    UnstableOffsets = 65, true, "unstable_offsets";
    /// The client has not authenticated, or its authentication has expired. The connection is closed.
    AuthenticationRequired = 66, false, "authentication_required";
    /// Authentication has failed. The connection is closed.
    AuthenticationFailed = 67, false, "authentication_failed";
    /// The ACLs do not allow the request; nothing was done.
    NotAuthorized = 68, false, "not_authorized";
    /// The worker does not have the record: its lock has expired, or it is settled already.
    LockLost = 69, false, "lock_lost";
    /// The queue has too many delayed records in this partition, or the core too many scheduled ones; nothing
    /// was done.
    TooManyDelayed = 70, false, "too_many_delayed";
}

impl std::fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ErrorCode::Other(number) => write!(f, "error {number}"),
            known => f.write_str(known.name()),
        }
    }
}

/// The body of an `Error` frame.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ErrorReply {
    /// [`ErrorCode::number`].
    pub code: u16,
    /// Whether the same request may succeed later. The flag is for receivers that do not know the code.
    pub retryable: bool,
    /// A human-readable message of at most [`MAX_ERROR_MESSAGE`] bytes.
    pub message: String,
}

impl ErrorReply {
    /// An error with the default `retryable` of its code. A message over the limit is shortened.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> ErrorReply {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(MAX_ERROR_MESSAGE));
        ErrorReply { code: code.number(), retryable: code.is_retryable(), message }
    }

    /// The code.
    pub fn error_code(&self) -> ErrorCode {
        ErrorCode::from_number(self.code)
    }
}
