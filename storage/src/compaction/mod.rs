//! Compaction: of each key, only the newest record stays (Kafka's `cleanup.policy=compact`).
//!
//! Invariants:
//! - Only sealed segments are compacted, when their records are committed and their transactions decided.
//! - No checkpoint names these segments, because a start compares named segments with their files.
//! - Offsets and order do not change. An empty batch covers the offsets of removed records, so a log has no
//!   gap.
//! - A compacted segment is a new file. It replaces the old file only when it is on stable storage, so a
//!   crash leaves one of the two.
//! - Segments are replaced from the oldest on. So the marker of a transaction is removed only after its
//!   records were compacted.
//! - A segment that cannot be read stays as it is, and so do the later ones.

mod error;
mod newest;
mod rewrite;

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{fs, sleep, timeout, wall_clock_ms, yield_now};

use crate::config::CompactionRules;
use crate::error::{SYNCING, StoreError};
use crate::files::layout;
use crate::flush::checkpoint::{checkpoint, handle_result};
use crate::flush::partition_folders;
use crate::partition::Partition;
use crate::segment::Segment;
use crate::store::inner::Inner;
use error::CompactionError;
use newest::Newest;

/// The time between two checks of the partitions that could not be compacted yet.
const EVERY: Duration = Duration::from_secs(15);

/// The pause before old files are removed again, after the system had no free descriptor.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Compacts the partitions that need it, one at a time, until the store is closing.
pub(crate) async fn run(inner: Rc<Inner>) {
    while !inner.closing.get() && inner.health.failure().is_none() {
        let wake = inner.shared.compactable.woken();
        let _ = timeout(EVERY, wake).await;
        for id in inner.shared.compactable.take() {
            let partition = inner.partitions.borrow().get(&id).cloned();
            let Some(partition) = partition.filter(|_| !inner.closing.get()) else { continue };
            match compact(&inner, &partition).await {
                Ok(true) => {}
                Ok(false) => inner.shared.compactable.add_later(id),
                Err(error) => {
                    tracing::warn!(partition = %id, %error, "a partition could not be compacted");
                    match error {
                        // A later sync does not restore what a failed sync has lost.
                        CompactionError::Store(error) if error.is_failed_sync() => {
                            inner.health.fail(error.to_string());
                        }
                        CompactionError::Store(_) => inner.shared.compactable.add_later(id),
                        // A retry could not read the segment either. Compaction tries again after the next
                        // segment is sealed.
                        CompactionError::Segment(..) => {}
                    }
                }
            }
        }
    }
}

/// Compacts a partition if it has enough new records. Returns false if the partition must be checked again,
/// even without a new segment.
async fn compact(inner: &Rc<Inner>, partition: &Rc<Partition>) -> Result<bool, CompactionError> {
    let Some(_working) = partition.activity().enter() else { return Ok(true) };
    let rules = partition.config().compaction.clone();
    let Some(rules) = rules.filter(|_| partition.quarantined().is_none()) else { return Ok(true) };
    let clock = inner.shared.agenda.clock();
    clock.now_ms();
    if clock.is_in_doubt() {
        // The wall clock has jumped, so tombstones could be removed too early.
        return Ok(false);
    }
    let now_ms = wall_clock_ms();
    let (segments, is_waiting) = decided(partition, &rules, now_ms).await;
    let from = partition.compacted_end();
    let is_new = |segment: &&Rc<Segment>| segment.end_offset() > from;
    let new_bytes: u64 = segments.iter().filter(is_new).map(|segment| segment.written()).sum();
    let all_bytes: u64 = segments.iter().map(|segment| segment.written()).sum();
    let is_much = new_bytes as f64 >= rules.min_new_ratio * all_bytes as f64;
    if new_bytes == 0 || !(is_much || is_late(&segments, from, &rules, now_ms).await) {
        return Ok(!is_waiting && new_bytes == 0);
    }
    if !leave_behind(inner, partition, &segments).await {
        return Ok(false);
    }
    let last_cut = partition.last_cut();
    let (mut newest, mut until) = (Newest::default(), from);
    for segment in segments.iter().filter(is_new) {
        (newest, until) = rewrite::note_keys(partition, segment, newest, until).await?;
        if until < segment.end_offset() {
            // There are too many keys for one pass. The next pass continues where this one stopped.
            reached("compaction in several passes");
            break;
        }
    }
    let newest = Arc::new(newest);
    let covered: Vec<_> = segments.into_iter().filter(|segment| segment.base_offset() < until).collect();
    for group in groups(&covered, partition.segment_bytes()) {
        let compacted = rewrite::rewrite(partition, group, &newest, &rules, now_ms).await?;
        if !put_in_place(inner, partition, group, compacted, last_cut).await? {
            return Ok(true);
        }
        yield_now().await;
    }
    reached("partition compacted");
    if partition.last_cut() == last_cut {
        partition.set_compacted_end(until);
    }
    Ok(false)
}

