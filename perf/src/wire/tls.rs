//! The client's side of TLS on a blocking socket.

use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use ringlog_security::tls::provider;
use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::socket::connect;
use crate::failure::Failure;

/// Makes connections, each with a full handshake.
pub struct TlsClient(Arc<ClientConfig>);

impl TlsClient {
    /// `authority` is the CA that has signed the broker's certificate, and `own` is a certificate with its
    /// key. Both are PEM.
    pub fn new(authority: &str, own: Option<&str>) -> Result<TlsClient, Failure> {
        let mut trusted = RootCertStore::empty();
        trusted.add(CertificateDer::from_pem_slice(authority.as_bytes())?)?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(trusted);
        let mut config = match own.map(str::as_bytes) {
            Some(own) => builder.with_client_auth_cert(
                vec![CertificateDer::from_pem_slice(own)?],
                PrivateKeyDer::from_pem_slice(own)?,
            )?,
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(TlsClient(config.into()))
    }

    /// Connects, and does the handshake.
    pub fn connect(&self, address: SocketAddr) -> Result<StreamOwned<ClientConnection, TcpStream>, Failure> {
        let mut session = ClientConnection::new(Arc::clone(&self.0), address.ip().into())?;
        let mut socket = connect(address)?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }
        Ok(StreamOwned::new(session, socket))
    }
}
