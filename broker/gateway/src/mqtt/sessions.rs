//! The sessions of the cluster: a copy of their compacted topic.
//!
//! Each connection writes a key of its own. The offset of its first record is its epoch, and of the
//! connections with one client id, the one with the highest epoch has the session. So the log decides, no
//! coordinator is needed, and a late write of an earlier connection changes only a key that does not count.
//!
//! Invariant: `Sessions::store` succeeds only if no later connection had claimed the session before the
//! record. So a later connection finds all that the earlier one has confirmed. Tested by
//! `a_connection_that_was_replaced_confirms_nothing`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_engine::ops::gateways::Run;
use ringlog_client::{ConsumedRecord, Record};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{Notify, sleep};

use crate::limits::RETRY_AFTER;
use crate::mqtt::codec::{Fault, Reason};
use crate::mqtt::entry::{Entry, Positions, State};
use crate::mqtt::limits::MAX_SESSION_BYTES;
use crate::mqtt::log::Log;
use crate::refusal::Refusal;
use crate::state::Gateway;

/// The prefix of the key of a mark, before the node and its start. A mark says how far that node has passed
/// records to its clients.
const MARK: &str = "mark:";

/// An entry in the table.
#[derive(Clone)]
pub struct Known {
    /// The number of the entry's connection.
    pub connection: u64,
    pub entry: Rc<Entry>,
    bytes: usize,
}

/// The claim of a connection of this node.
pub struct Hold {
    pub client: Rc<str>,
    pub connection: u64,
    /// The epoch is known when the table has the connection's first record.
    pub epoch: Cell<Option<i64>>,
    /// The connection has sent a record.
    pub has_written: Cell<bool>,
    is_lost: Cell<bool>,
    lost: Notify,
}

impl Hold {
    pub fn check(&self) -> Result<(), Fault> {
        if self.is_lost.get() && !mutant("stale-session-stored") {
            Err(Reason::SessionTakenOver.because("another connection has its client id"))
        } else {
            Ok(())
        }
    }

    /// Waits until the session belongs to another connection, or has been ended by another node.
    pub async fn lost(&self) -> Fault {
        loop {
            match self.check() {
                Ok(()) => self.lost.notified().await,
                Err(fault) => return fault,
            }
        }
    }
}

pub struct Sessions {
    pub log: Log,
    /// The entries of each client id, in the order of their epochs.
    entries: RefCell<BTreeMap<Rc<str>, Vec<Known>>>,
    marks: RefCell<BTreeMap<Run, Positions>>,
    /// The claims of this node's connections, by connection number.
    holds: RefCell<BTreeMap<u64, Rc<Hold>>>,
    bytes: Cell<usize>,
}

pub fn unavailable(refusal: Refusal) -> Fault {
    Reason::ServerUnavailable.because(refusal)
}

impl Sessions {
    pub fn new(log: Log) -> Sessions {
        Sessions {
            log,
            entries: Default::default(),
            marks: Default::default(),
            holds: Default::default(),
            bytes: Default::default(),
        }
    }

    /// Applies a record to the table. A record that this version cannot read stays in the topic, and has no
    /// effect.
    pub fn apply(&self, record: &ConsumedRecord) -> Option<()> {
        let key = str::from_utf8(record.key.as_ref()?).ok()?;
        if let Some((node, start)) = key.strip_prefix(MARK).and_then(|rest| rest.split_once(':')) {
            let run = Run { node: node.parse().ok()?, start: start.parse().ok()? };
            let mut marks = self.marks.borrow_mut();
            return match &record.value {
                Some(text) => marks.insert(run, serde_json::from_slice(text).ok()?).map(drop),
                None => marks.remove(&run).map(drop),
            };
        }
        let (connection, client) = key.split_once(':')?;
        let connection = u64::from_str_radix(connection, 16).ok()?;
        let new = match &record.value {
            Some(text) => {
                let entry: Entry = serde_json::from_slice(text).ok()?;
                let entry = Rc::new(Entry { epoch: entry.epoch.or(Some(record.offset)), ..entry });
                Some(Known { connection, entry, bytes: key.len() + text.len() })
            }
            None => None,
        };
        self.replace(client, connection, new);
        Some(())
    }

    fn replace(&self, client: &str, connection: u64, new: Option<Known>) {
        let mut entries = self.entries.borrow_mut();
        let holds = self.holds.borrow();
        let (client, mut all) =
            entries.remove_entry(client).unwrap_or_else(|| (client.into(), Vec::with_capacity(1)));
        all.extract_if(.., |known| known.connection == connection)
            .for_each(|old| self.bytes.update(|bytes| bytes - old.bytes));
        self.bytes.update(|bytes| bytes + new.as_ref().map_or(0, |new| new.bytes));
        all.extend(new);
        all.sort_by_key(|known| known.entry.epoch);
        for hold in all
            .iter()
            .map(|known| known.connection)
            .chain([connection])
            .filter_map(|number| holds.get(&number))
        {
            let own = all.iter().position(|known| known.connection == hold.connection);
            own.inspect(|own| hold.epoch.set(all[*own].entry.epoch));
            // The claim of another user counts only if it was granted.
            let replaces =
                |later: &Known, own: &Entry| later.entry.user == own.user || later.entry.state.is_some();
            if own.is_none_or(|own| {
                all[own].entry.left_ms.is_some()
                    || all[own + 1..].iter().any(|later| replaces(later, &all[own].entry))
            }) {
                hold.is_lost.set(true);
                hold.lost.notify_all();
            }
        }
        if !all.is_empty() {
            entries.insert(client, all);
        }
    }

