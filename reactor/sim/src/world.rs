//! What all machines of one simulation share: the clock, the random choices, the pending events, and the
//! network.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::time::Duration;

use ringlog_reactor::Random;
use ringlog_reactor::simulated::{FIRST_SIMULATED, HAS_MUTANTS, Key};

use super::disk::SimDisk;
use super::host::{HostState, ProcessId};
use super::net::Net;
use super::trace::Trace;

/// What all machines of one simulation share: the clock, the random choices, the pending events, and the
/// network.
pub(super) struct World {
    nanos: Cell<u64>,
    random: Random,
    trace: Trace,
    next_fd: Cell<RawFd>,
    net: RefCell<Net>,
    hosts: RefCell<Vec<Rc<HostState>>>,
    /// The pending events, ordered by time. The second number of the key separates events with the same time.
    events: RefCell<BTreeMap<(u64, u64), Event>>,
    last_event: Cell<u64>,
    marks: RefCell<BTreeMap<&'static str, u64>>,
    has_short_limits: Cell<bool>,
    mutant: Cell<Option<&'static str>>,
}

/// An operation of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OpRef {
    pub(super) process: ProcessId,
    pub(super) key: Key,
}

/// An event at a certain time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// An operation is due.
    Operation(OpRef),
    /// Checks a socket whose peer is silent.
    Watch(RawFd),
    /// The peer of a socket answers that it does not know the connection.
    Refuse(RawFd),
}

/// Converts a duration to nanoseconds, saturating at `u64::MAX`.
pub(super) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Panics if a test asks for a mutant that cannot be switched on.
pub(super) fn check_mutant(name: Option<&'static str>) {
    assert!(name.is_none() || HAS_MUTANTS, "the mutants are not built in; use --features mutants");
}

impl World {
    pub(super) fn new(seed: u64) -> World {
        World {
            nanos: Cell::new(1_000_000_000),
            random: Random::new(seed),
            trace: Trace::new(),
            next_fd: Cell::new(FIRST_SIMULATED),
            net: RefCell::new(Net::new(seed)),
            hosts: RefCell::default(),
            events: RefCell::default(),
            last_event: Cell::new(0),
            marks: RefCell::default(),
            has_short_limits: Cell::new(false),
            mutant: Cell::new(None),
        }
    }

    pub(super) fn nanos(&self) -> u64 {
        self.nanos.get()
    }

    pub(super) fn random(&self) -> &Random {
        &self.random
    }

    pub(super) fn trace(&self) -> &Trace {
        &self.trace
    }

    /// Adds a description of an event on `host`, if descriptions are kept.
    pub(super) fn log(&self, host: &str, what: impl FnOnce() -> String) {
        if self.trace.is_kept() {
            let seconds = self.nanos.get() as f64 / 1e9;
            self.trace.line(format!("{seconds:.6} s {host} {}", what()));
        }
    }

    /// Adds a line of the test to the events and to the hash.
    pub(super) fn remark(&self, host: &str, text: &str) {
        self.trace.text(text);
        self.log(host, || format!("says: {text}"));
    }

    pub(super) fn reach(&self, mark: &'static str) {
        *self.marks.borrow_mut().entry(mark).or_default() += 1;
    }

