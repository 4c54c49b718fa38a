//! The workers that wait for a record, in the order of their arrival. Only the first one watches the queue,
//! so a new record wakes only one worker.

use std::cell::RefCell;
use std::collections::VecDeque;

use ringlog_queue::Worker;
use ringlog_reactor::Notify;

#[derive(Default)]
pub(super) struct Line(RefCell<VecDeque<(Worker, Notify)>>);

/// A worker's place in the line. Dropping it removes the worker from the line.
pub(super) struct Place<'a>(&'a Line, Worker);

impl Line {
    pub fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Waits until the worker is the first in the line. `turn` wakes the worker then.
    pub async fn first_place(&self, worker: Worker, turn: &Notify) -> Place<'_> {
        self.0.borrow_mut().push_back((worker, turn.clone()));
        let place = Place(self, worker);
        if self.0.borrow().len() > 1 {
            turn.notified().await;
        }
        place
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut line = self.0.0.borrow_mut();
        let at = line.iter().position(|(worker, _)| *worker == self.1).expect("it has a place");
        line.remove(at);
        if let Some((_, turn)) = line.front().filter(|_| at == 0) {
            turn.notify_all();
        }
    }
}
