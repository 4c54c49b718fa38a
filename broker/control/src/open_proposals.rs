//! The proposals of this node that have no decision yet. `proposals.rs` has the rules.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use ringlog_broker_cluster::replica::proposals::Answer;
use ringlog_reactor::{Notified, Notify};
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::voter::Offset;

use crate::decisions::Proposal;

/// The undecided proposals, each in one of three places. No field is borrowed during an answer, because it
/// may propose again.
#[derive(Default)]
pub struct OpenProposals {
    /// The proposals that this leader has to append.
    waiting: RefCell<VecDeque<Proposal>>,
    arrived: Notify,
    /// The proposals that this leader has appended, by the offset of their entries.
    appended: RefCell<BTreeMap<Offset, Answer>>,
    /// The proposals that another node decides, by number.
    asked: RefCell<BTreeMap<u64, Answer>>,
    last_number: Cell<u64>,
}

impl OpenProposals {
    pub fn add(&self, proposal: Proposal) {
        self.waiting.borrow_mut().push_back(proposal);
        self.arrived.notify_all();
    }

    /// Adds a proposal before all that wait.
    pub fn add_first(&self, proposal: Proposal) {
        self.waiting.borrow_mut().push_front(proposal);
        self.arrived.notify_all();
    }

    /// Ends when a proposal is added.
    pub fn arrived(&self) -> Notified {
        self.arrived.notified()
    }

    pub fn none_waits(&self) -> bool {
        self.waiting.borrow().is_empty()
    }

    /// Takes the first proposal that waits, if it is wanted.
    pub fn take_if(&self, is_wanted: impl FnOnce(&Proposal) -> bool) -> Option<Proposal> {
        self.waiting.borrow_mut().pop_front_if(|next| is_wanted(next))
    }

    /// Lets taken proposals wait again, in their earlier places.
    pub fn put_back(&self, taken: Vec<Proposal>) {
        let mut waiting = self.waiting.borrow_mut();
        taken.into_iter().rev().for_each(|proposal| waiting.push_front(proposal));
    }

    /// Refuses the proposals that wait, because this node cannot append them.
    pub fn refuse_waiting(&self) {
        self.waiting.take().into_iter().for_each(|proposal| (proposal.answer)(Decision::NotLeader));
    }

    /// Notes that a taken proposal is in the log at this offset.
    pub fn appended(&self, offset: Offset, answer: Answer) {
        self.appended.borrow_mut().insert(offset, answer);
    }

    /// Answers the proposal of an applied entry, if this node has appended it.
    pub fn applied(&self, offset: Offset, decision: Decision) {
        let answer = self.appended.borrow_mut().remove(&offset);
        if let Some(answer) = answer {
            answer(decision);
        }
    }

    /// After a change of role, answers the appended proposals as unknown: the next leader may commit them.
    pub fn give_up_appended(&self) {
        self.appended.take().into_values().for_each(|answer| answer(Decision::Unknown));
    }

    /// Reserves the numbers for `count` proposals to another node.
    pub fn take_numbers(&self, count: usize) -> Range<u64> {
        let first = self.last_number.get() + 1;
        self.last_number.set(first + count as u64);
        first..self.last_number.get()
    }

    /// Notes that a proposal is sent to another node.
    pub fn ask(&self, number: u64, answer: Answer) {
        self.asked.borrow_mut().insert(number, answer);
    }

    /// Passes on another node's decision about a proposal.
    pub fn answered(&self, number: u64, decision: Decision) {
        let answer = self.asked.borrow_mut().remove(&number);
        if let Some(answer) = answer {
            answer(decision);
        }
    }

    /// Forgets these proposals, because no task waits for their decisions any more.
    pub fn forget_asked(&self, numbers: Range<u64>) {
        numbers.for_each(|number| drop(self.asked.borrow_mut().remove(&number)));
    }
}
