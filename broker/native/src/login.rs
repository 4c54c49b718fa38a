//! Authenticate: the authentication of a client, and its renewal.
//!
//! The first authentication is a part of the handshake. So a client has no session on any core before it.

use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::limits::HANDSHAKE_WITHIN;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::login::{FAILED, Login, NOT_NOW, Refused};
use ringlog_broker_base::security::state::{NO_LOGIN, Security};
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::limits::HEADER_BYTES;
use ringlog_protocol::messages::{Authenticate, Authenticated};
use ringlog_protocol::{ErrorCode, FrameHeader, Kind, try_encode};
use ringlog_reactor::{boxed, now, timeout};

use super::handshake::{HelloError, refuse};
use crate::handshake::Introduced;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

fn required() -> HelloError {
    let message = "this broker requires a login: use --user and --password-file, or --tls-cert, or in a program `ClientBuilder::login`, with a client of version 0.2 or later";
    (ErrorCode::AuthenticationRequired, message.to_owned())
}

/// Authenticates a client, if it asks for that or the listener requires it. `None`: it was refused.
#[boxed]
pub async fn admit(
    stream: &Stream,
    security: &Security,
    introduced: Introduced,
    welcome: Bytes,
) -> Option<Introduced> {
    let mut request = introduced.request;
    let error = if introduced.logs_in {
        stream.send(vec![welcome]).await.ok()?;
        match timeout(HANDSHAKE_WITHIN, log_in(stream, security, &introduced.caller, &mut request)).await {
            Ok(Ok(caller)) => return Some(Introduced { caller: Arc::new(caller), ..introduced }),
            Ok(Err(error)) => error,
            Err(_) => required(),
        }
    } else if introduced.caller.needs_login() {
        security.refuse("a client", &introduced.caller, NO_LOGIN, "it does not log in");
        required()
    } else {
        return Some(introduced);
    };
    refuse(stream, request, error).await;
    None
}

/// Runs the SASL exchange. `request` is set to the number of the request that an error belongs to.
async fn log_in(
    stream: &Stream,
    security: &Security,
    caller: &Caller,
    request: &mut u32,
) -> Result<Caller, HelloError> {
    let mut login = None;
    loop {
        *request = 0;
        let asked;
        (*request, asked) = receive(stream).await.ok_or_else(required)?;
        let (reply, done) = answer(security, caller, &mut login, (*request, asked)).await?;
        stream.send(vec![reply]).await.map_err(|_| required())?;
        if let Some(caller) = done {
            return Ok(caller);
        }
    }
}

/// The next frame and its number, if it belongs to an authentication.
async fn receive(stream: &Stream) -> Option<(u32, Authenticate)> {
    let mut bytes = stream.read_exactly(HEADER_BYTES).await.ok()?;
    let header =
        FrameHeader::decode(bytes.first_chunk()?).ok().filter(|header| header.kind == Kind::Authenticate)?;
    bytes.unsplit(stream.read_exactly(header.length as usize).await.ok()?);
    Some((header.request, header.frame(&bytes).message().ok()?))
}

/// Returns the reply, and the client if its authentication is complete.
async fn answer(
    security: &Security,
    caller: &Caller,
    begun: &mut Option<Login>,
    (request, asked): (u32, Authenticate),
) -> Result<(Bytes, Option<Caller>), HelloError> {
    let failed = |why: String| (ErrorCode::AuthenticationFailed, why);
    let mut login =
        begun.take().map_or_else(|| Login::begin(security, caller, &asked.mechanism), Ok).map_err(failed)?;
    let answer = login.step(security, caller, &asked.token).await.map_err(|why| match why {
        Refused::Failed => failed(FAILED.to_owned()),
        Refused::Undecided => (ErrorCode::Overloaded, NOT_NOW.to_owned()),
    })?;
    let body = Authenticated {
        lifetime_ms: answer.lifetime_ms(),
        is_done: answer.done.is_some(),
        token: answer.token,
    };
    *begun = answer.done.is_none().then_some(login);
    let reply =
        try_encode(Kind::Authenticated, request, 0, 0, &body).map_err(|_| failed(FAILED.to_owned()))?;
    Ok((reply.freeze(), answer.done))
}

/// Renews an authentication. Other requests are served meanwhile.
pub fn handle(request: Request<'_>) -> Outcome {
    let asked: Authenticate = request.message()?;
    let session = request.session;
    if !matches!(session.caller().proof, Proof::Login(_)) || session.renewal.is_checked.replace(true) {
        let message = "the first login is announced in Hello, and each step waits for its reply";
        return Err(request.close(ErrorCode::AuthenticationFailed, message));
    }
    request.park(async move |shard, session, number| {
        let (renewal, mut begun) = (&session.renewal, session.renewal.login.take());
        match answer(shard.security(), session.caller(), &mut begun, (number, asked)).await {
            Ok((reply, done)) => {
                session.timing.replied(number, None);
                session.outbox().push_pieces([reply]);
                renewal.login.set(begun);
                renewal.is_checked.set(false);
                if let Some(caller) = done {
                    // Handles and other cores keep the groups of the first authentication. The client
                    // connects again.
                    let is_same = caller.principal == session.caller().principal;
                    renewal.set_end(if is_same { caller.expires } else { Some(now()) });
                }
            }
            Err((code, message)) => {
                session.reply_error(number, code, &message);
                renewal.set_end(Some(now()));
            }
        }
    })
}
