//! Certificates in forms that `rcgen` cannot write. Their signatures are not valid.

use ringlog_fuzz::Target;
use ringlog_security::tls::certificate::subject;
use ringlog_security::tls::chain::Link;

pub const COMMON_NAME: &[u8] = &[0x55, 4, 3];
pub const UNIT: &[u8] = &[0x55, 4, 11];
pub const EMAIL: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x09\x01";
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

pub fn element(tag: u8, contents: &[u8]) -> Vec<u8> {
    let header = match u16::try_from(contents.len()).unwrap().to_be_bytes() {
        [0, length @ ..0x80] => vec![tag, length],
        [0, length] => vec![tag, 0x81, length],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&header, contents].concat()
}

fn attribute(oid: &[u8], value: &[u8]) -> Vec<u8> {
    element(0x30, &[&element(6, oid), value].concat())
}

/// A certificate of version 1 with a negative serial number. It is its own issuer.
fn certificate(parts: &[Vec<u8>], time: &[u8]) -> Vec<u8> {
    let name = element(0x30, &Vec::from_iter(parts.iter().flat_map(|part| element(0x31, part))));
    let algorithm = element(0x30, &element(6, &[0x2b, 101, 112]));
    let signature = [algorithm.clone(), element(3, &[0, 1])].concat();
    let validity = element(0x30, &time.repeat(2));
    let fields = [element(2, &[0xff]), algorithm, name.clone(), validity, name, element(0x30, &signature)];
    element(0x30, &[element(0x30, &fields.concat()), signature].concat())
}

fn with_subject(parts: &[Vec<u8>]) -> Vec<u8> {
    certificate(parts, &element(UTC_TIME, b"250101000000Z"))
}

#[test]
fn a_subject_has_its_last_part_first_and_a_plus_within_a_part() {
    let both = [attribute(UNIT, b"\x13\x01b"), attribute(COMMON_NAME, b"\x0c\x01a")].concat();
    let der = with_subject(&[attribute(UNIT, b"\x12\x011"), both]);
    assert_eq!(subject(&der).unwrap(), "OU=b+CN=a,OU=1");
    assert_eq!(subject(&with_subject(&[])).unwrap(), "");
}

#[test]
fn an_attribute_without_a_name_or_without_text_is_in_hex() {
    let cases: [(&[u8], &[u8], &str); 8] = [
        (EMAIL, b"\x16\x01a", "1.2.840.113549.1.9.1=#160161"),
        (COMMON_NAME, b"\x1c\x04\0\0\0a", "CN=#1c0400000061"),
        (COMMON_NAME, b"\x0c\x01\xff", "CN=#0c01ff"),
        (COMMON_NAME, b"\x1e\x01a", "CN=#1e0161"),
        (COMMON_NAME, b"\x1a\x82\0\x01a", "CN=#1a0161"),
        (COMMON_NAME, b"\x9f\x81\x01\0", "CN=#9f810100"),
        (b"\x88\x37\x01", b"\x05\0", "3.16.55.1=#0500"),
        (
            b"\x69\x81\x81\x81\x81\x81\x81\x81\x81\x81\x01",
            b"\x05\0",
            "69 81 81 81 81 81 81 81 81 81 01=#0500",
        ),
    ];
    for (oid, value, expected) in cases {
        assert_eq!(subject(&with_subject(&[attribute(oid, value)])).unwrap(), expected);
    }
    let long = subject(&with_subject(&[attribute(EMAIL, &element(0x16, &[b'a'; 256]))])).unwrap();
    assert_eq!(long, format!("1.2.840.113549.1.9.1=#16820100{}", "61".repeat(256)));
}

#[test]
fn times_are_read_in_older_forms_too() {
    for (tag, text, expected_seconds) in [
        (UTC_TIME, "500101000000Z", Some(-631_152_000)),
        (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
        (UTC_TIME, "7001020304Z", Some(97_440)),
        (UTC_TIME, "700101000000+0130", Some(-5_400)),
        (UTC_TIME, "700101000000-0130", Some(5_400)),
        (UTC_TIME, "700229000000Z", None),
        (UTC_TIME, "700101000060Z", None),
        (UTC_TIME, "700101000000", None),
        (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
        (GENERALIZED_TIME, "19700101000001.999Z", Some(1)),
        (GENERALIZED_TIME, "19700101000001.9999Z", None),
        (GENERALIZED_TIME, "19700101000000+0100", None),
    ] {
        let link = Link::read(&certificate(&[], &element(tag, text.as_bytes())));
        let expected = expected_seconds.map(|seconds: i64| seconds * 1000..=seconds * 1000);
        assert_eq!(link.map(|link| link.validity_ms), expected, "{text}");
    }
}

#[test]
fn fuzz_older_certificates() {
    let parts = [attribute(EMAIL, b"\x9f\x81\x01\0"), attribute(COMMON_NAME, b"\x1e\x02\0a")];
    let times = [element(UTC_TIME, b"700101000000-0130"), element(GENERALIZED_TIME, b"19700101000001.9Z")];
    let target = Target::new("older-certificate").seeds(times.map(|time| certificate(&parts, &time)));
    target.run(|der| Link::read(der).map(drop).ok_or(String::new()));
}