    pub(super) fn marks(&self) -> BTreeMap<&'static str, u64> {
        self.marks.borrow().clone()
    }

    pub(super) fn has_short_limits(&self) -> bool {
        self.has_short_limits.get()
    }

    pub(super) fn shorten_limits(&self) {
        self.has_short_limits.set(true);
    }

    pub(super) fn mutant(&self) -> Option<&'static str> {
        self.mutant.get()
    }

    pub(super) fn set_mutant(&self, name: Option<&'static str>) {
        check_mutant(name);
        self.mutant.set(name);
    }

    /// Chooses one of `choices`, at random.
    pub(super) fn choose(&self, choices: usize) -> usize {
        let choice = self.random.below(choices as u64);
        self.trace.word(choice);
        choice as usize
    }

    /// Advances the clock by a random time below `nanos`.
    pub(super) fn pass(&self, nanos: u64) {
        self.nanos.set(self.nanos.get() + self.random.below(nanos));
    }

    /// Jumps to `nanos`, if that is in the future.
    pub(super) fn jump_to(&self, nanos: u64) {
        self.nanos.set(self.nanos.get().max(nanos));
    }

    /// Schedules an operation after a time between `least` and twice `least`, in nanoseconds.
    pub(super) fn schedule(&self, op: OpRef, least: u64) {
        self.schedule_later(op, least, 0);
    }

    /// Schedules an operation `delay` nanoseconds later than [`World::schedule`] does.
    pub(super) fn schedule_later(&self, op: OpRef, least: u64, delay: u64) {
        let due = self.nanos.get() + delay + least + self.random.below(least.max(1));
        self.schedule_at(due, Event::Operation(op));
    }

    pub(super) fn schedule_at(&self, due: u64, event: Event) {
        self.last_event.set(self.last_event.get() + 1);
        self.events.borrow_mut().insert((due, self.last_event.get()), event);
    }

    pub(super) fn next_event(&self) -> Option<u64> {
        self.events.borrow().first_key_value().map(|((due, _), _)| *due)
    }

    /// Removes and returns an event whose time has come.
    pub(super) fn pop_due(&self) -> Option<Event> {
        let mut events = self.events.borrow_mut();
        let first = events.first_entry()?;
        if first.key().0 <= self.nanos.get() { Some(first.remove()) } else { None }
    }

    /// Removes all operations of `process`.
    pub(super) fn forget_events(&self, process: ProcessId) {
        let is_other = |event: &Event| !matches!(event, Event::Operation(op) if op.process == process);
        self.events.borrow_mut().retain(|_, event| is_other(event));
    }

    pub(super) fn new_fd(&self) -> RawFd {
        let fd = self.next_fd.get();
        self.next_fd.set(fd + 1);
        fd
    }

    /// Calls `f` with the network. Then schedules the operations that can continue because of it, after the
    /// time of one packet.
    pub(super) fn net<R>(&self, f: impl FnOnce(&mut Net) -> R) -> R {
        let mut net = self.net.borrow_mut();
        net.set_time(self.nanos.get());
        let result = f(&mut net);
        for op in net.take_woken() {
            self.schedule(op, super::net::PACKET_NANOS);
        }
        for (time, event) in net.take_timed() {
            self.schedule_at(time, event);
        }
        result
    }

    pub(super) fn add_host(&self, name: &str, ip: IpAddr, disk: SimDisk) -> Rc<HostState> {
        let mut hosts = self.hosts.borrow_mut();
        assert!(hosts.iter().all(|host| host.ip != ip), "two hosts have the address {ip}");
        let host = Rc::new(HostState::new(hosts.len() as u32, name, ip, disk));
        hosts.push(Rc::clone(&host));
        host
    }

    /// The host with this index. The list of hosts is not borrowed afterwards.
    pub(super) fn host(&self, index: usize) -> Option<Rc<HostState>> {
        self.hosts.borrow().get(index).cloned()
    }

    /// Calls `f` with each host. `f` must not add one.
    pub(super) fn for_each_host(&self, f: impl FnMut(&Rc<HostState>)) {
        self.hosts.borrow().iter().for_each(f);
    }

    /// The index of the host with the address `ip`.
    ///
    /// # Panics
    /// If there is none, because the test names a wrong address.
    pub(super) fn host_at(&self, ip: IpAddr) -> u32 {
        let hosts = self.hosts.borrow();
        hosts
            .iter()
            .find(|host| host.ip == ip)
            .unwrap_or_else(|| panic!("no host has the address {ip}"))
            .index
    }

    /// The host that `from` reaches at `ip`.
    pub(super) fn route(&self, from: u32, ip: IpAddr) -> Option<u32> {
        if ip.is_loopback() || ip.is_unspecified() {
            return Some(from);
        }
        self.hosts.borrow().iter().find(|host| host.ip == ip).map(|host| host.index)
    }
}
