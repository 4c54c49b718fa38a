//! The data directory: creates it durably, locks it, and notices when a part of it is missing.

use std::io::ErrorKind;
use std::path::Path;

use ringlog_broker_base::metadata::hosted_topic::HostedTopic;
use ringlog_broker_base::metadata::node_file::NODE_FILE;
use ringlog_broker_base::metadata::topic::METADATA_TOPIC_ID;
use ringlog_reactor::fs;
use ringlog_storage::{
    ACCEPT_LOSS, PreviousGeneration, RecoveryError, StoreError, check_folders, make_topic,
};

use super::errors::StartError;

/// The file that the running broker locks.
pub const LOCK_NAME: &str = "LOCK";

/// Creates the data directory if it does not exist, and locks it.
pub(crate) async fn lock_folder(path: &Path) -> Result<fs::LockedFile, StartError> {
    let unusable = |source| StartError::DataDir { path: path.to_path_buf(), source };
    make_durable_folder(path).await.map_err(unusable)?;
    if let Err(error) = fs::overwrite_in_place(path) {
        tracing::warn!(%error, "cannot set `chattr +C` for the data folder; on a full disk, this broker may stop");
    }
    let lock = fs::lock(path.join(LOCK_NAME)).map_err(unusable)?;
    lock.ok_or_else(|| StartError::InUse { path: path.to_path_buf() })
}

/// Creates the data directory and its parents. A new folder is durable only after its parent is synced;
/// before that, a crash can remove it with all acknowledged records. If such a sync fails, the new folders
/// are removed again. A folder that existed before is never removed, because an operator may have created it
/// with an owner and a mode. So one case stays open: a crash between a failed sync and the removal can leave
/// a folder that is not durable.
async fn make_durable_folder(path: &Path) -> std::io::Result<()> {
    if NODE_FILE.exists(path).await? {
        // The node's file exists, and it is written only after all of this.
        return Ok(());
    }
    let made = fs::create_dir_all(path).await?;
    // All parents are synced, because an earlier start may have been killed between creating a folder and
    // syncing it.
    for (index, above) in path.ancestors().skip(1).enumerate() {
        let above = if above.as_os_str().is_empty() { Path::new(".") } else { above };
        match fs::sync_dir(above).await {
            // This parent existed before, and the broker has no permission to read it.
            Err(error) if error.kind() == ErrorKind::PermissionDenied && index >= made.len() => {}
            Err(error) => {
                // A retry of the fsync would not save this directory entry. Only a new folder gets a new
                // entry.
                fs::unmake(&made).await;
                return Err(error);
            }
            Ok(()) => {}
        }
    }
    Ok(())
}

/// Checks that the folders of the journals and of all topics exist. A missing folder may be on a disk that is
/// not mounted.
pub async fn find_folders(
    data_dir: &Path,
    previous: Option<PreviousGeneration>,
    hosted: &[HostedTopic],
) -> Result<(), RecoveryError> {
    // The folder of the metadata log is created by the first start of a node in its cluster.
    let topics = hosted.iter().filter(|topic| topic.id != METADATA_TOPIC_ID);
    check_folders(data_dir, previous, topics.map(|topic| (&*topic.name, topic.id))).await
}

/// If the operator accepts that missing folders are lost, creates those of the topics again, and removes the
/// operator's consent: it is for one start. Call it when the start has succeeded.
pub(crate) async fn end_accepted_loss(data_dir: &Path, hosted: &[HostedTopic]) -> Result<(), StoreError> {
    let path = data_dir.join(ACCEPT_LOSS);
    if !fs::exists(&path).await.unwrap_or(false) {
        return Ok(());
    }
    for topic in hosted {
        make_topic(data_dir, &topic.name, topic.id).await?;
    }
    match fs::remove_file(&path).await {
        Ok(()) => tracing::warn!("missing folders were accepted as lost"),
        Err(error) => {
            tracing::error!(path = %path.display(), %error, "remove this file, or later losses are accepted too");
        }
    }
    Ok(())
}
