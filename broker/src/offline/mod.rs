//! Changes to a data directory while no broker runs: deleting a topic, to free space on a full disk before
//! the next start, and making a cluster of the directory when the other nodes are lost.

pub mod recover;

use std::path::{Path, PathBuf};

use ringlog_broker_base::metadata::error::MetadataError;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::node_file::NODE_FILE;
use ringlog_broker_base::metadata::quorum_file::QUORUM_FILE;
use ringlog_reactor::{CoreConfig, fs};
use ringlog_storage::remove_topic;

use crate::node::LOCK_NAME;

/// Why a topic was not deleted.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// A broker uses the data directory.
    #[error("the data folder {} is in use by a broker: delete the topic through it, without --data", .0.display())]
    InUse(PathBuf),
    /// The directory is not a data directory.
    #[error("{} is not a data folder: it has no file `metadata`", .0.display())]
    NoFolder(PathBuf),
    /// The data directory belongs to a node of a cluster, which decides about its topics.
    #[error("{} belongs to a cluster: delete the topic through a running broker, without --data", .0.display())]
    InCluster(PathBuf),
    /// There is no such topic.
    #[error("there is no topic `{0}`")]
    Unknown(String),
    /// The metadata cannot be used.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// Some files could not be removed; the next start removes them.
    #[error("{0}; the topic is deleted, and the next start removes its remaining files")]
    Files(String),
    /// An I/O error.
    #[error("the data folder cannot be used: {0}")]
    Io(#[from] std::io::Error),
}

/// Deletes a topic and its files in a data directory that no broker uses. The next start ignores the topic's
/// entries in the journals.
///
/// # Errors
/// If a broker uses the folder, the topic does not exist, or the folder cannot be changed.
pub fn delete_topic(data_dir: &Path, name: &str) -> Result<(), OfflineError> {
    let (data_dir, name) = (data_dir.to_path_buf(), name.to_owned());
    ringlog_reactor::run(CoreConfig::default(), async move { delete(&data_dir, &name).await })?
}

#[doc(hidden)]
pub async fn delete(data_dir: &Path, name: &str) -> Result<(), OfflineError> {
    if !NODE_FILE.exists(data_dir).await? {
        return Err(OfflineError::NoFolder(data_dir.to_path_buf()));
    }
    if QUORUM_FILE.exists(data_dir).await? {
        return Err(OfflineError::InCluster(data_dir.to_path_buf()));
    }
    let lock = fs::lock(data_dir.join(LOCK_NAME))?;
    let _lock = lock.ok_or_else(|| OfflineError::InUse(data_dir.to_path_buf()))?;
    let mut metadata = Metadata::load(data_dir).await?.metadata;
    let id = metadata.topic_id(name);
    let topic = id
        .and_then(|id| metadata.begin_deletion(id))
        .ok_or_else(|| OfflineError::Unknown(name.to_owned()))?;
    metadata.node.store(data_dir).await?;
    let removed = remove_topic(data_dir, &topic.name, topic.id).await;
    removed.map_err(|error| OfflineError::Files(error.to_string()))?;
    metadata.cluster.store(data_dir).await?;
    metadata.node.deleting.retain(|deleted| deleted.id != topic.id);
    Ok(metadata.node.store(data_dir).await?)
}
