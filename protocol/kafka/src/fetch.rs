//! Reads a fetch in the receive buffer, and writes its reply around the batches, so that none of them is
//! copied.
//!
//! Invariant: a fetch has the same fields as the library finds in it. Tested by `fuzz_fetches_in_place`.

use bytes::{BufMut, BytesMut};

use crate::cursor::{Cursor, Header, Item, Items, Topic};
use crate::request::Request;
use crate::shape::MAX_ELEMENTS;
use crate::writer::Writer;

const KEY: i16 = 1;
const VERSIONS: std::ops::RangeInclusive<i16> = 4..=18;
/// From this version on, lengths are compact, and there are tagged fields.
const FLEXIBLE: i16 = 12;
/// From this version on, topics have ids instead of names.
const WITH_TOPIC_IDS: i16 = 13;
/// The isolation level of a client that wants only committed records.
pub const READ_COMMITTED: i8 = 1;

/// A fetch request that borrows from the receive buffer.
#[derive(Clone, Copy, Debug)]
pub struct Fetch<'a> {
    /// The fields of the header that the reply needs.
    pub header: Header,
    /// The client id; empty if the request has none.
    pub client: &'a str,
    /// How long the client waits for `min_bytes`.
    pub max_wait_ms: i32,
    /// The fewest bytes that are worth a reply.
    pub min_bytes: i32,
    /// The most bytes, unless the first batch is larger.
    pub max_bytes: i32,
    /// The client wants only committed records.
    pub is_committed: bool,
    /// The number of the client's fetch session, or 0.
    pub session: i32,
    /// The epoch of the fetch session. 0 begins a session; a negative epoch means no session.
    pub epoch: i32,
    /// The partitions that the client reads. In a session, only those that have changed.
    pub partitions: Items<'a, Asked<'a>>,
    /// The partitions that the client removes from its session.
    pub forgotten: Items<'a, Forgotten<'a>>,
    /// The rack of the client; empty if it names none.
    pub rack: &'a str,
}

/// A partition that a client reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Asked<'a> {
    /// The partition's topic.
    pub topic: Topic<'a>,
    /// The partition's number.
    pub partition: i32,
    /// The epoch of the leader that the client knows. Negative if it knows none.
    pub leader_epoch: i32,
    /// The first wanted offset.
    pub offset: i64,
    /// The most bytes to return for this partition.
    pub max_bytes: i32,
}

/// A topic and the number of a partition.
pub type Forgotten<'a> = (Topic<'a>, i32);

impl<'a> Fetch<'a> {
    /// Reads a request without its length. `None` if it is of another kind or invalid, or if its header has
    /// tagged fields.
    pub fn read(request: &'a [u8]) -> Option<Fetch<'a>> {
        let (header, client, from) = Cursor::open(request, KEY, VERSIONS, FLEXIBLE)?;
        Fetch::read_body(header, client, from.left)
    }

    /// Reads a fetch whose header was read. `None` if it is invalid.
    pub fn of(request: &'a Request) -> Option<Fetch<'a>> {
        let header = Header { version: request.version, correlation: request.correlation };
        Fetch::read_body(header, request.client.as_deref().unwrap_or_default(), &request.body)
    }

    fn read_body(header: Header, client: &'a str, left: &'a [u8]) -> Option<Fetch<'a>> {
        let version = header.version;
        let (is_flexible, has_ids) = (version >= FLEXIBLE, version >= WITH_TOPIC_IDS);
        let from = &mut Cursor { left, version, is_flexible, has_ids, is_strict: false };
        let _replica = from.in_versions(..15, 0, Cursor::i32)?;
        let (max_wait_ms, min_bytes, max_bytes) = (from.i32()?, from.i32()?, from.i32()?);
        let is_committed = from.i8()? == READ_COMMITTED;
        let (session, epoch) = from.in_versions(7.., (0, -1), |from| Some((from.i32()?, from.i32()?)))?;
        let partitions = Items::read(from, MAX_ELEMENTS)?;
        let forgotten = from.in_versions(7.., Items::none(from), |from| Items::read(from, MAX_ELEMENTS))?;
        let rack = from.in_versions(11.., None, Cursor::text)?.unwrap_or_default();
        from.tags()?;
        Some(Fetch {
            header,
            client,
            max_wait_ms,
            min_bytes,
            max_bytes,
            is_committed,
            session,
            epoch,
            partitions,
            forgotten,
            rack,
        })
    }
}

impl<'a> Item<'a> for Asked<'a> {
    #[inline]
    fn read(topic: Topic<'a>, from: &mut Cursor<'a>) -> Option<Asked<'a>> {
        let partition = from.i32()?;
        let (leader_epoch, offset) = (from.in_versions(9.., -1, Cursor::i32)?, from.i64()?);
        let _last_epoch = from.in_versions(12.., 0, Cursor::i32)?;
        let _start_offset = from.in_versions(5.., 0, Cursor::i64)?;
        let max_bytes = from.i32()?;
        from.tags()?;
        Some(Asked { topic, partition, leader_epoch, offset, max_bytes })
    }
}

