//! A start on a full disk: the shard resumes the journal of the previous generation, and its entries stay
//! there and in log memory, as they did before the stop.
//!
//! Invariants:
//! - The node has as many shards as before, so a shard reads and changes only its own journal.
//! - The frames that are kept are on stable storage, and the frames of a torn tail are erased, before the
//!   next frame is written. Otherwise an old frame could follow a new one with the sequence before it.
//! - A journal without needed frames begins again, with a new salt.
//! - An interrupted start can be repeated, in any [`Way`](super::Way).
//!
//! Tested by `acknowledged_batches_survive_starts_on_a_full_disk`.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::BufMut;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::fs::{self, File, OpenOptions, Sync};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{aligned, random_u64};

use super::journals::{self, FrameAt, OldJournal};
use super::plan::Plan;
use super::recovered::{Recovered, ResumedJournal};
use super::summary::RecoverySummary;
use super::survey::{Survey, survey_of};
use super::{apply, partition_state, watermarks};
use crate::config::{PartitionSpec, StoreConfig};
use crate::error::{RecoveryError, SYNCING, StoreError};
use crate::files::folders::list;
use crate::files::layout;
use crate::flush::checkpoint_file;
use crate::flush::partition_folders;
use crate::format::checkpoint::Checkpoint;
use crate::format::frame::FrameStep;
use crate::format::identity::JournalIdentity;
use crate::limits::{BLOCK_BYTES, round_up};
use crate::partition::{Partition, Shared};
use crate::types::{CommitSeq, PartitionId};

type Partitions = BTreeMap<PartitionId, Rc<Partition>>;

/// Recovers this shard's partitions, and moves no entry into a segment.
pub(super) async fn resume(
    config: StoreConfig,
    partitions: Vec<PartitionSpec>,
) -> Result<(Recovered, RecoverySummary), RecoveryError> {
    let mut config = config.bounded();
    let shared = Shared::new(&config);
    shared.agenda.read_clock();
    let mut summary = RecoverySummary::default();
    let journals = journals::find(&config, Some(config.shard), &mut summary).await?;
    let Survey { journals, mut states, plan } =
        survey_of(journals, &config, partitions, &shared, &mut summary, false).await?;
    let ([journal], false) = (&journals.journals[..], summary.journal_damaged) else {
        let error = io::Error::new(ErrorKind::StorageFull, "a journal is corrupt, so a new one is needed");
        return Err(StoreError::io("resuming", layout::journals_dir(&config.data_dir))(error).into());
    };
    if let Some(written_ms) = journals.last_written_ms {
        shared.agenda.clock().last_known(written_ms);
    }
    journals.sync().await?;
    // This frees what an earlier try has written into segments.
    let mut unneeded = partition_state::put_aside(&states).await?;
    unneeded.extend(partition_state::take_below_start(&mut states));
    partition_folders::remove_aside(&shared.descriptors, &unneeded).await;
    let has_news = states.values().any(|state| state.is_whole_again);
    let partitions = partition_state::open(states, &shared);
    apply::begin_cut_segments(&partitions).await?;
    let files = number_files(&journal.dir).await?;
    let longest = files.iter().map(|(_, bytes)| *bytes).max().filter(|bytes| *bytes > BLOCK_BYTES as u64);
    config.journal_file_bytes = longest.unwrap_or(config.journal_file_bytes);
    let config = config.bounded();
    let mut resumed = ResumedJournal::default();
    let identity = match plan.frames[0].last() {
        Some(last) => {
            resumed = keep_frames(journal, &plan, last, &partitions).await?;
            apply::read(&journals, &plan, &partitions, &mut summary).await?;
            journal.checkpoint.journal
        }
        None => JournalIdentity { salt: random_u64(), ..journal.checkpoint.journal },
    };
    watermarks::restore(&journals, &plan, &partitions).await;
    write_checkpoint(journal, identity, &resumed, &partitions, has_news).await?;
    // The frames that stay, and perhaps the old checkpoint, name earlier segments than the active ones.
    partitions.values().for_each(|partition| partition.checkpointed(0));
    resumed.add_other_files(files, &config);
    reached("start goes on in the old journals");
    let recovered =
        Recovered { resumed: Some(resumed), ..Recovered::new(config, identity, partitions, shared) };
    recovered.report_damage(&mut summary);
    Ok((recovered, summary))
}

