//! The fields of which methods, tables and properties consist.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Why bytes are not a valid frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// The next frame cannot be found.
    Frame(String),
    /// A field is not valid.
    Syntax(&'static str),
    /// A method that this version of the protocol does not have, with its class and its number.
    Method(u16, u16),
}

const TOO_SHORT: Malformed = Malformed::Syntax("a field is longer than its frame");

pub struct Reader {
    bytes: Bytes,
    /// The byte from which the last bit was taken, without the taken bits, and how many bits are left.
    bits: (u8, u8),
}

impl Reader {
    pub fn new(bytes: Bytes) -> Reader {
        Reader { bytes, bits: (0, 0) }
    }

    pub fn field<T: Field>(&mut self) -> Result<T, Malformed> {
        T::read(self)
    }

    pub fn take(&mut self, length: usize) -> Result<Bytes, Malformed> {
        self.bits.1 = 0;
        if self.bytes.len() < length { Err(TOO_SHORT) } else { Ok(self.bytes.split_to(length)) }
    }

    /// A short string, which need not be text.
    pub fn short(&mut self) -> Result<Bytes, Malformed> {
        let length: u8 = self.field()?;
        self.take(length.into())
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    pub fn rest(self) -> Bytes {
        self.bytes
    }
}

pub struct Writer<'a> {
    pub to: &'a mut BytesMut,
    /// The position after the byte with the last written bit, and how many bits of that byte are used.
    bits: (usize, u8),
}

impl Writer<'_> {
    pub fn new(to: &mut BytesMut) -> Writer<'_> {
        Writer { to, bits: (usize::MAX, 0) }
    }
}

/// Writes what `contents` writes, after its length.
pub fn with_length(to: &mut BytesMut, contents: impl FnOnce(&mut BytesMut)) {
    let at = to.len();
    to.put_u32(0);
    contents(to);
    let length = (to.len() - at - 4) as u32;
    to[at..at + 4].copy_from_slice(&length.to_be_bytes());
}

/// Writes the first 255 bytes of a text, without a broken character.
pub fn put_short(to: &mut BytesMut, text: &str) {
    let kept = &text[..text.floor_char_boundary(255)];
    to.put_u8(kept.len() as u8);
    to.put_slice(kept.as_bytes());
}

pub trait Field: Sized {
    fn read(from: &mut Reader) -> Result<Self, Malformed>;
    fn write(&self, writer: &mut Writer<'_>);
}

macro_rules! numbers {
    ($($type:ty: $get:ident)*) => {
        $(impl Field for $type {
            fn read(from: &mut Reader) -> Result<$type, Malformed> {
                from.bits.1 = 0;
                from.bytes.$get().map_err(|_| TOO_SHORT)
            }

            fn write(&self, writer: &mut Writer<'_>) {
                writer.to.put_slice(&self.to_be_bytes());
            }
        })*
    };
}

numbers!(u8: try_get_u8 u16: try_get_u16 u32: try_get_u32 u64: try_get_u64);

/// Consecutive bits share a byte, from its lowest one on.
impl Field for bool {
    fn read(from: &mut Reader) -> Result<bool, Malformed> {
        let (byte, left) = if from.bits.1 == 0 { (from.field()?, 8) } else { from.bits };
        from.bits = (byte >> 1, left - 1);
        Ok(byte & 1 == 1)
    }

    fn write(&self, Writer { to, bits }: &mut Writer<'_>) {
        if bits.0 != to.len() || bits.1 == 8 {
            to.put_u8(0);
            *bits = (to.len(), 0);
        }
        to[bits.0 - 1] |= u8::from(*self) << bits.1;
        bits.1 += 1;
    }
}

/// A short string.
impl Field for String {
    fn read(from: &mut Reader) -> Result<String, Malformed> {
        str::from_utf8(&from.short()?)
            .map(str::to_owned)
            .map_err(|_| Malformed::Syntax("a name is not UTF-8"))
    }

    fn write(&self, writer: &mut Writer<'_>) {
        put_short(writer.to, self);
    }
}

/// A long string.
impl Field for Bytes {
    fn read(from: &mut Reader) -> Result<Bytes, Malformed> {
        let length: u32 = from.field()?;
        from.take(length as usize)
    }

    fn write(&self, writer: &mut Writer<'_>) {
        with_length(writer.to, |to| to.put_slice(self));
    }
}
