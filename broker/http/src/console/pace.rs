//! Limits how fast the searches of a node read. While a core reads for a search, its producers wait.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use ringlog_broker_base::limits::CONSOLE_SEARCH_BYTES_PER_SECOND;
use tokio::time::{Instant, sleep_until};

/// Up to this much unused time is saved, so the first page of a topic does not wait.
const SAVED: Duration = Duration::from_millis(100);

/// The time at which the bytes that were read so far are within the rate.
pub struct Pace(Mutex<Instant>);

impl Pace {
    pub fn new() -> Pace {
        Pace(Mutex::new(Instant::now()))
    }

    /// Counts bytes that were read, and waits until more may be read.
    pub async fn count(&self, bytes: usize) {
        let now = Instant::now();
        let due = self.due(bytes, now);
        if due > now {
            sleep_until(due).await;
        }
    }

    fn due(&self, bytes: usize, now: Instant) -> Instant {
        let cost = Duration::from_secs_f64(bytes as f64 / CONSOLE_SEARCH_BYTES_PER_SECOND as f64);
        let mut due = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *due = (*due + SAVED).max(now) + cost - SAVED;
        *due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_pause_saves_only_a_moment() {
        let (pace, second) = (Pace::new(), Duration::from_secs(1));
        let now = Instant::now() + 60 * second;
        assert!(pace.due(0, now) < now);
        assert_eq!(pace.due(CONSOLE_SEARCH_BYTES_PER_SECOND, now), now + second - SAVED);
        assert_eq!(pace.due(CONSOLE_SEARCH_BYTES_PER_SECOND, now), now + 2 * second - SAVED);
    }
}
