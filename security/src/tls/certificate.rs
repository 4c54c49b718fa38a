//! What a broker reads in certificates.

use std::ops::RangeInclusive;

use ring::digest::{SHA256, digest};
use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::AttributeTypeAndValue;

/// The attributes that have a name in RFC 2253.
const ATTRIBUTES: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The SHA-256 of a certificate.
pub type Thumbprint = [u8; 32];

/// When a certificate is valid, in Unix milliseconds.
pub fn validity_ms(der: &[u8]) -> Option<RangeInclusive<i64>> {
    let validity = parse_x509_certificate(der).ok()?.1.validity().clone();
    Some(validity.not_before.timestamp() * 1000..=validity.not_after.timestamp() * 1000)
}

/// The hash by which a token names the certificate that it is bound to (RFC 8705).
pub fn thumbprint(der: &[u8]) -> Thumbprint {
    digest(&SHA256, der).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// The subject as Java prints it (RFC 2253, the last part first), so that Kafka's ACLs and mapping rules
/// match.
pub fn subject(der: &[u8]) -> Option<String> {
    let (_, certificate) = parse_x509_certificate(der).ok()?;
    let parts = certificate
        .subject()
        .iter()
        .map(|part| Some(part.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+")));
    let mut parts = parts.collect::<Option<Vec<_>>>()?;
    parts.reverse();
    Some(parts.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let id = attribute.attr_type().to_id_string();
    let name = ATTRIBUTES.iter().find(|(known, _)| *known == id).map(|(_, name)| *name);
    if let (Some(name), Some(text)) = (name, text_of(attribute)) {
        return Some(format!("{name}={}", escaped(&text)));
    }
    let hex: String =
        attribute.attr_value().to_der_vec().ok()?.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{hex}", name.unwrap_or(&id)))
}

/// Older CAs write a name with `_` as T61String, and one with other letters as that or as BMPString.
fn text_of(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = attribute.attr_value();
    match value.tag() {
        // Tools put UTF-8 or Latin-1 there, whatever the standard says.
        Tag::T61String => Some(
            str::from_utf8(value.data)
                .map_or_else(|_| value.data.iter().copied().map(char::from).collect(), str::to_owned),
        ),
        Tag::BmpString => {
            let (pairs, []) = value.data.as_chunks() else { return None };
            char::decode_utf16(pairs.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => attribute.as_str().ok().map(str::to_owned),
    }
}

fn escaped(text: &str) -> String {
    let inner = text.len() - text.trim_start_matches(' ').len()..text.trim_end_matches(' ').len();
    let letters = text.char_indices().map(|(at, letter)| match letter {
        '\0' => r"\00".to_owned(),
        _ if r#",=+<>#;"\"#.contains(letter) || !inner.contains(&at) => format!(r"\{letter}"),
        _ => letter.to_string(),
    });
    letters.collect()
}
