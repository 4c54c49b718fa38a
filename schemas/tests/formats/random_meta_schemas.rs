//! Compares the check against the meta-schemas with that of the crate `jsonschema`.

use ringlog_fuzz::Random;
use ringlog_schemas::Kind;
use serde_json::{Map, Value, json};

use crate::meta_schemas::{CASES, DRAFTS, document};
use crate::parse_with;
use crate::random_json::{pick, seeds};

/// The keywords of all drafts.
const KEYWORDS: &str = "id $id $schema $ref $anchor $recursiveRef $recursiveAnchor $dynamicRef $dynamicAnchor \
    $vocabulary $comment $defs definitions title description default examples deprecated readOnly writeOnly \
    format contentEncoding contentMediaType contentSchema type const enum multipleOf minimum maximum \
    exclusiveMinimum exclusiveMaximum minLength maxLength pattern minItems maxItems uniqueItems minContains \
    maxContains minProperties maxProperties required dependentRequired dependencies dependentSchemas \
    properties patternProperties additionalProperties unevaluatedProperties propertyNames items prefixItems \
    additionalItems unevaluatedItems contains not if then else allOf anyOf oneOf";

/// Values on both sides of each rule.
const VALUES: &str = r##"[null, true, false, 0, -0, 0.0, 1, -1, 1.0, -1.0, 1.5, 1e2, 1e-320, 1e-400, 1e18, 1e19,
    -1e19, 9223372036854775807, 9223372036854775808.0, 18446744073709551615, 18446744073709551616, 1e300,
    "", "a", "_a", "a:b", "a-b.c_1", "1a", "a\n", "ä", "a b", "#", "a#", "#a", "a#\n", "(", "\\a", "(?i)a",
    "array", "boolean", "integer", "null", "number", "object", "string", "any", "https://example.com/a",
    [], [1], [true], [{}], [[]], [{"title": 1}], ["a"], ["a", "b"], ["a", "a"], ["a", 1], ["null"],
    ["null", "array"], ["null", "null"], [1, 1.0], [0, -0], [1, 1.5], [1e300, 1e301], [[1], [1.0]],
    [9007199254740993, 9007199254740992.0], [9007199254740992, 9007199254740992.0],
    [18446744073709551615, 18446744073709551616], [-9223372036854775808, -9223372036854775808.0],
    [{"a": 1, "b": 2}, {"b": 2.0, "a": 1}], [{"a": 1}, {"a": 2}],
    {}, {"title": 1}, {"a": true}, {"a": 1}, {"a": {}}, {"(": {}}, {"a b": true}, {"a": {"title": 1}},
    {"a": []}, {"a": ["b"]}, {"a": ["b", "b"]}, {"a": [1]}, {"a": [{}]}]"##;

const URI_PIECES: [&str; 24] = [
    "a", "1", "+", ".", "~", "'", ":", ":", "/", "//", "//", "@", "?", "#", "%", "%4", "%4f", "[", "]",
    "[::1]", "http:", " ", "ä", "{",
];
const ADDRESS_PIECES: [&str; 14] = [
    ":", "::", "::", "1", "1:", "1:", "a:B:c:", "1:2:3:4:", "00000", "1.2.3.4", "1.2.3.04", "v1.", "V.",
    "%25",
];

fn is_valid_for_the_crate(draft: &str, schema: &Value) -> bool {
    match draft {
        "draft-04" => jsonschema::draft4::meta::is_valid(schema),
        "draft-06" => jsonschema::draft6::meta::is_valid(schema),
        "draft-07" => jsonschema::draft7::meta::is_valid(schema),
        "draft/2019-09" => jsonschema::draft201909::meta::is_valid(schema),
        _ => jsonschema::draft202012::meta::is_valid(schema),
    }
}

/// Counts the schemas on which both checks agree.
#[derive(Debug, Default)]
struct Verdicts {
    valid: usize,
    invalid: usize,
}

impl Verdicts {
    fn compare(&mut self, draft: &str, subschema: &Value) {
        let schema = json!({ "$schema": format!("http://json-schema.org/{draft}/schema"), "not": subschema });
        // Other errors, such as a `$ref` without a target, do not come from the meta-schema.
        let error =
            parse_with(Kind::Json, &schema.to_string(), &[]).err().filter(|error| error.starts_with("at /"));
        assert_eq!(error.is_none(), is_valid_for_the_crate(draft, &schema), "{schema}: {error:?}");
        self.valid += usize::from(error.is_none());
        self.invalid += usize::from(error.is_some());
    }

