//! Keeps the certificates of two ports apart, if one root is above the CAs of both.
//!
//! Invariant: a certificate counts only for the port whose CA is the first one above it. The other side
//! chooses which intermediates it sends, so a certificate must be valid without those of the other port.
//! Tested by `no_certificate_is_valid_on_both_ports`.
//!
//! An intermediate that the CAs of both ports have signed is not found if the other side sends only one of
//! its two certificates. It counts for one port only when it is in the file of that port.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, Error, RootCertStore};

use crate::platform::marks::mutant;

/// Whether the store has this CA. A CA that was issued again, or cross-signed, keeps its name and its key.
pub(super) fn contains(store: &RootCertStore, ca: &TrustAnchor<'_>) -> bool {
    let is_same = |one: &TrustAnchor<'_>| {
        one.subject == ca.subject && one.subject_public_key_info == ca.subject_public_key_info
    };
    store.roots.iter().any(is_same)
}

/// The intermediates that are not CAs of the store.
fn without<'a>(chain: &[CertificateDer<'a>], store: &RootCertStore) -> Vec<CertificateDer<'a>> {
    let is_other = |certificate: &&CertificateDer<'a>| {
        let mut read = RootCertStore::empty();
        read.add((*certificate).clone()).is_ok() && !contains(store, &read.roots[0])
    };
    chain.iter().filter(is_other).cloned().collect()
}

/// The CAs of the other port.
#[derive(Debug)]
pub(super) struct OtherPort {
    pub authorities: Arc<RootCertStore>,
    pub verifier: Arc<dyn ClientCertVerifier>,
}

impl OtherPort {
    /// Checks a certificate that `verify` has accepted with the whole chain, for the port that trusts `own`.
    pub fn check(
        &self,
        own: &RootCertStore,
        (leaf, chain, now): (&CertificateDer<'_>, &[CertificateDer<'_>], UnixTime),
        verify: impl FnOnce(&[CertificateDer<'_>]) -> bool,
    ) -> Result<(), Error> {
        let rest = without(chain, &self.authorities);
        let needs_other_ca = rest != chain && !verify(&rest);
        let is_valid_there = self.verifier.verify_client_cert(leaf, &without(chain, own), now).is_ok();
        if (needs_other_ca || is_valid_there) && !mutant("certificate-for-both-ports") {
            Err(CertificateError::ApplicationVerificationFailure.into())
        } else {
            Ok(())
        }
    }
}
