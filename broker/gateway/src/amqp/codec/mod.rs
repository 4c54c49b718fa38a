//! The frames of AMQP 0-9-1, in both directions: bytes in, values out.
//!
//! ```text
//! | type u8 | channel u16 | length u32 | payload | 0xCE |
//! ```

mod fields;
mod methods;
mod properties;
mod table;
#[cfg(test)]
mod tests;

use bytes::{Buf, BufMut, Bytes, BytesMut};

pub use self::fields::Malformed;
use self::fields::Reader;
pub use self::methods::{Method, MethodKind};
pub use self::properties::Properties;
pub use self::table::{Table, Value};

/// The first bytes of a connection.
pub const PROTOCOL_HEADER: &[u8; 8] = b"AMQP\0\0\x09\x01";
/// The bytes of a frame besides its payload.
pub const FRAME_OVERHEAD: usize = 8;

const METHOD: u8 = 1;
const HEADER: u8 = 2;
const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;
const END: u8 = 0xce;
/// The only class with content.
const BASIC: u16 = 60;

#[derive(Clone, Debug, PartialEq)]
pub enum Frame {
    Method(Method),
    /// The length of a body, and its properties.
    Header(u64, Properties),
    Body(Bytes),
    Heartbeat,
}

impl Frame {
    /// Takes a frame and its channel from the front of `bytes`, if it is complete. A frame may have at most
    /// `most` bytes.
    pub fn take(bytes: &mut BytesMut, most: usize) -> Result<Option<(u16, Frame)>, Malformed> {
        let Some(mut head) = bytes.get(..7) else { return Ok(None) };
        let kind = head.get_u8();
        let channel = head.get_u16();
        let length = head.get_u32() as usize;
        if ![METHOD, HEADER, BODY, HEARTBEAT].contains(&kind) {
            return Err(Malformed::Frame(format!("there is no frame of type {kind}")));
        }
        // Some clients count only the payload, and RabbitMQ accepts that.
        if length > most {
            return Err(Malformed::Frame(format!("a frame has {length} bytes, and frame_max is {most}")));
        }
        match bytes.get(7 + length) {
            None => return Ok(None),
            Some(&END) => {}
            Some(_) => return Err(Malformed::Frame("a frame does not end where its length says".to_owned())),
        }
        let mut reader = Reader::new(bytes.split_to(length + FRAME_OVERHEAD).freeze().slice(7..7 + length));
        let frame = match kind {
            METHOD => Frame::Method(Method::read(&mut reader)?),
            HEADER => {
                let (_class_and_weight, length): (u32, u64) = (reader.field()?, reader.field()?);
                Frame::Header(length, Properties::read(&mut reader)?)
            }
            BODY => Frame::Body(reader.rest()),
            _ => Frame::Heartbeat,
        };
        Ok(Some((channel, frame)))
    }
}

fn put_frame(to: &mut BytesMut, kind: u8, channel: u16, payload: impl FnOnce(&mut BytesMut)) {
    to.put_u8(kind);
    to.put_u16(channel);
    fields::with_length(to, payload);
    to.put_u8(END);
}

pub fn put_method(to: &mut BytesMut, channel: u16, method: &Method) {
    put_frame(to, METHOD, channel, |to| method.write(to));
}

pub fn put_heartbeat(to: &mut BytesMut) {
    put_frame(to, HEARTBEAT, 0, |_| {});
}

/// Writes the frames that follow a method with content. Each frame of the body has at most `most` bytes.
pub fn put_content(to: &mut BytesMut, (channel, most): (u16, usize), properties: &Properties, body: &[u8]) {
    put_frame(to, HEADER, channel, |to| {
        to.put_u16(BASIC);
        to.put_u16(0);
        to.put_u64(body.len() as u64);
        properties.write(to);
    });
    for part in body.chunks(most - FRAME_OVERHEAD) {
        put_frame(to, BODY, channel, |to| to.put_slice(part));
    }
}
