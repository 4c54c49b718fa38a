//! What a fetch has found, and its reply. The batches stay where the log has them.
//!
//! Invariant: the gathered data is empty whenever a task waits, so all clients of a core share its memory.

use bytes::{Bytes, BytesMut};
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_engine::ops::partitions::LedPartition;
use ringlog_kafka::fetch::{Fetched, Summary, put_reply};
use ringlog_kafka::{Code, Header};
use ringlog_storage::{PartitionId, ReadBatches};

use super::session::{FetchSession, Wanted};
use crate::brokers::id_of;
use crate::errors::number;

/// Memory for this many partitions, and as many batches, stays after a fetch.
const KEPT: usize = 4096;
/// Longer parts of a reply get memory of their own, because the outbox keeps that for small frames.
const SMALL_BYTES: usize = 4096;

/// What a client learns of one partition.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The partition and the core that owns it, if there is one.
    pub place: Option<(u32, PartitionId)>,
    /// The first offset that may be read.
    start_offset: i64,
    /// The offset after the last record that may be read.
    high_watermark: i64,
    /// The offset after the last record whose transaction is decided.
    last_stable_offset: i64,
    /// The end for the client: the high watermark or the last stable offset.
    pub end: i64,
    /// For a client that wants only committed records: the aborted transactions with records in the batches,
    /// their producers and first offsets.
    aborted: Option<Vec<(i64, i64)>>,
    /// There are more batches than the client gets.
    pub has_more: bool,
    /// The partition's batches are on their way from the object store.
    pub is_loading: bool,
    /// The follower at which the client should read instead. There are no batches then.
    pub nearer: Option<u32>,
    /// Why there are no batches.
    pub error: Option<Code>,
    /// The size of the partition's batches in the reply.
    pub bytes: usize,
    batches: usize,
    is_in_reply: bool,
}

impl Found {
    /// A partition that cannot be read.
    pub fn refused(code: Code) -> Found {
        let (error, aborted) = (Some(code), Some(Vec::new()));
        let (start_offset, high_watermark, last_stable_offset) = (-1, -1, -1);
        Found { start_offset, high_watermark, last_stable_offset, aborted, error, ..Found::default() }
    }

    /// A partition that was read from `offset` on.
    pub fn of(partition: &LedPartition, (offset, read): (i64, &ReadBatches), is_committed: bool) -> Found {
        let aborted = is_committed.then(|| {
            let all = partition.aborted_in(offset, read);
            all.iter().map(|aborted| (aborted.producer, aborted.first_offset)).collect()
        });
        let end = partition.readable_end(is_committed);
        Found {
            start_offset: partition.start_offset(),
            high_watermark: partition.high_watermark(),
            last_stable_offset: partition.last_stable_offset(),
            end,
            aborted,
            has_more: read.next_offset < end,
            ..Found::default()
        }
    }

    fn fetched<'a>(&'a self, wanted: &'a Wanted) -> Fetched<'a> {
        let &Found { start_offset, high_watermark, last_stable_offset, bytes, .. } = self;
        Fetched {
            topic: wanted.topic(),
            partition: wanted.partition,
            error: number(self.error),
            high_watermark,
            last_stable_offset,
            start_offset,
            aborted: self.aborted.as_deref(),
            nearer: self.nearer.map(|node| id_of(node).0),
            bytes,
        }
    }
}

/// What a fetch has found so far.
#[derive(Default)]
pub struct Gathered {
    /// The result for each partition, in the order of the session.
    pub partitions: Vec<Found>,
    /// The size of all batches.
    pub bytes: usize,
    /// The batches for the next call of [`Gathered::add`].
    pub read: ReadBatches,
    batches: Vec<Bytes>,
    /// The bytes of the reply around the batches, and the positions of the batches in it.
    around: BytesMut,
    gaps: Vec<usize>,
}

impl Gathered {
    /// Adds the next partition. It gets its batches if they are the first ones, or all fit into `most` bytes.
    pub fn add(&mut self, mut found: Found, most: usize) {
        let bytes = std::mem::take(&mut self.read.bytes);
        if self.bytes == 0 || self.bytes + bytes <= most {
            (found.bytes, found.batches) = (bytes, self.read.batches.len());
            self.bytes += bytes;
            self.batches.append(&mut self.read.batches);
        }
        found.has_more |= !self.read.batches.is_empty();
        self.read.batches.clear();
        self.partitions.push(found);
    }

    /// Adds the reply to the outbox, and notes in the session what the client knows then.
    pub fn reply(&mut self, outbox: &Outbox, session: &mut FetchSession, header: Header, throttle_ms: i32) {
        assert_eq!(self.partitions.len(), session.partitions().count(), "one fetch has gathered them");
        for (wanted, found) in session.partitions().zip(&mut self.partitions) {
            let ends = (found.error.is_none() && found.nearer.is_none())
                .then_some((found.high_watermark, found.start_offset));
            let has_news = wanted.known.replace(ends) != ends || ends.is_none() || found.bytes > 0;
            found.is_in_reply = has_news || !session.is_incremental();
        }
        let all = session.partitions().zip(&self.partitions).filter(|(_, found)| found.is_in_reply);
        let all = all.map(|(wanted, found)| found.fetched(wanted));
        let summary = Summary { throttle_ms, error: 0, session: session.id() };
        put_reply(&mut self.around, header, summary, all, |gap| self.gaps.push(gap));
        let push = |part: &[u8]| match part.len() <= SMALL_BYTES {
            true => outbox.push_small(|to| to.extend_from_slice(part)),
            false => outbox.push_pieces([Bytes::copy_from_slice(part)]),
        };
        let (mut batches, mut from) = (self.batches.drain(..), 0);
        for (found, &gap) in self.partitions.iter().filter(|found| found.bytes > 0).zip(&self.gaps) {
            push(&self.around[std::mem::replace(&mut from, gap)..gap]);
            outbox.push_pieces(batches.by_ref().take(found.batches));
        }
        push(&self.around[from..]);
        session.end(self.partitions.iter().map(|found| found.bytes > 0));
    }

    /// Makes room for the next fetch.
    pub fn clear(&mut self) {
        if self.partitions.capacity().max(self.batches.capacity()) > KEPT || self.around.len() > 64 * KEPT {
            *self = Gathered::default();
        }
        self.bytes = 0;
        self.partitions.clear();
        self.batches.clear();
        self.around.clear();
        self.gaps.clear();
    }
}
