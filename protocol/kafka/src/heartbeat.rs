//! Reads the usual heartbeat of a group's member in the receive buffer, and writes the reply that nothing has
//! changed.
//!
//! Invariant: what [`Heartbeat::read`] accepts, [`Request`](crate::request::Request) accepts too, with the
//! same fields. Tested by `fuzz_heartbeats_in_place`.

use bytes::{BufMut, BytesMut};

use crate::cursor::{Cursor, Header};
use crate::fields::take;
use crate::writer::Writer;

const KEY: i16 = 12;
/// From this version on, lengths are compact, and there are tagged fields.
const FLEXIBLE: i16 = 4;
/// ConsumerGroupHeartbeat, of which all versions are flexible.
const CONSUMER_KEY: i16 = 68;

/// A heartbeat request that borrows from the receive buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat<'a> {
    /// The fields of the header that the reply needs.
    pub header: Header,
    /// The client id; empty if the request has none.
    pub client: &'a str,
    /// The members of the group assign the partitions. Otherwise the broker does (KIP-848).
    pub is_classic: bool,
    /// The name of the group.
    pub group: &'a str,
    /// The id of the member.
    pub member: &'a str,
    /// The name that the member keeps over restarts.
    pub instance: Option<&'a str>,
    /// The member's generation or epoch.
    pub generation: i32,
}

impl<'a> Heartbeat<'a> {
    /// Reads a request without its length. `None` if it is of another kind or invalid, if it has tagged
    /// fields, or if the member sends its subscription, assignor or partitions.
    pub fn read(request: &'a [u8]) -> Option<Heartbeat<'a>> {
        Heartbeat::read_classic(request).or_else(|| Heartbeat::read_of_consumer(request))
    }

    fn read_classic(request: &'a [u8]) -> Option<Heartbeat<'a>> {
        let (header, client, mut from) = Cursor::open(request, KEY, 0..=4, FLEXIBLE)?;
        let (group, generation, member) = (from.text()??, from.i32()?, from.text()??);
        let instance = from.in_versions(3.., None, Cursor::text)?;
        from.tags()?;
        Some(Heartbeat { header, client, is_classic: true, group, member, instance, generation })
    }

    fn read_of_consumer(request: &'a [u8]) -> Option<Heartbeat<'a>> {
        let (header, client, mut from) = Cursor::open(request, CONSUMER_KEY, 0..=1, 0)?;
        let (group, member, generation) = (from.text()??, from.text()??, from.i32()?);
        let (instance, rack, rebalance_ms) = (from.text()?, from.text()?, from.i32()?);
        // Null for the topics, the assignor and the partitions. Version 1 also has a pattern.
        let nulls = take(&mut from.left, if header.version == 0 { 3 } else { 4 })?;
        from.tags()?;
        let is_usual = rack.is_none() && rebalance_ms == -1 && nulls.iter().all(|length| *length == 0);
        is_usual.then_some(Heartbeat {
            header,
            client,
            is_classic: false,
            group,
            member,
            instance,
            generation,
        })
    }

    /// Adds a whole reply without an error. Only a member of the newer protocol gets `next_ms`, the time
    /// until its next heartbeat.
    pub fn put_reply(&self, to: &mut BytesMut, next_ms: i32) {
        let mut reply = Writer::begin(to, self.header, if self.is_classic { FLEXIBLE } else { 0 });
        if !self.is_classic || self.header.version >= 1 {
            // The client was not throttled.
            reply.to.put_i32(0);
        }
        reply.to.put_i16(0);
        if !self.is_classic {
            let message = None;
            reply.text(message);
            reply.text(Some(self.member));
            reply.to.put_i32(self.generation);
            reply.to.put_i32(next_ms);
            // A null assignment: the member's partitions are unchanged.
            reply.to.put_i8(-1);
        }
        reply.finish(0);
    }
}
