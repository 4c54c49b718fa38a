//! A session as it is stored in the sessions topic. `docs/on_disk.md` describes the JSON.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::BytesMut;
use ringlog_broker_engine::ops::gateways::Run;
use ringlog_reactor::wall_clock_ms;
use serde::{Deserialize, Serialize};

use crate::mqtt::codec::properties::WILL_DELAY;
use crate::mqtt::codec::{Packet, Publish, Version};

/// For each topic by its id, an offset in each partition.
pub type Positions = BTreeMap<u64, Vec<i64>>;

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// What one connection has stored about the session of its client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The offset of the first record of this connection. In that record itself, this field is empty.
    #[serde(default)]
    pub epoch: Option<i64>,
    pub user: String,
    /// The node of the connection.
    pub run: Run,
    /// When the connection has ended, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub left_ms: Option<i64>,
    /// How long the session is kept after the connection has ended.
    pub expiry_seconds: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    pub will: Option<Will>,
    /// `None` until the connection has taken the state over from the connection before.
    #[serde(default, skip_serializing_if = "is_default")]
    pub state: Option<State>,
}

impl Entry {
    /// Whether the connection has ended at least `seconds` ago.
    pub fn has_left_for(&self, seconds: u32) -> bool {
        self.left_ms.is_some_and(|left| left + 1000 * i64::from(seconds) <= wall_clock_ms() || seconds == 0)
    }

    pub fn has_expired(&self) -> bool {
        self.has_left_for(self.expiry_seconds)
    }

    /// Removes the will, if its time has come.
    pub fn take_due_will(&mut self) -> Option<Will> {
        let is_due = self
            .will
            .as_ref()
            .is_some_and(|will| self.has_left_for(will.delay_seconds.min(self.expiry_seconds)));
        self.will.take_if(|_| is_due)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Will {
    pub delay_seconds: u32,
    /// A PUBLISH of version 5, in base64.
    packet: String,
}

impl Will {
    pub fn new(mut publish: Publish) -> Will {
        let delay_seconds = publish.properties.take_number(WILL_DELAY).unwrap_or(0);
        let mut packet = BytesMut::new();
        Packet::Publish(Publish { id: 1, ..publish }).write(&mut packet, Version::V5);
        Will { delay_seconds, packet: BASE64_STANDARD.encode(packet) }
    }

    pub fn publish(&self) -> Option<Publish> {
        let packet =
            Packet::take(&mut BASE64_STANDARD.decode(&self.packet).ok()?[..].into(), Version::V5, usize::MAX);
        if let Ok(Some(Packet::Publish(publish))) = packet { Some(publish) } else { None }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    /// The subscriptions, by filter.
    #[serde(skip_serializing_if = "is_default")]
    pub subscriptions: BTreeMap<String, Subscription>,
    /// The filters whose retained messages are not all sent yet, each with the last topic that was sent.
    #[serde(skip_serializing_if = "is_default")]
    pub searches: BTreeMap<String, Option<String>>,
    /// The first records that were not sent yet.
    #[serde(skip_serializing_if = "is_default")]
    pub next: Positions,
    /// No message was pending for the client. So the client has also got all records before the mark of its
    /// node.
    #[serde(skip_serializing_if = "is_default")]
    pub is_idle: bool,
    /// The messages that the client has not acknowledged, by packet id.
    #[serde(skip_serializing_if = "is_default")]
    pub open: BTreeMap<u16, Source>,
    /// The packet ids of the client's messages with QoS 2 that are stored, and that it has not released.
    #[serde(skip_serializing_if = "is_default")]
    pub received: Vec<u16>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The options byte of SUBSCRIBE, with the QoS that was granted.
    pub options: u8,
    #[serde(default, skip_serializing_if = "is_default")]
    pub id: Option<u32>,
    /// Where the subscription began, if the client had not read up to there. Empty otherwise.
    #[serde(default, skip_serializing_if = "is_default")]
    pub since: Positions,
}

impl Subscription {
    pub fn qos(&self) -> u8 {
        self.options & 3
    }

    /// The client does not get its own messages.
    pub fn is_no_local(&self) -> bool {
        self.options & 4 != 0
    }

    /// Messages keep the flag `retain` that they were published with.
    pub fn keeps_retain(&self) -> bool {
        self.options & 8 != 0
    }

    /// Whether the subscription gets the retained messages now.
    pub fn wants_retained(&self, is_new: bool) -> bool {
        self.options >> 4 == 0 || self.options >> 4 == 1 && is_new
    }
}

/// Where a message can be found again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// The topic id, the partition and the offset of the record.
    Log(u64, u32, i64),
    /// The retained message of this topic, which was sent with this QoS.
    Retained(String, u8),
    /// The client has the message, and only PUBREL and PUBCOMP are left.
    Released,
    /// The queue of a shared subscription keeps the message.
    Share,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_has_the_documented_json() {
        let will =
            Will::new(Publish { topic: "w".into(), qos: 1, payload: "x".into(), ..Publish::default() });
        let subscriptions =
            [("a/#".to_owned(), Subscription { options: 1, ..Subscription::default() })].into();
        let open = [(1, Source::Log(7, 0, 4)), (2, Source::Released)].into();
        let state = State {
            subscriptions,
            next: [(7, vec![5, 0])].into(),
            open,
            received: vec![9],
            ..State::default()
        };
        let user = "bob".to_owned();
        let run = Run { node: 1, start: 2 };
        let entry = Entry {
            epoch: Some(3),
            user,
            run,
            left_ms: None,
            expiry_seconds: 60,
            will: Some(will),
            state: Some(state),
        };
        let text = serde_json::to_string(&entry).unwrap();
        assert!(include_str!("../../../../docs/on_disk.md").contains(&text), "{text}");
        assert_eq!(serde_json::from_str::<Entry>(&text).unwrap(), entry);
        assert_eq!(entry.will.unwrap().publish().unwrap().payload, "x");
    }
}
