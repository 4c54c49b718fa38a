//! The properties of version 5 (section 2.2.2).

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::{Fault, Reader, Reason, malformed, put_binary, put_varint};

pub const PAYLOAD_FORMAT: u8 = 0x01;
pub const MESSAGE_EXPIRY: u8 = 0x02;
pub const CONTENT_TYPE: u8 = 0x03;
pub const RESPONSE_TOPIC: u8 = 0x08;
pub const CORRELATION_DATA: u8 = 0x09;
pub const SUBSCRIPTION_ID: u8 = 0x0b;
pub const SESSION_EXPIRY: u8 = 0x11;
pub const ASSIGNED_CLIENT_ID: u8 = 0x12;
pub const AUTHENTICATION_METHOD: u8 = 0x15;
const AUTHENTICATION_DATA: u8 = 0x16;
const REQUEST_PROBLEMS: u8 = 0x17;
pub const WILL_DELAY: u8 = 0x18;
const REQUEST_RESPONSE: u8 = 0x19;
const SERVER_REFERENCE: u8 = 0x1c;
pub const REASON_STRING: u8 = 0x1f;
pub const RECEIVE_MAXIMUM: u8 = 0x21;
pub const TOPIC_ALIAS_MAXIMUM: u8 = 0x22;
pub const TOPIC_ALIAS: u8 = 0x23;
pub const USER: u8 = 0x26;
pub const MAXIMUM_PACKET_SIZE: u8 = 0x27;

/// The properties that each kind of packet may have, besides [`USER`]. For a CONNACK, the list has those that
/// Ringlog sends.
pub(super) const OF_CONNECT: &[u8] = &[
    SESSION_EXPIRY,
    AUTHENTICATION_METHOD,
    AUTHENTICATION_DATA,
    REQUEST_PROBLEMS,
    REQUEST_RESPONSE,
    RECEIVE_MAXIMUM,
    TOPIC_ALIAS_MAXIMUM,
    MAXIMUM_PACKET_SIZE,
];
pub(super) const OF_CONNACK: &[u8] =
    &[SESSION_EXPIRY, ASSIGNED_CLIENT_ID, REASON_STRING, TOPIC_ALIAS_MAXIMUM, MAXIMUM_PACKET_SIZE];
pub(super) const OF_WILL: &[u8] =
    &[PAYLOAD_FORMAT, MESSAGE_EXPIRY, CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION_DATA, WILL_DELAY];
pub(super) const OF_PUBLISH: &[u8] = &[
    PAYLOAD_FORMAT,
    MESSAGE_EXPIRY,
    CONTENT_TYPE,
    RESPONSE_TOPIC,
    CORRELATION_DATA,
    SUBSCRIPTION_ID,
    TOPIC_ALIAS,
];
pub(super) const OF_DISCONNECT: &[u8] = &[SESSION_EXPIRY, REASON_STRING, SERVER_REFERENCE];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Number(u32),
    Text(String),
    Binary(Bytes),
    Pair(String, String),
}

/// The properties of a packet in their order, each with its identifier.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties(pub Vec<(u8, Value)>);

impl Properties {
    pub fn get(&self, id: u8) -> Option<&Value> {
        self.0.iter().find(|(known, _)| *known == id).map(|(_, value)| value)
    }

    pub fn number(&self, id: u8) -> Option<u32> {
        if let Some(Value::Number(number)) = self.get(id) { Some(*number) } else { None }
    }

    /// Removes a property that is a number, and returns it.
    pub fn take_number(&mut self, id: u8) -> Option<u32> {
        self.number(id).inspect(|_| self.0.retain(|(known, _)| *known != id))
    }

    pub fn add_number(&mut self, id: u8, number: u32) {
        self.0.push((id, Value::Number(number)));
    }

    pub(super) fn read(from: &mut Reader, allowed: &[u8]) -> Result<Properties, Fault> {
        let length = from.varint()?;
        let from = &mut Reader(from.take(length as usize)?);
        let mut all = Properties::default();
        let mut seen = 0_u64;
        while !from.0.is_empty() {
            let id = from.u8()?;
            let value = match id {
                USER => Value::Pair(from.text()?, from.text()?),
                _ if !allowed.contains(&id) => {
                    return Err(malformed("a packet has a property that is not for it"));
                }
                PAYLOAD_FORMAT | REQUEST_PROBLEMS | REQUEST_RESPONSE => Value::Number(from.u8()?.into()),
                RECEIVE_MAXIMUM | TOPIC_ALIAS_MAXIMUM | TOPIC_ALIAS => Value::Number(from.u16()?.into()),
                MESSAGE_EXPIRY | SESSION_EXPIRY | WILL_DELAY | MAXIMUM_PACKET_SIZE => {
                    Value::Number(from.u32()?)
                }
                SUBSCRIPTION_ID => Value::Number(from.varint()?),
                CORRELATION_DATA | AUTHENTICATION_DATA => Value::Binary(from.binary()?),
                _ => Value::Text(from.text()?),
            };
            let is_wrong = match (id, &value) {
                (PAYLOAD_FORMAT | REQUEST_PROBLEMS | REQUEST_RESPONSE, Value::Number(2..)) => true,
                (RECEIVE_MAXIMUM | MAXIMUM_PACKET_SIZE | SUBSCRIPTION_ID, Value::Number(0)) => true,
                _ => seen & 1 << id != 0 && id != USER && (id, allowed) != (SUBSCRIPTION_ID, OF_PUBLISH),
            };
            if is_wrong {
                return Err(Reason::ProtocolError
                    .because(format!("property {id} is there twice, or has a value that it cannot have")));
            }
            seen |= 1 << id;
            all.0.push((id, value));
        }
        Ok(all)
    }

    pub(super) fn write(&self, to: &mut BytesMut) {
        let mut all = BytesMut::new();
        for (id, value) in &self.0 {
            all.put_u8(*id);
            match (*id, value) {
                (PAYLOAD_FORMAT | REQUEST_PROBLEMS | REQUEST_RESPONSE, Value::Number(number)) => {
                    all.put_u8(*number as u8)
                }
                (RECEIVE_MAXIMUM | TOPIC_ALIAS_MAXIMUM | TOPIC_ALIAS, Value::Number(number)) => {
                    all.put_u16(*number as u16)
                }
                (SUBSCRIPTION_ID, Value::Number(number)) => put_varint(&mut all, *number as usize),
                (_, Value::Number(number)) => all.put_u32(*number),
                (_, Value::Text(text)) => put_binary(&mut all, text),
                (_, Value::Binary(bytes)) => put_binary(&mut all, bytes),
                (_, Value::Pair(name, text)) => {
                    [name, text].into_iter().for_each(|part| put_binary(&mut all, part))
                }
            }
        }
        put_varint(to, all.len());
        to.put_slice(&all);
    }
}
