//! Fuzz tests of all code that decodes frames. It must not panic, and accept only valid frames.

use ringlog_fuzz::{Random, Target, Verdict};
use ringlog_protocol::limits::HEADER_BYTES;
use ringlog_protocol::messages::*;
use ringlog_protocol::{
    Ack, Body, ErrorCode, ErrorReply, Frame, FrameHeader, Kind, encode, encode_with_payload, frame_len,
    split_frame, try_encode,
};

const CASES: usize = 40_000;

fn a_topic(name: &str) -> TopicMetadata {
    let partition = PartitionMetadata { partition: 3, shard: 1, leader: 0, leader_epoch: 2 };
    TopicMetadata {
        name: name.into(),
        id: 5,
        partitions: vec![partition; 3],
        config: vec![("retention.ms".into(), "1".into()), ("ack".into(), "disk or memory".into())],
    }
}

/// One valid frame of every kind.
fn corpus() -> Vec<Vec<u8>> {
    let hello = Hello { credentials: Some(vec![7; 9]), ..Hello::new("a client's name", Some(1)) };
    let welcome = Welcome {
        version: 1,
        broker: "a software version".into(),
        node: 0,
        shard: 1,
        shards: 2,
        max_frame_bytes: 3,
        max_batch_bytes: 4,
    };
    let names = vec!["a".to_owned(), "a name that is not inline".to_owned()];
    let metadata = MetadataReply {
        nodes: vec![NodeMetadata { node: 1, shards: 2, address: "10.0.0.1:7171".into() }],
        shards: 2,
        topics: vec![a_topic("short"), a_topic("a longer name")],
        unknown: names.clone(),
    };
    let create = CreateTopic { name: "a name of its own".into(), partitions: 2, config: a_topic("x").config };
    let opened = Opened {
        topic_id: 1,
        start_offset: 2,
        high_watermark: 3,
        max_batch_bytes: 4,
        ack: Ack::Disk,
        quarantined: true,
    };
    let fetch = Fetch { offset: 1, max_bytes: 2, min_bytes: 3, max_wait_ms: 4 };
    let subscribe = Subscribe { from: Position::Offset(5), credit_bytes: 6 };
    let subscribed = Subscribed { next_offset: 1, start_offset: 2, high_watermark: 3 };
    let listed = ListOffsetsReply { offset: 1, timestamp: -1, start_offset: 3, high_watermark: 4 };
    let open = Open { topic: "a name of its own".into(), partition: 4 };
    let error = ErrorReply::new(ErrorCode::Internal, "a sentence for people");

    let mut frames = vec![
        variable(Kind::Hello, &hello),
        variable(Kind::Welcome, &welcome),
        variable(Kind::Metadata, &MetadataRequest { topics: Some(names) }),
        variable(Kind::MetadataReply, &metadata),
        variable(Kind::CreateTopic, &create),
        variable(Kind::CreateTopicReply, &CreateTopicReply { topic: a_topic("x") }),
        variable(Kind::Open, &open),
        variable(Kind::Opened, &opened),
        variable(Kind::Produced, &Produced { base_offset: 1, start_offset: 2 }),
        variable(Kind::Fetch, &fetch),
        variable(Kind::Subscribe, &subscribe),
        variable(Kind::Subscribed, &subscribed),
        variable(Kind::Credit, &Credit { bytes: 1 }),
        variable(Kind::Unsubscribe, &Unsubscribe { subscription: 1 }),
        variable(Kind::ListOffsets, &ListOffsets { at: Position::Time(9) }),
        variable(Kind::ListOffsetsReply, &listed),
        variable(Kind::Error, &error),
    ];
    let empty = [Kind::Ping, Kind::PingReply, Kind::Close, Kind::CloseReply, Kind::UnsubscribeReply];
    for kind in empty.into_iter().chain([Kind::DeleteTopicReply]) {
        frames.push(encode(kind, 1, 2, 0, &()).to_vec());
    }
    frames.push(with_payload(&encode_with_payload(Kind::Produce, 1, 2, Ack::Disk.flags(), &(), 70)));
    frames.extend(of_a_cluster());
    frames.extend(changes_of_topics());
    frames.extend(of_a_group());
    frames.extend(of_producers());
    frames.extend(of_queues());
    let fetched = Fetched { start_offset: 1, high_watermark: 2 };
    frames.push(with_payload(&encode_with_payload(Kind::Fetched, 1, 2, 0, &fetched, 70)));
    let delivery = Delivery { high_watermark: 5 };
    frames.push(with_payload(&encode_with_payload(Kind::Delivery, 1, 2, 0, &delivery, 70)));
    assert_eq!(frames.len(), Kind::ALL.len(), "one of every kind");
    frames
}

