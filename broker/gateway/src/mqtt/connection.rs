//! Serves one client, from its CONNACK to its end.

use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::select;
use ringlog_broker_base::limits::DRAIN_WITHIN;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_reactor::{now, timeout};

use crate::mqtt::codec::properties::{
    ASSIGNED_CLIENT_ID, MAXIMUM_PACKET_SIZE, REASON_STRING, RECEIVE_MAXIMUM, SESSION_EXPIRY, SUBSCRIPTION_ID,
    TOPIC_ALIAS_MAXIMUM, Value,
};
use crate::mqtt::codec::{Connect, Fault, Kind, Packet, Properties, Reason, Version, whole_length};
use crate::mqtt::entry::Will;
use crate::mqtt::limits::{JOINED_WITHIN, MAX_ALIASES, MAX_EXPIRY_SECONDS, MAX_OPEN, MAX_PACKET_BYTES};
use crate::mqtt::session::{Server, Session, Terms};
use crate::mqtt::{delivering, joining, permissions, publishing, subscribing};
use crate::routing::names;
use crate::wire::{Ended, Reader, Wire};

/// The CONNACK for a client that is not served.
pub fn refusal(fault: &Fault, connect: Option<&Connect>) -> Packet {
    let code = match (connect.map(|connect| connect.version), fault.reason) {
        (Some(Version::V5), reason) => reason as u8,
        (_, Reason::UnsupportedVersion) => 1,
        (_, Reason::ClientIdNotValid) => 2,
        (_, Reason::BadUserOrPassword) => 4,
        (_, Reason::NotAuthorized | Reason::TopicNameInvalid) => 5,
        _ => 3,
    };
    Packet::ConnAck(false, code, reason_string(fault, connect.map_or(0, most_bytes)))
}

fn most_bytes(connect: &Connect) -> usize {
    connect.properties.number(MAXIMUM_PACKET_SIZE).map_or(usize::MAX, |most| most as usize)
}

/// The error message as a property, if it fits into a packet of `most_bytes`.
fn reason_string(fault: &Fault, most_bytes: usize) -> Properties {
    let fits = fault.message.len() + 16 <= most_bytes.min(u16::MAX.into());
    Properties(Vec::from_iter(fits.then(|| (REASON_STRING, Value::Text(fault.message.replace('\0', ""))))))
}

/// The result of the future that ends first. The caller pins both futures: otherwise each nested call would
/// double the memory of a connection.
fn first<T>(
    one: impl Future<Output = T> + Unpin,
    other: impl Future<Output = T> + Unpin,
) -> impl Future<Output = T> + Unpin {
    select(one, other).map(|ended| ended.factor_first().0)
}

pub async fn run(server: Rc<Server>, wire: Rc<Wire>, mut reader: Reader, connect: Box<Connect>) {
    reader.expect_within(Duration::from_millis(1500 * u64::from(connect.keep_alive_seconds)));
    let Some(session) = Box::pin(begin(&server, wire, connect)).await else { return };
    let ended = {
        let serving = pin!(async {
            let ended = {
                let lost = pin!(session.hold.lost());
                let delivering = pin!(delivering::run(&session));
                let stopped = pin!(session.hub.stopped());
                first(pin!(receive(&session, &mut reader)), first(lost, first(delivering, stopped)).map(Err))
                    .await
            };
            // The session must have the packet ids of all messages with QoS 2 that get stored.
            let _ = timeout(DRAIN_WITHIN, session.sending.drained()).await;
            ended
        });
        first(serving, pin!(publishing::answer(&session)).map(Err)).await
    };
    if let Err(fault) = ended {
        if fault.reason != Reason::ServerShuttingDown {
            session.wire.note(&format!(
                "client id `{}`: {}",
                session.hold.client.escape_debug(),
                fault.message
            ));
        }
        if session.terms.version == Version::V5 {
            session.send(&Packet::Disconnect(
                fault.reason as u8,
                reason_string(&fault, session.terms.most_bytes),
            ));
        }
    }
    Box::pin(end(&server, &session)).await;
    reader.linger().await;
}

