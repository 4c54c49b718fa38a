//! Protocol Buffers, with the syntax `proto2` or `proto3`.
//!
//! A text: `screen` → the parser of `protox` → `link` → a descriptor → `print` → the stored form.
//! A descriptor from a client is printed first and then takes the same path. So both notations of a schema
//! get the same stored form, and the linker of `prost-reflect` sees only what the parser can produce.

mod built_in;
mod compare;
mod decode;
mod descriptor;
mod link;
mod options;
mod part;
mod print;
mod screen;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::DescriptorPool;

pub use compare::cannot_read;
pub use decode::decode;
use descriptor::{descriptor_to_text, from_base64, read_descriptor};
pub use link::File;
use part::Part;
use print::Form;

use super::errors::Invalid;
use super::source::Source;

/// Returns the stored form and the linked schema.
pub fn parse(text: &str, references: &[Source<'_>]) -> Result<(String, File), Invalid> {
    // `screen` refuses each input that is known to make `protox` or `prost-reflect` panic, but they assume
    // more of their input than they check. Any other panic should fail only its request.
    std::panic::catch_unwind(|| link_and_print(text, references))
        .unwrap_or_else(|_| Err(Invalid("the Protobuf parser has panicked on this schema".into())))
}

fn link_and_print(text: &str, references: &[Source<'_>]) -> Result<(String, File), Invalid> {
    let file = match from_base64(text) {
        None => link::link(text, references)?,
        Some(encoded) => {
            // The imports define the custom options, so a first pass without these options finds the imports.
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
