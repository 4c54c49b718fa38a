//! What a port does first with a new connection: it finds out who the client is, whether it uses TLS, and
//! whether the port allows that.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::{boxed, timeout};
use ringlog_security::access::Principal;
use ringlog_security::tls::certificate::{subject, thumbprint};
use ringlog_security::tls::{Acceptor, TlsError, begins_with_tls};

use super::proxy;
use super::stream::Stream;
use super::tls::{Computed, Failed};
use crate::config::{ListenerConfig, Mode, PeerTls};
use crate::limits::HANDSHAKE_WITHIN;
use crate::security::caller::{Caller, Proof};
use crate::security::state::{CERTIFICATE, NO_LOGIN, Security};
use crate::security::unserved::short;

/// Why a connection is not served. The log has the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotSecured {
    /// The connection is plain, and the port requires TLS.
    Plain,
    /// The connection has ended, or its handshake has failed.
    Failed,
}

/// Identifies the client of a new connection. If it comes from a proxy, the proxy names the client.
#[boxed]
pub async fn identify(
    stream: &mut Stream,
    listener: &Arc<ListenerConfig>,
    security: &Security,
) -> Option<Caller> {
    let direct = Caller::new(Arc::clone(listener), stream.peer_addr().ip(), false);
    let is_proxy =
        listener.proxy_from.iter().any(|proxy| proxy.contains(direct.address) || mutant("any-proxy-trusted"));
    if !is_proxy {
        return Some(direct);
    }
    if let Err(error) = timeout(HANDSHAKE_WITHIN, proxy::read_header(stream)).await.ok()? {
        if error.kind() == ErrorKind::InvalidData {
            security.refuse("a client", &direct, NO_LOGIN, &error.to_string());
        }
        return None;
    }
    // A client behind a proxy is never local: its loopback address is that of the proxy's machine.
    Some(Caller { is_local: false, ..Caller::new(direct.listener, stream.peer_addr().ip(), false) })
}

/// Accepts TLS on a port for clients. Returns the client as its certificate names it.
#[boxed]
pub async fn secure_client(
    stream: &mut Stream,
    caller: Caller,
    security: &Security,
) -> Result<Caller, NotSecured> {
    let (mode, computed) = (caller.listener.tls, Computed::InTurn(&security.turns, caller.address));
    let acceptor = security.node().secrets().acceptor(&caller.listener).filter(|_| mode != Mode::Off);
    secure(stream, acceptor, mode == Mode::Required, computed, ("a client", &caller, security)).await?;
    let caller = Caller { has_tls: stream.has_tls(), ..caller };
    match stream.certificate() {
        Some(certificate) => with_certificate(caller, &certificate, security).ok_or(NotSecured::Failed),
        None => Ok(caller),
    }
}

/// The client that has shown this verified certificate. `None`: it is refused.
pub fn with_certificate(caller: Caller, certificate: &[u8], security: &Security) -> Option<Caller> {
    let caller = Caller { thumbprint: Some(thumbprint(certificate)), ..caller };
    let subject = subject(certificate).unwrap_or_default();
    let rules = security.config().tls_principal.as_ref();
    let user = rules.map_or(Some(subject.clone()), |rules| rules.user_of(&subject));
    match user.filter(|user| !user.is_empty()) {
        Some(user) => {
            let caller = Caller { principal: Principal::user(user), proof: Proof::Certificate, ..caller };
            security.admit(&caller, CERTIFICATE);
            Some(caller)
        }
        // SPIFFE's certificates have only a URI, and one key store may be shared by all clients (KIP-684).
        None if caller.needs_login() => Some(caller),
        None => {
            let reason = match subject.is_empty() {
                true => {
                    "its certificate has no subject, so it needs a listener that requires a login".to_owned()
                }
                false => format!("--tls-principal has no user for the subject `{}`", short(&subject)),
            };
            let claimed = Caller { principal: Principal::user(subject), ..caller };
            security.refuse("a client", &claimed, CERTIFICATE, &reason);
            None
        }
    }
}

