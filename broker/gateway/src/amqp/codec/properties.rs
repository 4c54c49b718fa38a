//! The properties of a message. They have the names of the headers in which a record keeps them.

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::{Malformed, Reader, with_length};
use super::table::Table;
use crate::routing::headers::{self as names, number};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Short,
    Octet,
    Timestamp,
    Table,
}

/// All properties, in the order of their flags, from the highest bit on.
const ALL: [(&str, Type); 14] = [
    (names::CONTENT_TYPE, Type::Short),
    (names::CONTENT_ENCODING, Type::Short),
    ("", Type::Table),
    (names::DELIVERY_MODE, Type::Octet),
    (names::PRIORITY, Type::Octet),
    (names::CORRELATION_ID, Type::Short),
    (names::REPLY_TO, Type::Short),
    (names::EXPIRATION, Type::Short),
    (names::MESSAGE_ID, Type::Short),
    (names::TIMESTAMP, Type::Timestamp),
    (names::TYPE, Type::Short),
    (names::USER_ID, Type::Short),
    (names::APP_ID, Type::Short),
    (names::CLUSTER_ID, Type::Short),
];

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Properties {
    /// All properties but the headers. Numbers are text too.
    pub values: Vec<(&'static str, Bytes)>,
    pub headers: Option<Table>,
}

impl Properties {
    /// The property with the name of this record header, if there is one.
    pub fn named(header: &str) -> Option<&'static str> {
        ALL.iter().find(|(name, kind)| *name == header && *kind != Type::Table).map(|(name, _)| *name)
    }

    pub fn get(&self, name: &str) -> Option<&Bytes> {
        self.values.iter().rfind(|(known, _)| *known == name).map(|(_, value)| value)
    }

    pub fn remove(&mut self, name: &str) -> Option<Bytes> {
        self.values.extract_if(.., |(known, _)| *known == name).last().map(|(_, value)| value)
    }

    pub(super) fn read(from: &mut Reader) -> Result<Properties, Malformed> {
        let (flags, mut all): (u16, _) = (from.field()?, Properties::default());
        for (_, (name, kind)) in
            ALL.into_iter().enumerate().filter(|(place, _)| flags & (0x8000 >> place) != 0)
        {
            match kind {
                Type::Short => all.values.push((name, from.short()?)),
                Type::Octet => all.values.push((name, from.field::<u8>()?.to_string().into())),
                Type::Timestamp => all.values.push((name, from.field::<u64>()?.to_string().into())),
                Type::Table => all.headers = Some(from.field()?),
            }
        }
        Ok(all)
    }

    /// A client of another protocol can have written a value that does not fit its type. Such a value is left
    /// out.
    pub(super) fn write(&self, to: &mut BytesMut) {
        let at = to.len();
        let mut flags = 0_u16;
        to.put_u16(0);
        for (place, (name, kind)) in ALL.into_iter().enumerate() {
            let written = match kind {
                Type::Short => self.get(name).filter(|value| value.len() < 256).map(|value| {
                    to.put_u8(value.len() as u8);
                    to.put_slice(value);
                }),
                Type::Octet => number(self.get(name)).map(|value| to.put_u8(value)),
                Type::Timestamp => number(self.get(name)).map(|value| to.put_u64(value)),
                Type::Table => self.headers.as_ref().map(|table| with_length(to, |to| table.encode(to))),
            };
            flags |= written.map_or(0, |()| 0x8000 >> place);
        }
        to[at..at + 2].copy_from_slice(&flags.to_be_bytes());
    }
}
