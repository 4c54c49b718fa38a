//! The input and the result of a check.

use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::config::{PartitionSpec, PreviousGeneration};
use crate::types::PartitionId;

/// The partitions and topics that the metadata knows.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// The live generation; `None` before the first start.
    pub previous: Option<PreviousGeneration>,
    /// All partitions of all topics.
    pub partitions: Vec<PartitionSpec>,
    /// Names and ids of deleted topics whose files are not removed yet.
    pub deleted: Vec<(String, u64)>,
}

/// How serious a finding is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// No data is lost, and no action is needed.
    Harmless,
    /// Corruption that recovery does not check for. A reader gets an error when it reads the corrupt part.
    OnRead,
    /// Corruption that the next start finds too.
    AtStart,
    /// The next start fails.
    RefusesStart,
}

/// One finding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// How serious the finding is.
    pub weight: Weight,
    /// The file or folder.
    pub path: PathBuf,
    /// The position in the file.
    pub offset: u64,
    /// The partition that the finding affects, if any.
    pub partition: Option<PartitionId>,
    /// The offsets that cannot be read because of the finding, if they are known.
    pub offsets: Option<Range<i64>>,
    /// What was found.
    pub what: String,
    /// What the next start does about the finding.
    pub outcome: String,
}

/// The result for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedPartition {
    /// The partition.
    pub id: PartitionId,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The offset after the last record, in segments or journals.
    pub end_offset: i64,
    /// The number of segments with records.
    pub segments: u64,
    /// The number of valid records, in segments and in the journals after them.
    pub records: u64,
    /// Bytes of the segments that were read.
    pub bytes: u64,
    /// Whether the next start refuses appends to the partition.
    pub quarantined: bool,
}

/// The result of a check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// The findings, in this order: journals, partitions, folders.
    pub findings: Vec<Finding>,
    /// The checked partitions, sorted by id.
    pub partitions: Vec<CheckedPartition>,
    /// The number of complete frames that the next start needs.
    pub journal_frames: u64,
}

/// The progress of a check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CheckProgress {
    /// Bytes of segments that were read.
    pub bytes: u64,
    /// Bytes of all segments.
    pub of_bytes: u64,
}

impl CheckReport {
    /// Whether all findings are harmless.
    pub fn is_sound(&self) -> bool {
        self.findings.iter().all(|finding| finding.weight == Weight::Harmless)
    }

    pub(super) fn note(&mut self, path: PathBuf, what: impl Into<String>, outcome: &str) {
        self.findings.push(Finding {
            weight: Weight::Harmless,
            path,
            offset: 0,
            partition: None,
            offsets: None,
            what: what.into(),
            outcome: outcome.to_owned(),
        });
    }

    /// The finding that was reported for this position, if any.
    pub(super) fn at(&mut self, path: &Path, offset: u64) -> Option<&mut Finding> {
        self.findings.iter_mut().find(|finding| finding.path == path && finding.offset == offset)
    }
}
