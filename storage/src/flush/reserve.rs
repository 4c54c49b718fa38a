//! The reserve: a file whose space is used on a full disk by operations that free space. These operations
//! must not wait for space themselves.
//!
//! Invariants:
//! - A reserve has no data. It may be missing or short at any time, and every start creates it again.
//! - It is used only after an operation has failed because the disk is full.
//! - A file that is replaced with the reserve is written into the blocks of the reserve. So no other writer
//!   can take these blocks first.
//! - Several files share the reserves of their folder. Only one task at a time uses or fills them.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::{BufMut, Bytes, BytesMut};
use ringlog_reactor::boxed;
use ringlog_reactor::fs::{self, File, OpenOptions, Sync};
use ringlog_reactor::marks::reached;

use crate::limits::{BLOCK_BYTES, RESERVE_BYTES, RESERVE_STEP_BYTES, round_up};

/// The reserve of one file.
#[derive(Debug, Clone)]
pub struct Reserve {
    path: PathBuf,
}

impl Reserve {
    /// The reserve in `folder`. The file may not exist yet.
    pub fn of(folder: &Path) -> Reserve {
        Reserve { path: folder.join(Self::NAMES[0]) }
    }

    /// The file names of the two reserves of a folder.
    pub const NAMES: [&str; 2] = ["reserve", "reserve-2"];

    /// The two reserves of a folder with two copies of a file.
    pub(crate) fn both_of(folder: &Path) -> [Reserve; 2] {
        Self::NAMES.map(|name| Reserve { path: folder.join(name) })
    }

    /// The path of its file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Makes the reserve large enough to replace a file of `file_bytes` bytes with one of twice the size, and
    /// to create a few small files. It does nothing on a full disk. Existing space is kept.
    pub async fn fill(&self, file_bytes: usize) -> io::Result<()> {
        self.grow(file_bytes, u64::MAX).await.map(drop)
    }

