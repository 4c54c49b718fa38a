//! Compares with the crate `x509-parser` on random certificates. Earlier versions of the broker use that
//! crate, and all brokers of a cluster must find the same principal in a certificate.

use ringlog_fuzz::{Random, mutate};
use ringlog_security::tls::certificate::subject;
use ringlog_security::tls::chain::Link;
use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::{AttributeTypeAndValue, X509Certificate, parse_x509_certificate};

use crate::certificates::{COMMON_NAME, EMAIL, UNIT, element};

const ROUNDS: u64 = 20_000;
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// Writes certificates in which some elements are wrong.
struct Writer(Random);

impl Writer {
    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.below(all.len())]
    }

    fn up_to(&mut self, most: usize, write: fn(&mut Writer) -> Vec<u8>) -> Vec<u8> {
        (0..self.0.below(most + 1)).flat_map(|_| write(self)).collect()
    }

    fn bytes_of(&mut self, alphabet: &[u8], most: usize) -> Vec<u8> {
        (0..self.0.below(most + 1)).map(|_| self.one_of(alphabet)).collect()
    }

    fn element(&mut self, tag: u8, contents: &[u8]) -> Vec<u8> {
        let mut der = element(tag, contents);
        match self.0.below(400) {
            0 | 1 => der[0] ^= 1 << self.0.below(8),
            2 => der = [&[tag, 0x88], &(contents.len() as u64).to_be_bytes()[..], contents].concat(),
            3 => {
                der = [&[tag | 0x1f][..], &self.bytes_of(&[0x80, 0xf0], 5), &[tag & 0x1f], &der[1..]].concat()
            }
            4 => der.clear(),
            5 => der = element(tag, &[]),
            6 => der = element(tag, &[contents, &self.bytes_of(&[0, 1, 5, 0x30, 0x80], 3)].concat()),
            7 => mutate(&mut self.0, &mut der, contents),
            _ => {}
        }
        der
    }

    fn sequence(&mut self, elements: &[Vec<u8>]) -> Vec<u8> {
        self.element(0x30, &elements.concat())
    }

    fn attribute(&mut self) -> Vec<u8> {
        let other = self.bytes_of(&[0, 1, 0x55, 0x81, 0x81, 0x81, 0x88, 0xff, 0xff], 14);
        let oid = self.one_of(&[COMMON_NAME, COMMON_NAME, UNIT, EMAIL, &other]);
        let any_tag = self.0.next() as u8;
        let tag = self.one_of(&[0x0c, 0x12, 0x13, 0x14, 0x16, 0x1a, 0x1c, 0x1e, any_tag]);
        let alphabet: &[u8] = self.one_of(&[b"ab ,=+<>#;\"\\\0", b"\0\0a\xc3\xbc\xd8\xdc"]);
        let most = self.one_of(&[2, 4, 6, 300]);
        let text = self.bytes_of(alphabet, most);
        let fields = [self.element(6, oid), self.element(tag, &text)];
        self.sequence(&fields)
    }

    fn name(&mut self) -> Vec<u8> {
        let parts = self.up_to(3, |writer| {
            let attributes = [writer.attribute(), writer.up_to(1, Writer::attribute)];
            writer.element(0x31, &attributes.concat())
        });
        self.sequence(&[parts])
    }

    fn time(&mut self) -> Vec<u8> {
        let tag = self.one_of(&[0x17, 0x18]);
        let mut text = String::new();
        let ends = [100, 100, 13, 32, 25, 61, 61];
        for (at, end) in ends.into_iter().enumerate().skip(usize::from(tag == 0x17)) {
            if at < 6 || self.0.below(10) > 0 {
                text += &format!("{:02}", self.0.below(end));
            }
        }
        let offset = format!("{}{:02}{:02}", self.one_of(&['+', '-']), self.0.below(28), self.0.below(64));
        let other =
            self.one_of(&["", ".Z", ".5Z", ".123Z", ".1234Z", ",5Z", ".5", &offset, &offset, &offset]);
        text += self.one_of(&["Z", "Z", "Z", "Z", other]);
        self.element(tag, text.as_bytes())
    }

    fn algorithm(&mut self) -> Vec<u8> {
        let fields = [self.element(6, &[0x2b, 101, 112]), self.up_to(1, |writer| writer.element(5, &[]))];
        self.sequence(&fields)
    }

    fn algorithm_and_bits(&mut self) -> Vec<u8> {
        let other = self.bytes_of(&[0, 1, 2, 8, 9], 3);
        let bits = if self.0.below(10) == 0 { other } else { vec![0, 1] };
        [self.algorithm(), self.element(3, &bits)].concat()
    }

    fn extension(&mut self) -> Vec<u8> {
        let kind = self.one_of(&[14, 35, 37, 17]);
        let key_id = [self.one_of(&[1, 2])];
        let value = match kind {
            14 => self.element(4, &key_id),
            35 => {
                let fields =
                    [self.element(0x80, &key_id), self.element(0xa1, &[0x82, 0]), self.element(0x82, &[1])];
                self.sequence(&fields)
            }
            _ => {
                let usages = self.up_to(2, |writer| {
                    let usage = writer.one_of(&[SERVER_AUTH, CLIENT_AUTH, CLIENT_AUTH, &[0x55, 29, 37, 0]]);
                    writer.element(6, usage)
                });
                self.sequence(&[usages])
            }
        };
        let critical = self.up_to(1, |writer| writer.element(1, &[1]));
        let fields = [self.element(6, &[0x55, 29, kind]), critical, self.element(4, &value)];
        self.sequence(&fields)
    }

    fn certificate(&mut self, issuer: &[u8], subject: &[u8]) -> Vec<u8> {
        let version = self.up_to(1, |writer| {
            let number = if writer.0.below(5) == 0 { writer.bytes_of(&[0, 2, 0x80], 6) } else { vec![2] };
            let number = writer.element(2, &number);
            writer.element(0xa0, &number)
        });
        let serial_number = self.bytes_of(&[0, 1, 0xff], 24);
        let validity = [self.time(), self.time()];
        let key = self.algorithm_and_bits();
        let extensions = self.up_to(4, Writer::extension);
        let extensions = self.sequence(&[extensions]);
        let fields = [
            version,
            self.element(2, &serial_number),
            self.algorithm(),
            issuer.to_vec(),
            self.sequence(&validity),
            subject.to_vec(),
            self.sequence(&[key]),
            self.up_to(1, |writer| writer.element(0x81, &[0, 1])),
            self.up_to(1, |writer| writer.element(0x82, &[0, 1])),
            if self.0.below(8) == 0 { Vec::new() } else { self.element(0xa3, &extensions) },
        ];
        let signed = [self.sequence(&fields), self.algorithm_and_bits()];
        self.sequence(&signed)
    }
}

