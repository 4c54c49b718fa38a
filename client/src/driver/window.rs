//! The batches of one partition that were sent and have no result yet, and the order they must keep. It has
//! no connection and no clock.
//!
//! Each batch has a stamp: the producer's id, its epoch, and the number of the batch's first record. The
//! broker appends the batches of an epoch in order, and each only once. So batches without a reply are sent
//! again.
//!
//! Invariants:
//! - Batches are sent in order. No new batch is sent while an earlier one waits to be sent again.
//! - If the reply to a batch was lost, the batch is *in doubt* until the broker replies to it. It is sent
//!   again only with its old stamp: with a new one it could be stored twice.
//! - A batch that was given up leaves a gap, and the broker accepts nothing after a gap. The waiting batches
//!   then get new stamps of the next epoch, as soon as none of them is in doubt.
//! - If a batch was given up in doubt, a late copy of it may still arrive and close the gap. The broker would
//!   then accept late copies of the batches after it, too. So the gap does not end their doubt.
//! - After a refusal only one batch is in flight at a time, until one is accepted. After a gap none is, so
//!   all are sent again, to end the doubt of some.

use std::collections::VecDeque;

use crate::error::{DeliveryError, Refusal};
use crate::platform::marks::{mutant, reached};

/// The result of sending a batch.
#[derive(Clone, Debug)]
pub(crate) enum Answer {
    /// The batch is in the log, with this base offset.
    Accepted(i64),
    /// The batch was not appended this time, and may be sent again.
    RefusedForNow,
    /// The batch was not appended, because a record before it is missing.
    GapBefore,
    /// The batch was not appended, because the broker does not know the producer any more.
    Forgotten,
    /// The batch was not appended this time, and cannot be sent again.
    Refused(Refusal),
    /// The batch was not sent.
    NotSent,
    /// The connection ended before the reply.
    Lost,
    /// The connection ended before the reply to a batch without a stamp. It cannot be sent again.
    Unknown,
}

/// Batches with their results, in the order in which they were sent.
pub(crate) type Completed<B> = Vec<(B, Result<i64, DeliveryError>)>;

/// A batch that is to be sent again.
#[derive(Debug)]
pub(crate) struct Returned<B> {
    pub batch: B,
    /// Whether the batch may be in the log.
    pub in_doubt: bool,
}

#[derive(Debug)]
pub(crate) struct Window<B> {
    flights: VecDeque<Flight<B>>,
    last_flight: u64,
    /// Batches to be sent again, before any new one.
    resend: VecDeque<Returned<B>>,
    probing: bool,
    gap: Gap,
}

/// Whether a batch of the current epoch was given up, so that the broker accepts no later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Gap {
    #[default]
    None,
    /// The batch is not in the log, and will never be.
    Final,
    /// The batch was in doubt.
    InDoubt,
}

#[derive(Debug)]
struct Flight<B> {
    id: u64,
    batch: B,
    in_doubt: bool,
    state: State,
}

#[derive(Debug, PartialEq, Eq)]
enum State {
    Away,
    /// The batch must be sent again: it was not sent, or its reply was lost.
    Back,
    /// The broker did not append it.
    Refused {
        gap_before: bool,
    },
}

impl<B> Default for Window<B> {
    fn default() -> Self {
        Self {
            flights: VecDeque::new(),
            last_flight: 0,
            resend: VecDeque::new(),
            probing: false,
            gap: Gap::None,
        }
    }
}

impl<B> Window<B> {
    /// Whether one more batch may be sent, with at most `max` in flight.
    pub fn is_open(&self, max: usize) -> bool {
        let limit = if self.probing && self.gap == Gap::None { 1 } else { max };
        let may_number = self.gap == Gap::None || self.resend.iter().any(|returned| returned.in_doubt);
        may_number && self.flights.len() < limit && self.flights.iter().all(|flight| flight.is_away())
    }

    /// The batch that must be sent before any new one.
    pub fn first_resend(&self) -> Option<&B> {
        self.resend.front().map(|returned| &returned.batch)
    }

    /// Removes the batch that must be sent before any new one, in order to send it.
    pub fn take_resend(&mut self) -> Option<Returned<B>> {
        self.resend.pop_front()
    }

    /// Puts the parts of a split batch at the front of the batches to send again. If the whole is in doubt,
    /// so is each part.
    pub fn resend_first(&mut self, parts: Vec<B>, in_doubt: bool) {
        parts.into_iter().rev().for_each(|batch| self.resend.push_front(Returned { batch, in_doubt }));
    }

    /// A batch in flight.
    pub fn sent_as(&mut self, id: u64) -> Option<&mut B> {
        self.flights.iter_mut().find(|flight| flight.id == id).map(|flight| &mut flight.batch)
    }

    /// Gives up the batch that must be sent before any new one. If it is in doubt, all other batches in doubt
    /// are given up too, because nothing can end their doubt any more.
    pub fn give_up_first(&mut self) -> Vec<Returned<B>> {
        let Some(first) = self.resend.pop_front() else { return Vec::new() };
        self.gap = self.gap.max(if first.in_doubt { Gap::InDoubt } else { Gap::Final });
        let mut given_up = vec![first];
        if given_up[0].in_doubt {
            let (in_doubt, sure): (VecDeque<_>, VecDeque<_>) =
                std::mem::take(&mut self.resend).into_iter().partition(|returned| returned.in_doubt);
            self.resend = sure;
            given_up.extend(in_doubt);
        }
        given_up
    }

