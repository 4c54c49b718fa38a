//! ShareFetch and ShareAcknowledge (KIP-932), and the reply to DescribeShareGroupOffsets. `kafka-protocol`
//! lacks their newest versions, and would copy the batches.

use std::ops::RangeInclusive;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ApiKey;
use uuid::Uuid;

use crate::cursor::{Cursor, Header, Topic};
use crate::request::Request;
use crate::writer::Writer;

/// The first version in which a client can renew its locks (KIP-1222).
const WITH_RENEWAL: i16 = 2;

/// A partition, by the id of its topic.
pub type Partition = (Uuid, i32);

/// A ShareFetch or a ShareAcknowledge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareRequest {
    /// The group. Empty if it is null.
    pub group: String,
    /// The member. Empty if it is null.
    pub member: String,
    /// The number of the request in its session. 0 opens the session, and -1 closes it.
    pub epoch: i32,
    /// The limits of a ShareFetch. `None` for a ShareAcknowledge.
    pub limits: Option<Limits>,
    /// A fetch adds these partitions to the session.
    pub partitions: Vec<(Partition, Vec<Acknowledgement>)>,
    /// A fetch removes these partitions from the session.
    pub forgotten: Vec<Partition>,
}

/// The limits of a ShareFetch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// How long the fetch may wait for a record.
    pub wait_ms: i32,
    /// The most bytes, unless the first batch is larger.
    pub bytes: i32,
    /// The most records. A fetch that renews locks wants none.
    pub records: i32,
}

/// The outcomes of some records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The offsets of the records.
    pub offsets: RangeInclusive<i64>,
    /// One type for all offsets, or one for each offset: 0 gap, 1 accept, 2 release, 3 reject, 4 renew.
    pub types: Vec<i8>,
}

impl ShareRequest {
    /// Decodes the body of a request. `None` if a field is invalid.
    pub fn of(request: &Request) -> Option<ShareRequest> {
        let (left, version) = (&request.body[..], request.version);
        let from = &mut Cursor { left, version, is_flexible: true, has_ids: true, is_strict: false };
        let mut text = || Some(from.text()?.unwrap_or_default().to_owned());
        let (group, member, epoch) = (text()?, text()?, from.i32()?);
        let is_fetch = request.key == ApiKey::ShareFetch as i16;
        let limits = if is_fetch { Some(read_limits(from)?) } else { None };
        // The flag is ignored: the types of the acknowledgements show whether a request renews locks.
        let _renews = from.in_versions(WITH_RENEWAL.., 0, Cursor::i8)?;
        let partitions = by_topic(from, |from, topic| {
            let read = ((topic, from.i32()?), list(from, read_acknowledgement)?);
            from.tags().map(|()| read)
        })?;
        let forgotten =
            if is_fetch { by_topic(from, |from, topic| Some((topic, from.i32()?)))? } else { Vec::new() };
        Some(ShareRequest { group, member, epoch, limits, partitions, forgotten })
    }
}

fn read_limits(from: &mut Cursor<'_>) -> Option<Limits> {
    let (wait_ms, _least_bytes, bytes) = (from.i32()?, from.i32()?, from.i32()?);
    let (records, _batch_size) = (from.i32()?, from.i32()?);
    // The acquire mode is ignored. One mode allows more than `records`, but this broker never returns more.
    let _mode = from.in_versions(WITH_RENEWAL.., 0, Cursor::i8)?;
    Some(Limits { wait_ms, bytes, records })
}

fn read_acknowledgement(from: &mut Cursor<'_>) -> Option<Acknowledgement> {
    let read = Acknowledgement { offsets: from.i64()?..=from.i64()?, types: list(from, Cursor::i8)? };
    from.tags().map(|()| read)
}

fn list<'a, T>(from: &mut Cursor<'a>, mut read: impl FnMut(&mut Cursor<'a>) -> Option<T>) -> Option<Vec<T>> {
    (0..from.length()?).map(|_| read(from)).collect()
}

fn by_topic<'a, T>(
    from: &mut Cursor<'a>,
    read: impl Fn(&mut Cursor<'a>, Uuid) -> Option<T>,
) -> Option<Vec<T>> {
    let topics = list(from, |from| {
        let topic = from.topic()?.id;
        let items = list(from, |from| read(from, topic))?;
        from.tags().map(|()| items)
    })?;
    Some(topics.into_iter().flatten().collect())
}

/// Kafka's number of an error and its message; 0 and `None` if there is none.
pub type Error<'a> = (i16, Option<&'a str>);

/// The fields of a reply that come before its partitions.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary<'a> {
    /// For how long the client is over its quota.
    pub throttle_ms: i32,
    /// Why the whole request has failed.
    pub error: Error<'a>,
    /// How long a lock lasts.
    pub lock_ms: i32,
}

