//! The log, and what has really happened to each record. The asserts are the guarantees of a queue; their
//! numbers continue those in `sim/src/invariant.rs`.

use std::ops::Range;

use ringlog_queue::*;

/// A record that a worker has got.
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    pub worker: Worker,
    pub offset: i64,
    pub deliveries: u32,
}

/// A position in the state log. A change of leader can undo an update at an uncommitted position.
type Place = usize;

#[derive(Debug, Default)]
struct Entry {
    key: Option<u64>,
    is_marker: bool,
    is_compacted: bool,
    /// Its delivery, and when the lock ends.
    out: Option<(Delivery, u64)>,
    /// The number of deliveries, without those that were settled as unread.
    tries: u32,
    /// How often the leader changed while the record was out, or while its return was not committed.
    forgiven: u32,
    returned: Option<Place>,
    delayed: Option<(Place, i64)>,
    was_rejected: bool,
    finished: Option<Place>,
    /// A worker has the reply to its acknowledgement.
    is_confirmed: bool,
    /// The last leader that has stored its dead letter.
    letter_by: Option<u32>,
}

pub struct Truth {
    order: Order,
    /// The limits of the queue, with the largest window so far.
    limits: Limits,
    entries: Vec<Entry>,
    /// The offsets that are out.
    out: Vec<i64>,
    pub log_start: i64,
    /// The number of committed updates.
    pub committed: Place,
    leader: u32,
    /// What earlier leaders have counted as lost.
    lost: u64,
}

impl Truth {
    pub fn new(order: Order, limits: Limits) -> Truth {
        Truth {
            order,
            limits,
            entries: Vec::new(),
            out: Vec::new(),
            log_start: 0,
            committed: 0,
            leader: 0,
            lost: 0,
        }
    }

    pub fn log_end(&self) -> i64 {
        self.entries.len() as i64
    }

    pub fn append(&mut self, is_marker: bool, key: Option<u64>) {
        self.entries.push(Entry { key, is_marker, ..Entry::default() });
    }

    pub fn compact(&mut self, offset: i64) {
        self.entries.get_mut(offset as usize).into_iter().for_each(|entry| entry.is_compacted = true);
    }

    pub fn read(&self, offsets: Range<i64>) -> impl Iterator<Item = Found> {
        let entries = offsets.map(|offset| (offset, &self.entries[offset as usize]));
        let records = entries.filter(|(_, entry)| !entry.is_marker && !entry.is_compacted);
        records.map(|(offset, entry)| Found { offset, key: entry.key })
    }

    pub fn allow_window(&mut self, window: usize) {
        self.limits.window = self.limits.window.max(window);
    }

    pub fn deliver(&mut self, job: Delivery, lock_ms: u64, now: Now) {
        let entry = &self.entries[job.offset as usize];
        assert!(self.committed > 0, "21 nothing lost: the start is not durable");
        assert!(job.offset >= self.log_start && !entry.is_marker, "16 one state: {job:?} is no record");
        assert!(!entry.is_confirmed && entry.finished.is_none(), "17 done stays done: {job:?} of {entry:?}");
        assert!(entry.out.is_none(), "18 one holder: {job:?} of {entry:?}");
        let is_within = |limit| entry.tries < limit + entry.forgiven;
        assert!(self.limits.deliveries.is_none_or(is_within), "19 tries: {job:?} of {entry:?}");
        assert!(entry.letter_by.is_none(), "22 dead letters: {job:?} of {entry:?}");
        assert!(
            entry.delayed.is_none_or(|(_, due_ms)| due_ms <= now.unix_ms),
            "23 in time: {job:?} of {entry:?}"
        );
        if self.order == Order::Key && entry.key.is_some() {
            for Found { offset, .. } in
                self.read(self.log_start..job.offset).filter(|one| one.key == entry.key)
            {
                let is_durable =
                    self.entries[offset as usize].finished.is_some_and(|place| place < self.committed);
                assert!(is_durable, "20 key order: {job:?} leaves before offset {offset}");
            }
        }
        let entry = &mut self.entries[job.offset as usize];
        (entry.out, entry.tries) = (Some((job, now.monotonic_ms + lock_ms)), entry.tries + 1);
        self.out.push(job.offset);
    }

