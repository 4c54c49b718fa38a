//! The conditions with which a reader selects records.

use std::str::FromStr;

use memchr::memmem;
use ringlog_client::ConsumedRecord;
use serde::de::IgnoredAny;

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

/// The JSON value at the beginning of a text, as it is written there, and the rest.
fn split_value(text: &str) -> Option<(&str, &str)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let (value, rest) = text.split_at(values.byte_offset());
    Some((value.trim_ascii(), rest.trim_ascii()))
}

/// A field of an object, or an item of an array.
fn child<'a>(parent: &'a str, step: &str) -> Option<&'a str> {
    let (mut rest, mut place) = (parent.strip_prefix(['{', '['])?, 0);
    loop {
        let mut is_wanted = step.parse() == Ok(place);
        if parent.starts_with('{') {
            let (name, after) = split_value(rest)?;
            (is_wanted, rest) =
                (serde_json::from_str::<String>(name).ok()? == step, after.strip_prefix(':')?);
        }
        match split_value(rest)? {
            (value, _) if is_wanted => return Some(value),
            (_, after) => (rest, place) = (after.strip_prefix(',')?, place + 1),
        }
    }
}

/// A value that is no JSON can have `PATH=VALUE` as a text, as the lines of many logs do.
fn has_field(value: &[u8], path: &[String], wanted: &str) -> bool {
    let text = str::from_utf8(value).unwrap_or_default().trim_start_matches('\u{feff}');
    let Some((document, _)) = split_value(text).filter(|(_, rest)| rest.is_empty()) else {
        return memmem::find(value, format!("{}={wanted}", path.join(".")).as_bytes()).is_some();
    };
    let Some(found) = path.iter().try_fold(document, |value, step| child(value, step)) else { return false };
    // Longer numbers can differ although their nearest floats are the same.
    let number = |text: &str| serde_json::from_str::<f64>(text).ok().filter(|_| text.len() <= 15);
    let text = |text: &str| serde_json::from_str::<String>(text).ok();
    found == wanted
        || text(found).is_some_and(|found| found == wanted || Some(found) == text(wanted))
        || number(found).is_some_and(|found| Some(found) == number(wanted))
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
    fn a_field_is_found_as_people_write_it() {
        let has = |value: &str, wanted| has_field(value.as_bytes(), &["n".to_owned()], wanted);
        assert!(
            has("\u{feff}{\"n\": 1.0}", "1") && has("at=5 n=error", "error") && has(r#"{"n":"\u00e9"}"#, "é")
        );
        assert!(
            !has(r#"{"n":12345678901234567890123}"#, "12345678901234567890124")
                && !has(r#"{"a":"n=1"}"#, "1")
        );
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
