//! Which records a reader wants.

use std::str::FromStr;

use memchr::memmem;
use ringlog_client::ConsumedRecord;
use serde_json::Value;

/// A condition for a record.
#[derive(Debug, PartialEq)]
pub enum Filter {
    /// The key, the value or the value of a header contains this text.
    Text(String),
    /// The key is this text.
    Key(String),
    /// A header has this name and this value.
    Header(String, String),
    /// The value is JSON, and has this text, number or other value at this path.
    Field(Vec<String>, String),
}

impl FromStr for Filter {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Filter, &'static str> {
        let quoted = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let (None, Some((name, value))) = (quoted, text.split_once('=')) else {
            return Ok(Filter::Text(quoted.unwrap_or(text).to_owned()));
        };
        let (name, value) = (name.trim(), value.trim());
        if let Some(name) = name.strip_prefix("header.") {
            return Ok(Filter::Header(name.to_owned(), value.to_owned()));
        }
        if name == "key" {
            return Ok(Filter::Key(value.to_owned()));
        }
        // The dot in front lets a field be called `key`.
        let path = name.strip_prefix("$.").or(name.strip_prefix('.')).unwrap_or(name);
        let path = Vec::from_iter(path.split('.').map(str::to_owned));
        if path.iter().any(String::is_empty) || name.ends_with(['!', '<', '>', '~']) || value.starts_with('=')
        {
            return Err(
                "expected TEXT, key=TEXT, header.NAME=TEXT or PATH=VALUE; put a text with `=` in double quotes",
            );
        }
        Ok(Filter::Field(path, value.to_owned()))
    }
}

impl Filter {
    pub fn matches(&self, record: &ConsumedRecord) -> bool {
        match self {
            Filter::Text(text) => {
                let headers = record.headers.iter().map(|header| &header.value);
                let mut parts = [&record.key, &record.value].into_iter().chain(headers).flatten();
                parts.any(|bytes| memmem::find(bytes, text.as_bytes()).is_some())
            }
            Filter::Key(key) => record.key.as_ref().is_some_and(|own| own == key),
            Filter::Header(name, value) => {
                let mut named = record.headers.iter().filter(|header| header.name == *name);
                named.any(|header| header.value.as_ref().is_some_and(|own| own == value))
            }
            Filter::Field(path, wanted) => {
                has_field(record.value.as_deref().unwrap_or_default(), path, wanted)
            }
        }
    }
}

fn has_field(value: &[u8], path: &[String], wanted: &str) -> bool {
    let Ok(document) = serde_json::from_slice::<Value>(value) else { return false };
    let found = path.iter().try_fold(&document, |value, step| match value {
        Value::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => value.get(step),
    });
    found.is_some_and(|found| found == wanted || wanted.parse::<Value>().is_ok_and(|wanted| *found == wanted))
}

#[cfg(test)]
mod tests {
    use ringlog_client::Header;

    use super::*;

    fn record() -> ConsumedRecord {
        ConsumedRecord {
            topic: "orders".into(),
            partition: 0,
            offset: 0,
            timestamp_ms: 0,
            key: Some("c-17".into()),
            value: Some(r#"{"key":"k","id":9007199254740993,"url":"a=b","items":[{"paid":true}]}"#.into()),
            headers: vec![Header { name: "trace.id".into(), value: Some("xyz".into()) }],
        }
    }

    #[test]
    fn a_filter_names_a_text_a_key_a_header_or_a_field() {
        let matches = |text: &str| text.parse::<Filter>().unwrap().matches(&record());
        for text in [
            "c-1",
            "xy",
            "\"a=b\"",
            "key=c-17",
            ".key=k",
            "header.trace.id=xyz",
            "id = 9007199254740993",
            "url=a=b",
            "$.items.0.paid=true",
            "url=\"a=b\"",
        ] {
            assert!(matches(text), "{text}");
        }
        for text in [
            "C-1",
            "key=c-1",
            "key=k",
            "header.trace=xyz",
            "id=9007199254740992",
            "items.1.paid=true",
            "other=null",
        ] {
            assert!(!matches(text), "{text}");
        }
        for text in ["=x", "a..b=x", "id!=1", "id>=1", "id==1"] {
            assert!(text.parse::<Filter>().is_err(), "{text}");
        }
    }

    #[test]
    fn fuzz_filter() {
        let seeds = ["items.0.paid=true", "header.a=b", "\"a=b\""].map(|seed| seed.as_bytes().to_vec());
        ringlog_fuzz::Target::new("filter").seeds(seeds).run(|bytes| {
            String::from_utf8_lossy(bytes).parse::<Filter>()?.matches(&record());
            Ok(())
        });
    }
}
