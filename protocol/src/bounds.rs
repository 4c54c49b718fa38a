//! The size limits of each kind of frame.

use crate::body::fixed_body_bytes;
use crate::kind::Kind;
use crate::limits::{
    HEADER_BYTES, MAX_BATCH_BYTES, MAX_BODY_BYTES, MAX_CREATE_BODY_BYTES, MAX_ERROR_BODY_BYTES,
    MAX_FRAME_BYTES, MAX_HANDSHAKE_BYTES, MAX_LOGIN_BYTES, MAX_LONG_BODY_BYTES, MAX_TOPIC_BODY_BYTES,
};
use crate::messages::{
    ChangeClusterReply, Credit, Delivery, DescribeReplicas, Fetch, Fetched, ListOffsets, ListOffsetsReply,
    Opened, OpenedNear, Produced, Resumed, Subscribe, Subscribed, TransactionReply, Unsubscribe, Upgrade,
    Want, Working,
};

impl Kind {
    /// The largest body of this kind, in bytes, with padding.
    #[inline]
    pub const fn max_body_bytes(self) -> usize {
        match self {
            Kind::Hello | Kind::Welcome => MAX_HANDSHAKE_BYTES - HEADER_BYTES,
            Kind::Metadata => MAX_BODY_BYTES,
            Kind::MetadataReply
            | Kind::CreateTopicReply
            | Kind::DescribeClusterReply
            | Kind::DescribeReplicasReply
            | Kind::DescribeHealthReply
            | Kind::OperateReply
            | Kind::MirrorReply
            | Kind::RemoteReply
            | Kind::UpgradeReply
            | Kind::AccessReply
            | Kind::GroupReply
            | Kind::QueueReply => MAX_LONG_BODY_BYTES,
            Kind::CreateTopic
            | Kind::AlterTopic
            | Kind::Work
            | Kind::Queue
            | Kind::Operate
            | Kind::Mirror
            | Kind::Remote => MAX_CREATE_BODY_BYTES,
            Kind::Authenticate | Kind::Authenticated => MAX_LOGIN_BYTES,
            Kind::Group | Kind::Access | Kind::Settle | Kind::Settled | Kind::Jobs => MAX_BODY_BYTES,
            Kind::DeleteTopic
            | Kind::AlterTopicReply
            | Kind::Open
            | Kind::OpenNear
            | Kind::DescribeCluster
            | Kind::ChangeCluster
            | Kind::Transaction
            | Kind::Join
            | Kind::Resume => MAX_TOPIC_BODY_BYTES,
            Kind::Error => MAX_ERROR_BODY_BYTES,
            Kind::Upgrade => fixed_body_bytes::<Upgrade>(),
            Kind::Opened => fixed_body_bytes::<Opened>(),
            Kind::OpenedNear => fixed_body_bytes::<OpenedNear>(),
            Kind::Produced => fixed_body_bytes::<Produced>(),
            Kind::Fetch => fixed_body_bytes::<Fetch>(),
            Kind::Fetched => fixed_body_bytes::<Fetched>(),
            Kind::Subscribe => fixed_body_bytes::<Subscribe>(),
            Kind::Subscribed => fixed_body_bytes::<Subscribed>(),
            Kind::Delivery => fixed_body_bytes::<Delivery>(),
            Kind::Credit => fixed_body_bytes::<Credit>(),
            Kind::Unsubscribe => fixed_body_bytes::<Unsubscribe>(),
            Kind::ListOffsets => fixed_body_bytes::<ListOffsets>(),
            Kind::ChangeClusterReply => fixed_body_bytes::<ChangeClusterReply>(),
            Kind::DescribeReplicas => fixed_body_bytes::<DescribeReplicas>(),
            Kind::ListOffsetsReply => fixed_body_bytes::<ListOffsetsReply>(),
            Kind::TransactionReply => fixed_body_bytes::<TransactionReply>(),
            Kind::Working => fixed_body_bytes::<Working>(),
            Kind::Want => fixed_body_bytes::<Want>(),
            Kind::Resumed => fixed_body_bytes::<Resumed>(),
            Kind::Ping
            | Kind::PingReply
            | Kind::DescribeHealth
            | Kind::Close
            | Kind::CloseReply
            | Kind::DeleteTopicReply
            | Kind::UnsubscribeReply
            | Kind::JoinReply
            | Kind::Produce => 0,
        }
    }

    /// The largest payload of this kind, in bytes. Zero for kinds without batches.
    #[inline]
    pub const fn max_payload_bytes(self) -> usize {
        match self {
            Kind::Produce => MAX_BATCH_BYTES,
            Kind::Fetched | Kind::Delivery | Kind::Jobs => {
                MAX_FRAME_BYTES - HEADER_BYTES - self.max_body_bytes()
            }
            _ => 0,
        }
    }
}