fn expected_subject(certificate: &X509Certificate<'_>) -> String {
    let parts = certificate.subject().iter().map(|part| Vec::from_iter(part.iter().map(expected_attribute)));
    let mut parts = Vec::from_iter(parts.map(|attributes| attributes.join("+")));
    parts.reverse();
    parts.join(",")
}

fn expected_attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let value = attribute.attr_value();
    let id = attribute.attr_type().to_id_string();
    let number = id.strip_prefix("2.5.4.").and_then(|number| number.parse::<usize>().ok());
    let names = ["", "", "", "CN", "", "", "C", "L", "ST", "STREET", "O", "OU"];
    let name = number.and_then(|number| names.get(number).copied()).filter(|name| !name.is_empty());
    let latin1 = || value.data.iter().copied().map(char::from).collect();
    let text = match (value.tag(), value.data.as_chunks()) {
        (Tag::T61String, _) => Some(String::from_utf8(value.data.to_vec()).unwrap_or_else(|_| latin1())),
        (Tag::BmpString, (pairs, [])) => {
            String::from_utf16(&Vec::from_iter(pairs.iter().copied().map(u16::from_be_bytes))).ok()
        }
        _ => attribute.as_str().ok().map(str::to_owned),
    };
    let (Some(name), Some(text)) = (name, text) else {
        let hex = String::from_iter(value.to_der_vec().unwrap().iter().map(|byte| format!("{byte:02x}")));
        return format!("{}=#{hex}", name.unwrap_or(&id));
    };
    let is_blank = |part: &str| part.bytes().all(|byte| byte == b' ');
    let letters = text.char_indices().map(|(at, letter)| match letter {
        '\0' => r"\00".to_owned(),
        ' ' if is_blank(&text[..at]) || is_blank(&text[at..]) => r"\ ".to_owned(),
        ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => format!(r"\{letter}"),
        _ => letter.to_string(),
    });
    format!("{name}={}", String::from_iter(letters))
}

fn names_as_issuer(certificate: &X509Certificate<'_>, ca: &X509Certificate<'_>) -> bool {
    let wanted = certificate.extensions().iter().rev().find_map(|one| match one.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(ids) => Some(ids.key_identifier.as_ref().map(|id| id.0)),
        _ => None,
    });
    let found = ca.extensions().iter().rev().find_map(|one| match one.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
        _ => None,
    });
    certificate.issuer().as_raw() == ca.subject().as_raw()
        && wanted.flatten().zip(found).is_none_or(|(wanted, found)| wanted == found)
}

/// Checks that both parsers agree. Returns both results, if the bytes are a certificate.
fn compare(der: &[u8]) -> Option<(Link, X509Certificate<'_>)> {
    let expected = parse_x509_certificate(der).ok().map(|(_, certificate)| certificate);
    assert_eq!(subject(der), expected.as_ref().map(expected_subject), "{der:02x?}");
    let link = Link::read(der);
    assert_eq!(link.is_some(), expected.is_some(), "{der:02x?}");
    let (link, expected) = link.zip(expected)?;
    let validity = expected.validity();
    let validity_ms = validity.not_before.timestamp() * 1000..=validity.not_after.timestamp() * 1000;
    assert_eq!(link.validity_ms, validity_ms, "{der:02x?}");
    let usage = expected.extended_key_usage().ok().flatten();
    let is_for_servers = usage.is_none_or(|usage| usage.value.server_auth || usage.value.any);
    assert_eq!(link.is_for_servers, is_for_servers, "{der:02x?}");
    assert_eq!(link.is_root, names_as_issuer(&expected, &expected), "{der:02x?}");
    Some((link, expected))
}

#[test]
fn x509_parser_reads_the_same() {
    let mut accepted = 0;
    for seed in 0..ROUNDS {
        let mut writer = Writer(Random::new(seed));
        let [of_ca, of_leaf] = [writer.name(), writer.name()];
        let ca = writer.certificate(&of_ca, &of_ca);
        let leaf = writer.certificate(&of_ca, &of_leaf);
        if let (Some(ca), Some(leaf)) = (compare(&ca), compare(&leaf)) {
            accepted += 1;
            let expected = !leaf.0.is_root && names_as_issuer(&leaf.1, &ca.1);
            assert_eq!(leaf.0.is_issued_by(&ca.0), expected, "seed {seed}");
        }
    }
    assert!(accepted > ROUNDS / 50, "only {accepted} pairs were accepted");
}
