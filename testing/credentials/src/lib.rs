//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Certificates and tokens for tests. All keys are Ed25519, whose signatures have a fixed length: so a
//! simulation sends the same number of bytes in each run of a seed.
#![forbid(unsafe_code)]

use std::ops::Range;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, KeyPair, NameConstraints, PKCS_ED25519, SigningKey,
};

/// Signs certificates and tokens.
pub struct Authority(CertifiedIssuer<'static, KeyPair>, String);

/// Why an intermediate must not sign the certificate of a server.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Flaw {
    /// The intermediate has `CA:FALSE`.
    NoCa,
    /// The intermediate's name constraints allow only `example.com`.
    OtherNames,
    /// The intermediate's extended key usage is only `clientAuth`.
    OnlyClients,
}

fn unsigned(name: &str, hosts: &[&str]) -> (CertificateParams, KeyPair) {
    let hosts: Vec<String> = hosts.iter().map(|host| host.to_string()).collect();
    let mut certificate = CertificateParams::new(hosts).expect("valid names");
    certificate.distinguished_name.push(DnType::CommonName, name);
    certificate.serial_number = Some(1.into());
    certificate.not_before = rcgen::date_time_ymd(1970, 1, 1);
    (certificate, KeyPair::generate_for(&PKCS_ED25519).expect("a key"))
}

/// Makes a certificate valid from the beginning of one year to that of another.
fn limit(certificate: &mut CertificateParams, years: Range<i32>) {
    certificate.not_before = rcgen::date_time_ymd(years.start, 1, 1);
    certificate.not_after = rcgen::date_time_ymd(years.end, 1, 1);
}

impl Authority {
    /// A CA with a new key.
    pub fn new(name: &str) -> Authority {
        let (mut certificate, key) = unsigned(name, &[]);
        certificate.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Authority(CertifiedIssuer::self_signed(certificate, key).expect("a certificate"), name.to_owned())
    }

    /// Another certificate for the name and the key of this CA, signed by `issuer`: an intermediate, a
    /// cross-signed CA or a renewal. It is valid from the beginning of one year to that of another.
    pub fn signed_by(&self, issuer: &Authority, years: Range<i32>) -> String {
        let (mut certificate, _) = unsigned(&self.1, &[]);
        certificate.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        limit(&mut certificate, years);
        certificate.signed_by(self.0.key(), &issuer.0).expect("a certificate").pem()
    }

    /// An intermediate with the name and the key of this CA, and a flaw.
    pub fn with_flaw(&self, issuer: &Authority, flaw: Flaw) -> String {
        let (mut certificate, _) = unsigned(&self.1, &[]);
        certificate.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        match flaw {
            Flaw::NoCa => certificate.is_ca = IsCa::ExplicitNoCa,
            Flaw::OtherNames => {
                let permitted_subtrees = vec![GeneralSubtree::DnsName("example.com".into())];
                certificate.name_constraints =
                    Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
            }
            Flaw::OnlyClients => certificate.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
        }
        certificate.signed_by(self.0.key(), &issuer.0).expect("a certificate").pem()
    }

    /// The CA's certificate in PEM.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate for `CN=name` and these hosts, and its key, in one PEM text.
    pub fn issue(&self, name: &str, hosts: &[&str]) -> String {
        self.issue_until(name, hosts, 4000)
    }

    /// A certificate that expires when this year begins, and its key.
    pub fn issue_until(&self, name: &str, hosts: &[&str], year: i32) -> String {
        self.issue_for(name, hosts, 1970..year)
    }

    /// A certificate and its key that are valid from the beginning of one year to that of another.
    pub fn issue_for(&self, name: &str, hosts: &[&str], years: Range<i32>) -> String {
        let (mut certificate, key) = unsigned(name, hosts);
        limit(&mut certificate, years);
        certificate.signed_by(&key, &self.0).expect("a certificate").pem() + &key.serialize_pem()
    }

    /// A certificate and its key that are valid for the first days of a year.
    pub fn issue_for_days(&self, name: &str, hosts: &[&str], year: i32, days: u8) -> String {
        let (mut certificate, key) = unsigned(name, hosts);
        (certificate.not_before, certificate.not_after) =
            (rcgen::date_time_ymd(year, 1, 1), rcgen::date_time_ymd(year, 1, 1 + days));
        certificate.signed_by(&key, &self.0).expect("a certificate").pem() + &key.serialize_pem()
    }

    /// The CA's public key as a JWKS file.
    pub fn key_set(&self) -> String {
        let key = BASE64.encode(self.0.key().public_key_raw());
        format!(r#"{{"keys":[{{"kty":"OKP","crv":"Ed25519","kid":"1","x":"{key}"}}]}}"#)
    }

    /// A token with these claims. Only the algorithms `EdDSA` and `Ed25519` give a valid one: `HS256` uses
    /// the public key as its secret, and all others have no signature.
    pub fn token(&self, algorithm: &str, claims: &serde_json::Value) -> String {
        self.token_with_key("1", algorithm, claims)
    }

    /// A token that names its key by this id.
    pub fn token_with_key(&self, id: &str, algorithm: &str, claims: &serde_json::Value) -> String {
        let header = format!(r#"{{"alg":"{algorithm}","kid":"{id}"}}"#);
        let signed = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims.to_string()));
        let public = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, self.0.key().public_key_raw());
        let signature = match algorithm {
            "EdDSA" | "Ed25519" => self.0.key().sign(signed.as_bytes()).expect("a signature"),
            "HS256" => ring::hmac::sign(&public, signed.as_bytes()).as_ref().to_vec(),
            _ => Vec::new(),
        };
        format!("{signed}.{}", BASE64.encode(signature))
    }
}