/// Accepts TLS on a connection from another node, as `--peer-tls` demands.
#[boxed]
pub async fn secure_node(stream: &mut Stream, security: &Security) -> Result<(), NotSecured> {
    let acceptor = security.node().secrets().for_nodes.as_ref().map(|(acceptor, _)| acceptor.clone());
    let is_required = security.config().peer_tls() == PeerTls::Require && !mutant("plain-peer-taken");
    let node = Caller::node(stream.peer_addr().ip());
    secure(stream, acceptor, is_required, Computed::ForNodes, ("another node", &node, security)).await
}

async fn secure(
    stream: &mut Stream,
    acceptor: Option<Acceptor>,
    is_required: bool,
    computed: Computed<'_>,
    (who, caller, security): (&str, &Caller, &Security),
) -> Result<(), NotSecured> {
    let Some(acceptor) = acceptor else {
        assert!(!is_required, "a node with TLS does not start without its certificate");
        return Ok(());
    };
    let detect = async {
        let first = stream.peek(3).await?;
        if begins_with_tls(&first) {
            stream.accept_tls(acceptor, computed).await?;
        }
        io::Result::Ok(first)
    };
    let (why, reason) = match timeout(HANDSHAKE_WITHIN, detect).await {
        Ok(Ok(first)) if proxy::begins_with_header(&first) => (NotSecured::Failed, proxy::FROM_STRANGER),
        Ok(Ok(_)) if stream.has_tls() || !is_required => return Ok(()),
        Ok(Ok(_)) => (NotSecured::Plain, "it does not use TLS, which this port requires"),
        Ok(Err(error)) => {
            // Only TLS errors are logged: health checks connect and disconnect without one.
            if let Some(error) = error.get_ref().and_then(|error| error.downcast_ref::<Failed>()) {
                refuse_handshake(who, caller, &error.0, security);
            }
            return Err(NotSecured::Failed);
        }
        Err(_) => return Err(NotSecured::Failed),
    };
    security.refuse(who, caller, NO_LOGIN, reason);
    Err(why)
}

/// Notes a handshake that has failed, with the subject of the certificate if one was shown.
pub fn refuse_handshake(who: &str, caller: &Caller, error: &TlsError, security: &Security) {
    let reason = format!("TLS: {error}");
    match error.shown().map(|certificate| subject(certificate).unwrap_or_default()) {
        Some(subject) => {
            let reason = format!("{reason} (subject `{}`)", short(&subject));
            security.refuse(
                who,
                &Caller { principal: Principal::user(subject), ..caller.clone() },
                CERTIFICATE,
                &reason,
            );
        }
        None => security.refuse(who, caller, NO_LOGIN, &reason),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use ringlog_credentials::Authority;
    use ringlog_reactor::net::Listener;
    use ringlog_reactor::{CoreConfig, spawn, yield_now};

    use super::*;
    use crate::config::{BrokerConfig, SecurityConfig};
    use crate::limits::HANDSHAKE_WORKERS;
    use crate::security::node::NodeSecurity;
    use crate::security::secrets::WORKERS;

    /// A simulation has no worker threads.
    #[test]
    fn nodes_shake_hands_while_logins_keep_all_their_workers() {
        let (folder, ca) = (tempfile::tempdir().unwrap(), Authority::new("nodes"));
        let [peer_cert, peer_ca] = [("node", ca.issue("node", &[])), ("ca", ca.pem())].map(|(name, text)| {
            std::fs::write(folder.path().join(name), text).unwrap();
            Some(folder.path().join(name))
        });
        let security = SecurityConfig { peer_cert, peer_ca, ..SecurityConfig::default() };
        let config = BrokerConfig { security, ..BrokerConfig::default() }.into();
        let gate = Arc::new(RwLock::new(()));
        let _closed = gate.write().unwrap();
        let test = async {
            let security = Security::new(NodeSecurity::load(&config).await.unwrap().0);
            for gate in vec![Arc::clone(&gate); HANDSHAKE_WORKERS] {
                spawn(WORKERS.run(move || drop(gate.read()))).detach();
            }
            yield_now().await;
            let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
            let dialing = spawn(Stream::connect(listener.local_addr(), security.node().connector()));
            let mut accepted = Stream::from(listener.accept().await.unwrap().0);
            assert_eq!(secure_node(&mut accepted, &security).await, Ok(()));
            assert!(dialing.await.unwrap().has_tls());
        };
        ringlog_reactor::run(CoreConfig::default(), test).unwrap();
    }
}
