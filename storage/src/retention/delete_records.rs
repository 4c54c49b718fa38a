//! Deletes the first records of partitions, on a client's request.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_reactor::cold::ColdCollect;

use crate::error::StoreError;
use crate::flush::checkpoint::{checkpoint_starts, flush_these, sync_all};
use crate::partition::Partition;
use crate::store::Store;

impl Store {
    /// Moves the start of each log to the given offset, or to its high watermark if that is earlier. One
    /// checkpoint makes all new start offsets durable; the files before them are removed soon.
    ///
    /// # Errors
    /// If the new starts cannot be made durable. After a full disk, it may be tried again.
    pub async fn delete_records(&self, starts: &[(Rc<Partition>, i64)]) -> Result<(), StoreError> {
        self.sync().await?;
        let inner = &self.inner;
        let _lock = inner.flusher.lock.acquire().await;
        inner.health.check()?;
        let done = async {
            let reached = |(partition, to): &(Rc<Partition>, i64)| partition.high_watermark().min(*to);
            let starts: Vec<_> = starts.iter().map(|start| (&start.0, reached(start))).collect();
            // A start offset in a checkpoint must be within the segments, so flush the records first.
            let unflushed = starts.iter().filter(|(partition, to)| partition.advance_start(*to) < *to);
            let unflushed: BTreeMap<_, _> =
                unflushed.map(|(partition, _)| (partition.id(), Rc::clone(partition))).collect_cold();
            flush_these(inner, unflushed.values().cloned().collect()).await?;
            sync_all(unflushed.values()).await?;
            for (partition, to) in starts {
                partition.advance_start(to);
            }
            checkpoint_starts(inner).await
        };
        match done.await {
            Ok(()) => Ok(()),
            Err(error) if error.can_be_waited_out() => Err(error),
            Err(error) => {
                inner.health.fail(error.to_string());
                Err(error)
            }
        }
    }
}
