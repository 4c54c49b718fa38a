//! Reads a file that must fit into memory, outside of a core. The file may be a pipe, whose size is not known
//! in advance.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The size limit for a file with settings, certificates or a password. Real files are far smaller.
pub const SETTINGS_BYTES: u64 = 16 << 20;

/// Reads a whole file.
///
/// # Errors
/// If it cannot be read, or has more than `limit` bytes.
pub fn read(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    read_from(File::open(path)?, limit)
}

/// Reads a stream to its end.
///
/// # Errors
/// If it cannot be read, or has more than `limit` bytes.
pub fn read_from(stream: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if stream.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("it has more than {limit} bytes")));
    }
    Ok(bytes)
}
