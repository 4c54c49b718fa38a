//! The certificates of one side, those that it trusts, and the settings of both sides.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};

use super::apart::{OtherPort, contains};
use super::clients::{ClientVerifier, Shown};
use super::files::{certificates, private_key};
use super::key::certified_key;
use super::nodes::NodeVerifier;
use super::provider::provider;
use super::session::{Session, TlsError};

/// The reactor's wall clock, which a simulation controls.
#[derive(Debug)]
struct Clock;

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        let ms = u64::try_from(crate::platform::wall_clock_ms()).ok()?;
        Some(UnixTime::since_unix_epoch(Duration::from_millis(ms)))
    }
}

/// A certificate with its chain and its private key.
#[derive(Clone, Debug)]
pub struct Identity(Arc<CertifiedKey>);

impl Identity {
    /// Reads the contents of two PEM files, which may be the same one.
    ///
    /// # Errors
    /// If one cannot be read, or the key does not belong to a certificate.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Identity, TlsError> {
        let both = certified_key(certificates(chain)?, &private_key(key)?, &provider())?;
        Ok(Identity(Arc::new(both)))
    }

    /// The first certificate, in DER.
    pub fn certificate(&self) -> &[u8] {
        &self.0.cert[0]
    }

    /// All certificates of its file, in DER.
    pub fn certificates(&self) -> impl Iterator<Item = &[u8]> {
        self.0.cert.iter().map(|certificate| &certificate[..])
    }

    /// Whether the certificate is for this host name or IP address.
    pub fn has_name(&self, host: &str) -> bool {
        let parsed = rustls::server::ParsedCertificate::try_from(&self.0.cert[0]).ok();
        parsed
            .zip(server_name(host).ok())
            .is_some_and(|(parsed, name)| rustls::client::verify_server_name(&parsed, &name).is_ok())
    }

    fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.0).into())
    }
}

/// The CAs whose certificates are trusted.
#[derive(Clone, Debug)]
pub struct Authorities {
    store: Arc<RootCertStore>,
    certificates: Vec<CertificateDer<'static>>,
    other_port: Option<Arc<OtherPort>>,
}

impl Authorities {
    /// Reads the contents of a PEM file with one certificate or more.
    ///
    /// # Errors
    /// If none can be used.
    pub fn from_pem(pem: &[u8]) -> Result<Authorities, TlsError> {
        Authorities::of(certificates(pem)?)
    }

    fn of(certificates: Vec<CertificateDer<'static>>) -> Result<Authorities, TlsError> {
        let mut store = RootCertStore::empty();
        match store.add_parsable_certificates(certificates.iter().cloned()) {
            (0, _) => Err(TlsError::new("no certificate of an authority can be read")),
            _ => Ok(Authorities { store: Arc::new(store), certificates, other_port: None }),
        }
    }

    /// Reads the CAs of the operating system, or the CAs that `SSL_CERT_FILE` or `SSL_CERT_DIR` names. `warn`
    /// is called if that file cannot be used.
    ///
    /// # Errors
    /// If none can be used.
    pub fn of_system(warn: impl FnOnce(String)) -> Result<Authorities, TlsError> {
        let mut found = rustls_native_certs::load_native_certs();
        // `rustls_native_certs` ignores a file with a byte order mark, and an empty file.
        if let Some(path) = std::env::var_os("SSL_CERT_FILE") {
            let file = std::fs::read(&path).map_err(|error| TlsError::new(error.to_string()));
            match file.and_then(|file| certificates(&file)) {
                Ok(mut named) => {
                    named.retain(|one| !found.certs.contains(one));
                    found.certs.append(&mut named);
                }
                Err(error) => warn(format!("SSL_CERT_FILE is ignored: {}: {error}", path.display())),
            }
        }
        Authorities::of(found.certs).map_err(|_| {
            let cause = found.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
            TlsError::new(format!(
                "the system has no authorities{cause}; install `ca-certificates`, or set SSL_CERT_FILE"
            ))
        })
    }

    /// Whether a CA is in both sets.
    pub fn overlaps(&self, other: &Authorities) -> bool {
        self.store.roots.iter().any(|one| contains(&other.store, one))
    }

    /// All certificates of the file, in DER.
    pub fn certificates(&self) -> impl Iterator<Item = &[u8]> {
        self.certificates.iter().map(|certificate| &certificate[..])
    }

    /// Trusts the same CAs, except for certificates that come from the CAs of another port. That matters if
    /// one root is above both. The exception applies to [`Acceptor::new`] and [`Connector::for_nodes`].
    #[must_use]
    pub fn apart_from<'a>(&self, others: impl IntoIterator<Item = &'a Authorities>) -> Authorities {
        let others = others.into_iter().flat_map(|other| &other.store.roots);
        let authorities: Arc<RootCertStore> =
            Arc::new(others.filter(|one| !contains(&self.store, one)).cloned().collect());
        // Without a CA there is no verifier, and nothing to keep apart.
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&authorities), provider());
        let other_port = verifier.build().ok().map(|verifier| Arc::new(OtherPort { authorities, verifier }));
        Authorities { other_port, ..self.clone() }
    }

    fn client_verifier(&self, is_required: bool) -> ClientVerifier {
        let usual = WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.store), provider());
        let usual = if is_required { usual } else { usual.allow_unauthenticated() };
        let usual = usual.build().expect("there is an authority");
        let (trusted, other_port) = (Arc::clone(&self.store), self.other_port.clone());
        ClientVerifier { usual, trusted, other_port, shown: Shown::default() }
    }
}

