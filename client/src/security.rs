//! How a client encrypts its connections, and how it authenticates.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use ringlog_security::sasl::credential::{Hash, read_secret};
pub use ringlog_security::tls::TlsError;
use ringlog_security::tls::{Authorities, Connector, Identity};

/// The certificates for [`ClientBuilder::tls`](crate::ClientBuilder::tls).
#[derive(Clone, Debug)]
pub struct Tls {
    trusted: Authorities,
    pub(crate) connector: Connector,
}

// A `Tls` never changes, so a builder with one may cross `catch_unwind`.
impl std::panic::UnwindSafe for Tls {}
impl std::panic::RefUnwindSafe for Tls {}

impl Tls {
    /// Trusts the CAs in the contents of a PEM file. The certificate of each broker must have the
    /// host name or the IP address by which the client reaches it.
    ///
    /// # Errors
    /// If there is no certificate.
    pub fn new(authorities: impl AsRef<[u8]>) -> Result<Tls, TlsError> {
        let trusted = Authorities::from_pem(authorities.as_ref())?;
        Ok(Tls { connector: Connector::new(&trusted, None), trusted })
    }

    /// Trusts the CAs of the operating system, or those that `SSL_CERT_FILE` or `SSL_CERT_DIR` names.
    /// It reads files, so call it once.
    ///
    /// # Errors
    /// If the system has none.
    pub fn system() -> Result<Tls, TlsError> {
        let trusted = Authorities::of_system(|why| tracing::warn!("{why}"))?;
        Ok(Tls { connector: Connector::new(&trusted, None), trusted })
    }

    /// Shows this certificate to brokers that ask for one. Both are the contents of PEM files.
    ///
    /// # Errors
    /// If one cannot be read, or the key does not belong to the certificate.
    pub fn certificate(self, chain: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Result<Tls, TlsError> {
        let own = Identity::from_pem(chain.as_ref(), key.as_ref())?;
        Ok(Tls { connector: Connector::new(&self.trusted, Some(&own)), ..self })
    }
}

type TokenSource = AssertUnwindSafe<Box<dyn Fn() -> io::Result<String> + Send + Sync>>;

/// How a client authenticates; for [`ClientBuilder::login`](crate::ClientBuilder::login).
#[derive(Clone)]
pub struct Login(pub(crate) Arc<Methods>);

pub(crate) struct Methods {
    pub usual: Method,
    /// The password with its line end, if it had one: the user may really have that password.
    pub verbatim: Option<Method>,
    /// A broker has accepted `verbatim`.
    pub is_verbatim: AtomicBool,
}

pub(crate) enum Method {
    Scram { hash: Hash, user: String, password: Vec<u8> },
    Token(TokenSource),
}

impl Login {
    /// Authenticates with SCRAM-SHA-256, which does not send the password. A line end after the password, as
    /// in a file, is left out; if the broker refuses that, the password is tried with it.
    pub fn password(user: impl Into<String>, password: impl Into<Vec<u8>>) -> Login {
        Login::scram(Hash::Sha256, &user.into(), &password.into())
    }

    /// Authenticates with SCRAM-SHA-512.
    pub fn password_sha512(user: impl Into<String>, password: impl Into<Vec<u8>>) -> Login {
        Login::scram(Hash::Sha512, &user.into(), &password.into())
    }

    /// Authenticates with OAUTHBEARER, which sends a signed token: use it with TLS. The driver calls `newest`
    /// for each connection, and again before the token expires. `newest` must not block.
    pub fn token(newest: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Login {
        Login::of(Method::Token(AssertUnwindSafe(Box::new(newest))), None)
    }

    fn scram(hash: Hash, user: &str, given: &[u8]) -> Login {
        let with =
            |password: &[u8]| Method::Scram { hash, user: user.to_owned(), password: password.to_vec() };
        let line = read_secret(given).map_or(given, str::as_bytes);
        Login::of(with(line), (line != given).then(|| with(given)))
    }

    fn of(usual: Method, verbatim: Option<Method>) -> Login {
        Login(Arc::new(Methods { usual, verbatim, is_verbatim: AtomicBool::new(false) }))
    }

    /// The verbatim password, or the usual method.
    pub(crate) fn method(&self, is_verbatim: bool) -> &Method {
        self.0.verbatim.as_ref().filter(|_| is_verbatim).unwrap_or(&self.0.usual)
    }

    /// Whether authentication calls code of the application.
    pub(crate) fn has_callback(&self) -> bool {
        matches!(self.0.usual, Method::Token(_))
    }

    pub(crate) fn is_verbatim(&self) -> bool {
        self.0.is_verbatim.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login([secret])")
    }
}
