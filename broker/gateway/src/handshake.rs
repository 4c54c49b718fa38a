//! The first packets of a client and its authentication, on shard 0. Until they are done, the client counts
//! among the handshakes, which are bounded and cannot keep out other clients.
//!
//! Invariant: a web page of another origin gets in only with a checked password or token, because a browser
//! connects for any page, also to loopback and with the user's certificate. Tested by
//! `a_page_of_another_origin_needs_a_password`.

use std::rc::Rc;

use bytes::{Buf, BytesMut};
use ringlog_broker_base::config::Mode;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_base::security::login::{FAILED, Login, NOT_NOW, Refused};
use ringlog_broker_base::security::state::{NO_LOGIN, Security};
use ringlog_broker_base::security::unserved::short;
use ringlog_broker_engine::ops::gateways;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{now, sleep};
use ringlog_security::sasl::Mechanism;

use crate::input::Input;
use crate::limits::{LEVEL_AWAITED_FOR, MAX_HANDSHAKE_BYTES, RETRY_AFTER};
use crate::refusal::{Cause, Refusal};
use crate::websocket::{self, BINARY, Frames, TEXT};

/// With this user name, the password is a token.
pub const TOKEN_USER: &str = "$token";

/// A client that may be served.
pub struct Accepted {
    pub caller: Caller,
    pub serve: Serve,
}

/// Serves a client on its core.
pub type Serve = Box<dyn FnOnce(&Services, Stream, Caller) + Send>;

/// A client before it moves to its core.
pub struct Handshake<'a> {
    stream: &'a Stream,
    pub security: &'a Security,
    cores: &'a Cores,
    pub caller: Caller,
    pub input: Input,
    received: usize,
    foreign_origin: Option<String>,
}

impl<'a> Handshake<'a> {
    pub fn new(
        stream: &'a Stream,
        security: &'a Security,
        cores: &'a Cores,
        caller: Caller,
    ) -> Handshake<'a> {
        Handshake {
            stream,
            security,
            cores,
            caller,
            input: Input::default(),
            received: 0,
            foreign_origin: None,
        }
    }

    /// Receives more bytes. `None`: the connection has ended, or has sent too many.
    pub async fn fill(&mut self) -> Option<()> {
        if self.received > MAX_HANDSHAKE_BYTES {
            self.note(&format!("it has sent more than {} KiB before its login", MAX_HANDSHAKE_BYTES >> 10));
            return None;
        }
        if self.input.has_ended() {
            return None;
        }
        let received =
            self.stream.recv_once(2048.max(self.received)).await.ok().filter(|bytes| !bytes.is_empty())?;
        self.received += received.len();
        self.add(&received).await
    }

    async fn add(&mut self, received: &[u8]) -> Option<()> {
        let replies = self.input.add(received);
        self.stream.send(vec![replies.freeze()]).await.ok()
    }

    /// Sends one packet. `is_text`: a WebSocket sends the packet as a text message.
    pub async fn send(&self, packet: BytesMut, is_text: bool) -> Option<()> {
        let mut header = BytesMut::new();
        if self.input.websocket.is_some() {
            websocket::put_header(&mut header, if is_text { TEXT } else { BINARY }, packet.len());
        }
        self.stream.send(vec![header.freeze(), packet.freeze()]).await.ok()
    }

    /// Logs why the client is not served.
    pub fn note(&self, why: &str) {
        let who = format!("a client of {}", self.caller.listener.protocol.to_uppercase());
        self.security.unserved.note(&who, self.caller.address, why);
    }

    /// Upgrades the connection, if it begins with a request of HTTP.
    pub async fn accept_websocket(&mut self, subprotocols: &[&str]) -> Option<()> {
        while self.input.bytes.len() < 4 && b"GET ".starts_with(&self.input.bytes) {
            self.fill().await?;
        }
        while self.input.bytes.starts_with(b"GET ") {
            match websocket::upgrade(&self.input.bytes, subprotocols) {
                Ok(None) => self.fill().await?,
                Ok(Some(upgrade)) => {
                    self.stream.send(vec![upgrade.response.into()]).await.ok()?;
                    let mut rest = std::mem::take(&mut self.input.bytes);
                    rest.advance(upgrade.bytes);
                    self.input.websocket = Some(Box::<Frames>::default());
                    self.foreign_origin = upgrade.foreign_origin;
                    return self.add(&rest).await;
                }
                Err(response) => return self.stream.send(vec![response.into()]).await.ok().and(None),
            }
        }
        Some(())
    }

    /// Authenticates the client by a name and a password, or else by its certificate. `client` is the id that
    /// the client has sent.
    pub async fn authenticate(
        &mut self,
        credentials: Option<(&str, &[u8])>,
        client: &str,
    ) -> Result<(), Refusal> {
        client[..client.floor_char_boundary(256)].clone_into(&mut self.caller.client);
        self.caller = authenticate(self.security, &self.caller, credentials).await?;
        let listed = self.security.node().config.gateways.websocket_origins.as_deref().unwrap_or_default();
        let is_checked = matches!(self.caller.proof, Proof::Login(_)) || mutant("origin-unchecked");
        if let Some(origin) =
            self.foreign_origin.as_ref().filter(|origin| !is_checked && !listed.contains(origin))
        {
            let why = format!(
                "a page of `{}` needs its origin in --websocket-origins, or the login of a user",
                short(origin)
            );
            self.security.refuse("a client", &self.caller, NO_LOGIN, &why);
            return Err(Cause::Denied.because(why));
        }
        self.await_level().await
    }

    async fn await_level(&self) -> Result<(), Refusal> {
        let until = now() + LEVEL_AWAITED_FOR;
        while self.cores.call(HOME_SHARD, async |home: Rc<Shard>| gateways::are_possible(&home)).await
            != Some(true)
        {
            if now() > until {
                let why = "this protocol needs feature level 7; see `ringlog cluster upgrade`";
                self.note(why);
                return Err(Cause::Unavailable.because(why));
            }
            sleep(RETRY_AFTER).await;
        }
        Ok(())
    }

    /// Ends the handshake. `serve` runs on the client's core.
    pub fn pass_on(
        self,
        serve: impl FnOnce(&Services, (Stream, Caller, Input)) + Send + 'static,
    ) -> Accepted {
        // The buffer of an idle client must not stay as large as its first packets.
        let input = Input { bytes: self.input.bytes[..].into(), ..self.input };
        Accepted {
            caller: self.caller,
            serve: Box::new(move |services, stream, caller| serve(services, (stream, caller, input))),
        }
    }
}

