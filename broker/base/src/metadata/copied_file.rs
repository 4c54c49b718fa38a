//! A small text file with a checksum, stored in two copies.
//!
//! Invariants:
//! - After a write, both copies are on stable storage, so either of them may be lost. The reader uses the
//!   newer one.
//! - A copy is replaced as a whole: write a new file, sync it, rename it, and sync the directory. So after a
//!   crash a copy has its old or its new contents.
//! - A write with [`Space::Reserved`] needs no free space, because each copy has a reserve file.
//! - If neither copy can be used, nothing is guessed and nothing is overwritten. A copy that cannot be read
//!   now may be intact.
//!
//! Tested by `either_copy_of_either_file_may_be_lost_and_the_newer_one_is_used`,
//! `a_first_start_that_ends_anywhere_can_be_done_again`,
//! `a_folder_on_a_full_disk_says_what_a_start_needs_and_a_topic_of_it_can_be_deleted`,
//! `damaged_metadata_is_refused_and_not_touched_if_no_copy_is_sound` and
//! `metadata_that_cannot_be_read_now_is_not_called_damaged`.
//!
//! Layout: one line `ringlog-<name> <format> crc32c=<8 hex digits>`, then JSON. The checksum covers the JSON.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ringlog_reactor::fs::{self, Kind};
use ringlog_reactor::marks::reached;
use ringlog_storage::{StoreError, replace_copies, replace_copies_in_free_space};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::metadata::error::MetadataError;

/// One kind of file that is stored in two copies.
#[derive(Debug)]
pub struct CopiedFile {
    /// The names of the two copies in the data directory. The first one is written first.
    pub names: [&'static str; 2],
    /// The format that is written, and the newest one that can be read.
    pub format: u32,
}

/// The space that a write may use on a full disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// Free space and the reserve. This is for changes that free space later.
    Reserved,
    /// Only free space.
    Free,
}

/// The result of reading both copies.
#[derive(Debug)]
pub struct ReadCopies<T> {
    /// The contents of the newer intact copy.
    pub newest: T,
    /// A corrupt copy, and what is wrong with it.
    pub damaged: Option<(PathBuf, String)>,
}

