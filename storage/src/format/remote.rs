//! The remote part of a log, as it is stored in a checkpoint, and as a leader sends it to its followers.

use super::fields::{FormatError, i64_at, u32_at, u64_at};
use crate::remote::{Branch, RemotePart};

/// Bytes before the branches.
pub const HEADER_BYTES: usize = 52;
/// Bytes of each branch.
pub const BRANCH_BYTES: usize = 36;

/// Adds a remote part to `out`.
pub fn encode_into(out: &mut Vec<u8>, part: &RemotePart) {
    for field in [part.start, part.end, part.restored_end, part.bytes as i64, part.oldest_ms, part.newest_ms]
    {
        out.extend_from_slice(&field.to_le_bytes());
    }
    out.extend_from_slice(&(part.branches.len() as u32).to_le_bytes());
    for branch in &part.branches {
        for field in [branch.home as i64, branch.topic as i64, branch.copied_ms, branch.base] {
            out.extend_from_slice(&field.to_le_bytes());
        }
        out.extend_from_slice(&branch.epoch.to_le_bytes());
    }
}

/// Takes a remote part from the front of `bytes`.
pub fn take(bytes: &mut &[u8]) -> Result<RemotePart, FormatError> {
    let impossible = FormatError::Field("remote part");
    let (header, rest) = bytes.split_at_checked(HEADER_BYTES).ok_or(impossible)?;
    let (branches, rest) =
        rest.split_at_checked(u32_at(header, 48) as usize * BRANCH_BYTES).ok_or(impossible)?;
    *bytes = rest;
    let branch = |one: &[u8]| Branch {
        home: u64_at(one, 0),
        topic: u64_at(one, 8),
        copied_ms: i64_at(one, 16),
        base: i64_at(one, 24),
        epoch: u32_at(one, 32) as i32,
    };
    let part = RemotePart {
        start: i64_at(header, 0),
        end: i64_at(header, 8),
        restored_end: i64_at(header, 16),
        bytes: u64_at(header, 24),
        oldest_ms: i64_at(header, 32),
        newest_ms: i64_at(header, 40),
        branches: branches.chunks_exact(BRANCH_BYTES).map(branch).collect(),
    };
    if part.is_sane() { Ok(part) } else { Err(impossible) }
}
