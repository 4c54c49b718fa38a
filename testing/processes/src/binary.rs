//! Finds the binary `ringlog` for the programs of other packages.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, io};

/// The binary that the variable `RINGLOG` names, or else the one beside `program`. Under `cargo run` and
/// `cargo test`, that one is built first, because Cargo builds only the binaries of the chosen package.
///
/// # Errors
/// If the build fails, or the binary is missing.
pub fn broker_binary(program: &Path) -> io::Result<PathBuf> {
    if let Some(named) = env::var_os("RINGLOG").filter(|named| !named.is_empty()) {
        let named = PathBuf::from(named);
        if named.is_file() {
            return Ok(named);
        }
        return Err(io::Error::other(format!(
            "the variable RINGLOG names {}, which is not a file; set it to the path of the binary `ringlog`",
            named.display()
        )));
    }
    let binary = program.with_file_name("ringlog");
    if let (Some(cargo), Some(folder)) = (env::var_os("CARGO"), program.parent()) {
        build(&cargo, folder)?;
    }
    if binary.is_file() {
        return Ok(binary);
    }
    Err(io::Error::other(format!(
        "{} is missing; run `cargo build --release -p ringlog`, or set RINGLOG to the path of that binary",
        binary.display()
    )))
}

/// Builds the broker into this folder of a profile, such as `target/release`.
fn build(cargo: &OsStr, folder: &Path) -> io::Result<()> {
    let (Some(target), Some(name)) = (folder.parent(), folder.file_name()) else { return Ok(()) };
    let profile = if name == "debug" { OsStr::new("dev") } else { name };
    let mut command = Command::new(cargo);
    command.args(["build", "--package", "ringlog", "--bin", "ringlog", "--profile"]).arg(profile);
    command.arg("--target-dir").arg(target).current_dir(env!("CARGO_MANIFEST_DIR")).stdin(Stdio::null());
    // Cargo has set these variables for the running program. Some build scripts run again if they change.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    if command.status()?.success() {
        return Ok(());
    }
    Err(io::Error::other("cannot build the binary `ringlog`: see the errors of Cargo above"))
}
