//! Counts the requests of a session, and measures the time until their replies.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::meters::{Listener, Meters, RequestKind};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::{Instant, now, turn_began};

/// Identifies this protocol in the metrics of requests.
pub struct Native;

impl RequestKind<Native> for Kind {
    const LISTENER: Listener = Listener::NATIVE;

    fn number(self) -> u8 {
        self as u8
    }
}

/// The requests of a session that wait for their replies, with their start times.
pub struct Timing {
    meters: Rc<Meters>,
    /// The request that is being handled, until its reply. It may be handled several times.
    current: Cell<Option<(u32, Kind, Instant)>>,
    /// The requests whose replies come later, by number. A produce has its time in its ticket instead.
    waiting: RefCell<BTreeMap<u32, (Kind, Instant)>>,
}

impl Timing {
    /// Creates the timing of a new session.
    pub fn new(meters: &Rc<Meters>) -> Timing {
        Timing { meters: Rc::clone(meters), current: Cell::default(), waiting: RefCell::default() }
    }

    /// Notes that a handler is called, perhaps again for the same request.
    pub fn begin(&self, number: u32, kind: Kind) {
        if self.current.get().is_none() {
            self.meters.requested(kind);
            self.current.set(Some((number, kind, turn_began())));
        }
    }

    /// Notes that the handler is done with the request.
    pub fn end(&self) {
        if let Some((number, kind, began)) = self.current.take()
            && !matches!(kind, Kind::Produce | Kind::Credit | Kind::Want)
        {
            self.waiting.borrow_mut().insert(number, (kind, began));
        }
    }

    /// The ticket for the current request, which is a produce: its number, and when it began.
    pub fn ticket(&self) -> u64 {
        let (number, _, began) = self.current.get().expect("a handler runs");
        u64::from(micros(began)) << 32 | u64::from(number)
    }

    /// Records the latency of the produce with this ticket, before its reply. Returns its request number.
    pub fn redeem(&self, ticket: u64, error: Option<ErrorCode>) -> u32 {
        let after = Duration::from_micros(micros(now()).wrapping_sub((ticket >> 32) as u32).into());
        self.record(Kind::Produce, after, error);
        // A batch that was sent again can be acknowledged while its handler runs.
        self.current.set(self.current.get().filter(|(number, ..)| *number != ticket as u32));
        ticket as u32
    }

    /// Records the latency of a reply. Later frames of a subscription have the same number, and do not count.
    pub fn replied(&self, number: u32, error: Option<ErrorCode>) {
        let request = match self.current.get() {
            Some((current, kind, began)) if current == number => self.current.take().and(Some((kind, began))),
            _ => self.waiting.borrow_mut().remove(&number),
        };
        request.inspect(|(kind, began)| self.record(*kind, began.elapsed(), error));
    }

    fn record(&self, kind: Kind, after: Duration, error: Option<ErrorCode>) {
        self.meters.replied(kind, after);
        error.inspect(|error| self.meters.failed(kind, error));
    }
}

/// A time in microseconds. The value wraps after 71 minutes, and no request waits that long.
fn micros(at: Instant) -> u32 {
    (at.as_nanos() / 1_000) as u32
}
