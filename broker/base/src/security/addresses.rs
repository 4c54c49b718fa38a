//! Counts connections and failed authentications by address. Many users may share an address, so failures
//! cause a pause and never a ban.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use ringlog_reactor::{Instant, now};

use crate::limits::{
    FAILED_LOGIN_PAUSE, FAILURES_KEPT_FOR, MAX_CONNECTIONS, MAX_FAILING_ADDRESSES, MAX_LOGIN_PAUSE,
    QUICK_FAILURES,
};

/// A connection counts for its address until this is dropped.
pub type Counted = Arc<()>;

/// The connections and failed authentications of each address.
#[derive(Debug, Default)]
pub struct Addresses {
    /// The connections of each address, and the number of addresses after the unused ones were last removed.
    connections: Mutex<(BTreeMap<IpAddr, Weak<()>>, usize)>,
    /// The number of failed authentications of each address, and the time of the last one.
    failures: Mutex<BTreeMap<IpAddr, (u64, Instant)>>,
}

impl Addresses {
    /// Counts a connection, unless the address has `most` already.
    pub fn connect(&self, address: IpAddr, most: usize) -> Option<Counted> {
        let (connections, kept) = &mut *self.connections.lock().expect("no holder panics");
        if connections.len() > *kept + MAX_CONNECTIONS {
            connections.retain(|_, open| open.strong_count() > 0);
            *kept = connections.len();
        }
        let open = connections.entry(address).or_default();
        let counted = open.upgrade().unwrap_or_default();
        *open = Arc::downgrade(&counted);
        (open.strong_count() <= most).then_some(counted)
    }

    /// Counts a failed authentication, and returns how long its answer waits.
    pub fn fail(&self, address: IpAddr) -> Duration {
        let (mut failures, now) = (self.failures.lock().expect("no holder panics"), now());
        failures.retain(|_, (_, last)| now - *last < FAILURES_KEPT_FOR);
        if failures.len() >= MAX_FAILING_ADDRESSES && !failures.contains_key(&address) {
            return MAX_LOGIN_PAUSE;
        }
        let count = failures.get(&address).map_or(1, |(count, _)| count + 1);
        failures.insert(address, (count, now));
        Duration::from_secs(count.saturating_sub(QUICK_FAILURES)).clamp(FAILED_LOGIN_PAUSE, MAX_LOGIN_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor::sleep;
    use ringlog_reactor_sim::Simulation;

    use super::*;

    #[test]
    fn an_address_gets_another_connection_when_one_has_ended() {
        let (addresses, a, b) = (Addresses::default(), [1; 4].into(), [2; 4].into());
        let [first, second, third] = [(); 3].map(|()| addresses.connect(a, 2));
        assert!(first.is_some() && second.is_some() && third.is_none());
        assert!(addresses.connect(b, 2).is_some());
        drop(first);
        assert!(addresses.connect(a, 2).is_some());
    }

    #[test]
    fn failures_count_for_their_address_and_are_forgotten() {
        Simulation::new(1).run(async {
            let (addresses, a, b) = (Addresses::default(), [1; 4].into(), [2; 4].into());
            assert_eq!((0..100).map(|_| addresses.fail(a)).max(), Some(MAX_LOGIN_PAUSE));
            assert_eq!(addresses.fail(b), FAILED_LOGIN_PAUSE);
            sleep(FAILURES_KEPT_FOR).await;
            assert_eq!(addresses.fail(a), FAILED_LOGIN_PAUSE);
        });
    }

    #[test]
    fn addresses_without_a_connection_are_forgotten_and_the_others_are_not() {
        let (addresses, stays) = (Addresses::default(), [1; 4].into());
        let _open = addresses.connect(stays, 1);
        for number in 0..3 * MAX_CONNECTIONS as u32 {
            addresses.connect(number.to_be_bytes().into(), 1);
        }
        assert!(addresses.connections.lock().unwrap().0.len() <= MAX_CONNECTIONS + 2);
        assert!(addresses.connect(stays, 1).is_none());
    }

    #[test]
    fn when_too_many_addresses_fail_new_ones_get_the_longest_pause() {
        Simulation::new(1).run(async {
            let addresses = Addresses::default();
            let fail = |number: usize| addresses.fail((number as u32).to_be_bytes().into());
            assert_eq!((0..MAX_FAILING_ADDRESSES).map(fail).max(), Some(FAILED_LOGIN_PAUSE));
            assert_eq!([MAX_FAILING_ADDRESSES, 0].map(fail), [MAX_LOGIN_PAUSE, FAILED_LOGIN_PAUSE]);
        });
    }
}
