//! Authentication, users, ACLs and quotas. All of them need version 3.

use rkyv::{Archive, Deserialize, Serialize};

/// One step of SASL authentication.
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
    /// The client must authenticate again within this time. 0: never.
    pub lifetime_ms: u64,
    /// Authentication is complete.
    pub is_done: bool,
}

/// Asks about users, ACLs and quotas, or changes them. `docs/on_disk.md` describes their keys and values.
#[derive(Debug, Clone, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum AccessRequest {
    /// Lists the users, without the keys of their passwords.
    Users,
    /// Lists the ACLs.
    Rules,
    /// Lists the quotas.
    Quotas,
    /// Sets and removes entries.
    Change {
        /// Keys and their new values. `None` removes a key.
        changes: Vec<(String, Option<String>)>,
        /// For how long replaced passwords stay valid.
        old_valid_ms: u64,
    },
    /// Asks whether a client may do something.
    Test {
        /// The action to test, as the key of the ACL that would allow exactly this action.
        rule: String,
    },
}

/// The reply to [`AccessRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct AccessReply {
    /// For a list request: the keys and values.
    pub entries: Vec<(String, String)>,
    /// For `Test`: the ACL or the other reason that decides.
    pub reason: String,
    /// For `Test`: the answer.
    pub is_allowed: bool,
}