fn changes_of_topics() -> [Vec<u8>; 3] {
    let config = vec![("ack".to_owned(), None), ("retention.ms".to_owned(), Some("a number".to_owned()))];
    let name = "a name of its own".to_owned();
    [
        variable(Kind::AlterTopic, &AlterTopic { partitions: 9, name: name.clone(), config }),
        variable(Kind::AlterTopicReply, &Validated { warnings: vec![name.clone()] }),
        variable(Kind::DeleteTopic, &DeleteTopic { name }),
    ]
}

fn of_a_group() -> [Vec<u8>; 2] {
    let partition = GroupPartition { topic_id: 5, partition: 6 };
    let action = GroupAction::Heartbeat {
        member: "a member".into(),
        epoch: 7,
        client: "c".into(),
        topics: Some(vec!["orders".into()]),
        owned: Some(vec![partition]),
    };
    let heard = GroupReply::Heard { epoch: 7, heartbeat_ms: 9, partitions: Some(vec![partition; 2]) };
    [
        variable(Kind::Group, &GroupRequest { group: "readers".into(), action }),
        variable(Kind::GroupReply, &heard),
    ]
}

fn of_producers() -> [Vec<u8>; 6] {
    let action = TransactionAction::End { producer: 5, epoch: 6, is_commit: true };
    let resumed = Resumed { producer: 5, epoch: 6, sequence: 7, offset: 8 };
    [
        variable(Kind::Transaction, &TransactionRequest { id: "billing".into(), action }),
        variable(Kind::TransactionReply, &TransactionReply { producer: 5, epoch: 6 }),
        variable(Kind::Join, &Join { transaction: "billing".into(), producer: 5, epoch: 6 }),
        encode(Kind::JoinReply, 1, 2, 0, &()).to_vec(),
        variable(Kind::Resume, &Resume { name: "a nightly import".into() }),
        variable(Kind::Resumed, &resumed),
    ]
}

fn of_a_cluster() -> [Vec<u8>; 14] {
    let node = ClusterNode {
        node: 1,
        is_running: true,
        is_draining: true,
        is_disk_full: false,
        address: "10.0.0.1:7171".into(),
        shards: 2,
        generation: 3,
        leads: 4,
        replicas: 5,
        out_of_sync: 6,
    };
    let partition = PartitionReplicas {
        partition: 0,
        leader: 1,
        leader_epoch: 2,
        replicas: vec![1, 2],
        in_sync: vec![1],
        eligible: vec![2],
        removing: vec![2],
    };
    let (nodes, partitions) = (vec![node; 2], vec![partition; 2]);
    let cluster = DescribeClusterReply { controller: 1, voters: vec![1, 2], nodes, partitions };
    let ask = variable(Kind::DescribeCluster, &DescribeCluster { topic: Some("orders".into()) });
    let change = ChangeCluster::Reassign { topic: "orders".into(), partition: 1, nodes: vec![2, 3] };
    let replica = ReplicaState {
        partition: 1,
        last_epoch: 2,
        start_offset: 3,
        high_watermark: 4,
        end_offset: 5,
        bytes: 6,
        is_quarantined: false,
    };
    let node = NodeUpgrade { node: 1, software: "0.2.0".into(), newest: 2, stored: 1 };
    let symptom =
        NodeSymptom { node: 1, is_fault: true, cause: "disk_hangs".into(), words: "it hangs".into() };
    let health = DescribeHealthReply {
        survives: Some(1),
        limit: "there are 3 voters".into(),
        symptoms: vec![symptom],
    };
    let obstacle = "node 2 is away".to_owned();
    let upgrade = UpgradeReply { level: 1, is_held: false, rises_in_s: Some(4), obstacle, nodes: vec![node] };
    [
        ask,
        variable(Kind::DescribeClusterReply, &cluster),
        variable(Kind::ChangeCluster, &change),
        variable(Kind::ChangeClusterReply, &ChangeClusterReply { moving: 1 }),
        variable(Kind::DescribeReplicas, &DescribeReplicas { topic_id: 1 }),
        variable(Kind::DescribeReplicasReply, &DescribeReplicasReply { replicas: vec![replica; 2] }),
        variable(Kind::Upgrade, &Upgrade { action: UpgradeAction::Now }),
        variable(Kind::UpgradeReply, &upgrade),
        variable(Kind::DescribeHealth, &()),
        variable(Kind::DescribeHealthReply, &health),
        variable(
            Kind::Access,
            &AccessRequest::Change { changes: vec![("key".into(), None)], old_valid_ms: 1 },
        ),
        variable(
            Kind::AccessReply,
            &AccessReply { entries: vec![("k".into(), "v".into())], ..Default::default() },
        ),
        variable(Kind::Authenticate, &Authenticate { mechanism: "SCRAM-SHA-256".into(), token: vec![1; 9] }),
        variable(Kind::Authenticated, &Authenticated { token: vec![2; 9], lifetime_ms: 3, is_done: true }),
    ]
}

