//! JSON Schema, from draft 4 to 2020-12. A schema without a known `$schema` is draft 7, as in Confluent's
//! registry.
//!
//! - `meta`: checks a schema against the meta-schema of its draft. `uri`: checks and resolves URIs.
//! - `documents`: finds the target of a `$ref`. `parse`: turns the documents into a [`Graph`].
//! - `compare`: the claims of a check of compatibility. `values`: what they need for each type of value.
//! - `writer`: what is known about the values of a writer. `same`: finds equal subschemas.

mod compare;
mod decimal;
mod documents;
mod graph;
mod meta;
mod parse;
mod same;
mod uri;
mod values;
mod writer;

pub use compare::cannot_read;
pub use graph::Graph;
pub use parse::{normalized, parse};

use super::errors::Undecodable;
use super::json::compact;
use super::line::utf8;

/// Removes the spaces of a record. The record is not checked against its schema, so that an invalid record
/// can be shown too.
pub fn decode(payload: &[u8]) -> Result<String, Undecodable> {
    compact(utf8(payload)?).map_err(|reason| Undecodable(format!("the record {reason}")))
}
