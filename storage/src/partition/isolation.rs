//! What readers and producers need to know of the partition's transactions.

use ringlog_protocol::batch::{BatchHeader, Marker};
use ringlog_reactor::marks::mutant;

use super::Partition;
use crate::partition::producers::{ActiveProducer, ProducerState};
use crate::partition::transactions::{AbortedTransaction, Transactions};
use crate::types::ReadBatches;

impl Partition {
    /// The offset after the last record whose transaction is decided. Readers of committed records read up to
    /// here.
    pub fn last_stable_offset(&self) -> i64 {
        let high_watermark = self.high_watermark();
        let transactions = self.transactions.borrow();
        let undecided = transactions.as_ref().and_then(|all| all.first_undecided(high_watermark));
        match undecided {
            Some(first) if !mutant("undecided-read") => first.clamp(self.disk_start(), high_watermark),
            _ => high_watermark,
        }
    }

    /// The aborted transactions with records from `from` on and before `until`, in the order of their
    /// markers.
    pub fn aborted_transactions(&self, from: i64, until: i64) -> Vec<AbortedTransaction> {
        let transactions = self.transactions.borrow();
        transactions.as_ref().map_or_else(Vec::new, |all| all.aborted_in(from, until))
    }

    /// The aborted transactions of batches that were read from the offset `from` on.
    pub fn aborted_in(&self, from: i64, read: &ReadBatches) -> Vec<AbortedTransaction> {
        match read.aborted.as_ref() {
            Some(all) => all
                .iter()
                .filter(|one| one.marker >= from && one.first_offset < read.next_offset)
                .copied()
                .collect(),
            None => self.aborted_transactions(from, read.next_offset),
        }
    }

    /// The first offset of the transactions that are open in the log up to `end`, or else `end`.
    pub fn decided_before(&self, end: i64) -> i64 {
        let undecided = self.transactions.borrow().as_ref().and_then(|all| all.first_undecided(end));
        undecided.map_or(end, |first| first.min(end))
    }

    /// The first offset of the open transaction of a producer.
    pub fn transaction_of(&self, producer: i64) -> Option<i64> {
        self.transactions.borrow().as_ref()?.first_offset_of(producer)
    }

    /// The producers with an open transaction.
    pub fn open_transactions(&self) -> Vec<i64> {
        self.transactions.borrow().iter().flat_map(|all| all.open()).map(|(producer, _)| producer).collect()
    }

    /// The epoch of a producer, and the sequence number of its next record.
    pub fn producer(&self, id: i64) -> Option<(i16, i32)> {
        let producers = self.shared.producers.borrow();
        producers.get(self.id(), id).map(|state| (state.epoch, state.next_sequence))
    }

    /// All idempotent producers that the partition remembers.
    pub fn producers(&self) -> Vec<ActiveProducer> {
        let producers = self.shared.producers.borrow();
        let describe = |(id, state): (i64, ProducerState)| ActiveProducer {
            id,
            epoch: state.epoch,
            last_sequence: (!state.batches.is_empty())
                .then_some(state.next_sequence.wrapping_sub(1) & i32::MAX),
            last_write_ms: state.last_write_ms,
            transaction_from: self.transaction_of(id),
        };
        producers.of_partition(self.id(), i64::MAX).map(describe).collect()
    }

    /// Updates the transactions with an appended batch, if it belongs to a transaction or ends one.
    pub(crate) fn note_transaction(&self, header: &BatchHeader, batch: &[u8]) {
        if header.is_transactional() {
            let mut transactions = self.transactions.borrow_mut();
            let all = transactions.get_or_insert_default();
            all.check_append(header);
            all.note(header, Marker::read(header, batch));
            all.forget(self.high_watermark().min(self.files.synced.get().0), self.disk_start());
        }
    }

    /// The transactions of the batches before `offset`.
    pub(super) fn transactions_before(&self, offset: i64) -> Transactions {
        let transactions = self.transactions.borrow();
        transactions
            .as_ref()
            .map_or_else(Transactions::default, |all| all.as_of(offset, self.high_watermark()))
    }

    /// Forgets the batches from `offset` on, because they are not in the log any more.
    pub(super) fn cut_transactions(&self, offset: i64) {
        if let Some(all) = self.transactions.borrow_mut().as_mut() {
            all.cut(offset);
        }
    }
}