/// Takes the session, and sends the CONNACK. `None`: the client is refused.
async fn begin(server: &Server, wire: Rc<Wire>, mut connect: Box<Connect>) -> Option<Rc<Session>> {
    let version = connect.version;
    let began = now();
    let mut granted = Properties::default();
    let meters = server.gateway.shard.meters();
    meters.requested(Kind::Connect);
    if connect.client.is_empty() {
        connect.client = names::random("ringlog-");
        granted.0.push((ASSIGNED_CLIENT_ID, Value::Text(connect.client.clone())));
    }
    let wanted = match version {
        Version::V3 if connect.is_clean => 0,
        Version::V3 => MAX_EXPIRY_SECONDS,
        Version::V5 => connect.properties.number(SESSION_EXPIRY).unwrap_or(0),
    };
    if wanted > MAX_EXPIRY_SECONDS {
        granted.add_number(SESSION_EXPIRY, MAX_EXPIRY_SECONDS);
    }
    granted.add_number(TOPIC_ALIAS_MAXIMUM, MAX_ALIASES.into());
    granted.add_number(MAXIMUM_PACKET_SIZE, MAX_PACKET_BYTES as u32);
    let most_open =
        connect.properties.number(RECEIVE_MAXIMUM).map_or(MAX_OPEN, |most| MAX_OPEN.min(most as usize));
    let terms = Terms { version, most_open, most_bytes: most_bytes(&connect) };
    let mut session = None;
    let take = async {
        connect.will.iter().try_for_each(|will| permissions::check::<to::Produce>(&wire, &will.topic))?;
        let new = joining::prepare(
            server.hub().await,
            Rc::clone(&wire),
            (&connect.client, terms),
            wanted.min(MAX_EXPIRY_SECONDS),
        );
        server.connected.borrow_mut().insert(new.hold.connection, Rc::clone(&new));
        joining::take(session.insert(new), connect.is_clean, connect.will.clone().map(Will::new)).await
    };
    let late = || {
        Err(Reason::ServerUnavailable
            .because("the topics of MQTT cannot be read or written now; see `ringlog cluster status`"))
    };
    let taken = timeout(JOINED_WITHIN, take).await.unwrap_or_else(|_| late());
    meters.replied(Kind::Connect, now() - began);
    let fault = match taken {
        Ok(is_present) => {
            return session.inspect(|session| session.send(&Packet::ConnAck(is_present, 0, granted)));
        }
        // A CONNACK cannot have the code for a session that was taken over.
        Err(fault) if fault.reason == Reason::SessionTakenOver => {
            Fault { reason: Reason::ServerUnavailable, ..fault }
        }
        Err(fault) => fault,
    };
    meters.failed(Kind::Connect, fault.reason);
    wire.note(&fault.message);
    wire.send(|to| refusal(&fault, Some(&connect)).write(to, version));
    let session = session?;
    session.entry.borrow_mut().will = None;
    end(server, &session).await;
    None
}

async fn end(server: &Server, session: &Session) {
    server.connected.borrow_mut().remove(&session.hold.connection);
    select(pin!(joining::leave(session)), pin!(session.hub.stopped())).await;
}

/// Handles packets until the client disconnects, or its connection ends.
async fn receive(session: &Session, reader: &mut Reader) -> Result<(), Fault> {
    let meters = session.hub.gateway.shard.meters();
    let mut aliases = BTreeMap::new();
    loop {
        let Some(packet) = Packet::take(&mut reader.input.bytes, session.terms.version, MAX_PACKET_BYTES)?
        else {
            match reader.fill(0, whole_length(&reader.input.bytes)?.unwrap_or(0)).await {
                Ok(()) => continue,
                Err(Ended::Closed) => return Ok(()),
                Err(Ended::SentAway) => {
                    return Err(Reason::ServerShuttingDown
                        .because("the broker stops, or its topics have changed; connect again"));
                }
                Err(Ended::Silent) => {
                    return Err(Reason::KeepAliveTimeout
                        .because("it has sent nothing for one and a half times its keep alive"));
                }
            }
        };
        let kind = packet.kind();
        meters.requested(kind);
        // The future is boxed, because an idle connection would otherwise keep its memory.
        if Box::pin(handle(session, packet, &mut aliases))
            .await
            .inspect_err(|fault| meters.failed(kind, fault.reason))?
        {
            return Ok(());
        }
    }
}

/// Returns whether the packet was the last one.
async fn handle(
    session: &Session,
    packet: Packet,
    aliases: &mut BTreeMap<u32, String>,
) -> Result<bool, Fault> {
    if !matches!(packet, Packet::PingReq) {
        session.sending.room().await;
    }
    if matches!(packet, Packet::Subscribe(..) | Packet::Unsubscribe(..) | Packet::PingReq) {
        session.wire.outbox.wait_for_room().await;
    }
    match packet {
        Packet::Publish(publish) => publishing::publish(session, publish, aliases).await?,
        Packet::Ack(Kind::PubRel, id, _) => publishing::release(session, id),
        Packet::Ack(kind, id, code) => delivering::acknowledged(session, kind, id, code),
        Packet::Subscribe(id, properties, filters) => {
            Box::pin(subscribing::subscribe(session, (id, properties.number(SUBSCRIPTION_ID)), filters))
                .await?
        }
        Packet::Unsubscribe(id, filters) => Box::pin(subscribing::unsubscribe(session, id, &filters)).await?,
        Packet::PingReq => session.send(&Packet::PingResp),
        Packet::Disconnect(code, properties) => {
            let mut entry = session.entry.borrow_mut();
            match properties.number(SESSION_EXPIRY) {
                Some(1..) if entry.expiry_seconds == 0 => {
                    return Err(Reason::ProtocolError.because("a session without an expiry cannot get one"));
                }
                wanted => {
                    entry.expiry_seconds =
                        wanted.map_or(entry.expiry_seconds, |seconds| seconds.min(MAX_EXPIRY_SECONDS))
                }
            }
            entry.will.take_if(|_| code == 0);
            return Ok(true);
        }
        other => {
            return Err(
                Reason::ProtocolError.because(format!("a connected client cannot send {:?}", other.kind()))
            );
        }
    }
    Ok(false)
}