    /// The number of the next batch that is sent.
    pub fn next_flight(&self) -> u64 {
        self.last_flight + 1
    }

    /// Records that a batch was sent as `next_flight`.
    pub fn sent(&mut self, Returned { batch, in_doubt }: Returned<B>) {
        debug_assert!(self.flights.iter().all(Flight::is_away), "no batch overtakes one that came back");
        debug_assert!(
            self.gap == Gap::None || in_doubt || self.resend.iter().any(|returned| returned.in_doubt),
            "after a gap, batches are sent only to end a doubt"
        );
        self.last_flight += 1;
        self.flights.push_back(Flight { id: self.last_flight, batch, in_doubt, state: State::Away });
        self.check();
    }

    /// Records an answer, and adds the batch to `completed` if it now has its result.
    pub fn answer(&mut self, id: u64, answer: Answer, completed: &mut Completed<B>) {
        let Some(place) = self.flights.iter().position(|flight| flight.id == id) else { return };
        let flight = &mut self.flights[place];
        let result = match answer {
            Answer::Accepted(base_offset) => {
                self.probing = false;
                Ok(base_offset)
            }
            Answer::RefusedForNow => return flight.state = State::Refused { gap_before: false },
            Answer::GapBefore if flight.in_doubt && self.gap == Gap::InDoubt => {
                Err(DeliveryError::OutcomeUnknown)
            }
            Answer::GapBefore => return flight.state = State::Refused { gap_before: true },
            Answer::Forgotten if !flight.in_doubt => {
                return flight.state = State::Refused { gap_before: true };
            }
            Answer::NotSent => return flight.state = State::Back,
            Answer::Lost => {
                if !mutant("lost-batch-not-in-doubt") {
                    flight.in_doubt = true;
                }
                return flight.state = State::Back;
            }
            Answer::Refused(refusal) if !flight.in_doubt => {
                self.gap = self.gap.max(Gap::Final);
                Err(DeliveryError::Refused(refusal))
            }
            Answer::Refused(_) | Answer::Forgotten => {
                reached("outcome unknown");
                self.gap = Gap::InDoubt;
                Err(DeliveryError::OutcomeUnknown)
            }
            Answer::Unknown => Err(DeliveryError::OutcomeUnknown),
        };
        let flight = self.flights.remove(place).expect("it was found there");
        completed.push((flight.batch, result));
    }

    /// When no batch waits for a reply any more, queues the unaccepted batches to be sent again first, in
    /// their order. Returns true if there were any.
    pub fn collect_resends(&mut self) -> bool {
        if self.flights.is_empty() || self.flights.iter().any(Flight::is_away) {
            return false;
        }
        self.probing |= self.flights.iter().any(|flight| matches!(flight.state, State::Refused { .. }));
        let is_after_gap = |flight: &Flight<B>| flight.state == State::Refused { gap_before: true };
        if self.flights.front().is_some_and(is_after_gap) {
            // No earlier batch is in flight, so the one that the broker waits for will never come.
            self.gap = self.gap.max(Gap::Final);
            if self.gap == Gap::Final {
                self.flights
                    .iter_mut()
                    .filter(|flight| is_after_gap(flight))
                    .for_each(|flight| flight.in_doubt = false);
            }
        }
        while let Some(Flight { batch, in_doubt, .. }) = self.flights.pop_back() {
            self.resend.push_front(Returned { batch, in_doubt });
        }
        self.check();
        true
    }

    /// After a gap, returns the waiting batches to be given new stamps, if that is possible now.
    pub fn take_gap(&mut self) -> Option<impl Iterator<Item = &mut B>> {
        if self.gap == Gap::None || !self.flights.is_empty() {
            return None;
        }
        if self.resend.iter().any(|returned| returned.in_doubt) && !mutant("doubtful-renumbered") {
            return None;
        }
        self.gap = Gap::None;
        self.check();
        Some(self.resend.iter_mut().map(|returned| &mut returned.batch))
    }

    /// The batches in flight, oldest first. The flag is true if the batch may be in the log.
    pub fn in_flight(&mut self) -> impl Iterator<Item = (&mut B, bool)> {
        self.flights.iter_mut().map(|flight| {
            let in_doubt = flight.is_away() || flight.in_doubt;
            (&mut flight.batch, in_doubt)
        })
    }

    /// Whether no batch is in flight.
    pub fn is_empty(&self) -> bool {
        self.flights.is_empty()
    }

    /// Removes all batches. The flag is true if the batch may be in the log.
    pub fn clear(&mut self) -> Vec<(B, bool)> {
        let again =
            std::mem::take(&mut self.resend).into_iter().map(|returned| (returned.batch, returned.in_doubt));
        let flights = std::mem::take(&mut self.flights).into_iter();
        again
            .chain(flights.map(|flight| {
                let away = flight.is_away();
                (flight.batch, away || flight.in_doubt)
            }))
            .collect()
    }

    fn check(&self) {
        let is_limited = self.probing && self.gap == Gap::None;
        assert!(!is_limited || self.flights.len() <= 1, "after a refusal, only one batch is in flight");
    }
}

impl<B> Flight<B> {
    fn is_away(&self) -> bool {
        self.state == State::Away
    }
}

#[cfg(test)]
mod tests;