/// The journal files with their lengths, by their numbers. While a journal has no needed frames, an operator
/// or a crash may have removed some, and the next recovery would report such a gap as corruption.
async fn number_files(dir: &Path) -> Result<Vec<(PathBuf, u64)>, RecoveryError> {
    let entries = list(dir).await?.into_iter();
    let numbered =
        entries.filter_map(|(path, file)| Some((layout::journal_file_number(&file.name)?, (path, file.len))));
    let mut files = Vec::new();
    for (number, (path, bytes)) in (0..).zip(numbered.collect_cold::<BTreeMap<_, _>>().into_values()) {
        let wanted = layout::journal_file(dir, number);
        if path != wanted {
            fs::rename(&path, &wanted).await.map_err(StoreError::io("renaming", path))?;
        }
        files.push((wanted, bytes));
    }
    Ok(files)
}

/// Prepares a journal for the frame after `last`.
async fn keep_frames(
    journal: &OldJournal,
    plan: &Plan,
    last: &FrameAt,
    partitions: &Partitions,
) -> Result<ResumedJournal, RecoveryError> {
    let torn = journal.frames.iter().filter(|frame| frame.sequence > last.sequence);
    for frame in torn {
        erase(&journal.files[frame.file], frame.offset).await?;
    }
    for (id, partition) in partitions {
        partition.set_last_cut(plan.cuts.get(id).copied().unwrap_or(0));
    }
    let of_files = plan.frames[0].chunk_by(|one, next| one.file == next.file).filter_map(<[FrameAt]>::last);
    let used = of_files.map(|last| (journal.files[last.file].clone(), CommitSeq(last.sequence)));
    let named =
        journal.checkpoint.partitions.iter().map(|point| point.id).chain(plan.foreign.iter().copied());
    Ok(ResumedJournal {
        used: used.collect(),
        position: last.offset + frame_bytes(journal, last).await?,
        journal_from: journal.checkpoint.journal_from,
        departed: named.filter(|id| !partitions.contains_key(id)).collect_cold(),
        ..ResumedJournal::default()
    })
}

/// Overwrites the first block of a frame with zeros.
async fn erase(path: &Path, position: u64) -> Result<(), StoreError> {
    let file = File::open(path, &OpenOptions::new().write(true).direct(true)).await;
    let file = file.map_err(StoreError::io("opening", path))?;
    let mut zeros = aligned(BLOCK_BYTES);
    zeros.put_bytes(0, BLOCK_BYTES);
    file.write_at(vec![zeros.freeze()], position, Sync::Data).await.map_err(StoreError::io(SYNCING, path))
}

/// The length of a complete frame, with its padding.
async fn frame_bytes(journal: &OldJournal, frame: &FrameAt) -> Result<u64, RecoveryError> {
    let image = journal.load(frame.file).await?;
    let bytes = image.get(frame.offset as usize..).unwrap_or_default();
    let mut walk = journal.checkpoint.journal.walk(bytes, frame.sequence);
    loop {
        let step = walk.step().map_err(|error| apply::changed(journal, frame, error.to_string()))?;
        if let FrameStep::End { length } = step {
            return Ok(round_up(length) as u64);
        }
    }
}

/// Replaces the checkpoint, using the reserve if necessary. `has_news`: a quarantine has ended, so the old
/// checkpoint must not stay, even on a full disk.
async fn write_checkpoint(
    old: &OldJournal,
    journal: JournalIdentity,
    resumed: &ResumedJournal,
    partitions: &Partitions,
    has_news: bool,
) -> Result<(), StoreError> {
    let points = partitions.values().map(|partition| partition.point()).collect();
    let checkpoint =
        Checkpoint { journal, clean: false, journal_from: resumed.journal_from, partitions: points };
    let written = checkpoint_file::write(&old.dir, &checkpoint).await;
    let may_stay = journal == old.checkpoint.journal && old.is_agreed && !has_news;
    match written.map_err(StoreError::io("replacing the checkpoint in", &old.dir)) {
        // A killed process may have left the directory entry of a copy unsynced.
        Err(error) if error.is_disk_full() && may_stay => {
            fs::sync_dir(&old.dir).await.map_err(StoreError::io(SYNCING, &old.dir))
        }
        written => written,
    }
}
