//! The kinds of errors that a broker returns.

use ringlog_protocol::ErrorCode as WireCode;

macro_rules! codes {
    ($($(#[doc = $doc:literal])* $name:ident;)*) => {
        /// The kind of an error. A number never changes its meaning.
        ///
        /// A program may name all kinds in a `match`, so none is added: those of later brokers are `Other`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum ErrorCode {
            $($(#[doc = $doc])* $name,)*
            /// The number of another kind; see `docs/wire.md`.
            Other(u16),
        }

        impl ErrorCode {
            /// All kinds that have a name here.
            pub const ALL: &[ErrorCode] = &[$(ErrorCode::$name,)*];

            const fn on_wire(self) -> WireCode {
                match self {
                    $(ErrorCode::$name => WireCode::$name,)*
                    ErrorCode::Other(number) => WireCode::from_number(number),
                }
            }

            const fn from_wire(code: WireCode) -> ErrorCode {
                match code {
                    $(WireCode::$name => ErrorCode::$name,)*
                    other => ErrorCode::Other(other.number()),
                }
            }
        }
    };
}

codes! {
    /// No protocol version in common.
    UnsupportedVersion;
    /// Not a frame, or not a valid body. The connection is closed.
    MalformedFrame;
    /// A frame, body or payload is over its limit. The connection is closed.
    FrameTooLarge;
    /// The kind of frame does not exist, or only brokers send it. The connection is closed.
    UnknownKind;
    /// The first frame is not `Hello`, or there is a second `Hello`. The connection is closed.
    NotHandshaken;
    /// There is no such topic, or it was deleted while the partition was open.
    UnknownTopic;
    /// The topic has no such partition.
    UnknownPartition;
    /// A topic with this name exists.
    TopicExists;
    /// The name breaks the rule for topic names.
    InvalidTopicName;
    /// Zero partitions, or more than the limit.
    InvalidPartitionCount;
    /// An unknown configuration key, or a value that does not fit it.
    InvalidConfig;
    /// The cluster cannot be changed like this now.
    InvalidClusterChange;
    /// The handle was never opened on this connection, or was closed.
    UnknownHandle;
    /// The connection has too many open partitions.
    TooManyHandles;
    /// No such subscription on this connection.
    UnknownSubscription;
    /// The connection has too many subscriptions.
    TooManySubscriptions;
    /// The offset is before the partition's start or after its high watermark.
    OffsetOutOfRange;
    /// The CRC of the batch is wrong.
    CorruptBatch;
    /// The header of the batch is invalid (magic, counts, deltas, length, attributes), or its records cannot
    /// be read.
    InvalidBatch;
    /// The batch is over the topic's limit, before or after decompression.
    BatchTooLarge;
    /// The acknowledgement level does not exist, or the topic does not support it.
    UnsupportedAck;
    /// A timestamp is outside of the topic's limits.
    InvalidTimestamp;
    /// Records of the same producer are missing before the batch; nothing was appended.
    OutOfOrderSequence;
    /// The batch is already in the log, but its offset is not remembered.
    DuplicateSequence;
    /// The broker does not know the producer, and the batch is not its first one; nothing was appended.
    UnknownProducer;
    /// The producer has started a later epoch; nothing was appended.
    FencedProducer;
    /// The broker has reached a limit; nothing was done.
    Overloaded;
    /// The disk is full; nothing was done. Reads still work.
    DiskFull;
    /// The storage of the shard has failed. The shard acknowledges nothing until the broker restarts.
    StorageFailed;
    /// The partition is corrupt and refuses records.
    Quarantined;
    /// The broker is shutting down; nothing was done.
    ShuttingDown;
    /// Another node leads the partition; nothing was done. Ask for the metadata again.
    NotLeader;
    /// Fewer replicas are in sync than the topic's `min.insync.replicas`; nothing was appended.
    NotEnoughReplicas;
    /// The node has stopped leading the partition before the batch was committed. The new leader may have it
    /// or not.
    LeadershipLost;
    /// The cluster's metadata has no leader, because a majority of its nodes does not answer; nothing was
    /// done.
    NoQuorum;
    /// The cluster has not decided about the request in time. It may still be carried out.
    Undecided;
    /// A bug in the broker.
    Internal;
    /// There is no such consumer group.
    UnknownGroup;
    /// The group does not know the member, or not with this epoch: join again.
    UnknownMember;
    /// The consumer group has members, so this is not possible.
    GroupInUse;
    /// The batch belongs to no open transaction, or its producer has one that the batch is not a part of;
    /// nothing was appended.
    InvalidTransaction;
    /// The log does not end at the offset where the batch must be; nothing was appended.
    OtherLogEnd;
    /// A transaction that has not ended has an offset that the group may commit. Readers wait for its end,
    /// because they would otherwise read the same records again.
    UnstableOffsets;
}

impl ErrorCode {
    /// The client has not authenticated, or its authentication has expired.
    pub const AUTHENTICATION_REQUIRED: ErrorCode = ErrorCode::from_wire(WireCode::AuthenticationRequired);
    /// The authentication has failed.
    pub const AUTHENTICATION_FAILED: ErrorCode = ErrorCode::from_wire(WireCode::AuthenticationFailed);
    /// The ACLs do not allow the request; nothing was done.
    pub const NOT_AUTHORIZED: ErrorCode = ErrorCode::from_wire(WireCode::NotAuthorized);

    /// The number on the wire.
    pub const fn number(self) -> u16 {
        self.on_wire().number()
    }

    /// The code with this number.
    pub const fn from_number(number: u16) -> ErrorCode {
        ErrorCode::from_wire(WireCode::from_number(number))
    }

    /// Whether the same request may succeed later. For unknown codes this is false; use
    /// [`Refusal::retryable`](crate::Refusal::retryable).
    pub const fn is_retryable(self) -> bool {
        self.on_wire().is_retryable()
    }

    /// The code's name, for logs and metrics.
    pub const fn name(self) -> &'static str {
        self.on_wire().name()
    }
}

impl std::fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.on_wire().fmt(f)
    }
}

impl From<WireCode> for ErrorCode {
    fn from(code: WireCode) -> ErrorCode {
        ErrorCode::from_wire(code)
    }
}

impl From<ErrorCode> for WireCode {
    fn from(code: ErrorCode) -> WireCode {
        code.on_wire()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_gives_the_same_code_as_on_the_wire() {
        for number in 0..100 {
            let (own, wire) = (ErrorCode::from_number(number), WireCode::from_number(number));
            assert_eq!(
                (own.number(), own.is_retryable(), own.name()),
                (number, wire.is_retryable(), wire.name())
            );
            assert_eq!(own.to_string(), wire.to_string());
            assert_eq!((ErrorCode::from(wire), WireCode::from(own)), (own, wire));
        }
    }
}
