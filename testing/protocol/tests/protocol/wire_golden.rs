//! Compares the code with `docs/wire.md`: the tables of the page, and every body, which is decoded only by
//! the rules of the page and without rkyv.

use ringlog_protocol::limits::HEADER_BYTES;
use ringlog_protocol::messages::*;
use ringlog_protocol::{
    Ack, Body, ErrorCode, ErrorReply, Frame, FrameHeader, Kind, encode, encode_with_payload, limits,
    split_frame, try_encode,
};

const PAGE: &str = include_str!("../../../../docs/wire.md");

/// Decodes the body of a frame as an implementation in another language would.
struct Reader {
    body: Vec<u8>,
    root: usize,
}

impl Reader {
    /// `root_bytes` is the size of the root according to the page.
    fn new(frame: &[u8], root_bytes: usize) -> Reader {
        let body = frame[16..].to_vec();
        let words = u16::from_le_bytes([frame[6], frame[7]]);
        assert_eq!(body.len(), usize::from(words) * 8, "body_words");
        Reader { root: body.len() - root_bytes, body }
    }

    fn number(&self, at: usize, bytes: usize) -> i128 {
        let mut wide = [0; 16];
        wide[..bytes].copy_from_slice(&self.body[at..at + bytes]);
        i128::from_le_bytes(wide)
    }

    fn u8(&self, at: usize) -> u8 {
        self.body[at]
    }

    fn u16(&self, at: usize) -> u16 {
        self.number(at, 2) as u16
    }

    fn u32(&self, at: usize) -> u32 {
        self.number(at, 4) as u32
    }

    fn i64(&self, at: usize) -> i64 {
        self.number(at, 8) as i64
    }

    fn follow(&self, from: usize, offset_at: usize) -> usize {
        from.checked_add_signed(self.u32(offset_at) as i32 as isize).expect("inside the body")
    }

    fn string(&self, at: usize) -> String {
        let bytes = if self.body[at] & 0xC0 == 0x80 {
            let code = self.u32(at) as usize;
            let length = (code & 0x3F) | ((code & 0xFFFF_FF00) >> 2);
            let start = self.follow(at, at + 4);
            &self.body[start..start + length]
        } else {
            let inline = &self.body[at..at + 8];
            &inline[..inline.iter().position(|byte| *byte == 0xFF).unwrap_or(8)]
        };
        String::from_utf8(bytes.to_vec()).expect("strings are UTF-8")
    }

    /// The position of each element of a Vec.
    fn elements(&self, at: usize, element_bytes: usize) -> Vec<usize> {
        let start = self.follow(at, at);
        (0..self.u32(at + 4) as usize).map(|i| start + i * element_bytes).collect()
    }

    fn pairs(&self, at: usize) -> Vec<(String, String)> {
        self.elements(at, 16).into_iter().map(|pair| (self.string(pair), self.string(pair + 8))).collect()
    }
}

fn frame_of(bytes: &[u8]) -> Frame<'_> {
    let (frame, taken) = split_frame(bytes).expect("a valid frame").expect("a whole frame");
    assert_eq!(taken, bytes.len());
    frame
}

/// Encodes a message, checks that the code decodes it, and returns a reader for the frame.
fn by_the_page<T: Body + PartialEq + std::fmt::Debug>(kind: Kind, message: &T, root_bytes: usize) -> Reader {
    assert_eq!(size_of::<T::Archived>(), root_bytes, "{} as the page says", T::NAME);
    let unit = if root_bytes == 1 { "byte" } else { "bytes" };
    let stated = format!("**`{}`**, {root_bytes} {unit}", T::NAME);
    let shared = T::NAME == "CreateTopicReply" && PAGE.contains("`TopicMetadata`, 32 bytes");
    assert!(PAGE.contains(&stated) || shared, "the page does not say {stated}");
    let bytes = try_encode(kind, 7, 9, 0, message).expect("within its limits");
    let frame = frame_of(&bytes);
    assert_eq!((frame.header.kind, frame.header.request, frame.header.handle), (kind, 7, 9));
    assert_eq!(frame.message::<T>().as_ref(), Ok(message));
    Reader::new(&bytes, root_bytes)
}

/// The rows of the page's table with this header row, split into cells.
fn table(first_header: &str) -> Vec<Vec<&'static str>> {
    let start = PAGE.find(first_header).expect("the page has the table");
    PAGE[start..]
        .lines()
        .skip(2)
        .take_while(|line| line.starts_with('|'))
        .map(|line| line.trim_matches('|').split('|').map(str::trim).collect())
        .collect()
}

#[test]
fn the_header_is_sixteen_bytes_at_the_offsets_of_the_page() {
    let header = FrameHeader {
        length: 0x0403,
        kind: Kind::Fetched,
        flags: 0,
        body_words: 0x0002,
        request: 0x1413_1211,
        handle: 0x1817_1615,
    };
    let bytes = [0x03, 0x04, 0, 0, 0x93, 0, 0x02, 0, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18];
    assert_eq!(header.encode(), bytes);
    assert_eq!(FrameHeader::decode(&bytes), Ok(header));
    assert_eq!(bytes.len(), HEADER_BYTES);
}

#[test]
fn the_kinds_are_those_of_the_page() {
    let rows = table("| number | kind |");
    assert_eq!(rows.len(), Kind::ALL.len());
    for row in rows {
        let number = u8::from_str_radix(row[0].trim_start_matches("0x"), 16).expect("a hexadecimal number");
        let kind = Kind::from_u8(number).unwrap_or_else(|| panic!("{number:#04x} is no kind"));
        assert_eq!(format!("`{kind:?}`"), row[1]);
        assert_eq!(kind as u8, number);
        assert_eq!(kind.is_request(), row[2] == "C → B", "{kind:?}");
        assert_eq!(kind.max_payload_bytes() > 0, row[3].contains("payload"), "{kind:?}");
        assert_eq!(kind.max_body_bytes() == 0, row[3].starts_with("none"), "{kind:?}");
    }
}

