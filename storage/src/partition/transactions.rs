//! The transactions of a partition: those that are open, and those that were aborted.
//!
//! Invariants:
//! - A transaction is open from its first batch until its marker may be read. A reader of committed records
//!   reads up to the first open transaction.
//! - Every aborted transaction is known while its marker is in the log, so that this reader can skip its
//!   records.
//! - After a cut, everything is as if the removed batches had never been there.

use std::collections::{BTreeMap, VecDeque};

use ringlog_protocol::batch::{BatchHeader, Marker};
use ringlog_reactor::marks::mutant;

/// An aborted transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The transaction's producer.
    pub producer: i64,
    /// The offset of its first record.
    pub first_offset: i64,
    /// The offset of its marker.
    pub marker: i64,
    /// All transactions that ended later begin at this offset or after it.
    pub later_from: i64,
}

impl AbortedTransaction {
    /// Whether a batch belongs to this transaction.
    pub fn has(&self, header: &BatchHeader) -> bool {
        header.is_transactional()
            && self.producer == header.producer_id
            && self.first_offset <= header.base_offset
            && (header.base_offset < self.marker || mutant("aborted-hides-next"))
    }
}

/// An ended transaction whose marker a cut may still remove, or whose marker is not in a checkpoint yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndedTransaction {
    /// The transaction's producer.
    pub producer: i64,
    /// The offset of its first record.
    pub first_offset: i64,
    /// The offset of its marker.
    pub marker: i64,
}

/// The transactions of a partition: those that are open, and those that were aborted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The first offset of each open transaction, by its producer.
    open: BTreeMap<i64, i64>,
    /// The ended transactions, oldest marker first.
    ended: VecDeque<EndedTransaction>,
    /// The aborted transactions, oldest marker first.
    aborted: VecDeque<AbortedTransaction>,
}

impl Transactions {
    /// Restores the transactions from a checkpoint. `None` if they are inconsistent.
    pub fn restore(
        open: Vec<(i64, i64)>,
        ended: Vec<EndedTransaction>,
        aborted: Vec<AbortedTransaction>,
    ) -> Option<Transactions> {
        let is_possible =
            |producer: i64, first: i64, marker: i64| producer >= 0 && (0..marker).contains(&first);
        let is_sorted = open.is_sorted_by(|(one, _), (next, _)| one < next)
            && ended.is_sorted_by(|one, next| one.marker < next.marker)
            && aborted.is_sorted_by(|one, next| one.marker < next.marker);
        let is_sane = open.iter().all(|(producer, first)| is_possible(*producer, *first, i64::MAX))
            && ended.iter().all(|one| is_possible(one.producer, one.first_offset, one.marker))
            && aborted.iter().all(|one| is_possible(one.producer, one.first_offset, one.marker));
        let all = || Transactions {
            open: open.into_iter().collect(),
            ended: ended.into(),
            aborted: aborted.into(),
        };
        (is_sorted && is_sane).then(all)
    }

