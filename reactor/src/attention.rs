//! A clock that stops while its core does not run.
//!
//! A core that was stopped, or had no CPU, has not read its sockets and its completions. If it counted that
//! time, its own pause would look like a timeout of other nodes or of its disk.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;

use crate::clock::{Instant, now};
use crate::marks::reached;

/// The number of pauses that are remembered. Earlier pauses count as time in which the core has run.
const MAX_PAUSES: usize = 64;

/// Measures the time in which a core has run. Its owner reads it regularly: a long gap between two readings
/// is a pause.
#[derive(Debug)]
pub struct Attention {
    read_every: Duration,
    began: Instant,
    read_at: Cell<Instant>,
    /// The sum of all pauses.
    paused: Cell<Duration>,
    /// The end and the length of the last pauses, the newest first.
    pauses: RefCell<VecDeque<(Instant, Duration)>>,
}

impl Attention {
    /// Creates a clock. Its owner must read it at least once in `read_every` while its core runs.
    pub fn new(read_every: Duration) -> Attention {
        let (began, paused, pauses) = (now(), Cell::default(), RefCell::default());
        Attention { read_every, began, read_at: Cell::new(began), paused, pauses }
    }

    /// The time since [`Attention::new`], without pauses. It never decreases.
    pub fn elapsed(&self) -> Duration {
        (self.read() - self.began).saturating_sub(self.paused.get())
    }

    /// The time since `at`, without pauses.
    pub fn since(&self, at: Instant) -> Duration {
        let passed = self.read() - at;
        let pauses = self.pauses.borrow();
        let later = pauses.iter().take_while(|(end, _)| *end > at);
        passed.saturating_sub(later.map(|(end, length)| (*end - at).min(*length)).sum())
    }

    fn read(&self) -> Instant {
        let now = now();
        let gap = now - self.read_at.replace(now);
        if gap > 3 * self.read_every {
            reached("own pause not counted");
            let length = gap - self.read_every;
            self.paused.set(self.paused.get() + length);
            let mut pauses = self.pauses.borrow_mut();
            pauses.truncate(MAX_PAUSES - 1);
            pauses.push_front((now, length));
        }
        now
    }
}
