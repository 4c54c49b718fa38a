//! The handshake of AMQP: start, tune and open.

use bytes::{Buf, Bytes, BytesMut};
use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::state::Security;
use ringlog_broker_base::security::unserved::short;

use crate::amqp::codec::{self, Frame, Method, MethodKind, PROTOCOL_HEADER, Table, Value};
use crate::amqp::connection;
use crate::amqp::exception::{Code, Exception};
use crate::amqp::limits::{HEARTBEAT_SECONDS, LEAST_FRAME_BYTES, MAX_CHANNELS, MAX_FRAME_BYTES};
use crate::amqp::session::{LISTENER, Terms};
use crate::handshake::{Accepted, Handshake};
use crate::routing::names::Vhost;
use crate::wire;

/// Clients rely on each capability, so the list has only those that work.
const CAPABILITIES: [&str; 8] = [
    "publisher_confirms",
    "exchange_exchange_bindings",
    "basic.nack",
    "consumer_cancel_notify",
    "connection.blocked",
    "authentication_failure_close",
    "per_consumer_qos",
    "direct_reply_to",
];

/// Why a handshake ends. `None`: the connection has ended.
type Stop = Option<(Exception, (u16, u16))>;

/// Does the handshake of a client. `None`: the handshake has failed.
pub fn accept<'a>(
    stream: &'a Stream,
    security: &'a Security,
    cores: &'a Cores,
    caller: Caller,
) -> LocalBoxFuture<'a, Option<Accepted>> {
    Box::pin(async move {
        let mut handshake = Handshake::new(stream, security, cores, caller);
        match negotiate(&mut handshake).await {
            Ok(terms) => Some(handshake.pass_on(|offers, client| {
                let replies = offers.get();
                wire::serve(offers, LISTENER, client, |wire, reader| {
                    connection::run(wire, reader, terms, replies)
                });
            })),
            Err(stop) => {
                let (exception, ids) = stop?;
                send(&handshake, &exception.of_connection(ids)).await.ok()?;
                // Waits for the client's answer. An earlier close could reset the connection before the
                // client has read the reason.
                receive(&mut handshake).await.ok().and(None)
            }
        }
    })
}

async fn send(handshake: &Handshake<'_>, method: &Method) -> Result<(), Stop> {
    let mut frame = BytesMut::new();
    codec::put_method(&mut frame, 0, method);
    handshake.send(frame, false).await.ok_or(None)
}

async fn receive(handshake: &mut Handshake<'_>) -> Result<Method, Stop> {
    loop {
        match Frame::take(&mut handshake.input.bytes, MAX_FRAME_BYTES)
            .map_err(|error| Some((error.into(), (0, 0))))?
        {
            Some((0, Frame::Method(method))) => return Ok(method),
            Some((_, Frame::Heartbeat)) => {}
            Some(_) => {
                return Err(Some((Code::UnexpectedFrame.because("the connection is not open yet"), (0, 0))));
            }
            None => handshake.fill().await.ok_or(None)?,
        }
    }
}

fn unexpected(wanted: &str) -> Stop {
    Some((Code::CommandInvalid.because(format!("expected connection.{wanted}")), (0, 0)))
}

