//! The reply to a fetch as a list of slices, from allocated values. [`crate::fetch`] writes it.

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::cursor::{Header, Topic};
use crate::fetch::{Fetched, Summary, put_reply};

/// The batches of one topic.
#[derive(Clone, Debug)]
pub struct FetchedTopic {
    /// The topic's name.
    pub name: StrBytes,
    /// The topic's id.
    pub id: Uuid,
    /// The topic's partitions, in the order of the request.
    pub partitions: Vec<FetchedPartition>,
}

/// The batches of one partition.
#[derive(Clone, Debug, Default)]
pub struct FetchedPartition {
    /// The partition's number.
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
    /// client also reads aborted records.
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
    let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)));
    let bytes_of = |one: &FetchedPartition| one.batches.iter().map(Bytes::len).sum();
    let fetched = all.clone().map(|(topic, one)| Fetched {
        topic: Topic { name: &topic.name, id: topic.id },
        partition: one.index,
        error: one.error,
        high_watermark: one.high_watermark,
        last_stable_offset: one.last_stable_offset,
        start_offset: one.start_offset,
        aborted: one.aborted.as_deref(),
        nearer: None,
        bytes: bytes_of(one),
    });
    let (mut around, mut gaps) = (BytesMut::new(), Vec::new());
    let summary = Summary { throttle_ms, error: session.0, session: session.1 };
    put_reply(&mut around, Header { version, correlation }, summary, fetched, |gap| gaps.push(gap));
    let (around, mut pieces, mut from) = (around.freeze(), Vec::new(), 0);
    for ((_, one), gap) in all.filter(|(_, one)| bytes_of(one) > 0).zip(gaps) {
        pieces.push(around.slice(std::mem::replace(&mut from, gap)..gap));
        pieces.extend_from_slice(&one.batches);
    }
    pieces.push(around.slice(from..));
    pieces
}
