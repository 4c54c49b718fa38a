//! Logins, users, access rules and quotas. All of them need version 3.

use rkyv::{Archive, Deserialize, Serialize};

/// One step of a login with SASL.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Authenticate {
    /// The name of the mechanism.
    pub mechanism: String,
    /// The client's message.
    pub token: Vec<u8>,
}

/// The reply to [`Authenticate`].
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct Authenticated {
    /// The broker's message.
    pub token: Vec<u8>,
    /// The client must log in again within this time. 0: never.
    pub lifetime_ms: u64,
    /// The login is complete.
    pub is_done: bool,
}
