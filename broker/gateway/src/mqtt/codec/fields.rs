//! The fields of which packets consist (section 1.5), and why a packet is refused.

use std::fmt::Display;

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The reason codes that mean a failure (section 2.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Unspecified = 0x80,
    MalformedPacket = 0x81,
    ProtocolError = 0x82,
    UnsupportedVersion = 0x84,
    ClientIdNotValid = 0x85,
    BadUserOrPassword = 0x86,
    NotAuthorized = 0x87,
    ServerUnavailable = 0x88,
    ServerShuttingDown = 0x8b,
    BadAuthenticationMethod = 0x8c,
    KeepAliveTimeout = 0x8d,
    SessionTakenOver = 0x8e,
    TopicFilterInvalid = 0x8f,
    TopicNameInvalid = 0x90,
    PacketIdNotFound = 0x92,
    TopicAliasInvalid = 0x94,
    PacketTooLarge = 0x95,
    QuotaExceeded = 0x97,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub reason: Reason,
    /// The explanation for the client and the log.
    pub message: String,
}

impl Reason {
    pub fn because(self, message: impl Display) -> Fault {
        Fault { reason: self, message: message.to_string() }
    }
}

pub(super) fn malformed(message: &str) -> Fault {
    Reason::MalformedPacket.because(message)
}

fn too_short<T>(_: T) -> Fault {
    malformed("a field is longer than its packet")
}

/// A variable byte integer at the front of `bytes`, and its length. `None`: the integer is not complete.
pub(super) fn varint(bytes: &[u8]) -> Result<Option<(u32, usize)>, Fault> {
    match bytes.iter().take(4).position(|byte| byte & 0x80 == 0) {
        Some(last) => Ok(Some((
            bytes[..=last].iter().rfold(0, |number, byte| number << 7 | u32::from(byte & 0x7f)),
            last + 1,
        ))),
        None if bytes.len() < 4 => Ok(None),
        None => Err(malformed("a length has more than four bytes")),
    }
}

pub(super) struct Reader(pub Bytes);

impl Reader {
    pub fn u8(&mut self) -> Result<u8, Fault> {
        self.0.try_get_u8().map_err(too_short)
    }

    pub fn u16(&mut self) -> Result<u16, Fault> {
        self.0.try_get_u16().map_err(too_short)
    }

    pub fn u32(&mut self) -> Result<u32, Fault> {
        self.0.try_get_u32().map_err(too_short)
    }

    pub fn varint(&mut self) -> Result<u32, Fault> {
        let (number, length) = varint(&self.0)?.ok_or_else(|| too_short(()))?;
        self.0.advance(length);
        Ok(number)
    }

    pub fn take(&mut self, length: usize) -> Result<Bytes, Fault> {
        if self.0.len() < length { Err(too_short(())) } else { Ok(self.0.split_to(length)) }
    }

    pub fn binary(&mut self) -> Result<Bytes, Fault> {
        let length = self.u16()?;
        self.take(length.into())
    }

    pub fn text(&mut self) -> Result<String, Fault> {
        text_of(&self.binary()?)
            .map(str::to_owned)
            .ok_or_else(|| malformed("a string is not UTF-8, or has a zero"))
    }
}

/// The bytes as text, if a packet can have them as a string.
pub fn text_of(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| text.len() <= u16::MAX.into() && !text.contains('\0'))
}

pub(super) fn put_varint(to: &mut BytesMut, mut number: usize) {
    while number >= 0x80 {
        to.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    to.put_u8(number as u8);
}

pub(super) fn put_binary(to: &mut BytesMut, bytes: impl AsRef<[u8]>) {
    to.put_u16(bytes.as_ref().len().try_into().expect("longer ones are refused before"));
    to.put_slice(bytes.as_ref());
}
