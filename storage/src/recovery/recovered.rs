//! The state of a shard between its recovery and its activation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

use super::summary::RecoverySummary;
use crate::config::StoreConfig;
use crate::format::identity::JournalIdentity;
use crate::partition::{Partition, Shared};
use crate::types::{CommitSeq, PartitionId};

/// The log of a shard after recovery. No appends are possible yet.
pub struct Recovered {
    pub(crate) config: StoreConfig,
    pub(crate) identity: JournalIdentity,
    pub(crate) partitions: BTreeMap<PartitionId, Rc<Partition>>,
    pub(crate) shared: Shared,
    pub(crate) journal_damaged: bool,
    /// Segment files that were put aside, of partitions without corruption.
    pub(crate) unsynced: Vec<PathBuf>,
    /// The old journal, if the shard resumes it. Otherwise all entries are in segments.
    pub(crate) resumed: Option<ResumedJournal>,
}

/// The journal of the previous generation, which a shard resumes.
pub(crate) struct ResumedJournal {
    /// The files with needed frames, in order, each with its last frame.
    pub(crate) used: Vec<(PathBuf, CommitSeq)>,
    /// The position of the next frame in the last of them.
    pub(crate) position: u64,
    /// The files without needed frames.
    pub(crate) free: Vec<PathBuf>,
    /// The numbers of the files that must be created.
    pub(crate) missing: Vec<u32>,
    /// The first frame that the checkpoint needs.
    pub(crate) journal_from: u64,
    /// Partitions that are not on this node any more, and that the journal or the checkpoint names.
    pub(crate) departed: BTreeSet<PartitionId>,
}

impl Default for ResumedJournal {
    fn default() -> ResumedJournal {
        ResumedJournal {
            used: Default::default(),
            position: 0,
            free: Default::default(),
            missing: Default::default(),
            journal_from: 1,
            departed: Default::default(),
        }
    }
}

impl ResumedJournal {
    /// Adds the files without needed frames. `files` has all files with their lengths, by their numbers. A
    /// start that was short of space may have truncated some to their headers.
    pub(super) fn add_other_files(&mut self, files: Vec<(PathBuf, u64)>, config: &StoreConfig) {
        let count = files.len() as u32;
        for (number, (path, bytes)) in (0..).zip(files) {
            match self.used.iter().any(|(used, _)| *used == path) {
                true => {}
                false if bytes == config.journal_file_bytes => self.free.push(path),
                false => self.missing.push(number),
            }
        }
        self.missing.extend(count..config.journal_files);
    }
}

impl Recovered {
    pub(super) fn new(
        config: StoreConfig,
        identity: JournalIdentity,
        partitions: BTreeMap<PartitionId, Rc<Partition>>,
        shared: Shared,
    ) -> Recovered {
        Recovered {
            config,
            identity,
            partitions,
            shared,
            journal_damaged: Default::default(),
            unsynced: Default::default(),
            resumed: Default::default(),
        }
    }

    /// Leaves the old journals as they are, because they must be kept ([`RecoverySummary::journal_damaged`]).
    /// Call it if any shard has reported that.
    pub fn keep_journals(&mut self) {
        self.journal_damaged = true;
    }

    /// Adds the quarantined partitions to the summary, and logs all corruption, at every start.
    pub(super) fn report_damage(&self, summary: &mut RecoverySummary) {
        let shard = self.config.shard;
        summary.damage.iter().for_each(|damage| tracing::error!(shard, %damage, "damage found"));
        for copy in &summary.spare_copies {
            tracing::warn!(
                shard,
                %copy,
                "a damaged copy: the other one is used, and both are written again at the first checkpoint"
            );
        }
        for partition in self.partitions.values() {
            let Some(reason) = partition.quarantined() else { continue };
            summary.quarantined.push(partition.id());
            let (topic, number, end) = (partition.topic_name(), partition.id().label(), partition.log_end());
            tracing::error!(
                %topic,
                partition = %number,
                reason,
                "quarantined: no appends, served up to offset {end}"
            );
        }
    }
}

impl std::fmt::Debug for Recovered {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recovered").field("config", &self.config).finish_non_exhaustive()
    }
}
