//! Checks the lengths and counts in a request before it is decoded.
//!
//! Invariants:
//! - Every count is at most the number of bytes that follow it.
//! - A request has at most [`MAX_ELEMENTS`] elements in all its arrays, because an element may take a
//!   hundred times as much memory as bytes.
//! - A tagged field that a decoder knows has the length that it states. The decoder ignores that length, so
//!   it would otherwise continue at another position than this check.
//!
//! Tested by `a_count_that_no_bytes_follow_is_refused` and
//! `a_known_tagged_field_has_the_length_that_it_says`.
//!
//! Bytes after the last field are ignored, as Kafka does. librdkafka 2.16 sends three of them when it asks
//! for the metadata of all topics.

use crate::fields::varint;
use crate::shapes::{REPLIES, SHAPES};

/// The most elements of all arrays in a request. This allows one for each partition of the largest node.
pub const MAX_ELEMENTS: usize = 200_000;

/// The most elements of all lists in a reply, in which each partition has a few lists of nodes.
const MAX_REPLY_ELEMENTS: usize = 2_000_000;

/// The longest string, as in Kafka.
pub const MAX_STRING_BYTES: usize = i16::MAX as usize;

/// The fields of a request.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// The fields in order, each as one character:
    ///
    /// | character | field |
    /// |---|---|
    /// | `1` `2` `4` `8` | a number of that many bytes |
    /// | `u` | a UUID |
    /// | `s` `S` | a string; capital letters have a compact length |
    /// | `b` `B` | bytes |
    /// | `[...]` `{...}` | an array of these fields; braces have a compact count |
    /// | `(...)` | these fields, or nothing |
    /// | `t` | tagged fields |
    /// | `<0...;1...;>` | after `t`: the fields with these tags, which a decoder knows |
    pub fields: &'static str,
}

/// Why a request is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShapeError {
    /// A length or a count goes beyond the end.
    #[error("the request ends within a field")]
    TooShort,
    /// A string is too long. Older versions could not have it.
    #[error("a string has {0} bytes; the most are {MAX_STRING_BYTES}")]
    LongString(usize),
    /// A tagged field is longer or shorter than its stated length.
    #[error("a tagged field does not have the length that it says")]
    TagLength,
    /// The request's arrays are too long.
    #[error("the request has more than {MAX_ELEMENTS} elements")]
    TooManyElements,
}

/// The fields of a request of this kind and version. `None` if there is none.
pub fn find(key: i16, version: i16) -> Option<Shape> {
    find_in(SHAPES, key, version)
}

/// Checks a reply without its header. `None` if its shape is not known, because no mirror reads it.
pub(crate) fn check_reply(key: i16, version: i16, body: &[u8]) -> Option<Result<(), ShapeError>> {
    let fields = find_in(REPLIES, key, version)?.fields;
    Some(Walk { left: body, elements_left: MAX_REPLY_ELEMENTS }.fields(fields.as_bytes()))
}

fn find_in(all: &[(i16, i16, i16, &'static str)], key: i16, version: i16) -> Option<Shape> {
    let is_this =
        |(kind, first, last, _): &&(i16, i16, i16, _)| *kind == key && (*first..=*last).contains(&version);
    all.iter().find(is_this).map(|(_, _, _, fields)| Shape { fields })
}

impl Shape {
    /// Whether the request's header and its reply have tagged fields.
    pub fn is_flexible(&self) -> bool {
        self.fields.ends_with(['t', '>'])
    }

    /// Checks a request without its header.
    ///
    /// # Errors
    /// [`ShapeError`], if the request is not safe to decode.
    pub fn check(&self, body: &[u8]) -> Result<(), ShapeError> {
        let mut walk = Walk { left: body, elements_left: MAX_ELEMENTS };
        walk.fields(self.fields.as_bytes())
    }
}

/// Skips the tagged fields at the start of `bytes`, and returns what follows.
pub(crate) fn after_tags(bytes: &[u8]) -> Result<&[u8], ShapeError> {
    let mut walk = Walk { left: bytes, elements_left: MAX_ELEMENTS };
    walk.tags(&[])?;
    Ok(walk.left)
}

struct Walk<'a> {
    left: &'a [u8],
    elements_left: usize,
}

impl Walk<'_> {
    fn fields(&mut self, mut fields: &[u8]) -> Result<(), ShapeError> {
        while let Some((&kind, rest)) = fields.split_first() {
            fields = rest;
            match kind {
                b'1' | b'2' | b'4' | b'8' => self.skip((kind - b'0').into())?,
                b'u' => self.skip(16)?,
                b's' => {
                    let bytes = self.number(2)?;
                    self.skip(bytes)?;
                }
                b'b' => {
                    let bytes = self.number(4)?;
                    self.skip(bytes)?;
                }
                b'S' => {
                    let bytes = self.varint()?.saturating_sub(1);
                    if bytes > MAX_STRING_BYTES {
                        return Err(ShapeError::LongString(bytes));
                    }
                    self.skip(bytes)?;
                }
                b'B' => {
                    let bytes = self.varint()?.saturating_sub(1);
                    self.skip(bytes)?;
                }
                b't' => {
                    let known = fields.strip_prefix(b"<").map_or(&[][..], split_known);
                    fields = &fields[known.len() + if known.is_empty() { 0 } else { 2 }..];
                    self.tags(known)?;
                }
                b'[' | b'{' | b'(' => {
                    let (inner, rest) = split_group(fields);
                    fields = rest;
                    let count = match kind {
                        b'[' => self.number(4)?,
                        b'{' => self.varint()?.saturating_sub(1),
                        _ => self.number(1)?.min(1),
                    };
                    self.count(count)?;
                    for _ in 0..count {
                        self.fields(inner)?;
                    }
                }
                _ => unreachable!("`scripts/generate/kafka-shapes` writes no other character"),
            }
        }
        Ok(())
    }

    /// Checks the count of an array, and subtracts it from the limit. Each element needs at least one byte.
    fn count(&mut self, count: usize) -> Result<(), ShapeError> {
        if count > self.left.len() {
            return Err(ShapeError::TooShort);
        }
        self.elements_left = self.elements_left.checked_sub(count).ok_or(ShapeError::TooManyElements)?;
        Ok(())
    }

    fn skip(&mut self, bytes: usize) -> Result<(), ShapeError> {
        self.left = self.left.get(bytes..).ok_or(ShapeError::TooShort)?;
        Ok(())
    }

    /// Reads a signed number of `bytes` bytes, as a length. Negative numbers stand for null, which has no
    /// bytes.
    fn number(&mut self, bytes: usize) -> Result<usize, ShapeError> {
        let (number, rest) = self.left.split_at_checked(bytes).ok_or(ShapeError::TooShort)?;
        self.left = rest;
        let is_negative = number[0] & 0x80 != 0;
        let value = number.iter().fold(0, |value, &byte| value << 8 | usize::from(byte));
        Ok(if is_negative { 0 } else { value })
    }

    fn varint(&mut self) -> Result<usize, ShapeError> {
        varint(&mut self.left).ok_or(ShapeError::TooShort)
    }

    fn tags(&mut self, known: &[u8]) -> Result<(), ShapeError> {
        let count = self.varint()?;
        self.count(count)?;
        for _ in 0..count {
            let (tag, bytes) = (self.varint()?, self.varint()?);
            let is_this = |field: &&[u8]| field.first().is_some_and(|digit| usize::from(digit - b'0') == tag);
            let before = self.left.len();
            match known.split(|byte| *byte == b';').find(is_this) {
                Some(field) => self.fields(&field[1..])?,
                None => self.skip(bytes)?,
            }
            if before - self.left.len() != bytes {
                return Err(ShapeError::TagLength);
            }
        }
        Ok(())
    }
}

