//! CONNECT: the version, the heartbeats and the authentication.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;

use crate::handshake::{Accepted, Handshake};
use crate::refusal::{Cause, Refusal};
use crate::routing::names::{self, Vhost};
use crate::stomp::codec::{Decoder, Frame, Version};
use crate::stomp::connection;
use crate::stomp::limits::LEAST_HEARTBEAT;
use crate::stomp::session::{LISTENER, Session, error_frame};
use crate::wire;

/// The version, and the time between the heartbeats of the client and between those of the broker.
type Terms = (Version, [Duration; 2]);

/// Does the handshake of a client. `None`: the handshake has failed.
pub fn accept<'a>(
    stream: &'a Stream,
    security: &'a Security,
    cores: &'a Cores,
    caller: Caller,
) -> LocalBoxFuture<'a, Option<Accepted>> {
    Box::pin(async move {
        let mut handshake = Handshake::new(stream, security, cores, caller);
        let mut decoder = Decoder::default();
        handshake.accept_websocket(&["v12.stomp", "v11.stomp", "v10.stomp"]).await?;
        let first = loop {
            match decoder.take(&mut handshake.input.bytes, Version::V1_0).transpose() {
                Some(first) => break first.map_err(|why| Cause::Conflict.because(why)),
                None => handshake.fill().await?,
            }
        };
        let refusal = match first {
            Ok(frame) => match negotiate(&mut handshake, &frame).await {
                Ok(terms) => return Some(pass_on(handshake, &frame, terms)),
                Err(refusal) => refusal,
            },
            Err(refusal) => refusal,
        };
        if refusal.cause == Cause::Conflict {
            handshake.note(&refusal.message);
        }
        let mut error = error_frame(&refusal, None);
        error.headers.push(("version".to_owned(), Version::ALL.map(|(_, name)| name).join(",")));
        handshake.send(error.encode(Version::V1_0), true).await.and(None)
    })
}

async fn negotiate(handshake: &mut Handshake<'_>, frame: &Frame) -> Result<Terms, Refusal> {
    if !["CONNECT", "STOMP"].contains(&frame.command.as_str()) {
        return Err(Cause::Conflict.because("the first frame is not CONNECT"));
    }
    let is_accepted =
        |name| frame.get("accept-version").unwrap_or("1.0").split(',').any(|one| one.trim() == name);
    let version = Version::ALL.into_iter().rfind(|(_, name)| is_accepted(*name));
    let (version, _) = version.ok_or_else(|| Cause::Conflict.because("the versions are 1.0, 1.1 and 1.2"))?;
    let time = |text: &str| {
        let time = Duration::from_millis(text.trim().parse::<u32>().ok()?.into());
        Some(if time.is_zero() { time } else { time.max(LEAST_HEARTBEAT) })
    };
    let times = frame
        .get("heart-beat")
        .filter(|_| version != Version::V1_0)
        .unwrap_or("0,0")
        .split_once(',')
        .and_then(|(own, wanted)| Some([time(own)?, time(wanted)?]));
    let times = times.ok_or_else(|| {
        Cause::Conflict.because("`heart-beat` is two numbers of milliseconds, such as 10000,10000")
    })?;
    let credentials = frame
        .get("login")
        .filter(|user| !user.is_empty())
        .map(|user| (user, frame.get("passcode").unwrap_or_default().as_bytes()));
    handshake.authenticate(credentials, frame.get("client-id").unwrap_or_default()).await?;
    Ok((version, times))
}

fn pass_on(handshake: Handshake<'_>, frame: &Frame, (version, [of_client, of_broker]): Terms) -> Accepted {
    // Most libraries send the broker's host name in this header.
    let vhost = frame
        .get("host")
        .and_then(|host| Vhost::find(&handshake.security.node().config.gateways, host))
        .unwrap_or_default();
    let connected = Frame::new(
        "CONNECTED",
        [
            ("version", Version::ALL[version as usize].1),
            ("heart-beat", &format!("{},{}", of_broker.as_millis(), of_client.as_millis())),
            ("server", concat!("Ringlog/", env!("CARGO_PKG_VERSION"))),
            ("session", &names::random("session-")),
        ],
    );
    handshake.pass_on(move |offers, client| {
        wire::serve(offers, LISTENER, client, |wire, mut reader| {
            reader.expect_within(of_client * 5 / 2);
            let session = Session::new(wire, version, vhost);
            session.send(&connected);
            // The heartbeats are sent early, because libraries allow little delay.
            connection::run(session, reader, of_broker * 3 / 4)
        });
    })
}
