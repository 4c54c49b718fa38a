//! Takes the messages of a client, and answers them when they are stored.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use ringlog_reactor::now;

use crate::mqtt::codec::properties::{RESPONSE_TOPIC, SUBSCRIPTION_ID, TOPIC_ALIAS, Value};
use crate::mqtt::codec::{Fault, Kind, Packet, Publish, Reason, Version};
use crate::mqtt::limits::MAX_ALIASES;
use crate::mqtt::message::{Message, is_topic};
use crate::mqtt::session::{Due, Session};
use crate::refusal::Refusal;
use crate::user::Rate;

/// Checks the topics of a message or a will.
pub fn check_topics(publish: &Publish) -> Result<(), Fault> {
    let is_for_responses = |value: &Value| matches!(value, Value::Text(topic) if is_topic(topic));
    if is_topic(&publish.topic) && publish.properties.get(RESPONSE_TOPIC).is_none_or(is_for_responses) {
        Ok(())
    } else {
        Err(Reason::TopicNameInvalid.because("the topic of a message is empty, or has `+` or `#`"))
    }
}

fn resolve_alias(publish: &mut Publish, aliases: &mut BTreeMap<u32, String>) -> Result<(), Fault> {
    match publish.properties.take_number(TOPIC_ALIAS) {
        Some(alias) if !(1..=MAX_ALIASES.into()).contains(&alias) => {
            return Err(
                Reason::TopicAliasInvalid.because(format!("a topic alias is from 1 to {MAX_ALIASES}"))
            );
        }
        Some(alias) if publish.topic.is_empty() => {
            aliases
                .get(&alias)
                .ok_or_else(|| Reason::ProtocolError.because("a topic alias stands for nothing"))?
                .clone_into(&mut publish.topic);
        }
        Some(alias) => drop(aliases.insert(alias, publish.topic.clone())),
        None => {}
    }
    Ok(())
}

/// Begins to store a message. A fault ends the connection.
pub async fn publish(
    session: &Session,
    mut publish: Publish,
    aliases: &mut BTreeMap<u32, String>,
) -> Result<(), Fault> {
    resolve_alias(&mut publish, aliases)?;
    check_topics(&publish)?;
    if publish.properties.get(SUBSCRIPTION_ID).is_some() {
        return Err(Reason::ProtocolError.because("a client's message has a subscription identifier"));
    }
    let id = publish.id;
    let qos = publish.qos;
    let arrived = now();
    let is_repeated = qos == 2 && session.received.borrow().contains_key(&id);
    let code = match if is_repeated { Ok(()) } else { send(session, publish).await } {
        Ok(()) => 0,
        Err(fault) => refuse(session, qos > 0, fault)?,
    };
    if qos == 2 && code == 0 {
        session.received.borrow_mut().entry(id).or_insert(false);
    }
    session.sending.mark(Due {
        answer: [Kind::Publish, Kind::PubAck, Kind::PubRec][usize::from(qos)],
        id,
        code,
        arrived,
    });
    Ok(())
}

/// The reason code for a refused message. If no answer can carry the code, this returns the fault, which ends
/// the connection.
fn refuse(session: &Session, has_answer: bool, fault: Fault) -> Result<u8, Fault> {
    if !has_answer || session.terms.version == Version::V3 {
        return Err(fault);
    }
    session.hub.gateway.shard.meters().failed(Kind::Publish, fault.reason);
    session.wire.note(&fault.message);
    Ok(fault.reason as u8)
}

fn not_stored(refusal: Refusal) -> Fault {
    Reason::Unspecified.because(format!("a message may not be stored: {refusal}"))
}

async fn send(session: &Session, publish: Publish) -> Result<(), Fault> {
    let Session { hub, wire, .. } = session;
    let message = Message::new(publish, &session.hold.client);
    let permit = wire
        .user
        .permit_mqtt(&hub.gateway, &message.topic)
        .map_err(|refusal| Reason::NotAuthorized.because(refusal))?;
    wire.user.take(Rate::Produce, message.bytes()).await;
    if message.retain {
        if !hub.retained.has_room_for(&message) {
            return Err(Reason::QuotaExceeded.because("the cluster has no room for another retained message"));
        }
        Box::pin(hub.retain(&message)).await.map_err(not_stored)?;
    }
    session.sending.send(permit, message.to_record_without_key(), message.bytes()).await;
    Ok(())
}

/// Handles a PUBREL. A repeated PUBREL succeeds too, because libraries would report its message as failed.
pub fn release(session: &Session, id: u16) {
    session.received.borrow_mut().remove(&id);
    session.sending.mark(Due { answer: Kind::PubComp, id, code: 0, arrived: now() });
}

/// Sends the answers in the order of their packets, until a fault ends the connection.
pub async fn answer(session: &Session) -> Fault {
    loop {
        let first = session.sending.next().await;
        if let Err(fault) = Box::pin(answer_all(session, first)).await {
            return fault;
        }
    }
}

/// Sends all answers that are due. The answers for QoS 2 wait for one write of the session.
async fn answer_all(session: &Session, first: (Due, Result<(), Refusal>)) -> Result<(), Fault> {
    let mut all = Vec::new();
    let mut ended = Ok(());
    for (mut due, stored) in std::iter::successors(Some(first), |_| session.sending.next().now_or_never()) {
        let mut received = session.received.borrow_mut();
        match stored {
            Ok(()) if due.answer == Kind::PubRec && due.code == 0 => match received.get_mut(&due.id) {
                Some(is_stored) => *is_stored = true,
                // The packet repeats a message that has failed.
                None => ended = Err(Reason::Unspecified.because("a message with QoS 2 is not stored")),
            },
            Ok(()) => {}
            Err(refusal) => {
                received.retain(|id, _| due.answer != Kind::PubRec || *id != due.id);
                ended = refuse(session, due.answer != Kind::Publish, not_stored(refusal))
                    .map(|code| due.code = code);
            }
        }
        if ended.is_err() {
            break;
        }
        all.push(due);
    }
    if session.is_persistent() && all.iter().any(|due| ![Kind::Publish, Kind::PubAck].contains(&due.answer)) {
        session.store().await?;
    }
    for Due { answer, id, code, arrived } in all {
        if [Kind::Publish, Kind::PubAck, Kind::PubRec].contains(&answer) {
            session.hub.gateway.shard.meters().replied(Kind::Publish, now() - arrived);
        }
        if answer != Kind::Publish {
            session.send(&Packet::Ack(answer, id, code));
        }
    }
    session.wire.outbox.wait_for_room().await;
    ended
}
