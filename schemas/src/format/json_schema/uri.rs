//! URIs as in RFC 3986: their syntax, and how a relative one is resolved.

use std::net::Ipv6Addr;

use crate::format::errors::{Invalid, quoted};
use crate::limits::MAX_NAME_BYTES;

/// Whether a text is a URI with a scheme.
pub fn is_uri(text: &str) -> bool {
    after_scheme(text).is_some() && is_uri_reference(text)
}

/// Whether a text is a URI or a relative reference.
pub fn is_uri_reference(text: &str) -> bool {
    let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
    let (text, query) = text.split_once('?').unwrap_or((text, ""));
    let rest = match after_scheme(text) {
        Some(rest) => rest,
        // A colon in the first segment of a path would be read as the end of a scheme.
        None if split_before(text, '/').0.contains(':') => return false,
        None => text,
    };
    let (authority, path) = rest.strip_prefix("//").map_or(("", rest), |rest| split_before(rest, '/'));
    is_authority(authority)
        && is_encoded(path, ":@/")
        && is_encoded(query, ":@/?")
        && is_encoded(fragment, ":@/?")
}

/// The text after the scheme and its colon, if there is a valid scheme.
fn after_scheme(text: &str) -> Option<&str> {
    let (scheme, rest) = text.split_once(':')?;
    let is_valid = scheme.starts_with(|sign: char| sign.is_ascii_alphabetic())
        && scheme.chars().all(|sign| sign.is_ascii_alphanumeric() || "+-.".contains(sign));
    is_valid.then_some(rest)
}

fn is_authority(text: &str) -> bool {
    let (user, address) = text.split_once('@').unwrap_or(("", text));
    let port = match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((literal, port)) => is_ip_literal(literal).then_some(port),
        None => {
            let (host, port) = split_before(address, ':');
            is_encoded(host, "").then_some(port)
        }
    };
    let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
    is_encoded(user, ":")
        && port.is_some_and(|port| port.is_empty() || port.strip_prefix(':').is_some_and(is_number))
}

/// Whether the text between brackets is an address of IPv6, or of a future version such as `v7.a`.
fn is_ip_literal(text: &str) -> bool {
    let Some((version, address)) = text.strip_prefix(['v', 'V']).and_then(|rest| rest.split_once('.')) else {
        return text.parse::<Ipv6Addr>().is_ok();
    };
    is_hex(version) && !address.is_empty() && !address.contains('%') && is_encoded(address, ":")
}

/// Whether a text has only percent-encoded bytes, the characters that a host name may have, and `further`.
fn is_encoded(text: &str, further: &str) -> bool {
    let is_allowed = |sign: char| {
        sign.is_ascii_alphanumeric() || "%-._~!$&'()*+,;=".contains(sign) || further.contains(sign)
    };
    text.chars().all(is_allowed) && text.split('%').skip(1).all(|rest| rest.get(..2).is_some_and(is_hex))
}

fn is_hex(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn split_before(text: &str, sign: char) -> (&str, &str) {
    text.split_at(text.find(sign).unwrap_or(text.len()))
}

/// Resolves a URI without a fragment against a base, as in section 5.2 of RFC 3986.
pub fn join(base: &str, uri: &str) -> Result<String, Invalid> {
    let has_scheme = uri.split('/').next().is_some_and(|first| first.contains(':'));
    let host_end =
        base.find("://").map_or(0, |at| base[at + 3..].find('/').map_or(base.len(), |end| at + 3 + end));
    let (host, path) = base.split_at(host_end);
    let joined = if has_scheme {
        uri.to_owned()
    } else if uri.is_empty() {
        base.to_owned()
    } else {
        let folder = if uri.starts_with('/') { "" } else { &path[..path.rfind('/').map_or(0, |at| at + 1)] };
        let mut steps = Vec::new();
        for step in folder.split('/').chain(uri.split('/')) {
            match step {
                "" | "." => {}
                ".." => _ = steps.pop(),
                _ => steps.push(step),
            }
        }
        let start = if host.is_empty() { "" } else { "/" };
        let end = if uri.ends_with('/') { "/" } else { "" };
        format!("{host}{start}{}{end}", steps.join("/"))
    };
    if joined.len() > MAX_NAME_BYTES {
        return Err(Invalid(format!("the URI {} has more than {MAX_NAME_BYTES} bytes", quoted(&joined))));
    }
    Ok(joined)
}

pub fn percent_decoded(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        match piece
            .split_at_checked(2)
            .and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)))
        {
            Some((byte, rest)) => bytes.extend([byte].into_iter().chain(rest.bytes())),
            None => bytes.extend([b'%'].into_iter().chain(piece.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