async fn negotiate(handshake: &mut Handshake<'_>) -> Result<Terms, Stop> {
    while handshake.input.bytes.len() < PROTOCOL_HEADER.len()
        && PROTOCOL_HEADER.starts_with(&handshake.input.bytes)
    {
        handshake.fill().await.ok_or(None)?;
    }
    if !handshake.input.bytes.starts_with(PROTOCOL_HEADER) {
        handshake.note(if handshake.input.bytes.starts_with(b"AMQP") {
            "it speaks another version than 0-9-1, such as 1.0"
        } else {
            "it does not speak AMQP, or it uses TLS and this port has none"
        });
        handshake.send(PROTOCOL_HEADER[..].into(), false).await;
        return Err(None);
    }
    handshake.input.bytes.advance(PROTOCOL_HEADER.len());
    send(handshake, &start(&handshake.caller)).await?;
    let Method::ConnectionStartOk { properties, mechanism, response, .. } = receive(handshake).await? else {
        return Err(unexpected("start-ok"));
    };
    authenticate(handshake, &properties, &mechanism, response)
        .await
        .map_err(|error| Some((error, (0, 0))))?;
    let frame_max = MAX_FRAME_BYTES as u32;
    send(
        handshake,
        &Method::ConnectionTune { channel_max: MAX_CHANNELS, frame_max, heartbeat: HEARTBEAT_SECONDS },
    )
    .await?;
    let Method::ConnectionTuneOk { channel_max, frame_max, heartbeat } = receive(handshake).await? else {
        return Err(unexpected("tune-ok"));
    };
    let frame_max = if frame_max == 0 { MAX_FRAME_BYTES } else { frame_max as usize };
    if !(LEAST_FRAME_BYTES..=MAX_FRAME_BYTES).contains(&frame_max) {
        let message =
            format!("frame_max is {frame_max}, and must be from {LEAST_FRAME_BYTES} to {MAX_FRAME_BYTES}");
        return Err(Some((Code::NotAllowed.because(message), MethodKind::ConnectionTuneOk.ids())));
    }
    let Method::ConnectionOpen { vhost, .. } = receive(handshake).await? else {
        return Err(unexpected("open"));
    };
    let vhost = Vhost::find(&handshake.security.node().config.gateways, &vhost).ok_or_else(|| {
        let message =
            format!("vhost {} not found; the broker has `/`, and those of --amqp-vhosts", short(&vhost));
        handshake.note(&message);
        Some((Code::NotAllowed.because(message), MethodKind::ConnectionOpen.ids()))
    })?;
    let knows = |name| match properties.get("capabilities") {
        Some(Value::Table(all)) => all.get(name) == Some(&Value::Bool(true)),
        _ => false,
    };
    let knows_blocked = knows("connection.blocked");
    let knows_cancel = knows("consumer_cancel_notify");
    let channel_max = if channel_max == 0 { MAX_CHANNELS } else { channel_max.min(MAX_CHANNELS) };
    let changes_consumers = properties.get("product").and_then(Value::as_str) == Some("py-amqp");
    Ok(Terms {
        vhost,
        channel_max,
        frame_max,
        heartbeat_seconds: heartbeat,
        knows_blocked,
        knows_cancel,
        changes_consumers,
    })
}

fn start(caller: &Caller) -> Method {
    let properties = Table::of([
        ("capabilities", Value::Table(Table::of(CAPABILITIES.map(|name| (name, Value::Bool(true)))))),
        ("product", Value::text("Ringlog")),
        ("version", Value::text(env!("CARGO_PKG_VERSION"))),
        ("platform", Value::text("Rust")),
    ]);
    let mechanisms =
        if caller.proof == Proof::Certificate { "PLAIN AMQPLAIN EXTERNAL" } else { "PLAIN AMQPLAIN" };
    Method::ConnectionStart {
        major: 0,
        minor: 9,
        properties,
        mechanisms: mechanisms.into(),
        locales: "en_US".into(),
    }
}

async fn authenticate(
    handshake: &mut Handshake<'_>,
    properties: &Table,
    mechanism: &str,
    response: Bytes,
) -> Result<(), Exception> {
    let invalid = || Code::AccessRefused.because(format!("the response is not one of {mechanism}"));
    let table;
    let credentials = match mechanism {
        "PLAIN" => {
            let mut parts = response.splitn(3, |byte| *byte == 0).skip(1);
            Some(
                parts
                    .next()
                    .and_then(|user| str::from_utf8(user).ok())
                    .zip(parts.next())
                    .ok_or_else(invalid)?,
            )
        }
        "AMQPLAIN" => {
            table = Table::decode(response)?;
            let text = |name| table.get(name).and_then(Value::as_str);
            Some(text("LOGIN").zip(text("PASSWORD").map(str::as_bytes)).ok_or_else(invalid)?)
        }
        "EXTERNAL" if handshake.caller.proof == Proof::Certificate => None,
        other => {
            return Err(Code::AccessRefused
                .because(format!("the broker does not offer the mechanism {}", short(other))));
        }
    };
    let name = ["connection_name", "product"].into_iter().find_map(|name| properties.get(name)?.as_str());
    Ok(handshake.authenticate(credentials, name.unwrap_or_default()).await?)
}
