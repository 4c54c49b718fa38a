//! The flush task: writes entries into segments and makes checkpoints, which free journal files.
//!
//! Invariants:
//! - A checkpoint has this order: write the segments, sync the segments, replace both copies of the
//!   checkpoint file, free journal files.
//! - A checkpoint flushes and syncs everything that was durable when it began. It frees frames only up to the
//!   last frame that was durable then.
//! - The task waits and tries again when the disk is full or too many files are open. Every other failure is
//!   final.

use std::rc::Rc;

use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{boxed, now, sleep, timeout, yield_now};

use crate::error::StoreError;
use crate::files::parallel::in_parallel;
use crate::flush::checkpoint_file;
use crate::flush::partition_folders;
use crate::format::checkpoint::Checkpoint;
use crate::format::identity::JournalIdentity;
use crate::journal::files;
use crate::limits::{DISK_FULL_PAUSE, FLUSHES_IN_FLIGHT, SYNCS_IN_FLIGHT};
use crate::partition::Partition;
use crate::stats::count;
use crate::store::inner::Inner;

/// Flushes and checkpoints until the store has failed or is closed.
pub(crate) async fn run(inner: Rc<Inner>) {
    while !inner.closed.get() && inner.health.failure().is_none() {
        let wake = inner.flusher.wake.notified();
        if !inner.flusher.checkpoint_due.get() && inner.flusher.eager.borrow().is_empty() {
            wake.await;
            continue;
        }
        let lock = inner.flusher.lock.acquire().await;
        let result = flush_round(&inner).await;
        drop(lock);
        if !handle_result(&inner, result).await {
            return;
        }
        // Yield, so that a task that waits for the flush lock gets it before the next round begins.
        yield_now().await;
    }
}

/// Handles the result of a flush: waits if it can be tried again, and fails the store otherwise. Returns
/// false if it must not be tried again.
pub(crate) async fn handle_result(inner: &Inner, result: Result<(), StoreError>) -> bool {
    match result {
        // Until `make_files` finds space, there is nothing that a checkpoint could free.
        Ok(()) if inner.committer.files.are_none() => {
            inner.health.set_disk_full(true);
            inner.flusher.request_checkpoint();
            pause(inner).await;
            true
        }
        Ok(()) => {
            inner.health.set_disk_full(false);
            inner.committer.room.notify_all();
            true
        }
        Err(error) if error.is_disk_full() => {
            inner.health.set_disk_full(true);
            // The checkpoint is still needed.
            inner.flusher.request_checkpoint();
            pause(inner).await;
            true
        }
        Err(error) if error.is_out_of_descriptors() || mutant("retry-after-failed-sync") => {
            tracing::warn!(shard = inner.config.shard, %error, "a flush waits for a file descriptor");
            inner.flusher.request_checkpoint();
            pause(inner).await;
            true
        }
        Err(error) => {
            inner.health.fail(error.to_string());
            false
        }
    }
}

/// Waits before a failed flush is tried again. Only closing the store ends the wait early. If every
/// notification ended it, a full disk would be tried, and logged, very often.
async fn pause(inner: &Inner) {
    let until = now() + DISK_FULL_PAUSE;
    while !inner.closed.get() && inner.health.failure().is_none() {
        let wake = inner.flusher.wake.notified();
        let left = until.saturating_since(now());
        if left.is_zero() || timeout(left, wake).await.is_err() {
            return;
        }
    }
}

async fn flush_round(inner: &Rc<Inner>) -> Result<(), StoreError> {
    inner.health.check()?;
    if inner.flusher.checkpoint_due.get() {
        return checkpoint(inner, false).await;
    }
    let next = inner.flusher.eager.borrow_mut().pop_front();
    let Some(partition) = next else { return Ok(()) };
    partition.flush_queued.set(false);
    flush(inner, &partition).await
}

pub(crate) async fn flush(inner: &Inner, partition: &Rc<Partition>) -> Result<(), StoreError> {
    partition.flush().await?;
    if !partition.has_unflushed() || mutant("flushed-taken-for-clean") {
        inner.flusher.dirty.borrow_mut().remove(&partition.id());
    }
    inner.committer.room.notify_all();
    Ok(())
}

