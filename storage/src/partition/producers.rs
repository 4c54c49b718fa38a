//! The state of idempotent producers. With it, a batch that is sent again is recognized and not appended
//! twice (KIP-98).
//!
//! Invariants
//! - Within an epoch of a producer, its batches are appended without gaps in their sequence numbers.
//! - Every remembered batch is in the log. If a cut or a full disk removes a batch from the log, it is
//!   forgotten here too.
//! - The last [`REMEMBERED_BATCHES`] batches of each producer and partition are remembered. A producer has at
//!   most that many in flight, so a batch that is sent again is always one of them.
//! - At most [`MAX_PRODUCERS`] producers are remembered: those that have written most recently.
//! - The sequence numbers of a named producer continue in a new epoch. Named producers are also remembered
//!   for longer.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use ringlog_protocol::batch::{BatchHeader, ProducerStamp};
use ringlog_protocol::producer_ids::is_named;
use ringlog_reactor::marks::{mutant, reached};

use crate::limits::{
    MAX_PRODUCERS, NAMED_PRODUCER_EXPIRES_AFTER_MS, PRODUCER_EXPIRES_AFTER_MS, REMEMBERED_BATCHES,
};
use crate::types::PartitionId;

/// Why a batch of an idempotent producer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SequenceError {
    /// Records before the batch are missing.
    #[error("the producer's batch has sequence {found}, but {expected} is next")]
    OutOfOrder {
        /// The next sequence number.
        expected: i32,
        /// The sequence number of the batch.
        found: i32,
    },
    /// The batch is in the log, but its offset is not known any more.
    #[error("the batch with sequence {0} of its producer is in the log already")]
    Duplicate(i32),
    /// The producer is not known, and this is not its first batch.
    #[error("the producer is not known, but its batch has sequence {0} instead of 0")]
    Unknown(i32),
    /// A different batch of the producer already has this sequence number.
    #[error("another batch of the producer already has the sequence {0}")]
    Reused(i32),
    /// The producer has a later epoch.
    #[error("the producer's batch has epoch {found}, but its current epoch is {current}")]
    Fenced {
        /// The current epoch.
        current: i16,
        /// The epoch of the batch.
        found: i16,
    },
}

/// A batch of a producer in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducedBatch {
    /// The sequence number of its first record.
    pub sequence: i32,
    /// The offset of its first record.
    pub base_offset: i64,
    /// The offset of its last record.
    pub last_offset: i64,
}

/// The state of a producer in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerState {
    /// The producer's epoch.
    pub epoch: i16,
    /// The sequence number of its next batch.
    pub next_sequence: i32,
    /// The time of its last write in Unix milliseconds, as exact as the interval of retention.
    pub last_write_ms: i64,
    /// The last batches, oldest first.
    pub batches: VecDeque<ProducedBatch>,
}

/// A producer of a partition, as shown to operators who search for hanging transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer's id.
    pub id: i64,
    /// The producer's epoch.
    pub epoch: i16,
    /// The sequence number of its last record, if it has written any in this epoch.
    pub last_sequence: Option<i32>,
    /// The time of its last write in Unix milliseconds.
    pub last_write_ms: i64,
    /// The first offset of its open transaction.
    pub transaction_from: Option<i64>,
}

/// The state of idempotent producers.
#[derive(Debug, Default)]
pub struct Producers {
    known: BTreeMap<(PartitionId, i64), ProducerState>,
}

impl Producers {
    /// Checks whether a batch is the next of its producer. Returns its offsets if it is in the log already.
    ///
    /// # Errors
    /// When the batch is neither the next batch nor one in the log.
    pub fn check(
        &self,
        partition: PartitionId,
        stamp: ProducerStamp,
    ) -> Result<Option<ProducedBatch>, SequenceError> {
        let ProducerStamp { id, epoch, sequence } = stamp;
        let Some(state) = self.known.get(&(partition, id)) else {
            return if sequence == 0 { Ok(None) } else { Err(SequenceError::Unknown(sequence)) };
        };
        if epoch < state.epoch {
            return Err(SequenceError::Fenced { current: state.epoch, found: epoch });
        }
        let expected = if epoch > state.epoch && !is_named(id) { 0 } else { state.next_sequence };
        if sequence == expected || mutant("sequence-unchecked") {
            return Ok(None);
        }
        if epoch == state.epoch
            && let Some(batch) = state.batches.iter().find(|batch| batch.sequence == sequence)
        {
            reached("batch sent again was in the log");
            return Ok(Some(*batch));
        }
        // Sequence numbers wrap to 0 after the largest one. A number counts as old if it is at most half of
        // the range below the expected one.
        let is_before = (expected.wrapping_sub(sequence) & i32::MAX) <= i32::MAX / 2;
        Err(match epoch == state.epoch && is_before {
            true => SequenceError::Duplicate(sequence),
            false => SequenceError::OutOfOrder { expected, found: sequence },
        })
    }

