//! The events of a session.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::messages::{
    AccessReply, Authenticated, ChangeClusterReply, CreateTopicReply, DescribeClusterReply,
    DescribeHealthReply, DescribeReplicasReply, Fetched, GroupReply, Jobs, ListOffsetsReply, MetadataReply,
    MirrorReply, Opened, OpenedNear, OperateReply, Produced, QueueReply, RemoteReply, ReplicaState, Resumed,
    Settled, Subscribed, TopicMetadata, TransactionReply, UpgradeReply, Validated, Welcome, Working,
};
use ringlog_protocol::{Frame, FrameError, Kind};
use thiserror::Error;

use crate::error::Refusal;

/// Something that happened on the connection.
#[derive(Debug, PartialEq)]
pub(crate) enum Event<T> {
    /// The handshake is done.
    Welcome(Welcome),
    /// A request was answered.
    Reply { token: T, reply: Reply },
    /// A request was refused.
    Refused { token: T, refusal: Refusal },
    /// The broker pushed batches.
    Delivery { subscription: u32, high_watermark: i64, payload: Bytes },
    /// The broker pushed records to a worker.
    Jobs { worker: u32, jobs: Jobs, payload: Bytes },
    /// The broker ended a subscription.
    SubscriptionEnded { subscription: u32, refusal: Refusal },
    /// The broker delays the requests for this much longer, because of a quota.
    Paused(Duration),
    /// An error for a request without a reply, such as a batch sent without an ack.
    Complaint(Refusal),
}

/// The reply to a request.
#[derive(Debug, PartialEq)]
pub(crate) enum Reply {
    Metadata(MetadataReply),
    Created(TopicMetadata),
    Validated(Validated),
    Opened {
        handle: u32,
        opened: Opened,
    },
    OpenedNear {
        handle: u32,
        near: Box<OpenedNear>,
    },
    Produced(Produced),
    Fetched {
        fetched: Fetched,
        batches: Bytes,
    },
    Subscribed(Subscribed),
    Offsets(ListOffsetsReply),
    Cluster(DescribeClusterReply),
    ClusterChanged(ChangeClusterReply),
    Replicas(Vec<ReplicaState>),
    Health(DescribeHealthReply),
    /// Boxed, so that all other replies stay small.
    Operation(Box<OperateReply>),
    Mirrors(MirrorReply),
    Remote(Box<RemoteReply>),
    Upgrade(UpgradeReply),
    Group(GroupReply),
    Transaction(TransactionReply),
    Resumed(Resumed),
    Access(AccessReply),
    Authenticated(Authenticated),
    Working(Working),
    Settled(Settled),
    Queue(QueueReply),
    /// A reply without content.
    Done,
}

impl Reply {
    /// Decodes a reply frame.
    #[inline]
    pub fn read(frame: &Frame<'_>) -> Result<Self, SessionError> {
        Ok(match frame.header.kind {
            Kind::Produced => Self::Produced(frame.message()?),
            Kind::Fetched => {
                Self::Fetched { fetched: frame.message()?, batches: Bytes::copy_from_slice(frame.payload) }
            }
            _ => return Self::read_rare(frame),
        })
    }

    /// Decodes a reply that no record waits for. It is a separate function, because this code would make an
    /// acknowledgement slower.
    #[inline(never)]
    fn read_rare(frame: &Frame<'_>) -> Result<Self, SessionError> {
        Ok(match frame.header.kind {
            Kind::MetadataReply => Self::Metadata(frame.message()?),
            Kind::CreateTopicReply => Self::Created(frame.message::<CreateTopicReply>()?.topic),
            Kind::AlterTopicReply if !frame.body.is_empty() => Self::Validated(frame.message()?),
            Kind::Opened => Self::Opened { handle: frame.header.handle, opened: frame.message()? },
            Kind::OpenedNear => {
                Self::OpenedNear { handle: frame.header.handle, near: Box::new(frame.message()?) }
            }
            Kind::MirrorReply => Self::Mirrors(frame.message()?),
            Kind::RemoteReply => Self::Remote(Box::new(frame.message()?)),
            Kind::Subscribed => Self::Subscribed(frame.message()?),
            Kind::ListOffsetsReply => Self::Offsets(frame.message()?),
            Kind::DescribeClusterReply => Self::Cluster(frame.message()?),
            Kind::ChangeClusterReply => Self::ClusterChanged(frame.message()?),
            Kind::DescribeReplicasReply => Self::Replicas(frame.message::<DescribeReplicasReply>()?.replicas),
            Kind::DescribeHealthReply => Self::Health(frame.message()?),
            Kind::OperateReply => Self::Operation(Box::new(frame.message()?)),
            Kind::UpgradeReply => Self::Upgrade(frame.message()?),
            Kind::GroupReply => Self::Group(frame.message()?),
            Kind::TransactionReply => Self::Transaction(frame.message()?),
            Kind::Resumed => Self::Resumed(frame.message()?),
            Kind::Authenticated => Self::Authenticated(frame.message()?),
            Kind::AccessReply => Self::Access(frame.message()?),
            Kind::Working => Self::Working(frame.message()?),
            Kind::Settled => Self::Settled(frame.message()?),
            Kind::QueueReply => Self::Queue(frame.message()?),
            _ => Self::Done,
        })
    }
}

/// A request that had no reply when the connection ended.
#[derive(Debug, PartialEq)]
pub(crate) struct Lost<T> {
    pub token: T,
    /// Whether the request may have reached the broker.
    pub sent: bool,
}

/// Why a session ended.
#[derive(Clone, Debug, PartialEq, Error)]
pub(crate) enum SessionError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("{what}")]
    Unexpected { what: Arc<str> },
    #[error("the broker pushed more to subscription {subscription} than its credit")]
    CreditExceeded { subscription: u32 },
    #[error("the broker did not reply in time ({expected:?} expected)")]
    TimedOut { expected: Kind },
    #[error(transparent)]
    Refused(Refusal),
}

impl SessionError {
    /// Whether the cause can only be a broker that breaks the protocol, and not the network.
    pub fn is_protocol_violation(&self) -> bool {
        match self {
            Self::Frame(_) | Self::Unexpected { .. } | Self::CreditExceeded { .. } => true,
            Self::TimedOut { .. } | Self::Refused(_) => false,
        }
    }
}
