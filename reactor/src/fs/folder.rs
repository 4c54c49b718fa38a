//! Folders, and operations on whole files.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::{Bytes, BytesMut};

use super::file::{File, OpenOptions, Sync};
use crate::op::{FileTimes, Kind, Metadata, Op, Operation};
use crate::sys;
use crate::{boxed, core};

#[boxed]
async fn perform(op: Op) -> io::Result<Op> {
    let (result, op) = Operation::start(op).await;
    result.map(|_| op)
}

#[boxed]
async fn stat(path: &Path, follow: bool) -> io::Result<Metadata> {
    let op = Op::Stat { file: None, path: sys::c_path(path)?, follow, found: Metadata::default() };
    let Op::Stat { found, .. } = perform(op).await? else { unreachable!("a stat comes back as a stat") };
    Ok(found)
}

/// Creates a folder and its missing parents. Returns the created folders, the outermost first. They are not
/// synced: see [`sync_dir`].
///
/// # Errors
/// The errors of mkdir(2).
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<Vec<PathBuf>> {
    create_missing(path.as_ref()).await
}

#[boxed]
async fn create_missing(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut missing = Vec::new();
    let mut at = Some(path);
    while let Some(folder) = at.filter(|folder| !folder.as_os_str().is_empty()) {
        match stat(folder, true).await {
            Ok(found) if found.kind == Kind::Folder => break,
            Ok(_) => return Err(io::Error::from_raw_os_error(libc::ENOTDIR)),
            Err(error) if error.kind() == ErrorKind::NotFound => missing.push(folder.to_path_buf()),
            Err(error) => return Err(error),
        }
        at = folder.parent();
    }
    let mut made = Vec::new();
    for folder in missing.into_iter().rev() {
        match perform(Op::MakeDir { path: sys::c_path(&folder)? }).await {
            Ok(_) => made.push(folder),
            // Another task or process has created it.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
    }
    Ok(made)
}

/// Removes folders that [`create_dir_all`] has created, unless they have contents.
#[boxed]
pub async fn unmake(made: &[PathBuf]) {
    for folder in made.iter().rev() {
        if remove_dir(folder).await.is_err() {
            return;
        }
    }
}

/// Removes an empty folder.
///
/// # Errors
/// The errors of rmdir(2).
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    perform(Op::Unlink { path: sys::c_path(path.as_ref())?, folder: true }).await.map(drop)
}

/// Removes a file.
///
/// # Errors
/// The errors of unlink(2).
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    perform(Op::Unlink { path: sys::c_path(path.as_ref())?, folder: false }).await.map(drop)
}

/// Removes a folder and its contents. Only for start-up and maintenance, because the listing blocks the
/// thread.
///
/// # Errors
/// The errors of readdir(3), unlink(2) and rmdir(2). Files removed before the error stay removed.
pub async fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    remove_tree(path.as_ref().to_path_buf()).await
}

#[boxed]
async fn remove_tree(path: PathBuf) -> io::Result<()> {
    for entry in read_dir(&path).await? {
        let child = path.join(&entry.name);
        let removed = match entry.kind {
            Kind::Folder => remove_tree(child).await,
            _ => remove_file(child).await,
        };
        // Another process may have removed it.
        if let Err(error) = removed
            && error.kind() != ErrorKind::NotFound
        {
            return Err(error);
        }
    }
    remove_dir(path).await
}

/// Renames a file or folder. A file at `to` is replaced atomically. The folder is not synced: see
/// [`sync_dir`].
///
/// # Errors
/// The errors of rename(2). overlayfs cannot rename a folder that belongs to the image of a container.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let op = Op::Rename { from: sys::c_path(from.as_ref())?, to: sys::c_path(to.as_ref())? };
    perform(op).await.map(drop).map_err(|error| match error.kind() {
        ErrorKind::CrossesDevices => {
            let words = "in a container, a folder of the image cannot be renamed: keep the data in a volume";
            io::Error::new(error.kind(), format!("{error}; {words}"))
        }
        _ => error,
    })
}

/// Whether there is a file or folder at `path`.
///
/// # Errors
/// The errors of statx(2), except "not found".
pub async fn exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match stat(path.as_ref(), true).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// The type of the entry at `path`. Links are not followed.
///
/// # Errors
/// The errors of statx(2).
pub async fn kind(path: impl AsRef<Path>) -> io::Result<Kind> {
    Ok(stat(path.as_ref(), false).await?.kind)
}

