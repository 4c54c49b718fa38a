//! Lets the tasks of one core use a file or folder one after the other.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::core;
use crate::timer::sleep;

/// How often a task checks whether the turn of another one has ended.
const LOOK_AGAIN: Duration = Duration::from_millis(1);

thread_local! {
    /// The paths that are locked now, each with the id of its core. In a simulation, several cores share a
    /// thread.
    static TAKEN: RefCell<BTreeSet<(u64, PathBuf)>> = const { RefCell::new(BTreeSet::new()) };
}

/// The exclusive use of a path by one task. Dropping it releases the path.
#[derive(Debug)]
pub struct Turn {
    key: (u64, PathBuf),
}

impl Drop for Turn {
    fn drop(&mut self) {
        let _thread_may_have_ended = TAKEN.try_with(|taken| taken.borrow_mut().remove(&self.key));
    }
}

/// Waits until no other task of this core has the turn for `path`. It does not use the file system.
pub async fn take_turn(path: &Path) -> Turn {
    let key = (core::with(|core| core.id()), path.to_path_buf());
    while !TAKEN.with_borrow_mut(|taken| taken.insert(key.clone())) {
        sleep(LOOK_AGAIN).await;
    }
    Turn { key }
}
