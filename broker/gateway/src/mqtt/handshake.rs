//! CONNECT, up to the authentication. The session is taken on the core of MQTT.

use bytes::BytesMut;
use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::login::FAILED;
use ringlog_broker_base::security::state::Security;

use crate::handshake::{Accepted, Handshake};
use crate::limits::MAX_HANDSHAKE_BYTES;
use crate::mqtt::codec::properties::AUTHENTICATION_METHOD;
use crate::mqtt::codec::{Connect, Fault, Kind, Packet, Reason, Version};
use crate::mqtt::connection::{self, refusal};
use crate::mqtt::feed::LISTENER;
use crate::mqtt::limits::MAX_CLIENT_ID_BYTES;
use crate::mqtt::publishing::check_topics;
use crate::refusal::Cause;
use crate::wire;

/// Does the handshake of a client. `None`: the handshake has failed.
pub fn accept<'a>(
    stream: &'a Stream,
    security: &'a Security,
    cores: &'a Cores,
    caller: Caller,
) -> LocalBoxFuture<'a, Option<Accepted>> {
    Box::pin(async move {
        let mut handshake = Handshake::new(stream, security, cores, caller);
        handshake.accept_websocket(&["mqtt", "mqttv3.1"]).await?;
        let mut connect = match receive(&mut handshake).await? {
            Ok(connect) => connect,
            Err(fault) => {
                handshake.note(&fault.message);
                // Other faults get no CONNACK, because the client's protocol version is not known.
                return refuse(
                    &handshake,
                    Some(&fault).filter(|_| fault.reason == Reason::UnsupportedVersion)?,
                    None,
                )
                .await;
            }
        };
        if let Err(fault) = admit(&mut handshake, &connect).await {
            return refuse(&handshake, &fault, Some(&connect)).await;
        }
        connect.password = None;
        Some(handshake.pass_on(|offers, client| {
            let server = offers.get();
            wire::serve(offers, LISTENER, client, |wire, reader| {
                connection::run(server, wire, reader, connect)
            });
        }))
    })
}

/// Reads the CONNECT. `None`: the connection has ended.
async fn receive(handshake: &mut Handshake<'_>) -> Option<Result<Box<Connect>, Fault>> {
    loop {
        if handshake.input.bytes.first().is_some_and(|first| first >> 4 != Kind::Connect as u8) {
            return Some(Err(Reason::ProtocolError.because("it does not begin with CONNECT")));
        }
        match Packet::take(&mut handshake.input.bytes, Version::V3, MAX_HANDSHAKE_BYTES) {
            Ok(Some(Packet::Connect(connect))) => return Some(Ok(connect)),
            Ok(_) => handshake.fill().await?,
            Err(fault) => return Some(Err(fault)),
        }
    }
}

async fn refuse(handshake: &Handshake<'_>, fault: &Fault, connect: Option<&Connect>) -> Option<Accepted> {
    let mut packet = BytesMut::new();
    refusal(fault, connect).write(&mut packet, connect.map_or(Version::V3, |connect| connect.version));
    handshake.send(packet, false).await.and(None)
}

fn check(connect: &Connect) -> Result<(), Fault> {
    if connect.properties.get(AUTHENTICATION_METHOD).is_some() {
        return Err(Reason::BadAuthenticationMethod.because(
            "Ringlog has no enhanced authentication; send a password, or a token as the user `$token`",
        ));
    }
    if connect.client.len() > MAX_CLIENT_ID_BYTES
        || connect.client.is_empty() && connect.version == Version::V3 && !connect.is_clean
    {
        return Err(Reason::ClientIdNotValid.because(format!(
            "a client id has at most {MAX_CLIENT_ID_BYTES} bytes, and a session that stays needs one"
        )));
    }
    connect.will.iter().try_for_each(check_topics)
}

async fn admit(handshake: &mut Handshake<'_>, connect: &Connect) -> Result<(), Fault> {
    check(connect).inspect_err(|fault| handshake.note(&fault.message))?;
    let password = connect.password.as_deref().unwrap_or_default();
    let credentials = connect.user.as_deref().filter(|user| !user.is_empty()).map(|user| (user, password));
    handshake.authenticate(credentials, &connect.client).await.map_err(|refusal| match refusal.cause {
        Cause::Denied if refusal.message == FAILED => Reason::BadUserOrPassword.because(refusal),
        Cause::Denied => Reason::NotAuthorized.because(refusal),
        _ => Reason::ServerUnavailable.because(refusal),
    })
}
