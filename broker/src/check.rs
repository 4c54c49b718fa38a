//! Offline check of a data directory: the metadata, the names in the directory, and then the storage. It
//! changes nothing.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ringlog_reactor::fs;
use ringlog_storage::{ACCEPT_LOSS, PartitionId, Reserve, SIDE_FILES};

pub use ringlog_storage::check::{CheckProgress, CheckReport, Finding, Weight};

use ringlog_broker_base::metadata::cluster_file::CLUSTER_FILE;
use ringlog_broker_base::metadata::error::MetadataError;
use ringlog_broker_base::metadata::hold_file::HOLD_FILE;
use ringlog_broker_base::metadata::load::{Metadata, ReadMetadata};
use ringlog_broker_base::metadata::node_file::NODE_FILE;
use ringlog_broker_base::metadata::quorum_file::{QUORUM_FILE, QuorumFile};
use ringlog_broker_base::metadata::starts_file::STARTS_FILE;
use ringlog_broker_base::metadata::stopped_file::STOPPED_FILE;
use ringlog_broker_base::metadata::topic::METADATA_TOPIC_ID;
use ringlog_reactor::cold::ColdCollect;

use crate::node::{LOCK_NAME, find_folders};

/// The files and folders that belong in a data directory.
const NAMES: [&[&str]; 9] = [
    &[LOCK_NAME],
    &NODE_FILE.names,
    &CLUSTER_FILE.names,
    &QUORUM_FILE.names,
    &STARTS_FILE.names,
    &STOPPED_FILE.names,
    &HOLD_FILE.names,
    &Reserve::NAMES,
    &["journal", "topics", SIDE_FILES, ACCEPT_LOSS],
];

/// Why a data directory could not be checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The directory cannot be read.
    #[error("cannot check the data folder {}: {source}", path.display())]
    Folder {
        /// The data directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A broker uses the data directory.
    #[error("the data folder {} is in use by a broker; stop it first", path.display())]
    InUse {
        /// The data directory.
        path: PathBuf,
    },
    /// The data directory has no file of Ringlog.
    #[error("{} has no files of Ringlog; choose the data folder with --data", path.display())]
    NothingThere {
        /// The data directory.
        path: PathBuf,
    },
}

/// The result of a check.
#[derive(Debug, Clone, Default)]
pub struct FolderReport {
    /// The data directory.
    pub data_dir: PathBuf,
    /// The names of the topics, by id.
    pub topics: BTreeMap<u64, String>,
    /// The findings.
    pub report: CheckReport,
}

impl FolderReport {
    /// The partition as `topic/number`.
    pub fn name_of(&self, id: PartitionId) -> String {
        match self.topics.get(&id.topic) {
            Some(name) => format!("{name}/{}", id.label()),
            None => id.to_string(),
        }
    }

    fn add_finding(&mut self, weight: Weight, path: PathBuf, what: String, outcome: &str) {
        let outcome = outcome.to_owned();
        let finding = Finding { weight, path, offset: 0, partition: None, offsets: None, what, outcome };
        self.report.findings.push(finding);
    }

    async fn add_damaged_copy(&mut self, (path, reason): (PathBuf, String)) {
        // An interrupted first start may have written only one copy.
        let is_there = fs::exists(&path).await.unwrap_or(true);
        let weight = if is_there { Weight::AtStart } else { Weight::Harmless };
        let outcome = "nothing is lost: the next start uses the other copy and writes both";
        self.add_finding(weight, path, reason, outcome);
    }
}

/// Checks a data directory that no broker uses. Runs on a reactor, also in the simulation.
///
/// # Errors
/// If the data directory cannot be checked. Corruption is not an error; it is in the report.
pub async fn check(
    data_dir: &Path,
    progress: &mut dyn FnMut(CheckProgress),
) -> Result<FolderReport, CheckError> {
    let failed = |source| CheckError::Folder { path: data_dir.to_path_buf(), source };
    let entries = fs::read_dir(data_dir).await.map_err(failed)?;
    let is_ours = |name: &str| NAMES.iter().any(|names| names.contains(&name));
    if !entries.iter().any(|entry| is_ours(&entry.name)) {
        return Err(CheckError::NothingThere { path: data_dir.to_path_buf() });
    }
    let _lock = lock(data_dir)?;
    let mut found = FolderReport { data_dir: data_dir.to_path_buf(), ..FolderReport::default() };
    match Metadata::load(data_dir).await {
        Ok(ReadMetadata { metadata, damaged, .. }) => {
            check_storage(&metadata, &mut found, progress).await;
            for copy in damaged {
                found.add_damaged_copy(copy).await;
            }
            check_votes(&metadata, &mut found).await.map_err(failed)?;
        }
        Err(MetadataError::Io(source)) => return Err(failed(source)),
        Err(error) => {
            let path = data_dir.join(error.file());
            let outcome = "the broker does not start; nothing else can be checked without this file";
            found.add_finding(Weight::RefusesStart, path, error.to_string(), outcome);
        }
    }
    for entry in entries.iter().filter(|entry| !is_ours(&entry.name)) {
        let what = "not a file of Ringlog, or an incomplete one".to_owned();
        found.add_finding(Weight::Harmless, data_dir.join(&entry.name), what, "the next start ignores it");
    }
    Ok(found)
}

/// Locks the data directory, so that no broker can start during the check. On a read-only file system no
/// broker can run, so no lock is needed.
fn lock(data_dir: &Path) -> Result<Option<fs::LockedFile>, CheckError> {
    match fs::lock(data_dir.join(LOCK_NAME)) {
        Ok(Some(lock)) => Ok(Some(lock)),
        Ok(None) => Err(CheckError::InUse { path: data_dir.to_path_buf() }),
        Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => Ok(None),
        Err(source) => Err(CheckError::Folder { path: data_dir.to_path_buf(), source }),
    }
}

/// Checks the file with the votes, which every node of a cluster has.
async fn check_votes(metadata: &Metadata, found: &mut FolderReport) -> std::io::Result<()> {
    let path = found.data_dir.join(QUORUM_FILE.name());
    let is_in_cluster = metadata.node.hosted.iter().any(|topic| topic.id == METADATA_TOPIC_ID);
    let wrong = match QuorumFile::read(&found.data_dir).await {
        Ok(Some(read)) => {
            if let Some(copy) = read.damaged {
                found.add_damaged_copy(copy).await;
            }
            return Ok(());
        }
        Ok(None) if !is_in_cluster => return Ok(()),
        Ok(None) => "the votes of this node of a cluster are missing".to_owned(),
        Err(MetadataError::Io(error)) => return Err(error),
        Err(error) => error.to_string(),
    };
    let outcome = "the broker does not start: restore the file, or start with an empty folder, which gets \
                   everything from the other nodes";
    found.add_finding(Weight::RefusesStart, path, wrong, outcome);
    Ok(())
}

async fn check_storage(
    metadata: &Metadata,
    found: &mut FolderReport,
    progress: &mut dyn FnMut(CheckProgress),
) {
    let Metadata { node, .. } = metadata;
    found.topics = node.hosted.iter().map(|topic| (topic.id, topic.name.clone())).collect_cold();
    let data_dir = found.data_dir.clone();
    let known = node.known();
    let checked = async {
        find_folders(&data_dir, known.previous, &node.hosted).await?;
        ringlog_storage::check::check(&data_dir, &known, progress).await
    };
    match checked.await {
        Ok(report) => found.report = report,
        Err(error) => {
            let outcome = "the broker does not start, for the same reason";
            found.add_finding(Weight::RefusesStart, data_dir, error.to_string(), outcome);
        }
    }
}