/// Checks credentials, and returns the authenticated client.
pub async fn authenticate(
    security: &Security,
    caller: &Caller,
    credentials: Option<(&str, &[u8])>,
) -> Result<Caller, Refusal> {
    // RabbitMQ's client libraries send these default credentials if the application names no user.
    let is_default = |&(user, password): &(&str, &[u8])| {
        (user, password) == ("guest", b"guest")
            && !caller.needs_login()
            && security.credentials(user).is_empty()
    };
    let credentials =
        credentials.filter(|given| caller.listener.authentication != Mode::Off && !is_default(given));
    let (mechanism, message) = match credentials {
        None if caller.needs_login() => {
            let why = "it has sent no user and password, and this port requires a login";
            security.refuse("a client", caller, NO_LOGIN, why);
            return Err(Cause::Denied.because("this port requires a user and a password"));
        }
        None => return Ok(caller.clone()),
        Some((TOKEN_USER, token)) => {
            (Mechanism::OauthBearer, [b"n,,\x01auth=Bearer ", token, b"\x01\x01"].concat())
        }
        Some((user, password)) => (Mechanism::Plain, [b"\0", user.as_bytes(), b"\0", password].concat()),
    };
    let mut login = Login::begin(security, caller, mechanism.name()).map_err(|why| {
        let is_private = caller.has_tls || caller.is_local || caller.listener.is_insecure;
        Cause::Denied.because(if is_private {
            why
        } else {
            "a password or a token needs TLS, or a broker with --insecure".to_owned()
        })
    })?;
    match login.step(security, caller, &message).await {
        Ok(answer) => Ok(answer.done.expect("these mechanisms have one step")),
        Err(Refused::Failed) => Err(Cause::Denied.because(FAILED)),
        Err(Refused::Undecided) => Err(Cause::Unavailable.because(NOT_NOW)),
    }
}
