//! Produces as version 3 of Confluent's REST Proxy does, for programs that were written for it.
//!
//! A body is one JSON object or several after each other, and the reply has a report for each. Its clients
//! read the result in the `error_code` of a report, so the status is 200 also if a record has failed.

use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use jiff::Timestamp;
use ringlog_broker_base::limits::MAX_HTTP_RECORDS;
use ringlog_client::Record;
use ringlog_reactor::wall_clock_ms;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Deserializer, Value, json};

use crate::call::{Answer, Call};
use crate::describe::problem::Problem;
use crate::produce::deliver;
use crate::reply::reply;

/// The beginning of the REST Proxy's path, which is not below `/api/v1`.
pub const PREFIX: &str = "/v3/clusters/";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Given {
    partition_id: Option<u32>,
    headers: Option<Vec<GivenHeader>>,
    key: Option<GivenData>,
    value: Option<GivenData>,
    timestamp: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GivenHeader {
    name: String,
    /// In base64.
    value: Option<String>,
}

/// A key or a value. Its other fields are about schemas, and mean nothing to these formats.
#[derive(Deserialize)]
struct GivenData {
    #[serde(rename = "type")]
    format: Option<Format>,
    data: Option<IgnoredAny>,
}

#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "UPPERCASE")]
enum Format {
    Binary,
    Json,
    String,
}

/// A record, and what its report says about it.
struct Parsed {
    record: Record,
    time: Timestamp,
    /// The formats of the key and the value.
    formats: [Option<Format>; 2],
}

pub async fn append(call: Call, body: Body) -> Answer {
    Ok(match reports(call, body).await {
        Ok(reports) => ([(header::CONTENT_TYPE, "application/json")], reports).into_response(),
        Err(problem) => reply(problem.status, &failure(&problem)),
    })
}

async fn reports(mut call: Call, body: Body) -> Result<String, Problem> {
    let all = parse_all(
        &crate::describe::json::without_mark(call.receive(body).await?).map_err(Problem::invalid)?,
    )?;
    let records = Vec::from_iter(all.iter().flatten().map(|parsed| parsed.record.clone()));
    let mut results = deliver(&call.inner().await?.producer, call.part("topic"), &records).await.into_iter();
    let report = |parsed: Result<Parsed, Problem>| {
        let Parsed { record, time, formats } = parsed?;
        let acked = results.next().expect("each record has a result")?;
        let mut report = json!({
            "error_code": 200,
            "cluster_id": call.part("cluster"),
            "topic_name": call.part("topic"),
            "partition_id": acked.partition,
            "offset": acked.offset,
            "timestamp": time.to_string(),
        });
        for (name, format, bytes) in
            [("key", formats[0], record.key_bytes()), ("value", formats[1], record.value_bytes())]
        {
            if let Some(format) = format {
                report[name] = json!({ "type": format, "size": bytes.map_or(0, Bytes::len) });
            }
        }
        Ok(report)
    };
    let line = |report: Result<Value, Problem>| {
        format!("{}\r\n", report.unwrap_or_else(|problem| failure(&problem)))
    };
    Ok(all.into_iter().map(report).map(line).collect())
}

fn failure(problem: &Problem) -> Value {
    // The usual reason has a number that does not count the records that are invalid.
    let message = if problem.code == "not_sent" {
        "not sent, because an earlier record has failed"
    } else {
        &problem.reason
    };
    json!({ "error_code": problem.status.as_u16(), "message": message })
}

/// Text that is no JSON is the last item, because the start of the next object is not known then.
fn parse_all(body: &[u8]) -> Result<Vec<Result<Parsed, Problem>>, Problem> {
    let (mut all, mut objects, mut start) =
        (Vec::new(), Deserializer::from_slice(body).into_iter::<IgnoredAny>(), 0);
    while let Some(object) = objects.next() {
        if all.len() == MAX_HTTP_RECORDS {
            return Err(Problem::too_large(format!(
                "a request has at most {MAX_HTTP_RECORDS} records; send several"
            )));
        }
        if let Err(error) = object {
            all.push(Err(Problem::invalid(error)));
            break;
        }
        all.push(parse(&compact(&body[start..objects.byte_offset()])).map_err(Problem::invalid));
        start = objects.byte_offset();
    }
    match all.is_empty() {
        true => Err(Problem::invalid(format!("the body has no record; {EXAMPLE}"))),
        false => Ok(all),
    }
}

const EXAMPLE: &str = r#"expected an object such as {"value":{"type":"STRING","data":"x"}}"#;

/// Parses one compact object.
fn parse(object: &[u8]) -> Result<Parsed, String> {
    // The library would take an array as the fields in their order.
    if !object.starts_with(b"{") {
        return Err(EXAMPLE.to_owned());
    }
    str::from_utf8(object).map_err(|_| "the object is not UTF-8")?;
    let given: Given = serde_json::from_slice(object).map_err(|error| error.to_string())?;
    let time = match &given.timestamp {
        Some(text) => text
            .parse::<Timestamp>()
            .map_err(|_| "`timestamp`: expected a time such as 2026-01-31T12:00:00Z")?,
        None => Timestamp::from_millisecond(wall_clock_ms()).map_err(|error| error.to_string())?,
    };
    let bytes = |name, given: &Option<GivenData>| {
        given
            .as_ref()
            .map_or(Ok(None), |given| given.bytes(field(object, name).unwrap_or_default()))
            .map_err(|why| format!("`{name}`: {why}"))
    };
    let mut record = bytes("value", &given.value)?
        .map_or_else(Record::default, Record::new)
        .timestamp_ms(time.as_millisecond());
    if let Some(key) = bytes("key", &given.key)? {
        record = record.key(key);
    }
    if let Some(partition) = given.partition_id {
        record = record.partition(partition);
    }
    for GivenHeader { name, value } in given.headers.unwrap_or_default() {
        record = match value {
            Some(text) => record.header(name, from_base64(&text).map_err(|why| format!("`headers`: {why}"))?),
            None => record.null_header(name),
        };
    }
    Ok(Parsed { record, time, formats: [given.key, given.value].map(|given| given?.format) })
}

impl GivenData {
    /// The bytes of the key or the value. `object` is the text that it was parsed from.
    fn bytes(&self, object: &[u8]) -> Result<Option<Vec<u8>>, String> {
        if self.data.is_none() {
            return Ok(None);
        }
        let data = field(object, "data").ok_or(EXAMPLE)?;
        let text = || serde_json::from_slice::<String>(data).map_err(|_| "`data` must be a string");
        Ok(Some(
            match self
                .format
                .ok_or("`type` must be BINARY, JSON or STRING; schemas are not supported here")?
            {
                Format::Binary => from_base64(&text()?)?,
                Format::Json => data.to_vec(),
                Format::String => text()?.into_bytes(),
            },
        ))
    }
}

/// The text of a field of a compact object. The library's `RawValue` would do this, but its feature changes
/// how the whole binary parses a `Value`, and lets input pass the limit on depth.
fn field<'a>(object: &'a [u8], name: &str) -> Option<&'a [u8]> {
    // `rest` begins with the brace or the comma before a field.
    let mut rest = object;
    loop {
        let mut names = Deserializer::from_slice(rest.get(1..)?).into_iter::<String>();
        let is_wanted = names.next()?.ok()? == name;
        let after_colon = rest.get(names.byte_offset() + 2..)?;
        let mut values = Deserializer::from_slice(after_colon).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let value;
        (value, rest) = after_colon.split_at(values.byte_offset());
        if is_wanted {
            return Some(value);
        }
    }
}

