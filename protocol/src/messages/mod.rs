//! The bodies of requests and replies. `docs/wire.md` lists who sends each of them, and what it means.
//!
//! Fields are encoded in the order of their declaration, so that order is part of the protocol. `Hello` and
//! `Welcome` are the same in all protocol versions. The other messages may change with the version in
//! `Welcome`.

mod cluster;
mod groups;
mod handshake;
mod health;
mod mirrors;
mod operation;
mod partition;
mod queues;
mod remote;
mod security;
mod subscription;
mod topics;
mod transactions;
mod upgrade;

pub use cluster::{
    ArchivedChangeCluster, ArchivedChangeClusterReply, ArchivedClusterNode, ArchivedDescribeCluster,
    ArchivedDescribeClusterReply, ArchivedDescribeReplicas, ArchivedDescribeReplicasReply,
    ArchivedPartitionReplicas, ArchivedReplicaState, ChangeCluster, ChangeClusterReply, ClusterNode,
    DescribeCluster, DescribeClusterReply, DescribeReplicas, DescribeReplicasReply, PartitionReplicas,
    ReplicaState,
};
pub use groups::{
    ArchivedGroupAction, ArchivedGroupMember, ArchivedGroupOffset, ArchivedGroupPartition,
    ArchivedGroupReply, ArchivedGroupRequest, ArchivedMemberRequest, GroupAction, GroupMember, GroupOffset,
    GroupPartition, GroupReply, GroupRequest, MemberRequest,
};
pub use handshake::{ArchivedHello, ArchivedWelcome, HELLO_MAGIC, Hello, Welcome};
pub use health::{ArchivedDescribeHealthReply, ArchivedNodeSymptom, DescribeHealthReply, NodeSymptom};
pub use mirrors::{
    ArchivedMirrorAction, ArchivedMirrorReply, ArchivedMirrorRequest, ArchivedMirrorSpec,
    ArchivedMirrorStage, ArchivedMirrorState, ArchivedMirroredPartition, ArchivedMirroredTopic, MirrorAction,
    MirrorReply, MirrorRequest, MirrorSpec, MirrorStage, MirrorState, MirroredPartition, MirroredTopic,
};
pub use operation::{
    ArchivedOperate, ArchivedOperateReply, ArchivedPartitionMove, Operate, OperateReply, PartitionMove,
};
pub use partition::{
    ArchivedFetch, ArchivedFetched, ArchivedListOffsets, ArchivedListOffsetsReply, ArchivedOpen,
    ArchivedOpenNear, ArchivedOpened, ArchivedOpenedNear, ArchivedPosition, ArchivedProduced, Fetch, Fetched,
    FirstOpened, ListOffsets, ListOffsetsReply, Open, OpenNear, Opened, OpenedNear, Position, Produced,
};
pub use queues::{
    JobOutcome, JobRange, Jobs, QueueAction, QueuePartition, QueueReply, QueueRequest, SCHEDULE_LOG, Settle,
    Settled, Want, Work, Working,
};
pub use remote::{
    ArchivedRemoteCheck, ArchivedRemoteReply, ArchivedRemoteRequest, ArchivedRemoteSpec,
    ArchivedRemoteStatus, ArchivedRemoteTopic, ArchivedRestorePoint, ArchivedRestoreProgress,
    ArchivedRestoreSpec, ArchivedStoreAddress, RemoteCheck, RemoteReply, RemoteRequest, RemoteSpec,
    RemoteStatus, RemoteTopic, RestorePoint, RestoreProgress, RestoreSpec, StoreAddress,
};
pub use security::{AccessReply, AccessRequest, Authenticate, Authenticated};
pub use subscription::{
    ArchivedCredit, ArchivedDelivery, ArchivedSubscribe, ArchivedSubscribed, ArchivedUnsubscribe, Credit,
    Delivery, Subscribe, Subscribed, Unsubscribe,
};
pub use topics::{
    AlterTopic, ArchivedAlterTopic, ArchivedCreateTopic, ArchivedCreateTopicReply, ArchivedDeleteTopic,
    ArchivedMetadataReply, ArchivedMetadataRequest, ArchivedNodeMetadata, ArchivedPartitionMetadata,
    ArchivedTopicMetadata, ArchivedValidated, CreateTopic, CreateTopicReply, DeleteTopic, MetadataReply,
    MetadataRequest, NodeMetadata, PartitionMetadata, TopicMetadata, Validated,
};
pub use transactions::{
    ArchivedJoin, ArchivedResume, ArchivedResumed, ArchivedTransactionAction, ArchivedTransactionReply,
    ArchivedTransactionRequest, Join, Resume, Resumed, TransactionAction, TransactionReply,
    TransactionRequest,
};
pub use upgrade::{
    ArchivedNodeUpgrade, ArchivedUpgrade, ArchivedUpgradeAction, ArchivedUpgradeReply, NodeUpgrade, Upgrade,
    UpgradeAction, UpgradeReply,
};

