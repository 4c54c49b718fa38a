//! Reads files that may be corrupt or replaced by something else, and repeats reads that fail.

use std::future::Future;
use std::io::{self, ErrorKind};
use std::path::Path;

use ringlog_reactor::fs::{self, File, Kind, OpenOptions};

/// How often a read is tried, because some read errors are transient.
const TRIES: u32 = 3;

/// Runs an operation that only reads, and repeats it after an error.
pub(crate) async fn retried<T, F>(mut action: impl FnMut() -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let mut tries = 1;
    loop {
        match action().await {
            Err(error) if is_of_the_medium(&error) && tries < TRIES => tries += 1,
            done => return done,
        }
    }
}

/// Whether the error is a media error (`EIO`): a part of the disk could not be read.
pub(crate) fn is_of_the_medium(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    error.raw_os_error() == Some(EIO)
}

/// Fails if `kind` is not a regular file.
pub(crate) fn check_kind(kind: Kind) -> io::Result<()> {
    match kind {
        Kind::File => Ok(()),
        other => Err(io::Error::new(ErrorKind::InvalidInput, format!("it is {other}, not a file"))),
    }
}

/// Opens a regular file through the page cache. The type is checked first, because opening a pipe would block
/// forever.
pub(crate) async fn open_file(path: &Path, options: &OpenOptions) -> io::Result<File> {
    let kind = retried(|| fs::kind(path)).await.map_err(of_the_file_system)?;
    check_kind(kind)?;
    retried(|| File::open(path, options)).await.map_err(of_the_file_system)
}

/// Converts an error of opening a file so that it does not count as a media error: the contents of the file
/// may be intact.
fn of_the_file_system(error: io::Error) -> io::Error {
    match is_of_the_medium(&error) {
        true => io::Error::other(format!("it cannot be opened: {error}")),
        false => error,
    }
}
