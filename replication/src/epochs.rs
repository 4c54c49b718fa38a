//! The leader epochs of a log, and the offset at which each begins.
//!
//! Two logs are compared by their epochs, and never by their high watermarks. A follower learns the high
//! watermark one message late. If its log were cut there, and its leader then failed, an acknowledged record
//! could be lost (KIP-101). The comparison uses the largest epoch that *both* logs have, and not only the
//! follower's last one: after two quick elections, each log can have epochs that the other lacks (KIP-279).
//!
//! Invariants:
//! - Epochs and offsets increase strictly. An epoch without records has no entry.
//! - There are at most [`MAX_EPOCHS`] entries. Older ones are merged: the first entry then covers the records
//!   of several epochs, and has the number of the newest of them.
//! - Only a committed epoch is merged into the next one: [`Leader::admit`](crate::leader::Leader::admit)
//!   refuses other batches. So a replica whose epochs are all older than the first entry lacks committed
//!   records, and is in no in-sync set.

use rkyv::{Archive, Deserialize, Serialize};

/// The most entries of a history.
pub const MAX_EPOCHS: usize = 64;

/// An epoch and its first offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct EpochStart {
    /// The leader epoch.
    pub epoch: i32,
    /// The offset of its first record.
    pub first_offset: i64,
}

/// The epochs of one log. They can be derived from the batches, because each batch contains its epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Epochs {
    starts: Vec<EpochStart>,
}

impl Epochs {
    /// The entries, oldest first.
    pub fn starts(&self) -> &[EpochStart] {
        &self.starts
    }

    /// The epoch of the last record.
    pub fn last(&self) -> Option<i32> {
        self.starts.last().map(|last| last.epoch)
    }

    /// A batch of `epoch` was appended at `base_offset`.
    ///
    /// # Panics
    /// If the epoch is lower than the last one: such a batch must not get into a log.
    pub fn appended(&mut self, epoch: i32, base_offset: i64) {
        if let Some(last) = self.starts.last() {
            assert!(epoch >= last.epoch, "epoch {epoch} follows {}", last.epoch);
            if epoch == last.epoch {
                return;
            }
            assert!(base_offset > last.first_offset, "an epoch has records");
        }
        self.starts.push(EpochStart { epoch, first_offset: base_offset });
        if self.starts.len() > MAX_EPOCHS {
            self.starts[1].first_offset = self.starts[0].first_offset;
            self.starts.remove(0);
        }
    }

    /// The log was cut, and ends at `to` now.
    pub fn cut(&mut self, to: i64) {
        self.starts.retain(|start| start.first_offset < to);
    }

    /// The log begins at `start` now, and ends at `end`.
    pub fn advance_start(&mut self, start: i64, end: i64) {
        if start >= end {
            self.starts.clear();
            return;
        }
        let gone = self.starts.iter().skip(1).take_while(|next| next.first_offset <= start).count();
        self.starts.drain(..gone);
        if let Some(first) = self.starts.first_mut() {
            first.first_offset = first.first_offset.max(start);
        }
    }
}

/// Whether `starts` is valid for a log from `start` to `end`. It may come from another node.
pub fn is_history(starts: &[EpochStart], start: i64, end: i64) -> bool {
    let rises =
        |pair: &[EpochStart]| pair[0].epoch < pair[1].epoch && pair[0].first_offset < pair[1].first_offset;
    let inside = |at: &EpochStart| at.epoch >= 0 && (start..end).contains(&at.first_offset);
    let begins = starts.first().map_or(start == end, |first| first.first_offset == start);
    starts.len() <= MAX_EPOCHS && begins && starts.iter().all(inside) && starts.windows(2).all(rises)
}