    /// The entries of a client, the oldest first.
    pub fn of(&self, client: &str) -> Vec<Known> {
        self.entries.borrow().get(client).cloned().unwrap_or_default()
    }

    /// The entry of a connection of this node.
    pub fn own(&self, hold: &Hold) -> Option<Known> {
        self.entries
            .borrow()
            .get(&hold.client)?
            .iter()
            .find(|known| known.connection == hold.connection)
            .cloned()
    }

    /// Visits the entries of each client.
    pub fn visit(&self, mut visit: impl FnMut(&Rc<str>, &[Known])) {
        self.entries.borrow().iter().for_each(|(client, all)| visit(client, all));
    }

    pub fn is_full(&self) -> bool {
        self.bytes.get() >= MAX_SESSION_BYTES
    }

    pub fn mark(&self, run: Run) -> Option<Positions> {
        self.marks.borrow().get(&run).cloned()
    }

    pub fn runs_with_marks(&self) -> Vec<Run> {
        self.marks.borrow().keys().copied().collect()
    }

    /// The state of an entry, with the mark of its node applied.
    pub fn state_of(&self, entry: &Entry) -> Option<State> {
        let mut state = entry.state.clone()?;
        for (topic, marks) in self.mark(entry.run).filter(|_| state.is_idle).into_iter().flatten() {
            state
                .next
                .get_mut(&topic)
                .into_iter()
                .flatten()
                .zip(marks)
                .for_each(|(own, mark)| *own = mark.max(*own));
        }
        Some(State { is_idle: false, ..state })
    }

    /// Watches the entries of a connection of this node, until [`Sessions::release`].
    pub fn hold(&self, client: &str, connection: u64) -> Rc<Hold> {
        let hold = Rc::new(Hold {
            client: client.into(),
            connection,
            epoch: Default::default(),
            has_written: Default::default(),
            is_lost: Default::default(),
            lost: Default::default(),
        });
        self.holds.borrow_mut().insert(connection, Rc::clone(&hold));
        hold
    }

    /// Whether a connection of this node still holds its claim.
    pub fn is_held(&self, connection: u64) -> bool {
        self.holds.borrow().contains_key(&connection)
    }

    pub fn release(&self, hold: &Hold) {
        self.holds.borrow_mut().remove(&hold.connection);
    }

    /// Waits until all connections of this node have released their claims.
    pub async fn all_released(&self) {
        while !self.holds.borrow().is_empty() {
            sleep(RETRY_AFTER / 10).await;
        }
    }

    /// Writes a record, and waits until this table has it.
    async fn append(&self, gateway: &Gateway, key: String, json: Option<Vec<u8>>) -> Result<(), Refusal> {
        let record =
            json.map_or_else(|| Record::tombstone(key.clone()), |json| Record::new(json).key(key.clone()));
        let stored = gateway.store_as_node(&self.log.topic, record.partition(0)).await?.await?;
        self.log.reaches(stored.offset + 1).await;
        Ok(())
    }

    /// Writes or removes the entry of a connection.
    pub async fn write(
        &self,
        gateway: &Gateway,
        (client, connection): (&str, u64),
        entry: Option<&Entry>,
    ) -> Result<(), Refusal> {
        let json = entry.map(|entry| serde_json::to_vec(entry).expect("it is plain data"));
        Box::pin(self.append(gateway, format!("{connection:016x}:{client}"), json)).await
    }

    /// Writes the entry of a connection that has its session.
    pub async fn store(&self, gateway: &Gateway, hold: &Hold, entry: &Entry) -> Result<(), Fault> {
        hold.check()?;
        hold.has_written.set(true);
        self.write(gateway, (&hold.client, hold.connection), Some(entry)).await.map_err(unavailable)?;
        hold.check()
    }

    /// Whether a connection still has its session. Only a write shows that: a leader that was paused would
    /// answer a request with its old log end. So this removes a key that no connection has.
    pub async fn confirm(&self, gateway: &Gateway, hold: &Hold) -> bool {
        hold.check().is_ok()
            && self.write(gateway, (&hold.client, 0), None).await.is_ok()
            && hold.check().is_ok()
    }

    /// Writes or removes the mark of a node.
    pub async fn write_mark(
        &self,
        gateway: &Gateway,
        run: Run,
        mark: Option<&Positions>,
    ) -> Result<(), Refusal> {
        let json = mark.map(|mark| serde_json::to_vec(mark).expect("it is plain data"));
        self.append(gateway, format!("{MARK}{}:{}", run.node, run.start), json).await
    }
}
