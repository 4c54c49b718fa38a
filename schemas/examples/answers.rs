//! Answers questions about schemas, for the comparisons in `scripts/interop/schemas/`.
//!
//! Each line of the input is a question in JSON, and each line of the output is its answer.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlog_schemas::{Schema, Source};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct Question {
    kind: String,
    writer: String,
    reader: Option<String>,
    /// The name and the text of each referenced schema.
    #[serde(default)]
    references: Vec<(String, String)>,
    /// Records of the writer, in base64.
    #[serde(default)]
    records: Vec<String>,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for line in std::io::stdin().lines() {
        let question = serde_json::from_str(&line?)?;
        println!("{}", answer(&question).unwrap_or_else(|error| json!({ "error": error.to_string() })));
    }
    Ok(())
}

fn answer(question: &Question) -> Result<Value, Box<dyn std::error::Error>> {
    let references: Vec<Source> =
        question.references.iter().map(|(name, text)| Source { name, text }).collect();
    let parse = |text: &str| Schema::parse(question.kind.parse()?, text, &references);
    let writer = parse(&question.writer)?;
    let reader = question.reader.as_deref().map(parse).transpose()?;
    let mut records = Vec::new();
    for record in &question.records {
        records.push(writer.decode(&BASE64_STANDARD.decode(record)?)?);
    }
    Ok(json!({
        "text": writer.text(),
        "normalized": writer.normalized(),
        "serialized": writer.serialized(),
        "reasons": reader.map(|reader| reader.cannot_read(&writer)),
        "records": records,
    }))
}
