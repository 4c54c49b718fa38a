//! The files of a journal: the one being written, the full ones and the free ones.
//!
//! Invariants:
//! - A file is free only if the last checkpoint does not need any frame in it.
//! - A frame is opened only if a journal file has room for it. So an accepted entry needs no new disk space
//!   to become durable.
//! - Frames are written one after another, and a frame never crosses the end of a file. Between two
//!   checkpoints that free a file, no block of it is written twice.
//! - A file is created with a temporary name, filled with zeros and synced before it gets its final name. So
//!   later writes change no metadata of the file system.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::{BufMut, Bytes};
use ringlog_reactor::fs::{self, File, OpenOptions, Sync};

use crate::CommitSeq;
use crate::error::{SYNCING, StoreError};
use crate::files::layout;
use crate::format::journal_file;
use crate::limits::{BLOCK_BYTES, CHUNK_BYTES};

/// One journal file.
pub(crate) struct JournalFile {
    pub(crate) file: Rc<File>,
    /// The file has frames, of this generation or an older one.
    pub(crate) used: bool,
}

struct Full {
    file: JournalFile,
    last: CommitSeq,
}

struct Active {
    file: JournalFile,
    position: u64,
}

#[derive(Default)]
struct State {
    active: Option<Active>,
    full: VecDeque<Full>,
    free: VecDeque<JournalFile>,
}

pub(crate) struct JournalFiles {
    file_bytes: u64,
    state: RefCell<State>,
}

/// The location of a frame in the journal.
pub(crate) struct FrameLocation {
    pub(crate) file: Rc<File>,
    pub(crate) position: u64,
    /// The previous file is full now, so a checkpoint is due.
    pub(crate) switched: bool,
    /// The file had frames that are overwritten now.
    pub(crate) recycled: bool,
}

impl JournalFiles {
    pub(crate) fn new(file_bytes: u64) -> JournalFiles {
        JournalFiles { file_bytes, state: RefCell::default() }
    }

    /// Adds a free file.
    pub(crate) fn add(&self, file: JournalFile) {
        self.state.borrow_mut().free.push_back(file);
    }

    /// Adds the files with the frames of an earlier start, in order, each with its last frame. The next frame
    /// begins at `position` of the last file.
    pub(crate) fn resume(&self, mut used: Vec<(JournalFile, CommitSeq)>, position: u64) {
        let mut state = self.state.borrow_mut();
        state.active = used.pop().map(|(file, _)| Active { file, position });
        state.full = used.into_iter().map(|(file, last)| Full { file, last }).collect();
    }

    /// The longest frame that fits, if frames with the lengths `waiting` are written first.
    pub(crate) fn room_after(&self, waiting: impl Iterator<Item = usize>) -> usize {
        let state = self.state.borrow();
        let mut free = state.free.len();
        let mut position = state.active.as_ref().map_or(self.file_bytes, |active| active.position);
        for len in waiting {
            if position + len as u64 > self.file_bytes {
                let Some(left) = free.checked_sub(1) else { return 0 };
                (free, position) = (left, BLOCK_BYTES as u64);
            }
            position += len as u64;
        }
        let room = if free > 0 { self.file_bytes - BLOCK_BYTES as u64 } else { self.file_bytes - position };
        room as usize
    }

    /// Allocates the location of frame `sequence`, of `len` bytes. Frames are allocated in order, and there
    /// is always room: see [`room_after`](JournalFiles::room_after).
    pub(crate) fn allocate(&self, len: usize, sequence: CommitSeq) -> FrameLocation {
        let len = len as u64;
        assert!(BLOCK_BYTES as u64 + len <= self.file_bytes, "appends that fit no file are refused");
        let mut state = self.state.borrow_mut();
        let fits = |active: &mut Active| active.position + len <= self.file_bytes;
        let full = state.active.take_if(|active| !fits(active));
        let mut switched = false;
        if let Some(Active { file, .. }) = full {
            state.full.push_back(Full { file, last: CommitSeq(sequence.0 - 1) });
            switched = true;
        }
        let mut recycled = false;
        if state.active.is_none() {
            let file = state.free.pop_front().expect("a frame is opened only if a file has room for it");
            recycled = file.used;
            state.active = Some(Active { file, position: BLOCK_BYTES as u64 });
        }
        let active = state.active.as_mut().expect("a file was opened above");
        assert!(active.position + len <= self.file_bytes, "a frame never crosses its file's end");
        let location = FrameLocation {
            file: Rc::clone(&active.file.file),
            position: active.position,
            switched,
            recycled,
        };
        active.position += len;
        location
    }

