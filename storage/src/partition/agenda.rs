//! Lists the partitions that retention has to check, and when. Other partitions cost retention nothing.
//!
//! Invariants:
//! - A partition with records and a time limit is in the agenda, unless it is quarantined or follows a
//!   leader. Its time is not later than the time at which the next records may be removed.
//! - A partition with a size limit is in the agenda after one of its segments was sealed.
//! - Until a partition is taken, its time can only become earlier.
//!
//! Tested by `records_expire_in_time_in_a_topic_with_few_records`, `the_journal_counts_for_retention_bytes`
//! and `a_partition_is_taken_once_at_its_earliest_scheduled_time`.
//!
//! A partition usually has one entry. It gets a second one if it is scheduled between [`Agenda::take`] and
//! the reset of its slot, or if it is deleted and created again. That only costs another check.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use ringlog_reactor::{Notified, Notify, wall_clock_ms};

use crate::retention::age_clock::AgeClock;
use crate::types::PartitionId;

/// The time of a partition that is not in the agenda.
pub(crate) const NEVER: i64 = i64::MAX;

/// The partitions that retention has to check, and when. The times are on the [age clock](AgeClock), because
/// the age of records decides what is due.
#[derive(Default)]
pub(crate) struct Agenda {
    due: RefCell<BTreeSet<(i64, PartitionId)>>,
    /// The age clock and the wall clock at the last round.
    age_ms: Cell<i64>,
    wall_ms: Cell<i64>,
    clock: AgeClock,
    /// The number of clock changes that [`Agenda::is_outdated`] has reported.
    changes: Cell<u64>,
    wake: Notify,
}

impl Agenda {
    /// The time of the last round on the wall clock, for use as a cheap timestamp. It needs no system call,
    /// and is as exact as the interval of the rounds.
    pub(crate) fn wall_ms(&self) -> i64 {
        self.wall_ms.get()
    }

    /// The time of the last round on the age clock, to compare it with converted times.
    pub(crate) fn age_ms(&self) -> i64 {
        self.age_ms.get()
    }

    /// Reads the clocks. Returns the time of the age clock.
    pub(crate) fn read_clock(&self) -> i64 {
        self.wall_ms.set(wall_clock_ms());
        self.age_ms.set(self.clock.now_ms());
        self.age_ms.get()
    }

    /// Whether the wall clock has jumped since the last call. Then the scheduled times are wrong.
    pub(crate) fn is_outdated(&self) -> bool {
        let changes = self.clock.changes();
        self.changes.replace(changes) != changes
    }

    pub(crate) fn clock(&self) -> &AgeClock {
        &self.clock
    }

    /// Schedules a partition for `at_ms`, unless it is scheduled for an earlier time. `slot` holds that time.
    pub(crate) fn schedule(&self, id: PartitionId, slot: &Cell<i64>, at_ms: i64) {
        let before = slot.get();
        if at_ms >= before {
            return;
        }
        let mut due = self.due.borrow_mut();
        due.remove(&(before, id));
        due.insert((at_ms, id));
        slot.set(at_ms);
    }

    /// Schedules a partition for the next round, and starts the round soon.
    pub(crate) fn schedule_soon(&self, id: PartitionId, slot: &Cell<i64>) {
        self.schedule(id, slot, i64::MIN);
        self.wake.notify_all();
    }

    /// Takes up to `most` partitions that are due. The caller sets their slots to [`NEVER`].
    pub(crate) fn take(&self, now_ms: i64, most: usize) -> Vec<PartitionId> {
        let mut due = self.due.borrow_mut();
        let mut taken = Vec::new();
        while taken.len() < most && due.first().is_some_and(|(at, _)| *at <= now_ms) {
            taken.extend(due.pop_first().map(|(_, id)| id));
        }
        taken
    }

    /// Resolves when a partition is scheduled for the next round after this call, or when a round is
    /// requested for another reason.
    pub(crate) fn woken(&self) -> Notified {
        self.wake.notified()
    }

    /// The notification that starts a round of retention soon.
    pub(crate) fn wake(&self) -> &Notify {
        &self.wake
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_taken_once_at_its_earliest_scheduled_time() {
        let agenda = Agenda::default();
        let id = |partition| PartitionId { topic: 1, partition };
        let slots: Vec<Cell<i64>> = (0..3).map(|_| Cell::new(NEVER)).collect();
        for (partition, at) in [(0, 30), (1, 20), (0, 10), (0, 40), (2, 50)] {
            agenda.schedule(id(partition), &slots[partition as usize], at);
        }
        assert_eq!(agenda.take(20, 10), [id(0), id(1)]);
        assert_eq!(agenda.take(49, 10), []);
        assert_eq!(agenda.take(50, 10), [id(2)]);
    }
}
