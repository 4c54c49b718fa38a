//! The fields of Kafka's requests. `scripts/generate/kafka-shapes` makes this file from the schemas of Kafka.

/// All requests: the number of the kind, the first and the last version, and the fields.
pub const SHAPES: &[(i16, i16, i16, &str)] = &[
    // Produce
    (0, 3, 8, "s24[s[4b]]"),
    (0, 9, 12, "S24{S{4Bt}t}t"),
    (0, 13, 13, "S24{u{4Bt}t}t"),
    // Fetch
    (1, 4, 4, "44441[s[484]]"),
    (1, 5, 6, "44441[s[4884]]"),
    (1, 7, 8, "4444144[s[4884]][s[4]]"),
    (1, 9, 10, "4444144[s[44884]][s[4]]"),
    (1, 11, 11, "4444144[s[44884]][s[4]]s"),
    (1, 12, 12, "4444144{S{448484t}t}{S{4}t}St<0S;>"),
    (1, 13, 14, "4444144{u{448484t}t}{u{4}t}St<0S;>"),
    (1, 15, 16, "444144{u{448484t}t}{u{4}t}St<0S;148t;>"),
    (1, 17, 17, "444144{u{448484t<0u;>}t}{u{4}t}St<0S;148t;>"),
    (1, 18, 18, "444144{u{448484t<0u;18;>}t}{u{4}t}St<0S;148t;>"),
    // ListOffsets
    (2, 1, 1, "4[s[48]]"),
    (2, 2, 3, "41[s[48]]"),
    (2, 4, 5, "41[s[448]]"),
    (2, 6, 9, "41{S{448t}t}t"),
    (2, 10, 11, "41{S{448t}t}4t"),
    // Metadata
    (3, 0, 3, "[s]"),
    (3, 4, 7, "[s]1"),
    (3, 8, 8, "[s]111"),
    (3, 9, 9, "{St}111t"),
    (3, 10, 10, "{uSt}111t"),
    (3, 11, 13, "{uSt}11t"),
    // OffsetCommit
    (8, 2, 4, "s4s8[s[48s]]"),
    (8, 5, 5, "s4s[s[48s]]"),
    (8, 6, 6, "s4s[s[484s]]"),
    (8, 7, 7, "s4ss[s[484s]]"),
    (8, 8, 9, "S4SS{S{484St}t}t"),
    (8, 10, 10, "S4SS{u{484St}t}t"),
    // OffsetFetch
    (9, 1, 5, "s[s[4]]"),
    (9, 6, 6, "S{S{4}t}t"),
    (9, 7, 7, "S{S{4}t}1t"),
    (9, 8, 8, "{S{S{4}t}t}1t"),
    (9, 9, 9, "{SS4{S{4}t}t}1t"),
    (9, 10, 10, "{SS4{u{4}t}t}1t"),
    // FindCoordinator
    (10, 0, 0, "s"),
    (10, 1, 2, "s1"),
    (10, 3, 3, "S1t"),
    (10, 4, 6, "1{S}t"),
    // JoinGroup
    (11, 0, 0, "s4ss[sb]"),
    (11, 1, 4, "s44ss[sb]"),
    (11, 5, 5, "s44sss[sb]"),
    (11, 6, 7, "S44SSS{SBt}t"),
    (11, 8, 9, "S44SSS{SBt}St"),
    // Heartbeat
    (12, 0, 2, "s4s"),
    (12, 3, 3, "s4ss"),
    (12, 4, 4, "S4SSt"),
    // LeaveGroup
    (13, 0, 2, "ss"),
    (13, 3, 3, "s[ss]"),
    (13, 4, 4, "S{SSt}t"),
    (13, 5, 5, "S{SSSt}t"),
    // SyncGroup
    (14, 0, 2, "s4s[sb]"),
    (14, 3, 3, "s4ss[sb]"),
    (14, 4, 4, "S4SS{SBt}t"),
    (14, 5, 5, "S4SSSS{SBt}t"),
    // DescribeGroups
    (15, 0, 2, "[s]"),
    (15, 3, 4, "[s]1"),
    (15, 5, 6, "{S}1t"),
    // ListGroups
    (16, 0, 2, ""),
    (16, 3, 3, "t"),
    (16, 4, 4, "{S}t"),
    (16, 5, 5, "{S}{S}t"),
    // SaslHandshake
    (17, 0, 1, "s"),
    // ApiVersions
    (18, 0, 2, ""),
    (18, 3, 4, "SSt"),
    // CreateTopics
    (19, 2, 4, "[s42[4[4]][ss]]41"),
    (19, 5, 7, "{S42{4{4}t}{SSt}t}41t"),
    // DeleteTopics
    (20, 1, 3, "[s]4"),
    (20, 4, 5, "{S}4t"),
    (20, 6, 6, "{Sut}4t"),
    // DeleteRecords
    (21, 0, 1, "[s[48]]4"),
    (21, 2, 2, "{S{48t}t}4t"),
    // InitProducerId
    (22, 0, 1, "s4"),
    (22, 2, 2, "S4t"),
    (22, 3, 5, "S482t"),
    (22, 6, 6, "S48211t"),
    // OffsetForLeaderEpoch
    (23, 2, 2, "[s[444]]"),
    (23, 3, 3, "4[s[444]]"),
    (23, 4, 4, "4{S{444t}t}t"),
    // AddPartitionsToTxn
    (24, 0, 2, "s82[s[4]]"),
    (24, 3, 3, "S82{S{4}t}t"),
    (24, 4, 5, "{S821{S{4}t}t}t"),
    // AddOffsetsToTxn
    (25, 0, 2, "s82s"),
    (25, 3, 4, "S82St"),
    // EndTxn
    (26, 0, 2, "s821"),
    (26, 3, 5, "S821t"),
    // WriteTxnMarkers
    (27, 1, 1, "{821{S{4}t}4t}t"),
    (27, 2, 2, "{821{S{4}t}41t}t"),
    // TxnOffsetCommit
    (28, 0, 1, "ss82[s[48s]]"),
    (28, 2, 2, "ss82[s[484s]]"),
    (28, 3, 5, "SS824SS{S{484St}t}t"),
    // DescribeAcls
    (29, 1, 1, "1s1ss11"),
    (29, 2, 3, "1S1SS11t"),
    // CreateAcls
    (30, 1, 1, "[1s1ss11]"),
    (30, 2, 3, "{1S1SS11t}t"),
    // DeleteAcls
    (31, 1, 1, "[1s1ss11]"),
    (31, 2, 3, "{1S1SS11t}t"),
    // DescribeConfigs
    (32, 1, 2, "[1s[s]]1"),
    (32, 3, 3, "[1s[s]]11"),
    (32, 4, 4, "{1S{S}t}11t"),
    // AlterConfigs
    (33, 0, 1, "[1s[ss]]1"),
    (33, 2, 2, "{1S{SSt}t}1t"),
    // AlterReplicaLogDirs
    (34, 1, 1, "[s[s[4]]]"),
    (34, 2, 2, "{S{S{4}t}t}t"),
    // DescribeLogDirs
    (35, 1, 1, "[s[4]]"),
    (35, 2, 5, "{S{4}t}t"),
    // SaslAuthenticate
    (36, 0, 1, "b"),
    (36, 2, 2, "Bt"),
    // CreatePartitions
    (37, 0, 1, "[s4[[4]]]41"),
    (37, 2, 3, "{S4{{4}t}t}41t"),
    // CreateDelegationToken
    (38, 1, 1, "[ss]8"),
    (38, 2, 2, "{SSt}8t"),
    (38, 3, 3, "SS{SSt}8t"),
    // RenewDelegationToken
    (39, 1, 1, "b8"),
    (39, 2, 2, "B8t"),
    // ExpireDelegationToken
    (40, 1, 1, "b8"),
    (40, 2, 2, "B8t"),
    // DescribeDelegationToken
    (41, 1, 1, "[ss]"),
    (41, 2, 3, "{SSt}t"),
    // DeleteGroups
    (42, 0, 1, "[s]"),
    (42, 2, 2, "{S}t"),
    // ElectLeaders
    (43, 0, 0, "[s[4]]4"),
    (43, 1, 1, "1[s[4]]4"),
    (43, 2, 2, "1{S{4}t}4t"),
    // IncrementalAlterConfigs
    (44, 0, 0, "[1s[s1s]]1"),
    (44, 1, 1, "{1S{S1St}t}1t"),
    // AlterPartitionReassignments
    (45, 0, 0, "4{S{4{4}t}t}t"),
    (45, 1, 1, "41{S{4{4}t}t}t"),
    // ListPartitionReassignments
    (46, 0, 0, "4{S{4}t}t"),
    // OffsetDelete
    (47, 0, 0, "s[s[4]]"),
    // DescribeClientQuotas
    (48, 0, 0, "[s1s]1"),
    (48, 1, 1, "{S1St}1t"),
    // AlterClientQuotas
    (49, 0, 0, "[[ss][s81]]1"),
    (49, 1, 1, "{{SSt}{S81t}t}1t"),
    // DescribeUserScramCredentials
    (50, 0, 0, "{St}t"),
    // AlterUserScramCredentials
    (51, 0, 0, "{S1t}{S14BBt}t"),
    // DescribeQuorum
    (55, 0, 2, "{S{4t}t}t"),
    // UpdateFeatures
    (57, 0, 0, "4{S21t}t"),
    (57, 1, 2, "4{S21t}1t"),
    // DescribeCluster
    (60, 0, 0, "1t"),
    (60, 1, 1, "11t"),
    (60, 2, 2, "111t"),
    // DescribeProducers
    (61, 0, 0, "{S{4}t}t"),
    // UnregisterBroker
    (64, 0, 0, "4t"),
    // DescribeTransactions
    (65, 0, 0, "{S}t"),
    // ListTransactions
    (66, 0, 0, "{S}{8}t"),
    (66, 1, 1, "{S}{8}8t"),
    (66, 2, 2, "{S}{8}8St"),
    // ConsumerGroupHeartbeat
    (68, 0, 0, "SS4SS4{S}S{u{4}t}t"),
    (68, 1, 1, "SS4SS4{S}SS{u{4}t}t"),
    // ConsumerGroupDescribe
    (69, 0, 1, "{S}1t"),
    // GetTelemetrySubscriptions
    (71, 0, 0, "ut"),
    // PushTelemetry
    (72, 0, 0, "u411Bt"),
    // ListConfigResources
    (74, 0, 0, "t"),
    (74, 1, 1, "{1}t"),
    // DescribeTopicPartitions
    (75, 0, 0, "{St}4(S4t)t"),
    // ShareGroupHeartbeat
    (76, 1, 1, "SS4S{S}t"),
    // ShareGroupDescribe
    (77, 1, 1, "{S}1t"),
    // ShareFetch
    (78, 1, 1, "SS444444{u{4{88{1}t}t}t}{u{4}t}t"),
    (78, 2, 2, "SS44444411{u{4{88{1}t}t}t}{u{4}t}t"),
    // ShareAcknowledge
    (79, 1, 1, "SS4{u{4{88{1}t}t}t}t"),
    (79, 2, 2, "SS41{u{4{88{1}t}t}t}t"),
    // AddRaftVoter
    (80, 0, 0, "S44u{SS2t}t"),
    (80, 1, 1, "S44u{SS2t}1t"),
    // RemoveRaftVoter
    (81, 0, 0, "S4ut"),
    // InitializeShareGroupState
    (83, 0, 0, "S{u{448t}t}t"),
    // ReadShareGroupState
    (84, 0, 0, "S{u{44t}t}t"),
    // WriteShareGroupState
    (85, 0, 0, "S{u{4448{8812t}t}t}t"),
    (85, 1, 1, "S{u{44484{8812t}t}t}t"),
    // DeleteShareGroupState
    (86, 0, 0, "S{u{4t}t}t"),
    // ReadShareGroupStateSummary
    (87, 0, 1, "S{u{44t}t}t"),
    // StreamsGroupHeartbeat
    (
        88,
        0,
        0,
        "SS44SS4(4{S{S}{S}{S42{SSt}t}{S}{S42{SSt}t}{{2}{2}{2}t}t}t){S{4}t}{S{4}t}{S{4}t}S(S2t){SSt}{S48t}{S48t}1t",
    ),
    // StreamsGroupDescribe
    (89, 0, 0, "{S}1t"),
    // DescribeShareGroupOffsets
    (90, 0, 1, "{S{S{4}t}t}t"),
    // AlterShareGroupOffsets
    (91, 0, 0, "S{S{48t}t}t"),
    // DeleteShareGroupOffsets
    (92, 0, 0, "S{St}t"),
];

