//! Keeps a node that was sick from coming back too early. Each return costs the clients a pause if the fault
//! comes back too, so the waits double with each relapse.

use std::time::Duration;

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::{LEADS_AGAIN_AFTER, MAX_RELAPSES, RELAPSE_WITHIN, TAKES_PART_AFTER};
use ringlog_reactor::{Instant, now};
use ringlog_replication::notice::Symptom;

/// When and how often this node was sick recently.
#[derive(Default)]
pub struct Probation {
    /// When the node was last down, or has handed its partitions over.
    sick_at: Option<Instant>,
    /// How often in a row the node has become sick again soon after the previous time.
    relapses: u32,
    /// The node is down, or has not been well for long enough to take part again.
    stays_out: bool,
}

impl Probation {
    /// Notes whether the node is down. `is_spare`: the cluster works without it.
    pub fn check(&mut self, is_down: bool, is_spare: bool) -> Option<Symptom> {
        if is_down {
            if !std::mem::replace(&mut self.stays_out, true) {
                self.fall_sick();
            }
            self.sick_at = Some(now());
            return None;
        }
        self.stays_out &= is_spare && self.left_of(TAKES_PART_AFTER).is_some();
        let (cause, wait, what) = match self.stays_out {
            true => (Cause::OnProbation, TAKES_PART_AFTER, "takes part"),
            false => (Cause::Recovering, LEADS_AGAIN_AFTER, "may lead"),
        };
        let seconds = self.left_of(wait)?.as_secs() + 1;
        Some(
            cause.symptom(format!(
                "it was sick a moment ago; if it stays well, it {what} again in {seconds} s"
            )),
        )
    }

    /// Whether the node may hand its partitions over now, which counts as being sick. If the next leader
    /// cannot do better, the partitions must not go back and forth all the time.
    pub fn may_hand_over(&mut self) -> bool {
        let may = self.left_of(LEADS_AGAIN_AFTER).is_none();
        if may {
            self.fall_sick();
        }
        may
    }

    fn fall_sick(&mut self) {
        let is_relapse = self.sick_at.replace(now()).is_some_and(|at| now() - at < RELAPSE_WITHIN);
        self.relapses = if is_relapse { MAX_RELAPSES.min(self.relapses + 1) } else { 0 };
    }

    /// The rest of a wait. The wait is `first` without a relapse, and doubles with each relapse.
    fn left_of(&self, first: Duration) -> Option<Duration> {
        (first * (1 << self.relapses)).checked_sub(now() - self.sick_at?)
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::sleep;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn the_waits_double_with_each_relapse_unless_the_node_is_needed() {
        Simulation::new(1).run(async {
            let mut probation = Probation::default();
            assert_eq!(probation.check(false, true), None);
            for factor in [1, 2, 4] {
                assert_eq!(probation.check(true, true), None);
                sleep(TAKES_PART_AFTER * factor * 9 / 10).await;
                assert_eq!(probation.check(false, true).unwrap().cause, "on_probation");
                sleep(TAKES_PART_AFTER * factor / 5).await;
                assert_eq!(probation.check(false, true).unwrap().cause, "recovering");
                assert!(!probation.may_hand_over());
                sleep(LEADS_AGAIN_AFTER * factor).await;
                assert_eq!(probation.check(false, true), None);
            }
            probation.check(true, true);
            assert_eq!(probation.check(false, false).unwrap().cause, "recovering");
            assert_eq!(probation.check(false, true).unwrap().cause, "recovering");
        });
    }
}
