//! Certificates and keys in the forms that other tools write.

use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{CertificateParams, DnType, DnValue, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384};
use ringlog_credentials::Authority;
use ringlog_fuzz::Target;
use ringlog_security::tls::certificate::subject;
use ringlog_security::tls::{Authorities, Identity};

use crate::tls::identity;

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(der))
}

/// PKCS#8 without the public part.
fn as_keytool_writes_it(key: &KeyPair, secret_bytes: usize) -> Vec<u8> {
    let der = key.serialize_der();
    let tagged = |tag, contents: &[u8]| [&[tag, contents.len() as u8], contents].concat();
    let at = der.windows(4).position(|start| start == [2, 1, 1, 4]).unwrap();
    let private = tagged(4, &tagged(0x30, &der[at..at + 5 + secret_bytes]));
    let version_and_algorithm = &der[3..8 + usize::from(der[7])];
    tagged(0x30, &[version_and_algorithm, &private].concat())
}

fn certificate_of(key: &KeyPair) -> String {
    CertificateParams::default().self_signed(key).unwrap().pem()
}

#[test]
fn an_ec_key_of_keytool_is_taken_with_its_own_certificate() {
    for (algorithm, bytes) in [(&PKCS_ECDSA_P256_SHA256, 32), (&PKCS_ECDSA_P384_SHA384, 48)] {
        let [own, other] = [(); 2].map(|()| KeyPair::generate_for(algorithm).unwrap());
        let key = pem("PRIVATE KEY", &as_keytool_writes_it(&own, bytes));
        let fits = |of| Identity::from_pem(certificate_of(of).as_bytes(), key.as_bytes()).is_ok();
        assert!(fits(&own) && !fits(&other), "{bytes}");
    }
}

#[test]
fn a_chain_with_the_root_first_is_turned_around() {
    let (root, issuer) = (Authority::new("root"), Authority::new("issuer"));
    let own =
        identity(&[root.pem(), issuer.signed_by(&root, 1970..4000), issuer.issue("leaf", &[])].concat());
    assert_eq!(Vec::from_iter(own.certificates().filter_map(subject)), ["CN=leaf", "CN=issuer", "CN=root"]);
}

#[test]
fn the_key_of_the_ca_in_a_chain_is_refused() {
    let key = KeyPair::generate().unwrap();
    let chain = Authority::new("ca").issue("leaf", &[]) + &certificate_of(&key);
    assert!(Identity::from_pem(chain.as_bytes(), key.serialize_pem().as_bytes()).is_err());
}

#[test]
fn a_file_in_another_format_gets_the_command_that_converts_it() {
    let own = identity(&Authority::new("ca").issue("a", &[]));
    for (file, command) in [
        (own.certificate(), "openssl x509"),
        (&KeyPair::generate().unwrap().serialize_der(), "openssl pkey"),
        (b"\xFE\xED\xFE\xED\0\0\0\x02", "keytool -importkeystore"),
        (b"\x30\x82\x0A\x12\x02\x01\x03", "openssl pkcs12"),
        (b"\x30\x80\x02\x01\x03", "openssl pkcs12"),
        (b"\x30\x2E\x02\x01\x00", "openssl pkey"),
        (b"\x30\x82\x03\x12\x06\x09", "openssl pkcs7 -inform DER"),
        (b"-----BEGIN PKCS7-----\nMA==\n-----END PKCS7-----\n", "openssl pkcs7 -in FILE"),
        (b"\xFF\xFE-\0", "iconv"),
    ] {
        let error = Authorities::from_pem(file).unwrap_err().to_string();
        assert!(error.contains(command), "{command}: {error}");
    }
    assert!(!Authorities::from_pem(b"0 is text").unwrap_err().to_string().contains("converts"));
    let error = Authorities::from_pem(pem("CERTIFICATE", b"none").as_bytes()).unwrap_err();
    assert!(error.to_string().contains("can be read"), "{error}");
}

#[test]
fn subjects_in_older_string_types_are_text() {
    for (value, expected) in [
        (DnValue::TeletexString("order_service".try_into().unwrap()), "CN=order_service"),
        (DnValue::BmpString("Büro,1".try_into().unwrap()), r"CN=Büro\,1"),
        (DnValue::Utf8String("admin\0x".into()), r"CN=admin\00x"),
    ] {
        let mut unsigned = CertificateParams::default();
        unsigned.distinguished_name.push(DnType::CommonName, value);
        let certificate = unsigned.self_signed(&KeyPair::generate().unwrap()).unwrap();
        assert_eq!(subject(certificate.der()).unwrap(), expected);
    }
}

#[test]
fn fuzz_keys() {
    let own = KeyPair::generate().unwrap();
    let certificate = certificate_of(&own);
    Target::new("private-key")
        .seeds([as_keytool_writes_it(&own, 32)])
        .rounds(500)
        .allowing(256 << 10, 64)
        .run(|der| {
            let read = |key: &[u8]| Identity::from_pem(certificate.as_bytes(), key).map(drop);
            read(der).or_else(|_| read(pem("PRIVATE KEY", der).as_bytes())).map_err(|error| error.to_string())
        });
}