fn of_queues() -> Vec<Vec<u8>> {
    let (range, group) = (JobRange { first: 7, count: 2, deliveries: 1 }, || "a longer name".to_owned());
    let partition = QueuePartition { topic: group(), oldest_ms: Some(1), ..QueuePartition::default() };
    let opened = Opened {
        topic_id: 1,
        start_offset: 2,
        high_watermark: 3,
        max_batch_bytes: 4,
        ack: Ack::Disk,
        quarantined: false,
    };
    let spec =
        MirrorSpec { from: vec![group()], settings: vec![(group(), group())], ..MirrorSpec::default() };
    let copied = MirroredPartition { end: 1, source_end: 2, lag_ms: 3, is_stopped: true, trouble: group() };
    let mirror = |spec| MirrorState {
        name: group(),
        spec,
        stage: MirrorStage::Ending,
        groups: 1,
        problems: vec![group()],
        waits_for: group(),
        topics: vec![MirroredTopic { name: group(), partitions: vec![copied] }],
    };
    vec![
        variable(Kind::Work, &Work { group: group(), lock_ms: 1 }),
        variable(Kind::Working, &Working { lock_ms: 1 }),
        variable(Kind::Want, &Want { records: 1, waits: true }),
        with_payload(&ringlog_protocol::encode_jobs(1, &Jobs { ranges: vec![range], has_more: true }, 70)),
        variable(Kind::Settle, &Settle { worker: 1, ranges: vec![(range, JobOutcome::Reject(group()))] }),
        variable(Kind::Settled, &Settled { refused: vec![(0, 69)] }),
        variable(
            Kind::Queue,
            &QueueRequest { group: group(), action: QueueAction::Alter(vec![(group(), None)]) },
        ),
        variable(Kind::QueueReply, &QueueReply::Described(vec![partition])),
        variable(Kind::OpenNear, &OpenNear { open: Open { topic: group(), partition: 1 }, rack: group() }),
        variable(Kind::OpenedNear, &OpenedNear { opened, node: 1, shard: 2 }),
        variable(Kind::Mirror, &MirrorRequest { name: group(), action: MirrorAction::Create(spec.clone()) }),
        variable(Kind::MirrorReply, &MirrorReply { mirrors: vec![mirror(spec)] }),
        variable(
            Kind::Remote,
            &RemoteRequest::Restore(RestoreSpec {
                topic: Some(group()),
                settings: vec![(group(), group())],
                ..Default::default()
            }),
        ),
        variable(
            Kind::RemoteReply,
            &RemoteReply { notes: vec![group()], check: Some(RemoteCheck::default()), ..Default::default() },
        ),
        variable(Kind::Operate, &Operate::Set(vec![(group(), None)])),
        variable(
            Kind::OperateReply,
            &OperateReply { places: vec![(1, group(), group())], ..OperateReply::default() },
        ),
    ]
}

fn variable<T: Body>(kind: Kind, message: &T) -> Vec<u8> {
    try_encode(kind, 1, 2, 0, message).expect("within its limits").to_vec()
}

fn with_payload(head: &[u8]) -> Vec<u8> {
    [head, &[0xab; 70]].concat()
}

