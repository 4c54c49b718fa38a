//! Reads the usual commit of offsets in the receive buffer, and writes its reply.
//!
//! Invariant: what [`OffsetCommit::read`] accepts, [`Request`](crate::request::Request) accepts too, with the
//! same fields. Tested by `fuzz_commits_in_place`.

use bytes::{BufMut, BytesMut};

use crate::cursor::{Cursor, Header, Item, Items, Topic};
use crate::produce::MAX_PARTITIONS;
use crate::writer::Writer;

const KEY: i16 = 8;
/// From this version on, lengths are compact, and there are tagged fields.
const FLEXIBLE: i16 = 8;

/// An offset commit request that borrows from the receive buffer.
#[derive(Clone, Copy, Debug)]
pub struct OffsetCommit<'a> {
    /// The fields of the header that the reply needs.
    pub header: Header,
    /// The client id; empty if the request has none.
    pub client: &'a str,
    /// The name of the group.
    pub group: &'a str,
    /// The id of the member; empty if the client is not a member.
    pub member: &'a str,
    /// The name that the member keeps over restarts.
    pub instance: Option<&'a str>,
    /// The member's generation or epoch; negative if the client is no member.
    pub generation: i32,
    /// The committed offsets. There is at least one.
    pub offsets: Items<'a, Offset<'a>>,
}

/// The next offset that a group reads from a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offset<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The number of the partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The leader epoch of the last record before `offset`; -1 if it is not known.
    pub leader_epoch: i32,
    /// The text that the client stores with the offset.
    pub metadata: &'a str,
}

impl<'a> OffsetCommit<'a> {
    /// Reads a request without its length. `None` if it is of another kind, invalid, or unusual: it has
    /// tagged fields, a time for retention, empty lists, or more than [`MAX_PARTITIONS`].
    pub fn read(request: &'a [u8]) -> Option<OffsetCommit<'a>> {
        let (header, client, mut from) = Cursor::open(request, KEY, 2..=9, FLEXIBLE)?;
        let (group, generation, member) = (from.text()??, from.i32()?, from.text()??);
        let instance = from.in_versions(7.., None, Cursor::text)?;
        from.in_versions(..5, -1, Cursor::i64).filter(|retention_ms| *retention_ms == -1)?;
        let offsets = Items::read(&mut from, MAX_PARTITIONS)?;
        from.tags()?;
        Some(OffsetCommit { header, client, group, member, instance, generation, offsets })
    }

    /// Appends a whole reply. Every partition gets `error`, which is a Kafka error code or 0.
    pub fn put_reply(&self, to: &mut BytesMut, error: i16) {
        let mut reply = Writer::begin(to, self.header, FLEXIBLE);
        if self.header.version >= 3 {
            // The client was not throttled.
            reply.to.put_i32(0);
        }
        let topic_of = |offset: &Offset<'a>| Topic { name: offset.topic, ..Topic::default() };
        reply.by_topic(self.offsets, topic_of, |reply, offset| {
            reply.to.put_i32(offset.partition);
            reply.to.put_i16(error);
        });
        reply.finish(0);
    }
}

impl<'a> Item<'a> for Offset<'a> {
    fn read(topic: Topic<'a>, from: &mut Cursor<'a>) -> Option<Offset<'a>> {
        let (partition, offset) = (from.i32()?, from.i64()?);
        let (leader_epoch, metadata) = (from.in_versions(6.., -1, Cursor::i32)?, from.text()?);
        from.tags()?;
        Some(Offset {
            topic: topic.name,
            partition,
            offset,
            leader_epoch,
            metadata: metadata.unwrap_or_default(),
        })
    }
}
