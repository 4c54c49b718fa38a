//! Kafka's forms of strings and numbers, for what this crate encodes itself.

use bytes::{Buf, BufMut};

/// The count that is written for a struct without tagged fields.
pub const NO_TAGS: u8 = 0;

/// The longest varint, which holds 32 bits.
pub const MAX_VARINT_BYTES: usize = 5;

/// Adds a string whose length is compact: zero for none, otherwise one more than its bytes.
pub fn put_compact(to: &mut Vec<u8>, text: Option<&str>) {
    put_varint(to, text.map_or(0, |text| text.len() + 1));
    to.put_slice(text.unwrap_or_default().as_bytes());
}

/// Reads a compact string that may be null. The outer option is `None` if the string is invalid.
pub fn compact(from: &mut &[u8]) -> Option<Option<String>> {
    Some(compact_str(from)?.map(str::to_owned))
}

/// Reads a compact string without a copy.
pub fn compact_str<'a>(from: &mut &'a [u8]) -> Option<Option<&'a str>> {
    let Some(length) = varint(from)?.checked_sub(1) else { return Some(None) };
    str::from_utf8(take(from, length)?).ok().map(Some)
}

pub fn put_string(to: &mut Vec<u8>, text: &str) {
    to.put_i16(text.len() as i16);
    to.put_slice(text.as_bytes());
}

#[inline]
pub fn put_varint(to: &mut impl BufMut, mut value: usize) {
    while value >= 0x80 {
        to.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    to.put_u8(value as u8);
}

/// Reads an unsigned number with seven bits in each byte. `None` if it is incomplete, or longer than
/// [`MAX_VARINT_BYTES`].
#[inline]
pub fn varint(from: &mut &[u8]) -> Option<usize> {
    let mut value = 0;
    for shift in (0..7 * MAX_VARINT_BYTES).step_by(7) {
        let byte = from.try_get_u8().ok()?;
        value |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

pub fn put_optional(to: &mut Vec<u8>, text: Option<&str>) {
    match text {
        Some(text) => put_string(to, text),
        None => to.put_i16(-1),
    }
}

pub fn put_bytes(to: &mut Vec<u8>, bytes: &[u8]) {
    to.put_i32(bytes.len() as i32);
    to.put_slice(bytes);
}

pub fn string(from: &mut &[u8]) -> Option<String> {
    optional(from)?
}

/// Reads a string that may be null. The outer option is `None` if the string is invalid.
pub fn optional(from: &mut &[u8]) -> Option<Option<String>> {
    Some(optional_str(from)?.map(str::to_owned))
}

/// Reads a string that may be null, without a copy.
pub fn optional_str<'a>(from: &mut &'a [u8]) -> Option<Option<&'a str>> {
    let length = from.try_get_i16().ok()?;
    let Ok(length) = usize::try_from(length) else { return Some(None) };
    str::from_utf8(take(from, length)?).ok().map(Some)
}

pub fn bytes(from: &mut &[u8]) -> Option<Vec<u8>> {
    let length = usize::try_from(from.try_get_i32().ok()?).ok()?;
    take(from, length).map(<[u8]>::to_vec)
}

pub fn take<'a>(from: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, rest) = from.split_at_checked(length)?;
    *from = rest;
    Some(taken)
}
