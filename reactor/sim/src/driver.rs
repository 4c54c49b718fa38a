//! Carries out the operations of one process in the simulated world.
//!
//! Invariant: every operation is a pending event of the world, or is blocked on exactly one socket or on a
//! hung disk, or is about to complete. So each operation completes, unless it waits for something that never
//! happens. Tested by `shutdown_wakes_a_receive_under_way` and `a_slow_reader_stops_its_sender`. If an
//! operation is lost, the simulation reports a deadlock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::fd::RawFd;
use std::rc::Rc;

use ringlog_reactor::simulated::{
    Completion, Descriptor, Item, Key, Op, Operations, SimulatedDriver, SimulatedMachine,
};

use super::describe::describe;
use super::files;
use super::machine::{Machine, OpenFile};
use super::net::{PACKET_NANOS, Progress};
use super::world::Event;

pub(super) struct SimDriver {
    machine: Rc<Machine>,
    /// Operations that are due.
    due: VecDeque<Key>,
    /// The open file of each operation whose descriptor was looked up when the operation started.
    targets: BTreeMap<Key, OpenFile>,
    /// Operations that were cancelled.
    cancelled: BTreeSet<Key>,
    /// Cancelled operations that may be blocked on a socket.
    ending: VecDeque<Key>,
    /// How often a connect was tried without an answer.
    unanswered: BTreeMap<Key, u32>,
}

/// How often a connect is tried, as with Linux's `tcp_syn_retries`. The pauses are 1, 2, 4, … seconds, 127
/// seconds in all.
const CONNECT_TRIES: u32 = 7;

impl SimulatedDriver for SimDriver {
    fn machine(&self) -> Rc<dyn SimulatedMachine> {
        self.machine.clone()
    }

    fn due(&mut self, key: Key) {
        self.due.push_back(key);
    }

    fn has_ending(&self) -> bool {
        !self.ending.is_empty()
    }

    fn start(&mut self, key: Key, op: &mut Op) {
        let least = match op {
            Op::Connect { to, .. } => PACKET_NANOS + self.machine.round_trip(*to),
            _ if op.socket().is_some() => PACKET_NANOS,
            _ => files::least_nanos(&self.machine, op),
        };
        if let Some(fd) = files::descriptor(op).filter(|_| files::is_looked_up_early(op))
            && let Ok(file) = self.machine.file(fd)
        {
            self.targets.insert(key, file);
        }
        let delay = files::disk_use(op).map_or(0, |used| self.machine.sickness().delay_of(used));
        self.machine.world().schedule_later(self.machine.op(key), least, delay);
    }

    fn cancel(&mut self, key: Key) {
        self.cancelled.insert(key);
        // A blocked operation has no event that would end it. Any other operation is completed by its event.
        self.ending.push_back(key);
    }

    fn close(&mut self, fd: RawFd) {
        self.machine.close(fd);
    }

    /// The process has ended. Its writes in flight may still reach the page cache.
    fn begin_drain(&mut self, mut ops: Operations<'_>) {
        while let Some((key, target)) = self.targets.pop_first() {
            if let Some(op) = ops.get_mut(key) {
                files::leave_behind(&self.machine, op, target);
            }
        }
        self.machine.process_ends();
        self.due.clear();
        self.cancelled.clear();
        self.ending.clear();
    }

    fn next_completion(&mut self, mut ops: Operations<'_>) -> Option<Completion> {
        while let Some(key) = self.ending.pop_front() {
            let Some(op) = ops.get_mut(key) else { continue };
            let this = self.machine.op(key);
            let blocked = op.socket().is_some_and(|fd| self.machine.world().net(|net| net.unblock(fd, this)));
            if blocked || self.unanswered.contains_key(&key) {
                return Some(self.finish(key, -libc::ECANCELED));
            }
        }
        while let Some(key) = self.due.pop_front() {
            let Some(op) = ops.get_mut(key) else { continue };
            let late = || files::descriptor(op).and_then(|fd| self.machine.file(fd).ok());
            let target = self.targets.get(&key).copied().or_else(late);
            if let Some(completion) = self.look_at(key, op, target) {
                self.trace(op, target, &completion);
                return Some(completion);
            }
        }
        None
    }
}

impl SimDriver {
    pub(super) fn new(machine: Rc<Machine>) -> SimDriver {
        SimDriver {
            machine,
            due: VecDeque::new(),
            targets: BTreeMap::new(),
            cancelled: BTreeSet::new(),
            ending: VecDeque::new(),
            unanswered: BTreeMap::new(),
        }
    }

