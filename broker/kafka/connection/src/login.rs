//! ApiVersions, SaslHandshake and SaslAuthenticate: the requests for authentication and re-authentication
//! (KIP-368).
//!
//! Every request of a connection passes [`Dialogue`] before it gets to the table. A client that must
//! authenticate does that in its handshake, before any core serves it.

use bytes::{Buf, Bytes};
use ringlog_broker_base::config::Mode;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::login::{FAILED, Login, Refused, offered};
use ringlog_broker_base::security::state::Security;
use ringlog_kafka::Code;
use ringlog_kafka::messages::{
    ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use ringlog_kafka::reply::{encode, text};
use ringlog_kafka::request::{LENGTH_BYTES, Request, RequestError};
use ringlog_protocol::limits::MAX_LOGIN_BYTES;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::now;
use ringlog_security::sasl::Mechanism;

use super::errors::{Refusal, refused};
use super::handlers::versions;
use super::receiver::Ending;
use super::unserved::{Served, note};

/// What a connection does with the bytes of a request.
pub enum Step {
    /// The request is not part of an authentication, and may be served.
    Serve(Request),
    /// Sends this reply. With it, the authentication may be complete.
    Reply(Bytes, Option<Caller>),
    /// Sends this reply, and closes the connection.
    Last(Bytes),
}

/// The authentication state of one connection.
pub struct Dialogue<'a> {
    security: &'a Security,
    served: &'a [Served],
    state: State,
    /// After SaslHandshake 0, SASL messages have no header.
    is_raw: bool,
    /// A request was served, so the client cannot become another user.
    has_served: bool,
}

enum State {
    Idle,
    Begun(Login),
    /// A token was refused, and the client has to confirm that (RFC 7628).
    Refused,
}

/// Authenticates a client, without reading a byte of its next request. `None`: it was refused.
pub async fn log_in(
    stream: &Stream,
    security: &Security,
    caller: Caller,
    served: Vec<Served>,
) -> Option<Caller> {
    let mut dialogue = Dialogue::new(security, &served);
    let exchange = async {
        loop {
            let length = stream.read_exactly(LENGTH_BYTES).await?.get_i32();
            let bytes = usize::try_from(length).ok().filter(|bytes| *bytes <= MAX_LOGIN_BYTES);
            let bytes = stream.read_exactly(bytes.ok_or(Ending::Length(length))?).await?;
            let (reply, end) = match dialogue.take(bytes.freeze(), &caller).await? {
                Step::Serve(_) => unreachable!("the client needs a login"),
                Step::Reply(reply, done) => (reply, done.map(Some)),
                Step::Last(reply) => (reply, Some(None)),
            };
            stream.send(vec![reply]).await?;
            if let Some(caller) = end {
                return Ok(caller);
            }
        }
    };
    exchange.await.unwrap_or_else(|ending| {
        note(&ending, &served, &caller, security);
        None
    })
}

