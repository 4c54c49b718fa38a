//! The order in which senders get room in a byte budget, and the budget that several topics share.
//!
//! Invariant: the lock of a shared budget is taken before that of an accumulator, never after it.
//! Tested by `the_topics_of_a_producer_share_its_budget_and_may_be_created_again`.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use super::delivery::Delivery;
use crate::error::SendError;
use crate::record::Record;

/// The result of an attempt to admit a record.
#[derive(Debug)]
pub(crate) enum Admission {
    Admitted {
        delivery: Delivery,
        /// True if the caller must ring the driver's doorbell.
        ring: bool,
    },
    /// The budget is used up; the record is returned.
    Full(Record),
    Refused(SendError),
}

/// The result of a send. The flag says whether to ring the doorbell.
pub(crate) type Admitted = Result<(Delivery, bool), SendError>;

/// The senders that wait for room, in the order in which they came. Each has a ticket.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    senders: VecDeque<(u64, Waker)>,
    next_ticket: u64,
}

impl Waiting {
    /// Whether no other sender is before this one.
    #[inline]
    pub fn is_first(&self, ticket: Option<u64>) -> bool {
        self.senders.front().map(|(first, _)| *first) == ticket
    }

    pub fn first_waker(&self) -> Option<Waker> {
        self.senders.front().map(|(_, waker)| waker.clone())
    }

    /// Removes all senders.
    pub fn take_all(&mut self) -> impl Iterator<Item = Waker> + use<> {
        std::mem::take(&mut self.senders).into_iter().map(|(_, waker)| waker)
    }

    #[inline]
    pub fn leave(&mut self, ticket: Option<u64>) {
        if let Some(mine) = ticket {
            self.senders.retain(|(ticket, _)| *ticket != mine);
        }
        // The next waiting sender may fit too; it checks that when it wakes.
        if let Some((_, waker)) = self.senders.front() {
            waker.wake_by_ref();
        }
    }

    pub fn enter(&mut self, ticket: &mut Option<u64>, waker: &Waker) {
        match *ticket {
            Some(mine) => {
                if let Some((_, old)) = self.senders.iter_mut().find(|(ticket, _)| *ticket == mine) {
                    old.clone_from(waker);
                }
            }
            None => {
                *ticket = Some(self.next_ticket);
                self.senders.push_back((self.next_ticket, waker.clone()));
                self.next_ticket += 1;
            }
        }
    }
}

/// The byte budget of a producer for many topics.
#[derive(Debug, Default)]
pub(crate) struct SharedBudget(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    used_bytes: usize,
    waiting: Waiting,
    closing: bool,
}

/// A sender's place in the queue. Dropping it frees the place.
struct Place<'a> {
    budget: &'a SharedBudget,
    ticket: Option<u64>,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        if self.ticket.is_some() {
            self.budget.lock().waiting.leave(self.ticket);
        }
    }
}

impl SharedBudget {
    /// Waits for room, and adds the record to a batch with `add`. `add` gets the count of used bytes, and
    /// increases it.
    pub async fn admit(&self, add: impl Fn(&mut usize, Record) -> Admission, record: Record) -> Admitted {
        let (mut record, mut place) = (Some(record), Place { budget: self, ticket: None });
        std::future::poll_fn(|context| self.poll_admit(&add, &mut record, &mut place.ticket, context)).await
    }

    fn poll_admit(
        &self,
        add: impl Fn(&mut usize, Record) -> Admission,
        waiting: &mut Option<Record>,
        ticket: &mut Option<u64>,
        context: &Context<'_>,
    ) -> Poll<Admitted> {
        let mut state = self.lock();
        if state.closing {
            return Poll::Ready(Err(SendError::Closed));
        }
        if state.waiting.is_first(*ticket) {
            let record = waiting.take().expect("a send is not polled after its end");
            match add(&mut state.used_bytes, record) {
                Admission::Full(record) => *waiting = Some(record),
                Admission::Admitted { delivery, ring } => return Poll::Ready(Ok((delivery, ring))),
                Admission::Refused(error) => return Poll::Ready(Err(error)),
            }
        }
        state.waiting.enter(ticket, context.waker());
        Poll::Pending
    }

    /// Frees the bytes of a completed batch.
    pub fn release(&self, bytes: usize) {
        let mut state = self.lock();
        state.used_bytes -= bytes;
        let first = state.waiting.first_waker();
        drop(state);
        first.into_iter().for_each(Waker::wake);
    }

    /// Admits no more records.
    pub fn close(&self) {
        let mut state = self.lock();
        state.closing = true;
        let refused = state.waiting.take_all();
        drop(state);
        refused.for_each(Waker::wake);
    }

    pub fn is_closed(&self) -> bool {
        self.lock().closing
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
