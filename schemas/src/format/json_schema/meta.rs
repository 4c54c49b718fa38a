//! Checks a document against the meta-schema of its draft, with a table of what each keyword may contain.
//!
//! # Invariant
//! The same schemas are valid as for the crate `jsonschema`, because stored schemas were checked with it.
//! Like that crate, this file checks the formats `regex`, `uri` and `uri-reference` only up to draft 7.
//! Tested by `each_draft_accepts_what_its_meta_schema_allows` and
//! `the_crate_jsonschema_has_the_same_verdict`.

use std::collections::HashSet;

use jsonschema_regex::is_valid_ecma_regex;
use serde_json::{Map, Number, Value};

use super::documents::Draft::{self, Four, Of2019, Of2020, Seven, Six};
use super::graph::TYPE_NAMES;
use super::uri::{is_uri, is_uri_reference};
use crate::format::errors::{Invalid, shortened};

/// Checks a document. The recursion is bounded, because `Json::parse` has limited the depth of `text`.
pub fn check(draft: Draft, text: &str) -> Result<(), Invalid> {
    let document: Value =
        serde_json::from_str(text).map_err(|error| Invalid(format!("the schema is not JSON: {error}")))?;
    Rule::Schema.check(&document, draft).map_err(|Violation { path, reason }| {
        Invalid(format!("at /{}: {reason}", shortened(path.trim_start_matches('/'), 300)))
    })
}

