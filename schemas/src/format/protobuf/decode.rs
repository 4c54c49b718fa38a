//! Turns Protobuf's binary encoding into human-readable JSON.
//!
//! This is not Protobuf's JSON mapping. Fields have their names from the schema, all integers are numbers,
//! and well-known types are shown as the messages that they are. A field without presence is shown even if it
//! has its default. Unknown fields and extensions are left out. Bytes are in base64.
//!
//! The decoder writes the line directly, because a `DynamicMessage` can be hundreds of times as large as its
//! record.

use std::collections::{HashMap, HashSet};

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use crate::format::errors::Undecodable;
use crate::format::line::{Input, Line, too_deep, utf8};
use crate::limits::{MAX_DECODED_FIELDS, MAX_DEPTH};

/// The weight of a value inside an option, for [`check_size`].
const OPTION_WEIGHT: usize = 8;

/// A value as it is in a record.
#[derive(Clone, Copy)]
enum Wire<'a> {
    Varint(u64),
    Fixed64(u64),
    Fixed32(u32),
    Sized(&'a [u8]),
    Group(&'a [u8]),
}

/// The values of a message by the numbers of their fields.
type Values<'a> = HashMap<u32, Vec<Wire<'a>>>;

pub fn decode(file: &FileDescriptor, payload: &[u8]) -> Result<String, Undecodable> {
    let mut input = Input(payload);
    let message = message_by_indexes(file, &mut input)?;
    let mut decoder = Decoder { line: Line::for_payload(payload), fields_left: MAX_DECODED_FIELDS };
    decoder.message(&message, &[Wire::Sized(input.0)])?;
    Ok(decoder.line.finish())
}

/// Checks the depth of a message and the number of its values, before `prost-reflect` decodes it.
pub fn check_size(message: &MessageDescriptor, bytes: &[u8], limit: usize) -> Result<(), Undecodable> {
    let mut open = vec![(Some(message.clone()), bytes, 0, 1)];
    let mut values = 0;
    while let Some((message, bytes, depth, weight)) = open.pop() {
        // The file is one level above its messages, and a field with its options is two below.
        if depth > MAX_DEPTH + 2 {
            return Err(too_deep());
        }
        // Values of options count more, because each can be printed with long names.
        let is_options = message.as_ref().is_some_and(|message| message.name().ends_with("Options"));
        let weight = if is_options { OPTION_WEIGHT } else { weight };
        let mut input = Input(bytes);
        while let Some((number, wire)) = next(&mut input)? {
            let kind = message.as_ref().and_then(|message| match message.get_field(number) {
                Some(field) => Some(field.kind()),
                None => message.get_extension(number).map(|extension| extension.kind()),
            });
            match (kind, wire) {
                (Some(Kind::Message(inner)), Wire::Sized(bytes) | Wire::Group(bytes)) => {
                    open.push((Some(inner), bytes, depth + 1, weight));
                }
                (_, Wire::Group(bytes)) => open.push((None, bytes, depth + 1, weight)),
                (Some(kind), Wire::Sized(packed)) if weight > 1 && packed_wire_type(&kind).is_some() => {
                    values += weight * packed.len()
                }
                _ => {}
            }
            values += weight;
            if values > limit {
                return Err(Undecodable(format!("it has more than {limit} values")));
            }
        }
    }
    Ok(())
}

/// Reads the path to the type of the record: a count, and that many indexes. No indexes mean the first
/// message.
fn message_by_indexes(
    file: &FileDescriptor,
    input: &mut Input<'_>,
) -> Result<MessageDescriptor, Undecodable> {
    let unknown =
        || Undecodable("the message indexes of the record do not lead to a message of the schema".into());
    let count = usize::try_from(input.zigzag()?).map_err(|_| unknown())?;
    let mut index = || usize::try_from(input.zigzag()?).map_err(|_| unknown());
    let mut message = file.messages().nth(if count == 0 { 0 } else { index()? }).ok_or_else(unknown)?;
    for _ in 1..count {
        let index = index()?;
        let declared = || message.child_messages().filter(|inner| !inner.is_map_entry()).nth(index);
        // A serializer that uses the schema's text does not count the messages of map entries.
        let inner =
            message.child_messages().nth(index).filter(|inner| !inner.is_map_entry()).or_else(declared);
        message = inner.ok_or_else(unknown)?;
    }
    Ok(message)
}

/// Reads the next field: its number and its value.
fn next<'a>(input: &mut Input<'a>) -> Result<Option<(u32, Wire<'a>)>, Undecodable> {
    if input.0.is_empty() {
        return Ok(None);
    }
    let (number, wire_type) = tag(input)?;
    value(input, number, wire_type, 0).map(|wire| Some((number, wire)))
}

