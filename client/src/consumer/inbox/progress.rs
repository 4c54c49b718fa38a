//! Which of a partition's records the application has processed, and which offset is committed.
//!
//! Invariant: [`Progress::processed`] is never after a record that was returned and is not processed, in
//! whatever order records are marked. Tested by `an_offset_is_processed_when_all_before_it_are`.

use std::collections::BTreeSet;

use crate::platform::marks::mutant;

/// The records of one partition that a member of a group has returned.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// With manual marks: the offsets of the returned records that are not marked yet.
    unmarked: BTreeSet<i64>,
    /// Without manual marks: the first and the last offset of the records that were returned last. They count
    /// as processed when the application asks for more.
    in_hand: Option<(i64, i64)>,
    /// The offset that this member has stored last.
    committed: Option<i64>,
    /// The offset after the last returned record, until that is committed.
    uncommitted_to: Option<i64>,
}

impl Progress {
    /// Notes that the application gets the records with these offsets, which are in ascending order.
    pub fn returned(&mut self, offsets: impl Iterator<Item = i64>, needs_marks: bool) {
        for offset in offsets {
            if needs_marks {
                self.unmarked.insert(offset);
            } else {
                self.in_hand = Some((self.in_hand.map_or(offset, |(first, _)| first), offset));
            }
            self.uncommitted_to = Some(offset + 1);
        }
    }

    /// Counts the records that were returned last as processed. Returns the offset of the first one.
    pub fn empty_hand(&mut self) -> Option<i64> {
        self.in_hand.take().map(|(first, _)| first)
    }

    /// One record is processed.
    pub fn mark(&mut self, offset: i64) {
        if !self.unmarked.remove(&offset) && self.in_hand.is_some_and(|(first, _)| first == offset) {
            self.mark_before(offset + 1);
        }
    }

    /// All records before `next` are processed.
    pub fn mark_before(&mut self, next: i64) {
        self.unmarked = self.unmarked.split_off(&next);
        self.in_hand =
            self.in_hand.map(|(first, last)| (first.max(next), last)).filter(|(first, last)| first <= last);
    }

    /// The application continues at `offset`, or at a position whose offset is not known. It gets the records
    /// from there on again, and does not want those that it skips.
    pub fn moved(&mut self, offset: Option<i64>) {
        let offset = offset.unwrap_or(i64::MIN);
        self.unmarked.split_off(&offset);
        self.in_hand = self
            .in_hand
            .map(|(first, last)| (first, last.min(offset.saturating_sub(1))))
            .filter(|(first, last)| first <= last);
        self.uncommitted_to = self.uncommitted_to.map(|end| end.min(offset));
    }

    /// The first returned record that is not processed.
    pub fn first_open(&self) -> Option<i64> {
        self.unmarked.first().copied().or(self.in_hand.map(|(first, _)| first))
    }

    /// The offset to commit, if the next record has the offset `position`.
    pub fn processed(&self, position: i64) -> i64 {
        match self.first_open() {
            Some(open) if !mutant("unprocessed-committed") => open,
            _ => position,
        }
    }

    /// Whether this member has already committed this offset.
    pub fn is_committed(&self, offset: i64) -> bool {
        self.committed == Some(offset)
    }

    /// The group has stored this offset.
    pub fn commit(&mut self, offset: i64) {
        self.committed = Some(offset);
        self.uncommitted_to = self.uncommitted_to.filter(|end| *end > offset);
    }

    /// Whether another member would return the same records again.
    pub fn is_at_risk(&self) -> bool {
        self.uncommitted_to.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_processed_when_all_before_it_are() {
        let mut progress = Progress::default();
        progress.returned([3, 4, 7, 9].into_iter(), true);
        for (marked, processed) in [(7, 3), (3, 4), (3, 4), (5, 4), (4, 9), (9, 10)] {
            progress.mark(marked);
            assert_eq!(progress.processed(10), processed, "after {marked}");
        }
    }

    #[test]
    fn what_is_in_hand_counts_when_it_is_marked_or_more_is_asked_for() {
        let mut progress = Progress::default();
        progress.returned(3..6, false);
        for (marked, processed) in [(4, 3), (3, 4), (4, 5)] {
            progress.mark(marked);
            assert_eq!(progress.processed(6), processed, "after {marked}");
        }
        assert_eq!((progress.empty_hand(), progress.processed(6)), (Some(5), 6));
    }

    #[test]
    fn a_seek_keeps_the_open_records_before_it() {
        let mut progress = Progress::default();
        progress.returned(3..8, true);
        progress.moved(Some(5));
        assert_eq!(progress.processed(5), 3);
        progress.mark_before(5);
        assert_eq!((progress.processed(5), progress.first_open()), (5, None));
    }
}
