//! The requests that a broker can answer, and their replies.
//!
//! The decoders and encoders of `kafka-protocol` are generic, so each crate that calls them would compile all
//! of them again. The functions here are not, so only this crate does.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

/// The body of a request.
pub trait RequestBody: Sized {
    /// Decodes it. Its strings and batches are slices of the request.
    ///
    /// # Errors
    /// If a field is invalid.
    fn read(bytes: Bytes, version: i16) -> anyhow::Result<Self>;
}

/// The body of a reply.
pub trait ReplyBody {
    /// Whether the header has tagged fields.
    fn is_header_flexible(version: i16) -> bool;
    /// The length in bytes.
    ///
    /// # Errors
    /// If a field is set that this version does not have, or is too long.
    fn length(&self, version: i16) -> anyhow::Result<usize>;
    /// Encodes it.
    ///
    /// # Errors
    /// As [`ReplyBody::length`].
    fn write(&self, to: &mut BytesMut, version: i16) -> anyhow::Result<()>;
}

macro_rules! kinds {
    ($($request:ident => $reply:ident,)*) => {$(
        impl RequestBody for $request {
            fn read(mut bytes: Bytes, version: i16) -> anyhow::Result<Self> {
                Decodable::decode(&mut bytes, version)
            }
        }

        impl ReplyBody for $reply {
            fn is_header_flexible(version: i16) -> bool {
                Self::header_version(version) > 0
            }

            fn length(&self, version: i16) -> anyhow::Result<usize> {
                self.compute_size(version)
            }

            fn write(&self, to: &mut BytesMut, version: i16) -> anyhow::Result<()> {
                self.encode(to, version)
            }
        }
    )*};
}

kinds! {
    AddOffsetsToTxnRequest => AddOffsetsToTxnResponse,
    AddPartitionsToTxnRequest => AddPartitionsToTxnResponse,
    AlterClientQuotasRequest => AlterClientQuotasResponse,
    AlterConfigsRequest => AlterConfigsResponse,
    AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse,
    AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse,
    ApiVersionsRequest => ApiVersionsResponse,
    ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse,
    ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse,
    CreateAclsRequest => CreateAclsResponse,
    CreatePartitionsRequest => CreatePartitionsResponse,
    CreateTopicsRequest => CreateTopicsResponse,
    DeleteAclsRequest => DeleteAclsResponse,
    DeleteGroupsRequest => DeleteGroupsResponse,
    DeleteRecordsRequest => DeleteRecordsResponse,
    DeleteTopicsRequest => DeleteTopicsResponse,
    DescribeAclsRequest => DescribeAclsResponse,
    DescribeClientQuotasRequest => DescribeClientQuotasResponse,
    DescribeClusterRequest => DescribeClusterResponse,
    DescribeConfigsRequest => DescribeConfigsResponse,
    DescribeGroupsRequest => DescribeGroupsResponse,
    DescribeLogDirsRequest => DescribeLogDirsResponse,
    DescribeProducersRequest => DescribeProducersResponse,
    DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse,
    DescribeTransactionsRequest => DescribeTransactionsResponse,
    DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse,
    ElectLeadersRequest => ElectLeadersResponse,
    EndTxnRequest => EndTxnResponse,
    FetchRequest => FetchResponse,
    FindCoordinatorRequest => FindCoordinatorResponse,
    HeartbeatRequest => HeartbeatResponse,
    IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse,
    InitProducerIdRequest => InitProducerIdResponse,
    JoinGroupRequest => JoinGroupResponse,
    LeaveGroupRequest => LeaveGroupResponse,
    ListGroupsRequest => ListGroupsResponse,
    ListOffsetsRequest => ListOffsetsResponse,
    ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse,
    ListTransactionsRequest => ListTransactionsResponse,
    MetadataRequest => MetadataResponse,
    OffsetCommitRequest => OffsetCommitResponse,
    OffsetDeleteRequest => OffsetDeleteResponse,
    OffsetFetchRequest => OffsetFetchResponse,
    OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse,
    ProduceRequest => ProduceResponse,
    SaslAuthenticateRequest => SaslAuthenticateResponse,
    SaslHandshakeRequest => SaslHandshakeResponse,
    SyncGroupRequest => SyncGroupResponse,
    TxnOffsetCommitRequest => TxnOffsetCommitResponse,
    WriteTxnMarkersRequest => WriteTxnMarkersResponse,
}
