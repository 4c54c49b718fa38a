//! The second pass: writes the entries of complete frames to segments, with the same functions as in normal
//! operation.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use super::journals::{FrameAt, Journals, OldJournal};
use super::plan::{FrameEntry, FrameItem, Plan, read_frame};
use super::summary::RecoverySummary;
use crate::error::{RecoveryError, StoreError};
use crate::files::parallel::in_parallel;
use crate::flush::checkpoint::sync_all;
use crate::flush::partition_folders;
use crate::format::envelope::{ENVELOPE_BYTES, EntryKind, Envelope};
use crate::limits::SYNCS_IN_FLIGHT;
use crate::partition::Partition;
use crate::types::PartitionId;

use bytes::Bytes;
use ringlog_reactor::marks::{mutant, reached};

type Partitions = BTreeMap<PartitionId, Rc<Partition>>;

/// Writes all journal entries that the checkpoints do not cover to segments, and syncs the segments.
pub(super) async fn apply(
    journals: &Journals,
    plan: &Plan,
    partitions: &Partitions,
    summary: &mut RecoverySummary,
) -> Result<(), RecoveryError> {
    for (journal, frames) in journals.journals.iter().zip(&plan.frames) {
        for frames in frames.chunk_by(|one, next| one.file == next.file) {
            apply_file(journal, plan, frames, partitions, summary).await?;
        }
    }
    begin_missing_segments(partitions).await?;
    if !mutant("replayed-unsynced") {
        sync_all(partitions.values().filter(|partition| partition.is_unsynced())).await?;
    }
    Ok(())
}

/// Gives each log that was cut a synced segment at its end, because a checkpoint must name one.
pub(super) async fn begin_cut_segments(partitions: &Partitions) -> Result<(), StoreError> {
    begin_missing_segments(partitions).await?;
    sync_all(partitions.values().filter(|partition| partition.is_unsynced())).await
}

async fn begin_missing_segments(partitions: &Partitions) -> Result<(), StoreError> {
    for partition in partitions.values().filter(|partition| partition.lacks_active_segment()) {
        if partition.quarantined().is_none() {
            partition.begin_active_segment().await?;
        }
    }
    Ok(())
}

/// Replays the frames of one file. Their entries share its memory, so they are flushed before the next file
/// is loaded.
async fn apply_file(
    journal: &OldJournal,
    plan: &Plan,
    frames: &[FrameAt],
    partitions: &Partitions,
    summary: &mut RecoverySummary,
) -> Result<(), RecoveryError> {
    read_file(journal, plan, frames, partitions, summary).await?;
    // A new or full segment needs syncs, so several partitions are flushed at the same time.
    let unflushed: Vec<_> =
        partitions.values().filter(|partition| partition.has_unflushed()).cloned().collect();
    if let Some(first) = unflushed.first() {
        partition_folders::make(first.shared(), unflushed.iter().map(|partition| &**partition)).await?;
    }
    let flush = |partition: Rc<Partition>| async move {
        partition.flush().await?;
        partition.drop_flushed_tail();
        Ok(())
    };
    Ok(in_parallel(SYNCS_IN_FLIGHT, unflushed.iter(), flush).await?)
}

/// Adds the entries of all journals to the partitions in memory, and writes nothing.
pub(crate) async fn read(
    journals: &Journals,
    plan: &Plan,
    partitions: &Partitions,
    summary: &mut RecoverySummary,
) -> Result<(), RecoveryError> {
    for (journal, frames) in journals.journals.iter().zip(&plan.frames) {
        for frames in frames.chunk_by(|one, next| one.file == next.file) {
            read_file(journal, plan, frames, partitions, summary).await?;
        }
    }
    Ok(())
}

async fn read_file(
    journal: &OldJournal,
    plan: &Plan,
    frames: &[FrameAt],
    partitions: &Partitions,
    summary: &mut RecoverySummary,
) -> Result<(), RecoveryError> {
    let Some(first) = frames.first() else { return Ok(()) };
    let mut image = journal.load(first.file).await?;
    let mut read = Vec::with_capacity(frames.len());
    for frame in frames {
        let bytes = image.get(frame.offset as usize..).unwrap_or_default();
        let items = read_frame(journal.checkpoint.journal, bytes, frame.sequence);
        let items = items.map_err(|error| changed(journal, frame, error.to_string()))?;
        // The first pass has followed the segment commit records: the partitions are opened where these end.
        let entries = items.into_iter().filter_map(FrameItem::into_entry);
        read.push((frame, entries.collect::<Vec<_>>()));
    }
    for (frame, entries) in &read {
        entries.iter().for_each(|entry| leave_unproven(entry, &mut image[frame.offset as usize..]));
    }
    let image = image.freeze();
    for (frame, entries) in read {
        let before = summary.replayed_batches;
        // Entries before a cut are in segments, or are not in the log any more.
        let is_needed = |entry: &&FrameEntry| {
            let cut = plan.cuts.get(&entry.entry.id()).copied().unwrap_or(0);
            frame.sequence >= cut || mutant("cut-replays-superseded")
        };
        for entry in entries.iter().filter(is_needed) {
            apply_entry(journal, frame, entry, &image, partitions, summary)?;
        }
        if summary.replayed_batches > before {
            reached("frame replayed");
            summary.replayed_frames += 1;
        }
    }
    Ok(())
}

/// Marks an entry as unproven if its frame does not prove that the entry was on stable storage in the
/// journal.
fn leave_unproven(FrameEntry { at, entry, .. }: &FrameEntry, frame: &mut [u8]) {
    let (front, rest) = frame[*at..].split_at_mut(ENVELOPE_BYTES);
    let prefix = rest.first_chunk().expect("the entry was decoded");
    front.copy_from_slice(
        &Envelope::of(entry.id(), EntryKind::Unproven, entry.envelope.length, prefix).encode(),
    );
}

fn apply_entry(
    journal: &OldJournal,
    frame: &FrameAt,
    FrameEntry { at, entry, sound }: &FrameEntry,
    image: &Bytes,
    partitions: &Partitions,
    summary: &mut RecoverySummary,
) -> Result<(), RecoveryError> {
    let Some(partition) = partitions.get(&entry.id()).filter(|partition| partition.quarantined().is_none())
    else {
        return Ok(());
    };
    let header = &entry.header;
    if header.next_offset() <= partition.log_end() {
        return Ok(());
    }
    // The first pass has checked the offset and the checksum, but the disk may return other bytes now.
    if header.base_offset != partition.log_end() || !sound {
        return Err(changed(journal, frame, format!("the batch at offset {}", header.base_offset)));
    }
    let from = frame.offset as usize + at;
    let bytes = image.slice(from..from + entry.len());
    partition.push_recovered(header, bytes);
    summary.replayed_batches += 1;
    summary.replayed_records += header.record_count.unsigned_abs() as u64;
    summary.replayed_bytes += u64::from(entry.envelope.length);
    Ok(())
}

pub(super) fn changed(journal: &OldJournal, frame: &FrameAt, what: String) -> RecoveryError {
    let error =
        io::Error::new(io::ErrorKind::InvalidData, format!("read differently the second time: {what}"));
    StoreError::io("reading", &journal.files[frame.file])(error).into()
}
