//! Files and folders.
//!
//! All operations use the ring and do not block the thread, except those marked as "only for start-up".
//! Relative paths start at the working folder of the process. Errors are those of the kernel, with their
//! number (`raw_os_error`), so that a full disk can be recognized.

mod file;
mod folder;
mod in_flight;
mod listing;
mod lock;
mod turn;

pub use crate::op::{FileTimes, Kind};
pub use file::{File, OpenOptions, Sync};
pub use folder::{
    DirEntry, create_dir_all, exists, kind, read, read_dir, remove_dir, remove_dir_all, remove_file, rename,
    replace, replace_cache, sync_dir, times, unmake,
};
pub use in_flight::{Oldest, oldest_in_flight};
pub use listing::read_dir_on_worker;
pub use lock::{LockedFile, Space, lock, overwrite_in_place, space};
pub use turn::{Turn, take_turn};