/// The fields of a reply for one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Answered<'a> {
    /// The partition.
    pub partition: Partition,
    /// Why the acknowledgements for the partition have failed.
    pub acknowledge_error: Error<'a>,
    /// Why the partition has given no records. Only the reply to a fetch has this field and the later ones.
    pub fetch_error: Error<'a>,
    /// The batches.
    pub batches: &'a [Bytes],
    /// The offsets that the member has acquired, with their delivery counts.
    pub acquired: &'a [(RangeInclusive<i64>, i16)],
}

/// Encodes a reply with its length and its header, as slices.
pub fn encode_reply(
    kind: ApiKey,
    header: Header,
    summary: Summary<'_>,
    partitions: &[Answered<'_>],
) -> Vec<Bytes> {
    let (is_fetch, mut around, mut gaps) = (kind == ApiKey::ShareFetch, BytesMut::new(), Vec::new());
    let mut reply = Writer::begin(&mut around, header, 0);
    reply.has_ids = true;
    reply.to.put_i32(summary.throttle_ms);
    put_error(&mut reply, summary.error);
    if is_fetch || header.version >= WITH_RENEWAL {
        reply.to.put_i32(summary.lock_ms);
    }
    let topic_of = |one: &&Answered<'_>| Topic { name: "", id: one.partition.0 };
    let mut apart = 0;
    reply.by_topic(partitions.iter(), topic_of, |reply, one| {
        reply.to.put_i32(one.partition.1);
        if is_fetch {
            put_error(reply, one.fetch_error);
        }
        put_error(reply, one.acknowledge_error);
        // The id and the epoch of the current leader are both -1: the client is not redirected.
        reply.to.put_i64(-1);
        reply.end_struct();
        if is_fetch {
            let bytes = one.batches.iter().map(Bytes::len).sum();
            reply.length(Some(bytes));
            apart += bytes;
            gaps.push((reply.to.len(), one.batches));
            put_acquired(reply, one.acquired);
        }
    });
    // No addresses of other leaders.
    reply.length(Some(0));
    reply.finish(apart);
    let (around, mut pieces, mut from) = (around.freeze(), Vec::new(), 0);
    for (gap, batches) in gaps.into_iter().filter(|(_, batches)| !batches.is_empty()) {
        pieces.push(around.slice(std::mem::replace(&mut from, gap)..gap));
        pieces.extend_from_slice(batches);
    }
    pieces.push(around.slice(from..));
    pieces
}

fn put_acquired(reply: &mut Writer<'_>, acquired: &[(RangeInclusive<i64>, i16)]) {
    reply.length(Some(acquired.len()));
    for (offsets, deliveries) in acquired {
        reply.to.put_i64(*offsets.start());
        reply.to.put_i64(*offsets.end());
        reply.to.put_i16(*deliveries);
        reply.end_struct();
    }
}

fn put_error(reply: &mut Writer<'_>, (number, message): Error<'_>) {
    reply.to.put_i16(number);
    reply.text(message);
}

/// A group in the reply to DescribeShareGroupOffsets.
#[derive(Clone, Debug, Default)]
pub struct GroupOffsets {
    /// The group's name.
    pub group: String,
    /// Kafka's number of an error; 0 if there is none.
    pub error: i16,
    /// The name and the id of each topic, and its partitions.
    pub topics: Vec<(String, Uuid, Vec<PartitionOffsets>)>,
}

/// A partition in the reply to DescribeShareGroupOffsets. An unknown value is -1.
#[derive(Clone, Copy, Debug)]
pub struct PartitionOffsets {
    /// The partition's number.
    pub partition: i32,
    /// All records before this offset are done.
    pub start: i64,
    /// The epoch of the partition's leader.
    pub leader_epoch: i32,
    /// The number of offsets that are not done.
    pub lag: i64,
    /// Kafka's number of an error; 0 if there is none.
    pub error: i16,
}

/// Encodes the reply to DescribeShareGroupOffsets, with its length and its header.
pub fn encode_offsets(header: Header, throttle_ms: i32, groups: &[GroupOffsets]) -> Bytes {
    let mut frame = BytesMut::new();
    let mut reply = Writer::begin(&mut frame, header, 0);
    reply.to.put_i32(throttle_ms);
    reply.length(Some(groups.len()));
    for GroupOffsets { group, error, topics } in groups {
        reply.text(Some(group));
        reply.length(Some(topics.len()));
        for (name, id, partitions) in topics {
            reply.text(Some(name));
            reply.to.put_slice(id.as_bytes());
            reply.length(Some(partitions.len()));
            for one in partitions {
                reply.to.put_i32(one.partition);
                reply.to.put_i64(one.start);
                reply.to.put_i32(one.leader_epoch);
                if header.version >= 1 {
                    reply.to.put_i64(one.lag);
                }
                put_error(&mut reply, (one.error, None));
                reply.end_struct();
            }
            reply.end_struct();
        }
        put_error(&mut reply, (*error, None));
        reply.end_struct();
    }
    reply.finish(0);
    frame.freeze()
}