impl<'a> Dialogue<'a> {
    /// Creates the authentication state of a new connection.
    pub fn new(security: &'a Security, served: &'a [Served]) -> Dialogue<'a> {
        Dialogue { security, served, state: State::Idle, is_raw: false, has_served: false }
    }

    /// Takes a request without its length.
    pub async fn take(&mut self, bytes: Bytes, caller: &Caller) -> Result<Step, Ending> {
        if self.is_raw {
            let (reply, done) = self.authenticate(&bytes, caller).await.map_err(|_| Ending::LoginRefused)?;
            self.is_raw = done.is_none();
            let token = reply.auth_bytes;
            return Ok(Step::Reply([&(token.len() as i32).to_be_bytes(), &token[..]].concat().into(), done));
        }
        let request = match Request::read(bytes) {
            Err(RequestError::Unknown { key, correlation, .. }) if key == ApiKey::ApiVersions as i16 => {
                return Ok(Step::Reply(versions::unsupported(self.served, correlation)?, None));
            }
            request => request?,
        };
        let Request { version, correlation, .. } = request;
        Ok(match ApiKey::try_from(request.key) {
            Ok(ApiKey::ApiVersions) => {
                Step::Reply(encode(version, correlation, &versions::answer(self.served, version))?, None)
            }
            Ok(ApiKey::SaslHandshake) => {
                let reply = self.begin(&request.body()?, caller);
                self.is_raw = version == 0 && reply.error_code == 0;
                Step::Reply(encode(version, correlation, &reply)?, None)
            }
            Ok(ApiKey::SaslAuthenticate) => {
                let code = match self.state {
                    State::Idle => Code::IllegalSaslState,
                    State::Begun(_) | State::Refused => Code::SaslAuthenticationFailed,
                };
                let client = request.client.as_deref().unwrap_or_default().to_owned();
                let asked: SaslAuthenticateRequest = request.body()?;
                match self.authenticate(&asked.auth_bytes, &Caller { client, ..caller.clone() }).await {
                    Ok((reply, done)) => Step::Reply(encode(version, correlation, &reply)?, done),
                    // Clients retry the authentication if the connection is closed without an answer.
                    Err(Refused::Undecided) => return Err(Ending::LoginRefused),
                    Err(Refused::Failed) => {
                        let reply = refused!(SaslAuthenticateResponse::default(), Refusal::new(code, FAILED));
                        Step::Last(encode(version, correlation, &reply)?)
                    }
                }
            }
            _ => self.admit(caller).map(|()| Step::Serve(request))?,
        })
    }

    /// Whether [`take`](Dialogue::take) would accept a request that is not part of an authentication.
    pub fn passes(&mut self, caller: &Caller) -> bool {
        !self.is_raw && self.has_served && self.admit(caller).is_ok()
    }

    /// Checks that the client may send any other request now.
    pub fn admit(&mut self, caller: &Caller) -> Result<(), Ending> {
        if caller.needs_login() {
            return Err(Ending::Login(
                "it does not log in; set `security.protocol` to SASL_SSL or SASL_PLAINTEXT",
            ));
        }
        if !matches!(self.state, State::Idle) {
            return Err(Ending::Login("it sends another request within its login"));
        }
        if caller.expires.is_some_and(|end| end < now()) && !mutant("expired-login-served") {
            return Err(Ending::Login("its login has expired, and it has not renewed it"));
        }
        self.has_served = true;
        Ok(())
    }

    /// Handles SaslHandshake. The connection stays open after an error: franz-go tries its next mechanism.
    fn begin(&mut self, asked: &SaslHandshakeRequest, caller: &Caller) -> SaslHandshakeResponse {
        let may_renew = matches!(caller.proof, Proof::Login(_));
        let is_possible = caller.listener.authentication != Mode::Off
            && matches!(self.state, State::Idle)
            && (may_renew || !self.has_served);
        let error = match Login::begin(self.security, caller, &asked.mechanism) {
            _ if !is_possible => Code::IllegalSaslState.code(),
            Err(_) => Code::UnsupportedSaslMechanism.code(),
            Ok(login) => {
                self.state = State::Begun(login);
                0
            }
        };
        let names = offered(self.security, caller).into_iter().map(|one| text(one.name()));
        SaslHandshakeResponse::default().with_error_code(error).with_mechanisms(names.collect())
    }

    async fn authenticate(
        &mut self,
        token: &[u8],
        caller: &Caller,
    ) -> Result<(SaslAuthenticateResponse, Option<Caller>), Refused> {
        let State::Begun(mut login) = std::mem::replace(&mut self.state, State::Refused) else {
            return Err(Refused::Failed);
        };
        let reply = SaslAuthenticateResponse::default().with_error_message(None);
        let token = if token.len() <= MAX_LOGIN_BYTES { token } else { &[] };
        let answer = match login.step(self.security, caller, token).await {
            Err(Refused::Failed) if login.mechanism == Mechanism::OauthBearer => {
                return Ok((
                    reply.with_auth_bytes(Bytes::from_static(br#"{"status":"invalid_token"}"#)),
                    None,
                ));
            }
            answer => answer?,
        };
        self.state = if answer.done.is_some() { State::Idle } else { State::Begun(login) };
        let reply = reply.with_session_lifetime_ms(answer.lifetime_ms() as i64);
        Ok((reply.with_auth_bytes(answer.token.into()), answer.done))
    }
}
