//! What a broker reads in certificates.

use ring::digest::{SHA256, digest};

use super::der::{
    BMP_STRING, Element, IA5_STRING, NUMERIC_STRING, PRINTABLE_STRING, T61_STRING, UTF8_STRING, oid_text,
};
use super::x509::{Attribute, Certificate, Name};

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

/// The hash by which a token names the certificate that it is bound to (RFC 8705).
pub fn thumbprint(der: &[u8]) -> Thumbprint {
    digest(&SHA256, der).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// The subject as Java prints it (RFC 2253, the last part first), so that Kafka's ACLs and mapping rules
/// match.
pub fn subject(der: &[u8]) -> Option<String> {
    Certificate::read(der).map(|certificate| printed(&certificate.subject))
}

pub(super) fn printed(name: &Name<'_>) -> String {
    let parts = name.parts.iter().rev().map(|part| Vec::from_iter(part.iter().map(attribute)).join("+"));
    Vec::from_iter(parts).join(",")
}

fn attribute(Attribute { oid, value }: &Attribute<'_>) -> String {
    let id = oid_text(oid);
    let name = ATTRIBUTES.iter().find(|(known, _)| *known == id).map(|(_, name)| *name);
    if let (Some(name), Some(text)) = (name, text_of(value)) {
        return format!("{name}={}", escaped(&text));
    }
    let header = value.header.to_der();
    let hex: String = header.iter().chain(value.contents).map(|byte| format!("{byte:02x}")).collect();
    format!("{}=#{hex}", name.unwrap_or(&id))
}

/// Decodes a string. Older CAs write a name with `_` as T61String, and a name with other special characters
/// as T61String or BMPString.
fn text_of(value: &Element<'_>) -> Option<String> {
    let bytes = value.contents;
    match value.header.tag {
        // Tools put UTF-8 or Latin-1 there, whatever the standard says.
        T61_STRING => Some(
            str::from_utf8(bytes)
                .map_or_else(|_| bytes.iter().copied().map(char::from).collect(), str::to_owned),
        ),
        BMP_STRING => {
            let (pairs, []) = bytes.as_chunks() else { return None };
            char::decode_utf16(pairs.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        UTF8_STRING | PRINTABLE_STRING | IA5_STRING | NUMERIC_STRING => {
            str::from_utf8(bytes).ok().map(str::to_owned)
        }
        _ => None,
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