#[test]
fn the_error_codes_are_those_of_the_page() {
    let rows = table("| number | code |");
    assert_eq!(rows.len(), ErrorCode::ALL.len());
    for row in rows {
        let code = ErrorCode::from_number(row[0].parse().expect("a number"));
        assert_eq!(format!("`{code:?}`"), row[1]);
        assert_eq!(code.is_retryable(), row[2] == "**yes**", "{code}");
        assert_eq!(ErrorCode::from_number(code.number()), code);
    }
    assert_eq!(ErrorCode::from_number(999), ErrorCode::Other(999));
    assert_eq!(ErrorCode::Other(999).number(), 999);
}

#[test]
fn the_limits_are_those_of_the_page() {
    assert_eq!(limits::MAX_FRAME_BYTES, 16 * 1024 * 1024 + 64 * 1024);
    assert_eq!(limits::MAX_HANDSHAKE_BYTES, 4096);
    assert_eq!(limits::MAX_BATCH_BYTES, 8 * 1024 * 1024);
    assert_eq!(limits::DEFAULT_MAX_BATCH_BYTES, 1024 * 1024);
    assert_eq!(Kind::Metadata.max_body_bytes(), 524_272);
    assert_eq!(Kind::CreateTopic.max_body_bytes(), 64 * 1024);
    assert_eq!(Kind::Open.max_body_bytes(), 4096);
    assert_eq!(Kind::Error.max_body_bytes(), 2048);
    assert_eq!(limits::MAX_ERROR_MESSAGE, 1024);
}

#[test]
fn hello_is_laid_out_as_the_page_says() {
    let hello = Hello {
        magic: HELLO_MAGIC,
        version_min: 1,
        version_max: 3,
        client: "a client with a long name".into(),
        shard: Some(5),
        credentials: Some(vec![1, 2, 3]),
    };
    let page = by_the_page(Kind::Hello, &hello, 34);
    let root = page.root;
    assert_eq!(&page.body[root..root + 8], b"RINGLOG\0");
    assert_eq!((page.u16(root + 8), page.u16(root + 10)), (1, 3));
    assert_eq!(page.string(root + 12), hello.client);
    assert_eq!((page.u8(root + 20), page.u32(root + 21)), (1, 5));
    assert_eq!(page.u8(root + 25), 1);
    let credentials: Vec<u8> = page.elements(root + 26, 1).into_iter().map(|at| page.u8(at)).collect();
    assert_eq!(credentials, [1, 2, 3]);
}

#[test]
fn a_hello_is_this_to_the_byte() {
    let bytes = try_encode(Kind::Hello, 1, 0, 0, &Hello::new("cli", None)).expect("small");
    let mut expected = vec![40, 0, 0, 0, 0x01, 0, 5, 0, 1, 0, 0, 0, 0, 0, 0, 0];
    expected.extend([0; 6]); // padding in front of 34 bytes
    expected.extend(b"RINGLOG\0");
    expected.extend([2, 0, 4, 0]);
    expected.extend(b"cli\xff\xff\xff\xff\xff");
    expected.extend([0; 5]); // no shard
    expected.extend([0; 9]); // no credentials
    assert_eq!(&bytes[..], &expected[..]);
}

#[test]
fn welcome_is_laid_out_as_the_page_says() {
    let welcome = Welcome {
        version: 1,
        broker: "0.1.0".into(),
        node: 2,
        shard: 3,
        shards: 4,
        max_frame_bytes: 5,
        max_batch_bytes: 6,
    };
    let page = by_the_page(Kind::Welcome, &welcome, 30);
    let root = page.root;
    assert_eq!(page.u16(root), 1);
    assert_eq!(page.string(root + 2), "0.1.0");
    assert_eq!([10, 14, 18, 22, 26].map(|at| page.u32(root + at)), [2, 3, 4, 5, 6]);
}

fn a_topic() -> TopicMetadata {
    TopicMetadata {
        name: "a-topic-with-a-name-of-more-than-sixty-three-bytes-to-test-the-length-code".into(),
        id: 77,
        partitions: vec![
            PartitionMetadata { partition: 0, shard: 1, leader: 2, leader_epoch: 3 },
            PartitionMetadata { partition: 1, shard: 4, leader: 5, leader_epoch: -1 },
        ],
        config: vec![("ack".into(), "memory".into()), ("retention.ms".into(), "604800000".into())],
    }
}

fn check_topic(page: &Reader, at: usize, topic: &TopicMetadata) {
    assert_eq!(page.string(at), topic.name);
    assert_eq!(page.i64(at + 8) as u64, topic.id);
    let partitions: Vec<_> = page
        .elements(at + 16, 16)
        .into_iter()
        .map(|at| PartitionMetadata {
            partition: page.u32(at),
            shard: page.u32(at + 4),
            leader: page.u32(at + 8),
            leader_epoch: page.u32(at + 12) as i32,
        })
        .collect();
    assert_eq!(partitions, topic.partitions);
    assert_eq!(page.pairs(at + 24), topic.config);
}

