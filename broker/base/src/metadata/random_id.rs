//! Random ids, for things that no central place can number.

use std::fmt;

use ringlog_reactor::random_u64;
use serde::{Deserialize, Serialize};

/// 128 bits. As text, 32 hex digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct RandomId(u128);

impl RandomId {
    /// Creates a new id.
    pub fn draw() -> RandomId {
        RandomId(u128::from(random_u64()) << 64 | u128::from(random_u64()))
    }

    /// The id with these bits.
    pub fn from_bits(bits: u128) -> RandomId {
        RandomId(bits)
    }

    /// The bits of the id.
    pub fn bits(self) -> u128 {
        self.0
    }

    /// A short part of the id, which is still unlikely to equal that of another id.
    pub fn first_32_bits(self) -> u32 {
        (self.0 >> 96) as u32
    }
}

impl fmt::Display for RandomId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl From<RandomId> for String {
    fn from(id: RandomId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for RandomId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<RandomId, Self::Error> {
        let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        let is_id = text.len() == 32 && text.as_bytes().iter().all(is_digit);
        u128::from_str_radix(&text, 16).ok().filter(|_| is_id).map(RandomId).ok_or("no id of 32 hex digits")
    }
}
