//! A message of MQTT as a record, and any record as a message.

use bytes::Bytes;
use ringlog_client::{ConsumedRecord, Header, Record};
use ringlog_reactor::wall_clock_ms;

use crate::mqtt::codec::properties::{
    CONTENT_TYPE, CORRELATION_DATA, MESSAGE_EXPIRY, PAYLOAD_FORMAT, RESPONSE_TOPIC, USER, Value,
};
use crate::mqtt::codec::{Properties, Publish, text_of};
use crate::routing::headers::{self, number};

const PREFIX: &str = "mqtt.";
const QOS: &str = "mqtt.qos";
const RETAIN: &str = "mqtt.retain";
const CLIENT_ID: &str = "mqtt.client-id";
/// The time at which the message expires, in Unix milliseconds.
const EXPIRES_AT: &str = "mqtt.expires-at";
/// The prefix for the name of a user property that could be taken for one of the broker's headers.
const ESCAPE: &str = "mqtt.user.";
const PROPERTIES: [(u8, &str); 4] = [
    (PAYLOAD_FORMAT, "mqtt.payload-format"),
    (CONTENT_TYPE, "mqtt.content-type"),
    (RESPONSE_TOPIC, "mqtt.response-topic"),
    (CORRELATION_DATA, "mqtt.correlation-data"),
];

/// Whether a text is the name of a topic (section 4.7).
pub fn is_topic(text: &str) -> bool {
    !text.is_empty() && !text.contains(['+', '#'])
}

/// The topic of a record, if its key is one.
pub fn topic_of(record: &ConsumedRecord) -> Option<&str> {
    text_of(record.key.as_ref()?).filter(|key| is_topic(key))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub topic: String,
    pub qos: u8,
    pub retain: bool,
    /// The client id of the publisher. Empty if the message came by another protocol.
    pub publisher: String,
    expires_at_ms: Option<i64>,
    /// The properties that subscribers get unchanged.
    properties: Properties,
    pub payload: Bytes,
}

impl Message {
    /// A message that a client publishes now.
    pub fn new(
        Publish { topic, qos, retain, mut properties, payload, .. }: Publish,
        publisher: &str,
    ) -> Message {
        let expires_at_ms =
            properties.take_number(MESSAGE_EXPIRY).map(|seconds| wall_clock_ms() + 1000 * i64::from(seconds));
        Message { topic, qos, retain, publisher: publisher.to_owned(), expires_at_ms, properties, payload }
    }

    /// An estimate of the memory that the message takes.
    pub fn bytes(&self) -> usize {
        let of_property = |(_, value): &(u8, Value)| match value {
            Value::Number(_) => 56,
            Value::Text(text) => 56 + text.len(),
            Value::Binary(bytes) => 56 + bytes.len(),
            Value::Pair(name, text) => 56 + name.len() + text.len(),
        };
        self.topic.len()
            + self.publisher.len()
            + self.payload.len()
            + self.properties.0.iter().map(of_property).sum::<usize>()
    }

    pub fn has_expired(&self) -> bool {
        self.expires_at_ms.is_some_and(|at| at <= wall_clock_ms())
    }

    /// The packet for a subscriber, still without its flags and its id.
    pub fn to_publish(&self) -> Publish {
        let mut properties = self.properties.clone();
        if let Some(at) = self.expires_at_ms {
            let left = u64::try_from(at.saturating_sub(wall_clock_ms())).unwrap_or(0).div_ceil(1000);
            properties.add_number(MESSAGE_EXPIRY, left.try_into().unwrap_or(u32::MAX));
        }
        Publish { topic: self.topic.clone(), properties, payload: self.payload.clone(), ..Publish::default() }
    }

    /// The record, with the topic as its key.
    pub fn to_record(&self) -> Record {
        self.to_record_without_key().key(self.topic.clone())
    }

    /// The record for `Sending::send`, which takes the key from the permit.
    pub fn to_record_without_key(&self) -> Record {
        let mut record = Record::new(self.payload.clone())
            .header(QOS, ["0", "1", "2"][usize::from(self.qos)])
            .header(CLIENT_ID, self.publisher.clone());
        if self.retain {
            record = record.header(RETAIN, "true");
        }
        if let Some(at) = self.expires_at_ms {
            record = record.header(EXPIRES_AT, at.to_string());
        }
        self.properties.0.iter().fold(record, |record, (id, value)| {
            match (PROPERTIES.iter().find(|(known, _)| known == id), value.clone()) {
                (Some((_, name)), Value::Number(number)) => record.header(*name, number.to_string()),
                (Some((_, name)), Value::Text(text)) => record.header(*name, text),
                (Some((_, name)), Value::Binary(bytes)) => record.header(*name, bytes),
                (_, Value::Pair(name, text))
                    if name.starts_with(PREFIX) || name.starts_with(headers::PREFIX) =>
                {
                    record.header(format!("{ESCAPE}{name}"), text)
                }
                (_, Value::Pair(name, text)) => record.header(name, text),
                (None, _) => record,
            }
        })
    }

    /// The message in a record with this topic. The bytes are copied, because a slice would keep its whole
    /// batch. A header that no property can express is left out.
    pub fn of(record: &ConsumedRecord, topic: &str) -> Message {
        let text = |name: &str| text_of(record.header(name)?).map(str::to_owned);
        let known = PROPERTIES.into_iter().filter_map(|(id, name)| {
            let value = match id {
                PAYLOAD_FORMAT => Value::Number(number(record.header(name)).filter(|format| *format < 2)?),
                CONTENT_TYPE => Value::Text(text(name).or_else(|| text(headers::CONTENT_TYPE))?),
                RESPONSE_TOPIC => Value::Text(text(name).filter(|topic| is_topic(topic))?),
                _ => Value::Binary(Bytes::copy_from_slice(
                    record.header(name).filter(|bytes| bytes.len() <= u16::MAX.into())?,
                )),
            };
            Some((id, value))
        });
        let of_users = record.headers.iter().filter_map(|Header { name, value }| {
            let name = name
                .strip_prefix(ESCAPE)
                .or((!name.starts_with(PREFIX) && name != headers::TYPED).then_some(name))?;
            Some((
                USER,
                Value::Pair(text_of(name.as_bytes())?.to_owned(), text_of(value.as_ref()?)?.to_owned()),
            ))
        });
        Message {
            topic: topic.to_owned(),
            qos: number(record.header(QOS)).filter(|qos| *qos < 3).unwrap_or(1),
            retain: record.header(RETAIN).is_some(),
            publisher: text(CLIENT_ID).unwrap_or_default(),
            expires_at_ms: number(record.header(EXPIRES_AT)),
            properties: Properties(known.chain(of_users).collect()),
            payload: Bytes::copy_from_slice(record.value.as_deref().unwrap_or_default()),
        }
    }
}