    /// The producers with an open transaction, and its first offset.
    pub fn open(&self) -> impl ExactSizeIterator<Item = (i64, i64)> + '_ {
        self.open.iter().map(|(producer, first)| (*producer, *first))
    }

    /// The ended transactions whose marker a cut may still remove, in the order of their markers.
    pub fn ended(&self) -> impl ExactSizeIterator<Item = &EndedTransaction> {
        self.ended.iter()
    }

    /// All aborted transactions, in the order of their markers.
    pub fn aborted(&self) -> impl ExactSizeIterator<Item = &AbortedTransaction> {
        self.aborted.iter()
    }

    /// Whether there is no open, ended or aborted transaction.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.ended.is_empty() && self.aborted.is_empty()
    }

    /// Whether all records and markers of the transactions are before `offset`.
    pub fn is_before(&self, offset: i64) -> bool {
        self.open.values().all(|first| *first < offset)
            && self.ended.back().is_none_or(|ended| ended.marker < offset)
            && self.aborted.back().is_none_or(|aborted| aborted.marker < offset)
    }

    /// The first offset of the open transaction of a producer.
    pub fn first_offset_of(&self, producer: i64) -> Option<i64> {
        self.open.get(&producer).copied()
    }

    /// Asserts that no cut has left a transaction or a marker at the offset of an appended batch or after it.
    /// [`note`](Self::note) cannot do so, because recovery also calls it for corrupt segments.
    pub(crate) fn check_append(&self, header: &BatchHeader) {
        let is_in_log = |offset: i64| offset < header.base_offset;
        assert!(self.ended.back().is_none_or(|last| is_in_log(last.marker)), "a known marker is in the log");
        assert!(self.aborted.back().is_none_or(|last| is_in_log(last.marker)), "a known abort is in the log");
        debug_assert!(self.open.values().copied().all(is_in_log), "an open transaction begins in the log");
    }

    /// Records a batch of a transaction. If the batch has a `marker`, the transaction ends.
    pub fn note(&mut self, header: &BatchHeader, marker: Option<Marker>) {
        let Some(Marker { producer_id: producer, first_offset, is_commit, .. }) = marker else {
            if !header.is_control() {
                self.open.entry(header.producer_id).or_insert(header.base_offset);
            }
            return;
        };
        let Some(first_offset) = self.open.remove(&producer).or(first_offset) else { return };
        let marker = header.base_offset;
        self.ended.push_back(EndedTransaction { producer, first_offset, marker });
        if !is_commit {
            let later_from = self.open.values().copied().min().unwrap_or(marker + 1);
            self.aborted.push_back(AbortedTransaction { producer, first_offset, marker, later_from });
        }
    }

    /// The first offset of all transactions that are open for a reader up to `high_watermark`.
    pub fn first_undecided(&self, high_watermark: i64) -> Option<i64> {
        let unread = self.ended.iter().rev().take_while(|ended| ended.marker >= high_watermark);
        self.open.values().copied().chain(unread.map(|ended| ended.first_offset)).min()
    }

    /// The aborted transactions with records from `from` on and before `until`.
    pub fn aborted_in(&self, from: i64, until: i64) -> Vec<AbortedTransaction> {
        let is_over = |aborted: &AbortedTransaction| aborted.marker < from;
        let first = self.aborted.partition_point(is_over);
        let mut found = Vec::new();
        for aborted in self.aborted.range(first..) {
            if aborted.first_offset < until {
                found.push(*aborted);
            }
            if aborted.later_from >= until {
                break;
            }
        }
        found
    }

    /// Forgets the batches from `offset` on, because they are not in the log any more.
    pub fn cut(&mut self, offset: i64) {
        while let Some(ended) = self.ended.pop_back_if(|ended| ended.marker >= offset) {
            self.open.insert(ended.producer, ended.first_offset);
        }
        while self.aborted.pop_back_if(|aborted| aborted.marker >= offset).is_some() {}
        self.open.retain(|_, first| *first < offset);
    }

    /// Forgets the ended transactions with a marker before `kept`, which no cut can remove, and the aborted
    /// ones with a marker before `start`, the start of the log.
    pub fn forget(&mut self, kept: i64, start: i64) {
        while self.ended.pop_front_if(|ended| ended.marker < kept).is_some() {}
        while self.aborted.pop_front_if(|aborted| aborted.marker < start).is_some() {}
    }

    /// The transactions as they were when the log ended at `offset`. Ended transactions with a marker before
    /// `high_watermark` are left out, because no cut removes these markers.
    pub fn as_of(&self, offset: i64, high_watermark: i64) -> Transactions {
        let mut before = self.clone();
        before.cut(offset);
        before.ended.retain(|ended| ended.marker >= high_watermark);
        before
    }
}

#[cfg(test)]
mod tests {
    use ringlog_protocol::batch::{BatchBuilder, ProducerStamp, patch};

    use super::*;

