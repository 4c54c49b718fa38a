//! The line of JSON that a decoder writes, and the bytes that it reads.
//!
//! Each value adds at least one byte to the line. So the limit of the line also bounds the time of a decoder.

use std::fmt::{self, Write};

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;

use super::errors::Undecodable;
use super::json::Quoted;
use crate::limits::{MAX_DEPTH, decoded_bytes};

/// JSON without spaces, with a limit for its size and its depth.
pub struct Line {
    text: String,
    max_bytes: usize,
    skipped: usize,
    depth: usize,
}

impl Line {
    pub fn for_payload(payload: &[u8]) -> Line {
        Line { text: String::new(), max_bytes: decoded_bytes(payload.len()), skipped: 0, depth: 0 }
    }

    pub fn finish(self) -> String {
        self.text
    }

    /// Appends a value that is already valid JSON, after a comma if it needs one.
    pub fn value(&mut self, value: impl fmt::Display) -> Result<(), Undecodable> {
        let comma = if self.text.is_empty() || self.text.ends_with(['[', '{', ':']) { "" } else { "," };
        _ = write!(self.text, "{comma}{value}");
        self.check_size()
    }

    /// Counts a hidden field as a short visible one, so that the time for hidden fields is bounded too.
    pub fn skip(&mut self) -> Result<(), Undecodable> {
        self.skipped += 8;
        self.check_size()
    }

    fn check_size(&self) -> Result<(), Undecodable> {
        if self.text.len() + self.skipped > self.max_bytes {
            return Err(Undecodable(format!("as JSON, the record has more than {} bytes", self.max_bytes)));
        }
        Ok(())
    }

    /// Begins an array or an object.
    pub fn open(&mut self, bracket: char) -> Result<(), Undecodable> {
        if self.depth == MAX_DEPTH {
            return Err(too_deep());
        }
        self.depth += 1;
        self.value(bracket)
    }

    pub fn close(&mut self, bracket: char) {
        self.depth -= 1;
        self.text.push(bracket);
    }

    /// Adds the name of a member.
    pub fn name(&mut self, name: &str) -> Result<(), Undecodable> {
        self.value(format_args!("{}:", Quoted(name)))
    }

    pub fn string(&mut self, text: &str) -> Result<(), Undecodable> {
        self.value(Quoted(text))
    }

    /// Adds bytes as a string in base64.
    pub fn bytes(&mut self, bytes: &[u8]) -> Result<(), Undecodable> {
        self.value(format_args!("\"{}\"", Base64Display::new(bytes, &BASE64_STANDARD)))
    }

    /// Adds the shortest digits that give this number again. NaN and infinity become strings.
    pub fn float(&mut self, number: impl Into<f64> + fmt::Debug + Copy) -> Result<(), Undecodable> {
        match number.into() {
            f64::INFINITY => self.string("Infinity"),
            f64::NEG_INFINITY => self.string("-Infinity"),
            wide if wide.is_nan() => self.string("NaN"),
            _ => self.value(format_args!("{number:?}")),
        }
    }
}

pub fn too_deep() -> Undecodable {
    Undecodable(format!("the record is nested more than {MAX_DEPTH} levels deep"))
}

pub fn utf8(bytes: &[u8]) -> Result<&str, Undecodable> {
    str::from_utf8(bytes).map_err(|_| Undecodable("a string in the record is not UTF-8".into()))
}

/// The bytes of a record that are not read yet.
pub struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn take(&mut self, bytes: u64) -> Result<&'a [u8], Undecodable> {
        usize::try_from(bytes).ok().and_then(|bytes| self.0.split_off(..bytes)).ok_or_else(ends_early)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Undecodable> {
        let (array, rest) = self.0.split_first_chunk().ok_or_else(ends_early)?;
        self.0 = rest;
        Ok(*array)
    }

    /// Reads a number with seven bits in each byte, the lowest first.
    pub fn varint(&mut self) -> Result<u64, Undecodable> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Undecodable("a number in the record has more than 10 bytes".into()))
    }

    /// Reads a varint whose lowest bit is the sign.
    pub fn zigzag(&mut self) -> Result<i64, Undecodable> {
        self.varint().map(|number| (number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }
}

fn ends_early() -> Undecodable {
    Undecodable("the record ends inside a value".into())
}
