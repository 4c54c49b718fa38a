//! Reads files with valid inputs.

use std::path::Path;

/// The contents of a target's files, sorted by name.
pub fn read(package: &str, target: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(package).join("fuzz/corpus").join(target);
    let entries = std::fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("a folder can be listed").path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "{} is empty", folder.display());
    paths
        .iter()
        .map(|path| std::fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display())))
        .collect()
}

/// Adds valid inputs to the folder in which libFuzzer keeps what it has found.
#[cfg(fuzzing)]
pub fn write(folder: &Path, inputs: &[Vec<u8>]) {
    std::fs::create_dir_all(folder).expect("the folder can be created");
    for (number, input) in inputs.iter().enumerate() {
        std::fs::write(folder.join(format!("valid-{number}")), input).expect("the file can be written");
    }
}
