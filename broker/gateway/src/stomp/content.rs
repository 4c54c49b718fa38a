//! A SEND as a record, and any record as a MESSAGE. The headers that RabbitMQ passes on as properties of AMQP
//! are stored as those properties, so both protocols see them.

use std::collections::BTreeSet;

use ringlog_client::ConsumedRecord;

use crate::routing::headers::{self as stored, PREFIX};
use crate::routing::publishing::Message;
use crate::stomp::codec::Frame;
use crate::stomp::destination::REPLY_QUEUE;

/// The name of each property as a header of a frame, and as a header of a record.
const PROPERTIES: [(&str, &str); 11] = [
    ("content-type", stored::CONTENT_TYPE),
    ("content-encoding", stored::CONTENT_ENCODING),
    ("persistent", stored::DELIVERY_MODE),
    ("priority", stored::PRIORITY),
    ("correlation-id", stored::CORRELATION_ID),
    ("reply-to", stored::REPLY_TO),
    ("expiration", stored::EXPIRATION),
    ("amqp-message-id", stored::MESSAGE_ID),
    ("timestamp", stored::TIMESTAMP),
    ("type", stored::TYPE),
    ("app-id", stored::APP_ID),
];

/// Headers that describe one frame. They are not stored, and are never taken from a record.
const OF_FRAMES: [&str; 9] = [
    "ack",
    "content-length",
    "destination",
    "message-id",
    "receipt",
    "redelivered",
    "subscription",
    "transaction",
    "user-id",
];

pub fn message_of(frame: Frame, key: Option<&str>) -> Message {
    let mut message =
        Message { key: key.map(|key| key.to_owned().into()), headers: Vec::new(), body: frame.body };
    let mut seen = BTreeSet::new();
    for (name, value) in frame.headers.iter().filter(|(name, _)| seen.insert(name)) {
        match PROPERTIES.iter().find(|(known, _)| known == name).map(|(_, stored)| *stored) {
            Some(stored::DELIVERY_MODE) => {
                message.add(stored::DELIVERY_MODE, if value.eq_ignore_ascii_case("true") { "2" } else { "1" })
            }
            Some(stored) => message.add(stored, value.clone()),
            None if OF_FRAMES.contains(&name.as_str()) || name.starts_with(PREFIX) => {}
            None => message.add(name, value.clone()),
        }
    }
    message
}

/// Adds a record to a MESSAGE. Headers that are not text are left out.
pub fn add_record(frame: &mut Frame, record: ConsumedRecord) {
    frame.body = record.value.unwrap_or_default();
    frame.headers.push(("content-length".to_owned(), frame.body.len().to_string()));
    for header in record.headers {
        let Some(value) = header.value.as_deref().and_then(|value| str::from_utf8(value).ok()) else {
            continue;
        };
        let (name, value) = match PROPERTIES.iter().find(|(_, stored)| *stored == header.name) {
            Some((name, stored::DELIVERY_MODE)) => (*name, (value == "2").to_string()),
            // A client of AMQP names a queue, and one of STOMP needs a destination.
            Some((name, stored::REPLY_TO)) if !value.starts_with('/') => {
                (*name, format!("{REPLY_QUEUE}{value}"))
            }
            Some((name, _)) => (*name, value.to_owned()),
            None if header.name == stored::USER_ID => ("user-id", value.to_owned()),
            None if OF_FRAMES.contains(&header.name.as_str()) || header.name.starts_with(PREFIX) => continue,
            None => (header.name.as_str(), value.to_owned()),
        };
        frame.headers.push((name.to_owned(), value));
    }
}