/// Decodes the body of a frame. An accepted message must be the same after it is encoded and decoded again.
fn accepts(frame: Frame<'_>) -> bool {
    match frame.header.kind {
        Kind::Hello => comes_back::<Hello>(frame),
        Kind::Welcome => comes_back::<Welcome>(frame),
        Kind::Metadata => comes_back::<MetadataRequest>(frame),
        Kind::MetadataReply => comes_back::<MetadataReply>(frame),
        Kind::CreateTopic => comes_back::<CreateTopic>(frame),
        Kind::CreateTopicReply => comes_back::<CreateTopicReply>(frame),
        Kind::AlterTopic => comes_back::<AlterTopic>(frame),
        Kind::DeleteTopic => comes_back::<DeleteTopic>(frame),
        Kind::Open => comes_back::<Open>(frame),
        Kind::Opened => comes_back::<Opened>(frame),
        Kind::Produced => comes_back::<Produced>(frame),
        Kind::Fetch => comes_back::<Fetch>(frame),
        Kind::Fetched => comes_back::<Fetched>(frame),
        Kind::Subscribe => comes_back::<Subscribe>(frame),
        Kind::Subscribed => comes_back::<Subscribed>(frame),
        Kind::Delivery => comes_back::<Delivery>(frame),
        Kind::Credit => comes_back::<Credit>(frame),
        Kind::Unsubscribe => comes_back::<Unsubscribe>(frame),
        Kind::ListOffsets => comes_back::<ListOffsets>(frame),
        Kind::ListOffsetsReply => comes_back::<ListOffsetsReply>(frame),
        Kind::DescribeCluster => comes_back::<DescribeCluster>(frame),
        Kind::DescribeClusterReply => comes_back::<DescribeClusterReply>(frame),
        Kind::ChangeCluster => comes_back::<ChangeCluster>(frame),
        Kind::ChangeClusterReply => comes_back::<ChangeClusterReply>(frame),
        Kind::DescribeReplicas => comes_back::<DescribeReplicas>(frame),
        Kind::DescribeReplicasReply => comes_back::<DescribeReplicasReply>(frame),
        Kind::Authenticate => comes_back::<Authenticate>(frame),
        Kind::Authenticated => comes_back::<Authenticated>(frame),
        Kind::Access => comes_back::<AccessRequest>(frame),
        Kind::AccessReply => comes_back::<AccessReply>(frame),
        Kind::Upgrade => comes_back::<Upgrade>(frame),
        Kind::DescribeHealth => comes_back::<()>(frame),
        Kind::DescribeHealthReply => comes_back::<DescribeHealthReply>(frame),
        Kind::UpgradeReply => comes_back::<UpgradeReply>(frame),
        Kind::Group => comes_back::<GroupRequest>(frame) | comes_back::<MemberRequest>(frame),
        Kind::GroupReply => comes_back::<GroupReply>(frame),
        Kind::Transaction => comes_back::<TransactionRequest>(frame),
        Kind::TransactionReply => comes_back::<TransactionReply>(frame),
        Kind::Join => comes_back::<Join>(frame),
        Kind::Resume => comes_back::<Resume>(frame),
        Kind::Resumed => comes_back::<Resumed>(frame),
        Kind::Work => comes_back::<Work>(frame),
        Kind::Working => comes_back::<Working>(frame),
        Kind::Want => comes_back::<Want>(frame),
        Kind::Jobs => comes_back::<Jobs>(frame),
        Kind::Settle => comes_back::<Settle>(frame),
        Kind::Settled => comes_back::<Settled>(frame),
        Kind::OpenNear => comes_back::<OpenNear>(frame),
        Kind::OpenedNear => comes_back::<OpenedNear>(frame),
        Kind::Mirror => comes_back::<MirrorRequest>(frame),
        Kind::MirrorReply => comes_back::<MirrorReply>(frame),
        Kind::Remote => comes_back::<RemoteRequest>(frame),
        Kind::RemoteReply => comes_back::<RemoteReply>(frame),
        Kind::Operate => comes_back::<Operate>(frame),
        Kind::OperateReply => comes_back::<OperateReply>(frame),
        Kind::Queue => comes_back::<QueueRequest>(frame),
        Kind::QueueReply => comes_back::<QueueReply>(frame),
        Kind::Error => comes_back::<ErrorReply>(frame),
        Kind::Ping | Kind::PingReply | Kind::Close | Kind::CloseReply => comes_back::<()>(frame),
        Kind::AlterTopicReply if !frame.body.is_empty() => comes_back::<Validated>(frame),
        Kind::DeleteTopicReply
        | Kind::AlterTopicReply
        | Kind::UnsubscribeReply
        | Kind::JoinReply
        | Kind::Produce => comes_back::<()>(frame),
    }
}

