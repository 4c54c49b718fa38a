//! Decodes packets.

use bytes::BytesMut;

use super::fields::{Fault, Reader, Reason, malformed, varint};
use super::properties::{
    OF_CONNACK, OF_CONNECT, OF_DISCONNECT, OF_PUBLISH, OF_WILL, Properties, REASON_STRING, SUBSCRIPTION_ID,
};
use super::{Connect, Kind, Packet, Publish, Version};

/// The length of the first packet in `bytes`, if its header is complete.
pub fn whole_length(bytes: &[u8]) -> Result<Option<usize>, Fault> {
    Ok(varint(bytes.get(1..).unwrap_or_default())?.map(|(rest, length)| 1 + length + rest as usize))
}

impl Packet {
    /// Takes a packet of at most `most` bytes from the front of `bytes`, if it is complete. A CONNECT has its
    /// own version.
    pub fn take(bytes: &mut BytesMut, version: Version, most: usize) -> Result<Option<Packet>, Fault> {
        let length = match whole_length(bytes)? {
            Some(length) if length > most => {
                return Err(Reason::PacketTooLarge
                    .because(format!("a packet has {length} bytes, and at most {most} are possible")));
            }
            Some(length) if length <= bytes.len() => length,
            _ => return Ok(None),
        };
        let mut from = Reader(bytes.split_to(length).freeze());
        let first = from.u8()?;
        let _ = from.varint()?;
        let packet = read(&mut from, first, version)?;
        if from.0.is_empty() {
            Ok(Some(packet))
        } else {
            Err(malformed("a packet is longer than its fields"))
        }
    }
}

fn properties(from: &mut Reader, version: Version, allowed: &[u8]) -> Result<Properties, Fault> {
    if version == Version::V5 { Properties::read(from, allowed) } else { Ok(Properties::default()) }
}

/// A reason code and properties, which may both be left out.
fn ending(from: &mut Reader, version: Version, allowed: &[u8]) -> Result<(u8, Properties), Fault> {
    let code = if from.0.is_empty() || version == Version::V3 { 0 } else { from.u8()? };
    Ok((code, if from.0.is_empty() { Properties::default() } else { properties(from, version, allowed)? }))
}

fn packet_id(from: &mut Reader) -> Result<u16, Fault> {
    Some(from.u16()?).filter(|id| *id != 0).ok_or_else(|| Reason::ProtocolError.because("a packet id is 0"))
}

/// At least one item, up to the end of the packet.
fn list<T>(from: &mut Reader, item: impl Fn(&mut Reader) -> Result<T, Fault>) -> Result<Vec<T>, Fault> {
    let mut all = vec![item(from)?];
    while !from.0.is_empty() {
        all.push(item(from)?);
    }
    Ok(all)
}

fn read(from: &mut Reader, first: u8, version: Version) -> Result<Packet, Fault> {
    use Kind::*;
    let kinds = [
        Connect,
        ConnAck,
        Publish,
        PubAck,
        PubRec,
        PubRel,
        PubComp,
        Subscribe,
        SubAck,
        Unsubscribe,
        UnsubAck,
        PingReq,
        PingResp,
        Disconnect,
    ];
    let kind = kinds
        .into_iter()
        .find(|kind| *kind as u8 == first >> 4)
        .ok_or_else(|| Reason::ProtocolError.because("a packet has type 0, or is an AUTH"))?;
    // Version 3.1 sets the DUP flag also in packets other than PUBLISH.
    let repeated = if version == Version::V3 && kind.flags() != 0 { 8 } else { 0 };
    if kind != Publish && first & 15 & !repeated != kind.flags() {
        return Err(malformed("a packet has reserved flags"));
    }
    Ok(match kind {
        Connect => Packet::Connect(Box::new(connect(from)?)),
        ConnAck => Packet::ConnAck(from.u8()? == 1, from.u8()?, properties(from, version, OF_CONNACK)?),
        Publish => Packet::Publish(publish(from, first, version)?),
        PubAck | PubRec | PubRel | PubComp => {
            Packet::Ack(kind, packet_id(from)?, ending(from, version, &[REASON_STRING])?.0)
        }
        Subscribe => Packet::Subscribe(
            packet_id(from)?,
            properties(from, version, &[SUBSCRIPTION_ID])?,
            list(from, |from| {
                let filter = from.text()?;
                let options = from.u8()?;
                let is_valid = options & 3 != 3 && options < if version == Version::V5 { 0x30 } else { 3 };
                if is_valid { Ok((filter, options)) } else { Err(malformed("a filter has reserved options")) }
            })?,
        ),
        Unsubscribe => Packet::Unsubscribe(
            packet_id(from)?,
            properties(from, version, &[]).and_then(|_| list(from, Reader::text))?,
        ),
        UnsubAck if version == Version::V3 => Packet::Answers(kind, packet_id(from)?, Vec::new()),
        SubAck | UnsubAck => Packet::Answers(
            kind,
            packet_id(from)?,
            properties(from, version, &[REASON_STRING]).and_then(|_| list(from, Reader::u8))?,
        ),
        PingReq => Packet::PingReq,
        PingResp => Packet::PingResp,
        Disconnect => ending(from, version, OF_DISCONNECT)
            .map(|(code, properties)| Packet::Disconnect(code, properties))?,
    })
}

fn publish(from: &mut Reader, first: u8, version: Version) -> Result<Publish, Fault> {
    let qos = first >> 1 & 3;
    let topic = from.text()?;
    let id = match qos {
        0 => 0,
        3 => return Err(malformed("there is no QoS 3")),
        _ => packet_id(from)?,
    };
    let properties = properties(from, version, OF_PUBLISH)?;
    Ok(Publish {
        topic,
        qos,
        retain: first & 1 != 0,
        is_duplicate: first & 8 != 0,
        id,
        properties,
        payload: std::mem::take(&mut from.0),
    })
}

fn connect(from: &mut Reader) -> Result<Connect, Fault> {
    // A bridge of Mosquitto first tries the version with its highest bit set, and then the plain one.
    let version = match (&from.binary()?[..], from.u8()?) {
        (b"MQIsdp", 3) | (b"MQTT", 4) => Version::V3,
        (b"MQTT", 5) => Version::V5,
        (b"MQIsdp" | b"MQTT", _) => {
            return Err(Reason::UnsupportedVersion.because("the versions are 3.1, 3.1.1 and 5"));
        }
        _ => return Err(malformed("it does not speak MQTT")),
    };
    let flags = from.u8()?;
    let keep_alive_seconds = from.u16()?;
    let has_will = flags & 4 != 0;
    let qos = flags >> 3 & 3;
    let retain = flags & 0x20 != 0;
    if flags & 1 != 0
        || qos == 3
        || !has_will && (qos != 0 || retain)
        || version == Version::V3 && flags >> 6 == 1
    {
        return Err(malformed("the flags of CONNECT do not fit together"));
    }
    let own = properties(from, version, OF_CONNECT)?;
    let client = from.text()?;
    let mut will = || {
        let properties = properties(from, version, OF_WILL)?;
        let topic = from.text()?;
        let payload = from.binary()?;
        Ok(Publish { topic, qos, retain, properties, payload, ..Publish::default() })
    };
    let will = has_will.then(&mut will).transpose()?;
    let user = (flags & 0x80 != 0).then(|| from.text()).transpose()?;
    let password = (flags & 0x40 != 0).then(|| from.binary()).transpose()?;
    Ok(Connect {
        version,
        is_clean: flags & 2 != 0,
        keep_alive_seconds,
        properties: own,
        client,
        will,
        user,
        password,
    })
}
