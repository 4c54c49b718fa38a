//! Waits with a time limit.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// The time limit of each wait. It is far above the normal time of any step, so only a hang reaches it.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Calls `look` repeatedly, each time with a short limit, until it returns something or the time is up. If
/// the whole machine is paused, only one call fails and not the whole wait.
pub fn patiently<T>(mut look: impl FnMut(Duration) -> Option<T>) -> Option<T> {
    const LOOK: Duration = Duration::from_millis(20);
    let mut left = PATIENCE;
    while !left.is_zero() {
        let begun = Instant::now();
        if let Some(found) = look(LOOK) {
            return Some(found);
        }
        // Without a pause, a call that returns at once would take the CPU from the process that it waits for.
        thread::sleep((LOOK / 4).saturating_sub(begun.elapsed()));
        left = left.saturating_sub(begun.elapsed().min(LOOK));
    }
    None
}

/// The next message; `None` if all senders are dropped.
///
/// # Panics
/// If no message comes in time. The panic has the text that `otherwise` returns.
pub fn next_of<T>(messages: &Receiver<T>, otherwise: impl FnOnce() -> String) -> Option<T> {
    let next = patiently(|wait| match messages.recv_timeout(wait) {
        Ok(message) => Some(Some(message)),
        Err(RecvTimeoutError::Disconnected) => Some(None),
        Err(RecvTimeoutError::Timeout) => None,
    });
    next.unwrap_or_else(|| panic!("{}", otherwise()))
}