#[test]
fn a_cluster_is_laid_out_as_the_page_says() {
    let ask = by_the_page(Kind::DescribeCluster, &DescribeCluster { topic: Some("orders".into()) }, 9);
    assert_eq!((ask.u8(ask.root), ask.string(ask.root + 1)), (1, "orders".to_owned()));
    let node = ClusterNode {
        node: 3,
        is_running: true,
        is_draining: false,
        is_disk_full: true,
        address: "10.0.0.3:7171".into(),
        shards: 4,
        generation: 5,
        leads: 6,
        replicas: 8,
        out_of_sync: 7,
    };
    let partition = PartitionReplicas {
        partition: 1,
        leader: 3,
        leader_epoch: 9,
        replicas: vec![3, 2],
        in_sync: vec![2],
        eligible: vec![3],
        removing: vec![2, 4],
    };
    let reply = DescribeClusterReply {
        controller: 2,
        voters: vec![1, 2],
        nodes: vec![node],
        partitions: vec![partition],
    };
    let page = by_the_page(Kind::DescribeClusterReply, &reply, 28);
    assert_eq!(page.u32(page.root), 2);
    let numbers = |at| page.elements(at, 4).into_iter().map(|at| page.u32(at)).collect::<Vec<_>>();
    assert_eq!(numbers(page.root + 4), [1, 2]);
    let node = page.elements(page.root + 12, 39)[0];
    assert_eq!(
        (page.u32(node), page.u8(node + 4), page.u8(node + 5), page.u8(node + 6), page.string(node + 7)),
        (3, 1, 0, 1, "10.0.0.3:7171".to_owned())
    );
    assert_eq!((page.u32(node + 15), page.i64(node + 19), page.u32(node + 27)), (4, 5, 6));
    assert_eq!((page.u32(node + 31), page.u32(node + 35)), (8, 7));
    let partition = page.elements(page.root + 20, 44)[0];
    assert_eq!((page.u32(partition), page.u32(partition + 4), page.u32(partition + 8)), (1, 3, 9));
    assert_eq!((numbers(partition + 12), numbers(partition + 20)), (vec![3, 2], vec![2]));
    assert_eq!((numbers(partition + 28), numbers(partition + 36)), (vec![3], vec![2, 4]));
}

#[test]
fn changes_of_a_cluster_are_laid_out_as_the_page_says() {
    let change = |change| by_the_page(Kind::ChangeCluster, &change, 21);
    let page = change(ChangeCluster::Drain { node: 3, on: true });
    assert_eq!((page.u8(page.root), page.u32(page.root + 1), page.u8(page.root + 5)), (0, 3, 1));
    for (number, request) in [(1, ChangeCluster::Empty { node: 3 }), (2, ChangeCluster::Remove { node: 3 })] {
        let page = change(request);
        assert_eq!((page.u8(page.root), page.u32(page.root + 1)), (number, 3));
    }
    let page = change(ChangeCluster::Reassign { topic: "a".into(), partition: 5, nodes: vec![2, 4] });
    assert_eq!((page.u8(page.root), page.string(page.root + 1)), (3, "a".to_owned()));
    let nodes: Vec<u32> = page.elements(page.root + 13, 4).into_iter().map(|at| page.u32(at)).collect();
    assert_eq!((page.u32(page.root + 9), nodes), (5, vec![2, 4]));
    assert_eq!(change(ChangeCluster::Balance).u8(3), 4);
    let page = change(ChangeCluster::ElectUnclean { topic: "a".into(), partition: 5, node: 2 });
    assert_eq!((page.u8(page.root), page.string(page.root + 1)), (5, "a".to_owned()));
    assert_eq!((page.u32(page.root + 9), page.u32(page.root + 13)), (5, 2));
    let page = by_the_page(Kind::ChangeClusterReply, &ChangeClusterReply { moving: 9 }, 4);
    assert_eq!(page.u32(page.root), 9);
}

#[test]
fn what_a_member_adds_is_laid_out_as_the_page_says() {
    let request = GroupRequest { group: "readers".into(), action: GroupAction::Describe };
    let instance = Some("pod-1".to_owned());
    let ask = MemberRequest { request, instance, rebalance_ms: 7, is_first: true, topic_ids: vec![8] };
    let page = by_the_page(Kind::Group, &ask, 69);
    let at = page.root;
    assert_eq!(
        (page.string(at), page.u8(at + 47), page.string(at + 48)),
        ("readers".into(), 1, "pod-1".into())
    );
    assert_eq!((page.u32(at + 56), page.u8(at + 60), page.i64(page.elements(at + 61, 8)[0])), (7, 1, 8));
}

#[test]
fn groups_are_laid_out_as_the_page_says() {
    let ask = |action| by_the_page(Kind::Group, &GroupRequest { group: "readers".into(), action }, 47);
    let partition = GroupPartition { topic_id: 5, partition: 6 };
    let page = ask(GroupAction::Heartbeat {
        member: "m".into(),
        epoch: 7,
        client: "c".into(),
        topics: Some(vec!["orders".into()]),
        owned: Some(vec![partition]),
    });
    let at = page.root + 9;
    assert_eq!((page.string(page.root), page.u8(page.root + 8)), ("readers".to_owned(), 0));
    assert_eq!(
        (page.string(at), page.u32(at + 8), page.string(at + 12)),
        ("m".to_owned(), 7, "c".to_owned())
    );
    assert_eq!((page.u8(at + 20), page.string(page.elements(at + 21, 8)[0])), (1, "orders".to_owned()));
    let owned = page.elements(at + 30, 12)[0];
    assert_eq!((page.u8(at + 29), page.i64(owned), page.u32(owned + 8)), (1, 5, 6));

    let offset = GroupOffset { topic: "orders".into(), partition: 3, offset: -1 };
    let page = ask(GroupAction::Commit { member: "m".into(), epoch: -1, offsets: vec![offset] });
    let offset = page.elements(page.root + 21, 20)[0];
    assert_eq!((page.u8(page.root + 8), page.string(offset)), (1, "orders".to_owned()));
    assert_eq!((page.u32(offset + 8), page.i64(offset + 12)), (3, -1));
    for (number, action) in [(2, GroupAction::Describe), (3, GroupAction::Delete), (4, GroupAction::List)] {
        let page = ask(action);
        assert_eq!(page.u8(page.root + 8), number);
    }

    let reply = |reply| by_the_page(Kind::GroupReply, &reply, 33);
    let page = reply(GroupReply::Heard { epoch: 7, heartbeat_ms: 9, partitions: Some(vec![partition]) });
    assert_eq!((page.u8(page.root), page.u32(page.root + 1), page.u32(page.root + 5)), (0, 7, 9));
    assert_eq!((page.u8(page.root + 9), page.i64(page.elements(page.root + 10, 12)[0])), (1, 5));
    let (id, client, host) = ("m".to_owned(), "c".to_owned(), "h".to_owned());
    let member = GroupMember { id, client, host, partitions: vec![("orders".into(), vec![4])] };
    let (state, assignor) = ("Stable".to_owned(), "uniform".to_owned());
    let page = reply(GroupReply::Described { state, assignor, members: vec![member], offsets: vec![] });
    let member = page.elements(page.root + 17, 32)[0];
    assert_eq!((page.string(page.root + 1), page.string(member + 16)), ("Stable".to_owned(), "h".to_owned()));
    let partitions = page.elements(member + 24, 16)[0];
    assert_eq!(page.u32(page.elements(partitions + 8, 4)[0]), 4);
    let page = reply(GroupReply::Listed { groups: vec![("g".into(), "Empty".into())] });
    assert_eq!(
        (page.u8(page.root), page.string(page.elements(page.root + 1, 16)[0] + 8)),
        (3, "Empty".to_owned())
    );
}