/// The known tagged fields before the closing bracket.
fn split_known(fields: &[u8]) -> &[u8] {
    let end = fields.iter().position(|field| *field == b'>').expect("every bracket is closed");
    &fields[..end]
}

/// Splits the fields after an opening bracket into those before the closing one, and those after it.
fn split_group(fields: &[u8]) -> (&[u8], &[u8]) {
    let mut depth = 1;
    let end = fields.iter().position(|field| {
        depth += match field {
            b'[' | b'{' | b'(' => 1,
            b']' | b'}' | b')' => -1,
            _ => 0,
        };
        depth == 0
    });
    let end = end.expect("every bracket is closed");
    (&fields[..end], &fields[end + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_has_one_shape_and_closed_brackets() {
        for (index, (key, first, last, fields)) in SHAPES.iter().enumerate() {
            assert!(first <= last, "{key} {first}");
            if let Some((_, next, _, _)) = SHAPES.get(index + 1).filter(|next| next.0 == *key) {
                assert_eq!(*next, last + 1, "{key}");
            }
            assert_eq!(Shape { fields }.check(&[]).is_ok(), fields.is_empty(), "{key} {first}");
        }
    }

    /// The decoder would allocate 155 GB for these five bytes.
    #[test]
    fn a_count_that_no_bytes_follow_is_refused() {
        let metadata = find(3, 1).expect("Kafka has it");
        assert_eq!(metadata.check(&[0x7f, 0xff, 0xff, 0xff, 0]), Err(ShapeError::TooShort));
        assert_eq!(metadata.check(&[0, 0, 0, 1, 0, 2, b'a', b'b']), Ok(()));
        assert_eq!(metadata.check(&[0, 0, 0, 1, 0, 2, b'a', b'b', 0]), Ok(()), "more bytes");
        assert_eq!(metadata.check(&[0xff; 4]), Ok(()), "null");
        let many = [&1_000_000_i32.to_be_bytes()[..], &vec![0; 2_000_000]].concat();
        assert_eq!(metadata.check(&many), Err(ShapeError::TooManyElements));
    }

    /// The decoder would read the field with tag 1, and take what follows for other fields.
    #[test]
    fn a_known_tagged_field_has_the_length_that_it_says() {
        let fetch = find(1, 15).expect("Kafka has it");
        let request = |tagged: &[u8]| [&[0; 21], &[1, 1, 1, 1][..], tagged].concat();
        assert_eq!(fetch.check(&request(&[1, 13, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 9, 0])), Ok(()));
        assert_eq!(fetch.check(&request(&[1, 1, 0])), Err(ShapeError::TooShort));
        let short = [&[1, 1][..], &[0; 13]].concat();
        assert_eq!(fetch.check(&request(&short)), Err(ShapeError::TagLength));
        assert_eq!(fetch.check(&request(&[7, 1, 0])), Ok(()), "an unknown one");
    }

    #[test]
    fn nothing_in_place_of_fields_takes_one_byte() {
        let describe = find(75, 0).expect("Kafka has it");
        assert_eq!(describe.check(&[1, 0, 0, 0, 9, 0xff, 0]), Ok(()));
        assert_eq!(describe.check(&[1, 0, 0, 0, 9, 1, 2, b'a', 0, 0, 0, 0, 0, 0]), Ok(()));
    }
}
