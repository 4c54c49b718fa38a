//! The names of the mechanisms, and their error.

use std::str::FromStr;

use super::credential::Hash;

/// Why authentication has failed. The text is for the operator: a client learns no reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SaslError(pub &'static str);

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// The client proves that it knows the password (RFC 5802).
    Scram(Hash),
    /// The client sends the password (RFC 4616).
    Plain,
    /// The client sends a signed token (RFC 7628).
    OauthBearer,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Mechanism; 4] =
        [Self::Scram(Hash::Sha256), Self::Scram(Hash::Sha512), Self::Plain, Self::OauthBearer];

    /// The mechanism's registered name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Scram(Hash::Sha256) => "SCRAM-SHA-256",
            Self::Scram(Hash::Sha512) => "SCRAM-SHA-512",
            Self::Plain => "PLAIN",
            Self::OauthBearer => "OAUTHBEARER",
        }
    }
}

impl FromStr for Mechanism {
    type Err = String;

    fn from_str(text: &str) -> Result<Mechanism, String> {
        let found = Self::ALL.into_iter().find(|one| one.name().eq_ignore_ascii_case(text.trim()));
        found.ok_or_else(|| format!("expected one of {}", Self::ALL.map(Self::name).join(", ")))
    }
}
