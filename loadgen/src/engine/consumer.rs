//! A consumer: receives, verifies and measures records.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::atomic::Ordering;

use super::worker::{Reads, Worker};
use crate::executor::now_ns;
use crate::target::{Extent, Incoming, Subscriber, TargetError};
use crate::verify::{Ledger, MAX_FAULTS};

/// The next offset of a partition that another consumer reads. It is larger than every end offset.
const NOT_MINE: u64 = u64::MAX;

/// The state of a consumer, which is also read after its end.
pub struct Reading {
    index: u32,
    worker: Rc<Worker>,
    /// The index of the consumer's topic in the plan.
    pub topic: usize,
    /// The next offset of each partition of the topic; `NOT_MINE` for the partitions of other consumers.
    next: RefCell<Vec<u64>>,
    /// Where to stop in each partition, when that is known.
    until: RefCell<Option<Vec<Extent>>>,
    ledger: RefCell<Ledger>,
}

impl Reading {
    /// Creates consumer `index`, which starts at these offsets.
    pub fn new(index: u32, worker: &Rc<Worker>, topic: usize, from: &[(u32, u64)]) -> Rc<Reading> {
        let partitions = from.iter().map(|(partition, _)| *partition as usize + 1).max().unwrap_or(0);
        let mut next = vec![NOT_MINE; partitions];
        from.iter().for_each(|(partition, offset)| next[*partition as usize] = *offset);
        Rc::new(Reading {
            index,
            worker: Rc::clone(worker),
            topic,
            next: RefCell::new(next),
            until: RefCell::new(None),
            ledger: RefCell::default(),
        })
    }

    /// Receives records until the future is dropped.
    pub async fn run(self: Rc<Self>, mut subscriber: impl Subscriber) {
        let mut records: Vec<Incoming> = Vec::new();
        loop {
            match subscriber.next(&mut records).await {
                Ok(()) => self.take(&records),
                Err(error) => return self.report_error(&error),
            }
            records.clear();
        }
    }

    /// Reports an error that ends the consumer.
    pub fn report_error(&self, error: &TargetError) {
        self.worker.consumer_ended(format!("consumer {}: {error}", self.index));
    }

    fn take(&self, records: &[Incoming]) {
        let now_ns = now_ns();
        let mut ledger = self.ledger.borrow_mut();
        let mut next = self.next.borrow_mut();
        let faults_before = ledger.faults();
        for record in records {
            if let Some(stamp) = ledger.observe(record) {
                self.worker.note_received(now_ns, &stamp, record.value.len() as u64);
            }
            if let Some(next) = next.get_mut(record.partition as usize) {
                *next = record.offset + 1;
            }
        }
        self.worker.control.received.fetch_add(records.len() as u64, Ordering::Relaxed);
        if faults_before < MAX_FAULTS && ledger.faults() >= MAX_FAULTS {
            let first = ledger.first_problem().unwrap_or_default();
            self.worker.report_error(format!(
                "{} records were damaged, doubled or reordered; the first: {first}",
                ledger.faults()
            ));
        }
        drop((ledger, next));
        if self.until.borrow().is_some() {
            self.worker.look_whether_consumed();
        }
    }

    /// Sets the offsets where the consumer must stop.
    pub fn read_until(&self, ends: Vec<Extent>) {
        *self.until.borrow_mut() = Some(ends);
    }

    /// Takes the ledger of the records that the consumer has received.
    pub fn take_ledger(&self) -> Ledger {
        self.ledger.take()
    }
}

impl Reads for Reading {
    fn is_at_its_end(&self) -> bool {
        let until = self.until.borrow();
        let Some(ends) = &*until else { return false };
        self.next.borrow().iter().zip(ends).all(|(next, extent)| *next >= extent.end)
    }
}
