//! Turns Avro's binary encoding into human-readable JSON.
//!
//! This is not Avro's JSON encoding. A union is the value of its branch, without the name of the type around
//! it. Bytes are in base64, and a decimal is a number. Other logical types are shown as their underlying
//! type.

use super::{Id, Type, Types};
use crate::format::errors::Undecodable;
use crate::format::line::{Input, Line, utf8};

/// A decimal with more bytes or a larger scale is shown as bytes, because the conversion takes quadratic
/// time.
const MAX_DECIMAL_BYTES: usize = 128;
const MAX_DECIMAL_SCALE: u32 = 300;

pub fn decode(types: &Types, payload: &[u8]) -> Result<String, Undecodable> {
    let mut decoder = Decoder { types, input: Input(payload), line: Line::for_payload(payload) };
    match types.all[types.root] {
        // Confluent's serializers write a value of the schema "bytes" without its length.
        Type::Bytes { scale: None } => decoder.line.bytes(std::mem::take(&mut decoder.input.0))?,
        _ => decoder.value(types.root)?,
    }
    match decoder.input.0.len() {
        0 => Ok(decoder.line.finish()),
        left => Err(Undecodable(format!("the record has {left} bytes after the end of its value"))),
    }
}

struct Decoder<'a> {
    types: &'a Types,
    input: Input<'a>,
    line: Line,
}

impl<'a> Decoder<'a> {
    /// Decodes one value. The depth limit of the line bounds the recursion: every nested type but a union
    /// opens a bracket, and no union directly contains another.
    fn value(&mut self, id: Id) -> Result<(), Undecodable> {
        match &self.types.all[id] {
            Type::Null => self.line.value("null"),
            Type::Boolean => match self.input.array()? {
                [byte @ (0 | 1)] => self.line.value(byte == 1),
                [byte] => Err(Undecodable(format!("a boolean in the record is {byte}"))),
            },
            Type::Int => {
                let number = i32::try_from(self.input.zigzag()?);
                self.line.value(number.map_err(|_| Undecodable("an int in the record is too large".into()))?)
            }
            Type::Long => self.line.value(self.input.zigzag()?),
            Type::Float => self.line.float(f32::from_le_bytes(self.input.array()?)),
            Type::Double => self.line.float(f64::from_le_bytes(self.input.array()?)),
            Type::String => self.sized().and_then(|bytes| self.line.string(utf8(bytes)?)),
            Type::Bytes { scale } => self.sized().and_then(|bytes| self.bytes(bytes, *scale)),
            Type::Fixed { size, scale, .. } => {
                self.input.take(u64::from(*size)).and_then(|bytes| self.bytes(bytes, *scale))
            }
            Type::Enum { symbols, .. } => {
                self.choice(symbols, "an enum").and_then(|name| self.line.string(name))
            }
            Type::Union(branches) => self.choice(branches, "a union").and_then(|&id| self.value(id)),
            Type::Array(items) => self.blocks(*items, false),
            Type::Map(values) => self.blocks(*values, true),
            Type::Record { fields, .. } => {
                self.line.open('{')?;
                for field in fields {
                    self.line.name(&field.name)?;
                    self.value(field.id)?;
                }
                self.line.close('}');
                Ok(())
            }
        }
    }

    fn blocks(&mut self, id: Id, is_map: bool) -> Result<(), Undecodable> {
        self.line.open(if is_map { '{' } else { '[' })?;
        loop {
            let count = self.input.zigzag()?;
            match count {
                0 => break,
                // After a negative count comes the size of the block, for readers that skip it.
                ..0 => _ = self.input.zigzag()?,
                _ => {}
            }
            for _ in 0..count.unsigned_abs() {
                if is_map {
                    let key = self.sized()?;
                    self.line.name(utf8(key)?)?;
                }
                self.value(id)?;
            }
        }
        self.line.close(if is_map { '}' } else { ']' });
        Ok(())
    }

    fn sized(&mut self) -> Result<&'a [u8], Undecodable> {
        let bytes = u64::try_from(self.input.zigzag()?);
        self.input.take(bytes.map_err(|_| Undecodable("a length in the record is negative".into()))?)
    }

    fn choice<T>(&mut self, choices: &'a [T], owner: &str) -> Result<&'a T, Undecodable> {
        let index = self.input.zigzag()?;
        usize::try_from(index).ok().and_then(|index| choices.get(index)).ok_or_else(|| {
            Undecodable(format!("the record has the index {index} for {owner} of {}", choices.len()))
        })
    }

    fn bytes(&mut self, bytes: &[u8], scale: Option<u32>) -> Result<(), Undecodable> {
        match scale {
            Some(scale @ ..=MAX_DECIMAL_SCALE) if (1..=MAX_DECIMAL_BYTES).contains(&bytes.len()) => {
                self.line.value(decimal(bytes, scale as usize))
            }
            _ => self.line.bytes(bytes),
        }
    }
}

/// The digits of a big-endian number in two's complement, with `scale` of them after the point.
fn decimal(bytes: &[u8], scale: usize) -> String {
    let is_negative = bytes[0] >= 0x80;
    // The lowest digit comes first.
    let mut digits = vec![0_u8; scale + 1];
    let mut multiply_add = |factor: u32, mut carry: u32| {
        for digit in &mut digits {
            carry += u32::from(*digit) * factor;
            *digit = (carry % 10) as u8;
            carry /= 10;
        }
        while carry > 0 {
            digits.push((carry % 10) as u8);
            carry /= 10;
        }
    };
    for &byte in bytes {
        multiply_add(256, u32::from(if is_negative { !byte } else { byte }));
    }
    multiply_add(1, u32::from(is_negative));
    let mut text = String::from(if is_negative { "-" } else { "" });
    text.extend(digits.iter().rev().map(|&digit| char::from(b'0' + digit)));
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    text
}
