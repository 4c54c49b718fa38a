//! The acknowledgement of a record: the second stage of a send.
//!
//! All records of a batch share one `Outcome`. A `Delivery` refers to it and has the record's index in the
//! batch, so it needs no allocation of its own. Invariant: an outcome is completed or split exactly once,
//! by the owner of the batch, also when the batch is dropped.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use super::failures::Unseen;
use crate::block_on::{Polled, block_on};
use crate::error::DeliveryError;
use crate::wakes;

/// Where an acknowledged record is in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acked {
    /// The record's partition.
    pub partition: u32,
    /// The record's offset; -1 if the producer asked for no ack, or the record is scheduled.
    pub offset: i64,
}

/// A future of one record's acknowledgement. It can be awaited under any runtime, waited for with
/// [`wait`](Delivery::wait), or dropped. The record is sent in all cases. If it fails and this does not
/// return the error, [`Producer::flush_checked`](crate::Producer::flush_checked) or
/// [`Producer::close`](crate::Producer::close) reports it.
///
/// # Cancel safety
/// Awaiting `&mut delivery` is cancel safe: the result stays until it is asked for.
#[derive(Debug)]
pub struct Delivery {
    outcome: Arc<Outcome>,
    index: u32,
    /// Whether the delivery has returned its error.
    is_seen: AtomicBool,
    /// The index of this delivery's waker in the outcome, after the first poll.
    slot: Option<usize>,
}

impl Delivery {
    pub(crate) fn new(outcome: Arc<Outcome>, index: u32) -> Self {
        Self { outcome, index, is_seen: AtomicBool::new(false), slot: None }
    }

    /// Blocks the calling thread until the record is acknowledged or has failed. Do not call it inside an
    /// async task.
    pub fn wait(self) -> Result<Acked, DeliveryError> {
        match self.try_result() {
            Some(result) => result,
            None => block_on(self),
        }
    }

    /// The result, if it is known.
    pub fn try_result(&self) -> Option<Result<Acked, DeliveryError>> {
        self.result_in(&self.outcome, self.index)
    }

    fn result_in(&self, outcome: &Outcome, index: u32) -> Option<Result<Acked, DeliveryError>> {
        let state = outcome.lock();
        let (result, part) = (state.result.clone(), state.part_with(index));
        drop(state);
        match part {
            Some((part, index)) => self.result_in(&part, index),
            None => result.map(|result| self.of_record(outcome, index, result)),
        }
    }

    /// The partition of the record, and its sequence number there.
    pub(crate) fn place(&self) -> (u32, i32) {
        let Outcome { partition, first_sequence, .. } = &*self.outcome;
        (partition.load(Ordering::Relaxed), first_sequence.wrapping_add(self.index as i32) & i32::MAX)
    }

    fn of_record(&self, outcome: &Outcome, index: u32, result: BatchResult) -> Result<Acked, DeliveryError> {
        let base = result.inspect_err(|_| self.see_error(outcome))?;
        Ok(Acked {
            partition: outcome.partition(),
            offset: if base < 0 { -1 } else { base + i64::from(index) },
        })
    }

    #[cold]
    fn see_error(&self, outcome: &Outcome) {
        if !self.is_seen.swap(true, Ordering::Relaxed) {
            outcome.lock().unseen.iter().for_each(Unseen::see_one);
        }
    }
}

impl Future for Delivery {
    type Output = Result<Acked, DeliveryError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        let mut state = this.outcome.lock();
        if let Some(result) = state.result.clone() {
            drop(state);
            return Poll::Ready(this.of_record(&this.outcome, this.index, result));
        }
        if let Some(part) = state.part_with(this.index) {
            drop(state);
            ((this.outcome, this.index), this.slot) = (part, None);
            return self.poll(context);
        }
        match this.slot.and_then(|slot| state.wakers.get_mut(slot)) {
            Some(waker) => waker.clone_from(context.waker()),
            None => {
                this.slot = Some(state.wakers.len());
                state.wakers.push(context.waker().clone());
            }
        }
        drop(state);
        this.outcome.polled.iter().for_each(Polled::remember);
        Poll::Pending
    }
}

/// The base offset of the batch, or why it failed.
type BatchResult = Result<i64, DeliveryError>;

/// The result that all deliveries of one batch share.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// The partition of the batch. It can change until the batch is sent.
    partition: AtomicU32,
    /// The sequence number of the batch's first record, if the producer has a name.
    first_sequence: i32,
    polled: Option<Polled>,
    state: Mutex<OutcomeState>,
}

