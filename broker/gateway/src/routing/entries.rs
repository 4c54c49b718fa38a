//! Exchanges, queues and bindings as the metadata has them. `docs/on_disk.md` describes their JSON.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_engine::ops::entries;
use ringlog_broker_engine::ops::gateways::Run;
use ringlog_broker_engine::shard::entries::{Entry, Keys};
use serde::{Deserialize, Serialize};

use super::names::{Vhost, topic_of};

/// The key of an exchange is this prefix and the exchange's full name.
pub(super) const EXCHANGE: &str = "exchange.";
/// The key of a queue is this prefix and the queue's full name.
pub(super) const QUEUE: &str = "queue.";
/// The key of a binding is this prefix and the binding's JSON. So equal bindings share one entry.
pub(super) const BINDING: &str = "binding.";

/// Any entry of the gateways.
pub(super) enum Declared {
    Exchange(Exchange),
    Queue(Rc<Queue>),
    Binding(Rc<Binding>),
    /// A later release can add further kinds. This release ignores them.
    Other,
}

impl Entry for Declared {
    const KEYS: Keys = entries::KEYS;

    fn parse(key: &str, text: &str) -> serde_json::Result<Declared> {
        Ok(if key.starts_with(EXCHANGE) {
            Declared::Exchange(serde_json::from_str(text)?)
        } else if let Some(name) = key.strip_prefix(QUEUE) {
            Declared::Queue(Rc::new(Queue {
                name: name.to_owned(),
                topic: topic_of(name),
                ..serde_json::from_str(text)?
            }))
        } else if let Some(json) = key.strip_prefix(BINDING) {
            Declared::Binding(Rc::new(serde_json::from_str(json)?))
        } else {
            Declared::Other
        })
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(super) fn json(entry: &impl Serialize) -> String {
    serde_json::to_string(entry).expect("it is plain data")
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    #[default]
    Direct,
    Fanout,
    Topic,
    Headers,
}

impl Kind {
    pub const ALL: [Kind; 4] = [Kind::Direct, Kind::Fanout, Kind::Topic, Kind::Headers];

    pub fn name(self) -> &'static str {
        ["direct", "fanout", "topic", "headers"][self as usize]
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exchange {
    pub kind: Kind,
    #[serde(skip_serializing_if = "is_default")]
    pub durable: bool,
    /// The exchange is deleted with its last binding.
    #[serde(skip_serializing_if = "is_default")]
    pub auto_delete: bool,
    /// Only other exchanges publish to this one.
    #[serde(skip_serializing_if = "is_default")]
    pub internal: bool,
    /// The full name of the exchange for the messages that match no binding.
    #[serde(skip_serializing_if = "is_default")]
    pub alternate: Option<String>,
}

impl Exchange {
    /// The exchange that each virtual host has under this name.
    pub(super) fn predeclared(name: &str) -> Option<Exchange> {
        let kind = match name.strip_prefix("amq.")? {
            "match" => Kind::Headers,
            name => Kind::ALL.into_iter().find(|kind| kind.name() == name)?,
        };
        Some(Exchange { kind, durable: true, ..Exchange::default() })
    }

    /// The arguments that must be equal when the exchange is declared again, with RabbitMQ's names.
    pub(super) fn arguments(&self) -> Vec<(&'static str, String)> {
        vec![
            ("type", self.kind.name().to_owned()),
            ("durable", self.durable.to_string()),
            ("auto_delete", self.auto_delete.to_string()),
            ("internal", self.internal.to_string()),
            ("alternate-exchange", text(&self.alternate)),
        ]
    }
}

fn text(value: &Option<impl ToString>) -> String {
    value.as_ref().map_or("none".to_owned(), ToString::to_string)
}

/// What a client chooses for a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    #[serde(skip_serializing_if = "is_default")]
    pub durable: bool,
    /// The queue is deleted when its last consumer leaves.
    #[serde(skip_serializing_if = "is_default")]
    pub auto_delete: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub ttl_ms: Option<u64>,
    /// The queue is deleted after this time without use.
    #[serde(skip_serializing_if = "is_default")]
    pub expires_ms: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub max_length: Option<u64>,
    /// At `max_length`, the queue refuses new messages. Otherwise it drops its oldest ones.
    #[serde(skip_serializing_if = "is_default")]
    pub refuses: bool,
    /// The name of the exchange in the queue's virtual host.
    #[serde(skip_serializing_if = "is_default")]
    pub dead_letter_exchange: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub dead_letter_key: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub max_priority: u8,
    #[serde(skip_serializing_if = "is_default")]
    pub single_active: bool,
    /// A message is dead when it returns to the queue more often than this.
    #[serde(skip_serializing_if = "is_default")]
    pub delivery_limit: Option<u32>,
}

impl Options {
    /// The arguments that must be equal when the queue is declared again, with RabbitMQ's names.
    pub fn arguments(&self) -> Vec<(&'static str, String)> {
        vec![
            ("durable", self.durable.to_string()),
            ("auto_delete", self.auto_delete.to_string()),
            ("x-message-ttl", text(&self.ttl_ms)),
            ("x-expires", text(&self.expires_ms)),
            ("x-max-length", text(&self.max_length)),
            ("x-overflow", if self.refuses { "reject-publish" } else { "drop-head" }.to_owned()),
            ("x-dead-letter-exchange", text(&self.dead_letter_exchange)),
            ("x-dead-letter-routing-key", text(&self.dead_letter_key)),
            ("x-max-priority", self.max_priority.to_string()),
            ("x-single-active-consumer", self.single_active.to_string()),
            ("x-delivery-limit", text(&self.delivery_limit)),
        ]
    }
}

/// The connection of an exclusive queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    #[serde(flatten)]
    pub run: Run,
    pub connection: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Queue {
    /// The full name of the queue, from the key of its entry.
    #[serde(skip)]
    pub name: String,
    /// The name of the queue's topic and group, from `name`.
    #[serde(skip)]
    pub topic: String,
    pub topic_id: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub vhost: Vhost,
    #[serde(skip_serializing_if = "is_default")]
    pub owner: Option<Owner>,
    /// The broker chose the name, so the owner needs no ACL for the queue.
    #[serde(skip_serializing_if = "is_default")]
    pub named_by_broker: bool,
    /// The queue is an auto-delete queue, and has had a consumer.
    #[serde(skip_serializing_if = "is_default")]
    pub used: bool,
    #[serde(flatten)]
    pub options: Options,
}

impl Queue {
    /// The name of the queue in its virtual host.
    pub fn local_name(&self) -> &str {
        self.vhost.local(&self.name)
    }
}

/// Where a binding leads, with the full name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Destination {
    Queue(String),
    Exchange(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// The full name of the source exchange.
    pub from: String,
    #[serde(flatten)]
    pub to: Destination,
    pub key: String,
    /// The arguments as text. An argument without a value matches any header with its name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub arguments: BTreeMap<String, Option<String>>,
}

impl Binding {
    pub(super) fn entry_key(&self) -> String {
        format!("{BINDING}{}", json(self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_the_documented_json() {
        let page = include_str!("../../../../docs/on_disk.md");
        let owner = Some(Owner { run: Run { node: 1, start: 2 }, connection: u64::MAX });
        let queue = Queue {
            topic_id: 7,
            owner,
            options: Options { ttl_ms: Some(5), ..Options::default() },
            ..Queue::default()
        };
        let exchange = Exchange { kind: Kind::Topic, durable: true, ..Exchange::default() };
        let binding = Binding {
            from: "e".into(),
            to: Destination::Queue("q".into()),
            key: "a.#".into(),
            arguments: [].into(),
        };
        for text in [json(&queue), json(&exchange), json(&binding)] {
            assert!(page.contains(&text), "{text}");
        }
        assert_eq!(serde_json::from_str::<Queue>(&json(&queue)).unwrap(), queue);
        assert_eq!(serde_json::from_str::<Binding>(&json(&binding)).unwrap(), binding);
    }
}
