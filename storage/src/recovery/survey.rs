//! The first half of a recovery, which changes nothing.

use super::journals::{self, Journals};
use super::partition_state::{self, PartitionStates};
use super::plan::Plan;
use super::summary::RecoverySummary;
use super::{quarantine, verify};
use crate::config::{PartitionSpec, StoreConfig};
use crate::error::RecoveryError;
use crate::partition::Shared;

/// The state of the data directory, including all corruption that was found.
pub(crate) struct Survey {
    pub(crate) journals: Journals,
    pub(crate) states: PartitionStates,
    pub(crate) plan: Plan,
}

/// Reads all journals, and inspects the partitions' folders. Corruption is added to `summary`. With
/// `thorough`, it also reads folders that are empty according to the checkpoint.
pub(crate) async fn survey(
    config: &StoreConfig,
    partitions: Vec<PartitionSpec>,
    shared: &Shared,
    summary: &mut RecoverySummary,
    thorough: bool,
) -> Result<Survey, RecoveryError> {
    let journals = journals::find(config, None, summary).await?;
    survey_of(journals, config, partitions, shared, summary, thorough).await
}

/// A [`survey`] with only this shard's journal, if that shows no corruption.
///
/// The end of a quarantine also depends on frames of earlier generations, which may have had other numbers of
/// shards. So these frames can be in the files of any journal.
pub(super) async fn survey_own(
    config: &StoreConfig,
    partitions: Vec<PartitionSpec>,
    shared: &Shared,
    summary: &mut RecoverySummary,
) -> Result<Survey, RecoveryError> {
    let journals = journals::find(config, Some(config.shard), summary).await?;
    let own = survey_of(journals, config, partitions, shared, summary, false).await?;
    if summary.damage.is_empty() && !own.states.values().any(|state| state.was_quarantined) {
        return Ok(own);
    }
    *summary = RecoverySummary::default();
    let partitions = own.states.into_values().map(|state| state.spec).collect();
    survey(config, partitions, shared, summary, false).await
}

/// A [`survey`] with only these journals.
pub(super) async fn survey_of(
    journals: Journals,
    config: &StoreConfig,
    partitions: Vec<PartitionSpec>,
    shared: &Shared,
    summary: &mut RecoverySummary,
    thorough: bool,
) -> Result<Survey, RecoveryError> {
    let mut states = partition_state::known(config, partitions, &journals, summary)?;
    let plan = verify::verify(&journals, &mut states, summary).await?;
    quarantine::examine(config, &journals, &mut states).await?;
    partition_state::inspect(config, &mut states, &plan, shared, summary, thorough).await?;
    Ok(Survey { journals, states, plan })
}
