//! Apache Avro, by version 1.12 of its specification.
//!
//! Where the specification leaves a choice, this module does what Avro's Java library does, because
//! Confluent's registry uses that library. The crate `apache-avro` does not fit a registry: it loses the
//! order of custom properties, and its check of compatibility does not look inside named types that it has
//! seen.

mod compare;
mod decode;
mod parse;

use std::collections::{BTreeSet, HashMap};

pub use compare::cannot_read;
pub use decode::decode;
pub use parse::{normalized, parse};

/// The index of a type in [`Types::all`].
type Id = usize;

/// The types of a schema and of its references.
pub struct Types {
    all: Vec<Type>,
    root: Id,
}

enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    /// `scale` is set for the logical type `decimal`.
    Bytes {
        scale: Option<u32>,
    },
    Array(Id),
    Map(Id),
    /// The branches of a union. No branch is itself a union.
    Union(Vec<Id>),
    Fixed {
        name: Name,
        size: u32,
        scale: Option<u32>,
    },
    Enum {
        name: Name,
        symbols: Vec<String>,
        has_default: bool,
    },
    /// `places` has the index in `fields` for each name.
    Record {
        name: Name,
        fields: Vec<Field>,
        places: HashMap<String, usize>,
    },
}

struct Field {
    name: String,
    aliases: Vec<String>,
    id: Id,
    has_default: bool,
}

#[derive(Clone)]
struct Name {
    /// The name with its namespace.
    full: String,
    /// The aliases, as full names.
    aliases: BTreeSet<String>,
}

/// Splits a full name into its namespace, which can be empty, and the rest.
fn split(full: &str) -> (&str, &str) {
    full.rsplit_once('.').unwrap_or(("", full))
}

impl Type {
    fn name(&self) -> Option<&Name> {
        match self {
            Type::Fixed { name, .. } | Type::Enum { name, .. } | Type::Record { name, .. } => Some(name),
            _ => None,
        }
    }

    /// The keyword for this kind of type in a schema.
    fn keyword(&self) -> &'static str {
        match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int => "int",
            Type::Long => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::String => "string",
            Type::Bytes { .. } => "bytes",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Fixed { .. } => "fixed",
            Type::Enum { .. } => "enum",
            Type::Record { .. } => "record",
        }
    }

    fn describe(&self) -> String {
        match self.name() {
            Some(name) => format!("{} {}", self.keyword(), name.full),
            None => self.keyword().to_owned(),
        }
    }
}
