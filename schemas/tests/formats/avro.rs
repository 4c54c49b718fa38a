use ringlog_fuzz::Target;
use ringlog_schemas::{Kind, Schema};

use crate::{assert_refused, assert_verdict, parse, parse_with};

const ORDER: &str = r#"{"type":"record","name":"Order","namespace":"shop","doc":"One order","fields":[
    {"name":"id","type":"long","aliases":["number"]},
    {"name":"note","type":["null","string"],"default":null},
    {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
    {"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"],"default":"NEW"}},
    {"name":"tags","type":{"type":"map","values":{"type":"array","items":"boolean"}}},
    {"name":"hash","type":{"type":"fixed","name":"other.Hash","size":2,"aliases":["Sum"]}},
    {"name":"weight","type":"float","order":"ignore","unit":"kg"},
    {"name":"next","type":["null","Order"]}]}"#;
const AN_ORDER: &[u8] =
    b"\x82\x80\x80\x80\x80\x80\x80\x20\x02\x04a\n\x04\xfb\x2e\x02\x01\x0a\x02k\x02\x01\0\0hi\xcd\xcc\xcc\x3d\0";

fn avro(text: &str) -> Schema {
    parse(Kind::Avro, text)
}

fn record(name: &str, fields: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#)
}

fn field(name: &str, schema: &str) -> String {
    format!(r#"{{"name":"{name}","type":{schema}}}"#)
}

#[test]
fn equal_notations_have_one_stored_form() {
    for (text, stored) in [
        (r#" { "type" : "string" } "#, r#""string""#),
        (r#"{"items":{"type":"int"},"type":"array"}"#, r#"{"type":"array","items":"int"}"#),
        (
            r#"{"z":1.50,"type":"long","a":12345678901234567890123}"#,
            r#"{"type":"long","z":1.50,"a":12345678901234567890123}"#,
        ),
        (
            r#"{"fields":[{"default":null,"order":"ascending","type":["null","a.R"],"name":"f"}],"name":"a.R","type":"record"}"#,
            r#"{"type":"record","name":"R","namespace":"a","fields":[{"name":"f","type":["null","R"],"default":null}]}"#,
        ),
        (
            r#"{"aliases":["a.G","b.H"],"x":1,"size":1,"doc":"\u00e9","namespace":"a","name":"F","type":"fixed"}"#,
            r#"{"type":"fixed","name":"F","namespace":"a","doc":"é","size":1,"x":1,"aliases":["G","b.H"]}"#,
        ),
    ] {
        assert_eq!(avro(text).text(), stored);
        assert_eq!(avro(stored).text(), stored);
    }
}

#[test]
fn defaults_docs_and_properties_count_for_identity_also_when_normalized() {
    let variants = ["", r#","default":null"#, r#","doc":"d""#, r#","pii":true"#, r#","aliases":["g"]"#];
    let schemas = variants.map(|more| avro(&record("R", &field("f", &format!(r#"["null","int"]{more}"#)))));
    for (index, one) in schemas.iter().enumerate() {
        for other in &schemas[..index] {
            assert_ne!(one.text(), other.text());
            assert_ne!(one.normalized(), other.normalized());
        }
    }
}

#[test]
fn normalizing_sorts_properties_and_aliases() {
    let one =
        avro(&record("R", &field("f", r#"{"type":"int","b":1,"a":{"y":1,"x":2}},"aliases":["h","g"]"#)));
    let sorted = record("R", &field("f", r#"{"type":"int","a":{"x":2,"y":1},"b":1},"aliases":["g","h"]"#));
    assert_ne!(one.text(), sorted);
    assert_eq!(one.normalized(), sorted);
}

#[test]
fn invalid_schemas_are_refused_with_their_reason() {
    let int = field("f", r#""int""#);
    for (text, reason) in [
        ("{", "not JSON"),
        ("7", "not a type"),
        (r#""Missing""#, "not defined"),
        (r#"{"type":"array"}"#, "needs \"items\""),
        (r#"["int",{"type":"int"}]"#, "int twice"),
        (r#"["int",["null"]]"#, "union as a branch"),
        (r#"{"type":"fixed","name":"F","size":-1}"#, "number of bytes"),
        (r#"{"type":"enum","name":"E","symbols":["A","A"]}"#, "A twice"),
        (r#"{"type":"enum","name":"E","symbols":["A"],"default":"B"}"#, "not one of its symbols"),
        (&record("1R", ""), "not a valid name"),
        (&record("int", ""), "primitive"),
        (&record("a..R", ""), "not a valid namespace"),
        (&record(&format!("{}.R", "a".repeat(1_024)), ""), "more than 1024 bytes"),
        (&record("R", &format!("{int},{int}")), "field f twice"),
        (&record("R", &field("f", &record("R", ""))), "defined twice"),
        (&"[".repeat(500_000), "not JSON"),
    ] {
        assert_refused(parse_with(Kind::Avro, text, &[]), reason);
    }
}

#[test]
fn a_schema_may_be_64_levels_deep() {
    let nested =
        |depth| format!("{}\"int\"{}", r#"{"type":"array","items":"#.repeat(depth), "}".repeat(depth));
    assert_eq!(avro(&nested(64)).normalized(), nested(64));
    assert_refused(parse_with(Kind::Avro, &nested(65), &[]), "more than 64 levels");
    assert_refused(parse_with(Kind::Avro, &nested(40_000), &[]), "more than 64 levels");
}

#[test]
fn compatibility_follows_the_rules_of_resolution() {
    let with = |schema: &str| record("R", &field("f", schema));
    let symbols = |rest: &str| format!(r#"{{"type":"enum","name":"E","symbols":{rest}}}"#);
    let fixed = |size| format!(r#"{{"type":"fixed","name":"F","size":{size}}}"#);
    let (empty, int) = (record("R", ""), with(r#""int""#));
    for (reader, writer, reason) in [
        (r#""double""#, r#""long""#, ""),
        (r#""string""#, r#""bytes""#, ""),
        (r#""int""#, r#""long""#, "at /: the reader's int cannot read the writer's long"),
        (r#"["null","long"]"#, r#""int""#, ""),
        (r#""long""#, r#"["int","long"]"#, ""),
        (
            r#"["null","long"]"#,
            r#"["int","string"]"#,
            "no branch of the reader's union can read the writer's string",
        ),
        (&empty, &int, ""),
        (&int, &empty, "field f has no default"),
        (&with(r#"["null","int"]"#), &empty, "field f has no default"),
        (&with(r#"["null","int"],"default":null"#), &empty, ""),
        (&record("R", &field("g", r#""int","aliases":["f"]"#)), &int, ""),
        (
            &with(r#"{"type":"map","values":"int"}"#),
            &with(r#"{"type":"map","values":"long"}"#),
            "at /f/values:",
        ),
        (&record("other.R", ""), &empty, ""),
        (&record("S", ""), &empty, "an alias"),
        (r#"{"type":"record","name":"S","aliases":["R"],"fields":[]}"#, &empty, ""),
        (&symbols(r#"["B","A"]"#), &symbols(r#"["A"]"#), ""),
        (&symbols(r#"["A"]"#), &symbols(r#"["A","B"]"#), "lacks the symbol B"),
        (&symbols(r#"["A"],"default":"A""#), &symbols(r#"["A","B"]"#), ""),
        (&fixed(1), &fixed(2), "1 bytes for the reader, and 2"),
        (&format!("[{},{}]", record("a.R", &field("g", r#""int""#)), record("b.R", "")), &int, ""),
        (ORDER, ORDER, ""),
    ] {
        assert_verdict(&avro(reader), &avro(writer), reason);
    }
}

#[test]
fn two_references_of_one_name_are_compared_by_their_contents() {
    let outer = record("Outer", &field("inner", r#""a.Inner""#));
    let [int, long] = [r#""int""#, r#""long""#].map(|schema| {
        parse_with(Kind::Avro, &outer, &[("a.Inner", &record("a.Inner", &field("n", schema)))]).unwrap()
    });
    assert_eq!((int.text(), long.text()), (outer.as_str(), outer.as_str()));
    assert_verdict(&long, &int, "");
    assert_verdict(&int, &long, "at /inner/n: the reader's int cannot read the writer's long");
    assert_refused(parse_with(Kind::Avro, &outer, &[("a.Inner", "{")]), "in the reference \"a.Inner\"");
}

/// Each record has two fields of the one before it, so there are 2^5000 paths to the first.
#[test]
fn a_long_chain_of_types_needs_no_stack_and_each_type_is_compared_once() {
    let chain = |first: &str| {
        let link = |number: usize| {
            let earlier = format!("\"R{}\"", number - 1);
            record(&format!("R{number}"), &format!("{},{}", field("a", &earlier), field("b", &earlier)))
        };
        let links: Vec<String> = (1..=5_000).map(link).collect();
        let types = format!("[{},{}]", record("R0", &field("n", first)), links.join(","));
        parse_with(Kind::Avro, r#""R5000""#, &[("types", &types)]).unwrap()
    };
    let (null, int) = (chain(r#""null""#), chain(r#""int""#));
    assert_verdict(&int, &int, "");
    assert_verdict(&int, &null, "/a/…: the reader's int cannot read the writer's null");
    assert_refused(null.decode(&[]), "more than 64 levels");
}

#[test]
fn a_comparison_of_too_many_pairs_is_refused() {
    let branches: Vec<String> = (0..3_000).map(|number| record(&format!("n{number}.R"), "")).collect();
    let union = avro(&format!("[{}]", branches.join(",")));
    assert_verdict(&union, &union, "too complex");
}

#[test]
fn a_record_becomes_one_line_with_exact_numbers() {
    let line = r#"{"id":9007199254740993,"note":"a\n","price":-12.34,"state":"PAID","tags":{"k":[true]},"#;
    assert_eq!(
        avro(ORDER).decode(AN_ORDER).unwrap(),
        line.to_owned() + r#""hash":"aGk=","weight":0.1,"next":null}"#
    );
    let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":3}"#;
    for (schema, payload, line) in [
        (decimal, &b"\x02\x05"[..], "0.005"),
        (decimal, b"\x02\x80", "-0.128"),
        (decimal, b"\x06\x01\0\0", "65.536"),
        (r#""double""#, &f64::NAN.to_le_bytes(), r#""NaN""#),
        (r#""bytes""#, b"hi", r#""aGk=""#),
    ] {
        assert_eq!(avro(schema).decode(payload).unwrap(), line);
    }
}

#[test]
fn invalid_records_are_refused_with_their_reason() {
    let huge = b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01";
    let empty_records = format!(r#"{{"type":"array","items":{}}}"#, record("R", ""));
    for (schema, payload, reason) in [
        (r#""string""#, &huge[..], "ends inside a value"),
        (r#""string""#, b"\x01", "negative"),
        (r#""string""#, b"\x02\xff", "not UTF-8"),
        (r#""int""#, huge, "too large"),
        (r#""long""#, &[0xff; 11], "more than 10 bytes"),
        (r#""long""#, b"\0\0", "1 bytes after"),
        (r#"["null"]"#, b"\x02", "index 1 for a union of 1"),
        (r#"{"type":"array","items":"null"}"#, huge, "as JSON, the record has more than"),
        (&empty_records, huge, "as JSON, the record has more than"),
        (&record("R", &field("f", r#""R""#)), b"", "more than 64 levels"),
        (&record("R", &field("f", r#"["null","R"]"#)), &[2; 100_000], "more than 64 levels"),
    ] {
        assert_refused(avro(schema).decode(payload), reason);
    }
}

#[test]
fn fuzz_avro_schemas() {
    let original = avro(ORDER);
    Target::new("avro-schema").seeds([ORDER]).allowing(4 << 20, 1_024).rounds(5_000).run(|input| {
        let schema = crate::parse_stable(Kind::Avro, input)?;
        let _ = (schema.cannot_read(&original), original.cannot_read(&schema), schema.decode(AN_ORDER));
        Ok(())
    });
}

#[test]
fn fuzz_avro_records() {
    let schema = avro(ORDER);
    Target::new("avro-record").seeds([AN_ORDER]).run(|input| crate::decode_to_json(&schema, input));
}
