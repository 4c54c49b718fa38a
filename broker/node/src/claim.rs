//! Keeps a second broker out of a data directory that several machines can mount. On NFS with `nolock` or
//! `local_lock`, flock(2) excludes only programs on the same machine (nfs(5)).
//!
//! The lock file then has two numbers: the id of the last start, and a heartbeat that the running broker
//! changes. Each has its own block, so a late heartbeat of an earlier broker does not overwrite the id. No
//! clocks are compared. `docs/on_disk.md` has the rules and their limits.

use std::io;
use std::path::{Path, PathBuf};

use ringlog_broker_base::limits::{FOLDER_HEARTBEAT_EVERY, FOLDER_HEARTBEATS_MISSED};
use ringlog_reactor::fs::{File, OpenOptions, Sync};
use ringlog_reactor::{DIRECT_ALIGN, aligned, probe, random_u64, sleep};

use super::errors::StartError;
use super::folder::LOCK_NAME;

/// The positions of the numbers in the lock file.
const START_ID: u64 = 0;
const HEARTBEAT: u64 = DIRECT_ALIGN as u64;
/// A number that was never written, and the heartbeat after a stop.
const NONE: u64 = 0;

/// Whether other machines may have mounted this data directory. The directory need not exist yet.
pub(crate) fn is_shared(data_dir: &Path) -> bool {
    let found = Path::new(".").join(data_dir).ancestors().find_map(|path| probe::file_system(path).ok());
    matches!(found.as_deref(), Some("nfs" | "fuse"))
}

/// This start's claim to the data directory.
pub(crate) struct Claim {
    path: PathBuf,
    id: u64,
    /// The id of the previous start. It stays in the file while a full disk refuses the new one.
    earlier_id: u64,
}

impl Claim {
    /// Claims the data directory, unless another broker runs in it.
    pub(crate) async fn take(data_dir: &Path) -> Result<Claim, StartError> {
        let unusable = |source| StartError::DataDir { path: data_dir.to_path_buf(), source };
        let in_use = || StartError::InUse { path: data_dir.to_path_buf() };
        let path = data_dir.join(LOCK_NAME);
        let earlier_id = read(&path, START_ID).await.map_err(unusable)?;
        let heartbeat = read(&path, HEARTBEAT).await.map_err(unusable)?;
        if heartbeat != NONE {
            tracing::info!("checking whether a broker on another machine uses the data folder");
            sleep(FOLDER_HEARTBEAT_EVERY * FOLDER_HEARTBEATS_MISSED).await;
            if ![heartbeat, NONE].contains(&read(&path, HEARTBEAT).await.map_err(unusable)?) {
                return Err(in_use());
            }
        }
        let claim = Claim { path, id: random_number(), earlier_id };
        // Of two starts at the same time, only one still finds its id after the pause.
        claim.renew().await.ok();
        sleep(FOLDER_HEARTBEAT_EVERY).await;
        if claim.renew().await.unwrap_or(true) { Ok(claim) } else { Err(in_use()) }
    }

    /// Writes heartbeats. Returns when another broker has claimed the data directory.
    pub(crate) async fn keep(&self) {
        let mut is_logged = false;
        loop {
            sleep(FOLDER_HEARTBEAT_EVERY).await;
            match self.renew().await {
                Ok(true) => is_logged = false,
                Ok(false) => return,
                Err(_) if is_logged => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot renew `LOCK`: another machine could start a broker here");
                    is_logged = true;
                }
            }
        }
    }

    /// Ends the heartbeats, so that the next start need not wait for them.
    pub(crate) async fn release(self) {
        if read(&self.path, START_ID).await.is_ok_and(|id| id == self.id) {
            write(&self.path, HEARTBEAT, NONE).await.ok();
        }
    }

    /// Writes a heartbeat. Returns false instead if another broker has claimed the data directory.
    async fn renew(&self) -> io::Result<bool> {
        let found = read(&self.path, START_ID).await?;
        if ![self.id, self.earlier_id, NONE].contains(&found) {
            return Ok(false);
        }
        // The heartbeat comes first: a start that reads the id must find a heartbeat, too.
        write(&self.path, HEARTBEAT, random_number()).await?;
        if found != self.id {
            write(&self.path, START_ID, self.id).await?;
        }
        Ok(true)
    }
}

fn random_number() -> u64 {
    random_u64().max(NONE + 1)
}

/// Direct I/O bypasses this machine's cache. The file is opened each time, because it may have been removed.
async fn open(path: &Path) -> io::Result<File> {
    File::open(path, &OpenOptions::new().read(true).write(true).create(true).direct(true)).await
}

async fn read(path: &Path, position: u64) -> io::Result<u64> {
    let block = open(path).await?.read_at(aligned(DIRECT_ALIGN), position, DIRECT_ALIGN).await?;
    Ok(block.first_chunk().copied().map_or(NONE, u64::from_le_bytes))
}

async fn write(path: &Path, position: u64, number: u64) -> io::Result<()> {
    let mut block = aligned(DIRECT_ALIGN);
    block.extend_from_slice(&number.to_le_bytes());
    block.resize(DIRECT_ALIGN, 0);
    open(path).await?.write_at(vec![block.freeze()], position, Sync::Data).await
}