    /// Remembers a batch that was appended just now.
    pub fn remember_appended(&mut self, partition: PartitionId, header: &BatchHeader, now_ms: i64) {
        let is_new = self.remember(partition, header, now_ms);
        assert!(is_new, "{partition}: every remembered batch is in the log");
    }

    /// Remembers a batch of the log. Returns false, and changes nothing, if it is remembered already.
    pub fn remember(&mut self, partition: PartitionId, header: &BatchHeader, now_ms: i64) -> bool {
        let Some(stamp) = header.producer() else { return true };
        if header.is_control() {
            self.end_transaction(partition, stamp, now_ms);
            return true;
        }
        let state = self.state_of(partition, stamp, now_ms);
        if state.batches.back().is_some_and(|last| header.base_offset <= last.last_offset) {
            return false;
        }
        if stamp.epoch != state.epoch {
            state.epoch = stamp.epoch;
            if !is_named(stamp.id) {
                state.batches.clear();
            }
        }
        if state.batches.len() == REMEMBERED_BATCHES {
            state.batches.pop_front();
        }
        state.batches.push_back(ProducedBatch {
            sequence: stamp.sequence,
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
        });
        // Use the offsets and not the record count, because compaction may have removed records.
        state.next_sequence = stamp.sequence_after(header.last_offset_delta + 1);
        state.last_write_ms = now_ms;
        state.check();
        true
    }

    /// Handles the marker that ends a transaction. If the marker has a later epoch, batches of earlier epochs
    /// are refused from now on.
    fn end_transaction(&mut self, partition: PartitionId, marker: ProducerStamp, now_ms: i64) {
        let state = self.state_of(partition, marker, now_ms);
        if marker.epoch > state.epoch {
            state.epoch = marker.epoch;
            if !is_named(marker.id) {
                state.next_sequence = 0;
                state.batches.clear();
            }
        }
        state.last_write_ms = now_ms;
    }

    /// The state of a producer. It is created if the producer is not known.
    fn state_of(&mut self, partition: PartitionId, stamp: ProducerStamp, now_ms: i64) -> &mut ProducerState {
        let key = (partition, stamp.id);
        if self.known.len() >= MAX_PRODUCERS && !self.known.contains_key(&key) {
            self.forget_oldest();
        }
        self.known.entry(key).or_insert_with(|| ProducerState {
            epoch: stamp.epoch,
            next_sequence: 0,
            last_write_ms: now_ms,
            batches: VecDeque::with_capacity(1),
        })
    }

    /// Forgets the batches from `offset` on, because they are not in the log any more.
    pub fn cut(&mut self, partition: PartitionId, offset: i64) {
        for (_, state) in self.known.range_mut(of(partition)) {
            state.cut(offset);
        }
    }

    /// Forgets all producers of a deleted partition.
    pub fn forget_partition(&mut self, partition: PartitionId) {
        self.known.extract_if(of(partition), |_, _| true).for_each(drop);
    }

    /// The state of a producer in a partition.
    pub fn get(&self, partition: PartitionId, producer: i64) -> Option<&ProducerState> {
        self.known.get(&(partition, producer))
    }

