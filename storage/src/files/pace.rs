//! The size of the steps of background work, which can delay producers: reads of old records, and compaction.
//!
//! A commit waits for the step that the disk has begun. So while there are commits, a step takes less time
//! than one of them. A slow or busy disk gets large steps, so that readers can still catch up there.

use std::cell::Cell;
use std::time::Duration;

use ringlog_reactor::{Instant, turn_began};

use crate::limits::{SMALLEST_STEP_BYTES, STEP_FOR_COMMIT_OF};

/// After this time without a commit, the shard assumes that no producer is writing.
const QUIET_AFTER: Duration = Duration::from_millis(100);

/// The size of the steps of background work, which can delay producers.
#[derive(Default)]
pub(crate) struct Pace {
    /// When the last commit ended, and the typical duration of a fast commit.
    commits: Cell<Option<(Instant, Duration)>>,
}

impl Pace {
    /// Records the duration of a commit. A slow commit has little weight, because it may have waited for a
    /// step.
    pub(crate) fn committed(&self, took: Duration) {
        let usual = self.commits.get().map_or(took, |(_, usual)| took.min(usual + usual / 16));
        self.commits.set(Some((turn_began(), usual.max(Duration::from_micros(1)))));
    }

    /// The bytes of the next step: `most`, or a smaller multiple of the block size.
    pub(crate) fn step(&self, most: usize) -> usize {
        match self.commits.get().filter(|(ended, _)| turn_began() - *ended < QUIET_AFTER) {
            Some((_, usual)) => {
                let steps = (usual.as_nanos() / STEP_FOR_COMMIT_OF.as_nanos()).max(1) as usize;
                most.min(steps.saturating_mul(SMALLEST_STEP_BYTES))
            }
            None => most,
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::sleep;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn steps_are_small_only_beside_fast_commits() {
        Simulation::new(1).run(async {
            let (pace, most) = (Pace::default(), 1 << 20);
            assert_eq!(pace.step(most), most);
            pace.committed(STEP_FOR_COMMIT_OF / 2);
            pace.committed(STEP_FOR_COMMIT_OF * 100);
            assert_eq!(pace.step(most), SMALLEST_STEP_BYTES, "one slow commit changes nothing");
            (0..100).for_each(|_| pace.committed(STEP_FOR_COMMIT_OF * 4));
            assert_eq!(pace.step(most), 4 * SMALLEST_STEP_BYTES);
            sleep(2 * QUIET_AFTER).await;
            assert_eq!(pace.step(most), most);
        });
    }
}
