//! The state that the producers and consumers of one worker share, and their channel to the coordinator.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use hdrhistogram::Histogram;

use super::plan::{Control, Plan};
use super::recorder::{BUCKET_NS, Recorder};
use super::scope::Scope;
use crate::executor::{now_ns, sleep_until};
use crate::stamp::Stamp;
use crate::target::{Description, Extent, TargetError};
use crate::verify::{Account, Ledger};

/// The extents of all topics, in the order of the plan.
pub type Extents = Vec<Vec<Extent>>;

/// An event of a worker.
#[derive(Debug)]
pub enum Event {
    /// The worker cannot continue.
    Failed(String),
    /// The worker is connected.
    Connected(Box<Description>),
    /// The topics exist.
    Prepared(Result<Extents, TargetError>),
    /// Producers and consumers are open.
    Ready,
    /// An error that ends the run, unless the run is to continue after errors.
    Trouble(String),
    /// A consumer receives nothing more. Reported for each consumer, also after other errors.
    ConsumerEnded(String),
    /// All producers have ended, and every record has an answer.
    Published,
    /// The current contents of the topics.
    Looked(Result<Extents, TargetError>),
    /// Every consumer has read to its end.
    Consumed,
    /// What was sent and received.
    Done(Box<Books>),
    /// The worker has ended.
    Closed,
}

/// What a worker's producers have sent, and what its consumers have received.
#[derive(Clone, Debug, Default)]
pub struct Books {
    /// The sent records, for each producer and partition.
    pub accounts: Vec<Account>,
    /// The received records, for each consumer.
    pub ledgers: Vec<Ledger>,
}

/// A consumer, as its worker sees it.
pub trait Reads {
    /// Whether the consumer has read everything that it must read.
    fn is_at_its_end(&self) -> bool;
}

/// What the producers and consumers of a worker share.
pub struct Worker {
    pub plan: Arc<Plan>,
    pub control: Arc<Control>,
    pub index: u32,
    pub events: flume::Sender<(u32, Event)>,
    pub recorder: RefCell<Recorder>,
    /// Records without an answer.
    pub outstanding: Cell<u64>,
    /// Producers that still send records.
    pub publishing: Cell<usize>,
    pub published: Cell<bool>,
    pub has_reported_error: Cell<bool>,
    /// The scopes of three groups of tasks: producers; collectors of acks; consumers and the clock.
    pub publishers: Scope,
    pub collecting: Scope,
    pub consumers: Scope,
    pub readings: RefCell<Vec<Rc<dyn Reads>>>,
}

impl Worker {
    /// The numbers below `count` that belong to this worker.
    pub fn mine(&self, count: u32) -> impl Iterator<Item = u32> + use<> {
        (self.index..count).step_by(self.plan.threads as usize)
    }

    /// Sends an event to the coordinator.
    pub fn say(&self, event: Event) {
        // If the coordinator has ended, it does not need the event.
        let _ = self.events.send((self.index, event));
    }

    /// Closes the buckets of seconds without events.
    pub async fn tick(&self, measure_ns: u64) {
        let mut next = measure_ns + BUCKET_NS;
        loop {
            sleep_until(next).await;
            self.recorder.borrow_mut().at(now_ns());
            next += BUCKET_NS;
        }
    }

    /// Notes that a producer sends no more records.
    pub fn producer_ended(&self) {
        self.publishing.set(self.publishing.get() - 1);
        self.look_whether_published();
    }

    /// Reports once when every producer has ended and every record has an answer.
    pub fn look_whether_published(&self) {
        if self.publishing.get() == 0 && self.outstanding.get() == 0 && !self.published.replace(true) {
            self.say(Event::Published);
        }
    }

    /// Reports when every consumer has read to its end.
    pub fn look_whether_consumed(&self) {
        if self.readings.borrow().iter().all(|reading| reading.is_at_its_end()) {
            self.say(Event::Consumed);
        }
    }

    /// Reports an error that should end the run. Only the first one is reported.
    pub fn report_error(&self, message: String) {
        if !self.has_reported_error.replace(true) {
            self.say(Event::Trouble(message));
        }
    }

    /// Reports that a consumer cannot continue.
    pub fn consumer_ended(&self, words: String) {
        self.say(Event::ConsumerEnded(words));
    }

    pub fn measures(&self, due_ns: u64) -> bool {
        self.recorder.borrow().measures(due_ns)
    }

    pub fn note_lateness(&self, begun_ns: u64, due_ns: u64, lateness_ns: u64) {
        if let Some(bucket) = self.recorder.borrow_mut().event(begun_ns, due_ns) {
            note(&mut bucket.lateness, lateness_ns);
        }
    }

    pub fn note_sent(&self, due_ns: u64, bytes: u64) {
        self.control.sent.fetch_add(1, Ordering::Relaxed);
        if let Some(bucket) = self.recorder.borrow_mut().event(now_ns(), due_ns) {
            bucket.sent += 1;
            bucket.bytes_sent += bytes;
        }
    }

    pub fn note_acked(&self, now_ns: u64, due_ns: u64) {
        if let Some(bucket) = self.recorder.borrow_mut().event(now_ns, due_ns) {
            bucket.acked += 1;
            note(&mut bucket.ack, now_ns.saturating_sub(due_ns));
        }
    }

    pub fn note_failed(&self, due_ns: u64, error: &TargetError, words: impl FnOnce() -> String) {
        self.control.failed.fetch_add(1, Ordering::Relaxed);
        if let Some(bucket) = self.recorder.borrow_mut().event(now_ns(), due_ns) {
            bucket.failed += 1;
            bucket.error(&error.reason, 1);
        }
        if !self.has_reported_error.get() {
            self.report_error(words());
        }
    }

    pub fn note_never_begun(&self, now_ns: u64, due_ns: u64) {
        if let Some(bucket) = self.recorder.borrow_mut().event(now_ns, due_ns) {
            bucket.error(NEVER_BEGUN, 1);
            note(&mut bucket.ack, now_ns.saturating_sub(due_ns));
        }
    }

    pub fn count_error(&self, words: &str, due_ns: u64) {
        if let Some(bucket) = self.recorder.borrow_mut().event(now_ns(), due_ns) {
            bucket.error(words, 1);
        }
    }

    /// Counts a received record. Its due time decides whether it is measured, as on the producer's side. For
    /// a record of an earlier run, the time of receipt decides.
    pub fn note_received(&self, now_ns: u64, stamp: &Stamp, bytes: u64) {
        let live = stamp.run == self.plan.run;
        let counted_as_of = if live { stamp.due_ns } else { now_ns };
        if let Some(bucket) = self.recorder.borrow_mut().event(now_ns, counted_as_of) {
            bucket.received += 1;
            bucket.bytes_received += bytes;
            if live {
                note(&mut bucket.end_to_end, now_ns.saturating_sub(stamp.due_ns));
            }
        }
    }
}

/// The histogram resizes itself, and accepts every u64.
fn note(histogram: &mut Histogram<u64>, nanos: u64) {
    histogram.record(nanos).expect("a histogram that resizes takes every time");
}

/// The error for records that were due but never given to the client.
pub const NEVER_BEGUN: &str = "due before the end, but never sent because the target was too slow";