    /// The producers of a partition, with their batches before `offset`.
    pub fn of_partition(
        &self,
        partition: PartitionId,
        offset: i64,
    ) -> impl Iterator<Item = (i64, ProducerState)> + '_ {
        self.known.range(of(partition)).map(move |((_, id), state)| {
            let mut state = state.clone();
            state.cut(offset);
            (*id, state)
        })
    }

    /// Creates a table with the producers of only one partition.
    pub fn of(partition: PartitionId, producers: Vec<(i64, ProducerState)>) -> Producers {
        let mut all = Producers::default();
        all.restore(partition, producers);
        all
    }

    /// Adds the producers that a checkpoint has for a partition.
    pub fn restore(&mut self, partition: PartitionId, producers: Vec<(i64, ProducerState)>) {
        self.known.extend(producers.into_iter().map(|(id, state)| ((partition, id), state)));
    }

    /// Forgets producers that have not written for a long time. None of their batches can still be in flight.
    /// `age_of` converts a wall clock time to an age in milliseconds.
    pub fn expire(&mut self, age_of: impl Fn(i64) -> i64) {
        let kept_ms = |id| match is_named(id) {
            true => NAMED_PRODUCER_EXPIRES_AFTER_MS,
            false => PRODUCER_EXPIRES_AFTER_MS,
        };
        self.known.retain(|(_, id), state| age_of(state.last_write_ms) < kept_ms(*id));
    }

    /// Forgets the least recently active eighth of all producers. Many are removed at once, because finding
    /// the oldest needs a search.
    fn forget_oldest(&mut self) {
        // Named producers are removed last.
        let time = |id, state: &ProducerState| (is_named(id), state.last_write_ms);
        let mut times: Vec<_> = self.known.iter().map(|((_, id), state)| time(*id, state)).collect();
        let (_, newest_to_go, _) = times.select_nth_unstable(MAX_PRODUCERS / 8);
        let (newest_to_go, mut left) = (*newest_to_go, MAX_PRODUCERS / 8);
        self.known.retain(|(_, id), state| {
            let goes = left > 0 && time(*id, state) <= newest_to_go;
            left -= usize::from(goes);
            !goes
        });
    }
}

impl ProducerState {
    fn check(&self) {
        assert!(self.batches.len() <= REMEMBERED_BATCHES, "only the last batches are remembered");
        let follows = |one: &&ProducedBatch, next: &&ProducedBatch| one.last_offset < next.base_offset;
        debug_assert!(self.batches.iter().is_sorted_by(follows), "the batches are in the order of the log");
    }

    /// Forgets the batches from `offset` on, because they are not in the log any more.
    pub(crate) fn cut(&mut self, offset: i64) {
        while let Some(batch) = self.batches.pop_back_if(|batch| batch.last_offset >= offset) {
            self.next_sequence = batch.sequence;
        }
    }
}

