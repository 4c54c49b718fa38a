//! The requests that a broker can answer, and their replies.
//!
//! The decoders and encoders of `kafka-protocol` are generic, so each crate that calls them would compile all
//! of them again. The functions here are not generic, so only this crate compiles them. The functions for
//! administrative requests have `#[inline]` instead: their only user is `broker/kafka/`, which a release
//! compiles for size.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

/// The body of a request.
pub trait RequestBody: Sized {
    /// Decodes the body. Its strings and batches are slices of the request.
    ///
    /// # Errors
    /// If a field is invalid.
    fn read(bytes: Bytes, version: i16) -> anyhow::Result<Self>;
}

/// The body of a reply.
pub trait ReplyBody {
    /// Whether the header has tagged fields.
    fn is_header_flexible(&self, version: i16) -> bool;
    /// The length in bytes.
    ///
    /// # Errors
    /// If a field is set that this version does not have, or is too long.
    fn length(&self, version: i16) -> anyhow::Result<usize>;
    /// Encodes the body.
    ///
    /// # Errors
    /// As [`ReplyBody::length`].
    fn write(&self, to: &mut BytesMut, version: i16) -> anyhow::Result<()>;
    /// States for how long the client is over its quota, if this kind and version has a field for it.
    fn set_throttle_ms(&mut self, _version: i16, _pause_ms: i32) {}
}

/// Implements `RequestBody` and `ReplyBody` for pairs of a request and its reply. The inline attribute
/// decides which crate compiles the functions. If a reply has a throttle time, the name of that field follows
/// it.
macro_rules! kinds {
    (#[$inline:meta] $($request:ident => $reply:ident $(. $throttle:ident)?,)*) => {$(
        impl RequestBody for $request {
            #[$inline]
            fn read(mut bytes: Bytes, version: i16) -> anyhow::Result<Self> {
                Decodable::decode(&mut bytes, version)
            }
        }

        impl ReplyBody for $reply {
            fn is_header_flexible(&self, version: i16) -> bool {
                Self::header_version(version) > 0
            }

            #[$inline]
            fn length(&self, version: i16) -> anyhow::Result<usize> {
                self.compute_size(version)
            }

            #[$inline]
            fn write(&self, to: &mut BytesMut, version: i16) -> anyhow::Result<()> {
                self.encode(to, version)
            }

            $(#[$inline]
            fn set_throttle_ms(&mut self, version: i16, pause_ms: i32) {
                self.$throttle = pause_ms;
                // The encoders of some early versions refuse the field.
                if pause_ms > 0 && self.length(version).is_err() {
                    self.$throttle = 0;
                }
            })?
        }
    )*};
}

// The requests that producers and consumers wait for.
kinds! {
    #[inline(never)]
    AddOffsetsToTxnRequest => AddOffsetsToTxnResponse.throttle_time_ms,
    AddPartitionsToTxnRequest => AddPartitionsToTxnResponse.throttle_time_ms,
    ApiVersionsRequest => ApiVersionsResponse.throttle_time_ms,
    ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse.throttle_time_ms,
    EndTxnRequest => EndTxnResponse.throttle_time_ms,
    FetchRequest => FetchResponse.throttle_time_ms,
    FindCoordinatorRequest => FindCoordinatorResponse.throttle_time_ms,
    HeartbeatRequest => HeartbeatResponse.throttle_time_ms,
    InitProducerIdRequest => InitProducerIdResponse.throttle_time_ms,
    JoinGroupRequest => JoinGroupResponse.throttle_time_ms,
    LeaveGroupRequest => LeaveGroupResponse.throttle_time_ms,
    ListOffsetsRequest => ListOffsetsResponse.throttle_time_ms,
    MetadataRequest => MetadataResponse.throttle_time_ms,
    OffsetCommitRequest => OffsetCommitResponse.throttle_time_ms,
    OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse.throttle_time_ms,
    ProduceRequest => ProduceResponse.throttle_time_ms,
    SaslAuthenticateRequest => SaslAuthenticateResponse,
    SaslHandshakeRequest => SaslHandshakeResponse,
    ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse.throttle_time_ms,
    SyncGroupRequest => SyncGroupResponse.throttle_time_ms,
    TxnOffsetCommitRequest => TxnOffsetCommitResponse.throttle_time_ms,
}

// The administrative requests.
kinds! {
    #[inline]
    AlterClientQuotasRequest => AlterClientQuotasResponse.throttle_time_ms,
    AlterConfigsRequest => AlterConfigsResponse.throttle_time_ms,
    AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse.throttle_time_ms,
    AlterShareGroupOffsetsRequest => AlterShareGroupOffsetsResponse.throttle_time_ms,
    AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse.throttle_time_ms,
    ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse.throttle_time_ms,
    CreateAclsRequest => CreateAclsResponse.throttle_time_ms,
    CreatePartitionsRequest => CreatePartitionsResponse.throttle_time_ms,
    CreateTopicsRequest => CreateTopicsResponse.throttle_time_ms,
    DeleteAclsRequest => DeleteAclsResponse.throttle_time_ms,
    DeleteGroupsRequest => DeleteGroupsResponse.throttle_time_ms,
    DeleteRecordsRequest => DeleteRecordsResponse.throttle_time_ms,
    DeleteShareGroupOffsetsRequest => DeleteShareGroupOffsetsResponse.throttle_time_ms,
    DeleteTopicsRequest => DeleteTopicsResponse.throttle_time_ms,
    DescribeAclsRequest => DescribeAclsResponse.throttle_time_ms,
    DescribeClientQuotasRequest => DescribeClientQuotasResponse.throttle_time_ms,
    DescribeClusterRequest => DescribeClusterResponse.throttle_time_ms,
    DescribeConfigsRequest => DescribeConfigsResponse.throttle_time_ms,
    DescribeGroupsRequest => DescribeGroupsResponse.throttle_time_ms,
    DescribeLogDirsRequest => DescribeLogDirsResponse.throttle_time_ms,
    DescribeProducersRequest => DescribeProducersResponse.throttle_time_ms,
    DescribeQuorumRequest => DescribeQuorumResponse,
    DescribeShareGroupOffsetsRequest => DescribeShareGroupOffsetsResponse.throttle_time_ms,
    DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse.throttle_time_ms,
    DescribeTransactionsRequest => DescribeTransactionsResponse.throttle_time_ms,
    DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse.throttle_time_ms,
    ElectLeadersRequest => ElectLeadersResponse.throttle_time_ms,
    IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse.throttle_time_ms,
    ListGroupsRequest => ListGroupsResponse.throttle_time_ms,
    ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse.throttle_time_ms,
    ListTransactionsRequest => ListTransactionsResponse.throttle_time_ms,
    OffsetDeleteRequest => OffsetDeleteResponse.throttle_time_ms,
    OffsetFetchRequest => OffsetFetchResponse.throttle_time_ms,
    ShareGroupDescribeRequest => ShareGroupDescribeResponse.throttle_time_ms,
    UnregisterBrokerRequest => UnregisterBrokerResponse.throttle_time_ms,
    WriteTxnMarkersRequest => WriteTxnMarkersResponse,
}