#[test]
fn replicas_are_laid_out_as_the_page_says() {
    let page = by_the_page(Kind::DescribeReplicas, &DescribeReplicas { topic_id: 7 }, 8);
    assert_eq!(page.i64(page.root), 7);
    let replica = ReplicaState {
        partition: 1,
        last_epoch: -1,
        start_offset: 3,
        high_watermark: 4,
        end_offset: 5,
        bytes: 6,
        is_quarantined: true,
    };
    let page =
        by_the_page(Kind::DescribeReplicasReply, &DescribeReplicasReply { replicas: vec![replica] }, 8);
    let at = page.elements(page.root, 41)[0];
    assert_eq!((page.u32(at), page.u32(at + 4) as i32, page.i64(at + 8)), (1, -1, 3));
    assert_eq!((page.i64(at + 16), page.i64(at + 24), page.i64(at + 32), page.u8(at + 40)), (4, 5, 6, 1));
}

#[test]
fn operations_are_laid_out_as_the_page_says() {
    for (tag, ask) in (0..).zip([
        Operate::Describe,
        Operate::Set(Vec::new()),
        Operate::CancelMoves,
        Operate::Replace { node: 1, by: 2 },
        Operate::PlanBalance,
    ]) {
        let page = by_the_page(Kind::Operate, &ask, 9);
        assert_eq!(page.u8(page.root), tag);
    }
    let (topic, obstacle) = ("orders".to_owned(), "it has no leader".to_owned());
    let moving = PartitionMove {
        topic,
        topic_id: 1,
        partition: 2,
        leader: 3,
        adding: vec![4],
        removing: vec![5],
        obstacle,
    };
    let reply = OperateReply {
        settings: vec![("key".into(), "value".into())],
        places: vec![(6, "rack".into(), "machine".into())],
        crowded: 7,
        is_balancing: true,
        leaving: vec![(8, "why".into())],
        moves: vec![moving.clone()],
    };
    let page = by_the_page(Kind::OperateReply, &reply, 37);
    let first = |at, bytes| page.elements(at, bytes)[0];
    assert_eq!(
        [first(page.root, 16) + 8, first(page.root + 8, 20) + 12].map(|at| page.string(at)),
        ["value", "machine"]
    );
    assert_eq!(
        (page.u32(page.root + 16), page.u8(page.root + 20), page.u32(first(page.root + 21, 12))),
        (7, 1, 8)
    );
    let at = first(page.root + 29, 48);
    assert_eq!((page.string(at), page.i64(at + 8), page.string(at + 40)), (moving.topic, 1, moving.obstacle));
    assert_eq!([at + 16, at + 20, first(at + 24, 4), first(at + 32, 4)].map(|at| page.u32(at)), [2, 3, 4, 5]);
}

#[test]
fn near_readers_are_laid_out_as_the_page_says() {
    let open = OpenNear { open: Open { topic: "orders".into(), partition: 1 }, rack: "a".into() };
    let page = by_the_page(Kind::OpenNear, &open, 20);
    assert_eq!(
        (page.string(page.root), page.u32(page.root + 8), page.string(page.root + 12)),
        (open.open.topic, 1, open.rack)
    );
    let opened = Opened {
        topic_id: 1,
        start_offset: 2,
        high_watermark: 3,
        max_batch_bytes: 4,
        ack: Ack::Disk,
        quarantined: false,
    };
    let page = by_the_page(Kind::OpenedNear, &OpenedNear { opened, node: 5, shard: 6 }, 38);
    assert_eq!((page.i64(page.root), page.u32(page.root + 30), page.u32(page.root + 34)), (1, 5, 6));
}

#[test]
fn mirrors_are_laid_out_as_the_page_says() {
    use MirrorAction::*;
    let [from, topics, groups, properties] = ["from", "topics", "groups", "file"].map(String::from);
    let settings = vec![("key".into(), "value".into())];
    let spec = MirrorSpec { from: vec![from], topics, groups, properties, copies_acls: true, settings };
    for (tag, action) in
        (0..).zip([Describe, Create(spec.clone()), Alter(spec.clone()), Pause, Resume, Promote, PromoteNow])
    {
        let page = by_the_page(Kind::Mirror, &MirrorRequest { name: "old".into(), action }, 50);
        assert_eq!((page.string(page.root), page.u8(page.root + 8)), ("old".to_owned(), tag));
    }
    let partitions =
        vec![MirroredPartition { end: 1, source_end: 2, lag_ms: 3, is_stopped: true, trouble: "why".into() }];
    let (topics, problems) =
        (vec![MirroredTopic { name: "orders".into(), partitions }], vec!["problem".into()]);
    let mirror = MirrorState {
        name: "old".into(),
        spec,
        stage: MirrorStage::Ending,
        groups: 4,
        problems,
        waits_for: "waits".into(),
        topics,
    };
    let page = by_the_page(Kind::MirrorReply, &MirrorReply { mirrors: vec![mirror] }, 8);
    let first = |at, bytes| page.elements(at, bytes)[0];
    let at = first(page.root, 78);
    let (topic, partition) = (first(at + 70, 16), first(first(at + 70, 16) + 8, 33));
    assert_eq!(
        [
            at,
            first(at + 8, 8),
            at + 16,
            at + 24,
            at + 32,
            first(at + 41, 16),
            first(at + 54, 8),
            at + 62,
            topic,
            partition + 25
        ]
        .map(|at| page.string(at)),
        ["old", "from", "topics", "groups", "file", "key", "problem", "waits", "orders", "why"]
    );
    assert_eq!(([at + 40, at + 49, partition + 24].map(|at| page.u8(at)), page.u32(at + 50)), ([1, 3, 1], 4));
    assert_eq!([0, 8, 16].map(|at| page.i64(partition + at)), [1, 2, 3]);
}

