//! PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628), in which the client sends a single message.

use super::mechanism::SaslError;

/// The user and the password in a message of PLAIN.
///
/// # Errors
/// If the message is invalid.
pub fn read_plain(message: &[u8]) -> Result<(&str, &[u8]), SaslError> {
    let malformed = SaslError("the message is not one of PLAIN");
    match message.splitn(4, |byte| *byte == 0).collect::<Vec<_>>()[..] {
        [acts_for @ [_, ..], user, _] if acts_for != user => {
            Err(SaslError("a user cannot act for another one"))
        }
        [_, user @ [_, ..], password @ [_, ..]] => {
            Ok((str::from_utf8(user).map_err(|_| malformed)?, password))
        }
        _ => Err(malformed),
    }
}

/// The message of OAUTHBEARER.
pub fn bearer(token: &str) -> String {
    format!("n,,\x01auth=Bearer {token}\x01\x01")
}

/// The token in a message of OAUTHBEARER, and the user if the client names one.
///
/// # Errors
/// If the message is invalid.
pub fn read_bearer(message: &[u8]) -> Result<(&str, Option<&str>), SaslError> {
    let read = || {
        let (acts_for, pairs) = str::from_utf8(message).ok()?.strip_prefix("n,")?.split_once(",\x01")?;
        let (scheme, token) =
            pairs.split('\x01').find_map(|pair| pair.strip_prefix("auth="))?.split_once(' ')?;
        let user = acts_for.strip_prefix("a=").filter(|user| !user.is_empty());
        scheme.eq_ignore_ascii_case("bearer").then(|| (token.trim(), user))
    };
    read().ok_or(SaslError("the message is not one of OAUTHBEARER"))
}