/// Flushes and syncs everything that is durable now, writes the checkpoint file, and frees the journal up to
/// there. The caller holds the flush lock. It may have waited for the lock while another flush failed. Then
/// nothing is done here: a failed sync must not be tried again, because the second one could succeed although
/// data is lost.
#[boxed]
pub(crate) async fn checkpoint(inner: &Rc<Inner>, clean: bool) -> Result<(), StoreError> {
    inner.health.check()?;
    inner.flusher.checkpoint_due.set(false);
    let upto = {
        let mut journal = inner.committer.journal.borrow_mut();
        journal.memory().take_growth();
        journal.memory().raise_limit(inner.config.log_memory_after(inner.shared.counters.cold_bytes.get()));
        inner.direct.bytes_since_checkpoint.set(0);
        journal.durable()
    };
    // The journal after `upto` can name these segments, and later ones.
    let partitions: Vec<_> = inner.partitions.borrow().values().cloned().collect();
    let named: Vec<_> = partitions.into_iter().map(|one| (Rc::clone(&one), one.next_named())).collect();
    flush_all(inner).await?;
    let partitions: Vec<_> = inner.partitions.borrow().values().cloned().collect();
    sync_all(partitions.iter().filter(|partition| partition.is_unsynced())).await?;
    let journal_from = upto.0 + 1;
    write(inner, clean, journal_from).await?;
    named.into_iter().for_each(|(partition, base_offset)| partition.checkpointed(base_offset));
    inner.committer.files.free_upto(upto);
    inner.flusher.departed.borrow_mut().retain(|_, last| *last > upto);
    reached("checkpoint made");
    count(&inner.shared.counters.checkpoints);
    Ok(())
}

/// Makes the start offsets durable, without a flush. The new checkpoint records what is synced now, and frees
/// no part of the journal. It needs space only for the checkpoint file, and that space is reserved. The
/// caller holds the flush lock.
#[boxed]
pub(crate) async fn checkpoint_starts(inner: &Rc<Inner>) -> Result<(), StoreError> {
    inner.health.check()?;
    write(inner, false, inner.flusher.journal_from.get()).await?;
    reached("checkpoint of start offsets made");
    Ok(())
}

async fn write(inner: &Rc<Inner>, clean: bool, journal_from: u64) -> Result<(), StoreError> {
    assert!(inner.flusher.lock.is_held(), "no flush or cut runs during a checkpoint");
    assert!(journal_from >= inner.flusher.journal_from.get(), "a checkpoint needs no frame that was freed");
    let journal = inner.committer.journal.borrow().identity();
    let remote_changes = inner.shared.remote.changes.get();
    let partitions: Vec<_> = inner.partitions.borrow().values().map(|partition| partition.point()).collect();
    let (dir, checkpoint) = (&inner.dir, &Checkpoint { journal, clean, journal_from, partitions });
    let replaced = inner.shared.descriptors.with_one(|| checkpoint_file::write(dir, checkpoint)).await;
    replaced.map_err(StoreError::io("replacing the checkpoint in", dir))?;
    inner.flusher.journal_from.set(journal_from);
    inner.shared.remote.stored.set(remote_changes);
    Ok(())
}

/// Flushes everything that is durable now.
async fn flush_all(inner: &Rc<Inner>) -> Result<(), StoreError> {
    let dirty: Vec<_> = inner.flusher.dirty.borrow().values().cloned().collect();
    flush_these(inner, dirty).await
}

/// Flushes these partitions, which must be distinct. If there is no space for new segments, it first flushes
/// those that do not need one.
pub(crate) async fn flush_these(inner: &Rc<Inner>, all: Vec<Rc<Partition>>) -> Result<(), StoreError> {
    let (full, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|partition| partition.must_roll());
    flush_in_groups(inner, &others, false).await?;
    flush_in_groups(inner, &full, true).await
}

