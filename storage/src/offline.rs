//! Reads logs of a data directory while no broker runs. It changes nothing.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_reactor::cold::ColdCollect;

use crate::check::Known;
use crate::config::StoreConfig;
use crate::error::{ReadError, RecoveryError};
use crate::files::folders::refuse_later_journals;
use crate::limits::COLD_READ_BYTES;
use crate::partition::{Partition, Shared};
use crate::recovery::{PartitionState, RecoverySummary, Survey, read_journals, survey};
use crate::types::PartitionId;

/// The logs of a data directory, as the next start would find them.
pub struct OfflineStore {
    survey: Survey,
    shared: Shared,
}

/// One log of an `OfflineStore`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OfflineLog {
    /// The log's partition.
    pub id: PartitionId,
    /// The first offset.
    pub start_offset: i64,
    /// The offset after the last record.
    pub end_offset: i64,
    /// The leader epoch of the last batch in the log's synced segments; -1 if none is known.
    pub last_epoch: i32,
    /// Corruption was found. Later records may be lost, and no more can be appended.
    pub is_quarantined: bool,
}

impl OfflineStore {
    /// Inspects all files that a start would read. The caller holds the lock of the data directory.
    ///
    /// # Errors
    /// If recovery would fail too.
    pub async fn open(data_dir: &Path, known: &Known) -> Result<OfflineStore, RecoveryError> {
        let generation = known.previous.map_or(1, |previous| previous.generation + 1);
        let config = StoreConfig { previous: known.previous, ..StoreConfig::new(data_dir, 0, generation) };
        let shared = Shared::new(&config);
        refuse_later_journals(data_dir, generation).await?;
        let mut summary = RecoverySummary::default();
        let survey = survey(&config, known.partitions.clone(), &shared, &mut summary, false).await?;
        Ok(OfflineStore { survey, shared })
    }

    /// All logs, by the ids of their partitions.
    pub fn logs(&self) -> impl Iterator<Item = OfflineLog> {
        self.survey.states.iter().map(|(id, state)| OfflineLog {
            id: *id,
            start_offset: state.point.start_offset,
            end_offset: self.end_of(state),
            last_epoch: state.point.epochs.last().unwrap_or(-1),
            is_quarantined: state.is_quarantined(),
        })
    }

    /// Reads a whole log. If the rest of it is corrupt, the batches before that are returned with the error.
    pub async fn read(&self, id: PartitionId) -> (Vec<Bytes>, Result<(), OfflineError>) {
        let mut batches = Vec::new();
        let read = self.read_into(id, &mut batches).await;
        (batches, read)
    }

    async fn read_into(&self, id: PartitionId, batches: &mut Vec<Bytes>) -> Result<(), OfflineError> {
        let state = self.survey.states.get(&id).ok_or(OfflineError::Unknown(id))?;
        let (spec, shared) = (state.spec.clone(), self.shared.clone());
        let partition = Rc::new(Partition::read_only(spec, &state.point, &state.sealed, shared));
        if !state.is_quarantined() {
            let only: BTreeMap<_, _> = [(id, Rc::clone(&partition))].into_iter().collect_cold();
            read_journals(&self.survey.journals, &self.survey.plan, &only, &mut RecoverySummary::default())
                .await?;
        }
        let mut next = partition.local_start();
        while next < partition.log_end() {
            let read = partition.read_for_replica(next, COLD_READ_BYTES).await?;
            batches.extend(read.batches);
            next = read.next_offset;
        }
        match &state.damage {
            Some(reason) => Err(OfflineError::Damaged(reason.clone())),
            None => Ok(()),
        }
    }

    /// The end offset of a log. For a quarantined partition it excludes the journal, which a start does not
    /// replay.
    fn end_of(&self, state: &PartitionState) -> i64 {
        let known = self.survey.plan.ends.get(&state.spec.id).filter(|_| !state.is_quarantined());
        known.copied().unwrap_or(state.point.next_offset)
    }
}

/// Why a log cannot be read completely.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The data directory has no such partition.
    #[error("there is no partition {0}")]
    Unknown(PartitionId),
    /// The partition was quarantined.
    #[error("it is damaged: {0}")]
    Damaged(String),
    /// A journal cannot be read.
    #[error(transparent)]
    Journal(#[from] RecoveryError),
    /// A segment cannot be read.
    #[error(transparent)]
    Segment(#[from] ReadError),
}
