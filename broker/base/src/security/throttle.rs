//! The quotas of one client. A request is counted when it is served, and the next one of its kind waits until
//! the rate is kept (KIP-219).
//!
//! The connections of one quota take turns. Each waits for the debt that there was after its own last
//! request, and not for what others have used since. So no request waits longer than a reply has stated.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_reactor::{Instant, now, sleep};
use ringlog_security::access::Rate;

use super::buckets::Bucket;
use super::caller::{Caller, Proof};
use super::state::Security;
use crate::limits::QUOTA_WINDOW;

/// The quotas of one client.
pub struct Throttle {
    security: Rc<Security>,
    pub caller: Arc<Caller>,
    /// The client's bucket for each rate, as of this version of the quotas.
    buckets: RefCell<Vec<Option<Arc<Bucket>>>>,
    version: Cell<u64>,
    /// For each rate, when the next request may be served.
    turns: Cell<[Option<Instant>; Rate::ALL.len()]>,
}

impl Throttle {
    /// Creates the throttle of a client on this core.
    pub fn new(security: &Rc<Security>, caller: Arc<Caller>) -> Throttle {
        Throttle {
            security: Rc::clone(security),
            caller,
            buckets: Default::default(),
            version: Default::default(),
            turns: Default::default(),
        }
    }

    fn with<T>(&self, rate: Rate, work: impl FnOnce(&Bucket) -> T) -> Option<T> {
        if !self.security.has_quotas() {
            return None;
        }
        if self.version.get() != self.security.version() {
            self.refresh();
        }
        self.buckets.borrow()[rate as usize].as_deref().map(work)
    }

    /// Finds the client's buckets again, after a change of the quotas.
    fn refresh(&self) {
        self.version.set(self.security.version());
        self.buckets.replace(Rate::ALL.iter().map(|rate| self.find(*rate)).collect());
        self.turns.take();
    }

    fn find(&self, rate: Rate) -> Option<Arc<Bucket>> {
        // A gateway charges its own clients.
        if self.caller.proof == Proof::Gateway {
            return None;
        }
        let (clients, limit) =
            self.security.access().quotas.find(&self.caller.principal.user, &self.caller.client, rate)?;
        Some(self.security.node().buckets.of(clients, rate, limit))
    }

    /// Whether the client has no quota for any of these.
    pub fn is_unlimited<const N: usize>(&self, rates: [Rate; N]) -> bool {
        rates.into_iter().all(|rate| self.with(rate, |_| ()).is_none())
    }

    /// How much one request should take at most, because the other clients of its quota wait for that.
    pub fn portion(&self, rate: Rate) -> usize {
        self.with(rate, Bucket::portion).unwrap_or(usize::MAX)
    }

    /// Counts bytes, requests or partitions.
    #[inline]
    pub fn charge(&self, rate: Rate, amount: usize) {
        self.with(rate, |bucket| {
            bucket.charge(amount);
            if amount > 0 {
                self.take_turn(rate, bucket);
            }
        });
    }

    /// Schedules the next request for when the quota's present debt is paid off.
    fn take_turn(&self, rate: Rate, bucket: &Bucket) -> Instant {
        let (mut turns, at) = (self.turns.get(), now() + bucket.debt());
        turns[rate as usize] = Some(at);
        self.turns.set(turns);
        at
    }

    /// Takes back what was counted for a request that is not served.
    pub fn refund(&self, rate: Rate, amount: usize) {
        self.with(rate, |bucket| bucket.refund(amount));
    }

    /// How long the client's next request has to wait.
    #[inline]
    pub fn pause(&self, rate: Rate) -> Duration {
        let pause = |bucket: &Bucket| {
            let turn = self.turns.get()[rate as usize];
            // The first request of a connection waits too. Otherwise a client could connect for each one.
            let turn = turn.unwrap_or_else(|| self.take_turn(rate, bucket));
            bucket.debt().min(turn.saturating_since(now()))
        };
        self.with(rate, pause).unwrap_or_default()
    }

    /// The whole pause for a reply, in milliseconds: that of this rate, or that of the requests.
    pub fn stated_ms(&self, rate: Rate) -> i32 {
        let pause = self.pause(rate).max(self.pause(Rate::Requests));
        i32::try_from(pause.as_micros().div_ceil(1000)).unwrap_or(i32::MAX)
    }

    /// Waits until the client is within its quota, and then counts this amount.
    pub async fn take(&self, rate: Rate, amount: usize) {
        while !self.pause(rate).is_zero() {
            self.wait(rate).await;
        }
        self.charge(rate, amount);
    }

    /// Waits for the [`pause`](Throttle::pause), or for its first part: the quota may change meanwhile.
    pub async fn wait(&self, rate: Rate) {
        let pause = self.pause(rate).min(QUOTA_WINDOW);
        *self.security.counts.borrow_mut().throttled.entry(rate).or_default() += pause;
        sleep(pause).await;
    }
}
