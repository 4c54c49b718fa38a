//! Begins a new generation after the stop of a node that has continued with its old journals. Earlier
//! versions can start the data directory only after that.

use ringlog_broker_base::config::BrokerConfig;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_storage::{StoreConfig, Way, make_generation, recover_in, remove_generation};

use super::folder::lock_folder;

/// Begins the new generation. Call this when no task of the node runs any more. If it fails, as on a disk
/// that is still full, the next start does the same.
pub async fn begin_generation(config: &BrokerConfig) {
    if let Err(error) = try_to_begin(config).await {
        tracing::warn!(%error, "the old journals stay; earlier versions cannot start this data directory yet");
    }
}

/// Runs the steps of a start, with the generation number of the run that has just ended.
async fn try_to_begin(config: &BrokerConfig) -> Result<(), Box<dyn std::error::Error>> {
    let data_dir = config.data_dir.as_path();
    let _lock = lock_folder(data_dir).await?;
    let mut node = Metadata::load(data_dir).await?.metadata.node;
    let (Some(generation), Some(previous)) = (node.resumed_by, node.previous()) else { return Ok(()) };
    // If the disk is still full, the next start needs the reserves and the free journal files.
    make_generation(data_dir, generation).await?;
    let mut shards = Vec::new();
    for shard in 0..node.shards {
        let store = StoreConfig {
            previous: Some(previous),
            journal_file_bytes: config.storage.journal_file_bytes,
            journal_files: config.storage.journal_files,
            open_files: ringlog_storage::limits::MIN_OPEN_FILES,
            ..StoreConfig::new(data_dir, shard, generation)
        };
        let partitions = node.hosted.iter().flat_map(|topic| topic.owned_by(shard, node.shards)).collect();
        let (recovered, summary) = recover_in(Way::FromOwnJournal, store, partitions).await?;
        if summary.journal_damaged {
            return Err("a journal is corrupt; see `ringlog check`".into());
        }
        shards.push(recovered);
    }
    node.note_start(generation, node.shards, false);
    node.store(data_dir).await?;
    for recovered in shards {
        // The new generation takes over the journal files, so the next start needs no space for them.
        recovered.activate().await?.shutdown().await?;
    }
    Ok(remove_generation(data_dir, previous.generation).await?)
}
