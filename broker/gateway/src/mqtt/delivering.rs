//! Sends a client its messages, and takes its acknowledgements.
//!
//! Invariant: in a persistent session, a message with QoS 2 and its PUBREL are sent only after the session
//! has stored that step. So the message has the same packet id after any failure, and is not sent again after
//! the client has forgotten that id. Tested by `qos_2_arrives_once_in_both_directions_over_a_crash`.

use bytes::{Bytes, BytesMut};
use ringlog_broker_engine::ops::permissions::to;
use ringlog_reactor::{now, random_u64, yield_now};

use crate::mqtt::codec::properties::SUBSCRIPTION_ID;
use crate::mqtt::codec::{Fault, Kind, Packet, Publish, Reason};
use crate::mqtt::entry::Source;
use crate::mqtt::inbox::Pending;
use crate::mqtt::limits::MAX_OPEN;
use crate::mqtt::permissions;
use crate::mqtt::retained::Found;
use crate::mqtt::session::{Due, Open, Session};
use crate::user::Rate;

/// The next step for a client.
#[expect(clippy::large_enum_variant, reason = "it is only returned, and a box would cost each message")]
enum Next {
    Pending(Pending),
    /// Other clients get their turn first.
    Later,
    Nothing,
}

/// Sends messages until a fault ends the connection.
pub async fn run(session: &Session) -> Fault {
    let Session { wire, inbox, .. } = session;
    for (id, open) in session.open.borrow_mut().iter_mut().filter(|(_, open)| open.source == Source::Released)
    {
        open.qos = 2;
        session.in_flight.update(|count| count + 1);
        session.send(&Packet::Ack(Kind::PubRel, *id, 0));
    }
    // After a crash, the stored session may lack ids that the client still has.
    let mut last_id = if inbox.resumed.borrow().is_some() { random_u64() as u16 } else { 0 };
    loop {
        wire.user.take(Rate::Consume, 0).await;
        wire.outbox.wait_for_room().await;
        let changed = inbox.changed.notified();
        let (unsent, has_more) = match send_some(session, &mut last_id) {
            Ok(round) => round,
            Err(fault) => return fault,
        };
        session.hub.feed.unpark(inbox);
        if !unsent.is_empty() {
            if let Err(fault) = Box::pin(session.store()).await {
                return fault;
            }
            unsent
                .iter()
                .for_each(|(head, payload)| wire.send_with(|to| to.extend_from_slice(head), payload));
        } else if has_more {
            yield_now().await;
        } else {
            forget_earlier_connection(session);
            changed.await;
        }
    }
}

/// Packets that wait until the session is stored, each in two parts.
type Unsent = Vec<(BytesMut, Bytes)>;

/// Sends what the client can take now. Also returns whether there may be more.
fn send_some(session: &Session, last_id: &mut u16) -> Result<(Unsent, bool), Fault> {
    let wire = &session.wire;
    let mut unsent = Vec::new();
    for _ in 0..4 * MAX_OPEN {
        if wire.outbox.is_full() || wire.user.is_paused(Rate::Consume) || unsent.len() >= MAX_OPEN {
            break;
        }
        let pending = match next(session) {
            Next::Pending(pending) => pending,
            Next::Later => break,
            Next::Nothing => return Ok((unsent, false)),
        };
        session.has_moved.set(true);
        let must_be_stored = pending.qos == 2 && pending.sent_as.is_none() && session.is_persistent();
        let Some((head, payload)) = open(session, pending, last_id)? else { continue };
        wire.user.charge(Rate::Consume, head.len() + payload.len());
        if must_be_stored || !unsent.is_empty() {
            unsent.push((head, payload))
        } else {
            wire.send_with(|to| to.extend_from_slice(&head), &payload)
        }
    }
    Ok((unsent, true))
}

/// Chooses the next message. Retained messages come after those that a session has missed, and before those
/// that were published after their subscription.
fn next(session: &Session) -> Next {
    let has_room = session.in_flight.get() < session.terms.most_open;
    let mut searches = session.searches.borrow_mut();
    if session.is_paused.get() || session.wire.outbox.is_closed() {
        return Next::Nothing;
    }
    while let Some(search) = searches.first_mut().filter(|_| session.inbox.resumed.borrow().is_none()) {
        match session.hub.retained.find(&search.filter, search.after.as_deref()) {
            Found::Message(message) => {
                let qos = search.subscription.qos().min(message.qos);
                let subscription_ids = search.subscription.id.into_iter().collect();
                if qos > 0 && !has_room {
                    return Next::Nothing;
                }
                let source = Source::Retained(search.after.insert(message.topic.clone()).clone(), qos);
                return Next::Pending(Pending {
                    message,
                    source,
                    qos,
                    retain: true,
                    subscription_ids,
                    sent_as: None,
                    job: None,
                });
            }
            Found::Nothing(topic) => {
                search.after = Some(topic);
                return Next::Later;
            }
            Found::End => drop(searches.remove(0)),
        }
    }
    searches.shrink_to_fit();
    session.inbox.pop_if(|first| first.qos == 0 || has_room).map_or(Next::Nothing, Next::Pending)
}

