//! Cuts a follower's log where it differs from the leader's log, or resets it to begin at another offset.
//!
//! The steps are:
//! 1. The entries that are kept are flushed and synced.
//! 2. The file of the next segment is created with a temporary name.
//! 3. The *cut record* is appended to the journal. At the same moment the log in memory ends at the cut.
//! 4. When the record is on stable storage, the files after the cut are put aside, and the new file gets its
//!    final name. Then the files that were put aside are removed.
//!
//! The flush lock is held during all steps.
//!
//! Invariants:
//! - No file of the log is changed before the record is on stable storage. After that, every start completes
//!   the cut.
//! - No flush, checkpoint or retention sees a partly cut log, because all of them take the flush lock. So a
//!   checkpoint that frees the record was made after the complete cut.
//! - No segment is rewritten. If a block has batches before and after the cut, it stays as it is.
//! - Entries that are appended after a cut do not become durable before the cut, because frames become
//!   durable in their order.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{boxed_lazily, fs, sleep, spawn};

use crate::error::{AppendError, CutError, SYNCING, StoreError};
use crate::files::layout;
use crate::files::permits::{Permit, Working};
use crate::flush::partition_folders;
use crate::format::cut::{CUT_BYTES, CutRecord};
use crate::limits::DISK_FULL_PAUSE;
use crate::partition::{CutSegments, Partition};
use crate::retention::give_up_some;
use crate::segment::Segment;
use crate::store::Store;
use crate::store::inner::Inner;
use crate::types::CommitSeq;

impl Store {
    /// Ends the log of a follower at offset `to`. The later batches were never committed, and the leader has
    /// others. When this returns, the log ends at `to`, and the leader's batches may be appended at once; the
    /// files are changed later. Append nothing before it returns.
    ///
    /// `is_unclean`: the leader was elected although committed records may be missing in its log. Only then
    /// can a topic with ack level `disk` be cut below its high watermark.
    ///
    /// # Errors
    /// See [`CutError`]; the log is unchanged. After [`CutError::Store`] with a full disk, it may be tried
    /// again.
    #[boxed_lazily]
    pub async fn cut(&self, partition: &Rc<Partition>, to: i64, is_unclean: bool) -> Result<(), CutError> {
        partition.check_cut(to, is_unclean)?;
        partition.check_boundary(to).await?;
        let record = CutRecord { id: partition.id(), end: to, is_reset: false };
        let check = || match partition.log_end() == to {
            true => Ok(false),
            false => partition.check_cut(to, is_unclean).map(|()| true),
        };
        self.shorten(partition, record, check).await
    }

    /// Empties the log of a follower, and lets it begin at offset `at`. This is needed when the log ends
    /// before the leader's log begins. It also ends the quarantine of a corrupt log. And it is needed before
    /// the first append if this node had the same partition before: the journal may still have entries with
    /// its id, and some files may be left.
    ///
    /// The files of a corrupt partition are kept next to its folder, as `<partition>.damaged-<n>`.
    ///
    /// # Errors
    /// As [`Store::cut`].
    #[boxed_lazily]
    pub async fn reset(&self, partition: &Rc<Partition>, at: i64) -> Result<(), CutError> {
        let end = at.max(0);
        let record = CutRecord { id: partition.id(), end, is_reset: true };
        self.shorten(partition, record, || partition.check_reset().map(|()| true)).await
    }

    /// Carries out a cut or a reset. `check` returns false if there is nothing left to do.
    async fn shorten(
        &self,
        partition: &Rc<Partition>,
        record: CutRecord,
        check: impl Fn() -> Result<bool, CutError>,
    ) -> Result<(), CutError> {
        let inner = &self.inner;
        loop {
            let room = self.room();
            self.wait_until_quiet(partition).await?;
            let lock = inner.flusher.lock.acquire().await;
            inner.health.check().map_err(StoreError::from)?;
            if inner.closing.get() {
                return Err(CutError::ShuttingDown);
            }
            if !check()? {
                return Ok(());
            }
            let working = partition.activity().enter().ok_or(CutError::Deleted)?;
            let prepared = match inner.prepare_cut(partition, &record).await {
                Err(error) if !error.can_be_waited_out() => {
                    inner.health.fail(error.to_string());
                    return Err(error.into());
                }
                prepared => prepared?,
            };
            // Other tasks may have changed the partition during the awaits.
            if !partition.is_quiet() || !check()? {
                continue;
            }
            match inner.put_cut(partition, &record) {
                Ok(sequence) => {
                    let segments = partition.cut(&record, sequence.0);
                    inner.watermarks.note(partition);
                    let cut = Cut { partition: Rc::clone(partition), record, sequence, segments, prepared };
                    spawn(finish(Rc::clone(inner), cut, working, lock)).detach();
                    return Ok(());
                }
                Err(AppendError::Full) => {
                    drop((lock, working));
                    room.await;
                }
                Err(_) => return Err(StoreError::DiskFull.into()),
            }
        }
    }

