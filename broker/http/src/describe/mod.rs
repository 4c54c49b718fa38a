//! What the command line shares with the API and the console, so that all three show and accept the same
//! values. The command line uses no other module of this crate; `scripts/tidy` checks that.
//!
//! - `cluster`, `group`, `queue` and `topic` describe these things. The JSON of their types is the `--json`
//!   of the commands, so fields are only added.
//! - `json`, `position` and `setting_values` have the text forms of records, offsets and settings.
//! - `dead_letters` lists, redrives and discards the dead letters of a queue.
//! - `problem` has the errors.
//!
//! The futures use no timers of a runtime, because the command line waits for them without one.
#![expect(missing_docs, reason = "docs/cli.md and openapi.yaml describe the fields")]

pub mod cluster;
pub mod dead_letters;
pub mod group;
pub mod json;
pub mod position;
pub mod problem;
pub mod queue;
pub mod setting_values;
pub mod topic;

use ringlog_client::{AdminError, ErrorCode};

/// Whether a broker has refused with this code.
pub fn has_code(error: &AdminError, code: ErrorCode) -> bool {
    matches!(error, AdminError::Refused(refusal) if refusal.code == code)
}

/// Whether the error says that a topic does not exist.
pub fn lacks_topic(error: &AdminError) -> bool {
    matches!(error, AdminError::UnknownTopic { .. }) || has_code(error, ErrorCode::UnknownTopic)
}