    /// Whether there is no free file. When the active file is full, the next frame must wait for a
    /// checkpoint.
    pub(crate) fn are_short(&self) -> bool {
        self.state.borrow().free.is_empty()
    }

    /// Whether the journal has no file at all, because the disk had no space at startup for one.
    pub(crate) fn are_none(&self) -> bool {
        let state = self.state.borrow();
        state.active.is_none() && state.free.is_empty() && state.full.is_empty()
    }

    /// The bytes of frames that a checkpoint has not freed yet.
    pub(crate) fn used_bytes(&self) -> u64 {
        let state = self.state.borrow();
        state.full.len() as u64 * self.file_bytes + state.active.as_ref().map_or(0, |active| active.position)
    }

    /// Frees all files whose last frame is not after `upto`.
    pub(crate) fn free_upto(&self, upto: CommitSeq) {
        let mut state = self.state.borrow_mut();
        while let Some(full) = state.full.pop_front_if(|full| full.last <= upto) {
            state.free.push_back(JournalFile { used: true, ..full.file });
        }
    }
}

/// Creates a journal file of zeros with a temporary name. [`name`] adds it to the journal.
pub(crate) async fn make(dir: &Path, number: u32, file_bytes: u64) -> Result<JournalFile, StoreError> {
    let path = layout::journal_file(dir, number);
    let temporary = temporary(&path);
    let options = OpenOptions::new().write(true).create(true).truncate(true).direct(true);
    let file = File::open(&temporary, &options).await.map_err(StoreError::io("creating", &temporary))?;
    if let Err(error) = fill(&file, file_bytes).await {
        // Remove the incomplete file: the disk may be full, and other files need the space.
        let _ = fs::remove_file(&temporary).await;
        return Err(StoreError::io("writing", &temporary)(error));
    }
    file.sync_all().await.map_err(StoreError::io(SYNCING, &temporary))?;
    Ok(JournalFile { file: Rc::new(file), used: false })
}

/// Gives a new journal file its final name. This must not run at the same time as the replacement of the
/// checkpoint in the same folder: a failed sync of the folder could lose the directory entry of the other
/// file.
pub(crate) async fn name(dir: &Path, number: u32) -> Result<(), StoreError> {
    let path = layout::journal_file(dir, number);
    let temporary = temporary(&path);
    fs::rename(&temporary, &path).await.map_err(StoreError::io("renaming", &temporary))?;
    fs::sync_dir(dir).await.map_err(StoreError::io(SYNCING, dir))
}

/// Opens a journal file of an earlier start.
pub(crate) async fn open_recycled(path: &Path) -> Result<JournalFile, StoreError> {
    let options = OpenOptions::new().write(true).direct(true);
    let file = File::open(path, &options).await.map_err(StoreError::io("opening", path))?;
    Ok(JournalFile { file: Rc::new(file), used: true })
}

fn temporary(path: &Path) -> PathBuf {
    path.with_extension("tmp")
}

async fn fill(file: &File, file_bytes: u64) -> std::io::Result<()> {
    // Allocate first, so that a full disk is noticed before the zeros are written.
    match file.allocate(0, file_bytes).await {
        Err(error) if error.kind() == ErrorKind::Unsupported => {}
        allocated => allocated?,
    }
    let mut first = ringlog_reactor::aligned(BLOCK_BYTES);
    first.put_slice(&journal_file::encode(file_bytes));
    first.put_bytes(0, BLOCK_BYTES - first.len());
    let mut zeros = ringlog_reactor::aligned(CHUNK_BYTES);
    zeros.put_bytes(0, CHUNK_BYTES);
    let zeros: Bytes = zeros.freeze();
    let mut position = BLOCK_BYTES as u64;
    while position < file_bytes {
        let len = (file_bytes - position).min(CHUNK_BYTES as u64) as usize;
        file.write_at(vec![zeros.slice(..len)], position, Sync::None).await?;
        position += len as u64;
    }
    file.write_at(vec![first.freeze()], 0, Sync::None).await
}
