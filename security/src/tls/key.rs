//! Finds the certificate that belongs to a private key.

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivateSec1KeyDer};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{Error, RootCertStore};

use super::session::TlsError;

/// In an EC key: the version, and the tag of the secret.
const BEFORE_SECRET: [u8; 4] = [2, 1, 1, 4];

/// The key with its chain, which then begins with the certificate of the key.
pub(super) fn certified_key(
    mut chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TlsError> {
    let pair = |certificate: &CertificateDer<'static>| {
        let with = |key| CertifiedKey::from_der(vec![certificate.clone()], key, provider);
        with(key.clone_key())
            .or_else(|error| with_public_part(key, certificate).and_then(|key| with(key).ok()).ok_or(error))
    };
    let mut errors = Vec::new();
    // A file with the root first has the chain backwards. The key of a CA further down is a mistake.
    let backwards = chain.windows(2).take_while(|two| names(&two[1], &two[0])).count();
    for at in 0..=backwards {
        match pair(&chain[at]) {
            Ok(both) => {
                chain[..=at].reverse();
                return Ok(CertifiedKey::new(chain, both.key));
            }
            Err(error) => errors.push(error),
        }
    }
    let unreadable = errors.iter().position(|error| matches!(error, Error::InvalidCertificate(_)));
    Err(match errors.swap_remove(unreadable.unwrap_or(0)) {
        Error::General(_) => TlsError::new(
            "the key must be RSA with 2048 to 4096 bits (not of the type RSA-PSS), ECDSA with P-256, P-384 or P-521, or Ed25519, and belong to the certificate",
        ),
        Error::InvalidCertificate(_) => TlsError::new(
            "the certificate is not X.509 version 3; sign it with an extension, such as subjectAltName",
        ),
        error => error.into(),
    })
}

/// Whether a certificate contains the subject of `other`, as it does if `other` is its issuer.
fn names(certificate: &CertificateDer<'_>, other: &CertificateDer<'_>) -> bool {
    let mut read = RootCertStore::empty();
    let Ok(()) = read.add(other.clone()) else { return false };
    let subject = &read.roots[0].subject[..];
    !subject.is_empty() && certificate.windows(subject.len()).any(|part| part == subject)
}

/// The secret of an EC key, if it has one of these lengths.
pub(super) fn ec_secret<'a>(der: &'a [u8], lengths: &[u8]) -> Option<&'a [u8]> {
    let at = der.windows(5).position(|start| start[..4] == BEFORE_SECRET && lengths.contains(&start[4]))?;
    der[at + 5..].get(..usize::from(der[at + 4]))
}

/// An EC key (RFC 5915) with the public part from a certificate. `keytool` leaves that part out. `ring` needs
/// it, and checks that the two belong together.
fn with_public_part(
    key: &PrivateKeyDer<'_>,
    certificate: &CertificateDer<'_>,
) -> Option<PrivateKeyDer<'static>> {
    // The length of a secret of P-256 or P-384.
    let secret = ec_secret(key.secret_der(), &[32, 48])?;
    let point_bytes = 1 + 2 * secret.len() as u8;
    let public = ParsedCertificate::try_from(certificate).ok()?.subject_public_key_info();
    let point = &public[public.len().checked_sub(point_bytes.into())?..];
    let fields = [
        &BEFORE_SECRET[..],
        &[secret.len() as u8],
        secret,
        &[0xA1, point_bytes + 3, 3, point_bytes + 1, 0],
        point,
    ]
    .concat();
    let length = fields.len() as u8;
    let header: &[u8] = if length < 0x80 { &[0x30, length] } else { &[0x30, 0x81, length] };
    Some(PrivateSec1KeyDer::from([header, &fields].concat()).into())
}
