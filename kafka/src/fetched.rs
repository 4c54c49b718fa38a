//! The reply to a fetch. It is a list of slices, so that no batch is copied.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::reply::put_header;

/// From this version on, lengths are compact, and there are tagged fields.
const FLEXIBLE: i16 = 12;
/// From this version on, topics have ids instead of names.
const WITH_TOPIC_IDS: i16 = 13;

/// The batches of one topic.
#[derive(Clone, Debug)]
pub struct FetchedTopic {
    /// Its name.
    pub name: StrBytes,
    /// Its id.
    pub id: Uuid,
    /// Its partitions, in the order of the request.
    pub partitions: Vec<FetchedPartition>,
}

/// The batches of one partition.
#[derive(Clone, Debug, Default)]
pub struct FetchedPartition {
    /// Its number.
    pub index: i32,
    /// Kafka's number of an error; 0 if there is none.
    pub error: i16,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// The offset after the last record whose transaction is decided.
    pub last_stable_offset: i64,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The aborted transactions in the batches: their producers, and their first offsets. `None` if the
    /// client reads them as well.
    pub aborted: Option<Vec<(i64, i64)>>,
    /// The batches.
    pub batches: Vec<Bytes>,
}

/// Encodes a reply with its length and its header. `session` has Kafka's number of an error, or 0, and the
/// number of the fetch session, or 0.
pub fn encode(
    version: i16,
    correlation: i32,
    session: (i16, i32),
    throttle_ms: i32,
    topics: &[FetchedTopic],
) -> Vec<Bytes> {
    // The first slice is the length, which is known at the end.
    let mut reply = Writer { pieces: vec![Bytes::new()], head: BytesMut::new(), version };
    put_header(&mut reply.head, correlation, version >= FLEXIBLE);
    reply.head.put_i32(throttle_ms);
    if version >= 7 {
        reply.head.put_i16(session.0);
        reply.head.put_i32(session.1);
    }
    reply.count(topics.len());
    topics.iter().for_each(|topic| reply.topic(topic));
    reply.end_struct();
    reply.seal();
    let bytes: usize = reply.pieces.iter().map(Bytes::len).sum();
    reply.pieces[0] = Bytes::copy_from_slice(&(bytes as i32).to_be_bytes());
    reply.pieces
}

struct Writer {
    pieces: Vec<Bytes>,
    /// What follows the last slice.
    head: BytesMut,
    version: i16,
}

impl Writer {
    fn topic(&mut self, topic: &FetchedTopic) {
        if self.version >= WITH_TOPIC_IDS {
            self.head.put_slice(topic.id.as_bytes());
        } else {
            match self.version >= FLEXIBLE {
                true => self.varint(topic.name.len() + 1),
                false => self.head.put_i16(topic.name.len() as i16),
            }
            self.head.put_slice(topic.name.as_bytes());
        }
        self.count(topic.partitions.len());
        topic.partitions.iter().for_each(|partition| self.partition(partition));
        self.end_struct();
    }

    fn partition(&mut self, partition: &FetchedPartition) {
        let FetchedPartition { index, error, high_watermark, start_offset, batches, .. } = partition;
        self.head.put_i32(*index);
        self.head.put_i16(*error);
        self.head.put_i64(*high_watermark);
        self.head.put_i64(partition.last_stable_offset);
        if self.version >= 5 {
            self.head.put_i64(*start_offset);
        }
        match &partition.aborted {
            Some(aborted) => self.count(aborted.len()),
            None if self.version >= FLEXIBLE => self.varint(0),
            None => self.head.put_i32(-1),
        }
        for (producer, first_offset) in partition.aborted.iter().flatten() {
            self.head.put_i64(*producer);
            self.head.put_i64(*first_offset);
            self.end_struct();
        }
        if self.version >= 11 {
            // No other replica is preferred.
            self.head.put_i32(-1);
        }
        // Without batches there are zero bytes. Clients refuse null.
        let bytes: usize = batches.iter().map(Bytes::len).sum();
        match self.version >= FLEXIBLE {
            true => self.varint(bytes + 1),
            false => self.head.put_i32(bytes as i32),
        }
        if bytes > 0 {
            self.seal();
            self.pieces.extend(batches.iter().cloned());
        }
        self.end_struct();
    }

    fn count(&mut self, count: usize) {
        match self.version >= FLEXIBLE {
            true => self.varint(count + 1),
            false => self.head.put_i32(count as i32),
        }
    }

    fn varint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.head.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.head.put_u8(value as u8);
    }

    /// There are no tagged fields.
    fn end_struct(&mut self) {
        if self.version >= FLEXIBLE {
            self.head.put_u8(0);
        }
    }

    fn seal(&mut self) {
        if !self.head.is_empty() {
            self.pieces.push(self.head.split().freeze());
        }
    }
}
