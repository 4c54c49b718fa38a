//! Gives replicas the high watermarks that they had learned since their checkpoint.
//!
//! Invariant: an entry counts only if the recovered log has the record before its offset, with the same
//! leader epoch, and no later cut has removed that record. So an old entry never makes a high watermark too
//! high.
//! Tested by `a_learned_high_watermark_survives_a_crash_and_is_never_too_high`.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::rc::Rc;

use ringlog_reactor::fs;
use ringlog_reactor::marks::{mutant, reached};

use super::journals::Journals;
use super::plan::Plan;
use crate::files::layout;
use crate::files::reading::retried;
use crate::format::watermark::{WATERMARK_BYTES, Watermark};
use crate::partition::Partition;
use crate::types::PartitionId;

/// Restores the high watermarks from their file. Call it after the replay. Without a readable file, the high
/// watermarks of the checkpoint stay.
pub(super) async fn restore(
    journals: &Journals,
    plan: &Plan,
    partitions: &BTreeMap<PartitionId, Rc<Partition>>,
) {
    let has_replicas = partitions.values().any(|partition| partition.config().is_replicated);
    if !has_replicas || mutant("watermark-forgotten-in-crash") {
        return;
    }
    for journal in &journals.journals {
        let path = layout::watermarks_file(&journal.dir);
        let bytes = retried(|| fs::read(&path)).await.unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "the high watermarks of the checkpoint are used");
            }
            Vec::new()
        });
        let decode = |entry| Watermark::decode(entry, journal.checkpoint.journal.salt);
        for watermark in bytes.chunks(WATERMARK_BYTES).filter_map(decode) {
            let Some(partition) = partitions.get(&watermark.id) else { continue };
            let is_valid = partition.has_record_before(&watermark) && is_uncut(plan, &watermark)
                || mutant("stale-watermark-restored");
            if is_valid && partition.quarantined().is_none() && partition.replicated(watermark.offset) {
                reached("high watermark restored after a crash");
            }
        }
    }
}

/// Whether all cuts since the entry was made are known, and have left the records below its offset.
fn is_uncut(plan: &Plan, watermark: &Watermark) -> bool {
    let is_last_cut = |sequence: u64| sequence as u32 == watermark.last_cut;
    let followed = plan.followed_cuts.get(&watermark.id).map_or(&[][..], Vec::as_slice);
    match followed.iter().position(|cut| is_last_cut(cut.previous)) {
        Some(first) => followed[first..].iter().all(|cut| cut.end >= watermark.offset),
        None => plan.cuts.get(&watermark.id).copied().is_some_and(is_last_cut),
    }
}