    /// Appends a batch of a transaction.
    fn produce(transactions: &mut Transactions, producer: i64, offset: i64) {
        let mut builder = BatchBuilder::new(1 << 10);
        builder.set_producer(Some(ProducerStamp { id: producer, epoch: 0, sequence: 0 }));
        builder.set_transactional();
        builder.push(0, None, None, []).expect("it fits");
        note(transactions, &builder.finish_plain(), offset);
    }

    fn end(transactions: &mut Transactions, producer: i64, offset: i64, is_commit: bool) {
        let first_offset = transactions.first_offset_of(producer);
        let marker = Marker {
            producer_id: producer,
            producer_epoch: 0,
            coordinator_epoch: 0,
            is_commit,
            first_offset,
        };
        note(transactions, &marker.encode(0), offset);
    }

    fn note(transactions: &mut Transactions, batch: &[u8], offset: i64) {
        let mut batch = batch.to_vec();
        patch(&mut batch, offset, 0);
        let header = BatchHeader::parse(&batch).expect("a batch");
        transactions.note(&header, Marker::read(&header, &batch));
    }

    /// Offsets 0 to 7: producers 1 and 2 begin, 1 aborts, 3 begins, 2 commits, 3 aborts, 1 begins again.
    fn example() -> Transactions {
        let mut all = Transactions::default();
        produce(&mut all, 1, 0);
        produce(&mut all, 2, 1);
        produce(&mut all, 1, 2);
        end(&mut all, 1, 3, false);
        produce(&mut all, 3, 4);
        end(&mut all, 2, 5, true);
        end(&mut all, 3, 6, false);
        produce(&mut all, 1, 7);
        all
    }

    #[test]
    fn a_transaction_is_open_until_its_marker_may_be_read() {
        let all = example();
        assert_eq!(all.first_undecided(8), Some(7));
        assert_eq!(all.first_undecided(6), Some(4), "the marker at 6 may not be read");
        assert_eq!(all.first_undecided(5), Some(1));
        assert_eq!(all.first_undecided(3), Some(0));
    }

    #[test]
    fn a_reader_gets_the_aborted_transactions_of_its_records() {
        let all = example();
        let producers = |from, until| -> Vec<i64> {
            all.aborted_in(from, until).iter().map(|aborted| aborted.producer).collect()
        };
        assert_eq!(producers(0, 8), [1, 3]);
        assert_eq!(producers(0, 4), [1]);
        assert_eq!(producers(3, 4), [1], "the marker itself is one of the records");
        assert_eq!(producers(4, 5), [3], "its marker comes later");
        assert_eq!(producers(7, 8), Vec::<i64>::new());
    }

    #[test]
    fn a_cut_opens_the_transactions_whose_markers_it_removes() {
        for offset in 0..=8 {
            let mut cut = example();
            cut.cut(offset);
            let mut again = Transactions::default();
            let steps: [&dyn Fn(&mut Transactions); 8] = [
                &|all| produce(all, 1, 0),
                &|all| produce(all, 2, 1),
                &|all| produce(all, 1, 2),
                &|all| end(all, 1, 3, false),
                &|all| produce(all, 3, 4),
                &|all| end(all, 2, 5, true),
                &|all| end(all, 3, 6, false),
                &|all| produce(all, 1, 7),
            ];
            steps[..offset as usize].iter().for_each(|step| step(&mut again));
            assert_eq!(cut, again, "cut at {offset}");
            assert_eq!(example().as_of(offset, 0), again);
        }
    }

    #[test]
    fn what_a_checkpoint_has_is_restored() {
        let mut all = example();
        all.forget(6, 4);
        assert_eq!(all.aborted().len(), 1, "the log begins after the first marker");
        let (ended, aborted) = (all.ended().copied().collect(), all.aborted().copied().collect());
        assert_eq!(Transactions::restore(all.open().collect(), ended, aborted), Some(all));
        assert_eq!(Transactions::restore(vec![(2, 0), (1, 0)], Vec::new(), Vec::new()), None);
    }
}
