//! What the commands `topic`, `group` and `cluster status` find out. The command line, the API and the
//! console show the same values.
//!
//! The JSON of these types is the `--json` of the commands, so fields are only added. The futures use no
//! timers of a runtime: the command line waits for them without one.
#![expect(missing_docs, reason = "docs/cli.md and openapi.yaml describe the fields")]

pub mod cluster;
pub mod group;
pub mod queue;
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