/// The side that accepts connections.
#[derive(Clone, Debug)]
pub struct Acceptor {
    provider: Arc<CryptoProvider>,
    own: Arc<SingleCertAndKey>,
    verifier: Option<ClientVerifier>,
}

impl Acceptor {
    /// Creates an acceptor. `clients` has the CAs for certificates of clients, and whether each client needs
    /// one.
    pub fn new(own: &Identity, clients: Option<(&Authorities, bool)>) -> Acceptor {
        let verifier = clients.map(|(trusted, is_required)| trusted.client_verifier(is_required));
        Acceptor { provider: provider(), own: own.resolver(), verifier }
    }

    fn settings_with(&self, shown: Shown) -> Arc<ServerConfig> {
        let verifier = match self.verifier.clone() {
            Some(verifier) => Arc::new(ClientVerifier { shown, ..verifier }),
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let mut config = ServerConfig::builder_with_details(Arc::clone(&self.provider), Arc::new(Clock))
            .with_safe_default_protocol_versions()
            .expect("the provider has both versions")
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::clone(&self.own) as _);
        // A resumed session would not check whether the certificate of its client has expired since.
        (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        Arc::new(config)
    }

    /// The settings for one connection of a server on another runtime. The returned function converts an I/O
    /// error of the handshake, if TLS has caused it.
    pub fn settings(&self) -> (Arc<ServerConfig>, impl Fn(&io::Error) -> Option<TlsError> + use<>) {
        let shown = Shown::default();
        let settings = self.settings_with(Arc::clone(&shown));
        (settings, move |error: &io::Error| {
            Some(TlsError::from(error.get_ref()?.downcast_ref::<rustls::Error>()?.clone()).after(&shown))
        })
    }

    /// Begins a connection.
    pub fn accept(&self) -> Session {
        let shown = Shown::default();
        let connection = ServerConnection::new(self.settings_with(Arc::clone(&shown)));
        Session::new(connection.expect("the settings are valid").into(), Some(shown))
    }
}

/// The side that connects.
#[derive(Clone, Debug)]
pub struct Connector(Arc<ClientConfig>);

impl Connector {
    /// Trusts these CAs, and shows `own` if the other side asks for a certificate.
    pub fn new(trusted: &Authorities, own: Option<&Identity>) -> Connector {
        let config = ClientConfig::builder_with_details(provider(), Arc::new(Clock))
            .with_safe_default_protocol_versions()
            .expect("the provider has both versions")
            .with_root_certificates(Arc::clone(&trusted.store));
        Connector(Arc::new(match own {
            Some(own) => config.with_client_cert_resolver(own.resolver()),
            None => config.with_no_client_auth(),
        }))
    }

    /// For connections between the nodes of a cluster: their certificates may have any name.
    pub fn for_nodes(trusted: &Authorities, own: &Identity) -> Connector {
        let Connector(mut config) = Connector::new(trusted, Some(own));
        let verifier = NodeVerifier {
            trusted: Arc::clone(&trusted.store),
            other_port: trusted.other_port.clone(),
            algorithms: provider().signature_verification_algorithms,
        };
        let settings = Arc::make_mut(&mut config);
        settings.dangerous().set_certificate_verifier(Arc::new(verifier));
        // A resumed session would not verify the other node.
        settings.resumption = Resumption::disabled();
        Connector(config)
    }

    /// Does a handshake in memory, to find wrong certificates of nodes before they are used.
    ///
    /// # Errors
    /// Why one side refuses the other.
    pub fn try_with(&self, acceptor: &Acceptor) -> Result<(), TlsError> {
        let (mut client, mut server) = (self.connect("localhost")?, acceptor.accept());
        while client.is_handshaking() || server.is_handshaking() {
            server.decrypt(&client.take_output(), |_| ())?;
            client.decrypt(&server.take_output(), |_| ())?;
        }
        Ok(())
    }

    /// The settings, for a client on another runtime.
    pub fn settings(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.0)
    }

    /// Begins a connection to a host name or an IP address, which the other side's certificate must have.
    ///
    /// # Errors
    /// If no certificate can have this name.
    pub fn connect(&self, host: &str) -> Result<Session, TlsError> {
        Ok(Session::new(ClientConnection::new(Arc::clone(&self.0), server_name(host)?)?.into(), None))
    }
}

fn server_name(host: &str) -> Result<ServerName<'static>, TlsError> {
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
    name.map_err(|_| TlsError::new(format!("no certificate can have the name `{host}`")))
}
