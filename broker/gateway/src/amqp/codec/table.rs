//! Tables, with the types of RabbitMQ's errata, which all clients use instead of those of the standard.

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::{Field, Malformed, Reader, Writer, put_short, with_length};
use crate::amqp::limits::MAX_TABLE_DEPTH;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table(pub Vec<(String, Value)>);

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Bool(bool),
    /// An integer with its type code, so that a consumer gets the type that was published.
    Integer(u8, i64),
    /// The bits of an `f32`, which are equal to themselves also for NaN.
    Float(u32),
    /// The bits of an `f64`.
    Double(u64),
    /// The number of digits after the decimal point, and the value without the point.
    Decimal(u8, i32),
    Text(Bytes),
    Binary(Bytes),
    /// In Unix seconds.
    Timestamp(u64),
    Array(Vec<Value>),
    Table(Table),
    Void,
}

/// The size in bytes of an integer of this type, and whether it is signed.
fn integer_type(letter: u8) -> Option<(usize, bool)> {
    Some(match letter {
        b'b' | b'B' => (1, letter == b'b'),
        b's' | b'u' => (2, letter == b's'),
        b'I' | b'i' => (4, letter == b'I'),
        b'l' | b'L' => (8, true),
        _ => return None,
    })
}

impl Value {
    pub fn text(text: impl Into<String>) -> Value {
        Value::Text(text.into().into())
    }

    pub fn long(number: i64) -> Value {
        Value::Integer(b'l', number)
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Value::Text(bytes) = self { str::from_utf8(bytes).ok() } else { None }
    }

    fn read(from: &mut Reader, depth: u8) -> Result<Value, Malformed> {
        Ok(match from.field::<u8>()? {
            b't' => Value::Bool(from.field::<u8>()? != 0),
            b'f' => Value::Float(from.field()?),
            b'd' => Value::Double(from.field()?),
            b'D' => Value::Decimal(from.field()?, from.field::<u32>()? as i32),
            b'S' => Value::Text(from.field()?),
            b'x' => Value::Binary(from.field()?),
            b'T' => Value::Timestamp(from.field()?),
            b'V' => Value::Void,
            b'F' => Value::Table(Table::decode_at(from.field()?, depth + 1)?),
            b'A' => Value::Array(items(from.field()?, depth + 1, Value::read)?),
            letter => {
                let (length, has_sign) = integer_type(letter)
                    .ok_or(Malformed::Syntax("a field of a table has an unknown type"))?;
                let bytes = from.take(length)?;
                let start = if has_sign && bytes[0] >= 0x80 { -1 } else { 0 };
                Value::Integer(
                    letter,
                    bytes.iter().fold(start, |number, byte| number << 8 | i64::from(*byte)),
                )
            }
        })
    }

    fn write(&self, to: &mut BytesMut) {
        let mut fixed = |letter, bytes: &[u8]| {
            to.put_u8(letter);
            to.put_slice(bytes);
        };
        match self {
            Value::Bool(is_true) => fixed(b't', &[u8::from(*is_true)]),
            Value::Integer(letter, number) => {
                let (length, _) = integer_type(*letter).expect("it is the type of an integer");
                fixed(*letter, &number.to_be_bytes()[8 - length..]);
            }
            Value::Float(bits) => fixed(b'f', &bits.to_be_bytes()),
            Value::Double(bits) => fixed(b'd', &bits.to_be_bytes()),
            Value::Decimal(scale, digits) => fixed(b'D', &[&[*scale][..], &digits.to_be_bytes()].concat()),
            Value::Timestamp(seconds) => fixed(b'T', &seconds.to_be_bytes()),
            Value::Void => fixed(b'V', &[]),
            Value::Text(bytes) | Value::Binary(bytes) => {
                fixed(
                    if matches!(self, Value::Text(_)) { b'S' } else { b'x' },
                    &(bytes.len() as u32).to_be_bytes(),
                );
                to.put_slice(bytes);
            }
            Value::Array(values) => {
                to.put_u8(b'A');
                with_length(to, |to| values.iter().for_each(|value| value.write(to)));
            }
            Value::Table(table) => {
                to.put_u8(b'F');
                with_length(to, |to| table.encode(to));
            }
        }
    }
}

fn items<T>(
    bytes: Bytes,
    depth: u8,
    read: impl Fn(&mut Reader, u8) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    if depth > MAX_TABLE_DEPTH {
        return Err(Malformed::Syntax("more than 16 tables and arrays are inside each other"));
    }
    let mut from = Reader::new(bytes);
    let mut all = Vec::new();
    while !from.is_empty() {
        all.push(read(&mut from, depth)?);
    }
    Ok(all)
}

impl Table {
    pub fn of<'a>(entries: impl IntoIterator<Item = (&'a str, Value)>) -> Table {
        Table(entries.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    pub fn remove(&mut self, name: &str) -> Option<Value> {
        self.0.extract_if(.., |(known, _)| known == name).map(|(_, value)| value).reduce(|first, _| first)
    }

    pub fn set(&mut self, name: &str, value: Value) {
        self.remove(name);
        self.0.push((name.to_owned(), value));
    }

    /// Reads the entries, without a length before them.
    pub fn decode(bytes: Bytes) -> Result<Table, Malformed> {
        Table::decode_at(bytes, 1)
    }

    fn decode_at(bytes: Bytes, depth: u8) -> Result<Table, Malformed> {
        items(bytes, depth, |from, depth| Ok((from.field()?, Value::read(from, depth)?))).map(Table)
    }

    /// Writes the entries, without a length before them.
    pub fn encode(&self, to: &mut BytesMut) {
        for (name, value) in &self.0 {
            put_short(to, name);
            value.write(to);
        }
    }
}

impl Field for Table {
    fn read(from: &mut Reader) -> Result<Table, Malformed> {
        Table::decode(from.field()?)
    }

    fn write(&self, writer: &mut Writer<'_>) {
        with_length(writer.to, |to| self.encode(to));
    }
}