impl<'a> Item<'a> for Forgotten<'a> {
    #[inline]
    fn read(topic: Topic<'a>, from: &mut Cursor<'a>) -> Option<Forgotten<'a>> {
        Some((topic, from.i32()?))
    }
}

/// The fields of a fetch reply that come before its partitions.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    /// How long the client must pause.
    pub throttle_ms: i32,
    /// Kafka's number of an error of the session; 0 if there is none.
    pub error: i16,
    /// The number of the fetch session, or 0.
    pub session: i32,
}

/// The fields of a fetch reply for one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fetched<'a> {
    /// The partition's topic.
    pub topic: Topic<'a>,
    /// The partition's number.
    pub partition: i32,
    /// Kafka's number of an error; 0 if there is none.
    pub error: i16,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// The offset after the last record whose transaction is decided.
    pub last_stable_offset: i64,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The aborted transactions in the batches: their producers, and their first offsets. `None` if the
    /// client also reads aborted records.
    pub aborted: Option<&'a [(i64, i64)]>,
    /// The broker at which the client is to read instead (KIP-392).
    pub nearer: Option<i32>,
    /// The size of the partition's batches.
    pub bytes: usize,
}

/// Appends a reply without its batches. For each partition with batches, calls `gap` with the position in
/// `to` where they belong.
pub fn put_reply<'a>(
    to: &mut BytesMut,
    header: Header,
    summary: Summary,
    partitions: impl Iterator<Item = Fetched<'a>> + Clone,
    mut gap: impl FnMut(usize),
) {
    let (version, mut apart) = (header.version, 0);
    let mut reply = Writer::begin(to, header, FLEXIBLE);
    reply.has_ids = version >= WITH_TOPIC_IDS;
    reply.to.put_i32(summary.throttle_ms);
    if version >= 7 {
        reply.to.put_i16(summary.error);
        reply.to.put_i32(summary.session);
    }
    let put = |reply: &mut Writer<'_>, fetched: Fetched<'a>| {
        reply.to.put_i32(fetched.partition);
        reply.to.put_i16(fetched.error);
        reply.to.put_i64(fetched.high_watermark);
        reply.to.put_i64(fetched.last_stable_offset);
        if version >= 5 {
            reply.to.put_i64(fetched.start_offset);
        }
        reply.length(fetched.aborted.map(<[_]>::len));
        for (producer, first_offset) in fetched.aborted.unwrap_or_default() {
            reply.to.put_i64(*producer);
            reply.to.put_i64(*first_offset);
            reply.end_struct();
        }
        if version >= 11 {
            reply.to.put_i32(fetched.nearer.unwrap_or(-1));
        }
        // A partition without batches gets the length 0, because clients refuse null.
        reply.length(Some(fetched.bytes));
        if fetched.bytes > 0 {
            apart += fetched.bytes;
            gap(reply.to.len());
        }
    };
    reply.by_topic(partitions, |fetched| fetched.topic, put);
    reply.finish(apart);
}