#[test]
fn health_is_laid_out_as_the_page_says() {
    let (cause, words) = ("disk_hangs".to_owned(), "a write has not ended".to_owned());
    let symptoms = vec![NodeSymptom { node: 3, is_fault: true, cause: cause.clone(), words: words.clone() }];
    let reply = DescribeHealthReply { survives: Some(2), limit: "there are 5 voters".to_owned(), symptoms };
    let page = by_the_page(Kind::DescribeHealthReply, &reply, 21);
    assert_eq!(
        (page.u8(page.root), page.u32(page.root + 1), page.string(page.root + 5)),
        (1, 2, reply.limit)
    );
    let at = page.elements(page.root + 13, 21)[0];
    assert_eq!(
        (page.u32(at), page.u8(at + 4), page.string(at + 5), page.string(at + 13)),
        (3, 1, cause, words)
    );
}

#[test]
fn upgrades_are_laid_out_as_the_page_says() {
    let page = by_the_page(Kind::Upgrade, &Upgrade { action: UpgradeAction::Hold }, 1);
    assert_eq!(page.u8(page.root), 2);
    let node = NodeUpgrade { node: 3, software: "0.2.0 (a longer name)".to_owned(), newest: 2, stored: 1 };
    let obstacle = "node 2 does not run".to_owned();
    let reply = UpgradeReply { level: 1, is_held: true, rises_in_s: Some(60), obstacle, nodes: vec![node] };
    let page = by_the_page(Kind::UpgradeReply, &reply, 23);
    assert_eq!((page.u8(page.root), page.u8(page.root + 1), page.u8(page.root + 2)), (1, 1, 1));
    assert_eq!((page.u32(page.root + 3), page.string(page.root + 7)), (60, reply.obstacle));
    let at = page.elements(page.root + 15, 14)[0];
    assert_eq!((page.u32(at), page.string(at + 4)), (3, "0.2.0 (a longer name)".to_owned()));
    assert_eq!((page.u8(at + 12), page.u8(at + 13)), (2, 1));
}

#[test]
fn logins_and_rules_are_laid_out_as_the_page_says() {
    let login = Authenticate { mechanism: "SCRAM-SHA-256".to_owned(), token: vec![7] };
    let page = by_the_page(Kind::Authenticate, &login, 16);
    assert_eq!((page.string(page.root), page.u8(page.elements(page.root + 8, 1)[0])), (login.mechanism, 7));
    let done = Authenticated { token: vec![8], lifetime_ms: 9, is_done: true };
    let page = by_the_page(Kind::Authenticated, &done, 17);
    assert_eq!(page.u8(page.elements(page.root, 1)[0]), 8);
    assert_eq!((page.i64(page.root + 8), page.u8(page.root + 16)), (9, 1));

    let change = AccessRequest::Change { changes: vec![("k".into(), Some("v".into()))], old_valid_ms: 5 };
    let page = by_the_page(Kind::Access, &change, 17);
    assert_eq!((page.u8(page.root), page.i64(page.root + 9)), (3, 5));
    let at = page.elements(page.root + 1, 17)[0];
    assert_eq!((page.string(at), page.u8(at + 8), page.string(at + 9)), ("k".into(), 1, "v".into()));
    let reply =
        AccessReply { entries: vec![("k".into(), "v".into())], reason: "why".into(), is_allowed: true };
    let page = by_the_page(Kind::AccessReply, &reply, 17);
    assert_eq!(page.string(page.elements(page.root, 16)[0] + 8), "v");
    assert_eq!((page.string(page.root + 8), page.u8(page.root + 16)), (reply.reason, 1));
}

#[test]
fn metadata_is_laid_out_as_the_page_says() {
    let all = by_the_page(Kind::Metadata, &MetadataRequest { topics: None }, 9);
    assert_eq!(all.u8(all.root), 0);

    let names = vec!["a".to_owned(), "the-second-topic".to_owned()];
    let some = by_the_page(Kind::Metadata, &MetadataRequest { topics: Some(names.clone()) }, 9);
    assert_eq!(some.u8(some.root), 1);
    let read: Vec<_> = some.elements(some.root + 1, 8).into_iter().map(|at| some.string(at)).collect();
    assert_eq!(read, names);

    let nodes = vec![
        NodeMetadata { node: 1, shards: 2, address: "10.0.0.1:7171".into() },
        NodeMetadata { node: 2, shards: 4, address: String::new() },
    ];
    let topics = vec![a_topic(), a_topic()];
    let reply = MetadataReply { nodes: nodes.clone(), shards: 2, topics, unknown: names.clone() };
    let page = by_the_page(Kind::MetadataReply, &reply, 28);
    let read = page.elements(page.root, 16).into_iter();
    let node =
        |at| NodeMetadata { node: page.u32(at), shards: page.u32(at + 4), address: page.string(at + 8) };
    assert!(read.map(node).eq(nodes));
    // The form of version 1: the last 20 bytes.
    let root = page.root + 8;
    assert_eq!(page.u32(root), 2);
    let topics = page.elements(root + 4, 32);
    assert_eq!(topics.len(), 2);
    for at in topics {
        check_topic(&page, at, &a_topic());
    }
    let unknown: Vec<_> = page.elements(root + 12, 8).into_iter().map(|at| page.string(at)).collect();
    assert_eq!(unknown, names);
}

