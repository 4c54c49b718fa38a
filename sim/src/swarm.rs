//! Many runs on several threads. Each thread runs one simulation at a time.

use std::ops::ControlFlow;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use crate::run::{Order, RunOutcome, run};
use crate::tally::Tally;

/// How many events are printed for a failed run, by default.
pub const EVENTS: usize = 60;

type Orders = Arc<Mutex<Box<dyn Iterator<Item = Order> + Send>>>;

/// Runs the orders on `jobs` threads, until there are no more or `each` returns `Break`. The outcomes are in
/// no fixed order.
pub fn run_all(
    orders: impl Iterator<Item = Order> + Send + 'static,
    jobs: usize,
    mut each: impl FnMut(RunOutcome) -> ControlFlow<()>,
) -> Tally {
    let orders: Orders = Arc::new(Mutex::new(Box::new(orders)));
    let (sender, outcomes) = channel();
    (0..jobs.max(1)).for_each(|_| start(&orders, &sender));
    drop(sender);
    let mut tally = Tally::default();
    for outcome in outcomes {
        tally.add(&outcome);
        if each(outcome).is_break() {
            *orders.lock().unwrap_or_else(PoisonError::into_inner) = Box::new(std::iter::empty());
        }
    }
    tally
}

/// Repeats a run, and keeps this many of its last events.
pub fn repeat(outcome: &RunOutcome, events: usize) -> RunOutcome {
    let order = Order { events, twice: false, ..outcome.order };
    let mut repeated = None;
    run_all(std::iter::once(order), 1, |again| {
        repeated = Some(again);
        ControlFlow::Continue(())
    });
    // Some violations need two runs. The repeated run does not show them, so they are copied from the first
    // outcome.
    let violations = outcome.violations.clone();
    let mut repeated = repeated.unwrap_or_else(|| outcome.clone());
    if repeated.violations.is_empty() {
        repeated.violations = violations;
    }
    repeated
}

fn start(orders: &Orders, sender: &Sender<RunOutcome>) {
    let (orders, sender) = (Arc::clone(orders), sender.clone());
    thread::spawn(move || {
        loop {
            let next = orders.lock().unwrap_or_else(PoisonError::into_inner).next();
            let Some(order) = next else { return };
            if sender.send(run(order)).is_err() {
                return;
            }
        }
    });
}
