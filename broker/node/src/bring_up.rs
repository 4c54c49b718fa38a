//! One attempt to recover the data directory: the metadata files, all shards, and the change to the new
//! generation.

use std::path::Path;
use std::sync::Arc;

use ringlog_broker_base::config::BrokerConfig;
use ringlog_broker_base::cores::{CoreError, CoreMessage, Cores, HOME_SHARD, RecoveryPlan};
use ringlog_broker_base::metadata::error::MetadataError;
use ringlog_broker_base::metadata::load::{Metadata, ReadMetadata};
use ringlog_broker_base::metadata::node_file::NodeFile;
use ringlog_broker_base::metadata::this_node::{Addresses, ThisNode};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{fs, memory};
use ringlog_replication::cluster::settings::Settings;
use ringlog_security::access::Access;
use ringlog_storage::{
    Damage, FolderTurn, PreviousGeneration, RecoveryError, RecoverySummary, Way, abandon_generations,
    earlier_generations, is_full, keep_damaged_generation, last_topic_id, make_generation,
    prepare_generation, remove_generation,
};

use super::errors::StartError;
use super::folder::{end_accepted_loss, find_folders};
use super::membership::{Member, make_metadata_log};

/// Why an attempt to recover has failed.
pub(crate) struct NotUp {
    pub(crate) error: StartError,
    /// Another [`Way`] may succeed.
    pub(crate) is_disk_full: bool,
}

/// Reads the metadata files, and writes those that must exist before the start can continue. Also returns the
/// corrupt copies.
async fn load_metadata(
    data_dir: &Path,
    member: Option<&Member>,
) -> Result<(Metadata, Vec<Damage>), MetadataError> {
    let ReadMetadata { mut metadata, damaged, lacks_cluster_file } = Metadata::load(data_dir).await?;
    if let Some(member) = member {
        member.complete(&mut metadata);
    }
    let mut damaged_copies = Vec::new();
    for (path, reason) in damaged {
        let copy = Damage { path, offset: 0, partition: None, reason };
        tracing::warn!(%copy, "one copy is damaged; the other one is used, and both are written again");
        // An interrupted first start may have written only one copy.
        if fs::exists(&copy.path).await? {
            damaged_copies.push(copy);
        }
    }
    if lacks_cluster_file {
        // The cluster's file must exist before the node's file has the current format.
        metadata.cluster.store(data_dir).await?;
    }
    if metadata.node.generation == 0 {
        // From now on the data directory belongs to Ringlog. If this first start is interrupted, the next one
        // accepts the files that it left.
        metadata.node.store(data_dir).await?;
    }
    Ok((metadata, damaged_copies))
}

