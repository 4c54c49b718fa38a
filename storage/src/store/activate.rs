//! Starts a store after its log was recovered.
//!
//! Invariant: this runs only after the metadata names the new generation durably. So nothing in the old
//! journals is needed any more, unless the shard resumes its old journal.

use std::io::ErrorKind;
use std::path::Path;
use std::rc::Rc;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{boxed_lazily, fs, spawn};

use crate::error::{SYNCING, StoreError};
use crate::files::layout;
use crate::flush::checkpoint;
use crate::flush::{partition_folders, watermarks};
use crate::journal::commit;
use crate::journal::files::{self, JournalFile};
use crate::journal::frames::Journal;
use crate::limits::BLOCK_BYTES;
use crate::limits::MAX_FRAME_BYTES;
use crate::recovery::{Recovered, ResumedJournal};
use crate::store::Store;
use crate::store::inner::Inner;
use crate::{compaction, retention};

impl Recovered {
    /// Opens the journal and starts the store's tasks on this core. Call it after every
    /// shard has recovered and the metadata names the new generation durably.
    #[boxed_lazily]
    pub async fn activate(mut self) -> Result<Store, StoreError> {
        let is_new = self.config.previous.is_none_or(|previous| previous.generation < self.config.generation);
        assert!(is_new, "only the journals of an earlier generation are reused");
        // All acknowledged entries of these files were in the journal, and are in other segments now.
        partition_folders::remove_aside(&self.shared.descriptors, &self.unsynced).await;
        let resumed = self.resumed.take();
        let recycled = if resumed.is_none() { self.recycle().await? } else { Vec::new() };
        let Recovered { config, identity, partitions, shared, .. } = self;
        let max_frame_bytes = MAX_FRAME_BYTES.min(config.journal_file_bytes as usize - BLOCK_BYTES);
        let journal = Journal::new(identity, config.log_memory_after(0), max_frame_bytes);
        let inner = Rc::new(Inner::new(config, journal, partitions, shared));
        let mut missing = Vec::from_iter(recycled.len() as u32..inner.config.journal_files);
        recycled.into_iter().for_each(|file| inner.committer.files.add(file));
        if let Some(resumed) = resumed {
            missing = resume(&inner, resumed).await?;
        }
        // Create the first free journal file now, before a flush can use up the disk space.
        if let Some(number) = missing.first().filter(|_| inner.committer.files.are_short()) {
            match checkpoint::make_file(&inner, *number).await {
                Ok(()) => drop(missing.remove(0)),
                // Space may be freed later, for example by the removal of the old generation.
                Err(error) if error.is_disk_full() && inner.config.previous.is_some() => {
                    inner.flusher.request_checkpoint();
                }
                Err(error) => return Err(error),
            }
        }
        start_commits_and_flushes(&inner);
        for partition in inner.partitions.borrow().values() {
            partition.drop_unwanted_remote_part();
            partition.note_recovered();
        }
        spawn(retention::run(Rc::clone(&inner))).detach();
        spawn(watermarks::run(Rc::clone(&inner))).detach();
        spawn(compaction::run(Rc::clone(&inner))).detach();
        spawn(checkpoint::make_files(Rc::clone(&inner), missing)).detach();
        Ok(Store { inner })
    }

    /// Reuses the journal files of the same shard and the previous generation. Their blocks are written
    /// already, so they need no zeros.
    async fn recycle(&self) -> Result<Vec<JournalFile>, StoreError> {
        let config = &self.config;
        let Some(previous) = config.previous.filter(|_| !self.journal_damaged) else { return Ok(Vec::new()) };
        let from = layout::shard_dir(&config.data_dir, previous.generation, config.shard);
        let to = layout::shard_dir(&config.data_dir, config.generation, config.shard);
        let mut moved = Vec::new();
        for name in self.recyclable(&from).await?.into_iter().take(config.journal_files as usize) {
            let (old, new) = (from.join(name), layout::journal_file(&to, moved.len() as u32));
            fs::rename(&old, &new).await.map_err(StoreError::io("renaming", old))?;
            reached("journal file taken over");
            moved.push(new);
        }
        // Both folders are synced. Otherwise a crash could move a file that has new frames back to the old
        // folder.
        for dir in [&to, &from] {
            if !moved.is_empty() && !mutant("taken-over-unsynced") {
                fs::sync_dir(dir).await.map_err(StoreError::io(SYNCING, dir))?;
            }
        }
        let mut files = Vec::new();
        for path in moved {
            files.push(files::open_recycled(&path).await?);
        }
        Ok(files)
    }

    async fn recyclable(&self, dir: &Path) -> Result<Vec<String>, StoreError> {
        let entries = match fs::read_dir(dir).await {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(StoreError::io("listing", dir)(error)),
        };
        let wanted = self.config.journal_file_bytes;
        let fits = entries.into_iter().filter(|entry| is_journal_file(&entry.name) && entry.len == wanted);
        Ok(fits.map(|entry| entry.name).collect())
    }
}

/// Starts the commit task and the flush task, which are on the path of every record. This function is not
/// async, so both are compiled in this crate, which all builds optimize. In the quick build, the other tasks
/// are compiled in the crate that calls [`Recovered::activate`].
#[inline(never)]
fn start_commits_and_flushes(inner: &Rc<Inner>) {
    spawn(commit::run(Rc::clone(inner))).detach();
    spawn(checkpoint::run(Rc::clone(inner))).detach();
}

/// Resumes the journal of the previous generation. Returns the numbers of its missing files.
async fn resume(inner: &Inner, resumed: ResumedJournal) -> Result<Vec<u32>, StoreError> {
    let ResumedJournal { used, position, free, missing, journal_from, departed } = resumed;
    let last = used.last().map(|(_, last)| *last).unwrap_or_default();
    let mut opened = Vec::new();
    for (path, last) in used {
        opened.push((files::open_recycled(&path).await?, last));
    }
    inner.committer.files.resume(opened, position);
    for path in free {
        inner.committer.files.add(files::open_recycled(&path).await?);
    }
    inner.flusher.journal_from.set(journal_from);
    inner.flusher.departed.replace(departed.into_iter().map(|id| (id, last)).collect_cold());
    let partitions = inner.partitions.borrow();
    let unflushed: Vec<_> =
        partitions.values().filter(|partition| partition.has_unflushed()).cloned().collect();
    unflushed.iter().for_each(|partition| inner.flusher.note_dirty(partition));
    let mut journal = inner.committer.journal.borrow_mut();
    journal.resume_after(last);
    journal.memory().add_recovered(unflushed);
    // The file of the high watermarks is written again from its beginning.
    let replicas = partitions.values().filter(|partition| partition.config().is_replicated);
    replicas.for_each(|partition| inner.watermarks.note(partition));
    // The first checkpoint that succeeds shows that there is space again.
    inner.health.set_disk_full(true);
    inner.flusher.request_checkpoint();
    Ok(missing)
}

fn is_journal_file(name: &str) -> bool {
    layout::journal_file_number(name).is_some()
}
