//! Copies the end of a log into a side file, before a cut or a reset removes it.
//!
//! Invariants:
//! - A side file has its name only when it is complete and on stable storage.
//! - The name contains a checksum of the batches. So a repeated copy makes no second file, and a copy of
//!   other batches with the same offsets replaces none.
//! - Only an operator removes a side file.
//!
//! Tested by `cut_records_are_in_the_log_or_in_one_side_file_after_a_crash_at_any_await`.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::fs::{self, OpenOptions, Sync};
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{wall_clock_ms, yield_now};

use crate::error::{CutError, ReadError, SYNCING, StoreError};
use crate::files::folders::{make_durable, remove_if_empty};
use crate::files::layout;
use crate::files::side_files::count_side_files;
use crate::format::envelope::{ENVELOPE_BYTES, EntryKind, Envelope};
use crate::format::side_file::{FIXED_BYTES, SideFileHeader};
use crate::limits::COLD_READ_BYTES;
use crate::partition::Partition;
use crate::store::Store;

/// A side file that is on stable storage.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeptAside {
    /// The file.
    pub path: PathBuf,
    /// The base offset of its first batch.
    pub first_offset: i64,
    /// The offset after its last batch.
    pub end_offset: i64,
    /// The number of its records, without the markers of transactions.
    pub records: u64,
    /// The side file's length.
    pub bytes: u64,
}

/// What one pass over the end of a log has read.
#[derive(Default, PartialEq, Eq)]
struct Contents {
    first_offset: Option<i64>,
    records: u64,
    /// The length of the file.
    bytes: u64,
    /// A checksum of the envelopes' checksums, and so of all batches.
    checksum: u32,
}

impl Contents {
    /// Adds a batch, and writes its entry to `out`.
    fn add(&mut self, partition: &Partition, batch: &[u8], out: &mut BytesMut) {
        let header = BatchHeader::parse(batch).expect("the log has checked its batches");
        let prefix = batch.first_chunk().expect("a batch is longer");
        let envelope = Envelope::of(partition.id(), EntryKind::Unproven, batch.len() as u32, prefix);
        out.put_slice(&envelope.encode());
        out.put_slice(batch);
        self.first_offset.get_or_insert(header.base_offset);
        self.records += if header.is_control() { 0 } else { u64::from(header.record_count.unsigned_abs()) };
        self.bytes += (ENVELOPE_BYTES + batch.len()) as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, &envelope.crc.to_le_bytes());
    }
}

impl Store {
    /// Copies the batches from offset `from` to the log end into a side file, which is on stable storage when
    /// this returns. `None` if the log has no records there. Append nothing before it returns. After a crash
    /// or an error, call it again: the same batches get the same file.
    ///
    /// # Errors
    /// When the log cannot be read, or the file cannot be written. Do not cut the log then.
    pub async fn keep_aside(&self, partition: &Partition, from: i64) -> Result<Option<KeptAside>, CutError> {
        self.keep_all_aside(partition, from.max(partition.local_start())).await
    }