/// What the value of a keyword must be.
#[derive(Clone, Copy)]
enum Rule {
    Any,
    Boolean,
    Number,
    PositiveNumber,
    /// An integer that is not negative.
    Count,
    String(Format),
    Array,
    /// An array of different items.
    Set(&'static Rule),
    /// An array with at least one item.
    NotEmpty(&'static Rule),
    /// An object, with the format of its names and the rule for its values.
    Map(Format, &'static Rule),
    /// The first rule is for an array, and the second for all other values.
    ArrayOr(&'static Rule, &'static Rule),
    Schema,
    /// Draft 4 has no boolean schemas, but allows a boolean for two keywords.
    SchemaOrBoolean,
    /// An array of schemas.
    Schemas,
}

/// What a string must be.
#[derive(Clone, Copy)]
enum Format {
    Any,
    TypeName,
    Regex,
    Uri,
    UriReference,
    WithoutFragment,
    Anchor,
}

const STRING: Rule = Rule::String(Format::Any);
const NAMES: Rule = Rule::Set(&STRING);
const SCHEMAS: Rule = Rule::NotEmpty(&Rule::Schemas);
const NAMED_SCHEMAS: Rule = Rule::Map(Format::Any, &Rule::Schema);
const TYPE_NAME: Rule = Rule::String(Format::TypeName);

/// The rule for a keyword in a draft. The first row that matches counts.
fn rule_of(keyword: &str, draft: Draft) -> Rule {
    match (keyword, draft) {
        // Identifiers and references.
        ("id", Four) => STRING,
        ("$schema", Six | Seven) => Rule::String(Format::Uri),
        ("$schema", _) => STRING,
        ("$id" | "$ref", Six | Seven) => Rule::String(Format::UriReference),
        ("$id", Of2019 | Of2020) => Rule::String(Format::WithoutFragment),
        ("$ref" | "$recursiveRef", Of2019 | Of2020) | ("$dynamicRef", Of2020) => STRING,
        ("$recursiveAnchor", Of2019) => Rule::Boolean,
        ("$anchor", Of2019 | Of2020) => Rule::String(Format::Anchor),
        ("$dynamicAnchor" | "$recursiveAnchor", Of2020) => Rule::String(Format::Anchor),
        ("$vocabulary", Of2019 | Of2020) => Rule::Map(Format::Any, &Rule::Boolean),

        // Annotations.
        ("title" | "description" | "format", _) => STRING,
        ("examples", _) if draft >= Six => Rule::Array,
        ("$comment" | "contentMediaType" | "contentEncoding", _) if draft >= Seven => STRING,
        ("readOnly" | "writeOnly", _) if draft >= Seven => Rule::Boolean,
        ("deprecated", Of2019 | Of2020) => Rule::Boolean,

        // Assertions.
        ("type", _) => Rule::ArrayOr(&Rule::NotEmpty(&Rule::Set(&TYPE_NAME)), &TYPE_NAME),
        ("enum", Four) => Rule::NotEmpty(&Rule::Set(&Rule::Any)),
        ("enum", _) => Rule::Array,
        ("exclusiveMinimum" | "exclusiveMaximum", Four) | ("uniqueItems", _) => Rule::Boolean,
        ("minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum", _) => Rule::Number,
        ("multipleOf", _) => Rule::PositiveNumber,
        ("minLength" | "maxLength" | "minItems" | "maxItems", _) => Rule::Count,
        ("minProperties" | "maxProperties", _) => Rule::Count,
        ("minContains" | "maxContains", Of2019 | Of2020) => Rule::Count,
        ("pattern", Four | Six | Seven) => Rule::String(Format::Regex),
        ("pattern", _) => STRING,
        ("required", Four) => Rule::NotEmpty(&NAMES),
        ("required", _) => NAMES,
        ("dependentRequired", Of2019 | Of2020) => Rule::Map(Format::Any, &NAMES),

        // Subschemas.
        ("not", _) | ("items", Of2020) => Rule::Schema,
        ("items", _) => Rule::ArrayOr(&SCHEMAS, &Rule::Schema),
        ("additionalProperties", _) => Rule::SchemaOrBoolean,
        ("additionalItems", _) if draft < Of2020 => Rule::SchemaOrBoolean,
        ("contains" | "propertyNames", _) if draft >= Six => Rule::Schema,
        ("if" | "then" | "else", _) if draft >= Seven => Rule::Schema,
        ("unevaluatedItems" | "unevaluatedProperties" | "contentSchema", Of2019 | Of2020) => Rule::Schema,
        ("allOf" | "anyOf" | "oneOf", _) | ("prefixItems", Of2020) => SCHEMAS,
        ("patternProperties", Six | Seven) => Rule::Map(Format::Regex, &Rule::Schema),
        ("properties" | "patternProperties" | "definitions", _) => NAMED_SCHEMAS,
        ("$defs" | "dependentSchemas", Of2019 | Of2020) => NAMED_SCHEMAS,
        ("dependencies", Four) => {
            Rule::Map(Format::Any, &Rule::ArrayOr(&Rule::NotEmpty(&NAMES), &Rule::Schema))
        }
        ("dependencies", _) => Rule::Map(Format::Any, &Rule::ArrayOr(&NAMES, &Rule::Schema)),

        _ => Rule::Any,
    }
}

impl Rule {
    fn check(self, value: &Value, draft: Draft) -> Result<(), Violation> {
        let require =
            |holds: bool, cause: &str| if holds { Ok(()) } else { Err(Violation::of(value, cause)) };
        match (self, value) {
            (Rule::Any, _)
            | (Rule::Boolean | Rule::SchemaOrBoolean, Value::Bool(_))
            | (Rule::Number, Value::Number(_))
            | (Rule::Array, Value::Array(_)) => Ok(()),
            (Rule::PositiveNumber, Value::Number(number)) => {
                require(number.as_f64() > Some(0.0), "is less than or equal to the minimum of 0")
            }
            (Rule::Count, Value::Number(number)) if is_integer(number, draft) => {
                require(number.as_f64() >= Some(0.0), "is less than the minimum of 0")
            }
            (Rule::String(format), Value::String(text)) => format.check(text, draft),
            (Rule::Set(rule), Value::Array(items)) => {
                rule.check_each(items, draft)?;
                let mut seen = HashSet::new();
                require(items.iter().all(|item| seen.insert(comparable(item))), "has non-unique elements")
            }
            (Rule::NotEmpty(rule), Value::Array(items)) => {
                require(!items.is_empty(), "has less than 1 item")?;
                rule.check(value, draft)
            }
            (Rule::Map(format, rule), Value::Object(members)) => {
                members.iter().try_for_each(|(name, value)| {
                    format.check(name, draft)?;
                    rule.check(value, draft).map_err(|violation| violation.below(name))
                })
            }
            (Rule::ArrayOr(rule, _), Value::Array(_)) | (Rule::ArrayOr(_, rule), _) => {
                rule.check(value, draft)
            }
            (Rule::Schema, Value::Bool(_)) if draft >= Six => Ok(()),
            (Rule::Schema | Rule::SchemaOrBoolean, Value::Object(members)) => check_keywords(members, draft),
            (Rule::Schemas, Value::Array(items)) => Rule::Schema.check_each(items, draft),
            _ => Err(Violation::of(value, &format!("is not of {}", self.types(draft)))),
        }
    }

    fn check_each(self, items: &[Value], draft: Draft) -> Result<(), Violation> {
        for (index, item) in items.iter().enumerate() {
            self.check(item, draft).map_err(|violation| violation.below(&index.to_string()))?;
        }
        Ok(())
    }

    /// The types that the rule allows, for a message.
    fn types(self, draft: Draft) -> &'static str {
        match self {
            Rule::Boolean => r#"type "boolean""#,
            Rule::Number | Rule::PositiveNumber => r#"type "number""#,
            Rule::Count => r#"type "integer""#,
            Rule::String(_) => r#"type "string""#,
            Rule::Array | Rule::Set(_) | Rule::NotEmpty(_) | Rule::Schemas => r#"type "array""#,
            Rule::Map(..) => r#"type "object""#,
            Rule::Schema if draft == Four => r#"type "object""#,
            Rule::Schema | Rule::SchemaOrBoolean => r#"types "boolean", "object""#,
            Rule::Any | Rule::ArrayOr(..) => "any type",
        }
    }
}

impl Format {
    fn check(self, text: &str, draft: Draft) -> Result<(), Violation> {
        let cause = match self {
            Format::TypeName if !TYPE_NAMES.iter().any(|(name, _)| *name == text) => {
                r#"is not one of "array", "boolean", "integer", "null", "number", "object", "string""#
            }
            Format::Regex if !is_valid_ecma_regex(text) => r#"is not a "regex""#,
            Format::Uri if !is_uri(text) => r#"is not a "uri""#,
            Format::UriReference if !is_uri_reference(text) => r#"is not a "uri-reference""#,
            Format::WithoutFragment if text.split_once('#').is_some_and(|(_, rest)| !rest.is_empty()) => {
                r#"does not match "^[^#]*#?$""#
            }
            Format::Anchor if draft == Of2019 && !is_anchor(text, "", "-.:_") => {
                r#"does not match "^[A-Za-z][-A-Za-z0-9.:_]*$""#
            }
            Format::Anchor if draft == Of2020 && !is_anchor(text, "_", "-._") => {
                r#"does not match "^[A-Za-z_][-A-Za-z0-9._]*$""#
            }
            _ => return Ok(()),
        };
        Err(Violation::of(&text.into(), cause))
    }
}

fn check_keywords(schema: &Map<String, Value>, draft: Draft) -> Result<(), Violation> {
    for (keyword, value) in schema {
        rule_of(keyword, draft).check(value, draft).map_err(|violation| violation.below(keyword))?;
    }
    // In draft 4, an exclusive keyword is a flag of its bound.
    for (flag, bound) in [("exclusiveMinimum", "minimum"), ("exclusiveMaximum", "maximum")] {
        if draft == Four && schema.contains_key(flag) && !schema.contains_key(bound) {
            return Err(Violation::of(&bound.into(), "is a required property"));
        }
    }
    Ok(())
}

/// Whether a name begins with a letter or one of `first`, and has only letters, digits and `further`.
fn is_anchor(name: &str, first: &str, further: &str) -> bool {
    name.starts_with(|sign: char| sign.is_ascii_alphabetic() || first.contains(sign))
        && name.chars().all(|sign| sign.is_ascii_alphanumeric() || further.contains(sign))
}

/// Whether a number is an integer. In draft 4, `1.0` is not. A large float counts as an integer, because
/// `serde_json` reads an integer of more than 64 bits as a float.
fn is_integer(number: &Number, draft: Draft) -> bool {
    match number.as_f64().filter(|_| number.is_f64()) {
        None => true,
        Some(float) if draft == Four => float.abs() >= i64::MAX as f64,
        Some(float) => float.fract() == 0.0,
    }
}

/// A copy in which whole floats are integers, because `1.0` and `1` are equal in JSON Schema.
fn comparable(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => {
            let whole = number.as_f64().filter(|float| float.fract() == 0.0);
            Value::Number(whole.and_then(|float| Number::from_i128(float as i128)).unwrap_or(number.clone()))
        }
        Value::Array(items) => items.iter().map(comparable).collect(),
        Value::Object(members) => {
            let mut copy = Map::new();
            for (name, value) in members {
                copy.insert(name.clone(), comparable(value));
            }
            Value::Object(copy)
        }
        _ => value.clone(),
    }
}

/// Why a value is invalid.
struct Violation {
    /// The JSON pointer to the value.
    path: String,
    reason: String,
}

impl Violation {
    fn of(value: &Value, cause: &str) -> Violation {
        Violation { path: String::new(), reason: format!("{} {cause}", shortened(&value.to_string(), 200)) }
    }

    /// Puts the name of a member, or an index, before the path.
    fn below(self, step: &str) -> Violation {
        Violation { path: format!("/{}{}", step.replace('~', "~0").replace('/', "~1"), self.path), ..self }
    }
}