/// When a file was created and last written.
///
/// # Errors
/// The errors of statx(2).
pub async fn times(path: impl AsRef<Path>) -> io::Result<FileTimes> {
    Ok(stat(path.as_ref(), true).await?.times)
}

/// Waits until the entries of a folder are on stable storage. This is needed after a file was created,
/// renamed or removed in it.
///
/// # Errors
/// The errors of open(2) and fsync(2).
pub async fn sync_dir(path: impl AsRef<Path>) -> io::Result<()> {
    File::open(path, &OpenOptions::new().read(true)).await?.sync_all().await
}

/// Reads a whole small file.
///
/// # Errors
/// The errors of open(2) and read(2), and `InvalidInput` if it is not a file, because opening a pipe could
/// block forever.
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_whole(path.as_ref()).await
}

#[boxed]
async fn read_whole(path: &Path) -> io::Result<Vec<u8>> {
    match stat(path, true).await?.kind {
        Kind::File => {}
        kind => return Err(io::Error::new(ErrorKind::InvalidInput, format!("it is {kind}, not a file"))),
    }
    let file = File::open(path, &OpenOptions::new().read(true)).await?;
    let len = usize::try_from(file.len().await?).map_err(|_| io::Error::from(ErrorKind::FileTooLarge))?;
    Ok(file.read_at(BytesMut::with_capacity(len), 0, len).await?.into())
}

/// One entry of a folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name in the folder. Names that are not UTF-8 are left out, because Ringlog has none.
    pub name: String,
    /// The entry's type.
    pub kind: Kind,
    /// For a file, its length in bytes.
    pub len: u64,
}

/// The entries of a folder, sorted by name. Only for start-up and maintenance, because the listing blocks the
/// thread.
///
/// # Errors
/// The errors of opendir(3), readdir(3) and stat(2).
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<Vec<DirEntry>> {
    sorted_entries(path.as_ref())
}

fn sorted_entries(path: &Path) -> io::Result<Vec<DirEntry>> {
    let simulated = core::with(|core| core.machine().map(|machine| machine.list(path)));
    let mut entries = match simulated {
        Some(entries) => entries?,
        None => list(path)?,
    };
    entries.sort();
    Ok(entries)
}

pub(super) fn list(path: &Path) -> io::Result<Vec<DirEntry>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        // The entry may have been removed in the meantime.
        let metadata = match entry.metadata() {
            Ok(metadata) => metadata,
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        let kind = match metadata.file_type() {
            of if of.is_file() => Kind::File,
            of if of.is_dir() => Kind::Folder,
            of if of.is_symlink() => Kind::Link,
            _ => Kind::Other,
        };
        entries.push(DirEntry { name, kind, len: metadata.len() });
    }
    Ok(entries)
}

/// Replaces the contents of a file atomically: after a crash it has either its old or its new contents.
/// Writes `path` + `.tmp`, syncs it, renames it to `path`, and syncs the folder.
///
/// # Errors
/// The errors of open(2), write(2), fsync(2) and rename(2). After an error the file has its old or its new
/// contents. The temporary file is removed, because on a full disk its space is needed.
pub async fn replace(path: impl AsRef<Path>, contents: &[u8]) -> io::Result<()> {
    let path = path.as_ref();
    replace_with(path, contents, true).await?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    sync_dir(folder.unwrap_or(Path::new("."))).await
}

/// Like [`replace`], but syncs nothing. After a crash, the file may be missing, or have any contents. This is
/// for caches with a checksum.
///
/// # Errors
/// The errors of open(2), write(2) and rename(2).
pub async fn replace_cache(path: impl AsRef<Path>, contents: &[u8]) -> io::Result<()> {
    replace_with(path.as_ref(), contents, false).await
}

#[boxed]
async fn replace_with(path: &Path, contents: &[u8], sync: bool) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);
    if let Err(error) = write_whole(&temporary, contents, sync).await {
        let _may_not_be_there = remove_file(&temporary).await;
        return Err(error);
    }
    rename(&temporary, path).await
}

async fn write_whole(path: &Path, contents: &[u8], sync: bool) -> io::Result<()> {
    let options = OpenOptions::new().write(true).create(true).truncate(true);
    let file = File::open(path, &options).await?;
    file.write_at(vec![Bytes::copy_from_slice(contents)], 0, Sync::None).await?;
    if sync { file.sync_all().await } else { Ok(()) }
}