fn from_base64(text: &str) -> Result<Vec<u8>, String> {
    STANDARD.decode(text).map_err(|error| format!("expected base64: {error}"))
}

/// Valid JSON without the spaces between its tokens, so that equal keys go to one partition. Parsing and
/// printing it would round its numbers and sort its fields.
fn compact(json: &[u8]) -> Vec<u8> {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let is_kept = |byte: &u8| {
        is_in_string ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_in_string || !byte.is_ascii_whitespace()
    };
    json.iter().copied().filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_loses_only_the_spaces_between_its_tokens() {
        let given = "{ \"z\" : \"a \\\" b\\\\\" ,\n\t\"a\": [ 1.10, 123456789012345678901234567890 ] }";
        assert_eq!(
            compact(given.as_bytes()),
            br#"{"z":"a \" b\\","a":[1.10,123456789012345678901234567890]}"#
        );
    }

    #[test]
    fn a_field_is_found_after_values_of_each_kind() {
        let object = br#"{"a":1,"b":null,"c":{"data":2},"d":"data","d\u0061ta":-1.50}"#;
        assert_eq!((field(object, "data"), field(object, "e")), (Some(&b"-1.50"[..]), None));
    }

    #[test]
    fn deep_json_needs_no_stack() {
        let deep = "[".repeat(1 << 20) + &"]".repeat(1 << 20);
        let all = parse_all(format!(r#"{{"value":{{"type":"JSON","data":{deep},"x":{deep}}}}}"#).as_bytes())
            .unwrap();
        assert_eq!(all[0].as_ref().unwrap().record.value_bytes().unwrap(), &deep);
    }

    #[test]
    fn too_many_records_are_refused_together() {
        assert_eq!(parse_all("{}".repeat(MAX_HTTP_RECORDS).as_bytes()).unwrap().len(), MAX_HTTP_RECORDS);
        assert!(parse_all("{}".repeat(MAX_HTTP_RECORDS + 1).as_bytes()).is_err());
    }
}