#[test]
fn topic_requests_are_laid_out_as_the_page_says() {
    let create = CreateTopic { name: "orders".into(), partitions: 12, config: a_topic().config };
    let page = by_the_page(Kind::CreateTopic, &create, 20);
    assert_eq!(page.string(page.root), "orders");
    assert_eq!(page.u32(page.root + 8), 12);
    assert_eq!(page.pairs(page.root + 12), create.config);

    let page = by_the_page(Kind::CreateTopicReply, &CreateTopicReply { topic: a_topic() }, 32);
    check_topic(&page, page.root, &a_topic());

    let config = vec![("ack".to_owned(), None), ("a longer key".to_owned(), Some("a value".to_owned()))];
    let alter = AlterTopic { partitions: 12, name: "orders".into(), config: config.clone() };
    let page = by_the_page(Kind::AlterTopic, &alter, 20);
    assert_eq!((page.u32(page.root), page.string(page.root + 4)), (12, "orders".to_owned()));
    let changes = page.elements(page.root + 12, 17).into_iter().map(|at| {
        let value = (page.body[at + 8] == 1).then(|| page.string(at + 9));
        (page.string(at), value)
    });
    assert_eq!(changes.collect::<Vec<_>>(), config);

    let validated = Validated { warnings: vec!["it drops records".to_owned()] };
    let page = by_the_page(Kind::AlterTopicReply, &validated, 8);
    let warnings = page.elements(page.root, 8).into_iter().map(|at| page.string(at));
    assert_eq!(warnings.collect::<Vec<_>>(), validated.warnings);

    let page = by_the_page(Kind::DeleteTopic, &DeleteTopic { name: "eight888".into() }, 8);
    assert_eq!(page.string(page.root), "eight888");
}

#[test]
fn open_is_laid_out_as_the_page_says() {
    let page = by_the_page(Kind::Open, &Open { topic: "ninebytes".into(), partition: 4 }, 12);
    assert_eq!(page.string(page.root), "ninebytes");
    assert_eq!(page.u32(page.root + 8), 4);

    let opened = Opened {
        topic_id: 1,
        start_offset: 2,
        high_watermark: 3,
        max_batch_bytes: 4,
        ack: Ack::Disk,
        quarantined: true,
    };
    let page = by_the_page(Kind::Opened, &opened, 30);
    assert_eq!([0, 8, 16].map(|at| page.i64(page.root + at)), [1, 2, 3]);
    assert_eq!(
        (page.u32(page.root + 24), page.u8(page.root + 28), page.u8(page.root + 29)),
        (4, Ack::Disk.flags(), 1)
    );
}

#[test]
fn produce_and_fetch_are_laid_out_as_the_page_says() {
    let page = by_the_page(Kind::Produced, &Produced { base_offset: 1, start_offset: -2 }, 16);
    assert_eq!([0, 8].map(|at| page.i64(page.root + at)), [1, -2]);

    let fetch = Fetch { offset: 1, max_bytes: 2, min_bytes: 3, max_wait_ms: 4 };
    let page = by_the_page(Kind::Fetch, &fetch, 20);
    assert_eq!(page.i64(page.root), 1);
    assert_eq!([8, 12, 16].map(|at| page.u32(page.root + at)), [2, 3, 4]);

    let page = by_the_page(Kind::Fetched, &Fetched { start_offset: 1, high_watermark: 2 }, 16);
    assert_eq!([0, 8].map(|at| page.i64(page.root + at)), [1, 2]);
}

#[test]
fn positions_are_laid_out_as_the_page_says() {
    let positions = [
        (Position::Begin, 0, 0),
        (Position::End, 1, 0),
        (Position::Offset(-9), 2, -9),
        (Position::Time(1_700_000_000_000), 3, 1_700_000_000_000),
    ];
    for (at, variant, value) in positions {
        let page = by_the_page(Kind::ListOffsets, &ListOffsets { at }, 9);
        assert_eq!((page.u8(page.root), page.i64(page.root + 1)), (variant, value), "{at:?}");
    }
    let reply = ListOffsetsReply { offset: 1, timestamp: -1, start_offset: 3, high_watermark: 4 };
    let page = by_the_page(Kind::ListOffsetsReply, &reply, 32);
    assert_eq!([0, 8, 16, 24].map(|at| page.i64(page.root + at)), [1, -1, 3, 4]);
}

#[test]
fn subscriptions_are_laid_out_as_the_page_says() {
    let subscribe = Subscribe { from: Position::Offset(5), credit_bytes: 6 };
    let page = by_the_page(Kind::Subscribe, &subscribe, 13);
    assert_eq!((page.u8(page.root), page.i64(page.root + 1), page.u32(page.root + 9)), (2, 5, 6));

    let subscribed = Subscribed { next_offset: 1, start_offset: 2, high_watermark: 3 };
    let page = by_the_page(Kind::Subscribed, &subscribed, 24);
    assert_eq!([0, 8, 16].map(|at| page.i64(page.root + at)), [1, 2, 3]);

    let page = by_the_page(Kind::Delivery, &Delivery { high_watermark: 8 }, 8);
    assert_eq!(page.i64(page.root), 8);
    let page = by_the_page(Kind::Credit, &Credit { bytes: 8 }, 4);
    assert_eq!(page.u32(page.root), 8);
    let page = by_the_page(Kind::Unsubscribe, &Unsubscribe { subscription: 8 }, 4);
    assert_eq!(page.u32(page.root), 8);
}

