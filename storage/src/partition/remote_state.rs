//! What a partition and its shard keep in memory about the object store.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::remote::{RemotePart, RemoteReader};

/// What the partitions of a shard share about the object store.
#[derive(Default)]
pub(crate) struct SharedRemote {
    pub(crate) reader: RefCell<Option<Rc<dyn RemoteReader>>>,
    /// Leaders upload their logs, so compaction waits for the uploads.
    pub(crate) has_uploads: Cell<bool>,
    /// Counts the changes of all remote parts.
    pub(crate) changes: Cell<u64>,
    /// The value of `changes` that the last checkpoint includes.
    pub(crate) stored: Cell<u64>,
    /// The value of `changes` that a follower must store before it appends another batch.
    pub(crate) urgent: Cell<u64>,
}

/// The remote part of a partition. Two of its offsets are also here, because each request needs them.
pub(super) struct Remote {
    pub(super) part: RefCell<Option<Box<RemotePart>>>,
    /// The start offset of the remote part; `i64::MAX` if there is no remote part.
    pub(super) start: Cell<i64>,
    restored_end: Cell<i64>,
    /// Counts the changes of the remote part; 0 if there was never a part.
    pub(super) version: Cell<u32>,
}

impl Remote {
    pub(super) fn new(part: Option<Box<RemotePart>>) -> Remote {
        let remote =
            Remote { part: None.into(), start: i64::MAX.into(), restored_end: 0.into(), version: 0.into() };
        if part.is_some() {
            remote.set(part);
        }
        remote
    }

    pub(super) fn set(&self, part: Option<Box<RemotePart>>) {
        self.start.set(part.as_ref().map_or(i64::MAX, |part| part.start));
        self.restored_end.set(part.as_ref().map_or(0, |part| part.restored_end));
        self.version.set(self.version.get().checked_add(1).unwrap_or(1));
        self.part.replace(part);
    }

    #[inline]
    pub(super) fn restored_end(&self) -> i64 {
        self.restored_end.get()
    }
}
