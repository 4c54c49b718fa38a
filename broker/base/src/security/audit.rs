//! The audit records of a core that wait to be written. `ops/audit.rs` writes them.
//!
//! Invariant: no request waits for its record, and the queue is bounded. So a full disk stops no
//! authentication: the next record that fits says how many are missing.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;

use ringlog_reactor::{Instant, Notify, now, timeout, wall_clock_ms};
use serde::Serialize;

use super::caller::{Caller, Proof};
use crate::limits::{AUDIT_REPEATED_FOR, MAX_AUDIT_RECORDS};

/// The longest text in an audit record. It is limited because clients choose the texts.
const TEXT_BYTES: usize = 400;

/// What a client has done.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Event {
    principal: String,
    address: IpAddr,
    client: String,
    action: String,
    resource: String,
    result: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
}

/// An event that has happened `count` times.
#[derive(Serialize)]
pub struct Record {
    /// The time of the event, in Unix milliseconds.
    #[serde(skip)]
    pub at_ms: i64,
    #[serde(flatten)]
    event: Event,
    count: u64,
    /// The number of events before this one that have no audit record.
    missing: u64,
}

/// Authentications and refusals with a recent record, its time, and how often they were repeated since.
type Repeated = RefCell<BTreeMap<Event, (Instant, u64)>>;

/// The audit records of a core that wait to be written.
pub struct Audit {
    is_on: bool,
    queue: RefCell<Vec<Record>>,
    missing: Cell<u64>,
    of_users: Repeated,
    /// The repeated events of unauthenticated clients. They have less room, and cannot take the room of
    /// users.
    of_strangers: Repeated,
    added: Notify,
}

impl Event {
    fn new(
        caller: &Caller,
        action: &dyn Display,
        resource: &dyn Display,
        (result, reason): (&'static str, &str),
    ) -> Event {
        let [principal, client, action, resource, reason] =
            [&caller.principal, &caller.client as &dyn Display, action, resource, &reason].map(|text| {
                let text = text.to_string();
                text[..text.floor_char_boundary(TEXT_BYTES)].to_owned()
            });
        Event { principal, address: caller.address, client, action, resource, result, reason }
    }
}

impl Audit {
    /// Creates the queue. Unless `is_on`, it records nothing.
    pub fn new(is_on: bool) -> Audit {
        Audit {
            is_on,
            queue: Default::default(),
            missing: Default::default(),
            of_users: Default::default(),
            of_strangers: Default::default(),
            added: Default::default(),
        }
    }

    /// Records a change that is committed.
    pub fn changed(&self, caller: &Caller, action: impl Display, resource: impl Display) {
        if self.is_on {
            self.add(Event::new(caller, &action, &resource, ("done", "")), 1);
        }
    }

    /// Records an authentication, or a refusal with its reason.
    pub fn tried(
        &self,
        caller: &Caller,
        action: impl Display,
        resource: impl Display,
        refusal: Option<&str>,
    ) {
        if !self.is_on {
            return;
        }
        let event =
            Event::new(caller, &action, &resource, refusal.map_or(("done", ""), |why| ("refused", why)));
        let (mut repeated, room) = match caller.proof {
            Proof::None => (self.of_strangers.borrow_mut(), MAX_AUDIT_RECORDS / 4),
            _ => (self.of_users.borrow_mut(), MAX_AUDIT_RECORDS / 2),
        };
        if let Some((_, count)) = repeated.get_mut(&event) {
            *count += 1;
        } else if repeated.len() < room {
            repeated.insert(event.clone(), (now(), 0));
            self.add(event, 1);
        } else {
            // Any client can cause such events, so they must neither fill the disk nor displace changes.
            self.missing.set(self.missing.get() + 1);
        }
    }

