//! The leader epochs of a log, and the offset where each begins. Two replicas compare them to find where
//! their logs differ.
//!
//! Invariants:
//! - Epochs and offsets increase from one entry to the next.
//! - The entries are derived from the batches of the log. A checkpoint keeps a copy, so that a start does not
//!   read the complete log.
//! - There are at most [`MAX_EPOCHS`] entries; the oldest are dropped. So the first entry can be after the
//!   start of the log. The batches before it have an earlier epoch that is not known.

use crate::limits::MAX_EPOCHS;

/// A leader epoch and the offset of its first batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochStart {
    /// The epoch, as in the batches.
    pub leader_epoch: i32,
    /// The base offset of its first batch.
    pub first_offset: i64,
}

/// The leader epochs of a log, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Epochs(Vec<EpochStart>);

impl Epochs {
    /// Checks entries that were read from a file. `None` if they are not valid.
    pub fn read(starts: Vec<EpochStart>) -> Option<Epochs> {
        let rises = |pair: &[EpochStart]| {
            pair[0].leader_epoch < pair[1].leader_epoch && pair[0].first_offset < pair[1].first_offset
        };
        let begins = starts.first().is_none_or(|first| first.leader_epoch >= 0 && first.first_offset >= 0);
        let sane = begins && starts.len() <= MAX_EPOCHS && starts.windows(2).all(rises);
        sane.then_some(Epochs(starts))
    }

    /// All entries.
    pub fn starts(&self) -> &[EpochStart] {
        &self.0
    }

    /// The epoch of the last batch, if it is known.
    pub fn last(&self) -> Option<i32> {
        self.0.last().map(|last| last.leader_epoch)
    }

    /// Adds the next batch of the log. Logs of an older version can have a batch with a lower epoch than the
    /// last one; it gets no entry.
    pub(crate) fn add_batch(&mut self, leader_epoch: i32, base_offset: i64) {
        if self.last().is_some_and(|last| last >= leader_epoch) {
            return;
        }
        let last = self.0.last().map(|last| last.first_offset);
        assert!(last.is_none_or(|last| last < base_offset), "batches are added in the order of the log");
        if self.0.len() == MAX_EPOCHS {
            self.0.remove(0);
        }
        self.0.push(EpochStart { leader_epoch, first_offset: base_offset });
    }

    /// Removes the entries at `end` and after it, because the log was cut there.
    pub(crate) fn cut(&mut self, end: i64) {
        let kept = self.0.partition_point(|start| start.first_offset < end);
        self.0.truncate(kept);
    }

    /// The entries before `end`.
    pub(crate) fn up_to(&self, end: i64) -> Epochs {
        let mut epochs = self.clone();
        epochs.cut(end);
        epochs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(of: &[(i32, i64)]) -> Epochs {
        let mut epochs = Epochs::default();
        of.iter().for_each(|(epoch, offset)| epochs.add_batch(*epoch, *offset));
        epochs
    }

    #[test]
    fn an_epoch_begins_at_its_first_batch() {
        let epochs = history(&[(3, 0), (3, 10), (5, 20), (5, 30), (4, 40)]);
        assert_eq!(epochs, history(&[(3, 0), (5, 20)]));
        assert_eq!(epochs.last(), Some(5));
    }

    #[test]
    fn a_cut_log_may_continue_in_another_epoch_at_the_same_offset() {
        let mut epochs = history(&[(1, 0), (2, 10), (3, 20)]);
        epochs.cut(20);
        assert_eq!(epochs, history(&[(1, 0), (2, 10)]));
        epochs.add_batch(7, 20);
        assert_eq!(epochs, history(&[(1, 0), (2, 10), (7, 20)]));
    }

    #[test]
    fn the_oldest_epochs_are_forgotten() {
        let all: Vec<_> = (0..=MAX_EPOCHS as i32).map(|epoch| (epoch, 10 * i64::from(epoch))).collect();
        let epochs = history(&all);
        assert_eq!(epochs.starts().len(), MAX_EPOCHS);
        assert_eq!(epochs.starts()[0], EpochStart { leader_epoch: 1, first_offset: 10 });
    }

    #[test]
    fn an_impossible_list_of_epochs_is_refused() {
        let start = |leader_epoch, first_offset| EpochStart { leader_epoch, first_offset };
        assert!(Epochs::read(vec![start(1, 0), start(2, 10)]).is_some());
        for bad in [
            vec![start(1, 0), start(1, 10)],
            vec![start(1, 10), start(2, 10)],
            vec![start(-1, 0)],
            vec![start(0, -1)],
            (0..=MAX_EPOCHS as i32).map(|epoch| start(epoch, epoch.into())).collect(),
        ] {
            assert_eq!(Epochs::read(bad.clone()), None, "{bad:?}");
        }
    }
}