impl CopiedFile {
    /// The file's name.
    pub fn name(&self) -> &'static str {
        self.names[0]
    }

    /// The paths of the copies.
    pub fn paths(&self, data_dir: &Path) -> [PathBuf; 2] {
        self.names.map(|name| data_dir.join(name))
    }

    /// Encodes a file.
    pub fn encode(&self, contents: &impl Serialize) -> Vec<u8> {
        let json = serde_json::to_vec_pretty(contents).expect("metadata is plain data");
        let checksum = crc32c::crc32c(&json);
        let line = format!("ringlog-{} {} crc32c={checksum:08x}\n", self.name(), self.format);
        [line.as_bytes(), &json].concat()
    }

    /// Checks a file. Returns its format and its JSON.
    ///
    /// # Errors
    /// [`MetadataError::NewerFormat`] or [`MetadataError::Damaged`].
    pub fn open<'a>(&self, file: &'a [u8]) -> Result<(u32, &'a [u8]), MetadataError> {
        let damaged = |what: &str| self.damaged(what);
        let end = file.iter().take(128).position(|&b| b == b'\n').ok_or_else(|| damaged("no first line"))?;
        let line = std::str::from_utf8(&file[..end]).map_err(|_| damaged("the first line is not text"))?;
        let words: Vec<&str> = line.split(' ').collect();
        let [kind, format, checksum] = words[..] else {
            return Err(damaged("the first line does not have three words"));
        };
        if kind.strip_prefix("ringlog-") != Some(self.name()) {
            return Err(damaged("the first line is wrong"));
        }
        let found: u32 = format.parse().map_err(|_| damaged("no format number"))?;
        if found > self.format {
            return Err(MetadataError::NewerFormat { file: self.name(), found, known: self.format });
        }
        let json = &file[end + 1..];
        if checksum != format!("crc32c={:08x}", crc32c::crc32c(json)) {
            return Err(damaged("the checksum is wrong"));
        }
        Ok((found, json))
    }

    /// Checks a file, and decodes its JSON.
    ///
    /// # Errors
    /// [`MetadataError::NewerFormat`] or [`MetadataError::Damaged`].
    pub fn decode<T: DeserializeOwned>(&self, file: &[u8]) -> Result<T, MetadataError> {
        serde_json::from_slice(self.open(file)?.1).map_err(|error| self.damaged(error))
    }

    /// An error about corruption of this file.
    pub fn damaged(&self, why: impl ToString) -> MetadataError {
        MetadataError::Damaged { file: self.name(), why: why.to_string() }
    }

    /// Whether at least one copy exists.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub async fn exists(&self, data_dir: &Path) -> std::io::Result<bool> {
        let [first, second] = self.paths(data_dir);
        Ok(fs::exists(first).await? || fs::exists(second).await?)
    }

    /// As [`CopiedFile::load`], for a file that may be missing, and that needs no further checks.
    pub async fn load_optional<T: DeserializeOwned>(
        &self,
        data_dir: &Path,
        revision: impl Fn(&T) -> u64,
    ) -> Result<Option<ReadCopies<T>>, MetadataError> {
        if !self.exists(data_dir).await? {
            return Ok(None);
        }
        self.load(data_dir, |file| self.decode(file), revision).await.map(Some)
    }

    /// Reads both copies. `revision` shows which one is newer.
    ///
    /// # Errors
    /// If no copy can be read.
    pub async fn load<T>(
        &self,
        data_dir: &Path,
        decode: impl Fn(&[u8]) -> Result<T, MetadataError>,
        revision: impl Fn(&T) -> u64,
    ) -> Result<ReadCopies<T>, MetadataError> {
        let (mut newest, mut damaged): (Option<T>, _) = (None, Vec::new());
        let mut unread = None;
        for path in self.paths(data_dir) {
            let reason = match fs::read(&path).await.map(|bytes| decode(&bytes)) {
                Ok(Ok(copy)) => {
                    newest = newest.filter(|newest| revision(newest) >= revision(&copy)).or(Some(copy));
                    continue;
                }
                Ok(Err(MetadataError::Damaged { why, .. })) => why,
                // A newer format is an error of its own, not corruption.
                Ok(Err(error)) => return Err(error),
                Err(error) => StoreError::unreadable("reading", &path, error)
                    .unwrap_or_else(|error| unread.insert(error).to_string()),
            };
            damaged.push((path, reason));
        }
        let Some(newest) = newest else {
            if let Some(error) = unread {
                return Err(MetadataError::Io(std::io::Error::other(error)));
            }
            let reasons: Vec<_> = damaged.into_iter().map(|(_, reason)| reason).collect();
            return Err(self.damaged(reasons.join(", ")));
        };
        let damaged = damaged.pop();
        if damaged.is_some() {
            reached("one copy of the metadata damaged");
        }
        Ok(ReadCopies { newest, damaged })
    }

    /// Writes both copies durably. This works even on a full disk, so that topics can be deleted there.
    ///
    /// # Errors
    /// If one cannot be written. Each copy then has its old or its new contents.
    pub async fn store(&self, data_dir: &Path, contents: &impl Serialize) -> Result<(), MetadataError> {
        self.store_in(Space::Reserved, data_dir, contents).await
    }

    /// Writes both copies durably.
    ///
    /// # Errors
    /// If one cannot be written. Each copy then has its old or its new contents.
    pub async fn store_in(
        &self,
        space: Space,
        data_dir: &Path,
        contents: &impl Serialize,
    ) -> Result<(), MetadataError> {
        let paths = self.paths(data_dir);
        for path in &paths {
            move_folder_away(path).await?;
        }
        let bytes = self.encode(contents);
        let stored = match space {
            Space::Free => replace_copies_in_free_space(data_dir, &paths, &bytes).await,
            Space::Reserved => replace_copies(data_dir, &paths, &bytes).await,
        };
        Ok(stored?)
    }
}

/// Renames a directory that has the name of a copy. A file cannot replace a directory, and the directory is
/// not Ringlog's, so it is not removed.
async fn move_folder_away(path: &Path) -> std::io::Result<()> {
    match fs::kind(path).await {
        Ok(Kind::Folder) => fs::rename(path, path.with_added_extension("not-a-file")).await,
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