#[derive(Debug, Default)]
struct OutcomeState {
    result: Option<BatchResult>,
    wakers: Vec<Waker>,
    unseen: Option<Unseen>,
    /// If the batch was split: the outcomes of its parts, each with the index of its first record.
    parts: Vec<(u32, Arc<Outcome>)>,
}

impl OutcomeState {
    /// The part with this record, and its index there.
    fn part_with(&self, index: u32) -> Option<(Arc<Outcome>, u32)> {
        let (first, part) = self.parts.iter().rfind(|(first, _)| *first <= index)?;
        Some((Arc::clone(part), index - first))
    }
}

impl Outcome {
    pub(crate) fn new(partition: u32, first_sequence: i32, polled: Option<Polled>) -> Arc<Self> {
        Arc::new(Self {
            partition: AtomicU32::new(partition),
            first_sequence,
            polled,
            state: Mutex::default(),
        })
    }

    /// Moves the batch to another partition.
    pub(crate) fn move_to(&self, partition: u32) {
        self.partition.store(partition, Ordering::Relaxed);
    }

    pub(crate) fn partition(&self) -> u32 {
        self.partition.load(Ordering::Relaxed)
    }

    /// Splits the outcome when its batch is split. `counts` has the number of records of each part.
    pub(crate) fn split(&self, counts: impl Iterator<Item = u32>) -> Vec<Arc<Outcome>> {
        let (mut state, mut first) = (self.lock(), 0);
        assert!(state.result.is_none() && state.parts.is_empty(), "an outcome is completed or split once");
        for count in counts {
            let sequence = self.first_sequence.wrapping_add(first as i32) & i32::MAX;
            state.parts.push((first, Outcome::new(self.partition(), sequence, self.polled.clone())));
            first += count;
        }
        let parts = state.parts.iter().map(|(_, part)| Arc::clone(part)).collect();
        let wakers = std::mem::take(&mut state.wakers);
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        parts
    }

    /// Completes the outcome with an error, which the producer has counted as not yet seen by the
    /// application.
    pub(crate) fn fail(&self, error: DeliveryError, unseen: Unseen) {
        self.lock().unseen = Some(unseen);
        self.complete(Err(error));
    }

    /// Sets the result and wakes all tasks that wait for it.
    pub(crate) fn complete(&self, result: BatchResult) {
        let wakers = {
            let mut state = self.lock();
            assert!(state.result.is_none(), "an outcome is completed once");
            state.result = Some(result);
            std::mem::take(&mut state.wakers)
        };
        wakers.into_iter().for_each(wakes::wake);
    }

    fn lock(&self) -> MutexGuard<'_, OutcomeState> {
        // No code panics while it holds the lock.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_record_of_a_batch_gets_its_own_offset() {
        let outcome = Outcome::new(3, 0, None);
        let first = Delivery::new(Arc::clone(&outcome), 0);
        let third = Delivery::new(Arc::clone(&outcome), 2);
        assert_eq!(first.try_result(), None);
        outcome.complete(Ok(40));
        assert_eq!(first.wait(), Ok(Acked { partition: 3, offset: 40 }));
        assert_eq!(third.wait(), Ok(Acked { partition: 3, offset: 42 }));
    }

    #[test]
    fn a_failed_batch_fails_all_its_records() {
        let outcome = Outcome::new(0, 0, None);
        let deliveries: Vec<_> = (0..3).map(|index| Delivery::new(Arc::clone(&outcome), index)).collect();
        outcome.complete(Err(DeliveryError::OutcomeUnknown));
        for delivery in deliveries {
            assert_eq!(delivery.wait(), Err(DeliveryError::OutcomeUnknown));
        }
    }

    #[test]
    fn a_thread_that_waits_is_woken() {
        let outcome = Outcome::new(0, 0, None);
        let delivery = Delivery::new(Arc::clone(&outcome), 1);
        let waiter = std::thread::spawn(move || delivery.wait());
        outcome.complete(Ok(7));
        assert_eq!(waiter.join().ok(), Some(Ok(Acked { partition: 0, offset: 8 })));
    }

    #[test]
    fn without_an_ack_there_is_no_offset() {
        let outcome = Outcome::new(0, 0, None);
        let delivery = Delivery::new(Arc::clone(&outcome), 5);
        outcome.complete(Ok(-1));
        assert_eq!(delivery.wait(), Ok(Acked { partition: 0, offset: -1 }));
    }
}
