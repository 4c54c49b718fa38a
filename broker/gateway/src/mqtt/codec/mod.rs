//! The packets of MQTT, in both directions: bytes in, values out. Sections are those of the standard of
//! version 5.

mod fields;
pub mod properties;
mod reading;
#[cfg(test)]
mod tests;
mod writing;

use bytes::Bytes;

pub use self::fields::{Fault, Reason, text_of};
pub use self::properties::Properties;
pub use self::reading::whole_length;

/// Version 3 stands for 3.1 and 3.1.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    V3,
    V5,
}

/// The type of a packet, with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Connect = 1,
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
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Packet {
    Connect(Box<Connect>),
    /// Whether the session is present, and the reason code in the form of the client's protocol version.
    ConnAck(bool, u8, Properties),
    Publish(Publish),
    /// PUBACK, PUBREC, PUBREL or PUBCOMP, with its packet id and its reason code.
    Ack(Kind, u16, u8),
    /// Each filter has its byte of options.
    Subscribe(u16, Properties, Vec<(String, u8)>),
    Unsubscribe(u16, Vec<String>),
    /// SUBACK or UNSUBACK, with its packet id and a code for each filter.
    Answers(Kind, u16, Vec<u8>),
    PingReq,
    PingResp,
    Disconnect(u8, Properties),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connect {
    pub version: Version,
    pub is_clean: bool,
    pub keep_alive_seconds: u16,
    pub properties: Properties,
    pub client: String,
    pub will: Option<Publish>,
    pub user: Option<String>,
    pub password: Option<Bytes>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Publish {
    /// The topic is empty if an alias stands for it.
    pub topic: String,
    pub qos: u8,
    pub retain: bool,
    pub is_duplicate: bool,
    /// The packet id. It is 0 with QoS 0.
    pub id: u16,
    pub properties: Properties,
    pub payload: Bytes,
}

impl Packet {
    pub fn kind(&self) -> Kind {
        match self {
            Packet::Connect(_) => Kind::Connect,
            Packet::ConnAck(..) => Kind::ConnAck,
            Packet::Publish(_) => Kind::Publish,
            Packet::Ack(kind, ..) | Packet::Answers(kind, ..) => *kind,
            Packet::Subscribe(..) => Kind::Subscribe,
            Packet::Unsubscribe(..) => Kind::Unsubscribe,
            Packet::PingReq => Kind::PingReq,
            Packet::PingResp => Kind::PingResp,
            Packet::Disconnect(..) => Kind::Disconnect,
        }
    }
}

impl Kind {
    /// The low bits of the first byte, for all but PUBLISH.
    fn flags(self) -> u8 {
        if matches!(self, Kind::PubRel | Kind::Subscribe | Kind::Unsubscribe) { 2 } else { 0 }
    }
}
