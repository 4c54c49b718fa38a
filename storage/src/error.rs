//! The errors of the storage: one type for each operation.

use std::io;
use std::path::PathBuf;

use ringlog_protocol::batch::BatchError;

use crate::files::descriptors::is_out_of_descriptors;
use crate::files::reading::is_of_the_medium;
use crate::format::FormatError;
use crate::types::PartitionId;

/// The action of a [`StoreError::Io`] from a sync.
pub(crate) const SYNCING: &str = "syncing";
/// The message that describes a missing file as corruption.
pub(crate) const MISSING: &str = "it is missing";

/// Why a batch was not appended. No part of it is in the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// Log memory or the journal is full: wait for [`Store::room`](crate::Store::room), and try again.
    #[error("log memory is full")]
    Full,
    /// The disk is full. Appends work again when there is space.
    #[error("the disk is full")]
    DiskFull,
    /// The store is shutting down.
    #[error("the store is shutting down")]
    ShuttingDown,
    /// A write or sync failed. This shard refuses all appends until a restart.
    #[error("the storage has failed: {0}")]
    Failed(String),
    /// The partition's log is corrupt.
    #[error("the partition is quarantined: {0}")]
    Quarantined(String),
    /// The partition was deleted.
    #[error("the partition was deleted")]
    Deleted,
    /// The batch is not valid.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The batch is too large for the partition.
    #[error("a batch of {bytes} bytes is over the limit of {limit} bytes")]
    TooLarge {
        /// The size of the batch.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The partition has no offset left for the batch.
    #[error("the partition has no offsets left")]
    OffsetsExhausted,
    /// A producer sent the batch, but another node leads the partition.
    #[error("the partition is led by another node")]
    NotLeader,
    /// A leader sent the batch, but this node leads the partition.
    #[error("the partition is led by this node")]
    NotFollower,
    /// The batch of a leader does not begin where the log ends.
    #[error("a batch at offset {found} does not follow on a log that ends at {log_end}")]
    Gap {
        /// The log end.
        log_end: i64,
        /// The batch's base offset.
        found: i64,
    },
    /// The batch is from an earlier leader.
    #[error(transparent)]
    StaleEpoch(#[from] StaleEpoch),
}

/// A leader epoch is lower than the epoch of the last batch in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("leader epoch {found} is lower than {last}, the last one in the log")]
pub struct StaleEpoch {
    /// The epoch of the last batch.
    pub last: i32,
    /// The lower epoch.
    pub found: i32,
}

/// Why a log was not cut. The log is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum CutError {
    /// The store is shutting down.
    #[error("the store is shutting down")]
    ShuttingDown,
    /// This node leads the partition. Only followers are cut.
    #[error("the partition is led by this node")]
    NotFollower,
    /// The partition was deleted.
    #[error("the partition was deleted")]
    Deleted,
    /// The log is corrupt: it must be reset instead.
    #[error("the partition is quarantined: {0}")]
    Quarantined(String),
    /// The offset is outside the log.
    #[error("the log has offsets {start} to {end}, and cannot be cut outside of them")]
    OutOfRange {
        /// The start offset.
        start: i64,
        /// The log end.
        end: i64,
    },
    /// The offset is inside a batch.
    #[error("the batch at offset {base_offset} would be cut in two")]
    InsideBatch {
        /// The base offset of the batch.
        base_offset: i64,
    },
    /// The offset is below the high watermark, so records there are committed.
    #[error("the records below the high watermark {high_watermark} are committed and cannot be cut")]
    Committed {
        /// The high watermark.
        high_watermark: i64,
    },
    /// The batch at the offset could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A file operation failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Why a read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The offset is before the start of the log or after its end.
    #[error("the offset is out of range: the log has {start} to {end}")]
    OutOfRange {
        /// The start offset.
        start: i64,
        /// The log end.
        end: i64,
    },
    /// The data on disk is corrupt or missing.
    #[error("the log is damaged at offset {offset}: {reason}")]
    Corrupt {
        /// The requested offset.
        offset: i64,
        /// What is corrupt or missing.
        reason: String,
    },
    /// The partition was deleted.
    #[error("the partition was deleted")]
    Deleted,
    /// The file could not be read.
    #[error("reading the log failed: {0}")]
    Io(String),
    /// Only the object store has the offset, and it does not answer. The read may be tried again.
    #[error("the records are in the object store, which cannot be read now: {0}")]
    Unavailable(String),
}

/// A write or sync failed, and the store acknowledges nothing more.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the storage has failed: {0}")]
pub struct StoreFailure(pub String);

