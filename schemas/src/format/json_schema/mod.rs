//! JSON Schema, from draft 4 to 2020-12. A schema without a known `$schema` is draft 7, as in Confluent's
//! registry.
//!
//! The crate `jsonschema` only checks a schema against the meta-schema of its draft. It never compiles a user's
//! schema, so it follows none of its references.
//!
//! - `documents`: finds the target of a `$ref`. `parse`: turns the documents into a [`Graph`].
//! - `compare`: the claims of a check of compatibility. `values`: what they need for each type of value.
//! - `writer`: what is known about the values of a writer. `same`: finds equal subschemas.

mod compare;
mod decimal;
mod documents;
mod parse;
mod same;
mod values;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

pub use compare::cannot_read;
use decimal::Decimal;
pub use parse::parse;

use super::Undecodable;
use super::json::{Json, compact};
use super::line::utf8;

/// Sorts the members of all objects.
pub fn normalized(stored: &str) -> String {
    let Ok(mut schema) = Json::parse(stored) else { return stored.to_owned() };
    schema.sort();
    schema.to_string()
}

/// Removes the spaces of a record. The record is not checked against its schema, so that a wrong one is shown.
pub fn decode(payload: &[u8]) -> Result<String, Undecodable> {
    compact(utf8(payload)?).map_err(|reason| Undecodable(format!("the record {reason}")))
}

/// The subschemas of a schema and of its references, without their annotations. The first is the root.
///
/// No chain of keywords that apply to the same value, such as `$ref` and `allOf`, is a circle.
pub struct Graph {
    nodes: Vec<Node>,
    /// All documents, if one has a `$dynamicRef` or `$recursiveRef`. Its meaning can depend on any of them.
    dynamic_scope: Option<String>,
}

struct Node {
    checks: Checks,
    /// The subschemas by their name, pattern or index. The key is empty for a keyword with one subschema.
    children: BTreeMap<Keyword, BTreeMap<String, usize>>,
    /// The steps that one look at the node takes, without its constants.
    steps: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Keyword {
    /// `allOf` and `$ref`.
    All,
    AnyOf,
    OneOf,
    Not,
    /// `if`, `then` and `else`, with these keys.
    Condition,
    DependentSchemas,
    Properties,
    PatternProperties,
    AdditionalProperties,
    PropertyNames,
    UnevaluatedProperties,
    /// `prefixItems`, or `items` with an array.
    FirstItems,
    OtherItems,
    Contains,
    UnevaluatedItems,
}

impl Keyword {
    /// Whether the subschemas apply to the value itself, and not to a part of it.
    fn is_in_place(self) -> bool {
        self <= Keyword::DependentSchemas
    }
}

/// A set of types, with a bit for each.
type Types = u8;
const NULL: Types = 1;
const BOOLEAN: Types = 2;
const INTEGER: Types = 4;
/// The numbers that are not integers.
const FRACTION: Types = 8;
const NUMBER: Types = INTEGER | FRACTION;
const STRING: Types = 16;
const ARRAY: Types = 32;
const OBJECT: Types = 64;
const ANY: Types = 127;

const TYPE_NAMES: [(&str, Types); 7] = [
    ("null", NULL),
    ("boolean", BOOLEAN),
    ("number", NUMBER),
    ("integer", INTEGER),
    ("string", STRING),
    ("array", ARRAY),
    ("object", OBJECT),
];

/// The keywords of a subschema that have no subschemas.
#[derive(Default, PartialEq)]
struct Checks {
    forbidden_types: Types,
    /// `enum` and `const`.
    constants: Option<BTreeSet<Constant>>,
    bounds: Vec<Bound>,
    multiple_of: Option<Decimal>,
    length: Count,
    pattern: Option<String>,
    items: Count,
    has_unique_items: bool,
    contained: Count,
    properties: Count,
    required: BTreeSet<String>,
    dependent_required: BTreeMap<String, BTreeSet<String>>,
    is_dynamic: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
struct Count {
    min: u64,
    max: Option<u64>,
}

#[derive(PartialEq)]
struct Bound {
    limit: Decimal,
    is_upper: bool,
    is_exclusive: bool,
}

/// A value in an `enum` or a `const`. Equal values of JSON are equal here.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Constant {
    Null,
    Bool(bool),
    Number(Decimal),
    String(String),
    /// An array or object, as a text with sorted members.
    Nested(Types, String),
}

impl Constant {
    fn kind(&self) -> Types {
        match self {
            Constant::Null => NULL,
            Constant::Bool(_) => BOOLEAN,
            Constant::Number(number) if number.is_integer() => INTEGER,
            Constant::Number(_) => FRACTION,
            Constant::String(_) => STRING,
            Constant::Nested(kind, _) => *kind,
        }
    }

    fn text(&self) -> String {
        match self {
            Constant::Null => "null".into(),
            Constant::Bool(value) => value.to_string(),
            Constant::Number(number) => number.to_string(),
            Constant::String(text) => Json::from(text.as_str()).to_string(),
            Constant::Nested(_, text) => text.clone(),
        }
    }

    fn steps(&self) -> usize {
        1 + match self {
            Constant::Null | Constant::Bool(_) => 0,
            Constant::Number(number) => number.digit_count() / 32,
            Constant::String(text) | Constant::Nested(_, text) => text.len() / 32,
        }
    }
}

/// A subschema in its graph.
#[derive(Clone, Copy)]
struct At<'a> {
    graph: &'a Graph,
    id: usize,
}

impl<'a> At<'a> {
    fn node(self) -> &'a Node {
        &self.graph.nodes[self.id]
    }

    fn checks(self) -> &'a Checks {
        &self.node().checks
    }

    fn has(self, keyword: Keyword) -> bool {
        self.node().children.contains_key(&keyword)
    }

    fn child(self, keyword: Keyword, key: &str) -> Option<At<'a>> {
        self.node().children.get(&keyword)?.get(key).map(|&id| At { id, ..self })
    }

    fn children(self, keyword: Keyword) -> impl Iterator<Item = (&'a str, At<'a>)> + Clone {
        let children = self.node().children.get(&keyword).into_iter().flatten();
        children.map(move |(key, &id)| (key.as_str(), At { id, ..self }))
    }

    fn allows_nothing(self) -> bool {
        self.checks().forbidden_types == ANY
    }
}

impl PartialEq for At<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.graph, other.graph) && self.id == other.id
    }
}

impl Eq for At<'_> {}

impl Hash for At<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
    }
}