    #[track_caller]
    fn assert_both_are_frequent(&self) {
        assert!(self.valid.min(self.invalid) > (self.valid + self.invalid) / 10, "{self:?}");
    }
}

/// Makes random schemas of one draft.
struct Generator<'a> {
    draft: &'a str,
    keywords: &'a [&'a str],
    values: &'a [Value],
    random: Random,
}

impl Generator<'_> {
    /// A schema that the crate `jsonschema` accepts.
    fn schema(&mut self, depth: usize) -> Value {
        let mut schema = Map::new();
        for _ in 0..8 {
            let keyword = pick(&mut self.random, self.keywords);
            let value = match self.random.below(if depth == 0 { 1 } else { 8 }) {
                1 => self.schema(depth - 1),
                2 => json!([self.schema(depth - 1), {}]),
                3 => json!({ "a": self.schema(depth - 1) }),
                _ => self.value(),
            };
            if is_valid_for_the_crate(self.draft, &json!({ keyword: value })) {
                schema.insert(keyword.to_owned(), value);
            }
        }
        Value::Object(schema)
    }

    fn value(&mut self) -> Value {
        self.values[self.random.below(self.values.len())].clone()
    }

    /// Replaces a value, adds a keyword or repeats an item, at a random place.
    fn mutate(&mut self, value: &mut Value) {
        let index = self.random.below(1_000);
        match (value, self.random.below(6)) {
            (Value::Object(members), 2..) if !members.is_empty() => {
                let index = index % members.len();
                self.mutate(members.values_mut().nth(index).unwrap());
            }
            (Value::Array(items), 2..) if !items.is_empty() => {
                let index = index % items.len();
                self.mutate(&mut items[index]);
            }
            (Value::Object(members), 1..) => {
                members.insert(pick(&mut self.random, self.keywords).to_owned(), self.value());
            }
            (Value::Array(items), 1..) => items.extend(items.last().cloned()),
            (value, _) => *value = self.value(),
        }
    }
}

#[test]
fn the_crate_jsonschema_has_the_same_verdict() {
    let keywords: Vec<&str> = KEYWORDS.split(' ').collect();
    let values: Vec<Value> = serde_json::from_str(VALUES).unwrap();
    for draft in DRAFTS {
        let mut pairs = Verdicts::default();
        for &keyword in &keywords {
            values.iter().for_each(|value| pairs.compare(draft, &json!({ keyword: value })));
        }
        pairs.assert_both_are_frequent();

        let mut mutated = Verdicts::default();
        for seed in seeds() {
            let mut generator =
                Generator { draft, keywords: &keywords, values: &values, random: Random::new(seed) };
            let mut schema = generator.schema(2);
            for _ in 0..3 {
                mutated.compare(draft, &schema);
                generator.mutate(&mut schema);
            }
        }
        mutated.assert_both_are_frequent();
    }
}

#[test]
fn the_crate_jsonschema_accepts_the_same_uris() {
    let mut uris = Verdicts::default();
    let mut addresses = Verdicts::default();
    for seed in seeds() {
        let mut random = Random::new(seed);
        let mut text =
            |pieces: &[&str]| -> String { (0..random.below(7)).map(|_| pick(&mut random, pieces)).collect() };
        for _ in 0..10 {
            let uri = text(&URI_PIECES);
            uris.compare("draft-07", &json!({ "$id": uri }));
            uris.compare("draft-07", &json!({ "$schema": uri }));
            addresses.compare("draft-07", &json!({ "$id": format!("//[{}]", text(&ADDRESS_PIECES)) }));
        }
    }
    uris.assert_both_are_frequent();
    assert!(addresses.valid.min(addresses.invalid) > seeds().count() / 5, "{addresses:?}");
}

#[test]
fn the_crate_jsonschema_agrees_with_the_fixed_cases() {
    for (keywords, verdicts, _) in CASES {
        for (draft, verdict) in DRAFTS.iter().zip(verdicts.chars()) {
            let schema = serde_json::from_str(&document(draft, keywords)).unwrap();
            assert_eq!(is_valid_for_the_crate(draft, &schema), verdict == '+', "{schema}");
        }
    }
}