    pub fn holds(&self, worker: Worker, offset: i64, deliveries: Option<u32>) -> bool {
        let out = self.entries.get(offset as usize).and_then(|entry| entry.out);
        out.is_some_and(|(job, _)| {
            job.worker == worker && deliveries.is_none_or(|count| count == job.deliveries)
        })
    }

    /// The outcome is in the update at `place`.
    pub fn settle(&mut self, offset: i64, outcome: Outcome, place: Place, now: Now) {
        let entry = &mut self.entries[offset as usize];
        match outcome {
            Outcome::Extend(ms) => return entry.out = entry.out.map(|(job, _)| (job, now.monotonic_ms + ms)),
            Outcome::Unread => entry.tries -= 1,
            Outcome::Acknowledge => entry.finished = Some(place),
            Outcome::Reject => entry.was_rejected = true,
            Outcome::RetryAfter(ms) => entry.delayed = Some((place, now.unix_ms + ms as i64)),
            Outcome::Release => {}
        }
        if outcome != Outcome::Unread {
            entry.returned = Some(place);
        }
        entry.out = None;
        self.out.retain(|out| *out != offset);
    }

    pub fn settle_all_of(&mut self, worker: Worker, outcome: Outcome, place: Place, now: Now) {
        for offset in self.out.clone() {
            if self.holds(worker, offset, None) {
                self.settle(offset, outcome, place, now);
            }
        }
    }

    pub fn expire(&mut self, place: Place, now: Now) {
        for offset in self.out.clone() {
            if self.entries[offset as usize].out.is_some_and(|(_, until_ms)| until_ms <= now.monotonic_ms) {
                self.settle(offset, Outcome::Release, place, now);
            }
        }
    }

    pub fn confirm(&mut self, offset: i64) {
        self.entries[offset as usize].is_confirmed = true;
    }

    pub fn store_letter(&mut self, letter: Letter) {
        let entry = &mut self.entries[letter.offset as usize];
        let is_dead = match letter.cause {
            Cause::Rejected => entry.was_rejected,
            Cause::DeliveryLimit => self.limits.deliveries.is_some_and(|limit| entry.tries >= limit),
        };
        assert!(is_dead, "19 tries: {letter:?} of {entry:?}");
        let is_first = entry.letter_by.replace(self.leader) != Some(self.leader);
        assert!(is_first && entry.finished.is_none(), "22 dead letters: {letter:?} of {entry:?}");
    }

    pub fn archive(&mut self, offset: i64, place: Place) {
        self.entries[offset as usize].finished = Some(place);
    }

    /// The next leader has the updates before `kept`, and the records before `log_end`.
    pub fn change_leader(&mut self, kept: Place, log_end: i64, totals: Totals) {
        self.entries.truncate(log_end as usize);
        for entry in &mut self.entries {
            let is_forgotten = entry.returned.take_if(|place| *place >= kept).is_some();
            entry.forgiven += u32::from(entry.out.take().is_some() || is_forgotten);
            entry.finished.take_if(|place| *place >= kept);
            entry.delayed.take_if(|(place, _)| *place >= kept);
        }
        self.out.clear();
        (self.leader, self.lost) = (self.leader + 1, self.lost + totals.lost);
    }

    pub fn check_counts(&self, counts: Counts) {
        assert_eq!(counts.out, self.out.len(), "16 one state: {counts:?}");
        let most = self.limits.window + self.limits.delayed;
        assert!(counts.open <= most, "25 bounds: {counts:?}");
        // A new leader also counts the records that were due already.
        assert!(self.leader > 0 || counts.delayed <= self.limits.delayed, "25 bounds: {counts:?}");
    }

    pub fn check_end(&self, totals: Totals) {
        let is_missed = |found: &Found| {
            let entry = &self.entries[found.offset as usize];
            entry.finished.is_none() && entry.letter_by.is_none()
        };
        let missed = self.read(self.log_start..self.log_end()).find(is_missed);
        assert!(missed.is_none(), "21 nothing lost: {missed:?}");
        let (removed, counted) =
            (self.read(0..self.log_start).filter(is_missed).count(), self.lost + totals.lost);
        assert!(counted >= removed as u64, "21 nothing lost: {removed} were removed, and {counted} counted");
        assert!(self.log_start > 0 || counted == 0, "{counted} are lost without retention");
    }
}
