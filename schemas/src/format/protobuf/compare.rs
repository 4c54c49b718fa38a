//! Decides whether one Protobuf schema can read the records of another, by the rules of Confluent's registry.
//!
//! Messages match by name, and fields by number. A field may be added, removed or renamed, and enums may
//! change freely. Two changes that Confluent accepts are refused here, because they lose data or fail in the
//! reader: a repeated number that becomes a single one in `proto3`, and a string or message that becomes
//! required.

use std::collections::{HashMap, HashSet};

use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax,
};

use crate::format::errors::quoted;
use crate::format::proof::{self, Budget, Need, TooComplex};

#[derive(Clone, PartialEq, Eq, Hash)]
enum Claim {
    File,
    /// The full names of a message of the reader, and of the writer's message that it must read.
    Message(String, String),
}

type Needs = Vec<Need<Claim>>;

pub fn cannot_read(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<String> {
    proof::failures(Claim::File, |claim, budget| match claim {
        Claim::File if reader.package_name() != writer.package_name() => {
            let reader = quoted(reader.package_name());
            let writer = quoted(writer.package_name());
            Ok(vec![Need::Never(format!("the reader's package is {reader}, and the writer's is {writer}"))])
        }
        Claim::File => namesakes(reader.messages(), writer.messages(), budget),
        Claim::Message(read, written) => {
            let read = reader.parent_pool().get_message_by_name(read);
            let both = read.zip(writer.parent_pool().get_message_by_name(written));
            both.map_or(Ok(Vec::new()), |(read, written)| message(&read, &written, budget))
        }
    })
}

/// A record can have any message of the writer as its type, so the reader needs each of them.
fn namesakes(
    readers: impl Iterator<Item = MessageDescriptor>,
    writers: impl Iterator<Item = MessageDescriptor>,
    budget: &mut Budget,
) -> Result<Needs, TooComplex> {
    let readers: HashMap<String, MessageDescriptor> =
        readers.map(|read| (read.name().to_owned(), read)).collect();
    budget.spend(readers.len())?;
    let needs =
        writers.filter(|written| !written.is_map_entry()).map(|written| match readers.get(written.name()) {
            Some(read) => also(written.name(), read, &written),
            None => Need::Never(format!("the reader does not have the message {}", written.full_name())),
        });
    Ok(needs.collect())
}

fn also(step: &str, reader: &MessageDescriptor, writer: &MessageDescriptor) -> Need<Claim> {
    Need::Also(step.to_owned(), Claim::Message(reader.full_name().to_owned(), writer.full_name().to_owned()))
}

fn message(
    reader: &MessageDescriptor,
    writer: &MessageDescriptor,
    budget: &mut Budget,
) -> Result<Needs, TooComplex> {
    budget.spend((reader.fields().len() + writer.fields().len()) * (2 + reader.full_name().len() / 32))?;
    let mut needs = namesakes(reader.child_messages(), writer.child_messages(), budget)?;
    for read in reader.fields() {
        let written = writer.get_field(read.number());
        if is_required(&read) && !written.as_ref().is_some_and(is_required) {
            needs.push(Need::Never(format!(
                "the reader requires {}, and the writer does not",
                describe(&read)
            )));
        }
        needs.extend(written.and_then(|written| field(&read, &written)));
    }
    for written in writer.fields() {
        let read = reader.get_field(written.number());
        if read.is_none() && is_required(&written) {
            needs.push(Need::Never(format!("the reader does not have the required {}", describe(&written))));
        }
    }
    let names: HashSet<String> = reader.oneofs().map(|read| read.name().to_owned()).collect();
    for written in writer.oneofs() {
        needs.extend(complete(reader, &written, names.contains(written.name())));
    }
    needs.extend(reader.oneofs().filter_map(|read| exclusive(&read, writer)));
    Ok(needs)
}

/// Checks that a reader with a oneof of the writer has all fields of that oneof. Otherwise it would read a
/// missing field as "not set". The reader may have the fields outside the oneof. A renamed oneof is
/// recognized by its fields.
fn complete(reader: &MessageDescriptor, written: &OneofDescriptor, has_name: bool) -> Option<Need<Claim>> {
    let is_read = |field: &FieldDescriptor| reader.get_field(field.number()).is_some();
    let missing = written.fields().find(|field| oneof(field).is_some() && !is_read(field))?;
    (has_name || written.fields().any(|field| is_read(&field))).then(|| {
        Need::Never(format!("the reader lacks {} of the oneof {}", describe(&missing), written.name()))
    })
}

/// A reader keeps only one field of a oneof, so the writer must not be able to set two of them.
fn exclusive(read: &OneofDescriptor, writer: &MessageDescriptor) -> Option<Need<Claim>> {
    let mut written = read.fields().filter_map(|field| writer.get_field(field.number()));
    let first = written.next()?;
    let second = written.find(|other| oneof(other).is_none() || oneof(other) != oneof(&first))?;
    Some(Need::Never(format!(
        "the writer can set both {} and {}, but the reader has them in the oneof {}",
        describe(&first),
        describe(&second),
        read.name()
    )))
}

fn field(reader: &FieldDescriptor, writer: &FieldDescriptor) -> Option<Need<Claim>> {
    let read = reader.kind();
    let written = writer.kind();
    let is_alike = reader.is_map() == writer.is_map() && reader.is_group() == writer.is_group();
    match (&read, &written) {
        (Kind::Message(read), Kind::Message(written))
            if is_alike && (reader.is_map() || local_name(read) == local_name(written)) =>
        {
            Some(also(reader.name(), read, written))
        }
        _ if family(&read).is_none() || family(&read) != family(&written) => Some(Need::Never(format!(
            "{} is {} for the reader, and {} for the writer",
            describe(reader),
            type_name(reader),
            type_name(writer)
        ))),
        (Kind::String | Kind::Bytes, _) => None,
        _ => {
            let differ = label(reader).zip(label(writer)).is_some_and(|(read, written)| read != written);
            (differ || (writer.is_list() && !reader.is_list())).then(|| {
                let [read, written] = [reader, writer].map(|field| label(field).unwrap_or("single"));
                Need::Never(format!(
                    "{} is {read} for the reader, and {written} for the writer",
                    describe(reader)
                ))
            })
        }
    }
}

/// One type for all scalar types that have the same encoding.
fn family(kind: &Kind) -> Option<Kind> {
    Some(match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 | Kind::Sint64 => Kind::Sint64,
        Kind::Fixed32 | Kind::Sfixed32 => Kind::Fixed32,
        Kind::Fixed64 | Kind::Sfixed64 => Kind::Fixed64,
        Kind::String | Kind::Bytes => Kind::Bytes,
        Kind::Float | Kind::Double => kind.clone(),
        Kind::Message(_) => return None,
    })
}

/// The label of a field, such as `repeated`, if the text has one.
fn label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_proto2 = field.parent_file().syntax() == Syntax::Proto2;
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional if oneof(field).is_some() => None,
        Cardinality::Optional => (is_proto2 || field.supports_presence()).then_some("optional"),
    }
}

/// The oneof of a field. The synthetic oneof of an `optional` field in `proto3` does not count.
fn oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional())
}

fn is_required(field: &FieldDescriptor) -> bool {
    field.cardinality() == Cardinality::Required
}

/// The name without the package.
fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

fn describe(field: &FieldDescriptor) -> String {
    format!("field {} ({})", field.number(), field.name())
}

fn type_name(field: &FieldDescriptor) -> String {
    match field.kind() {
        _ if field.is_map() => "a map".to_owned(),
        _ if field.is_group() => "a group".to_owned(),
        Kind::Message(message) => message.full_name().to_owned(),
        Kind::Enum(declared) => declared.full_name().to_owned(),
        scalar => format!("{scalar:?}"),
    }
}
