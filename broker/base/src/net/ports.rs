//! What a port does first with a new connection: it finds out whether it has TLS, and whether it may.

use std::io::ErrorKind;
use std::sync::Arc;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::{Workers, timeout};
use ringlog_security::access::Principal;
use ringlog_security::tls::Acceptor;

use super::stream::Stream;
use crate::config::{ListenerConfig, Mode, PeerTls};
use crate::limits::HANDSHAKE_WITHIN;
use crate::security::caller::{Caller, Proof};
use crate::security::secrets::{NODE_WORKERS, WORKERS};
use crate::security::state::Security;
use crate::security::unserved::short;

/// Why a connection is not served. The log has the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotSecured {
    /// It is plain, and the port requires TLS.
    Plain,
    /// It has ended, or its handshake has failed.
    Failed,
}

/// For a port of clients. Returns the client as its certificate names it.
pub async fn secure_client(
    stream: &mut Stream,
    listener: &Arc<ListenerConfig>,
    security: &Security,
) -> Result<Caller, NotSecured> {
    let acceptor = security.node().secrets().acceptor(listener).filter(|_| listener.tls != Mode::Off);
    secure(stream, acceptor, listener.tls == Mode::Required, ("a client", &WORKERS, security)).await?;
    let caller = Caller::new(Arc::clone(listener), stream.peer_addr().ip(), stream.has_tls());
    let Some(subject) = stream.subject() else { return Ok(caller) };
    let user = security
        .config()
        .tls_principal
        .as_ref()
        .map_or(Some(subject.clone()), |rules| rules.user_of(&subject));
    let Some(user) = user.filter(|user| !user.is_empty()) else {
        let reason = format!("--tls-principal has no user for the subject `{}`", short(&subject));
        security.unserved.note("a client", caller.address, &reason);
        return Err(NotSecured::Failed);
    };
    let caller = Caller { principal: Principal::user(user), proof: Proof::Certificate, ..caller };
    security.audit.tried(&caller, "login", "certificate", None);
    Ok(caller)
}

/// Accepts TLS on a connection from another node, as `--peer-tls` demands.
pub async fn secure_node(stream: &mut Stream, security: &Security) -> Result<(), NotSecured> {
    let acceptor = security.node().secrets().for_nodes.as_ref().map(|(acceptor, _)| acceptor.clone());
    let is_required = security.config().peer_tls() == PeerTls::Require && !mutant("plain-peer-taken");
    let workers = if mutant("nodes-wait-for-logins") { &WORKERS } else { &NODE_WORKERS };
    secure(stream, acceptor, is_required, ("another node", workers, security)).await
}

async fn secure(
    stream: &mut Stream,
    acceptor: Option<Acceptor>,
    is_required: bool,
    (who, workers, security): (&str, &Workers, &Security),
) -> Result<(), NotSecured> {
    let Some(acceptor) = acceptor else {
        assert!(!is_required, "a node with TLS does not start without its certificate");
        return Ok(());
    };
    let (why, reason) = match timeout(HANDSHAKE_WITHIN, stream.detect_tls(acceptor, workers)).await {
        Ok(Ok(())) if stream.has_tls() || !is_required => return Ok(()),
        Ok(Ok(())) => (NotSecured::Plain, "it does not use TLS, which this port requires".to_owned()),
        Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => (NotSecured::Failed, error.to_string()),
        // Health checks connect and leave.
        Ok(Err(_)) | Err(_) => return Err(NotSecured::Failed),
    };
    security.unserved.note(who, stream.peer_addr().ip(), &reason);
    Err(why)
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use ringlog_reactor::net::Listener;
    use ringlog_reactor::{CoreConfig, spawn, yield_now};
    use ringlog_security::testing::Authority;

    use super::*;
    use crate::config::{BrokerConfig, SecurityConfig};
    use crate::limits::HANDSHAKE_WORKERS;
    use crate::security::node::NodeSecurity;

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