    fn trace(&self, op: &Op, target: Option<OpenFile>, completion: &Completion) {
        let world = self.machine.world();
        world.trace().word(world.nanos());
        world.trace().word(u64::from(self.machine.process().host));
        world.trace().word(completion.result as u64);
        world.log(self.machine.host_name(), || describe(&self.machine, op, target, completion.result));
        if target.is_some()
            && let Some(lie) = self.machine.disk().with(|disk| disk.take_lie())
        {
            world.log(self.machine.host_name(), || format!("disk {lie}"));
        }
    }

    fn finish(&mut self, key: Key, result: i32) -> Completion {
        self.cancelled.remove(&key);
        self.targets.remove(&key);
        self.unanswered.remove(&key);
        Completion { key, result, more: false, item: None }
    }

    /// Creates a completion for a multishot operation that continues afterwards.
    fn go_on(&mut self, key: Key, result: i32, item: Item) -> Completion {
        self.machine.schedule(key, PACKET_NANOS);
        Completion { key, result, more: true, item: Some(item) }
    }

    fn look_at(&mut self, key: Key, op: &mut Op, target: Option<OpenFile>) -> Option<Completion> {
        if files::disk_use(op).is_some_and(|used| self.machine.sickness().holds(self.machine.op(key), used)) {
            return None;
        }
        if let Some(result) = files::perform(&self.machine, op, target.ok_or(libc::EBADF)) {
            return Some(self.finish(key, result));
        }
        if self.cancelled.contains(&key) {
            return Some(self.finish(key, -libc::ECANCELED));
        }
        let fd = op.socket().expect("an operation is one on files or on a socket");
        let world = self.machine.world();
        let random = world.random();
        let progress = match op {
            Op::AcceptMany { .. } => world.net(|net| net.accept(fd)).map(Step::Accepted),
            Op::ReceiveMany { .. } => {
                world.net(|net| net.receive(fd, usize::MAX, random)).map(Step::Received)
            }
            Op::Receive { len, .. } => {
                world.net(|net| net.receive(fd, *len as usize, random)).map(Step::Received)
            }
            Op::Send { data, .. } => world.net(|net| net.send(fd, data.remaining())).map(Step::Sent),
            Op::Connect { to, .. } => match self.machine.connect(fd, *to) {
                Progress::Blocked => self.try_again(key),
                progress => progress.map(|()| Step::Sent(0)),
            },
            _ => unreachable!("files were dealt with above"),
        };
        match progress {
            Progress::Blocked => {
                let this = self.machine.op(key);
                self.machine.world().net(|net| net.block(fd, this));
                None
            }
            Progress::NotBefore(time) => {
                self.machine.world().schedule_at(time, Event::Operation(self.machine.op(key)));
                None
            }
            Progress::Failed(errno) => Some(self.finish(key, -errno)),
            Progress::Done(step) => Some(self.take_step(key, op, step)),
        }
    }

    /// Handles a connect that got no answer: retries later, or fails.
    fn try_again(&mut self, key: Key) -> Progress<Step> {
        let tries = self.unanswered.entry(key).or_insert(0);
        if *tries == CONNECT_TRIES {
            return Progress::Failed(libc::ETIMEDOUT);
        }
        let pause = 1_000_000_000 << *tries;
        *tries += 1;
        Progress::NotBefore(self.machine.world().nanos() + pause)
    }

    fn take_step(&mut self, key: Key, op: &mut Op, step: Step) -> Completion {
        match step {
            Step::Sent(bytes) => self.finish(key, bytes as i32),
            Step::Accepted(fd) => self.go_on(key, fd, Item::Socket(Descriptor::simulated(fd))),
            Step::Received(bytes) => {
                let len = bytes.len() as i32;
                match op {
                    Op::Receive { buf, .. } => {
                        buf.extend_from_slice(&bytes);
                        self.finish(key, len)
                    }
                    _ if bytes.is_empty() => self.finish(key, 0),
                    _ => self.go_on(key, len, Item::Received(bytes.into())),
                }
            }
        }
    }
}

/// The result of an operation on a socket.
enum Step {
    Accepted(RawFd),
    Received(bytes::Bytes),
    Sent(usize),
}

impl<T> Progress<T> {
    fn map<U>(self, f: impl FnOnce(T) -> U) -> Progress<U> {
        match self {
            Progress::Done(value) => Progress::Done(f(value)),
            Progress::Blocked => Progress::Blocked,
            Progress::NotBefore(time) => Progress::NotBefore(time),
            Progress::Failed(errno) => Progress::Failed(errno),
        }
    }
}
