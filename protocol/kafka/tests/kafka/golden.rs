//! Compares the bytes of this crate with those that Kafka's own classes write.
//! `scripts/generate/kafka-golden` puts them into `golden.txt`, for every request and version that
//! `docs/kafka.md` names.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use ringlog_kafka::fetched::{self, FetchedPartition, FetchedTopic};
use ringlog_kafka::group_log::{Committed, Entry, Generation, MemberInfo, MemberPartitions, StoredMember};
use ringlog_kafka::kinds::{ReplyBody, RequestBody};
use ringlog_kafka::request::{LENGTH_BYTES, Request};
use ringlog_kafka::{Uuid, assignment, reply, transaction_log};

use crate::common::{golden, is_of_library, with_kinds};

/// The correlation id of every request and reply.
const CORRELATION: i32 = 77;

/// Decodes a request and encodes it again.
fn request_again<T: RequestBody + Encodable>(request: &Request) -> Bytes {
    let mut frame = BytesMut::new();
    let header = RequestHeader::default()
        .with_request_api_key(request.key)
        .with_request_api_version(request.version)
        .with_correlation_id(request.correlation)
        .with_client_id(request.client.clone());
    let kind = ApiKey::try_from(request.key).expect("a known kind");
    header.encode(&mut frame, kind.request_header_version(request.version)).expect("a valid header");
    let body = request.body::<T>().expect("a valid body");
    body.encode(&mut frame, request.version).expect("a valid request");
    frame.freeze()
}

/// Decodes a reply and encodes it again, without the length.
fn reply_again<T: ReplyBody + Decodable + HeaderVersion>(version: i16, mut frame: Bytes) -> Bytes {
    let _header = frame.split_to(if T::header_version(version) > 0 { 5 } else { 4 });
    let body = T::decode(&mut frame, version).expect("a valid reply");
    reply::encode(version, CORRELATION, &body).expect("a valid reply").split_off(LENGTH_BYTES)
}

type Again = (fn(&Request) -> Bytes, fn(i16, Bytes) -> Bytes);

macro_rules! kinds {
    ($($name:ident: $request:ident, $reply:ident;)*) => {
        fn again(name: &str) -> Again {
            match name {
                $(stringify!($name) => (request_again::<$request>, reply_again::<$reply>),)*
                _ => panic!("{name} is not in the list of this test"),
            }
        }
    };
}

with_kinds!(kinds);

#[test]
fn requests_are_read_and_have_kafkas_bytes() {
    for (name, version, bytes) in golden("request").filter(is_of_library) {
        let frame = &bytes[0];
        let request = Request::read(frame.clone()).expect(name);
        assert_eq!((request.version, request.correlation), (version, CORRELATION), "{name}");
        assert!(matches!(request.client.as_deref(), None | Some("a client")), "{name} {version}");
        assert_eq!(again(name).0(&request), frame, "{name} {version}");
        for end in 0..frame.len() {
            assert!(Request::read(frame.slice(..end)).is_err(), "{name} {version} has only {end} bytes");
        }
    }
}

#[test]
fn replies_have_kafkas_bytes() {
    for (name, version, bytes) in golden("reply").filter(is_of_library) {
        assert_eq!(again(name).1(version, bytes[0].clone()), bytes[0], "{name} {version}");
    }
}

/// The broker sends these requests to the coordinator of the group or transaction, without decoding them.
#[test]
fn requests_to_coordinators_begin_with_the_name_that_they_are_about() {
    let of_groups = [
        "JoinGroup",
        "SyncGroup",
        "Heartbeat",
        "LeaveGroup",
        "OffsetCommit",
        "OffsetDelete",
        "ConsumerGroupHeartbeat",
        "ShareGroupHeartbeat",
        "AlterShareGroupOffsets",
        "DeleteShareGroupOffsets",
        "AddPartitionsToTxn",
        "AddOffsetsToTxn",
        "EndTxn",
    ];
    for (name, version, bytes) in golden("request").filter(|(name, ..)| of_groups.contains(name)) {
        let request = Request::read(bytes[0].clone()).expect(name);
        assert_eq!(request.first_string().as_deref().ok(), Some("s1é"), "{name} {version}");
    }
}

#[test]
fn fetched_batches_have_kafkas_bytes() {
    for (_, version, bytes) in golden("fetched") {
        let mut body = bytes[0].slice(if version >= 12 { 5 } else { 4 }..);
        let reply = FetchResponse::decode(&mut body, version).expect("a valid reply");
        let topics = reply.responses.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| FetchedPartition {
                index: partition.partition_index,
                error: partition.error_code,
                high_watermark: partition.high_watermark,
                start_offset: partition.log_start_offset,
                last_stable_offset: partition.last_stable_offset,
                aborted: partition
                    .aborted_transactions
                    .map(|aborted| aborted.iter().map(|one| (one.producer_id.0, one.first_offset)).collect()),
                // The bytes are split into several slices, as they are when they come from a log.
                batches: partition
                    .records
                    .expect("no null")
                    .chunks(150)
                    .map(Bytes::copy_from_slice)
                    .collect(),
            });
            FetchedTopic { name: topic.topic.0, id: topic.topic_id, partitions: partitions.collect() }
        });
        let session = (reply.error_code, reply.session_id);
        let frame = fetched::encode(version, CORRELATION, session, 0, &topics.collect::<Vec<_>>()).concat();
        assert_eq!(frame[..LENGTH_BYTES], (bytes[0].len() as i32).to_be_bytes());
        assert_eq!(frame[LENGTH_BYTES..], bytes[0], "version {version}");
    }
}