    /// Fills the reserve by at most `step` bytes. Returns whether it has grown.
    async fn grow(&self, file_bytes: usize, step: u64) -> io::Result<bool> {
        let file = File::open(&self.path, &OpenOptions::new().write(true).create(true)).await?;
        let there = file.len().await?;
        let more = (round_up(2 * file_bytes) as u64 + RESERVE_BYTES).saturating_sub(there).min(step);
        if more == 0 {
            return Ok(false);
        }
        let filled = match file.allocate(there, more).await {
            // Some file systems do not support `fallocate`. Then zeros are written.
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                let mut zeros = BytesMut::new();
                zeros.put_bytes(0, more as usize);
                file.write_at(vec![zeros.freeze()], there, Sync::None).await
            }
            filled => filled,
        };
        if filled.is_err() {
            // Free the part that was allocated, because other files need the space more.
            file.truncate(there).await?;
        }
        filled.map(|()| true)
    }

    /// Replaces the file at `path` atomically, like [`fs::replace`]. On a full disk it uses the reserve. The
    /// reserve may be gone afterwards: call [`fill`](Reserve::fill).
    pub async fn replace(&self, path: &Path, contents: &[u8]) -> io::Result<()> {
        match fs::replace(path, contents).await {
            Err(error) if is_full(&error) => self.replace_on_full_disk(path, contents).await,
            replaced => replaced,
        }
    }

    async fn replace_on_full_disk(&self, path: &Path, contents: &[u8]) -> io::Result<()> {
        reached("file replaced from the reserve");
        match self.turn_into(path, contents).await {
            Err(error) if is_full(&error) || error.kind() == ErrorKind::NotFound => {
                // The reserve is too small, or this file system does not write into existing blocks.
                self.remove().await?;
                fs::replace(path, contents).await
            }
            replaced => replaced,
        }
    }

    async fn turn_into(&self, path: &Path, contents: &[u8]) -> io::Result<()> {
        let file = File::open(&self.path, &OpenOptions::new().write(true)).await?;
        if file.len().await? < contents.len() as u64 {
            return Err(ErrorKind::StorageFull.into());
        }
        file.write_at(vec![Bytes::copy_from_slice(contents)], 0, Sync::None).await?;
        file.truncate(contents.len() as u64).await?;
        file.sync_all().await?;
        drop(file);
        fs::rename(&self.path, path).await?;
        fs::sync_dir(path.parent().unwrap_or(Path::new("."))).await
    }

    /// Frees a small part of the reserve, for an operation that needs a block or two. False if nothing was
    /// left.
    pub async fn give_up_some(&self) -> io::Result<bool> {
        let file = match File::open(&self.path, &OpenOptions::new().write(true)).await {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(error),
        };
        let there = file.len().await?;
        file.truncate(there.saturating_sub(RESERVE_STEP_BYTES)).await?;
        Ok(there > 0)
    }

    /// Frees the complete reserve.
    pub async fn remove(&self) -> io::Result<()> {
        match fs::remove_file(&self.path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// Replaces both copies of a file in `folder` durably. The second copy is replaced only when the first is on
/// stable storage, so a crash leaves at least one complete copy. On a full disk, each uses a reserve.
///
/// # Errors
/// The first error. Each copy has either the old or the new content.
#[boxed]
pub async fn replace_copies(folder: &Path, copies: &[PathBuf], contents: &[u8]) -> io::Result<()> {
    let reserves = Reserve::both_of(folder);
    assert!(copies.len() <= reserves.len(), "each copy has a reserve of its own");
    let mut turn = None;
    for (path, reserve) in copies.iter().zip(&reserves) {
        match fs::replace(path, contents).await {
            Err(error) if is_full(&error) => {
                if turn.is_none() {
                    turn = Some(fs::take_turn(folder).await);
                }
                match reserve.replace_on_full_disk(path, contents).await {
                    // The rest of the second reserve is enough for the second copy too.
                    Err(error) if is_full(&error) => reserves[1].replace_on_full_disk(path, contents).await?,
                    replaced => replaced?,
                }
            }
            replaced => replaced?,
        }
    }
    let _turn = match turn {
        Some(turn) => turn,
        None => fs::take_turn(folder).await,
    };
    refill(folder, &reserves, contents.len()).await
}

/// Fills both reserves. On a nearly full disk they share the free space. Otherwise flushes would take that
/// space, and the next replacement would find none. Only a failed sync is an error.
async fn refill(folder: &Path, reserves: &[Reserve; 2], file_bytes: usize) -> io::Result<()> {
    let (mut step, mut has_grown) = ((2 * file_bytes as u64 + RESERVE_BYTES).next_power_of_two(), false);
    let mut is_short = false;
    while step >= BLOCK_BYTES as u64 {
        for reserve in reserves {
            match reserve.grow(file_bytes, step).await {
                Ok(grown) => has_grown |= grown,
                Err(error) => is_short |= is_full(&error),
            }
        }
        step = if is_short { step / 2 } else { 0 };
    }
    if !has_grown {
        return Ok(());
    }
    // Sync the reserves, because a start after a power failure needs them too.
    for reserve in reserves {
        if let Ok(file) = File::open(&reserve.path, &OpenOptions::new().write(true)).await {
            file.sync_all().await?;
        }
    }
    fs::sync_dir(folder).await
}

/// Like [`replace_copies`], for changes that need more space and free none: it leaves the reserves to the
/// changes that free space. On a full disk it fails, also if a reserve was used and cannot be filled again.
///
/// # Errors
/// The first error. On a full disk, both copies have the old content.
#[boxed]
pub async fn replace_copies_in_free_space(
    folder: &Path,
    copies: &[PathBuf],
    contents: &[u8],
) -> io::Result<()> {
    let turn = fs::take_turn(folder).await;
    for reserve in Reserve::both_of(folder) {
        reserve.fill(contents.len()).await?;
    }
    drop(turn);
    // Both new files exist before the first copy is replaced.
    let new: Vec<PathBuf> = copies.iter().map(|path| path.with_added_extension("tmp")).collect();
    for path in &new {
        if let Err(error) = write_new(path, contents).await {
            for path in &new {
                let _may_not_be_there = fs::remove_file(path).await;
            }
            return Err(error);
        }
    }
    for (new, path) in new.iter().zip(copies) {
        fs::rename(new, path).await?;
        fs::sync_dir(folder).await?;
    }
    Ok(())
}

async fn write_new(path: &Path, contents: &[u8]) -> io::Result<()> {
    let file = File::open(path, &OpenOptions::new().write(true).create(true).truncate(true)).await?;
    file.write_at(vec![Bytes::copy_from_slice(contents)], 0, Sync::None).await?;
    file.sync_all().await
}

/// Whether the error means that the disk is full.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::{DiskFaults, Simulation};

    use super::*;

    const FILE: &str = "/data/file";

    async fn reserve_and_file() -> Reserve {
        fs::create_dir_all("/data").await.unwrap();
        fs::sync_dir("/").await.unwrap();
        let reserve = Reserve::of(Path::new("/data"));
        reserve.replace(Path::new(FILE), b"old").await.unwrap();
        reserve.fill(3).await.unwrap();
        reserve
    }

    #[test]
    fn a_file_is_replaced_on_a_full_disk_and_what_is_there_survives_a_crash() {
        for seed in 0..20 {
            let simulation = Simulation::new(seed);
            let disk = simulation.disk();
            simulation.run(async {
                let reserve = reserve_and_file().await;
                disk.set_faults(DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() });
                assert!(is_full(&fs::replace(FILE, b"new").await.unwrap_err()));
                reserve.replace(Path::new(FILE), b"new").await.unwrap();
                reserve.fill(3).await.unwrap();
            });
            simulation.crash();
            Simulation::with_disk(seed + 100, simulation.disk()).run(async {
                assert_eq!(fs::read(FILE).await.unwrap(), b"new");
            });
        }
    }

    #[test]
    fn what_needs_more_space_leaves_the_reserve_on_a_full_disk() {
        let simulation = Simulation::new(2);
        let disk = simulation.disk();
        let full = DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() };
        simulation.run(async {
            let (folder, copies) = (Path::new("/data"), ["/data/a", "/data/b"].map(PathBuf::from));
            fs::create_dir_all(folder).await.unwrap();
            replace_copies_in_free_space(folder, &copies, b"old").await.unwrap();
            disk.set_faults(full.clone());
            let before = disk.files();
            for _ in 0..3 {
                assert!(is_full(
                    &replace_copies_in_free_space(folder, &copies, b"larger").await.unwrap_err()
                ));
                assert_eq!(disk.files(), before);
            }
            replace_copies(folder, &copies, b"new").await.unwrap();
            assert_eq!(fs::read("/data/b").await.unwrap(), b"new");
            disk.set_faults(full);
            let refused = replace_copies_in_free_space(folder, &copies, b"more").await.unwrap_err();
            assert!(is_full(&refused), "a reserve was used");
            disk.set_faults(DiskFaults::default());
            replace_copies_in_free_space(folder, &copies, b"more").await.unwrap();
        });
    }

    #[test]
    fn files_that_share_the_reserves_are_replaced_at_the_same_time_on_a_full_disk() {
        for seed in 0..20 {
            let simulation = Simulation::new(seed);
            let disk = simulation.disk();
            let replace = async |name: &str, bytes: usize| {
                let copies = ["", ".copy"].map(|end| PathBuf::from(format!("/data/{name}{end}")));
                let contents = name.repeat(bytes).into_bytes();
                replace_copies(Path::new("/data"), &copies, &contents).await.unwrap();
                for copy in copies {
                    assert!(fs::read(copy).await.unwrap() == contents, "{name} has other contents");
                }
            };
            simulation.run(async {
                fs::create_dir_all("/data").await.unwrap();
                replace("a", 10).await;
                replace("b", 10).await;
                for round in 1..6 {
                    // Other writers take all space that is free.
                    disk.set_faults(DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() });
                    let other = ringlog_reactor::spawn(async move { replace("a", 10).await });
                    replace("b", 5000 * round).await;
                    other.await;
                }
            });
        }
    }

    #[test]
    fn a_reserve_gives_room_for_small_files_until_nothing_is_left() {
        let simulation = Simulation::new(1);
        let disk = simulation.disk();
        simulation.run(async {
            let reserve = reserve_and_file().await;
            disk.set_faults(DiskFaults { full_after_bytes: Some(0), ..DiskFaults::default() });
            assert!(fs::create_dir_all("/data/folder").await.is_err());
            assert!(reserve.give_up_some().await.unwrap());
            fs::create_dir_all("/data/folder").await.unwrap();
            for _ in 0..RESERVE_BYTES / RESERVE_STEP_BYTES {
                reserve.give_up_some().await.unwrap();
            }
            assert!(!reserve.give_up_some().await.unwrap());
        });
    }
}
