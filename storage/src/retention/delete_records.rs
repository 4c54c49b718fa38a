//! Deletes the first records of a partition, as a client wants it.

use std::rc::Rc;

use crate::error::StoreError;
use crate::flush::checkpoint::{checkpoint_starts, flush};
use crate::partition::Partition;
use crate::store::Store;

impl Store {
    /// Lets the log begin at `to`, or at its high watermark if that is earlier. Returns the first offset that
    /// may be read now. It is on stable storage; the files before it are removed soon.
    ///
    /// # Errors
    /// If the new start cannot be made durable. After a full disk, it may be tried again.
    pub async fn delete_records(&self, partition: &Rc<Partition>, to: i64) -> Result<i64, StoreError> {
        self.sync().await?;
        let inner = &self.inner;
        let _lock = inner.flusher.lock.acquire().await;
        inner.health.check()?;
        let done = async {
            let to = to.min(partition.high_watermark());
            // A checkpoint must name a start that is in its segments, so these get the records first.
            if partition.advance_start(to) < to {
                flush(inner, partition).await?;
                partition.sync().await?;
                partition.advance_start(to);
            }
            checkpoint_starts(inner).await
        };
        match done.await {
            Ok(()) => Ok(partition.start_offset()),
            Err(error) if error.can_be_waited_out() => Err(error),
            Err(error) => {
                inner.health.fail(error.to_string());
                Err(error)
            }
        }
    }
}
