//! Closes a store in the correct order.

use std::rc::Rc;

use ringlog_reactor::marks::mutant;

use crate::error::StoreError;
use crate::files::parallel::in_parallel;
use crate::flush::checkpoint::checkpoint;
use crate::flush::watermarks;
use crate::limits::{FLUSHED_AT_STOP, SYNCS_IN_FLIGHT};
use crate::partition::Partition;
use crate::store::Store;

impl Store {
    /// Shuts the store down. It refuses new appends, and then commits, flushes and checkpoints everything
    /// that was appended. So the next start has nothing to replay. After an error, the next start recovers
    /// like after a crash.
    ///
    /// With many unflushed partitions, it leaves their entries in the journal, and the next start replays
    /// them. Each partition may need a new segment, and service managers kill a process that stops slowly.
    pub async fn shutdown(&self) -> Result<(), StoreError> {
        let inner = &self.inner;
        inner.closing.set(true);
        inner.committer.room.notify_all();
        inner.committer.request_commit();
        if !mutant("stopped-before-committed") {
            self.wait_until_idle().await?;
        }
        // Save the high watermarks separately, because the checkpoint may be skipped or find no space.
        watermarks::save(inner).await;
        let _lock = inner.flusher.lock.acquire().await;
        inner.health.check()?;
        if inner.flusher.dirty.borrow().len() > FLUSHED_AT_STOP {
            inner.close();
            return Ok(());
        }
        let grown: Vec<_> = inner.partitions.borrow().values().cloned().collect();
        let result = checkpoint(inner, true).await;
        inner.close();
        result?;
        let save = |partition: Rc<Partition>| async move {
            partition.save_index().await;
            Ok(())
        };
        in_parallel(SYNCS_IN_FLIGHT, grown.iter().filter(|partition| partition.has_grown()), save).await
    }

    async fn wait_until_idle(&self) -> Result<(), StoreError> {
        loop {
            let committed = self.inner.committer.committed.notified();
            self.inner.health.check()?;
            let writes_directly = self.inner.direct.active.get() > 0;
            if self.inner.committer.journal.borrow().is_idle() && !writes_directly {
                return Ok(());
            }
            if writes_directly && self.inner.health.is_disk_full() {
                return Err(StoreError::DiskFull);
            }
            committed.await;
        }
    }
}
