//! The file operations of a core that have not ended. A disk that hangs reports no error: only their age
//! shows it.

use crate::clock::Instant;
use crate::core;

/// When the oldest file operations of a core began. `None` if there is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Oldest {
    /// The start of the oldest write that ends when its bytes are on stable storage.
    pub synced_write: Option<Instant>,
    /// The start of the oldest operation on files and folders.
    pub operation: Option<Instant>,
}

/// The oldest file operations of the current core that have not ended.
pub fn oldest_in_flight() -> Oldest {
    core::with(|core| {
        let in_flight = core.files_in_flight().borrow();
        let synced = in_flight.iter().filter(|open| open.is_synced_write);
        Oldest {
            synced_write: synced.map(|open| open.began).min(),
            operation: in_flight.iter().map(|open| open.began).min(),
        }
    })
}
