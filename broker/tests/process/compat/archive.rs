//! Reads the data directories in `compat/folders`, which brokers of earlier versions have written.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use bytes::Bytes;

/// The block size of a tar archive.
const BLOCK: usize = 512;
/// The unit in which files are read. Journals are nearly all zeros, and those pages are left out.
const PAGE: usize = 4096;

/// A file or a folder in an archive.
#[derive(Clone)]
pub struct Packed {
    pub path: PathBuf,
    /// The length of a file, and its pages by their offsets.
    pub content: Option<(u64, Vec<(u64, Bytes)>)>,
}

/// A file in `compat/`.
pub fn compat(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat").join(path)
}

/// The content of a data directory. It is unpacked only once, because its journals have many megabytes of
/// zeros.
pub fn unpack(name: &str) -> Vec<Packed> {
    static UNPACKED: Mutex<BTreeMap<String, Vec<Packed>>> = Mutex::new(BTreeMap::new());
    let archive = File::open(compat(&format!("folders/{name}.tar.zst"))).expect("the folder is there");
    let read = || zstd::Decoder::new(archive).and_then(files_of).expect("an archive");
    UNPACKED.lock().expect("no archive was damaged").entry(name.to_owned()).or_insert_with(read).clone()
}

/// Reads a tar archive.
fn files_of(mut archive: impl Read) -> std::io::Result<Vec<Packed>> {
    let mut files = Vec::new();
    loop {
        let mut header = [0; BLOCK];
        archive.read_exact(&mut header)?;
        if header[0] == 0 {
            return Ok(files);
        }
        let field =
            |range| std::str::from_utf8(&header[range]).expect("text").split('\0').next().unwrap_or_default();
        let path = PathBuf::from(field(0..100));
        let length = usize::from_str_radix(field(124..136), 8).expect("a length");
        if header[156] == b'5' {
            files.push(Packed { path, content: None });
            continue;
        }
        assert_eq!(header[156], b'0', "{} is neither a file nor a folder", path.display());
        let mut pages = Vec::new();
        for offset in (0..length).step_by(PAGE) {
            let mut page = [0; PAGE];
            let stored = (length - offset).min(PAGE);
            archive.read_exact(&mut page[..stored.next_multiple_of(BLOCK)])?;
            if page != [0; PAGE] {
                pages.push((offset as u64, Bytes::copy_from_slice(&page[..stored])));
            }
        }
        files.push(Packed { path, content: Some((length as u64, pages)) });
    }
}