/// A test of the broker compares `docs/kafka.md` with the versions that the broker supports.
#[test]
fn every_version_that_the_page_names_is_compared() {
    let page = include_str!("../../../../docs/kafka.md");
    let table = page.split("| number | request | versions |").nth(1).expect("the table").lines().skip(2);
    let mut named = Vec::new();
    for row in table.take_while(|line| line.starts_with('|')) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let (first, last) = cells[3].split_once(" to ").expect("the first and the last version");
        let (first, last): (i16, i16) = (first.parse().expect("a number"), last.parse().expect("a number"));
        // Kafka 4 names versions 0 to 2 as well, and has no bytes for them.
        let first = if cells[2] == "Produce" { 3 } else { first };
        named.extend((first..=last).map(|version| (cells[2], version)));
    }
    for kind in ["request", "reply", "fetched"] {
        let is_compared = |(name, _): &(&str, i16)| kind != "fetched" || *name == "Fetch";
        // Each version occurs twice: with all values set, and with null where it is allowed.
        let twice = named.iter().copied().filter(is_compared).flat_map(|version| [version; 2]);
        let compared = golden(kind).map(|(name, version, _)| (name, version));
        assert_eq!(compared.collect::<Vec<_>>(), twice.collect::<Vec<_>>(), "{kind}");
    }
}

#[test]
fn assignments_of_members_are_read() {
    for (_, version, bytes) in golden("assignment") {
        let topics = vec![("s1é".to_owned(), vec![int(2), int(3)]), ("s4é".to_owned(), vec![int(5)])];
        assert_eq!(assignment::read(&bytes[0]), Some(topics), "version {version}");
    }
}

/// The value that `scripts/generate/kafka-golden` gives to the n-th field of a message.
fn int(field: i32) -> i32 {
    0x100_0000 + field
}

fn long(field: i64) -> i64 {
    0x100_0000_0000_0000 + field
}

fn uuid(field: u64) -> Uuid {
    Uuid::from_u64_pair(field, !field)
}

fn string(field: i32) -> String {
    format!("s{field}é")
}

/// The entries whose fields all have a value.
fn full_entries() -> Vec<Entry> {
    let committed = Committed {
        topic: Uuid::from_u64_pair(7, 8),
        offset: long(4),
        leader_epoch: int(5),
        metadata: string(6),
        committed_ms: long(7),
    };
    let member = StoredMember {
        id: string(7),
        instance: Some(string(8)),
        client: string(9),
        host: string(10),
        rebalance_ms: int(11),
        session_ms: int(12),
        subscription: vec![13; 128],
        assignment: vec![14; 128],
    };
    let other = StoredMember {
        id: string(15),
        instance: None,
        client: string(16),
        host: string(17),
        rebalance_ms: int(18),
        session_ms: int(19),
        subscription: vec![20],
        assignment: vec![21],
    };
    let generation = Generation {
        protocol_type: string(2),
        number: int(3),
        protocol: Some(string(4)),
        leader: Some(string(5)),
        changed_ms: long(6),
        members: vec![member, other],
    };
    let info = MemberInfo {
        instance: Some(string(3)),
        rack: Some(string(4)),
        client: string(5),
        host: string(6),
        topics: vec![string(7), string(8)],
        pattern: Some(string(9)),
        rebalance_ms: int(10),
        assignor: Some(string(11)),
        classic: None,
    };
    let assigned = vec![(uuid(5), vec![int(6), int(7)]), (uuid(8), vec![int(9)])];
    let revoking = vec![(uuid(10), vec![int(11), int(12)]), (uuid(13), vec![int(14)])];
    let partitions = MemberPartitions { epoch: int(3), previous_epoch: int(4), assigned, revoking };
    let (group, member) = (string(1), string(2));
    vec![
        Entry::Offset { group: group.clone(), topic: string(2), partition: int(3), value: Some(committed) },
        Entry::Group { group: group.clone(), value: Some(generation) },
        Entry::Epoch { group: group.clone(), value: Some(int(2)) },
        Entry::Member { group: group.clone(), member: member.clone(), value: Some(info) },
        Entry::Partitions { group, member, value: Some(partitions) },
    ]
}

#[test]
fn entries_of_groups_have_kafkas_bytes() {
    let records: Vec<Vec<Bytes>> = golden("record").map(|(_, _, record)| record).collect();
    let read = records.iter().map(|record| {
        let entry = Entry::decode(&record[0], Some(&record[1])).expect("a valid record");
        assert_eq!(entry.encode(), (record[0].to_vec(), Some(record[1].to_vec())), "{entry:?}");
        entry
    });
    let read: Vec<Entry> = read.collect();
    for entry in full_entries() {
        assert!(read.contains(&entry), "{entry:?} is not in {read:?}");
    }
}

#[test]
fn records_of_transactions_have_kafkas_bytes() {
    let read = golden("transaction").map(|(_, _, record)| {
        let (id, transaction) =
            transaction_log::decode(&record[0], Some(&record[1])).expect("a valid record");
        let encoded = transaction_log::encode(&id, transaction.as_ref());
        assert_eq!(encoded, (record[0].to_vec(), Some(record[1].to_vec())), "{transaction:?}");
        transaction.expect("it has a value").phase
    });
    assert!(read.eq(transaction_log::PHASES), "all phases, in the order of Kafka's numbers");
}