    /// As [`Store::keep_aside`], with the batches that only the object store has.
    ///
    /// # Errors
    /// As [`Store::keep_aside`].
    pub async fn keep_all_aside(
        &self,
        partition: &Partition,
        from: i64,
    ) -> Result<Option<KeptAside>, CutError> {
        let offsets = from.max(partition.start_offset())..partition.log_end();
        let contents = self.read_entries(partition, &offsets, async |_, _| Ok(())).await?;
        let has_records = contents.records > 0 && !mutant("cut-keeps-nothing");
        let Some(first_offset) = contents.first_offset.filter(|_| has_records) else { return Ok(None) };
        let header = SideFileHeader {
            id: partition.id(),
            topic_name: partition.topic_name().to_string(),
            offsets: first_offset..offsets.end,
            high_watermark: partition.high_watermark(),
            kept_at_ms: wall_clock_ms(),
        };
        let data_dir = &self.inner.config.data_dir;
        let path =
            layout::side_file(data_dir, &header.topic_name, header.id, &header.offsets, contents.checksum);
        let incomplete = layout::incomplete_side_file(data_dir, header.id);
        // The file of an earlier try is used, but gets a new directory entry: the sync of its entry may have
        // failed.
        match fs::rename(&path, &incomplete).await {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let write = async || self.write_side_file(partition, &offsets, &header, &contents).await;
                let written = match write().await {
                    Err(CutError::Store(error)) if self.inner.frees_reserve(partition, &error).await => {
                        write().await
                    }
                    written => written,
                };
                if written.is_err() {
                    // Remove the incomplete file: the disk may be full, and other files need the space.
                    let _may_not_be_there = fs::remove_file(&incomplete).await;
                }
                written?;
            }
            Err(error) => return Err(StoreError::io("renaming", path)(error).into()),
        }
        self.name_side_file(&incomplete, &path).await?;
        reached("records kept in a side file");
        let Contents { records, bytes, .. } = contents;
        Ok(Some(KeptAside { path, first_offset, end_offset: offsets.end, records, bytes }))
    }

    /// The number of side files in the data directory, of all shards. Without side files it costs one
    /// `statx`, and otherwise the listing of their directory.
    ///
    /// # Errors
    /// When that directory cannot be read.
    pub async fn side_files(&self) -> std::io::Result<usize> {
        count_side_files(&self.inner.config.data_dir).await
    }

    /// Reads the batches with these offsets, and passes their entries to `take`, with the position in the
    /// file.
    async fn read_entries(
        &self,
        partition: &Partition,
        offsets: &Range<i64>,
        take: impl AsyncFn(Bytes, u64) -> Result<(), StoreError>,
    ) -> Result<Contents, CutError> {
        let bytes = (FIXED_BYTES + partition.topic_name().len()) as u64;
        let (mut contents, mut offset) = (Contents { bytes, ..Contents::default() }, offsets.start);
        while offset < offsets.end {
            let most = self.step_bytes(COLD_READ_BYTES);
            let read = if partition.is_remote(offset) {
                partition.read_remote(offset, most).await?
            } else {
                partition.read_for_replica(offset, most).await?
            };
            if read.next_offset <= offset {
                return Err(changed());
            }
            let (position, mut entries) = (contents.bytes, BytesMut::new());
            read.batches.iter().for_each(|batch| contents.add(partition, batch, &mut entries));
            take(entries.freeze(), position).await?;
            offset = read.next_offset;
            // Yield, because reads from memory never wait, and the core has other work.
            yield_now().await;
        }
        Ok(contents)
    }

    /// Writes the side file with its temporary name, and syncs it.
    async fn write_side_file(
        &self,
        partition: &Partition,
        offsets: &Range<i64>,
        header: &SideFileHeader,
        contents: &Contents,
    ) -> Result<(), CutError> {
        let (data_dir, descriptors) = (&self.inner.config.data_dir, &self.inner.shared.descriptors);
        let (dir, path) = (layout::side_dir(data_dir), layout::incomplete_side_file(data_dir, header.id));
        let options = OpenOptions::new().write(true).create(true).truncate(true);
        let turn = self.inner.shared.folder_turn.take().await;
        // If the directory is empty, create it again: an earlier sync of its entry may have failed.
        remove_if_empty(&dir).await?;
        make_durable(&dir, data_dir).await?;
        let create = async || {
            // Allocate first: on a full disk this fails before the copy takes space from the logs.
            match fs::File::open(&path, &options).await?.allocate(0, contents.bytes).await {
                Err(error) if error.kind() == ErrorKind::Unsupported => Ok(()),
                allocated => allocated,
            }
        };
        descriptors.with_one(create).await.map_err(StoreError::io("creating", &path))?;
        drop(turn);
        // Reads of the log need descriptors too, so none is held between two writes.
        let write = async |bytes: Bytes, position| {
            let write = async || {
                let file = fs::File::open(&path, &OpenOptions::new().write(true)).await?;
                file.write_at(vec![bytes.clone()], position, Sync::Data).await
            };
            descriptors.with_one(write).await.map_err(StoreError::io("writing", &path))
        };
        write(header.encode().into(), 0).await?;
        if self.read_entries(partition, offsets, &write).await? != *contents {
            return Err(changed());
        }
        Ok(())
    }

    async fn name_side_file(&self, incomplete: &Path, path: &Path) -> Result<(), StoreError> {
        // Take the lock, because a failed sync of another shard could lose this directory entry.
        let _turn = self.inner.shared.folder_turn.take().await;
        fs::rename(incomplete, path).await.map_err(StoreError::io("renaming", incomplete))?;
        let dir = layout::side_dir(&self.inner.config.data_dir);
        self.inner.shared.descriptors.sync_dir(&dir).await.map_err(StoreError::io(SYNCING, dir))
    }
}

/// The error for a log that has changed between the two passes, because compaction has replaced batches.
fn changed() -> CutError {
    ReadError::Io("it changed while it was copied into a side file".to_owned()).into()
}
