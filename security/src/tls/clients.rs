//! Verifies the side that connects, and keeps the certificate that it has shown: `rustls` forgets one that it
//! refuses, and the audit record needs its subject.

use std::sync::{Arc, OnceLock};

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use super::apart::OtherPort;

/// The certificate that the other side of one connection has shown, in DER.
pub(super) type Shown = Arc<OnceLock<Vec<u8>>>;

/// The verifier of one connection. It refuses the certificates of the other port.
#[derive(Clone, Debug)]
pub(super) struct ClientVerifier {
    pub usual: Arc<dyn ClientCertVerifier>,
    pub trusted: Arc<RootCertStore>,
    pub other_port: Option<Arc<OtherPort>>,
    pub shown: Shown,
}

impl ClientCertVerifier for ClientVerifier {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.shown.get_or_init(|| leaf.to_vec());
        let verified = self.usual.verify_client_cert(leaf, chain, now)?;
        let verify = |rest: &[CertificateDer<'_>]| self.usual.verify_client_cert(leaf, rest, now).is_ok();
        if let Some(other_port) = &self.other_port {
            other_port.check(&self.trusted, (leaf, chain, now), verify)?;
        }
        Ok(verified)
    }

    fn client_auth_mandatory(&self) -> bool {
        self.usual.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
