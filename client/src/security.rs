//! How a client encrypts its connections, and who it says it is.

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
