//! Tests of the formats through `Schema`. They run on threads with a stack of 2 MiB, as the registry does.

mod avro;
mod json_schema;
mod meta_schemas;
mod protobuf;
#[cfg(feature = "compare-jsonschema")]
mod random_json;
#[cfg(feature = "compare-jsonschema")]
mod random_meta_schemas;

use ringlog_schemas::{Kind, Schema, Source};

fn parse_with(kind: Kind, text: &str, references: &[(&str, &str)]) -> Result<Schema, String> {
    let sources: Vec<Source> = references.iter().map(|&(name, text)| Source { name, text }).collect();
    let parsed = Schema::parse(kind, text, &sources).map_err(|error| error.to_string());
    assert!(!parsed.as_ref().is_err_and(|error| error.contains("has panicked")), "{text:.500}");
    parsed
}

#[track_caller]
fn parse(kind: Kind, text: &str) -> Schema {
    parse_with(kind, text, &[]).unwrap_or_else(|error| panic!("{error}: {text:.500}"))
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, impl ToString>, reason: &str) {
    match result.map_err(|error| error.to_string()) {
        Ok(value) => panic!("expected {reason:?}, but got {:.500}", format!("{value:?}")),
        Err(error) => assert!(error.contains(reason), "expected {reason:?}, but got {error:?}"),
    }
}

/// `reason` is a part of the reasons, or empty if the schemas must be compatible.
#[track_caller]
fn assert_verdict(reader: &Schema, writer: &Schema, reason: &str) {
    let reasons = reader.cannot_read(writer).join("\n");
    assert!(
        reasons.contains(reason) && reasons.is_empty() == reason.is_empty(),
        "expected {reason:?}, but got {reasons:?}\nreader: {:.500}\nwriter: {:.500}",
        reader.text(),
        writer.text()
    );
}

/// Parses a schema, and checks what must hold for each: its forms are valid, and stay as they are.
fn parse_stable(kind: Kind, input: &[u8]) -> Result<Schema, String> {
    let schema = parse_with(kind, &String::from_utf8_lossy(input), &[])?;
    let (stored, normalized) = (parse(kind, schema.text()), parse(kind, &schema.normalized()));
    assert_eq!(stored.text(), schema.text());
    assert_eq!(normalized.normalized(), schema.normalized());
    assert_verdict(&stored, &schema, "");
    assert_verdict(&schema, &normalized, "");
    Ok(schema)
}

fn decode_to_json(schema: &Schema, payload: &[u8]) -> Result<(), String> {
    let line = schema.decode(payload).map_err(|error| error.to_string())?;
    assert!(serde_json::from_str::<serde::de::IgnoredAny>(&line).is_ok() && !line.contains('\n'), "{line}");
    Ok(())
}

#[test]
fn kinds_have_the_names_of_the_rest_api() {
    for (kind, name) in [(Kind::Avro, "AVRO"), (Kind::Protobuf, "PROTOBUF"), (Kind::Json, "JSON")] {
        assert_eq!((name.parse(), kind.to_string().as_str()), (Ok(kind), name));
    }
    assert_refused("XML".parse::<Kind>(), "not AVRO, PROTOBUF or JSON");
}

#[test]
fn a_schema_can_be_used_on_another_thread() {
    let schema = std::sync::Arc::new(parse(Kind::Avro, r#""int""#));
    assert_eq!(std::thread::spawn(move || schema.decode(&[3])).join().unwrap().unwrap(), "-2");
}

#[test]
fn schemas_and_references_have_limits_of_size() {
    let padded = |bytes: usize| format!("\"int\"{}", " ".repeat(bytes - 5));
    let largest = padded(1 << 20);
    assert_eq!(parse(Kind::Avro, &largest).text(), r#""int""#);
    assert_refused(parse_with(Kind::Avro, &padded((1 << 20) + 1), &[]), "at most 1048576 bytes");
    assert_refused(parse_with(Kind::Avro, &largest, &[("a", largest.as_str()); 8]), "at most 8388608 bytes");
    assert_refused(parse_with(Kind::Avro, r#""int""#, &[("a", r#""int""#); 1_001]), "at most 1000 others");
}