#[test]
fn transactions_are_laid_out_as_the_page_says() {
    let end = TransactionAction::End { producer: 5, epoch: 6, is_commit: true };
    for (action, number) in [(TransactionAction::Begin { timeout_ms: 9 }, 0), (end, 1)] {
        let request = TransactionRequest { id: "billing".into(), action };
        let page = by_the_page(Kind::Transaction, &request, 20);
        assert_eq!((page.string(page.root), page.u8(page.root + 8)), ("billing".to_owned(), number));
        match number {
            0 => assert_eq!(page.u32(page.root + 9), 9),
            _ => {
                let fields = (page.i64(page.root + 9), page.u16(page.root + 17), page.u8(page.root + 19));
                assert_eq!(fields, (5, 6, 1));
            }
        }
    }
    let page = by_the_page(Kind::TransactionReply, &TransactionReply { producer: 5, epoch: 6 }, 10);
    assert_eq!((page.i64(page.root), page.u16(page.root + 8)), (5, 6));

    let join = Join { transaction: "billing".into(), producer: 5, epoch: 6 };
    let page = by_the_page(Kind::Join, &join, 18);
    let fields = (page.string(page.root), page.i64(page.root + 8), page.u16(page.root + 16));
    assert_eq!(fields, ("billing".to_owned(), 5, 6));
}

#[test]
fn producers_with_a_name_are_laid_out_as_the_page_says() {
    let page = by_the_page(Kind::Resume, &Resume { name: "import".into() }, 8);
    assert_eq!(page.string(page.root), "import");

    let resumed = Resumed { producer: 5, epoch: 6, sequence: 7, offset: 8 };
    let page = by_the_page(Kind::Resumed, &resumed, 22);
    assert_eq!((page.i64(page.root), page.u16(page.root + 8)), (5, 6));
    assert_eq!((page.u32(page.root + 10), page.i64(page.root + 14)), (7, 8));
}

#[test]
fn workers_are_laid_out_as_the_page_says() {
    let page = by_the_page(Kind::Work, &Work { group: "billing".into(), lock_ms: 5 }, 12);
    assert_eq!((page.string(page.root), page.u32(page.root + 8)), ("billing".into(), 5));
    let page = by_the_page(Kind::Working, &Working { lock_ms: 6 }, 4);
    assert_eq!(page.u32(page.root), 6);
    let page = by_the_page(Kind::Want, &Want { records: 7, waits: true }, 5);
    assert_eq!((page.u32(page.root), page.u8(page.root + 4)), (7, 1));

    let range = JobRange { first: 8, count: 9, deliveries: 2 };
    let page = by_the_page(Kind::Jobs, &Jobs { ranges: vec![range; 2], has_more: true }, 9);
    let at = page.elements(page.root, 16)[1];
    assert_eq!((page.i64(at), page.u32(at + 8), page.u32(at + 12), page.u8(page.root + 8)), (8, 9, 2, 1));

    let outcomes = [
        JobOutcome::Acknowledge,
        JobOutcome::Release,
        JobOutcome::RetryAfter(4),
        JobOutcome::Reject("why".into()),
        JobOutcome::Unread,
        JobOutcome::Extend,
    ];
    let page =
        by_the_page(Kind::Settle, &Settle { worker: 3, ranges: outcomes.map(|one| (range, one)).into() }, 12);
    let at = page.elements(page.root + 4, 25);
    assert_eq!(Vec::from_iter(at.iter().map(|at| page.u8(at + 16))), [0, 1, 2, 3, 4, 5]);
    assert_eq!((page.u32(page.root), page.i64(at[2] + 17), page.string(at[3] + 17)), (3, 4, "why".into()));
    let page = by_the_page(Kind::Settled, &Settled { refused: vec![(1, 69), (4, 70)] }, 8);
    let at = page.elements(page.root, 6)[1];
    assert_eq!((page.u32(at), page.u16(at + 4)), (4, 70));
}

#[test]
fn queues_are_laid_out_as_the_page_says() {
    let create = QueueAction::Create { topic: "orders".into(), from: Position::Time(5) };
    let actions = [
        create,
        QueueAction::Alter(Vec::new()),
        QueueAction::Settings,
        QueueAction::Describe,
        QueueAction::Delete,
        QueueAction::List,
        QueueAction::Reset { topic: "orders".into(), starts: vec![(1, 2), (3, 4)] },
        QueueAction::Redrive { topic: "orders".into(), records: vec![(1, 2)] },
        QueueAction::Discard { topic: "orders".into(), records: vec![(1, 2)] },
        QueueAction::Schedule { topic: "orders".into() },
    ];
    for (number, action) in (0..).zip(actions) {
        let page = by_the_page(Kind::Queue, &QueueRequest { group: "billing".into(), action }, 26);
        assert_eq!((page.string(page.root), page.u8(page.root + 8)), ("billing".into(), number));
        assert!(number > 0 || (page.string(page.root + 9), page.i64(page.root + 18)) == ("orders".into(), 5));
        if number == 6 {
            let at = page.elements(page.root + 17, 12)[1];
            assert_eq!((page.string(page.root + 9), page.u32(at), page.i64(at + 4)), ("orders".into(), 3, 4));
        }
    }
    let (topic, trouble) = ("orders".into(), "full".into());
    let one = QueuePartition {
        topic,
        partition: 1,
        start: 2,
        lag: 3,
        out: 4,
        delayed: 5,
        dead: 6,
        lost: 7,
        workers: 8,
        oldest_ms: Some(9),
        trouble,
    };
    let page = by_the_page(Kind::QueueReply, &QueueReply::Described(vec![one; 2]), 9);
    let at = page.elements(page.root + 1, 81)[1];
    assert_eq!((page.u8(page.root), page.string(at), page.u32(at + 8)), (2, "orders".into(), 1));
    assert_eq!([12, 20, 28, 36, 44, 52, 65].map(|field| page.i64(at + field)), [2, 3, 4, 5, 6, 7, 9]);
    assert_eq!((page.u32(at + 60), page.string(at + 73)), (8, "full".into()));
}

