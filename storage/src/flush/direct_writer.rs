//! The state that the tasks of direct writes share.

use std::cell::Cell;

#[derive(Default)]
pub(crate) struct DirectWriter {
    /// The number of partitions with direct writes in progress.
    pub(crate) active: Cell<usize>,
    pub(crate) bytes_since_checkpoint: Cell<u64>,
}
