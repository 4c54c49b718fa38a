//! Connects the partitions of a shard to an object store.

use std::rc::Rc;

use super::Store;
use crate::error::StoreError;
use crate::flush::checkpoint::checkpoint_starts;
use crate::remote::RemoteReader;

impl Store {
    /// Sets the reader for records that only the object store has, and whether leaders upload their logs.
    pub fn set_remote(&self, reader: Option<Rc<dyn RemoteReader>>, has_uploads: bool) {
        self.inner.shared.remote.reader.replace(reader);
        self.inner.shared.remote.has_uploads.set(has_uploads);
    }

    /// Whether a follower has a remote part that must be stored before any further batch. Without it, the
    /// replica could lead after a crash, and read from a wrong branch.
    #[inline]
    pub fn has_urgent_remote_parts(&self) -> bool {
        self.inner.shared.remote.urgent.get() > self.inner.shared.remote.stored.get()
    }

    /// Waits until a checkpoint has stored the current remote parts. Concurrent calls share one checkpoint.
    ///
    /// # Errors
    /// If the checkpoint cannot be written. After a full disk, it may be tried again.
    pub async fn store_remote_parts(&self) -> Result<(), StoreError> {
        let (inner, remote) = (&self.inner, &self.inner.shared.remote);
        let wanted = remote.changes.get();
        if remote.stored.get() >= wanted {
            return Ok(());
        }
        let _lock = inner.flusher.lock.acquire().await;
        if remote.stored.get() >= wanted {
            return Ok(());
        }
        // An orderly stop writes the last checkpoint, with all remote parts.
        if inner.closing.get() {
            return Err(StoreError::from(crate::StoreFailure("the broker stops".to_owned())));
        }
        checkpoint_starts(inner).await.inspect_err(|error| {
            if !error.can_be_waited_out() {
                inner.health.fail(error.to_string());
            }
        })
    }
}
