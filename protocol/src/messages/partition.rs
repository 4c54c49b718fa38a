//! Requests for one partition. `Open` has the name of the partition, the others the handle in the header.

use rkyv::{Archive, Deserialize, Serialize};

use crate::ack::Ack;

/// Opens a partition.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Open {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: u32,
}

/// The reply to `Open`. The header has the handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Opened {
    /// The topic's id.
    pub topic_id: u64,
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// The largest batch that the topic accepts, in bytes.
    pub max_batch_bytes: u32,
    /// The ack level at which the topic's records can be read.
    pub ack: Ack,
    /// Whether the partition is corrupt. It then refuses batches; its intact records can be read.
    pub quarantined: bool,
}

/// Opens a partition for a consumer, at its leader or at a follower that is in sync. It needs version 9.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct OpenNear {
    /// The partition.
    pub open: Open,
    /// The rack of the consumer.
    pub rack: String,
}

/// The reply to `OpenNear`. The header has the handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct OpenedNear {
    /// The partition on this node.
    pub opened: Opened,
    /// The node in that rack at which the consumer is to read. It may be this one; 0 if there is none.
    pub node: u32,
    /// The shard of the partition on that node.
    pub shard: u32,
}

/// [`Opened`] in version 1 of the protocol. Bodies are read from their end, so a client of version 1 would
/// mistake the last field of `Opened` for `ack`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct FirstOpened {
    /// The id of the topic.
    pub topic_id: u64,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// The largest batch that the topic takes.
    pub max_batch_bytes: u32,
    /// The ack level of the topic.
    pub ack: Ack,
}

impl From<Opened> for FirstOpened {
    fn from(opened: Opened) -> FirstOpened {
        let Opened { topic_id, start_offset, high_watermark, max_batch_bytes, ack, quarantined: _ } = opened;
        FirstOpened { topic_id, start_offset, high_watermark, max_batch_bytes, ack }
    }
}

/// The reply to `Produce`: the batch has reached the requested ack level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Produced {
    /// The offset of the batch's first record.
    pub base_offset: i64,
    /// The first offset in the log.
    pub start_offset: i64,
}

/// Reads batches once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Fetch {
    /// The offset of the first wanted record.
    pub offset: i64,
    /// The most bytes to return. If the first batch is larger, it is still returned whole.
    pub max_bytes: u32,
    /// Wait until there are this many bytes; with 0 the reply comes at once.
    pub min_bytes: u32,
    /// The longest time to wait, in milliseconds.
    pub max_wait_ms: u32,
}

/// The reply to `Fetch`. The payload has the batches; the first one may begin before the requested offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Fetched {
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
}

/// A position in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
#[rkyv(derive(Debug))]
#[repr(u8)]
pub enum Position {
    /// The first record in the log.
    Begin,
    /// After the last record that may be read.
    End,
    /// A given offset.
    Offset(i64),
    /// The first record with this timestamp or a later one, in Unix milliseconds. If there is none, the end.
    Time(i64),
}

/// Asks for the offset of a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ListOffsets {
    /// The position.
    pub at: Position,
}

/// The offset that a position means now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ListOffsetsReply {
    /// The offset. For a time, it is the base offset of the first batch that can have such a record; the
    /// client skips earlier records.
    pub offset: i64,
    /// For a time: the largest timestamp of that batch in Unix milliseconds. Otherwise -1.
    pub timestamp: i64,
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
}

impl From<&ArchivedPosition> for Position {
    fn from(archived: &ArchivedPosition) -> Position {
        match archived {
            ArchivedPosition::Begin => Position::Begin,
            ArchivedPosition::End => Position::End,
            ArchivedPosition::Offset(offset) => Position::Offset(offset.to_native()),
            ArchivedPosition::Time(timestamp) => Position::Time(timestamp.to_native()),
        }
    }
}
