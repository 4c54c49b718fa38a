//! Programs, scripts and clients that were written for an earlier version still work. `compat/README.md`
//! describes the data, which brokers of those versions have made.

mod archive;
mod buckets;
mod commands;
mod frames;
mod programs;

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use serde::Deserialize;
use tempfile::TempDir;

use super::helpers::folder;

/// What the broker and the command line of a version have answered, with its folder `stopped`.
#[derive(Deserialize)]
struct Answers {
    /// The commit of that version.
    #[serde(skip)]
    version: String,
    commands: Vec<commands::Recorded>,
    frames: Vec<frames::Recorded>,
}

/// The answers of all versions.
fn answers() -> Vec<Answers> {
    let files = std::fs::read_dir(archive::compat("answers")).expect("a folder");
    let mut paths: Vec<_> = files.map(|file| file.expect("a file").path()).collect();
    paths.sort();
    let read = |path: &std::path::PathBuf| {
        let version = path.file_stem().expect("a name").to_string_lossy().into_owned();
        let json = std::fs::read(path).expect("a file");
        Answers { version, ..serde_json::from_slice(&json).expect("answers") }
    };
    paths.iter().map(read).collect()
}

/// The data directory with which a version has answered.
fn data_of(version: &str) -> TempDir {
    let data = folder();
    for file in archive::unpack(&format!("{version}-stopped")) {
        write(&file, &data.path().join(&file.path)).expect("it can be written");
    }
    data
}

fn write(file: &archive::Packed, path: &Path) -> std::io::Result<()> {
    let Some((length, pages)) = &file.content else { return std::fs::create_dir_all(path) };
    let file = File::create(path)?;
    file.set_len(*length)?;
    pages.iter().try_for_each(|(offset, page)| file.write_all_at(page, *offset))
}
