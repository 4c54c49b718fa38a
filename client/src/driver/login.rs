//! Authenticates on a new connection, and again before the authentication expires.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ringlog_protocol::Kind;
use ringlog_protocol::messages::Authenticate;
use ringlog_security::sasl::{Mechanism, scram, single};

use super::connection::{Connection, End, RequestError, unexpected_reply};
use super::runtime::{Runtime, Transport};
use crate::error::{ConnectError, ErrorCode, Refusal};
use crate::security::{Login, Method};
use crate::session::{Reply, SessionError};

/// Ends a connection whose first authentication has failed, or is not awaited any more.
struct Unfinished<'a>(&'a Connection);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if self.0.logs_in.load(Ordering::Relaxed) {
            self.0.end(End::Unwanted);
        }
    }
}

/// Makes a connection with `open`, and authenticates if the client has credentials.
pub(crate) async fn after<F: Future<Output = Result<Arc<Connection>, ConnectError>>>(
    open: impl Fn() -> F,
    login: Option<&Login>,
    runtime: &Arc<Runtime>,
) -> Result<Arc<Connection>, ConnectError> {
    let Some(login) = login else { return open().await };
    let is_verbatim = login.is_verbatim();
    match log_in(open().await?, login, is_verbatim, runtime).await {
        // The broker has closed the first connection.
        Err(ConnectError::Refused { refusal, .. })
            if refusal.code == ErrorCode::AUTHENTICATION_FAILED && login.0.verbatim.is_some() =>
        {
            log_in(open().await?, login, !is_verbatim, runtime).await
        }
        result => result,
    }
}

async fn log_in(
    connection: Arc<Connection>,
    login: &Login,
    is_verbatim: bool,
    runtime: &Arc<Runtime>,
) -> Result<Arc<Connection>, ConnectError> {
    let (_unfinished, address) = (Unfinished(&connection), Arc::clone(connection.name()));
    let lifetime_ms =
        exchange(&connection, login.method(is_verbatim)).await.map_err(|error| match error {
            RequestError::Lost { .. } => ConnectError::ClosedEarly { address },
            RequestError::Refused(refusal) => ConnectError::Refused { address, refusal },
            RequestError::Invalid(reason) => ConnectError::NotABroker { address, reason },
        })?;
    login.0.is_verbatim.store(is_verbatim, Ordering::Relaxed);
    connection.logs_in.store(false, Ordering::Relaxed);
    runtime.spawn(renew(Arc::clone(runtime), Arc::clone(&connection), login.clone(), lifetime_ms));
    Ok(Arc::clone(&connection))
}

async fn renew(runtime: Arc<Runtime>, connection: Arc<Connection>, login: Login, mut lifetime_ms: u64) {
    let pause = |lifetime_ms| Duration::from_millis(lifetime_ms / 4 * 3);
    while lifetime_ms > 0 && runtime.timeout(pause(lifetime_ms), connection.ended()).await.is_err() {
        match exchange(&connection, login.method(login.is_verbatim())).await {
            Ok(next) => lifetime_ms = next,
            Err(RequestError::Refused(refusal)) => {
                return connection.end(End::Session(SessionError::Refused(refusal)));
            }
            Err(_) => return connection.end(End::Closed),
        }
    }
}

fn failed(message: impl Into<Arc<str>>) -> RequestError {
    RequestError::Refused(Refusal {
        code: ErrorCode::AUTHENTICATION_FAILED,
        retryable: false,
        message: message.into(),
    })
}

/// Returns for how long the authentication is valid.
async fn exchange(connection: &Connection, method: &Method) -> Result<u64, RequestError> {
    if !connection.has_security() {
        return Err(failed("it is older than version 0.2, and has no logins"));
    }
    let send = |mechanism: Mechanism, token: String| async move {
        let step = Authenticate { mechanism: mechanism.name().to_owned(), token: token.into_bytes() };
        match connection.ask(Kind::Authenticate, 0, &step).await? {
            Reply::Authenticated(reply) => Ok(reply),
            other => Err(unexpected_reply(&other)),
        }
    };
    match method {
        Method::Token(newest) => {
            let token = (newest.0)().map_err(|error| {
                let reason = format!("it has no token: {error}");
                RequestError::Refused(Refusal::by_client(ErrorCode::AUTHENTICATION_FAILED, reason))
            })?;
            Ok(send(Mechanism::OauthBearer, single::bearer(token.trim())).await?.lifetime_ms)
        }
        Method::Scram { hash, user, password } => {
            let (mechanism, client) = (Mechanism::Scram(*hash), scram::Client::new(*hash, user));
            let challenge = send(mechanism, client.first()).await?.token;
            let (proof, expected) = client.prove(&challenge, password).map_err(|why| failed(why.0))?;
            let last = send(mechanism, proof).await?;
            if last.token == expected.as_bytes() {
                Ok(last.lifetime_ms)
            } else {
                Err(failed("it cannot show that it knows the user"))
            }
        }
    }
}