/// The offset up to which two logs are equal: the end of the largest epoch that both have. `None` if there is
/// no such epoch.
///
/// All logs that have records of an epoch have them in the same order, and have the same records before them.
/// So if both logs have records of an epoch, they are equal up to the end of the shorter part.
pub fn common_end(ours: &[EpochStart], our_end: i64, theirs: &[EpochStart], their_end: i64) -> Option<i64> {
    let mut our_end = our_end;
    let mut their_end = their_end;
    let mut ours = ours.iter().rev().peekable();
    let mut theirs = theirs.iter().rev().peekable();
    while let (Some(our), Some(their)) = (ours.peek(), theirs.peek()) {
        if our.epoch == their.epoch {
            return Some(our_end.min(their_end));
        }
        if our.epoch > their.epoch {
            our_end = our.first_offset;
            ours.next();
        } else {
            their_end = their.first_offset;
            theirs.next();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(starts: &[(i32, i64)]) -> Epochs {
        let mut epochs = Epochs::default();
        starts.iter().for_each(|(epoch, base_offset)| epochs.appended(*epoch, *base_offset));
        epochs
    }

    fn common(ours: &[(i32, i64)], our_end: i64, theirs: &[(i32, i64)], their_end: i64) -> Option<i64> {
        common_end(history(ours).starts(), our_end, history(theirs).starts(), their_end)
    }

    #[test]
    fn a_follower_that_is_behind_has_a_prefix() {
        assert_eq!(common(&[(1, 0), (3, 10)], 20, &[(1, 0)], 7), Some(7));
        assert_eq!(common(&[(1, 0), (3, 10)], 20, &[(1, 0), (3, 10)], 15), Some(15));
    }

    #[test]
    fn records_that_only_a_deposed_leader_has_are_after_the_common_end() {
        assert_eq!(common(&[(1, 0), (2, 10)], 20, &[(1, 0)], 13), Some(10));
    }

    /// KIP-279: the leader does not know the follower's last epoch, 2, and the follower does not know the
    /// leader's epoch 3.
    #[test]
    fn epochs_that_only_one_log_has_are_passed_over() {
        assert_eq!(common(&[(1, 0), (3, 12)], 20, &[(1, 0), (2, 15)], 18), Some(12));
        assert_eq!(common(&[(1, 0), (3, 15)], 20, &[(1, 0), (2, 12)], 18), Some(12));
    }

    #[test]
    fn logs_without_a_common_epoch_have_no_common_end() {
        assert_eq!(common(&[(4, 0)], 20, &[(1, 0), (2, 12)], 18), None);
        assert_eq!(common(&[(4, 0)], 20, &[], 0), None);
    }

    #[test]
    fn the_oldest_of_too_many_epochs_are_merged() {
        let count = i64::try_from(MAX_EPOCHS).expect("a small number") + 2;
        let starts: Vec<(i32, i64)> = (0..count).map(|at| (i32::try_from(at).expect("small"), at)).collect();
        let epochs = history(&starts);
        assert_eq!(epochs.starts().len(), MAX_EPOCHS);
        assert_eq!(epochs.starts()[0], EpochStart { epoch: 2, first_offset: 0 });
        assert_eq!(epochs.starts()[1], EpochStart { epoch: 3, first_offset: 3 });
        assert!(is_history(epochs.starts(), 0, count));
    }

    #[test]
    fn a_history_follows_the_ends_of_its_log() {
        let mut epochs = history(&[(1, 0), (2, 10), (5, 20)]);
        epochs.cut(20);
        assert_eq!(epochs, history(&[(1, 0), (2, 10)]));
        epochs.advance_start(12, 20);
        assert_eq!(epochs, history(&[(2, 12)]));
        epochs.advance_start(20, 20);
        assert_eq!(epochs.last(), None);
    }

    #[test]
    fn what_is_no_history_is_refused() {
        let at = |epoch, first_offset| EpochStart { epoch, first_offset };
        assert!(is_history(&[], 5, 5));
        assert!(!is_history(&[], 5, 6), "records without an epoch");
        assert!(!is_history(&[at(1, 6)], 5, 9), "the first records have no epoch");
        assert!(!is_history(&[at(1, 5), at(1, 7)], 5, 9), "an epoch twice");
        assert!(!is_history(&[at(2, 5), at(3, 5)], 5, 9), "an epoch without records");
        assert!(!is_history(&[at(2, 5), at(3, 9)], 5, 9), "an epoch after the end");
    }
}
