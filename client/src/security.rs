//! How a client encrypts its connections, and who it says it is.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::{fmt, io};

use ringlog_security::sasl::credential::Hash;
pub use ringlog_security::tls::TlsError;
use ringlog_security::tls::{Authorities, Connector, Identity};

/// The certificates for [`ClientBuilder::tls`](crate::ClientBuilder::tls).
#[derive(Clone, Debug)]
pub struct Tls {
    trusted: Authorities,
    pub(crate) connector: Connector,
}

// It never changes, so a builder with it may cross `catch_unwind`.
impl std::panic::UnwindSafe for Tls {}
impl std::panic::RefUnwindSafe for Tls {}

impl Tls {
    /// Trusts the authorities in the contents of a PEM file. The certificate of each broker must have the
    /// host name or the IP address by which the client reaches it.
    ///
    /// # Errors
    /// If there is no certificate.
    pub fn new(authorities: impl AsRef<[u8]>) -> Result<Tls, TlsError> {
        let trusted = Authorities::from_pem(authorities.as_ref())?;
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

/// How a client logs in; for [`ClientBuilder::login`](crate::ClientBuilder::login).
#[derive(Clone)]
pub struct Login(pub(crate) Arc<Method>);

pub(crate) enum Method {
    Scram { hash: Hash, user: String, password: Vec<u8> },
    Token(TokenSource),
}

impl Login {
    /// With SCRAM-SHA-256, which does not send the password.
    pub fn password(user: impl Into<String>, password: impl Into<Vec<u8>>) -> Login {
        Login(Arc::new(Method::Scram { hash: Hash::Sha256, user: user.into(), password: password.into() }))
    }

    /// With SCRAM-SHA-512.
    pub fn password_sha512(user: impl Into<String>, password: impl Into<Vec<u8>>) -> Login {
        Login(Arc::new(Method::Scram { hash: Hash::Sha512, user: user.into(), password: password.into() }))
    }

    /// With OAUTHBEARER, which sends a signed token: use it with TLS. The driver calls `newest` for each
    /// connection, and again before the token expires. It must not block.
    pub fn token(newest: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Login {
        Login(Arc::new(Method::Token(AssertUnwindSafe(Box::new(newest)))))
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login([secret])")
    }
}
