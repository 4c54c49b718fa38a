//! A message of AMQP as a record, and any record as a message.
//!
//! Invariant: a consumer gets the properties and headers that were published, with their types. Tested by
//! `headers_keep_their_types_and_others_can_read_them`.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use ringlog_client::{ConsumedRecord, Header};
use serde_json::json;

use crate::amqp::codec::{Properties, Table, Value};
use crate::routing::headers::{EXCHANGE, PREFIX, TYPED};
use crate::routing::publishing::Message;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Content {
    pub exchange: String,
    pub key: String,
    pub properties: Properties,
    pub body: Bytes,
}

impl Content {
    /// Each header of the application keeps its name, and is text. One more header has the exact values of
    /// the headers that were not text.
    pub fn into_message(self) -> Message {
        let Content { exchange, key, properties, body } = self;
        let mut message = Message { key: Some(key.into()), headers: Vec::new(), body };
        let is_empty = properties.headers.as_ref().is_some_and(|table| table.0.is_empty());
        let mut typed = Table::default();
        for (name, value) in properties.headers.into_iter().flat_map(|table| table.0) {
            let is_reserved = name.starts_with(PREFIX);
            let text = as_text(&value);
            if is_reserved || value.as_str().is_none() {
                typed.0.push((name.clone(), value));
            }
            message.headers.extend((!is_reserved).then_some(Header { name, value: text }));
        }
        if is_empty || !typed.0.is_empty() {
            let mut bytes = BytesMut::new();
            typed.encode(&mut bytes);
            message.add(TYPED, bytes);
        }
        if !exchange.is_empty() {
            message.add(EXCHANGE, exchange);
        }
        properties.values.into_iter().for_each(|(name, value)| message.add(name, value));
        message
    }

    /// Makes a message of a record. If the key of the record is not a valid routing key, the name of the
    /// queue replaces it.
    pub fn of(record: ConsumedRecord, queue: &str) -> Content {
        let short =
            |bytes: &Bytes| str::from_utf8(bytes).ok().filter(|text| text.len() < 256).map(str::to_owned);
        let exchange = record.header(EXCHANGE).and_then(short).unwrap_or_default();
        let typed = record.header(TYPED).and_then(|bytes| Table::decode(bytes.clone()).ok());
        let is_typed =
            BTreeSet::from_iter(typed.iter().flat_map(|table| &table.0).map(|(name, _)| name.as_str()));
        let mut values = Vec::new();
        let mut plain = Vec::new();
        for Header { name, value } in record.headers {
            if name.starts_with(PREFIX) {
                values.extend(Properties::named(&name).zip(value));
            } else if !is_typed.contains(name.as_str()) {
                plain.push((name, value.map_or(Value::Void, as_value)));
            }
        }
        let headers = match typed {
            None if plain.is_empty() => None,
            typed => Some(Table(plain.into_iter().chain(typed.unwrap_or_default().0).collect())),
        };
        let key = record.key.as_ref().and_then(short).unwrap_or_else(|| queue.to_owned());
        Content {
            exchange,
            key,
            properties: Properties { values, headers },
            body: record.value.unwrap_or_default(),
        }
    }

    pub fn headers(&mut self) -> &mut Table {
        self.properties.headers.get_or_insert_default()
    }
}

/// Many libraries fail on a string that is not UTF-8.
fn as_value(bytes: Bytes) -> Value {
    if str::from_utf8(&bytes).is_ok() { Value::Text(bytes) } else { Value::Binary(bytes) }
}

/// The text of a header. Strings stay as they are, and other values become JSON.
pub fn as_text(value: &Value) -> Option<Bytes> {
    match value {
        Value::Void => None,
        Value::Text(bytes) | Value::Binary(bytes) => Some(bytes.clone()),
        other => Some(as_json(other).to_string().into()),
    }
}

fn as_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Bool(is_true) => json!(is_true),
        Value::Integer(_, number) => json!(number),
        Value::Float(bits) => json!(f32::from_bits(*bits)),
        Value::Double(bits) => json!(f64::from_bits(*bits)),
        Value::Decimal(scale, digits) => json!(f64::from(*digits) / 10_f64.powi((*scale).into())),
        Value::Timestamp(seconds) => json!(seconds),
        Value::Text(bytes) | Value::Binary(bytes) => json!(String::from_utf8_lossy(bytes)),
        Value::Array(values) => values.iter().map(as_json).collect(),
        Value::Table(table) => table.0.iter().map(|(name, value)| (name.clone(), as_json(value))).collect(),
        Value::Void => json!(null),
    }
}

#[cfg(test)]
mod tests {
    use crate::routing::headers::PRIORITY;

    use super::*;

    fn record(Message { key, headers, body }: Message) -> ConsumedRecord {
        ConsumedRecord {
            topic: "q".into(),
            partition: 0,
            offset: 0,
            timestamp_ms: 0,
            key,
            value: Some(body),
            headers,
        }
    }

    #[test]
    fn headers_keep_their_types_and_others_can_read_them() {
        let list = Value::Array(vec![Value::Void, Value::Integer(b'b', 1)]);
        let table = Table::of([
            ("a", Value::text("x")),
            ("list", list),
            ("none", Value::Void),
            (PRIORITY, Value::text("9")),
        ]);
        for headers in [None, Some(Table::default()), Some(table)] {
            let properties = Properties { values: vec![(PRIORITY, "1".into())], headers };
            let content = Content { exchange: "e".into(), key: String::new(), properties, body: "b".into() };
            let record = record(content.clone().into_message());
            assert_eq!(record.header(PRIORITY).unwrap(), "1", "a header cannot pose as a property");
            assert!(record.headers.len() < 4 || record.header("list").unwrap() == "[null,1]");
            assert_eq!(Content::of(record, "q"), content);
        }
    }

    #[test]
    fn a_record_of_another_protocol_is_a_message() {
        let mut message = Message { key: Some(vec![255].into()), ..Message::default() };
        message.add("id", vec![255]);
        message.add(TYPED, "no table");
        let content = Content::of(record(message), "q");
        assert_eq!(
            (&*content.key, content.properties.headers),
            ("q", Some(Table::of([("id", Value::Binary(vec![255].into()))])))
        );
    }
}