/// Flushes the partitions in groups, and syncs a group before the next one is flushed. A flushed segment
/// stays open until it is synced, so a group is as large as the number of descriptors allows. With larger
/// groups, segments would be closed early, and each close would wait for a sync.
async fn flush_in_groups(inner: &Rc<Inner>, all: &[Rc<Partition>], full: bool) -> Result<(), StoreError> {
    let at_once = (inner.shared.descriptors.limit() / 2).max(1);
    for group in all.chunks(at_once) {
        if full {
            // A new segment needs several syncs. If a thousand partitions needed one at the same time, and
            // each waited for its own syncs, the checkpoint would take too long and the journal would become
            // full.
            make_folders(inner, group).await?;
            let roll = |partition: Rc<Partition>| async move { partition.roll_for_flush().await };
            in_parallel(SYNCS_IN_FLIGHT, group.iter(), roll).await?;
        }
        flush_each(inner, group).await?;
        if all.len() > at_once {
            reached("flushed in groups");
            sync_all(group.iter().filter(|partition| partition.is_unsynced())).await?;
        }
    }
    Ok(())
}

async fn make_folders(inner: &Inner, group: &[Rc<Partition>]) -> Result<(), StoreError> {
    let working = group.iter().filter_map(|partition| Some((partition.activity().enter()?, partition)));
    let working: Vec<_> = working.collect();
    partition_folders::make(&inner.shared, working.iter().map(|(_, partition)| &***partition)).await
}

/// Flushes one partition at a time, because this delays commits least. If the journal is nearly full, it
/// flushes several at a time: commits will have to wait for the checkpoint, so it must end soon.
async fn flush_each(inner: &Rc<Inner>, partitions: &[Rc<Partition>]) -> Result<(), StoreError> {
    let mut left = partitions.iter();
    while !inner.committer.files.are_short() {
        let Some(partition) = left.next() else { return Ok(()) };
        flush(inner, partition).await?;
    }
    in_parallel(FLUSHES_IN_FLIGHT, left, |partition| {
        let inner = Rc::clone(inner);
        async move { flush(&inner, &partition).await }
    })
    .await
}

/// Syncs the partitions' active segments, several at a time.
pub(crate) async fn sync_all<'a>(
    partitions: impl Iterator<Item = &'a Rc<Partition>>,
) -> Result<(), StoreError> {
    let sync = |partition: Rc<Partition>| async move { partition.sync().await };
    in_parallel(SYNCS_IN_FLIGHT, partitions, sync).await
}

/// Writes the first checkpoint of a generation. Its journal is still empty.
pub(crate) async fn write_first(
    dir: &std::path::Path,
    journal: JournalIdentity,
    partitions: impl Iterator<Item = &Rc<Partition>>,
) -> Result<(), StoreError> {
    let partitions = partitions.map(|partition| partition.point()).collect();
    let checkpoint = Checkpoint { journal, clean: false, journal_from: 1, partitions };
    let replaced = checkpoint_file::write(dir, &checkpoint).await;
    replaced.map_err(StoreError::io("replacing the checkpoint in", dir))
}

/// Creates the missing journal files. If the disk is full, it waits and tries again; meanwhile the journal
/// works with fewer files.
pub(crate) async fn make_files(inner: Rc<Inner>, numbers: Vec<u32>) {
    let (mut left, mut is_logged) = (&numbers[..], false);
    while let [number, later @ ..] = left
        && !inner.closing.get()
        && inner.health.failure().is_none()
    {
        match make_file(&inner, *number).await {
            Ok(()) => left = later,
            Err(error) if error.can_be_waited_out() => {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(shard = inner.config.shard, %error, "a journal file could not be made yet");
                }
                sleep(DISK_FULL_PAUSE).await;
            }
            Err(error) => inner.health.fail(error.to_string()),
        }
    }
}

/// Creates a journal file, and adds it to the journal, unless the store has begun to close.
pub(crate) async fn make_file(inner: &Inner, number: u32) -> Result<(), StoreError> {
    let file = files::make(&inner.dir, number, inner.config.journal_file_bytes).await?;
    let _lock = inner.flusher.lock.acquire().await;
    // The next start may be removing the folder already. It does not use a file with a temporary name.
    if inner.closing.get() {
        return Ok(());
    }
    files::name(&inner.dir, number).await?;
    count(&inner.shared.counters.journal_files_made);
    inner.committer.files.add(file);
    inner.committer.room.notify_all();
    Ok(())
}
