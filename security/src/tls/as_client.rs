//! Verifies the chain of a server as its clients do, without their root CA, which a server does not have.
//!
//! A placeholder with the name of that CA replaces it. So only the last signature is not checked.

use std::time::Duration;

use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, TrustAnchor,
    UnixTime,
};
use rustls::server::ParsedCertificate;

use super::chain::Link;
use super::provider::provider;
use super::{Identity, TlsError};

/// In DER: `NULL` as the algorithm, which no real key has, and a key of one byte.
const PLACEHOLDER_KEY: &[u8] = &[0x30, 2, 5, 0, 3, 2, 0, 0];
const PLACEHOLDER_ALGORITHM: AlgorithmIdentifier = AlgorithmIdentifier::from_slice(&[5, 0]);

/// Accepts each signature of this algorithm, if the key is the placeholder.
#[derive(Debug)]
struct ByPlaceholder(AlgorithmIdentifier);

impl SignatureVerificationAlgorithm for ByPlaceholder {
    fn verify_signature(&self, _: &[u8], _: &[u8], _: &[u8]) -> Result<(), InvalidSignature> {
        Ok(())
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        PLACEHOLDER_ALGORITHM
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0
    }
}

/// Verifies the server's own chain for a client that trusts the issuer of `last`. This finds mistakes in a
/// file; it must not decide whether another side is trusted.
///
/// # Errors
/// Why that client would refuse the chain. The names of hosts are not compared.
pub fn verify(own: &Identity, last: &Link, now_ms: i64) -> Result<(), TlsError> {
    let root = TrustAnchor {
        subject: last.issuer_contents().to_vec().into(),
        subject_public_key_info: PLACEHOLDER_KEY.into(),
        name_constraints: None,
    };
    let real = provider().signature_verification_algorithms.all;
    let unchecked: Vec<_> = real.iter().map(|one| ByPlaceholder(one.signature_alg_id())).collect();
    let mut algorithms: Vec<&dyn SignatureVerificationAlgorithm> = real.to_vec();
    algorithms.extend(unchecked.iter().map(|one| one as &dyn SignatureVerificationAlgorithm));
    let all: Vec<CertificateDer<'_>> = own.certificates().map(CertificateDer::from).collect();
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms.try_into().unwrap_or(0)));
    let (leaf, roots) = (ParsedCertificate::try_from(&all[0])?, RootCertStore { roots: vec![root] });
    Ok(verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &all[1..], now, &algorithms)?)
}