fn comes_back<T: Body + PartialEq + std::fmt::Debug>(frame: Frame<'_>) -> bool {
    let Ok(message) = frame.message::<T>() else { return false };
    // Shared bytes are refused, so a message is never larger than its body.
    let again = try_encode(frame.header.kind, 0, 0, 0, &message).expect("as small as what it was read from");
    assert!(again.len() <= HEADER_BYTES + frame.body.len(), "{message:?} grew");
    let (frame, _) = split_frame(&again).expect("valid").expect("whole");
    assert_eq!(frame.message::<T>().as_ref(), Ok(&message));
    true
}

/// Checks that must hold for any bytes.
fn check(bytes: &[u8]) -> Verdict {
    let length = frame_len(bytes);
    match split_frame(bytes) {
        Err(error) => {
            let words = error.to_string();
            assert_eq!(length, Err(error));
            Err(words)
        }
        Ok(None) => {
            let need = length.expect("the header is not refused").unwrap_or(HEADER_BYTES);
            assert!(bytes.len() < need, "more bytes are asked for only when they are missing");
            Err("more is needed".to_owned())
        }
        Ok(Some((frame, taken))) => {
            assert_eq!(length, Ok(Some(taken)));
            assert_eq!(taken, HEADER_BYTES + frame.body.len() + frame.payload.len());
            assert!(frame.body.len() <= frame.header.kind.max_body_bytes());
            assert!(frame.payload.len() <= frame.header.kind.max_payload_bytes());
            assert_eq!(frame.header.encode(), bytes[..HEADER_BYTES]);
            if accepts(frame) { Ok(()) } else { Err(format!("no {:?}", frame.header.kind)) }
        }
    }
}

/// Corrects the lengths in the header. The body takes everything if the kind allows it.
fn mend(bytes: &mut [u8]) {
    let Some(behind) = bytes.len().checked_sub(HEADER_BYTES) else { return };
    let words = u16::from_le_bytes([bytes[6], bytes[7]]).min((behind / 8) as u16);
    bytes[..4].copy_from_slice(&(behind as u32).to_le_bytes());
    bytes[6..8].copy_from_slice(&words.to_le_bytes());
}

#[test]
fn fuzz_frames() {
    Target::new("frames").seeds(corpus()).mending(|bytes| mend(bytes)).run(check);
}

#[test]
fn fuzz_bodies() {
    for sound in corpus() {
        let (head, body) = sound.split_at(HEADER_BYTES);
        if body.is_empty() {
            continue;
        }
        let with_head = |body: &[u8]| {
            let mut body = body.to_vec();
            body.resize(sound.len() - HEADER_BYTES, 0);
            check(&[head, &body].concat())
        };
        // A body of raw bytes has no rules, so every input is valid.
        if with_head(&[0xff; 8]).is_err() {
            Target::new("bodies").seeds([body]).rounds(2_000).run(with_head);
        }
    }
}

#[test]
fn random_bodies_of_every_kind_are_refused_or_are_messages() {
    let mut random = Random::new(0x5eed_0003);
    for case in 0..CASES {
        let kind = Kind::ALL[case % Kind::ALL.len()];
        let words = random.below(kind.max_body_bytes().min(512) / 8 + 1);
        let header = FrameHeader {
            length: words as u32 * 8,
            kind,
            flags: 0,
            body_words: words as u16,
            request: 0,
            handle: 0,
        };
        let mut bytes = header.encode().to_vec();
        bytes.extend(random.bytes(words * 8));
        let verdict = check(&bytes);
        assert!(verdict.is_ok() || verdict == Err(format!("no {kind:?}")), "{verdict:?}: the frame is whole");
    }
}

#[test]
fn random_bytes_are_refused_or_wait_for_more() {
    let mut random = Random::new(0x5eed_0004);
    for _ in 0..CASES {
        let length = random.below(200);
        let mut bytes = random.bytes(length);
        // Most random lengths are over the limit, so half of the cases get a valid one.
        if random.below(2) == 0 && bytes.len() > 4 {
            bytes[2..4].fill(0);
            bytes[1] = 0;
        }
        let _refused_or_not = check(&bytes);
    }
}

#[test]
fn every_cut_of_every_frame_waits_for_more() {
    for frame in corpus() {
        for end in 0..frame.len() {
            assert_eq!(split_frame(&frame[..end]), Ok(None));
        }
    }
}
