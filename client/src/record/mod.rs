//! Records to produce, and records that were consumed.

#[cfg(feature = "serde")]
pub(crate) mod json;
mod trace;

use std::num::NonZeroI64;
use std::sync::Arc;

use bytes::Bytes;

/// A named value that travels with a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The name; names may repeat.
    pub name: String,
    /// The value. Kafka's format allows a header without one.
    pub value: Option<Bytes>,
}

/// A record to send. With a key, it goes to the partition that Kafka's murmur2 partitioner chooses. Without a
/// key, it goes to a partition that changes from batch to batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<Header>,
    pub(crate) timestamp_ms: Option<i64>,
    pub(crate) partition: Option<u32>,
    /// The offset that the record must get, with its sign bit flipped. So `None` needs no space of its own.
    flipped_offset: Option<NonZeroI64>,
}

impl Record {
    /// A record with this value, no key and no headers.
    pub fn new(value: impl Into<Bytes>) -> Self {
        Self { value: Some(value.into()), ..Self::default() }
    }

    /// A record with this key and no value. In a compacted topic it deletes the key.
    pub fn tombstone(key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..Self::default() }
    }

    /// Sets the key. Records with the same key keep their order.
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Adds a header.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.headers.push(Header { name: name.into(), value: Some(value.into()) });
        self
    }

    /// Adds a header without a value, which is not the same as an empty value.
    pub fn null_header(mut self, name: impl Into<String>) -> Self {
        self.headers.push(Header { name: name.into(), value: None });
        self
    }

    /// Sets the time of the event, in Unix milliseconds; default: the time of `send`.
    pub fn timestamp_ms(mut self, timestamp_ms: i64) -> Self {
        self.timestamp_ms = Some(timestamp_ms);
        self
    }

    /// Sends the record to this partition, also if it has a key.
    pub fn partition(mut self, partition: u32) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Appends the record only if it gets this offset: if its partition ends there. Otherwise it fails with
    /// [`ErrorCode::OtherLogEnd`](crate::ErrorCode::OtherLogEnd). Of several clients that try, one succeeds.
    /// An empty partition ends at 0, and none at a negative offset.
    pub fn offset(mut self, offset: i64) -> Self {
        self.flipped_offset = NonZeroI64::new(offset.max(i64::MIN + 1) ^ i64::MIN);
        self
    }

    /// The key, if it has one.
    pub fn key_bytes(&self) -> Option<&Bytes> {
        self.key.as_ref()
    }

    /// The value, if it has one.
    pub fn value_bytes(&self) -> Option<&Bytes> {
        self.value.as_ref()
    }

    /// The value of the last header with this name, if there is one and it has a value.
    pub fn header_bytes(&self, name: &str) -> Option<&Bytes> {
        last_header(&self.headers, name)
    }

    /// The offset that the record must get.
    pub(crate) fn wanted_offset(&self) -> Option<i64> {
        self.flipped_offset.map(|flipped| flipped.get() ^ i64::MIN)
    }
}

/// A record that was read. Key, value and header values are slices of the received batch: keeping one of them
/// keeps the memory of the whole batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedRecord {
    /// The record's topic.
    pub topic: Arc<str>,
    /// The record's partition.
    pub partition: u32,
    /// The record's offset in the partition.
    pub offset: i64,
    /// The record's time, in Unix milliseconds.
    pub timestamp_ms: i64,
    /// The key, if the record has one.
    pub key: Option<Bytes>,
    /// The value; `None` is a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in their order.
    pub headers: Vec<Header>,
}

impl ConsumedRecord {
    /// The value of the last header with this name, if there is one and it has a value. Names are
    /// case-sensitive.
    pub fn header(&self, name: &str) -> Option<&Bytes> {
        last_header(&self.headers, name)
    }
}

/// Takes the key, the value, the headers and the timestamp, without a copy. The partition is chosen again,
/// because another topic may have fewer.
impl From<ConsumedRecord> for Record {
    fn from(ConsumedRecord { key, value, headers, timestamp_ms, .. }: ConsumedRecord) -> Self {
        Self { key, value, headers, timestamp_ms: Some(timestamp_ms), ..Self::default() }
    }
}

fn last_header<'a>(headers: &'a [Header], name: &str) -> Option<&'a Bytes> {
    headers.iter().rfind(|header| header.name == name)?.value.as_ref()
}

/// The records of one batch, in the order of their offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedBatch {
    /// The batch's partition.
    pub partition: u32,
    /// The offset of the batch's first record. If the consumer starts in the middle of a batch, the first of
    /// `records` has a higher offset.
    pub base_offset: i64,
    /// The offset after the batch.
    pub next_offset: i64,
    /// The records from the wanted offset on. There are none if the batch only ends a transaction, or if its
    /// records were removed from a compacted topic.
    pub records: Vec<ConsumedRecord>,
}
