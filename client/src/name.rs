//! The names of groups, of their instances, and of transactions.

use crate::error::{ErrorCode, Refusal};
use crate::limits::MAX_NAME_BYTES;

/// Refuses a name that no broker can store. `what` describes the name, for the message.
pub(crate) fn check_name(what: &str, name: &str) -> Result<(), Refusal> {
    let reason = match name.len() {
        0 => format!("{what} must not be empty"),
        1..=MAX_NAME_BYTES => return Ok(()),
        bytes => format!("{what} has {bytes} bytes, more than the limit of {MAX_NAME_BYTES}"),
    };
    Err(Refusal::by_client(ErrorCode::InvalidConfig, reason))
}
