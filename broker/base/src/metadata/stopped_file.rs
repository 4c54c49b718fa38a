//! The last start that has stopped with all its records on stable storage: the file `stopped`. The next start
//! notifies the cluster, and so stays eligible to lead topics with ack level `memory`. Earlier releases
//! ignore the file.
//!
//! Invariant: the file counts only for the start directly after the one that it names, so a later crash needs
//! no write to cancel it. Tested by `a_crash_is_not_hidden_by_an_orderly_stop_before_or_after_it`.

use std::path::Path;

use ringlog_reactor::boxed;
use ringlog_reactor::marks::mutant;
use ringlog_replication::cluster::state::Generation;
use serde::{Deserialize, Serialize};

use crate::metadata::copied_file::CopiedFile;

/// `stopped` and its copy.
pub const STOPPED_FILE: CopiedFile = CopiedFile { names: ["stopped", "stopped.copy"], format: 1 };

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contents {
    /// The number of the start, which also shows which copy is newer.
    generation: Generation,
}

/// Whether the start before `present` ended with a clean shutdown. False if that is not known.
#[boxed]
pub async fn follows_orderly_stop(data_dir: &Path, present: Generation) -> bool {
    let read = STOPPED_FILE.load_optional(data_dir, |contents: &Contents| contents.generation).await;
    let stopped = read.ok().flatten().map(|read| read.newest.generation);
    stopped.is_some_and(|stopped| present.checked_sub(1) == Some(stopped) || mutant("old-stop-believed"))
}

/// Notes that the start `present` has written everything. `has_joined`: the cluster has accepted it.
/// Otherwise the cluster may not know yet that the start before it has crashed.
#[boxed]
pub async fn note_orderly_stop(data_dir: &Path, present: Generation, has_joined: bool) {
    let may_hide_crash = !has_joined && !follows_orderly_stop(data_dir, present).await;
    if may_hide_crash {
        return;
    }
    if let Err(error) = STOPPED_FILE.store(data_dir, &Contents { generation: present }).await {
        tracing::warn!(%error, "the orderly stop cannot be noted; the next start counts as one after a crash");
    }
}