    fn add(&self, event: Event, count: u64) {
        let mut queue = self.queue.borrow_mut();
        if queue.len() == MAX_AUDIT_RECORDS {
            return self.missing.set(self.missing.get() + count);
        }
        queue.push(Record { at_ms: wall_clock_ms(), event, count, missing: self.missing.take() });
        assert!(queue.len() <= MAX_AUDIT_RECORDS, "the queue is bounded");
        self.added.notify_all();
    }

    /// Waits for records, and takes all.
    pub async fn take(&self) -> Vec<Record> {
        loop {
            let is_due = |_: &Event, (since, _): &mut (Instant, u64)| now() - *since >= AUDIT_REPEATED_FOR;
            let both = [&self.of_users, &self.of_strangers];
            for repeated in both {
                for (event, (_, count)) in
                    repeated.borrow_mut().extract_if(.., is_due).filter(|(_, (_, count))| *count > 0)
                {
                    self.add(event, count);
                }
            }
            if !self.queue.borrow().is_empty() {
                return self.queue.take();
            }
            if both.iter().all(|repeated| repeated.borrow().is_empty()) {
                self.added.notified().await;
            } else {
                let _ = timeout(AUDIT_REPEATED_FOR / 10, self.added.notified()).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ringlog_reactor_sim::Simulation;

    use super::*;

    fn counts(records: &[Record]) -> Vec<(u64, u64)> {
        records.iter().map(|record| (record.count, record.missing)).collect()
    }

    #[test]
    fn repetitions_are_one_more_record() {
        Simulation::new(1).run(async {
            let (audit, caller) = (Audit::new(true), Caller::new(Default::default(), [1; 4].into(), false));
            (0..5).for_each(|_| audit.tried(&caller, "read", "orders", Some("no rule")));
            assert_eq!(counts(&audit.take().await), [(1, 0)]);
            assert_eq!(counts(&audit.take().await), [(4, 0)]);
        });
    }

    #[test]
    fn failed_logins_leave_room_for_the_login_of_a_user() {
        Simulation::new(1).run(async {
            let (audit, stranger) = (Audit::new(true), Caller::new(Default::default(), [1; 4].into(), false));
            (0..MAX_AUDIT_RECORDS).for_each(|name| audit.tried(&stranger, "login", name, Some("wrong")));
            audit.tried(&Caller { proof: Proof::Certificate, ..stranger }, "login", "certificate", None);
            assert_eq!(audit.take().await.pop().unwrap().event.result, "done");
        });
    }

    #[test]
    fn refusals_of_users_take_at_most_half_of_the_room() {
        Simulation::new(1).run(async {
            let (audit, stranger) = (Audit::new(true), Caller::new(Default::default(), [1; 4].into(), false));
            let user = Caller { proof: Proof::Certificate, ..stranger };
            (0..MAX_AUDIT_RECORDS).for_each(|topic| audit.tried(&user, "read", topic, Some("no rule")));
            assert_eq!(audit.take().await.len(), MAX_AUDIT_RECORDS / 2);
        });
    }

    #[test]
    fn refusals_leave_room_for_changes_and_what_does_not_fit_is_counted() {
        Simulation::new(1).run(async {
            let (audit, caller) = (Audit::new(true), Caller::new(Default::default(), [1; 4].into(), false));
            (0..MAX_AUDIT_RECORDS).for_each(|topic| audit.tried(&caller, "read", topic, Some("no rule")));
            (0..MAX_AUDIT_RECORDS).for_each(|topic| audit.changed(&caller, "create", topic));
            let mut records = audit.take().await;
            let changes = records.iter().filter(|record| record.event.result == "done").count();
            assert_eq!((records.len(), changes), (MAX_AUDIT_RECORDS, MAX_AUDIT_RECORDS * 3 / 4));
            audit.changed(&caller, "create", "last");
            records.extend(audit.take().await);
            let all: u64 = counts(&records).iter().map(|(count, missing)| count + missing).sum();
            assert_eq!(all, 2 * MAX_AUDIT_RECORDS as u64 + 1);
        });
    }
}
