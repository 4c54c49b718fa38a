//! Reads a `FileDescriptorProto` from its bytes.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage};

use super::decode::check_size;
use super::part::Part;
use super::print::{Form, print};
use crate::format::errors::{Invalid, shortened};
use crate::limits::MAX_DESCRIPTOR_VALUES;

/// Decodes a schema that is given as base64. Protobuf source text is never valid base64, because each
/// statement has a semicolon or a brace.
pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok().filter(|bytes| !bytes.is_empty())
}

pub fn descriptor_to_text(encoded: &[u8], pool: &DescriptorPool) -> Result<String, Invalid> {
    print(Part(&read_descriptor(encoded, pool)?), Form::Given, pool)
}

/// Decodes a `FileDescriptorProto`, with the custom options that `pool` defines.
pub fn read_descriptor(encoded: &[u8], pool: &DescriptorPool) -> Result<DynamicMessage, Invalid> {
    const NAME: &str = "google.protobuf.FileDescriptorProto";
    let invalid = |reason: String| Invalid(format!("in the file descriptor of the schema: {reason}"));
    let kind = pool.get_message_by_name(NAME).or_else(|| DescriptorPool::global().get_message_by_name(NAME));
    let kind = kind.expect("`prost-reflect` has the descriptors built in");
    // A value of two bytes takes hundreds of bytes once it is decoded.
    check_size(&kind, encoded, MAX_DESCRIPTOR_VALUES).map_err(|error| invalid(error.0))?;
    let mut descriptor = DynamicMessage::new(kind);
    descriptor.merge(encoded).map_err(|error| invalid(shortened(&error.to_string(), 300)))?;
    Ok(descriptor)
}