/// Why an operation on the store failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A file operation failed.
    #[error("{action} {path}: {error}", path = path.display())]
    Io {
        /// The operation.
        action: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The error of the system.
        error: io::Error,
    },
    /// The disk is full. Entries that could not be flushed are still in the journal.
    #[error("the disk is full; the next start recovers what is in the journal")]
    DiskFull,
    /// An earlier write or sync failed.
    #[error(transparent)]
    Failed(#[from] StoreFailure),
    /// The partition exists already.
    #[error("{0} exists already")]
    Exists(PartitionId),
    /// The partition does not exist.
    #[error("{0} does not exist")]
    Unknown(PartitionId),
    /// The name of the topic cannot be used for a folder.
    #[error(transparent)]
    Name(#[from] ringlog_protocol::NameError),
}

/// Why recovery failed. Nothing that the next attempt needs was removed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A file operation failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// There is no space to write the entries of the journals into segments.
    #[error(
        "the disk is full: a start moves up to {needed} bytes from the journals into segments ({error}); nothing is lost: free that much, and start again; a broker without a cluster can also delete a topic with `ringlog topic delete NAME --data FOLDER`"
    )]
    DiskFull {
        /// The largest number of bytes that may be needed.
        needed: u64,
        /// The operation that found no space.
        error: StoreError,
    },
    /// The metadata file is older than the journals.
    #[error("{path} holds journals of a later generation than the metadata file knows: that file is an old copy; nothing was changed: put back the newest one", path = path.display())]
    OldMetadata {
        /// The folder of the journals.
        path: PathBuf,
    },
    /// A file has another format version.
    #[error("{path}: {error}", path = path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        error: FormatError,
    },
}

impl RecoveryError {
    /// Whether the disk was full, so that another [`Way`](crate::Way) may succeed.
    pub fn is_disk_full(&self) -> bool {
        match self {
            RecoveryError::DiskFull { .. } => true,
            RecoveryError::Store(error) => error.is_disk_full(),
            _ => false,
        }
    }

    /// If the disk was full, adds to the error how many bytes are needed. Other errors are unchanged.
    pub(crate) fn on_full_disk(self, needed: u64) -> RecoveryError {
        match self {
            RecoveryError::Store(error) if error.is_disk_full() => RecoveryError::DiskFull { needed, error },
            other => other,
        }
    }
}

impl StoreError {
    /// For `map_err`: adds the operation and the path.
    pub(crate) fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> StoreError {
        let path = path.into();
        move |error| StoreError::Io { action, path, error }
    }

    /// Describes the corruption of a file that could not be opened or read: it is missing, or something else
    /// is in its place.
    ///
    /// # Errors
    /// Any other error is returned. The file may be intact, and readable when the cause is fixed: wrong
    /// permissions, a device that does not answer, no free descriptor or no memory. Such an error must never
    /// be stored as corruption.
    pub fn unreadable(
        action: &'static str,
        path: impl Into<PathBuf>,
        error: io::Error,
    ) -> Result<String, StoreError> {
        match error.kind() {
            io::ErrorKind::NotFound => Ok(MISSING.to_owned()),
            io::ErrorKind::NotADirectory => Ok(error.to_string()),
            // The error text already names the type of the entry, for example a folder or a pipe.
            io::ErrorKind::InvalidInput if error.raw_os_error().is_none() => Ok(error.to_string()),
            io::ErrorKind::PermissionDenied => {
                let words = "nothing is lost: give it to the user of the broker, and start again";
                Err(StoreError::io(action, path)(io::Error::new(error.kind(), format!("{error}; {words}"))))
            }
            _ if is_of_the_medium(&error) => {
                let words = "nothing was changed: start again when the disk works; if this file is lost for \
                             good, move it away, and the start goes on without it";
                Err(StoreError::io(action, path)(io::Error::new(error.kind(), format!("{error}; {words}"))))
            }
            _ => Err(StoreError::io(action, path)(error)),
        }
    }

    /// Whether the operation may be tried again later.
    pub(crate) fn can_be_waited_out(&self) -> bool {
        self.is_disk_full() || self.is_out_of_descriptors()
    }

    /// Whether data that was reported as written may be lost.
    pub(crate) fn is_failed_sync(&self) -> bool {
        matches!(self, StoreError::Io { action, .. } if *action == SYNCING) && !self.can_be_waited_out()
    }

    /// Whether a file could not be opened because too many are open. Nothing was changed, and a later try can
    /// succeed.
    pub(crate) fn is_out_of_descriptors(&self) -> bool {
        matches!(self, StoreError::Io { error, .. } if is_out_of_descriptors(error))
    }

    /// Whether the disk was full. Only a full disk and a lack of descriptors can end without a restart.
    pub fn is_disk_full(&self) -> bool {
        match self {
            // A failed sync must never be tried again, whatever its error is.
            StoreError::Io { action, error, .. } if *action != SYNCING => {
                matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            _ => false,
        }
    }
}