fn tag(input: &mut Input<'_>) -> Result<(u32, u64), Undecodable> {
    let tag = input.varint()?;
    match u32::try_from(tag >> 3) {
        Ok(number @ 1..0x2000_0000) => Ok((number, tag & 7)),
        _ => Err(Undecodable(format!("{} is not the number of a field", tag >> 3))),
    }
}

fn value<'a>(
    input: &mut Input<'a>,
    number: u32,
    wire_type: u64,
    depth: usize,
) -> Result<Wire<'a>, Undecodable> {
    Ok(match wire_type {
        0 => Wire::Varint(input.varint()?),
        1 => Wire::Fixed64(u64::from_le_bytes(input.array()?)),
        2 => Wire::Sized(input.varint().and_then(|bytes| input.take(bytes))?),
        3 if depth == MAX_DEPTH => return Err(too_deep()),
        3 => {
            let start = input.0;
            loop {
                let read = start.len() - input.0.len();
                match tag(input)? {
                    (end, 4) if end == number => break Wire::Group(&start[..read]),
                    (inner, wire_type) => value(input, inner, wire_type, depth + 1)?,
                };
            }
        }
        5 => Wire::Fixed32(u32::from_le_bytes(input.array()?)),
        _ => return Err(Undecodable(format!("field {number} has the unexpected wire type {wire_type}"))),
    })
}

/// The wire type of a number, and `None` for other types.
fn packed_wire_type(kind: &Kind) -> Option<u64> {
    match kind {
        Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => Some(1),
        Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => Some(5),
        Kind::String | Kind::Bytes | Kind::Message(_) => None,
        _ => Some(0),
    }
}

fn mismatch(field: &FieldDescriptor) -> Undecodable {
    Undecodable(format!("the value of the field {} has another type than in the schema", field.full_name()))
}

struct Decoder {
    line: Line,
    fields_left: usize,
}

impl Decoder {
    fn count(&mut self) -> Result<(), Undecodable> {
        let left = self.fields_left.checked_sub(1);
        self.fields_left =
            left.ok_or_else(|| Undecodable(format!("the record has more than {MAX_DECODED_FIELDS} fields")))?;
        Ok(())
    }

