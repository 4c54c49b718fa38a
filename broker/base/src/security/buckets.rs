//! What the clients of a quota have used, on all cores of the node. A rate that is divided among the cores
//! would punish a client with one connection.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ringlog_reactor::{Instant, now};
use ringlog_security::access::{Entity, Rate};

use crate::limits::QUOTA_WINDOW;

/// The use of one quota.
#[derive(Debug)]
pub struct Bucket {
    per_second: f64,
    created: Instant,
    /// The time that all use would have taken at this rate, in nanoseconds after `created`.
    paid_until: AtomicU64,
}

impl Bucket {
    /// Counts bytes, requests or partitions.
    pub fn charge(&self, amount: usize) {
        let (age, cost) = (self.created.elapsed().as_nanos() as u64, self.nanos_for(amount));
        let _ =
            self.paid_until.fetch_update(Relaxed, Relaxed, |until| Some(until.max(age).saturating_add(cost)));
    }

    /// Takes a charge back.
    pub fn refund(&self, amount: usize) {
        let cost = self.nanos_for(amount);
        let _ = self.paid_until.fetch_update(Relaxed, Relaxed, |until| Some(until.saturating_sub(cost)));
    }

    /// What the bucket's clients may use in one [`QUOTA_WINDOW`].
    pub fn portion(&self) -> usize {
        (self.per_second * QUOTA_WINDOW.as_secs_f64()).ceil() as usize
    }

    fn nanos_for(&self, amount: usize) -> u64 {
        (amount as f64 * 1e9 / self.per_second) as u64
    }

    /// How long the bucket's clients must wait.
    pub fn debt(&self) -> Duration {
        Duration::from_nanos(self.paid_until.load(Relaxed))
            .saturating_sub(self.created.elapsed() + QUOTA_WINDOW)
    }
}

/// The buckets by key and limit, so that a changed limit begins without a debt.
type ByLimit<K> = BTreeMap<(K, u64), Arc<Bucket>>;

/// All buckets, and their number after the unused ones were last removed.
#[derive(Debug)]
pub struct Buckets<K = (Entity, Rate)>(Mutex<(ByLimit<K>, usize)>);

impl<K> Default for Buckets<K> {
    fn default() -> Buckets<K> {
        Buckets(Mutex::default())
    }
}

impl Buckets {
    /// The bucket that these clients share. A debt stays when they disconnect.
    pub fn of(&self, clients: Entity, rate: Rate, per_second: f64) -> Arc<Bucket> {
        self.by_key((clients, rate), per_second)
    }
}

impl<K: Ord> Buckets<K> {
    /// The bucket that all cores share for this key.
    pub fn by_key(&self, key: K, per_second: f64) -> Arc<Bucket> {
        let (all, kept) = &mut *self.0.lock().expect("no holder panics");
        if all.len() > 2 * *kept + 100 {
            all.retain(|_, bucket| Arc::strong_count(bucket) > 1 || !bucket.debt().is_zero());
            *kept = all.len();
        }
        let new = || Arc::new(Bucket { per_second, created: now(), paid_until: AtomicU64::new(0) });
        Arc::clone(all.entry((key, per_second.to_bits())).or_insert_with(new))
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;
    use ringlog_security::access::Name;

    use super::*;

    #[test]
    fn a_bucket_is_kept_while_it_has_a_client_or_a_debt() {
        Simulation::new(1).run(async {
            let buckets = Buckets::default();
            let of = |user: usize| {
                buckets.of(Entity { user: Name::Is(user.to_string()), client: Name::Any }, Rate::Produce, 1.0)
            };
            let used = of(0);
            of(1).charge(30);
            of(1).refund(10);
            (2..1000).for_each(|user| drop(of(user)));
            assert!((3..200).contains(&buckets.0.lock().unwrap().0.len()));
            assert!(Arc::ptr_eq(&used, &of(0)));
            assert_eq!(of(1).debt() + QUOTA_WINDOW, Duration::from_secs(20));
        });
    }
}
