//! Verifies the certificate of another node of the cluster by its CA, and not by its name.
//!
//! That CA signs only nodes, and a node that accepts a connection cannot check a name either. So names would
//! keep no one out, and nodes could not move to other addresses.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::apart::OtherPort;

#[derive(Debug)]
pub(super) struct NodeVerifier {
    pub trusted: Arc<RootCertStore>,
    pub other_port: Option<Arc<OtherPort>>,
    pub algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = own.try_into()?;
        let verify = |chain: &[CertificateDer<'_>]| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.trusted, chain, now, self.algorithms.all)
        };
        verify(chain)?;
        if let Some(other_port) = &self.other_port {
            other_port.check(&self.trusted, (own, chain, now), |rest| verify(rest).is_ok())?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, own, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, own, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