/// The sealed segments that may be compacted, and whether more of them will become ready without a new
/// segment.
async fn decided(partition: &Partition, rules: &CompactionRules, now_ms: i64) -> (Vec<Rc<Segment>>, bool) {
    let mut segments = partition.segments();
    segments.pop();
    let until = partition.last_stable_offset().min(partition.durable_end()).min(partition.compactable_end());
    for (place, segment) in segments.iter().enumerate() {
        let is_too_new = async || match segment.newest_timestamp().await {
            Ok(Some(newest)) => newest.saturating_add(rules.min_lag_ms) > now_ms,
            Ok(None) | Err(_) => false,
        };
        if segment.end_offset() > until || rules.min_lag_ms > 0 && is_too_new().await {
            segments.truncate(place);
            return (segments, true);
        }
    }
    (segments, false)
}

/// Makes checkpoints until no checkpoint that a start may read names one of these segments. Returns false if
/// that is not possible now.
async fn leave_behind(inner: &Rc<Inner>, partition: &Partition, segments: &[Rc<Segment>]) -> bool {
    let is_done = || segments.iter().all(|segment| segment.end_offset() <= partition.named_from());
    // The first checkpoint lets the second one name the active segment.
    for _ in 0..2 {
        let lock = inner.flusher.lock.acquire().await;
        if is_done() || inner.closing.get() {
            break;
        }
        let result = checkpoint(inner, false).await;
        drop(lock);
        if !handle_result(inner, result).await {
            return false;
        }
    }
    is_done() && !inner.closing.get()
}

/// Whether the oldest uncompacted records, from offset `from` on, have waited for `max_lag_ms` or longer.
async fn is_late(segments: &[Rc<Segment>], from: i64, rules: &CompactionRules, now_ms: i64) -> bool {
    let oldest = segments.iter().find(|segment| segment.end_offset() > from);
    let Some(oldest) = oldest.filter(|_| rules.max_lag_ms < i64::MAX) else { return false };
    // Called for its side effect: it loads the time that `begun_ms` returns.
    let _ = oldest.last_write_ms().await;
    oldest.begun_ms().is_some_and(|begun| begun.saturating_add(rules.max_lag_ms) <= now_ms)
}

/// Splits the segments into groups of neighbours. By their current size, each group fits into one segment.
fn groups(segments: &[Rc<Segment>], most_bytes: u64) -> Vec<&[Rc<Segment>]> {
    let (mut groups, mut from) = (Vec::new(), 0);
    while from < segments.len() {
        let first = &segments[from];
        let mut bytes = 0;
        let fits = |segment: &&Rc<Segment>| {
            bytes += segment.written();
            bytes <= most_bytes && segment.end_offset() - first.base_offset() <= i64::from(i32::MAX)
        };
        let count = segments[from..].iter().take_while(fits).count().max(1);
        groups.push(&segments[from..from + count]);
        from += count;
    }
    groups
}

/// Replaces the `old` segments with the compacted one. Returns false if the log has changed meanwhile.
async fn put_in_place(
    inner: &Inner,
    partition: &Rc<Partition>,
    old: &[Rc<Segment>],
    compacted: Segment,
    last_cut: u64,
) -> Result<bool, CompactionError> {
    let (first, dir) = (&old[0], partition.dir());
    let _lock = inner.flusher.lock.acquire().await;
    // A cut may have removed the newer records that replaced the compacted ones.
    if !partition.has_segments(old) || partition.last_cut() != last_cut {
        let _ = fs::remove_file(compacted.path()).await;
        return Ok(false);
    }
    assert!(old.iter().all(|segment| segment.is_sealed()), "only sealed segments are compacted");
    // Until `replace_segments`, no task may open the old segment: its path now leads to the new file.
    let opening = first.hold_opening().await;
    fs::rename(compacted.path(), first.path()).await.map_err(StoreError::io("renaming", compacted.path()))?;
    let new = partition.in_place(&compacted);
    // The lock keeps readers from using an old index for the new segment, until the old indexes are removed.
    let indexing = new.hold_indexing().await;
    partition.replace_segments(old, new);
    drop(opening);
    for segment in old {
        segment.index_write_ended().await;
        let _ = fs::remove_file(layout::index_file(&dir, segment.base_offset())).await;
    }
    drop(indexing);
    // After a crash, the next start cuts off the new segment at the first old file that is not empty. So all
    // old files must be removed before anything else happens to the later segments.
    loop {
        match remove_old(inner, &dir, &old[1..]).await {
            Ok(()) => return Ok(true),
            Err(error) if inner.closing.get() => return Err(error.into()),
            Err(error) if error.can_be_waited_out() => {
                sleep(RETRY_AFTER).await;
            }
            Err(error) => {
                inner.health.fail(error.to_string());
                return Err(error.into());
            }
        }
    }
}

/// Syncs the rename of the compacted file, and then removes the old files.
async fn remove_old(inner: &Inner, dir: &Path, old: &[Rc<Segment>]) -> Result<(), StoreError> {
    let descriptors = &inner.shared.descriptors;
    if !mutant("compacted-unsynced") {
        descriptors.sync_dir(dir).await.map_err(StoreError::io(SYNCING, dir))?;
    }
    for segment in old {
        partition_folders::remove_segment(descriptors, &segment.path()).await?;
        reached("segments merged");
    }
    Ok(())
}
