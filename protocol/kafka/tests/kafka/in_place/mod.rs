//! The broker reads the frequent requests in place. The library must read them in the same way, and write
//! the same replies.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use ringlog_fuzz::Target;
use ringlog_kafka::fetch::{Asked, Fetch};
use ringlog_kafka::heartbeat::Heartbeat;
use ringlog_kafka::kinds::RequestBody;
use ringlog_kafka::offset_commit::{Offset, OffsetCommit};
use ringlog_kafka::produce::{Batch, Produce};
use ringlog_kafka::reply::{encode, text};
use ringlog_kafka::request::Request;
use ringlog_kafka::share::ShareRequest;
use ringlog_kafka::{Header, Topic};

use crate::common::golden;

const DECLINED: &str = "it is left to the library";

/// A request without its length.
fn request<R: kafka_protocol::protocol::Request>(version: i16, body: &R) -> Vec<u8> {
    let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
    let mut bytes = Vec::new();
    header.with_client_id(Some(text("c"))).encode(&mut bytes, R::header_version(version)).unwrap();
    body.encode(&mut bytes, version).unwrap();
    bytes
}

/// Runs a target whose seeds must all be read in place.
fn fuzz(name: &'static str, seeds: impl Iterator<Item = Vec<u8>>, compare: fn(&[u8]) -> Option<()>) {
    let seeds = seeds.inspect(|seed| compare(seed).expect("a usual request is read in place"));
    Target::new(name).seeds(seeds).run(|bytes| compare(bytes).ok_or(DECLINED.to_owned()));
}

/// Decodes, with the library, a request that was read in place.
fn decoded<T: RequestBody>(bytes: &[u8], kind: ApiKey, header: Header, client: &str) -> T {
    let request = Request::read(Bytes::copy_from_slice(bytes)).expect("the header is valid");
    assert_eq!(request.key, kind as i16);
    assert_eq!(header, Header { version: request.version, correlation: request.correlation });
    assert_eq!(client, request.client.as_deref().unwrap_or_default());
    request.body().expect("the body is valid")
}

#[test]
fn fuzz_produces_in_place() {
    let seeds = (3..=12).map(|version| {
        let data =
            |index| PartitionProduceData::default().with_index(index).with_records(Some(vec![7; 9].into()));
        let topic = |name| {
            let topic = TopicProduceData::default().with_name(TopicName(text(name)));
            topic.with_partition_data(vec![data(1), data(2)])
        };
        let id = (version % 2 == 0).then(|| TransactionalId(text("id")));
        let body = ProduceRequest::default().with_transactional_id(id);
        request(version, &body.with_topic_data(vec![topic("a"), topic("bc")]))
    });
    fuzz("kafka_produce", seeds, |bytes| {
        let found = Produce::read(bytes)?;
        let header = Header { version: found.version, correlation: found.correlation };
        let body: ProduceRequest = decoded(bytes, ApiKey::Produce, header, found.client);
        let id = body.transactional_id.as_ref().map(|id| id.as_str());
        assert_eq!((found.transaction, found.acks), (id, body.acks));
        let batches = body.topic_data.iter().flat_map(|topic| {
            topic.partition_data.iter().map(|data| Batch {
                topic: &topic.name,
                partition: data.index,
                records: data.records.as_ref().unwrap(),
            })
        });
        assert!(found.batches().eq(batches));
        Some(())
    });
}

/// No other decoder reads a fetch, so this one must also accept all that the library accepts. It does not
/// look into tagged fields, so it may accept more.
#[test]
fn fuzz_fetches_in_place() {
    let seeds = golden("request").filter(|(name, ..)| *name == "Fetch").map(|(.., bytes)| bytes[0].to_vec());
    fuzz("kafka_fetch", seeds, |bytes| {
        let in_place = Fetch::read(bytes);
        let request = Request::read(Bytes::copy_from_slice(bytes)).ok().filter(|request| request.key == 1)?;
        let body: FetchRequest = request.body().ok()?;
        let found = Fetch::of(&request).expect("the library has read it");
        for found in in_place.into_iter().chain([found]) {
            assert_eq!(found.header, Header { version: request.version, correlation: request.correlation });
            let limits = (body.max_wait_ms, body.min_bytes, body.max_bytes);
            assert_eq!((found.max_wait_ms, found.min_bytes, found.max_bytes), limits);
            assert_eq!(found.is_committed, body.isolation_level == 1);
            assert_eq!((found.session, found.epoch), (body.session_id, body.session_epoch));
            let asked = body.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|one| Asked {
                    topic: Topic { name: &topic.topic, id: topic.topic_id },
                    partition: one.partition,
                    leader_epoch: one.current_leader_epoch,
                    offset: one.fetch_offset,
                    max_bytes: one.partition_max_bytes,
                })
            });
            assert!(found.partitions.eq(asked));
            let forgotten = body.forgotten_topics_data.iter().flat_map(|topic| {
                topic.partitions.iter().map(|one| (Topic { name: &topic.topic, id: topic.topic_id }, *one))
            });
            assert!(found.forgotten.eq(forgotten));
        }
        in_place.map(drop)
    });
}

