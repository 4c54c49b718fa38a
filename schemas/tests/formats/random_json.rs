//! Random pairs of JSON Schemas: a compatible reader must accept each value that its writer accepts. The
//! validator of the crate `jsonschema` decides which values these are.

use ringlog_fuzz::Random;
use ringlog_schemas::Kind;
use serde_json::{Map, Value, json};

use crate::parse_with;

const NAMES: [&str; 3] = ["a", "b", "ab"];
const PATTERNS: [&str; 3] = ["^a", "b$", "^(?!a)"];
const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];

pub fn pick<T: Copy>(random: &mut Random, items: &[T]) -> T {
    items[random.below(items.len())]
}

fn value(random: &mut Random, depth: usize) -> Value {
    match random.below(if depth == 0 { 5 } else { 9 }) {
        0 => Value::Null,
        1 => json!(random.below(2) == 0),
        2 => json!(random.below(5)),
        3 => json!(random.below(4) as f64 - 0.5),
        4 => json!(pick(random, &["", "a", "b", "ab", "bab"])),
        5 => (0..random.below(4)).map(|_| value(random, depth - 1)).collect(),
        _ => (0..random.below(4))
            .map(|_| (pick(random, &["a", "b", "ab", "c"]), value(random, depth - 1)))
            .collect(),
    }
}

fn keyword(random: &mut Random, depth: usize) -> (&'static str, Value) {
    let inner = |random: &mut Random| schema(random, depth - 1);
    let several = |random: &mut Random| (0..=random.below(3)).map(|_| inner(random)).collect();
    let named = |random: &mut Random, names| {
        (0..=random.below(2)).map(|_| (pick(random, names), inner(random))).collect()
    };
    match random.below(if depth == 0 { 10 } else { 22 }) {
        0 | 1 => ("type", json!(pick(random, &TYPES))),
        2 => ("type", json!([pick(random, &TYPES[..3]), pick(random, &TYPES[3..])])),
        3 => ("enum", (0..=random.below(3)).map(|_| value(random, 1)).collect()),
        4 => (
            pick(random, &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
            json!(1 + random.below(3)),
        ),
        5 => (
            pick(
                random,
                &["minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"],
            ),
            json!(random.below(3)),
        ),
        6 => ("pattern", json!(pick(random, &PATTERNS))),
        7 => ("required", json!([pick(random, &NAMES)])),
        8 => ("dependentRequired", json!({ pick(random, &NAMES): [pick(random, &NAMES)] })),
        9 => ("uniqueItems", json!(true)),
        10..=12 => (pick(random, &["properties", "properties", "dependentSchemas"]), named(random, &NAMES)),
        13 => ("patternProperties", named(random, &PATTERNS)),
        14 | 15 => (pick(random, &["additionalProperties", "items"]), inner(random)),
        16 => (pick(random, &["not", "contains", "propertyNames", "if", "then"]), inner(random)),
        17 => (pick(random, &["unevaluatedProperties", "unevaluatedItems"]), inner(random)),
        18 => ("properties", json!({ pick(random, &NAMES): { "$ref": "#" } })),
        _ => (pick(random, &["allOf", "anyOf", "oneOf", "oneOf", "prefixItems"]), several(random)),
    }
}

fn schema(random: &mut Random, depth: usize) -> Value {
    match random.below(10) {
        0 => json!(random.below(3) == 0),
        _ => (0..=random.below(3)).map(|_| keyword(random, depth)).collect(),
    }
}

/// Adds, replaces or removes one keyword at a random place.
fn change(schema: &mut Map<String, Value>, random: &mut Random) {
    let name = schema.keys().nth(random.below(schema.len() + 1)).cloned();
    let inner = match name.as_deref().and_then(|name| Some((name, schema.get_mut(name)?))) {
        Some(("enum" | "dependentRequired", _)) | None => None,
        Some(("properties" | "patternProperties" | "dependentSchemas", named)) => {
            named.as_object_mut().and_then(|named| named.values_mut().next())
        }
        Some((_, Value::Array(items))) => items.last_mut(),
        Some((_, other)) => Some(other),
    };
    match (inner.and_then(Value::as_object_mut), name, random.below(4)) {
        (Some(inner), _, 1..) => change(inner, random),
        (_, Some(name), ..2) => _ = schema.remove(&name),
        _ => schema.extend([keyword(random, 1)].map(|(name, value)| (name.to_owned(), value))),
    }
}

/// `RINGLOG_SEEDS=from..to` selects other seeds.
pub fn seeds() -> std::ops::Range<u64> {
    let Ok(given) = std::env::var("RINGLOG_SEEDS") else { return 0..1_000 };
    let (from, to) = given.split_once("..").expect("RINGLOG_SEEDS is a range like 100..200");
    from.parse().unwrap()..to.parse().unwrap()
}

#[test]
fn a_compatible_reader_accepts_all_values_of_its_writer() {
    let mut random = Random::new(0);
    let values: Vec<Value> = (0..300).map(|_| value(&mut random, 3)).collect();
    let mut compatible = 0;
    for seed in seeds() {
        let mut random = Random::new(seed);
        let Value::Object(mut one) = schema(&mut random, 2) else { continue };
        let mut other = one.clone();
        (0..=random.below(2)).for_each(|_| change(&mut other, &mut random));
        let [one, other] = [&mut one, &mut other].map(|members| {
            members.insert("$schema".into(), json!("https://json-schema.org/draft/2020-12/schema"));
            let json = Value::Object(members.clone());
            (
                parse_with(Kind::Json, &json.to_string(), &[]).unwrap(),
                jsonschema::validator_for(&json).unwrap(),
            )
        });
        for ((reader, accepts), (writer, allows)) in [(&one, &other), (&other, &one)] {
            if reader.cannot_read(writer).is_empty() {
                compatible += 1;
                let refused = values.iter().find(|value| allows.is_valid(value) && !accepts.is_valid(value));
                assert_eq!(refused, None, "seed {seed}\nreader: {reader:?}\nwriter: {writer:?}");
            }
        }
    }
    assert!(compatible > seeds().count() / 2, "only {compatible} pairs were compatible");
}
