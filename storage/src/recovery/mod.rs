//! Recovery: replays the journals of the previous generation, and completes the segments with them.
//!
//! Rules:
//! - The checkpoint, and later segment commit records in the journal, say which part of each segment is
//!   synced. Data after that part was never acknowledged, or is also in the journal. So it is overwritten,
//!   and unknown segments are put aside.
//! - The part of a segment that only segment commit records cover is read once, like the frames of the
//!   journal. If it was changed, that is corruption.
//! - An incomplete frame ends the journal if there is no later frame: it was never acknowledged. If there is
//!   a later frame, the incomplete one had been durable, so this is corruption.
//! - Corruption is reported, and quarantines all partitions that may be incomplete. No file of these
//!   partitions is written, moved or deleted.
//! - Recovering twice has the same result as recovering once. The needed files of the old generation are only
//!   read, and the new checkpoint is written last.
//! - On a full disk, `resume` leaves the entries in the old journals.

mod apply;
mod journals;
mod partition_state;
mod plan;
mod proof;
mod quarantine;
mod recovered;
mod resume;
mod summary;
mod survey;
mod verify;
mod watermarks;

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_reactor::marks::reached;
use ringlog_reactor::random_u64;

use crate::config::{PartitionSpec, PreviousGeneration, StoreConfig};
use crate::error::{RecoveryError, StoreError};
use crate::files::folders::make_durable;
use crate::files::layout;
use crate::flush::checkpoint;
use crate::flush::partition_folders;
use crate::flush::reserve::Reserve;
use crate::format::identity::JournalIdentity;
use crate::partition::{Partition, Shared};
use crate::types::PartitionId;
pub(crate) use apply::read as read_journals;
use journals::Journals;
pub(crate) use partition_state::PartitionState;
pub use recovered::Recovered;
pub(crate) use recovered::ResumedJournal;
pub use summary::{Damage, RecoverySummary};
pub(crate) use survey::{Survey, survey};

/// Where recovery finds space for the entries of the journals. A node tries these strategies in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Way {
    /// The entries are moved into segments, and a new generation begins.
    InFreeSpace,
    /// The entries stay where they are, and the previous generation is resumed. The node must have as many
    /// shards as it had. [`StoreConfig::generation`] is only the leader epoch, and its folder is not needed.
    InOldJournals,
    /// A new generation begins, with the space of reserves and of journal files: see [`recover`].
    AtAnyCost,
    /// Used instead of `InFreeSpace` if the node has as many shards as it had. A journal then has only
    /// partitions of its own shard, so no other one is read unless this shard finds corruption.
    FromOwnJournal,
}

impl Way {
    /// Lets a shard read only its own journal, if the number of shards has not changed.
    #[must_use]
    pub fn for_shards(self, shards: u32, previous: Option<PreviousGeneration>) -> Way {
        let is_unchanged = previous.is_some_and(|previous| previous.shards == shards);
        if self == Way::InFreeSpace && is_unchanged { Way::FromOwnJournal } else { self }
    }
}

/// Recovers this shard's partitions in one way: see [`recover`]. If the disk is full, the next way can be
/// tried.
pub async fn recover_in(
    way: Way,
    config: StoreConfig,
    partitions: Vec<PartitionSpec>,
) -> Result<(Recovered, RecoverySummary), RecoveryError> {
    match way {
        Way::InFreeSpace | Way::FromOwnJournal => recover_once(config, partitions, way).await,
        Way::InOldJournals => resume::resume(config, partitions).await,
        Way::AtAnyCost => recover(config, partitions).await,
    }
}

/// Recovers this shard's partitions: everything that was acknowledged is in their segments afterwards. It
/// reads the journals of *all* shards of the previous generation, because the number of shards may have
/// changed. Several shards may do this at the same time.
///
/// When this returns, the checkpoint of the new generation is on stable storage. The caller then makes the
/// number of the new generation durable, and then calls [`Recovered::activate`].
///
/// On a full disk it frees space first: it removes files that were put aside earlier, then journal files that
/// are not needed, and it uses the reserve.
pub async fn recover(
    config: StoreConfig,
    partitions: Vec<PartitionSpec>,
) -> Result<(Recovered, RecoverySummary), RecoveryError> {
    match recover_once(config.clone(), partitions.clone(), Way::InFreeSpace).await {
        Err(error) if error.is_disk_full() => {
            reached("start on a full disk");
            give_up_reserves(&config).await;
            recover_once(config, partitions, Way::AtAnyCost).await
        }
        done => done,
    }
}

