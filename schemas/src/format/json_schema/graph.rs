//! A parsed JSON Schema: its subschemas, and the keywords that lead from one to another.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use super::decimal::Decimal;
use crate::format::json::Json;

/// The subschemas of a schema and of its references, without their annotations. The first is the root.
///
/// No chain of keywords that apply to the same value, such as `$ref` and `allOf`, is a cycle.
pub struct Graph {
    pub nodes: Vec<Node>,
    /// All documents, if one has a `$dynamicRef` or `$recursiveRef`. Such a reference can depend on any
    /// document.
    pub dynamic_scope: Option<String>,
}

pub struct Node {
    pub checks: Checks,
    /// The subschemas by their name, pattern or index. The key is empty for a keyword with one subschema.
    pub children: BTreeMap<Keyword, BTreeMap<String, usize>>,
    /// The steps of the budget that one visit of the node costs, without its constants.
    pub steps: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Keyword {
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
    pub fn is_in_place(self) -> bool {
        self <= Keyword::DependentSchemas
    }
}

/// A set of types, with a bit for each.
pub type Types = u8;
pub const NULL: Types = 1;
pub const BOOLEAN: Types = 2;
pub const INTEGER: Types = 4;
/// The numbers that are not integers.
pub const FRACTION: Types = 8;
pub const NUMBER: Types = INTEGER | FRACTION;
pub const STRING: Types = 16;
pub const ARRAY: Types = 32;
pub const OBJECT: Types = 64;
pub const ANY: Types = 127;

pub const TYPE_NAMES: [(&str, Types); 7] = [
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
pub struct Checks {
    pub forbidden_types: Types,
    /// `enum` and `const`.
    pub constants: Option<BTreeSet<Constant>>,
    pub bounds: Vec<Bound>,
    pub multiple_of: Option<Decimal>,
    pub length: Count,
    pub pattern: Option<String>,
    pub items: Count,
    pub has_unique_items: bool,
    pub contained: Count,
    pub properties: Count,
    pub required: BTreeSet<String>,
    pub dependent_required: BTreeMap<String, BTreeSet<String>>,
    pub is_dynamic: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub struct Count {
    pub min: u64,
    pub max: Option<u64>,
}

#[derive(PartialEq)]
pub struct Bound {
    pub limit: Decimal,
    pub is_upper: bool,
    pub is_exclusive: bool,
}

/// A value in an `enum` or a `const`. Equal values of JSON are equal here.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Constant {
    Null,
    Bool(bool),
    Number(Decimal),
    String(String),
    /// An array or object, as a text with sorted members.
    Nested(Types, String),
}

impl Constant {
    pub fn kind(&self) -> Types {
        match self {
            Constant::Null => NULL,
            Constant::Bool(_) => BOOLEAN,
            Constant::Number(number) if number.is_integer() => INTEGER,
            Constant::Number(_) => FRACTION,
            Constant::String(_) => STRING,
            Constant::Nested(kind, _) => *kind,
        }
    }

    pub fn text(&self) -> String {
        match self {
            Constant::Null => "null".into(),
            Constant::Bool(value) => value.to_string(),
            Constant::Number(number) => number.to_string(),
            Constant::String(text) => Json::from(text.as_str()).to_string(),
            Constant::Nested(_, text) => text.clone(),
        }
    }

    pub fn steps(&self) -> usize {
        1 + match self {
            Constant::Null | Constant::Bool(_) => 0,
            Constant::Number(number) => number.digit_count() / 32,
            Constant::String(text) | Constant::Nested(_, text) => text.len() / 32,
        }
    }
}

/// A subschema in its graph.
#[derive(Clone, Copy)]
pub struct At<'a> {
    pub graph: &'a Graph,
    pub id: usize,
}

impl<'a> At<'a> {
    pub fn node(self) -> &'a Node {
        &self.graph.nodes[self.id]
    }

    pub fn checks(self) -> &'a Checks {
        &self.node().checks
    }

    pub fn has(self, keyword: Keyword) -> bool {
        self.node().children.contains_key(&keyword)
    }

    pub fn child(self, keyword: Keyword, key: &str) -> Option<At<'a>> {
        self.node().children.get(&keyword)?.get(key).map(|&id| At { id, ..self })
    }

    pub fn children(self, keyword: Keyword) -> impl Iterator<Item = (&'a str, At<'a>)> + Clone {
        let children = self.node().children.get(&keyword).into_iter().flatten();
        children.map(move |(key, &id)| (key.as_str(), At { id, ..self }))
    }

    pub fn allows_nothing(self) -> bool {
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