/// Makes the packet for a pending message, and notes that the client holds it. `None`: the message is not for
/// this client.
fn open(session: &Session, pending: Pending, last_id: &mut u16) -> Result<Option<(BytesMut, Bytes)>, Fault> {
    let Pending { message, source, qos, retain, subscription_ids, sent_as, job } = pending;
    let mut all = session.open.borrow_mut();
    let is_allowed = permissions::may::<to::Consume>(&session.wire, &message.topic);
    if job.is_some() && !is_allowed {
        // Other members of the shared subscription may have the permission, so the job is not acknowledged.
        return permissions::check::<to::Consume>(&session.wire, &message.topic).map(|()| None);
    }
    // The client may have answered what an earlier connection had sent.
    let is_settled = sent_as.is_some_and(|id| all.get(&id).is_none_or(|open| open.source != source));
    let id =
        sent_as.unwrap_or_else(|| if qos == 0 { 0 } else { free_id(last_id, |id| all.contains_key(&id)) });
    let mut publish = Publish { qos, retain, id, is_duplicate: sent_as.is_some(), ..message.to_publish() };
    subscription_ids.into_iter().for_each(|id| publish.properties.add_number(SUBSCRIPTION_ID, id));
    let mut head = BytesMut::new();
    publish.write_head(&mut head, session.terms.version);
    let is_too_large = head.len() + publish.payload.len() > session.terms.most_bytes;
    if is_too_large {
        session.hub.gateway.shard.meters().failed(Kind::Publish, Reason::PacketTooLarge);
    }
    let is_sent = is_allowed && !is_settled && !is_too_large && (sent_as.is_some() || !message.has_expired());
    if is_sent && qos > 0 {
        all.insert(id, Open { source, qos, job: job.map(Box::new) });
        session.in_flight.update(|count| count + 1);
    } else {
        drop(job.map(|job| job.ack()));
    }
    Ok(is_sent.then_some((head, publish.payload)))
}

fn free_id(last: &mut u16, is_taken: impl Fn(u16) -> bool) -> u16 {
    loop {
        *last = last.wrapping_add(1);
        if *last != 0 && !is_taken(*last) {
            return *last;
        }
    }
}

/// Forgets the open messages of an earlier connection, after the client has caught up. These messages are not
/// sent again: retention or an UNSUBSCRIBE has removed them.
fn forget_earlier_connection(session: &Session) {
    if session.inbox.is_live() && session.inbox.is_empty() && session.inbox.resumed.take().is_some() {
        session.open.borrow_mut().retain(|_, open| open.qos > 0);
        session.has_moved.set(true);
        session.inbox.changed.notify_all();
    }
}

/// Handles a PUBACK, a PUBREC or a PUBCOMP.
pub fn acknowledged(session: &Session, kind: Kind, id: u16, code: u8) {
    let mut all = session.open.borrow_mut();
    let is_released = all.get(&id).map(|open| open.source == Source::Released);
    let release = |code| session.sending.mark(Due { answer: Kind::PubRel, id, code, arrived: now() });
    match (kind, all.get_mut(&id)) {
        (Kind::PubRec, None) if code < 0x80 => release(Reason::PacketIdNotFound as u8),
        (Kind::PubRec, Some(open)) if code < 0x80 && open.qos != 1 => {
            session.in_flight.update(|count| count + usize::from(open.qos == 0));
            (open.source, open.qos) = (Source::Released, 2);
            release(0);
        }
        (_, Some(_)) if is_released == Some(kind == Kind::PubComp) => {
            let Open { qos, job, .. } = all.remove(&id).expect("it is there");
            session.in_flight.update(|count| count - usize::from(qos > 0));
            drop(job.map(|job| job.ack()));
            if all.is_empty() {
                // Clearing frees the last node of the map, so an idle client uses no memory for it.
                all.clear();
            }
        }
        _ => {}
    }
    session.has_moved.set(true);
    session.inbox.changed.notify_all();
}
