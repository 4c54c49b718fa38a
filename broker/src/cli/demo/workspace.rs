//! The temporary folder of the demo. It is removed at the end, even after an error or an interrupt.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use ringlog_broker_commands::failure::Failure;
use ringlog_reactor::{probe, signal};
use tempfile::TempDir;

pub struct Workspace {
    folder: TempDir,
    file_system: String,
    /// The thread for signals holds this lock from a signal until the end of the process.
    ending: Arc<Mutex<()>>,
}

impl Drop for Workspace {
    /// The broker fails when its data directory is removed. That error must not end the process before the
    /// signal does.
    fn drop(&mut self) {
        drop(self.ending.lock());
    }
}

impl Workspace {
    /// Creates a folder in `parent`. Without `parent`, in the system's temporary directory.
    pub fn create(parent: Option<&Path>) -> Result<Workspace, Failure> {
        let parent = parent.map_or_else(on_a_disk, Path::to_path_buf);
        let folder =
            tempfile::Builder::new().prefix("ringlog-demo-").tempdir_in(&parent).map_err(|error| {
                Failure::said(format!("cannot create a folder in {}: {error}", parent.display()))
            })?;
        let file_system =
            probe::file_system(folder.path()).unwrap_or_else(|_| "an unknown file system".to_owned());
        Ok(Workspace { folder, file_system, ending: Arc::default() })
    }

    /// Where the broker keeps its data.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// The name of the directory's file system.
    pub fn file_system(&self) -> &str {
        &self.file_system
    }

    /// Starts a thread that waits for the signals that end a process, removes the folder, and ends the
    /// process. These signals must be blocked before.
    pub fn remove_on_signal(&self) -> Result<(), Failure> {
        let (path, ending) = (self.path().to_path_buf(), Arc::clone(&self.ending));
        let wait = move || {
            if let Ok(signal) = signal::wait_for_termination() {
                let _ending = ending.lock();
                remove(&path);
                signal.end_process();
            }
        };
        let thread = thread::Builder::new().name("signals".to_owned()).spawn(wait);
        thread.map(drop).map_err(Failure::cannot("start a thread"))
    }
}

/// The broker may still be creating files, so this is repeated until the folder is gone.
fn remove(path: &Path) {
    const ROUNDS: u32 = 5;
    for _ in 0..ROUNDS {
        // After an error, either new files were created in the folder, or it does not exist any more.
        let _ = fs::remove_dir_all(path);
        if !path.exists() {
            return;
        }
    }
}

/// The system's temporary directory. If that is in memory and `/var/tmp` is not, `/var/tmp`, because the demo
/// must measure the fsyncs of a real disk.
fn on_a_disk() -> PathBuf {
    let is_memory = |path: &Path| probe::file_system(path).is_ok_and(|name| name == "tmpfs");
    let usual = std::env::temp_dir();
    let lasting = PathBuf::from("/var/tmp");
    if is_memory(&usual) && lasting.is_dir() && !is_memory(&lasting) { lasting } else { usual }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_is_removed_when_it_is_dropped() {
        let workspace = Workspace::create(None).unwrap();
        let path = workspace.path().to_path_buf();
        fs::create_dir(path.join("below")).unwrap();
        drop(workspace);
        assert!(!path.exists());
    }

    #[test]
    fn a_missing_parent_is_an_error() {
        assert!(Workspace::create(Some(Path::new("/surely/not/here"))).is_err());
    }
}