use crate::body::{Body, FixedBody};
pub use crate::errors::{ArchivedErrorReply, ErrorReply};
use crate::kind::Kind;

macro_rules! bodies {
    ($($body:ty: $($kind:ident)+;)*) => {
        $(impl Body for $body {
            const KINDS: &'static [Kind] = &[$(Kind::$kind),+];
            const NAME: &'static str = stringify!($body);
        })*
    };
}

macro_rules! fixed_bodies {
    ($($body:ty: $($kind:ident)+;)*) => {
        bodies! { $($body: $($kind)+;)* }
        $(impl FixedBody for $body {})*
    };
}

bodies! {
    Hello: Hello;
    Welcome: Welcome;
    MetadataRequest: Metadata;
    MetadataReply: MetadataReply;
    CreateTopic: CreateTopic;
    CreateTopicReply: CreateTopicReply;
    AlterTopic: AlterTopic;
    Validated: AlterTopicReply;
    DeleteTopic: DeleteTopic;
    ChangeCluster: ChangeCluster;
    DescribeCluster: DescribeCluster;
    DescribeClusterReply: DescribeClusterReply;
    DescribeReplicasReply: DescribeReplicasReply;
    GroupRequest: Group;
    MemberRequest: Group;
    GroupReply: GroupReply;
    TransactionRequest: Transaction;
    Open: Open;
    Join: Join;
    Resume: Resume;
    DescribeHealthReply: DescribeHealthReply;
    UpgradeReply: UpgradeReply;
    Authenticate: Authenticate;
    Authenticated: Authenticated;
    AccessRequest: Access;
    AccessReply: AccessReply;
    Work: Work;
    Jobs: Jobs;
    Settle: Settle;
    Settled: Settled;
    QueueRequest: Queue;
    QueueReply: QueueReply;
    Operate: Operate;
    OperateReply: OperateReply;
    OpenNear: OpenNear;
    MirrorRequest: Mirror;
    MirrorReply: MirrorReply;
    RemoteRequest: Remote;
    RemoteReply: RemoteReply;
    ErrorReply: Error;
}

fixed_bodies! {
    (): Ping PingReply DescribeHealth Close CloseReply DeleteTopicReply AlterTopicReply UnsubscribeReply JoinReply Produce;
    ChangeClusterReply: ChangeClusterReply;
    DescribeReplicas: DescribeReplicas;
    Upgrade: Upgrade;
    Opened: Opened;
    FirstOpened: Opened;
    OpenedNear: OpenedNear;
    Produced: Produced;
    Fetch: Fetch;
    Fetched: Fetched;
    Subscribe: Subscribe;
    Subscribed: Subscribed;
    Delivery: Delivery;
    Credit: Credit;
    Unsubscribe: Unsubscribe;
    ListOffsets: ListOffsets;
    ListOffsetsReply: ListOffsetsReply;
    TransactionReply: TransactionReply;
    Resumed: Resumed;
    Working: Working;
    Want: Want;
}
