//! The chain from a certificate up to its root, as far as a file has it.
//!
//! Files also have certificates that no client needs, such as a CA beside its renewal. Those do not count.

use std::ops::RangeInclusive;

use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;

use super::certificate::{subject, validity_ms};

/// One certificate of a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Link {
    /// As [`subject`] prints it.
    pub subject: String,
    /// When it is valid, in Unix milliseconds.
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
    /// `None` if the bytes are no certificate.
    pub fn read(der: &[u8]) -> Option<Link> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let (name, issuer) = names(&certificate);
        let usage = certificate.extended_key_usage().ok().flatten();
        Some(Link {
            subject: subject(der).unwrap_or_default(),
            validity_ms: validity_ms(der)?,
            is_root: name.fits(&issuer),
            is_for_servers: usage.is_none_or(|usage| usage.value.server_auth || usage.value.any),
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
        Any::from_der(&self.issuer.0).map_or(&[], |(_, name)| name.data)
    }
}

fn names(certificate: &X509Certificate<'_>) -> (Name, Name) {
    let mut name = Name(certificate.subject().as_raw().to_vec(), None);
    let mut issuer = Name(certificate.issuer().as_raw().to_vec(), None);
    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => name.1 = Some(id.0.to_vec()),
            ParsedExtension::AuthorityKeyIdentifier(ca) => {
                issuer.1 = ca.key_identifier.as_ref().map(|id| id.0.to_vec());
            }
            _ => {}
        }
    }
    (name, issuer)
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
