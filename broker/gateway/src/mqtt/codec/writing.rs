//! Encodes packets.

use bytes::{BufMut, BytesMut};

use super::fields::{put_binary, put_varint};
use super::properties::Properties;
use super::{Connect, Kind, Packet, Publish, Version};

fn put_properties(to: &mut BytesMut, version: Version, properties: &Properties) {
    if version == Version::V5 {
        properties.write(to);
    }
}

/// Writes a header, and the fields. `more` bytes follow them.
fn put_packet(to: &mut BytesMut, first: u8, more: usize, fields: impl FnOnce(&mut BytesMut)) {
    let mut all = BytesMut::with_capacity(64);
    fields(&mut all);
    to.put_u8(first);
    put_varint(to, all.len() + more);
    to.put_slice(&all);
}

impl Publish {
    /// Writes all that comes before the payload.
    pub fn write_head(&self, to: &mut BytesMut, version: Version) {
        let flags = u8::from(self.is_duplicate) << 3 | self.qos << 1 | u8::from(self.retain);
        put_packet(to, (Kind::Publish as u8) << 4 | flags, self.payload.len(), |to| {
            put_binary(to, &self.topic);
            if self.qos > 0 {
                to.put_u16(self.id);
            }
            put_properties(to, version, &self.properties);
        });
    }
}

impl Packet {
    pub fn write(&self, to: &mut BytesMut, version: Version) {
        if let Packet::Publish(publish) = self {
            publish.write_head(to, version);
            return to.put_slice(&publish.payload);
        }
        let none = Properties::default();
        let is_new = version == Version::V5;
        let begin = |to: &mut BytesMut, id: &u16, properties| {
            to.put_u16(*id);
            put_properties(to, version, properties);
        };
        put_packet(to, (self.kind() as u8) << 4 | self.kind().flags(), 0, |to| match self {
            Packet::Connect(connect) => put_connect(to, connect),
            Packet::ConnAck(is_present, code, properties) => {
                begin(to, &u16::from_be_bytes([(*is_present).into(), *code]), properties)
            }
            Packet::Ack(_, id, code) => {
                to.put_u16(*id);
                to.extend((is_new && *code != 0).then_some(*code));
            }
            Packet::Subscribe(id, properties, filters) => {
                begin(to, id, properties);
                for (filter, options) in filters {
                    put_binary(to, filter);
                    to.put_u8(*options);
                }
            }
            Packet::Unsubscribe(id, filters) => {
                begin(to, id, &none);
                filters.iter().for_each(|filter| put_binary(to, filter));
            }
            Packet::Answers(kind, id, codes) => {
                begin(to, id, &none);
                // Version 3 has one code for all failures, and none in an UNSUBACK.
                to.extend(
                    codes
                        .iter()
                        .filter(|_| is_new || *kind == Kind::SubAck)
                        .map(|code| if is_new { *code } else { *code.min(&0x80) }),
                );
            }
            Packet::Disconnect(code, properties) if is_new => {
                to.put_u8(*code);
                properties.write(to);
            }
            Packet::Publish(_) | Packet::Disconnect(..) | Packet::PingReq | Packet::PingResp => {}
        });
    }
}

fn put_connect(
    to: &mut BytesMut,
    Connect { version, is_clean, keep_alive_seconds, properties, client, will, user, password }: &Connect,
) {
    put_binary(to, "MQTT");
    to.put_u8(if *version == Version::V5 { 5 } else { 4 });
    let of_will = will.as_ref().map_or(0, |will| u8::from(will.retain) << 5 | will.qos << 3 | 4);
    to.put_u8(
        u8::from(user.is_some()) << 7
            | u8::from(password.is_some()) << 6
            | of_will
            | u8::from(*is_clean) << 1,
    );
    to.put_u16(*keep_alive_seconds);
    put_properties(to, *version, properties);
    put_binary(to, client);
    if let Some(will) = will {
        put_properties(to, *version, &will.properties);
        put_binary(to, &will.topic);
        put_binary(to, &will.payload);
    }
    user.iter().for_each(|user| put_binary(to, user));
    password.iter().for_each(|password| put_binary(to, password));
}
