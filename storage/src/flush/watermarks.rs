//! The task that stores the high watermarks of replicas. A follower refuses a cut below its high watermark,
//! and must do so after a crash too.
//!
//! Invariants:
//! - An entry names only records that are on stable storage on this node.
//! - No commit waits for the file. It is written at most once in [`WATERMARK_DELAY`], and only its changed
//!   blocks. A shard without replicas has no such file.
//!
//! Tested by `a_learned_high_watermark_survives_a_crash_and_is_never_too_high` and
//! `only_changed_watermarks_are_written`.

use std::rc::Rc;

use ringlog_reactor::fs::{File, OpenOptions, Sync};
use ringlog_reactor::{sleep, yield_now};

use crate::error::{SYNCING, StoreError};
use crate::files::layout;
use crate::limits::{DISK_FULL_PAUSE, WATERMARK_DELAY, WATERMARKS_AT_ONCE};
use crate::store::inner::Inner;

/// Runs until the store has failed or is closing.
pub(crate) async fn run(inner: Rc<Inner>) {
    let is_over = || inner.closing.get() || inner.health.failure().is_some();
    while !is_over() {
        let wake = inner.watermarks.wake.notified();
        if inner.watermarks.is_written() {
            wake.await;
            continue;
        }
        sleep(WATERMARK_DELAY).await;
        if !is_over() && !save(&inner).await {
            sleep(DISK_FULL_PAUSE).await;
        }
    }
}

/// Writes the changed high watermarks. Returns false if that has failed. The caller does not hold the flush
/// lock.
pub(crate) async fn save(inner: &Inner) -> bool {
    let saved = write(inner).await;
    if let Some(error) = saved.as_ref().err().filter(|error| !error.can_be_waited_out()) {
        inner.health.fail(error.to_string());
    }
    saved.is_ok()
}

async fn write(inner: &Inner) -> Result<(), StoreError> {
    let (table, descriptors) = (&inner.watermarks, &inner.shared.descriptors);
    let _lock = table.lock.acquire().await;
    let salt = inner.committer.journal.borrow().identity().salt;
    for partitions in table.take_changed().chunks(WATERMARKS_AT_ONCE) {
        partitions.iter().for_each(|partition| table.update(partition, salt));
        yield_now().await;
    }
    let writes = table.writes();
    if writes.is_empty() {
        return Ok(());
    }
    let path = layout::watermarks_file(&inner.dir);
    let options = OpenOptions::new().write(true).create(true).direct(true);
    let write = async || {
        let file = File::open(&path, &options).await?;
        for (position, bytes) in &writes {
            file.write_at(vec![bytes.clone()], *position, Sync::None).await?;
        }
        Ok(file.sync_data().await)
    };
    let synced = descriptors.with_one(write).await.map_err(StoreError::io("writing", &path))?;
    synced.map_err(StoreError::io(SYNCING, &path))?;
    if !table.has_file.get() {
        // If this sync failed during a checkpoint, it could lose the directory entry of the checkpoint.
        let _flushes = inner.flusher.lock.acquire().await;
        descriptors.sync_dir(&inner.dir).await.map_err(StoreError::io(SYNCING, &inner.dir))?;
        table.has_file.set(true);
    }
    table.written();
    Ok(())
}
