//! Reads a produce where it is, and writes the reply for batches that were stored.
//!
//! Invariant: what [`Produce::read`] accepts, [`Request`](crate::request::Request) accepts too, with the
//! same fields. It leaves all other requests to that, also unusual valid ones. A fuzz test compares both.

use bytes::{Buf, BufMut, BytesMut};

use crate::fields::{NO_TAGS, put_varint, take, varint};
use crate::reply::put_header;
use crate::request::LENGTH_BYTES;
use crate::shape::MAX_STRING_BYTES;

const KEY: i16 = 0;
/// Later versions name topics by their ids.
const VERSIONS: std::ops::RangeInclusive<i16> = 3..=12;
/// From this version on, lengths are compact, and there are tagged fields.
const FLEXIBLE: i16 = 9;
/// The most partitions of a request.
pub const MAX_PARTITIONS: usize = 1_024;

/// A produce, in the bytes in which it has arrived.
#[derive(Clone, Copy, Debug)]
pub struct Produce<'a> {
    /// The version of the request.
    pub version: i16,
    /// The client's number for it.
    pub correlation: i32,
    /// The client's name for itself; empty if it has none.
    pub client: &'a str,
    /// The producer's transactional id.
    pub transaction: Option<&'a str>,
    /// Kafka's number for the ack level.
    pub acks: i16,
    batches: Batches<'a>,
}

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

/// The batches of a produce, in their order.
#[derive(Clone, Copy, Debug)]
pub struct Batches<'a> {
    left: &'a [u8],
    is_flexible: bool,
    topics: usize,
    topic: &'a str,
    /// Those of `topic` that are left.
    partitions: usize,
}

impl<'a> Produce<'a> {
    /// Reads a request without its length. `None` if it is of another kind, invalid, or unusual: it has
    /// tagged fields, null in place of a batch, empty lists, or more than [`MAX_PARTITIONS`].
    pub fn read(mut left: &'a [u8]) -> Option<Produce<'a>> {
        let (key, version) = (left.try_get_i16().ok()?, left.try_get_i16().ok()?);
        if key != KEY || !VERSIONS.contains(&version) {
            return None;
        }
        let correlation = left.try_get_i32().ok()?;
        // The length of the client's name is never compact.
        let mut from = Batches { left, is_flexible: false, topics: 0, topic: "", partitions: 0 };
        let client = from.text()?.unwrap_or_default();
        from.is_flexible = version >= FLEXIBLE;
        from.no_tags()?;
        let (transaction, acks) = (from.text()?, from.left.try_get_i16().ok()?);
        let _timeout_ms = from.left.try_get_i32().ok()?;
        from.topics = from.length()?;
        // No batch may be appended before the whole request is known to be valid.
        let mut walk = from;
        for _ in 0..MAX_PARTITIONS {
            walk.batch()?;
            if walk.is_done() {
                walk.no_tags()?;
                return Some(Produce { version, correlation, client, transaction, acks, batches: from });
            }
        }
        None
    }

    /// Its batches, of which there is at least one.
    pub fn batches(&self) -> Batches<'a> {
        self.batches
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Batch<'a>;

    fn next(&mut self) -> Option<Batch<'a>> {
        if self.is_done() { None } else { self.batch() }
    }
}

impl<'a> Batches<'a> {
    fn is_done(&self) -> bool {
        self.topics == 0 && self.partitions == 0
    }

    fn batch(&mut self) -> Option<Batch<'a>> {
        if self.partitions == 0 {
            (self.topic, self.partitions) = (self.text()??, self.length()?);
            self.topics -= 1;
        }
        let (partition, length) = (self.left.try_get_i32().ok()?, self.length()?);
        let records = take(&mut self.left, length)?;
        self.no_tags()?;
        self.partitions -= 1;
        if self.partitions == 0 {
            self.no_tags()?;
        }
        Some(Batch { topic: self.topic, partition, records })
    }

    /// The length of a list or a batch, if it is above zero.
    fn length(&mut self) -> Option<usize> {
        let count = match self.is_flexible {
            true => varint(&mut self.left)?.checked_sub(1),
            false => usize::try_from(self.left.try_get_i32().ok()?).ok(),
        };
        count.filter(|count| *count > 0)
    }

    /// The inner option is `None` for null.
    fn text(&mut self) -> Option<Option<&'a str>> {
        let length = match self.is_flexible {
            true => varint(&mut self.left)? as isize - 1,
            false => self.left.try_get_i16().ok()?.into(),
        };
        if length == -1 {
            return Some(None);
        }
        let length = usize::try_from(length).ok().filter(|length| *length <= MAX_STRING_BYTES)?;
        str::from_utf8(take(&mut self.left, length)?).ok().map(Some)
    }

    fn no_tags(&mut self) -> Option<()> {
        (!self.is_flexible || self.left.try_get_u8().ok()? == NO_TAGS).then_some(())
    }
}

/// A batch that is in the log.
#[derive(Clone, Copy, Debug)]
pub struct Acked<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The number of the partition.
    pub partition: i32,
    /// The offset of its first record.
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
    let (is_flexible, begin) = (version >= FLEXIBLE, to.len());
    let put_count = |to: &mut BytesMut, count: usize| match is_flexible {
        true => put_varint(to, count + 1),
        false => to.put_i32(count as i32),
    };
    // Without errors of single records, and without a message. In the compact form, without tagged fields.
    let (no_errors, end): (&[u8], &[u8]) = match version {
        FLEXIBLE.. => (&[1, 0, NO_TAGS], &[NO_TAGS]),
        8 => (&[0, 0, 0, 0, 0xff, 0xff], &[]),
        _ => (&[], &[]),
    };
    to.put_i32(0);
    put_header(to, correlation, is_flexible);
    let others = acked.clone().zip(acked.clone().skip(1)).filter(|(one, next)| one.topic != next.topic);
    put_count(to, 1 + others.count());
    let mut acked = acked;
    while let Some(Acked { topic, .. }) = acked.clone().next() {
        match is_flexible {
            true => put_varint(to, topic.len() + 1),
            false => to.put_i16(topic.len() as i16),
        }
        to.put_slice(topic.as_bytes());
        let partitions = acked.clone().take_while(|one| one.topic == topic).count();
        put_count(to, partitions);
        for Acked { partition, base_offset, start_offset, .. } in acked.by_ref().take(partitions) {
            // The error is 0, and the time of the append is not named.
            let mut fixed = [0xff; 30];
            fixed[..4].copy_from_slice(&partition.to_be_bytes());
            fixed[4..6].fill(0);
            fixed[6..14].copy_from_slice(&base_offset.to_be_bytes());
            fixed[22..].copy_from_slice(&start_offset.to_be_bytes());
            to.put_slice(&fixed[..if version >= 5 { 30 } else { 22 }]);
            to.put_slice(no_errors);
        }
        to.put_slice(end);
    }
    // The client was not throttled.
    to.put_i32(0);
    to.put_slice(end);
    let length = (to.len() - begin - LENGTH_BYTES) as i32;
    to[begin..begin + LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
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
