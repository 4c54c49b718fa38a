//! The errors of the registry. Clients know their numbers from Confluent's registry.

use std::fmt::Display;

/// The `error_code` of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Code(pub u32);

#[expect(missing_docs, reason = "the names are the descriptions")]
impl Code {
    pub const INCOMPATIBLE: Code = Code(409);
    pub const NOT_AUTHORIZED: Code = Code(40301);
    pub const UNKNOWN_SUBJECT: Code = Code(40401);
    pub const UNKNOWN_VERSION: Code = Code(40402);
    pub const UNKNOWN_SCHEMA: Code = Code(40403);
    pub const SUBJECT_SOFT_DELETED: Code = Code(40404);
    pub const SUBJECT_NOT_SOFT_DELETED: Code = Code(40405);
    pub const VERSION_SOFT_DELETED: Code = Code(40406);
    pub const VERSION_NOT_SOFT_DELETED: Code = Code(40407);
    pub const NO_SUBJECT_CONFIG: Code = Code(40408);
    pub const NO_SUBJECT_MODE: Code = Code(40409);
    pub const INVALID_SCHEMA: Code = Code(42201);
    pub const INVALID_VERSION: Code = Code(42202);
    pub const INVALID_LEVEL: Code = Code(42203);
    pub const INVALID_MODE: Code = Code(42204);
    pub const NOT_PERMITTED: Code = Code(42205);
    pub const REFERENCED: Code = Code(42206);
    pub const OTHER_ID: Code = Code(42207);
    pub const INVALID_SUBJECT: Code = Code(42208);
    pub const TOO_LARGE: Code = Code(42209);
    pub const STORE_FAILED: Code = Code(50001);
    pub const TIMED_OUT: Code = Code(50002);

    /// The HTTP status: the first three digits.
    pub fn status(self) -> u16 {
        (if self.0 < 1_000 { self.0 } else { self.0 / 100 }) as u16
    }

    /// A refusal with this code.
    pub fn because(self, message: impl Display) -> Refusal {
        Refusal { code: self, message: message.to_string() }
    }
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// The machine-readable error code.
    pub code: Code,
    /// The human-readable error message.
    pub message: String,
}