/// Recovers all shards, writes the new generation into the node's file, and activates the shards.
pub(crate) async fn bring_up(
    config: &BrokerConfig,
    way: Way,
    addresses: Addresses,
    open_files: usize,
    cores: &Cores,
    mut member: Option<&mut Member>,
) -> Result<(Metadata, Vec<RecoverySummary>), NotUp> {
    let data_dir = config.data_dir.as_path();
    let in_folder = |source| metadata_failed(data_dir, source);
    let (mut metadata, damaged_copies) =
        load_metadata(data_dir, member.as_deref()).await.map_err(in_folder)?;
    let (previous, last) = (metadata.node.previous(), metadata.node.last_start());
    find_folders(data_dir, previous, &metadata.node.hosted).await.map_err(failed(data_dir))?;
    if member.is_some() {
        make_metadata_log(data_dir).await.map_err(failed(data_dir))?;
    }
    let (generation, is_resumed) = (last + 1, way == Way::InOldJournals);
    prepare_folders(way, data_dir, metadata.node.generation, generation).await.map_err(failed(data_dir))?;
    // A topic whose creation failed may have left a folder. Its id must not be given to another topic.
    let last_topic_id = last_topic_id(data_dir).await.map_err(failed(data_dir))?;
    metadata.cluster.next_topic_id = metadata.cluster.next_topic_id.max(last_topic_id.saturating_add(1));
    let membership = member.as_mut().map(|member| member.begin(last, generation));
    let founded = membership.as_ref().map(|membership| membership.identity.cluster);
    let plan = Arc::new(RecoveryPlan {
        generation,
        way: way.for_shards(cores.count(), previous),
        previous,
        this_node: ThisNode::new(&metadata, (generation, founded), addresses),
        access: Access::read(&metadata.cluster.access).ok().filter(|_| membership.is_none()).map(Arc::new),
        membership,
        hosted: metadata.node.hosted.clone(),
        topics: metadata.visible_topics().cloned().map(Arc::new).collect(),
        groups: metadata.groups(),
        settings: Arc::new(Settings(metadata.cluster.settings.clone())),
        open_files,
        folder_turn: FolderTurn::default(),
    });
    let mut recovery = cores
        .ask_all(|_, done| CoreMessage::Recover { plan: plan.clone(), done })
        .await
        .map_err(failed(data_dir))?;
    recovery[HOME_SHARD as usize].spare_copies.extend(damaged_copies);

    let replaced = previous.filter(|_| !is_resumed);
    if let Some(member) = member {
        member.store_start(data_dir).await.map_err(in_folder)?;
    }
    metadata.node.note_start(generation, cores.count(), is_resumed);
    // The new generation begins with the write of the node's file. Both files are written, because an earlier
    // run may not have synced them.
    metadata.node.store(data_dir).await.map_err(in_folder)?;
    metadata.cluster.store(data_dir).await.map_err(in_folder)?;
    let keeps_journals = must_keep_journals(&recovery);
    let for_shard = |shard| (shard == HOME_SHARD).then(|| metadata.clone());
    cores
        .ask_all(|shard, done| CoreMessage::Activate { metadata: for_shard(shard), keeps_journals, done })
        .await
        .map_err(failed(data_dir))?;

    end_recovery(data_dir, replaced, &recovery, &metadata.node).await.map_err(failed(data_dir))?;
    Ok((metadata, recovery))
}

/// Removes the folders of interrupted starts after the `live` generation, and creates that of `next` if this
/// way needs it.
async fn prepare_folders(way: Way, data_dir: &Path, live: u64, next: u64) -> Result<(), RecoveryError> {
    abandon_generations(data_dir, live + 1).await?;
    match way {
        Way::InOldJournals => Ok(()),
        // The reserve is kept: if this attempt fails, the next `Way` needs it for the metadata files.
        Way::InFreeSpace => make_generation(data_dir, next).await,
        _ => prepare_generation(data_dir, next).await,
    }
}

fn metadata_failed(data_dir: &Path, source: MetadataError) -> NotUp {
    let is_disk_full = matches!(&source, MetadataError::Io(error) if is_full(error));
    NotUp { error: StartError::Metadata { path: data_dir.to_path_buf(), source }, is_disk_full }
}

fn failed<E: Into<CoreError>>(data_dir: &Path) -> impl FnOnce(E) -> NotUp {
    move |error| {
        let error = error.into();
        let is_disk_full = matches!(error, CoreError::DiskFull(_));
        NotUp {
            error: StartError::Recovery { path: data_dir.to_path_buf(), why: error.to_string() },
            is_disk_full,
        }
    }
}

fn must_keep_journals(recovery: &[RecoverySummary]) -> bool {
    recovery.iter().any(|shard| shard.journal_damaged) && !mutant("damaged-journals-removed")
}

/// Removes what only the recovery needed: memory, the journals of earlier generations, and an operator's
/// consent.
async fn end_recovery(
    data_dir: &Path,
    previous: Option<PreviousGeneration>,
    recovery: &[RecoverySummary],
    node: &NodeFile,
) -> Result<(), RecoveryError> {
    for generation in earlier_generations(data_dir, node.generation).await? {
        let is_kept = match previous.is_some_and(|previous| previous.generation == generation) {
            true => must_keep_journals(recovery),
            // This start has not read that generation. If the generation has records that are nowhere else,
            // their partitions are quarantined.
            false => recovery.iter().any(|shard| !shard.quarantined.is_empty()),
        };
        match is_kept {
            true => keep_damaged_generation(data_dir, generation).await?,
            false => remove_generation(data_dir, generation).await?,
        }
    }
    // Recovery needs more memory for each partition than normal operation.
    memory::give_back_freed();
    Ok(end_accepted_loss(data_dir, &node.hosted).await?)
}