#[test]
fn fuzz_heartbeats_in_place() {
    let (group, member) = (|| GroupId(text("group")), || text("member"));
    let classic = (0..=4).map(|version| {
        let body = HeartbeatRequest::default().with_group_id(group()).with_member_id(member());
        request(version, &body.with_group_instance_id((version >= 3).then(|| text("instance"))))
    });
    let of_consumers = (0..=1).map(|version| {
        let body = ConsumerGroupHeartbeatRequest::default().with_group_id(group());
        request(version, &body.with_member_id(member()).with_member_epoch(5))
    });
    fuzz("kafka_heartbeat", classic.chain(of_consumers), |bytes| {
        let found = Heartbeat::read(bytes)?;
        let Header { version, correlation } = found.header;
        let (group, member, instance) =
            (GroupId(text(found.group)), text(found.member), found.instance.map(text));
        let reply = if found.is_classic {
            let body = HeartbeatRequest::default().with_group_id(group).with_member_id(member);
            let body = body.with_group_instance_id(instance).with_generation_id(found.generation);
            assert_eq!(body, decoded(bytes, ApiKey::Heartbeat, found.header, found.client));
            encode(version, correlation, &HeartbeatResponse::default())
        } else {
            let body =
                ConsumerGroupHeartbeatRequest::default().with_group_id(group).with_instance_id(instance);
            let body = body.with_member_id(member.clone()).with_member_epoch(found.generation);
            assert_eq!(body, decoded(bytes, ApiKey::ConsumerGroupHeartbeat, found.header, found.client));
            let reply = ConsumerGroupHeartbeatResponse::default().with_member_id(Some(member));
            encode(
                version,
                correlation,
                &reply.with_member_epoch(found.generation).with_heartbeat_interval_ms(9),
            )
        };
        let mut written = BytesMut::new();
        found.put_reply(&mut written, 9);
        assert_eq!(written, reply.unwrap());
        Some(())
    });
}

#[test]
fn fuzz_commits_in_place() {
    let seeds = (2..=9).map(|version| {
        let offset = |index, metadata: Option<&str>| {
            let offset = OffsetCommitRequestPartition::default().with_partition_index(index);
            offset.with_committed_offset(77).with_committed_metadata(metadata.map(text))
        };
        let topic = |name| {
            let topic = OffsetCommitRequestTopic::default().with_name(TopicName(text(name)));
            topic.with_partitions(vec![offset(1, None), offset(2, Some("note"))])
        };
        let body = OffsetCommitRequest::default().with_group_id(GroupId(text("group")));
        request(version, &body.with_member_id(text("member")).with_topics(vec![topic("a"), topic("bc")]))
    });
    fuzz("kafka_offset_commit", seeds, |bytes| {
        let found = OffsetCommit::read(bytes)?;
        let body: OffsetCommitRequest = decoded(bytes, ApiKey::OffsetCommit, found.header, found.client);
        assert_eq!((found.group, found.member), (body.group_id.as_str(), body.member_id.as_str()));
        assert_eq!(found.instance, body.group_instance_id.as_deref());
        assert_eq!((found.generation, -1), (body.generation_id_or_member_epoch, body.retention_time_ms));
        let offsets = body.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|one| Offset {
                topic: &topic.name,
                partition: one.partition_index,
                offset: one.committed_offset,
                leader_epoch: one.committed_leader_epoch,
                metadata: one.committed_metadata.as_ref().map_or("", StrBytes::as_str),
            })
        });
        assert!(found.offsets.eq(offsets));
        let topics = body.topics.chunk_by(|one, next| one.name == next.name).map(|same| {
            let refused = OffsetCommitResponsePartition::default().with_error_code(15);
            let all = same.iter().flat_map(|topic| &topic.partitions);
            let partitions = all.map(|one| refused.clone().with_partition_index(one.partition_index));
            OffsetCommitResponseTopic::default()
                .with_name(same[0].name.clone())
                .with_partitions(partitions.collect())
        });
        let (reply, mut written) =
            (OffsetCommitResponse::default().with_topics(topics.collect()), BytesMut::new());
        found.put_reply(&mut written, 15);
        assert_eq!(written, encode(found.header.version, found.header.correlation, &reply).unwrap());
        Some(())
    });
}

/// The result is compared with the library only for version 1.
#[test]
fn fuzz_share_requests() {
    let is_share = |name: &str| ["ShareFetch", "ShareAcknowledge"].contains(&name);
    let seeds = golden("request").filter(|(name, ..)| is_share(name)).map(|(.., bytes)| bytes[0].to_vec());
    fuzz("kafka_share", seeds, |bytes| {
        let request =
            Request::read(Bytes::copy_from_slice(bytes)).ok().filter(|one| [78, 79].contains(&one.key))?;
        let found = ShareRequest::of(&request)?;
        assert_eq!(found.limits.is_some(), request.key == 78);
        let mut body = bytes;
        RequestHeader::decode(&mut body, 2).ok()?;
        if let (78, 1, Some(limits)) = (request.key, request.version, found.limits) {
            let body = ShareFetchRequest::decode(&mut body, 1).ok()?;
            assert_eq!(
                (found.epoch, &*found.member),
                (body.share_session_epoch, &*body.member_id.unwrap_or_default())
            );
            assert_eq!(
                (limits.wait_ms, limits.bytes, limits.records),
                (body.max_wait_ms, body.max_bytes, body.max_records)
            );
            let batches = body
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .flat_map(|one| &one.acknowledgement_batches);
            let own =
                found.partitions.iter().flat_map(|(_, all)| all).map(|one| (one.offsets.clone(), &one.types));
            assert!(own.eq(batches.map(|one| (one.first_offset..=one.last_offset, &one.acknowledge_types))));
            let forgotten = body
                .forgotten_topics_data
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|one| (topic.topic_id, *one)));
            assert!(forgotten.eq(found.forgotten));
        }
        Some(())
    });
}