#[test]
fn errors_are_laid_out_as_the_page_says() {
    let reply = ErrorReply::new(ErrorCode::DiskFull, "no space on /data");
    let page = by_the_page(Kind::Error, &reply, 11);
    assert_eq!((page.u16(page.root), page.u8(page.root + 2)), (41, 1));
    assert_eq!(page.string(page.root + 3), "no space on /data");
}

#[test]
fn a_payload_is_counted_but_not_copied() {
    let head = encode_with_payload(Kind::Delivery, 3, 4, 0, &Delivery { high_watermark: 5 }, 1000);
    assert_eq!(head.len(), 24);
    assert_eq!(&head[..8], [0xf0, 0x03, 0, 0, 0x95, 0, 1, 0]);
    let mut whole = head.to_vec();
    whole.resize(24 + 1000, 0xab);
    assert_eq!(frame_of(&whole).payload, &[0xab; 1000]);
}

#[test]
fn a_produce_is_a_header_and_a_batch() {
    let head = encode_with_payload(Kind::Produce, 3, 4, Ack::Memory.flags(), &(), 100);
    assert_eq!(&head[..], [100, 0, 0, 0, 0x12, 1, 0, 0, 3, 0, 0, 0, 4, 0, 0, 0]);
}

#[test]
fn a_frame_without_a_body_is_its_header() {
    let ping = encode(Kind::Ping, 3, 0, 0, &());
    assert_eq!(&ping[..], [0, 0, 0, 0, 0x05, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(frame_of(&ping).message::<()>(), Ok(()));
}

#[test]
fn a_list_too_long_for_body_words_fills_its_frame() {
    let partition = PartitionMetadata { partition: 0, shard: 0, leader: 0, leader_epoch: 0 };
    let topic = TopicMetadata { partitions: vec![partition; 10_000], ..a_topic() };
    let reply = MetadataReply { nodes: vec![], shards: 1, topics: vec![topic; 5], unknown: vec![] };
    let bytes = try_encode(Kind::MetadataReply, 1, 0, 0, &reply).expect("within the frame");
    assert_eq!(&bytes[6..8], [0xff, 0xff]);
    let frame = frame_of(&bytes);
    assert!(frame.payload.is_empty());
    assert_eq!(frame.message::<MetadataReply>(), Ok(reply));
}

#[test]
fn requests_about_the_object_store_are_laid_out_as_the_page_says() {
    use RemoteRequest::*;
    let address =
        Some(StoreAddress { url: "url".into(), endpoint: "endpoint".into(), region: "region".into() });
    let [point_ms, keep_ms, copy_rate, fetch_rate] = [1, 2, 3, 4].map(Some);
    let spec =
        RemoteSpec { address: address.clone(), point_ms, keep_ms, copy_rate, fetch_rate, is_urgent: true };
    let (topic, new_name, settings) =
        (Some("old".into()), Some("new".into()), vec![("key".into(), "value".into())]);
    let restore = RestoreSpec {
        from: address,
        topic,
        new_name,
        at_ms: Some(5),
        is_drill: true,
        settings,
        ..Default::default()
    };
    let all = [
        Describe,
        Set(spec.clone()),
        Unset,
        ListPoints(None),
        MakePoint,
        Restore(restore),
        CancelRestore,
        BeginCheck(true),
        DescribeCheck,
    ];
    let pages = all.map(|request| by_the_page(Kind::Remote, &request, 64));
    assert!(pages.iter().map(|page| page.u8(page.root)).eq(0..9));
    let (page, at) = (&pages[1], pages[1].root + 1);
    assert_eq!([1, 9, 17].map(|field| page.string(at + field)), ["url", "endpoint", "region"]);
    assert_eq!(([26, 35, 44, 53].map(|field| page.i64(at + field)), page.u8(at + 61)), ([1, 2, 3, 4], 1));
    let (page, at) = (&pages[5], pages[5].root + 1);
    assert_eq!(
        ([26, 35].map(|field| page.string(at + field)), page.i64(at + 44)),
        (["old", "new"].map(String::from), 5)
    );
    assert_eq!(([52, 53, 54].map(|field| page.u8(at + field)), page.pairs(at + 55).len()), ([0, 1, 0], 1));
}

#[test]
fn the_reply_about_the_object_store_is_laid_out_as_the_page_says() {
    let topics =
        vec![RemoteTopic { name: "orders".into(), remote_bytes: 6, due_ms: 7, ..Default::default() }];
    let restore =
        Some(RestoreProgress { point_ms: 8, topics: 9, partitions: 10, obstacles: vec!["obstacle".into()] });
    let status =
        RemoteStatus { point_ms: Some(11), exact_point_ms: Some(12), topics, restore, ..Default::default() };
    let check = Some(RemoteCheck {
        point_ms: 13,
        failure: "failure".into(),
        bytes: 14,
        fault_count: 15,
        ..Default::default()
    });
    let (points, notes) = (vec![RestorePoint { time_ms: 16, is_exact: true }], vec!["note".into()]);
    let page = by_the_page(
        Kind::RemoteReply,
        &RemoteReply { status, points, notes, waits: Some((17, 18)), check },
        229,
    );
    let (at, first) = (page.root, |at, bytes| page.elements(at, bytes)[0]);
    let topic = first(at + 89, 46);
    let numbers = [
        topic + 14,
        topic + 38,
        at + 98,
        at + 64,
        at + 73,
        at + 156,
        at + 197,
        at + 213,
        first(at + 122, 9),
        at + 139,
        at + 147,
    ];
    assert_eq!(numbers.map(|at| page.i64(at)), [6, 7, 8, 11, 12, 13, 14, 15, 16, 17, 18]);
    let texts = [topic, first(at + 114, 8), first(at + 130, 8), at + 165];
    assert_eq!(texts.map(|at| page.string(at)), ["orders", "obstacle", "note", "failure"]);
}