fn of(partition: PartitionId) -> RangeInclusive<(PartitionId, i64)> {
    (partition, i64::MIN)..=(partition, i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ringlog_protocol::batch::BatchBuilder;
    use ringlog_protocol::producer_ids::named_producer_id;

    const PARTITION: PartitionId = PartitionId { topic: 1, partition: 2 };

    fn stamp(epoch: i16, sequence: i32) -> ProducerStamp {
        ProducerStamp { id: 9, epoch, sequence }
    }

    /// A batch with `records` records.
    fn batch(stamp: ProducerStamp, base_offset: i64, records: i32) -> BatchHeader {
        let mut builder = BatchBuilder::new(1 << 16);
        for _ in 0..records {
            builder.push(1, None, None, []).unwrap();
        }
        builder.set_producer(Some(stamp));
        BatchHeader { base_offset, ..BatchHeader::parse(&builder.finish_plain()).unwrap() }
    }

    /// Three batches of two records each, from offset 10 on.
    fn with_three() -> Producers {
        let mut producers = Producers::default();
        for place in 0..3 {
            let header = batch(stamp(0, place * 2), 10 + i64::from(place) * 2, 2);
            assert_eq!(producers.check(PARTITION, stamp(0, place * 2)), Ok(None));
            producers.remember(PARTITION, &header, 0);
        }
        producers
    }

    #[test]
    fn a_batch_that_is_sent_again_gets_the_offsets_it_has_in_the_log() {
        let producers = with_three();
        let second = ProducedBatch { sequence: 2, base_offset: 12, last_offset: 13 };
        assert_eq!(producers.check(PARTITION, stamp(0, 2)), Ok(Some(second)));
        assert_eq!(producers.check(PARTITION, stamp(0, 6)), Ok(None));
    }

    #[test]
    fn a_gap_is_refused_and_so_is_an_earlier_epoch() {
        let mut producers = with_three();
        let gap = SequenceError::OutOfOrder { expected: 6, found: 8 };
        assert_eq!(producers.check(PARTITION, stamp(0, 8)), Err(gap));
        let gap = SequenceError::OutOfOrder { expected: 0, found: 6 };
        assert_eq!(producers.check(PARTITION, stamp(1, 6)), Err(gap));
        assert_eq!(producers.check(PARTITION, stamp(1, 0)), Ok(None));
        producers.remember(PARTITION, &batch(stamp(1, 0), 16, 1), 0);
        let fenced = SequenceError::Fenced { current: 1, found: 0 };
        assert_eq!(producers.check(PARTITION, stamp(0, 6)), Err(fenced));
    }

    #[test]
    fn the_numbers_of_a_producer_with_a_name_go_on_in_a_new_epoch() {
        let id = named_producer_id("import");
        let stamp = |epoch, sequence| ProducerStamp { id, epoch, sequence };
        let mut producers = Producers::default();
        producers.remember(PARTITION, &batch(stamp(0, 0), 10, 3), 0);
        producers.end_transaction(PARTITION, stamp(1, -1), 0);
        let fenced = SequenceError::Fenced { current: 1, found: 0 };
        assert_eq!(producers.check(PARTITION, stamp(0, 3)), Err(fenced));
        assert_eq!(producers.check(PARTITION, stamp(1, 3)), Ok(None));
        assert_eq!(producers.check(PARTITION, stamp(1, 2)), Err(SequenceError::Duplicate(2)));
        producers.expire(|noted_ms| PRODUCER_EXPIRES_AFTER_MS - noted_ms);
        assert!(producers.get(PARTITION, id).is_some());
        producers.expire(|noted_ms| NAMED_PRODUCER_EXPIRES_AFTER_MS - noted_ms);
        assert!(producers.get(PARTITION, id).is_none());
    }

    #[test]
    fn an_unknown_producer_begins_with_its_first_record() {
        let producers = Producers::default();
        assert_eq!(producers.check(PARTITION, stamp(0, 0)), Ok(None));
        assert_eq!(producers.check(PARTITION, stamp(0, 4)), Err(SequenceError::Unknown(4)));
    }

    #[test]
    fn a_batch_that_was_removed_from_the_log_may_be_appended_again() {
        let mut producers = with_three();
        producers.cut(PARTITION, 12);
        assert_eq!(producers.check(PARTITION, stamp(0, 2)), Ok(None));
        let gap = SequenceError::OutOfOrder { expected: 2, found: 4 };
        assert_eq!(producers.check(PARTITION, stamp(0, 4)), Err(gap));
        producers.cut(PARTITION, 0);
        assert_eq!(producers.check(PARTITION, stamp(0, 0)), Ok(None));
    }

    #[test]
    fn the_last_five_batches_are_remembered_and_older_ones_are_known_to_be_there() {
        let mut producers = with_three();
        for place in 3..6 {
            producers.remember(PARTITION, &batch(stamp(0, place * 2), 10 + i64::from(place) * 2, 2), 0);
        }
        assert_eq!(producers.check(PARTITION, stamp(0, 0)), Err(SequenceError::Duplicate(0)));
        assert!(producers.check(PARTITION, stamp(0, 2)).unwrap().is_some());
    }

    #[test]
    fn the_producers_that_wrote_last_are_kept() {
        let mut producers = Producers::default();
        for id in 0..=MAX_PRODUCERS as i64 {
            producers.remember(PARTITION, &batch(ProducerStamp { id, ..stamp(0, 0) }, id, 1), id);
        }
        assert!(producers.known.len() <= MAX_PRODUCERS);
        assert!(!producers.known.contains_key(&(PARTITION, 0)));
        assert!(producers.known.contains_key(&(PARTITION, MAX_PRODUCERS as i64 / 2)));
        producers.expire(|noted_ms| PRODUCER_EXPIRES_AFTER_MS + MAX_PRODUCERS as i64 - noted_ms);
        assert!(producers.known.is_empty());
    }

    #[test]
    fn a_batch_that_is_remembered_already_changes_nothing() {
        let mut producers = with_three();
        let before = producers.known.clone();
        producers.remember(PARTITION, &batch(stamp(0, 2), 12, 2), 5);
        assert_eq!(producers.known, before);
    }
}