    /// Collects the known fields of a message. A message that occurs several times is the merge of its
    /// pieces.
    fn values<'a>(
        &mut self,
        message: &MessageDescriptor,
        pieces: &[Wire<'a>],
    ) -> Result<Values<'a>, Undecodable> {
        let mut values = Values::new();
        let mut chosen = HashMap::new();
        for piece in pieces {
            let (Wire::Sized(bytes) | Wire::Group(bytes)) = piece else {
                return Err(Undecodable(format!(
                    "the record has a number in place of {}",
                    message.full_name()
                )));
            };
            let mut input = Input(bytes);
            while let Some((number, wire)) = next(&mut input)? {
                self.count()?;
                let Some(field) = message.get_field(number) else { continue };
                // Of the fields of a oneof, the last one counts.
                let oneof = field.field_descriptor_proto().oneof_index;
                if let Some(earlier) =
                    oneof.and_then(|oneof| chosen.insert(oneof, number)).filter(|&n| n != number)
                {
                    values.remove(&earlier);
                }
                values.entry(number).or_default().push(wire);
            }
        }
        Ok(values)
    }

    fn message(&mut self, message: &MessageDescriptor, pieces: &[Wire<'_>]) -> Result<(), Undecodable> {
        self.line.open('{')?;
        let values = self.values(message, pieces)?;
        // The order of the declarations is needed. `fields()` would sort the fields by number.
        let declared = message.descriptor_proto().field.iter();
        for field in declared.filter_map(|field| message.get_field(field.number().cast_unsigned())) {
            let values = values.get(&field.number()).map_or(&[][..], Vec::as_slice);
            if values.is_empty() && field.supports_presence() {
                self.line.skip()?;
                continue;
            }
            self.line.name(field.name())?;
            match field.kind() {
                Kind::Message(entry) if field.is_map() => self.map(&entry, values)?,
                _ if field.is_list() => self.list(&field, values)?,
                _ => self.single(&field, values)?,
            }
        }
        self.line.close('}');
        Ok(())
    }

    fn list(&mut self, field: &FieldDescriptor, values: &[Wire<'_>]) -> Result<(), Undecodable> {
        self.line.open('[')?;
        let kind = field.kind();
        for &wire in values {
            if let (Wire::Sized(bytes), Some(wire_type)) = (wire, packed_wire_type(&kind)) {
                let mut input = Input(bytes);
                while !input.0.is_empty() {
                    scalar(&mut self.line, field, &kind, value(&mut input, field.number(), wire_type, 0)?)?;
                }
            } else {
                self.single(field, &[wire])?;
            }
        }
        self.line.close(']');
        Ok(())
    }

    fn map(&mut self, entry: &MessageDescriptor, entries: &[Wire<'_>]) -> Result<(), Undecodable> {
        let key = entry.map_entry_key_field();
        let value = entry.map_entry_value_field();
        let mut members = Vec::new();
        let mut seen = HashSet::new();
        // If several entries have the same key, the last one counts.
        for &wire in entries.iter().rev() {
            let mut values = self.values(entry, &[wire])?;
            let written =
                values.get(&1).and_then(|values| values.last().copied()).unwrap_or(zero(&key.kind()));
            let name = match (key.kind(), written) {
                (Kind::String, Wire::Sized(bytes)) => utf8(bytes)?.to_owned(),
                (kind, _) => {
                    let mut digits = Line::for_payload(&[]);
                    scalar(&mut digits, &key, &kind, written)?;
                    digits.finish()
                }
            };
            if seen.insert(name.clone()) {
                members.push((name, values.remove(&2).unwrap_or_default()));
            }
        }
        self.line.open('{')?;
        for (name, values) in members.iter().rev() {
            self.line.name(name)?;
            self.single(&value, values)?;
        }
        self.line.close('}');
        Ok(())
    }

    /// Writes the value of a field that is not repeated, or its default.
    fn single(&mut self, field: &FieldDescriptor, values: &[Wire<'_>]) -> Result<(), Undecodable> {
        match field.kind() {
            Kind::Message(message) => self.message(&message, values),
            kind => scalar(&mut self.line, field, &kind, values.last().copied().unwrap_or(zero(&kind))),
        }
    }
}

fn zero(kind: &Kind) -> Wire<'static> {
    match packed_wire_type(kind) {
        Some(0) => Wire::Varint(0),
        Some(1) => Wire::Fixed64(0),
        Some(_) => Wire::Fixed32(0),
        None => Wire::Sized(&[]),
    }
}

/// Writes a scalar. A number that is too large for its type is truncated, as in all Protobuf implementations.
fn scalar(line: &mut Line, field: &FieldDescriptor, kind: &Kind, wire: Wire<'_>) -> Result<(), Undecodable> {
    let signed = |number: u64| (number >> 1).cast_signed() ^ -(number & 1).cast_signed();
    match (kind, wire) {
        (Kind::Int32, Wire::Varint(number)) => line.value(number as i32),
        (Kind::Uint32, Wire::Varint(number)) => line.value(number as u32),
        (Kind::Sint32, Wire::Varint(number)) => line.value(signed(number & 0xffff_ffff)),
        (Kind::Sint64, Wire::Varint(number)) => line.value(signed(number)),
        (Kind::Bool, Wire::Varint(number)) => line.value(number != 0),
        (Kind::Int64, Wire::Varint(number)) | (Kind::Sfixed64, Wire::Fixed64(number)) => {
            line.value(number.cast_signed())
        }
        (Kind::Uint64, Wire::Varint(number)) | (Kind::Fixed64, Wire::Fixed64(number)) => line.value(number),
        (Kind::Fixed32, Wire::Fixed32(number)) => line.value(number),
        (Kind::Sfixed32, Wire::Fixed32(number)) => line.value(number.cast_signed()),
        (Kind::Float, Wire::Fixed32(bits)) => line.float(f32::from_bits(bits)),
        (Kind::Double, Wire::Fixed64(bits)) => line.float(f64::from_bits(bits)),
        (Kind::String, Wire::Sized(bytes)) => line.string(utf8(bytes)?),
        (Kind::Bytes, Wire::Sized(bytes)) => line.bytes(bytes),
        (Kind::Enum(declared), Wire::Varint(number)) => match declared.get_value(number as i32) {
            Some(value) => line.string(value.name()),
            None => line.value(number as i32),
        },
        _ => Err(mismatch(field)),
    }
}