/// Frees this shard's reserves of the previous generation. The new generation creates its own.
async fn give_up_reserves(config: &StoreConfig) {
    let Some(previous) = config.previous else { return };
    let dir = layout::shard_dir(&config.data_dir, previous.generation, config.shard);
    for reserve in Reserve::both_of(&dir) {
        if let Err(error) = reserve.remove().await {
            tracing::warn!(path = %reserve.path().display(), %error, "a reserve could not be given back");
        }
    }
}

/// Makes one attempt to recover. With [`Way::AtAnyCost`], it removes unneeded files at once instead of later.
async fn recover_once(
    config: StoreConfig,
    partitions: Vec<PartitionSpec>,
    way: Way,
) -> Result<(Recovered, RecoverySummary), RecoveryError> {
    let config = config.bounded();
    let shared = Shared::new(&config);
    shared.agenda.read_clock();
    let mut summary = RecoverySummary::default();
    let Survey { journals, mut states, plan } = match way {
        Way::FromOwnJournal => survey::survey_own(&config, partitions, &shared, &mut summary).await?,
        _ => survey(&config, partitions, &shared, &mut summary, false).await?,
    };
    if let Some(written_ms) = journals.last_written_ms {
        shared.agenda.clock().last_known(written_ms);
    }
    if states.values().any(|state| state.is_cut) {
        // A cut record may be unsynced if the broker was killed. It must be on stable storage before the
        // files are changed.
        journals.sync().await?;
    }
    for state in states.values().filter(|state| state.is_whole_again) {
        let (topic, partition) = (&state.spec.topic_name, state.spec.id.label());
        tracing::info!(%topic, %partition, "its files are whole again: the quarantine of an earlier start ends");
    }
    let mut unsynced = partition_state::put_aside(&states).await?;
    if way == Way::AtAnyCost {
        // The journal is complete for these partitions, so it has everything that was acknowledged in these
        // files.
        unsynced.extend(partition_state::take_below_start(&mut states));
        partition_folders::remove_aside(&shared.descriptors, &std::mem::take(&mut unsynced)).await;
        if !summary.journal_damaged {
            journals.cut_free_files(config.shard).await?;
        }
    }
    let needed = journals.bytes_to_replay();
    let partitions = partition_state::open(states, &shared);
    let applied = apply::apply(&journals, &plan, &partitions, &mut summary).await;
    applied.map_err(|error| error.on_full_disk(needed))?;
    watermarks::restore(&journals, &plan, &partitions).await;
    let identity = write_checkpoint(&config, &partitions).await?;
    let recovered = Recovered::new(config, identity, partitions, shared);
    recovered.report_damage(&mut summary);
    Ok((Recovered { journal_damaged: summary.journal_damaged, unsynced, ..recovered }, summary))
}

/// Writes the first checkpoint of the new generation, with the salt of its journal.
async fn write_checkpoint(
    config: &StoreConfig,
    partitions: &BTreeMap<PartitionId, Rc<Partition>>,
) -> Result<JournalIdentity, StoreError> {
    let dir = layout::shard_dir(&config.data_dir, config.generation, config.shard);
    // The folder of the generation was created before any shard began.
    make_durable(&dir, &layout::generation_dir(&config.data_dir, config.generation)).await?;
    let identity = JournalIdentity { generation: config.generation, shard: config.shard, salt: random_u64() };
    checkpoint::write_first(&dir, identity, partitions.values()).await?;
    Ok(identity)
}

impl Journals {
    fn note(summary: &mut RecoverySummary, damage: Damage) {
        summary.journal_damaged = true;
        summary.damage.push(damage);
    }
}