/// The shapes of the replies that a mirror reads.
pub const REPLIES: &[(i16, i16, i16, &str)] = &[
    // Fetch
    (1, 4, 4, "4[s[4288[88]b]]"),
    (1, 5, 6, "4[s[42888[88]b]]"),
    (1, 7, 10, "424[s[42888[88]b]]"),
    (1, 11, 11, "424[s[42888[88]4b]]"),
    (1, 12, 12, "424{S{42888{88t}4Bt<048t;144t;284t;>}t}t"),
    (1, 13, 13, "424{u{42888{88t}4Bt<048t;144t;284t;>}t}t"),
    // ListOffsets
    (2, 1, 1, "[s[4288]]"),
    (2, 2, 3, "4[s[4288]]"),
    (2, 4, 5, "4[s[42884]]"),
    (2, 6, 7, "4{S{42884t}t}t"),
    // Metadata
    (3, 0, 0, "[4s4][2s[244[4][4]]]"),
    (3, 1, 1, "[4s4s]4[2s1[244[4][4]]]"),
    (3, 2, 2, "[4s4s]s4[2s1[244[4][4]]]"),
    (3, 3, 4, "4[4s4s]s4[2s1[244[4][4]]]"),
    (3, 5, 6, "4[4s4s]s4[2s1[244[4][4][4]]]"),
    (3, 7, 7, "4[4s4s]s4[2s1[2444[4][4][4]]]"),
    (3, 8, 8, "4[4s4s]s4[2s1[2444[4][4][4]]4]4"),
    (3, 9, 9, "4{4S4St}S4{2S1{2444{4}{4}{4}t}4t}4t"),
    (3, 10, 10, "4{4S4St}S4{2Su1{2444{4}{4}{4}t}4t}4t"),
    (3, 11, 12, "4{4S4St}S4{2Su1{2444{4}{4}{4}t}4t}t"),
    // OffsetFetch
    (9, 1, 1, "[s[48s2]]"),
    (9, 2, 2, "[s[48s2]]2"),
    (9, 3, 4, "4[s[48s2]]2"),
    (9, 5, 5, "4[s[484s2]]2"),
    (9, 6, 7, "4{S{484S2t}t}2t"),
    // ListGroups
    (16, 0, 0, "2[ss]"),
    (16, 1, 2, "42[ss]"),
    (16, 3, 3, "42{SSt}t"),
    (16, 4, 4, "42{SSSt}t"),
    // SaslHandshake
    (17, 0, 1, "2[s]"),
    // ApiVersions
    (18, 0, 0, "2[222]"),
    // DescribeAcls
    (29, 1, 1, "42s[1s1[ss11]]"),
    (29, 2, 3, "42S{1S1{SS11t}t}t"),
    // DescribeConfigs
    (32, 1, 2, "4[2s1s[ss111[ss1]]]"),
    (32, 3, 3, "4[2s1s[ss111[ss1]1s]]"),
    (32, 4, 4, "4{2S1S{SS111{SS1t}1St}t}t"),
    // SaslAuthenticate
    (36, 0, 0, "2sb"),
    (36, 1, 1, "2sb8"),
    (36, 2, 2, "2SB8t"),
    // DescribeProducers
    (61, 0, 0, "4{S{42S{844848t}t}t}t"),
    // DescribeShareGroupOffsets
    (90, 0, 0, "4{S{Su{4842St}t}2St}t"),
];
