//! The bytes that Kafka's own classes have written, and the list of request kinds.

use bytes::Bytes;

/// Each line has the kind of bytes, the name of the message, its version, and the bytes.
const GOLDEN: &str = include_str!("../../golden.txt");

/// The lines of one kind.
pub fn golden(kind: &str) -> impl Iterator<Item = (&'static str, i16, Vec<Bytes>)> {
    let lines = GOLDEN.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    lines.filter(move |words| words[0] == kind).map(|words| {
        let bytes = words[3..].iter().map(|hex| from_hex(hex)).collect();
        (words[1], words[2].parse().expect("a version"), bytes)
    })
}

/// Whether the broker uses the library for a message, and not the module `share`.
pub fn is_of_library((name, version, _): &(&str, i16, Vec<Bytes>)) -> bool {
    !matches!((*name, version), ("ShareFetch" | "ShareAcknowledge", _) | ("DescribeShareGroupOffsets", 1))
}

fn from_hex(hex: &str) -> Bytes {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// Calls a macro with all kinds: their names, their requests, and their replies.
macro_rules! with_kinds {
    ($then:ident) => {
        $then! {
            AddOffsetsToTxn: AddOffsetsToTxnRequest, AddOffsetsToTxnResponse;
            AddPartitionsToTxn: AddPartitionsToTxnRequest, AddPartitionsToTxnResponse;
            AlterClientQuotas: AlterClientQuotasRequest, AlterClientQuotasResponse;
            AlterConfigs: AlterConfigsRequest, AlterConfigsResponse;
            AlterPartitionReassignments: AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse;
            AlterShareGroupOffsets: AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse;
            AlterUserScramCredentials: AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse;
            ApiVersions: ApiVersionsRequest, ApiVersionsResponse;
            ConsumerGroupDescribe: ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse;
            ConsumerGroupHeartbeat: ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse;
            CreateAcls: CreateAclsRequest, CreateAclsResponse;
            CreatePartitions: CreatePartitionsRequest, CreatePartitionsResponse;
            CreateTopics: CreateTopicsRequest, CreateTopicsResponse;
            DeleteAcls: DeleteAclsRequest, DeleteAclsResponse;
            DeleteGroups: DeleteGroupsRequest, DeleteGroupsResponse;
            DeleteRecords: DeleteRecordsRequest, DeleteRecordsResponse;
            DeleteShareGroupOffsets: DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse;
            DeleteTopics: DeleteTopicsRequest, DeleteTopicsResponse;
            DescribeAcls: DescribeAclsRequest, DescribeAclsResponse;
            DescribeClientQuotas: DescribeClientQuotasRequest, DescribeClientQuotasResponse;
            DescribeCluster: DescribeClusterRequest, DescribeClusterResponse;
            DescribeConfigs: DescribeConfigsRequest, DescribeConfigsResponse;
            DescribeGroups: DescribeGroupsRequest, DescribeGroupsResponse;
            DescribeLogDirs: DescribeLogDirsRequest, DescribeLogDirsResponse;
            DescribeProducers: DescribeProducersRequest, DescribeProducersResponse;
            DescribeQuorum: DescribeQuorumRequest, DescribeQuorumResponse;
            DescribeShareGroupOffsets: DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse;
            DescribeTopicPartitions: DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse;
            DescribeTransactions: DescribeTransactionsRequest, DescribeTransactionsResponse;
            DescribeUserScramCredentials: DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse;
            ElectLeaders: ElectLeadersRequest, ElectLeadersResponse;
            EndTxn: EndTxnRequest, EndTxnResponse;
            Fetch: FetchRequest, FetchResponse;
            FindCoordinator: FindCoordinatorRequest, FindCoordinatorResponse;
            Heartbeat: HeartbeatRequest, HeartbeatResponse;
            IncrementalAlterConfigs: IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse;
            InitProducerId: InitProducerIdRequest, InitProducerIdResponse;
            JoinGroup: JoinGroupRequest, JoinGroupResponse;
            LeaveGroup: LeaveGroupRequest, LeaveGroupResponse;
            ListGroups: ListGroupsRequest, ListGroupsResponse;
            ListOffsets: ListOffsetsRequest, ListOffsetsResponse;
            ListPartitionReassignments: ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse;
            ListTransactions: ListTransactionsRequest, ListTransactionsResponse;
            Metadata: MetadataRequest, MetadataResponse;
            OffsetCommit: OffsetCommitRequest, OffsetCommitResponse;
            OffsetDelete: OffsetDeleteRequest, OffsetDeleteResponse;
            OffsetFetch: OffsetFetchRequest, OffsetFetchResponse;
            OffsetForLeaderEpoch: OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse;
            Produce: ProduceRequest, ProduceResponse;
            SaslAuthenticate: SaslAuthenticateRequest, SaslAuthenticateResponse;
            SaslHandshake: SaslHandshakeRequest, SaslHandshakeResponse;
            ShareGroupDescribe: ShareGroupDescribeRequest, ShareGroupDescribeResponse;
            ShareGroupHeartbeat: ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse;
            SyncGroup: SyncGroupRequest, SyncGroupResponse;
            TxnOffsetCommit: TxnOffsetCommitRequest, TxnOffsetCommitResponse;
            UnregisterBroker: UnregisterBrokerRequest, UnregisterBrokerResponse;
            WriteTxnMarkers: WriteTxnMarkersRequest, WriteTxnMarkersResponse;
        }
    };
}

pub(crate) use with_kinds;