    async fn wait_until_quiet(&self, partition: &Partition) -> Result<(), CutError> {
        loop {
            let committed = self.inner.committer.committed.notified();
            self.inner.health.check().map_err(StoreError::from)?;
            if partition.is_deleted() {
                return Err(CutError::Deleted);
            }
            // If an earlier partition had this id, the record's frame must not contain entries of it.
            let before = self.inner.flusher.departed.borrow().get(&partition.id()).copied();
            if partition.is_quiet() && before.is_none_or(|last| last <= self.durable()) {
                return Ok(());
            }
            self.request_commit();
            committed.await;
        }
    }
}

impl Inner {
    /// Frees a part of the reserve after this error, if the partition is the metadata log and the disk is
    /// full: until that log follows its leader again, the node cannot learn which topics it may remove.
    pub(super) async fn frees_reserve(&self, partition: &Partition, error: &StoreError) -> bool {
        let may_use_reserve =
            self.committer.journal.borrow().keeps_room_for(partition.id()) && partition.id().is_records();
        error.is_disk_full() && may_use_reserve && give_up_some(self).await
    }

    /// Calls [`prepare`], with the reserve if necessary.
    async fn prepare_cut(
        &self,
        partition: &Rc<Partition>,
        record: &CutRecord,
    ) -> Result<PathBuf, StoreError> {
        match prepare(partition, record).await {
            Err(error) if self.frees_reserve(partition, &error).await => prepare(partition, record).await,
            prepared => prepared,
        }
    }

    fn put_cut(&self, partition: &Rc<Partition>, record: &CutRecord) -> Result<CommitSeq, AppendError> {
        self.make_room(partition, CUT_BYTES)?;
        let bytes = record.encode();
        self.committer.journal.borrow_mut().append_encoded(
            partition,
            &bytes,
            CutRecord::crc_of(&bytes),
            record.end,
        );
        self.committer.wake.notify_all();
        Ok(CommitSeq(partition.frame_slot().0))
    }
}

/// Does the steps before the cut record is appended: syncs what is kept, and creates the file of the next
/// segment. Returns the temporary name of that file.
async fn prepare(partition: &Rc<Partition>, record: &CutRecord) -> Result<PathBuf, StoreError> {
    let dir = partition.dir();
    if !record.is_reset {
        partition.seal_up_to(record.end).await?;
    } else if partition.quarantined().is_some() && partition.active_segment().is_some() {
        partition_folders::keep_damaged(partition).await?;
    }
    partition_folders::make(partition.shared(), std::iter::once(&**partition)).await?;
    let path = layout::prepared_file(&dir, record.end);
    Segment::prepare(&partition.context(), record.end, &path).await?;
    Ok(path)
}

/// A cut whose record was appended to the journal.
struct Cut {
    partition: Rc<Partition>,
    record: CutRecord,
    sequence: CommitSeq,
    segments: CutSegments,
    /// The file of the segment that begins at the cut, with its temporary name.
    prepared: PathBuf,
}

/// Changes the files when the record is on stable storage.
async fn finish(inner: Rc<Inner>, cut: Cut, working: Working, lock: Permit) {
    while inner.committer.journal.borrow().durable() < cut.sequence {
        let committed = inner.committer.committed.notified();
        if inner.health.failure().is_some() {
            return;
        }
        if inner.committer.journal.borrow().durable() < cut.sequence {
            committed.await;
        }
    }
    for segment in cut.segments.gone.iter().chain(&cut.segments.shortened) {
        segment.index_write_ended().await;
    }
    let mut aside = Vec::new();
    while let Err(error) = cut.change_files(&inner, &mut aside).await {
        if !error.can_be_waited_out() {
            return inner.health.fail(error.to_string());
        }
        sleep(DISK_FULL_PAUSE).await;
    }
    reached("log cut");
    cut.partition.begin_cut_segment(cut.record.end);
    drop(lock);
    partition_folders::remove_aside(&inner.shared.descriptors, &aside).await;
    drop(working);
}

impl Cut {
    /// Puts the files after the cut `aside`, and gives the new segment its final name. Steps that are done
    /// already are skipped.
    async fn change_files(&self, inner: &Inner, aside: &mut Vec<PathBuf>) -> Result<(), StoreError> {
        let is_durable = inner.committer.journal.borrow().durable() >= self.sequence;
        assert!(is_durable, "the cut record is durable before a file changes");
        assert!(inner.flusher.lock.is_held(), "no flush sees a partly cut log");
        let dir = self.partition.dir();
        if is_there(&self.prepared).await? {
            for segment in self.segments.gone.iter().chain(&self.segments.shortened) {
                remove(layout::index_file(&dir, segment.base_offset())).await?;
            }
            for segment in &self.segments.gone {
                if is_there(&segment.path()).await? {
                    aside.push(partition_folders::put_segment_aside(&dir, segment.base_offset()).await?);
                }
            }
            let path = layout::segment_file(&dir, self.record.end);
            fs::rename(&self.prepared, path).await.map_err(StoreError::io("renaming", &self.prepared))?;
        }
        inner.shared.descriptors.sync_dir(&dir).await.map_err(StoreError::io(SYNCING, &dir))
    }
}

async fn is_there(path: &Path) -> Result<bool, StoreError> {
    fs::exists(path).await.map_err(StoreError::io("reading", path))
}

async fn remove(path: PathBuf) -> Result<(), StoreError> {
    match fs::remove_file(&path).await {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(StoreError::io("removing", path)(error)),
        _ => Ok(()),
    }
}
