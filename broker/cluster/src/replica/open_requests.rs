//! The questions to other nodes that have no answer yet. `node_requests.rs` and `backlogs.rs` send them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use ringlog_reactor::oneshot;

/// The questions of one shard whose answers are a `T`.
#[derive(Default)]
pub struct Questions<T> {
    last_number: Cell<u64>,
    /// Those without an answer.
    open: RefCell<BTreeMap<u64, oneshot::Sender<T>>>,
}

impl<T> Questions<T> {
    /// Numbers a question, from 1.
    pub fn begin(&self, answer: oneshot::Sender<T>) -> Open<'_, T> {
        let number = self.last_number.get() + 1;
        self.last_number.set(number);
        self.open.borrow_mut().insert(number, answer);
        Open { questions: self, number }
    }

    /// An answer has come.
    pub fn answered(&self, number: u64, answer: T) {
        if let Some(waiting) = self.open.borrow_mut().remove(&number) {
            waiting.send(answer);
        }
    }
}

/// A question without an answer. It is forgotten when no task waits for it any more.
pub struct Open<'a, T> {
    questions: &'a Questions<T>,
    /// Its number.
    pub number: u64,
}

impl<T> Drop for Open<'_, T> {
    fn drop(&mut self) {
        self.questions.open.borrow_mut().remove(&self.number);
    }
}
