//! The retention task: removes segments that are too old, or more than a partition may keep.
//!
//! Invariants:
//! - An operation that frees space never waits for space. Start offsets become durable without a flush, and
//!   with the reserve if the disk is full.
//! - A round handles only partitions in the agenda, so the others cost nothing.
//! - A file is removed only after a checkpoint has a start offset that is after it.
//!
//! Tested by `retention_frees_space_on_a_full_disk`,
//! `retention_opens_no_files_of_partitions_without_expired_records` and `without_a_bug_no_run_fails`.

pub(crate) mod age_clock;
pub(crate) mod delete_records;

use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{fs, sleep, timeout};

use crate::error::StoreError;
use crate::flush::checkpoint::{checkpoint_starts, flush};
use crate::limits::RETENTION_AT_ONCE;
use crate::partition::Partition;
use crate::stats::count;
use crate::store::inner::Inner;

/// The time between two rounds.
const EVERY: Duration = Duration::from_secs(10);
/// The time between two rounds while the disk is full, and the delay after a segment was sealed, so that a
/// round handles several of them.
const SOON: Duration = Duration::from_secs(1);

/// Runs until the store has failed or is closing.
pub(crate) async fn run(inner: Rc<Inner>) {
    inner.shared.agenda.read_clock();
    loop {
        pause(&inner).await;
        if inner.closing.get() || inner.health.failure().is_some() {
            return;
        }
        match round(&inner).await {
            Ok(()) => {}
            Err(error) if error.can_be_waited_out() => {
                tracing::debug!(shard = inner.config.shard, %error, "retention waits");
            }
            Err(_) if inner.closing.get() => return,
            Err(error) => return inner.health.fail(error.to_string()),
        }
    }
}

async fn pause(inner: &Inner) {
    if inner.health.is_disk_full() {
        return sleep(SOON).await;
    }
    let wake = inner.shared.agenda.woken();
    if timeout(EVERY, wake).await.is_ok() && !inner.health.is_disk_full() {
        sleep(SOON).await;
    }
}

/// Removes expired segments, a few partitions at a time, so that other tasks can get the flush lock.
async fn round(inner: &Rc<Inner>) -> Result<(), StoreError> {
    let agenda = &inner.shared.agenda;
    let now_ms = agenda.read_clock();
    if agenda.is_outdated() {
        inner.partitions.borrow().values().for_each(|partition| partition.note_recovered());
    }
    if inner.health.is_disk_full() {
        let all = inner.partitions.borrow();
        all.values().filter(|one| one.has_local_retention()).for_each(|one| one.note_recovered());
    }
    inner.shared.producers.borrow_mut().expire(|noted_ms| now_ms - agenda.clock().convert(noted_ms));
    let mut result = Ok(());
    loop {
        let _lock = inner.flusher.lock.acquire().await;
        inner.health.check()?;
        let due = inner.shared.agenda.take(now_ms, RETENTION_AT_ONCE);
        for id in &due {
            let partition = inner.partitions.borrow().get(id).cloned();
            let Some(partition) = partition else { continue };
            // On a full disk, no new segment can be created. But other partitions may free some space.
            if let Err(error) = retain(inner, &partition, now_ms).await {
                if !error.can_be_waited_out() {
                    return Err(error);
                }
                result = Err(error);
            }
        }
        remove_expired(inner).await?;
        if due.len() < RETENTION_AT_ONCE || inner.closing.get() {
            return result;
        }
    }
}

/// Makes the new start offsets durable, and removes the files below them.
async fn remove_expired(inner: &Rc<Inner>) -> Result<(), StoreError> {
    let files = inner.flusher.expired.borrow().len();
    if files == 0 {
        return Ok(());
    }
    if !mutant("start-offset-not-durable") {
        checkpoint_starts(inner).await?;
    }
    assert_eq!(inner.flusher.expired.borrow().len(), files, "the checkpoint is after every file to remove");
    remove_files(inner).await;
    // Tasks that wait for space try again at once.
    inner.flusher.wake.notify_all();
    Ok(())
}

async fn retain(inner: &Inner, partition: &Rc<Partition>, now_ms: i64) -> Result<(), StoreError> {
    partition.taken_from_agenda();
    let mut done = Ok(());
    if partition.is_unflushed_for_long(now_ms) {
        reached("flushed by time");
        done = flush(inner, partition).await;
        if done.as_ref().is_err_and(|error| !error.can_be_waited_out()) {
            return done;
        }
    }
    let mut rolled = partition.roll_if_expired(now_ms).await;
    if rolled.as_ref().is_err_and(StoreError::is_disk_full) && give_up_some(inner).await {
        rolled = partition.roll_if_expired(now_ms).await;
    }
    if rolled.as_ref().is_err_and(|error| !error.can_be_waited_out()) {
        return rolled;
    }
    let files = partition.retain(now_ms, inner.health.is_disk_full()).await?;
    inner.flusher.expired.borrow_mut().extend(files);
    partition.plan_retention(now_ms).await;
    done.and(rolled)
}

/// Frees a part of the reserve for a new segment. Then the segment before it can be removed.
pub(crate) async fn give_up_some(inner: &Inner) -> bool {
    reached("reserve given up for a segment");
    let given_up = inner.shared.descriptors.with_one(|| inner.flusher.reserve.give_up_some()).await;
    given_up.unwrap_or(false)
}

async fn remove_files(inner: &Inner) {
    let files = inner.flusher.expired.take();
    for path in files {
        match fs::remove_file(&path).await {
            Ok(()) => count(&inner.shared.counters.retired_files),
            // The file may never have existed if it is an index, and the folder may have been removed with
            // its topic.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "an expired file could not be removed")
            }
        }
    }
}
