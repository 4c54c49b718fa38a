//! Reads a produce in the receive buffer, and writes the reply for batches that were stored.
//!
//! Invariant: what [`Produce::read`] accepts, [`Request`](crate::request::Request) accepts too, with the same
//! fields. `Request` reads all other requests, also unusual valid ones. Tested by `fuzz_produces_in_place`.

use bytes::{BufMut, BytesMut};

use crate::cursor::{Cursor, Header, Item, Items, Topic};
use crate::fields::take;
use crate::writer::Writer;

const KEY: i16 = 0;
/// The versions that are read in place. Later versions name topics by their ids.
const VERSIONS: std::ops::RangeInclusive<i16> = 3..=12;
/// From this version on, lengths are compact, and there are tagged fields.
const FLEXIBLE: i16 = 9;
/// The most partitions of a request.
pub const MAX_PARTITIONS: usize = 1_024;

/// A produce request that borrows from the receive buffer.
#[derive(Clone, Copy, Debug)]
pub struct Produce<'a> {
    /// The version of the request.
    pub version: i16,
    /// The correlation id: the client's number for the request.
    pub correlation: i32,
    /// The client id; empty if the request has none.
    pub client: &'a str,
    /// The producer's transactional id.
    pub transaction: Option<&'a str>,
    /// Kafka's number for the ack level.
    pub acks: i16,
    batches: Batches<'a>,
}

/// The batches of a produce, in their order.
pub type Batches<'a> = Items<'a, Batch<'a>>;

/// The batch for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The number of the partition.
    pub partition: i32,
    /// The batch. It is not checked.
    pub records: &'a [u8],
}

impl<'a> Produce<'a> {
    /// Reads a request without its length. `None` if it is of another kind, invalid, or unusual: it has
    /// tagged fields, null in place of a batch, empty lists, or more than [`MAX_PARTITIONS`].
    pub fn read(request: &'a [u8]) -> Option<Produce<'a>> {
        let (Header { version, correlation }, client, mut from) =
            Cursor::open(request, KEY, VERSIONS, FLEXIBLE)?;
        let (transaction, acks, _timeout_ms) = (from.text()?, from.i16()?, from.i32()?);
        // No batch may be appended before the whole request is known to be valid.
        let batches = Items::read(&mut from, MAX_PARTITIONS)?;
        from.tags()?;
        Some(Produce { version, correlation, client, transaction, acks, batches })
    }

    /// The request's batches, of which there is at least one.
    pub fn batches(&self) -> Batches<'a> {
        self.batches
    }
}

impl<'a> Item<'a> for Batch<'a> {
    #[inline]
    fn read(topic: Topic<'a>, from: &mut Cursor<'a>) -> Option<Batch<'a>> {
        let (partition, length) = (from.i32()?, from.length()?);
        let records = take(&mut from.left, length)?;
        from.tags()?;
        Some(Batch { topic: topic.name, partition, records })
    }
}

/// A batch that is in the log.
#[derive(Clone, Copy, Debug)]
pub struct Acked<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The number of the partition.
    pub partition: i32,
    /// The offset of the batch's first record.
    pub base_offset: i64,
    /// The first offset of the partition that may be read.
    pub start_offset: i64,
}

/// Adds a whole reply, with its length, for a request whose batches were all stored.
pub fn put_reply<'a>(
    to: &mut BytesMut,
    (version, correlation): (i16, i32),
    acked: impl Iterator<Item = Acked<'a>> + Clone,
) {
    // The fields for the errors of single records and for the error message, both empty.
    let no_errors: &[u8] = match version {
        FLEXIBLE.. => &[1, 0],
        8 => &[0, 0, 0, 0, 0xff, 0xff],
        _ => &[],
    };
    let mut reply = Writer::begin(to, Header { version, correlation }, FLEXIBLE);
    let topic_of = |acked: &Acked<'a>| Topic { name: acked.topic, ..Topic::default() };
    reply.by_topic(acked, topic_of, |reply, Acked { partition, base_offset, start_offset, .. }| {
        // The error code is 0, and the log append time is -1 (not set).
        let mut fixed = [0xff; 30];
        fixed[..4].copy_from_slice(&partition.to_be_bytes());
        fixed[4..6].fill(0);
        fixed[6..14].copy_from_slice(&base_offset.to_be_bytes());
        fixed[22..].copy_from_slice(&start_offset.to_be_bytes());
        reply.to.put_slice(&fixed[..if version >= 5 { 30 } else { 22 }]);
        reply.to.put_slice(no_errors);
    });
    // The client was not throttled.
    reply.to.put_i32(0);
    reply.finish(0);
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
    use kafka_protocol::messages::{ProduceResponse, TopicName};

    use super::*;
    use crate::reply::{encode, text};

    #[test]
    fn the_reply_is_that_of_the_library_in_each_version() {
        let long = "l".repeat(200);
        let topics = [("a", 0..1), (long.as_str(), 3..203), ("a", 7..9)];
        let topic = |(name, partitions): &(&str, std::ops::Range<i32>)| {
            let stored = |index| {
                let response = PartitionProduceResponse::default().with_index(index);
                response.with_base_offset(i64::from(index) << 33).with_log_start_offset(5)
            };
            let response = TopicProduceResponse::default().with_name(TopicName(text(name)));
            response.with_partition_responses(partitions.clone().map(stored).collect())
        };
        let response = ProduceResponse::default().with_responses(topics.iter().map(topic).collect());
        let acked = topics.iter().flat_map(|(topic, partitions)| {
            partitions.clone().map(|partition| Acked {
                topic,
                partition,
                base_offset: i64::from(partition) << 33,
                start_offset: 5,
            })
        });
        for version in VERSIONS {
            let mut reply = BytesMut::from(&b"before"[..]);
            put_reply(&mut reply, (version, 77), acked.clone());
            assert_eq!(reply[6..], encode(version, 77, &response).unwrap()[..], "version {version}");
        }
    }
}
