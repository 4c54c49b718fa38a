//! Protocol Buffers, with the syntax `proto2` or `proto3`.
//!
//! A text: `screen` → the parser of `protox` → `link` → a descriptor → `print` → the stored form.
//! A descriptor from a client is printed first and then takes the same path. So both notations of a schema get
//! the same stored form, and the linker of `prost-reflect` sees only what the parser can produce.

mod built_in;
mod compare;
mod decode;
mod link;
mod options;
mod print;
mod screen;

use std::borrow::Cow;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, Value};

pub use compare::cannot_read;
pub use decode::decode;
use print::Form;

use super::{Invalid, Source, shortened};
use crate::limits::MAX_DESCRIPTOR_VALUES;

/// A schema, linked with its imports.
pub struct File {
    linked: FileDescriptor,
    /// The `FileDescriptorProto` for clients.
    encoded: Vec<u8>,
}

/// Returns the stored form and the linked schema.
pub fn parse(text: &str, references: &[Source<'_>]) -> Result<(String, File), Invalid> {
    let file = match from_base64(text) {
        None => link::link(text, references)?,
        Some(encoded) => {
            // Only the imports say what a custom option means, so a first pass without them finds the imports.
            let first = link::link(&descriptor_to_text(&encoded, &DescriptorPool::global())?, references)?;
            link::link(&descriptor_to_text(&encoded, first.linked.parent_pool())?, references)?
        }
    };
    Ok((file.print(Form::Stored)?, file))
}

impl File {
    pub fn normalized(&self) -> Option<String> {
        self.print(Form::Normalized).ok()
    }

    pub fn serialized(&self) -> String {
        BASE64_STANDARD.encode(&self.encoded)
    }

    fn print(&self, form: Form) -> Result<String, Invalid> {
        let pool = self.linked.parent_pool();
        print::print(Part(&read_descriptor(&self.encoded, pool)?), form, pool)
    }
}

/// No text is valid base64: each statement has a semicolon or a brace.
fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok().filter(|bytes| !bytes.is_empty())
}

fn descriptor_to_text(encoded: &[u8], pool: &DescriptorPool) -> Result<String, Invalid> {
    print::print(Part(&read_descriptor(encoded, pool)?), Form::Given, pool)
}

/// Decodes a `FileDescriptorProto`, with the custom options that `pool` defines.
fn read_descriptor(encoded: &[u8], pool: &DescriptorPool) -> Result<DynamicMessage, Invalid> {
    const NAME: &str = "google.protobuf.FileDescriptorProto";
    let invalid = |reason: String| Invalid(format!("in the file descriptor of the schema: {reason}"));
    let kind = pool.get_message_by_name(NAME).or_else(|| DescriptorPool::global().get_message_by_name(NAME));
    let kind = kind.expect("`prost-reflect` has the descriptors built in");
    // A value of two bytes takes hundreds of bytes once it is decoded.
    decode::check_size(&kind, encoded, MAX_DESCRIPTOR_VALUES).map_err(|error| invalid(error.0))?;
    let mut descriptor = DynamicMessage::new(kind);
    descriptor.merge(encoded).map_err(|error| invalid(shortened(&error.to_string(), 300)))?;
    Ok(descriptor)
}

fn no_editions() -> Invalid {
    Invalid("Protobuf editions are not supported: use the syntax \"proto2\" or \"proto3\"".into())
}

/// A message of `descriptor.proto`. The types of `prost-types` cannot serve, because they drop custom options.
#[derive(Clone, Copy)]
struct Part<'a>(&'a DynamicMessage);

impl<'a> Part<'a> {
    /// The value of a field, if it is set.
    fn get(self, field: &str) -> Option<&'a Value> {
        match self.0.get_field_by_name(field)? {
            Cow::Borrowed(value) => Some(value),
            Cow::Owned(_) => None,
        }
    }

    fn text(self, field: &str) -> Option<&'a str> {
        self.get(field)?.as_str()
    }

    /// A name or a path of names. What is neither becomes a sign that the parser refuses.
    fn name(self, field: &str) -> &'a str {
        let is_name =
            |name: &&str| name.bytes().all(|sign| sign.is_ascii_alphanumeric() || b"_.".contains(&sign));
        self.text(field).filter(|name| !name.is_empty()).filter(is_name).unwrap_or("?")
    }

    fn number(self, field: &str) -> Option<i32> {
        self.get(field).and_then(|value| value.as_i32().or(value.as_enum_number()))
    }

    fn flag(self, field: &str) -> bool {
        self.get(field).and_then(Value::as_bool).unwrap_or_default()
    }

    fn values(self, field: &str) -> &'a [Value] {
        self.get(field).and_then(Value::as_list).unwrap_or_default()
    }

    fn parts(self, field: &str) -> Vec<Part<'a>> {
        self.values(field).iter().filter_map(Value::as_message).map(Part).collect()
    }

    fn options(self) -> Option<Part<'a>> {
        self.get("options")?.as_message().map(Part)
    }
}
