//! Divides a long loop on a core (a walk) into time slices, so that the core's clients do not notice it.
//!
//! A task that only yields can be polled hundreds of times before the core polls the kernel for I/O events.
//! So the walk sleeps between its slices.

use std::time::Duration;

use ringlog_reactor::{Instant, now, sleep};

/// The length of a slice on a quiet core, and of the pause after it.
const SLICE: Duration = Duration::from_micros(15);
const PAUSE: Duration = Duration::from_micros(60);
/// The clock is read after this many steps.
const STEPS: u32 = 16;
/// The longest slice.
const LONGEST: Duration = Duration::from_micros(500);

/// The time that the present slice of a walk has used.
pub struct Pace {
    steps: u32,
    slice_ends: Instant,
}

impl Pace {
    /// Begins a walk.
    pub fn new() -> Pace {
        Pace { steps: 0, slice_ends: now() + SLICE }
    }

    /// Call this after each step.
    pub async fn step(&mut self) {
        self.steps += 1;
        if !self.steps.is_multiple_of(STEPS) || now() < self.slice_ends {
            return;
        }
        let paused = now();
        sleep(PAUSE).await;
        // On a busy core, pauses are long. A slice lasts an eighth of the pause, so that the walk finishes.
        self.slice_ends = now() + (paused.elapsed() / 8).clamp(SLICE, LONGEST);
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::{CoreConfig, activity, run};

    use super::*;

    #[test]
    fn the_core_asks_the_kernel_for_news_during_a_long_walk() {
        let walk = async {
            let mut pace = Pace::new();
            for _ in 0..10 * STEPS {
                // After this, each slice is over when the clock is read.
                std::thread::sleep(LONGEST / STEPS);
                pace.step().await;
            }
            activity().waits
        };
        assert!(run(CoreConfig::default(), walk).unwrap() > 0);
    }
}
