//! The chain from a certificate up to its root, as far as a file has it.
//!
//! Files also have certificates that no client needs, such as a CA beside its renewal. Those do not count.

use std::ops::RangeInclusive;

use super::certificate::printed;
use super::der::Reader;
use super::x509::Certificate;

/// One certificate of a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Link {
    /// As [`subject`](super::certificate::subject) prints it.
    pub subject: String,
    /// When the certificate is valid, in Unix milliseconds.
    pub validity_ms: RangeInclusive<i64>,
    /// The certificate is its own issuer.
    pub is_root: bool,
    /// The certificate's extended key usage allows a TLS server.
    pub is_for_servers: bool,
    name: Name,
    issuer: Name,
}

/// A name in DER, and the id of the key, if the certificate has one.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Name(Vec<u8>, Option<Vec<u8>>);

impl Name {
    fn fits(&self, other: &Name) -> bool {
        self.0 == other.0 && self.1.as_ref().zip(other.1.as_ref()).is_none_or(|(one, other)| one == other)
    }
}

impl Link {
    /// Reads a certificate. `None` if the bytes are not a certificate.
    pub fn read(der: &[u8]) -> Option<Link> {
        let certificate = Certificate::read(der)?;
        let name = Name(certificate.subject.raw.to_vec(), certificate.subject_key_id().map(Vec::from));
        let issuer = Name(certificate.issuer.raw.to_vec(), certificate.issuer_key_id().map(Vec::from));
        Some(Link {
            subject: printed(&certificate.subject),
            is_root: name.fits(&issuer),
            is_for_servers: certificate.allows_servers().unwrap_or(true),
            validity_ms: certificate.validity_ms,
            name,
            issuer,
        })
    }

    /// Whether this certificate names `ca` as its issuer. The signature is not checked.
    pub fn is_issued_by(&self, ca: &Link) -> bool {
        !self.is_root && self.issuer.fits(&ca.name)
    }

    /// Whether both name the same issuer.
    pub fn has_issuer_of(&self, other: &Link) -> bool {
        self.issuer.fits(&other.issuer)
    }

    /// The name of the issuer in DER, without its tag and its length.
    pub(super) fn issuer_contents(&self) -> &[u8] {
        Reader(&self.issuer.0).element().map_or(&[], |name| name.contents)
    }
}

/// The first certificate, its issuer, and so on. Among several issuers, it prefers one that is valid at
/// `now_ms`, and then the one that expires last.
pub fn chain<'a>(mut certificates: impl Iterator<Item = &'a [u8]>, now_ms: i64) -> Vec<Link> {
    let mut chain: Vec<Link> = certificates.next().and_then(Link::read).into_iter().collect();
    let mut rest: Vec<Link> = certificates.filter_map(Link::read).collect();
    while let Some(last) = chain.last() {
        let issuers = rest.extract_if(.., |ca| last.is_issued_by(ca));
        let best = issuers.max_by_key(|ca| (ca.validity_ms.contains(&now_ms), *ca.validity_ms.end()));
        let Some(best) = best else { break };
        chain.push(best);
    }
    chain
}

/// The CAs of a file, without those that the file also has with a later expiry.
pub fn authorities<'a>(certificates: impl Iterator<Item = &'a [u8]>) -> Vec<Link> {
    let all: Vec<Link> = certificates.filter_map(Link::read).collect();
    let is_renewed = |ca: &Link| {
        all.iter().any(|other| other.name.fits(&ca.name) && other.validity_ms.end() > ca.validity_ms.end())
    };
    all.iter().filter(|ca| !is_renewed(ca)).cloned().collect()
}
