//! A simulated machine and its process, which can be started, killed, paused, or lose its power.
//!
//! Invariant: at most one process runs on a host. When the process ends, first the network closes its
//! connections. Then its tasks are dropped, with its core as the current one. So a destructor cannot send
//! anything that a killed process could not send.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::{Future, poll_fn};
use std::net::IpAddr;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::clock::HostClock;
use super::disk::SimDisk;
use super::machine::Machine;
use super::net::PACKET_NANOS;
use super::process::{End, Process};
use super::sickness::{DiskHang, Sickness, Starving};
use super::world::{OpRef, World, check_mutant, nanos};

/// The first port for sockets that did not ask for a certain port.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// One process of a host. `life` counts the processes that were started on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessId {
    pub(super) host: u32,
    pub(super) life: u32,
}

/// A machine: its disk, its clock, and the process that runs on it.
pub(super) struct HostState {
    pub(super) index: u32,
    pub(super) name: Box<str>,
    pub(super) ip: IpAddr,
    disk: RefCell<SimDisk>,
    pub(super) clock: HostClock,
    process: RefCell<Option<Rc<Process>>>,
    /// How many processes were started on this host.
    lives: Cell<u32>,
    /// How many files and folders the process may have open.
    pub(super) open_files: Cell<usize>,
    /// The process is paused until this time, in nanoseconds.
    paused_until: Cell<u64>,
    pub(super) sickness: Sickness<OpRef>,
    ports_used: Cell<u16>,
    panic: RefCell<Option<String>>,
    /// Tasks that wait for the end of the process.
    waiting: RefCell<Vec<Waker>>,
    pub(super) release: Cell<Option<u8>>,
    pub(super) mutant: Cell<Option<&'static str>>,
}

impl HostState {
    pub(super) fn new(index: u32, name: &str, ip: IpAddr, disk: SimDisk) -> HostState {
        HostState {
            index,
            name: name.into(),
            ip,
            disk: RefCell::new(disk),
            clock: HostClock::default(),
            process: RefCell::default(),
            lives: Cell::new(0),
            open_files: Cell::new(usize::MAX),
            paused_until: Cell::new(0),
            sickness: Sickness::none(),
            ports_used: Cell::new(0),
            panic: RefCell::default(),
            waiting: RefCell::default(),
            release: Cell::new(None),
            mutant: Cell::new(None),
        }
    }

    pub(super) fn disk(&self) -> SimDisk {
        self.disk.borrow().clone()
    }

    /// A port that is free, or was last used a long time ago.
    pub(super) fn new_port(&self) -> u16 {
        let used = self.ports_used.get();
        self.ports_used.set(used.wrapping_add(1));
        FIRST_EPHEMERAL_PORT + used % (u16::MAX - FIRST_EPHEMERAL_PORT)
    }

    pub(super) fn process(&self) -> Option<Rc<Process>> {
        self.process.borrow().clone()
    }

    /// Calls `f` with the process, if one runs.
    pub(super) fn with_process<R>(&self, f: impl FnOnce(&Process) -> R) -> Option<R> {
        self.process.borrow().as_deref().map(f)
    }

    /// The running process, if it is still the process `id`.
    pub(super) fn process_of(&self, id: ProcessId) -> Option<Rc<Process>> {
        self.process().filter(|process| process.id() == id)
    }

    /// The end of the pause, if the process is paused at `now`.
    pub(super) fn paused(&self, now: u64) -> Option<u64> {
        Some(self.paused_until.get()).filter(|&until| until > now).or_else(|| self.sickness.next_slice(now))
    }

    /// Starts a process with `main`. With `None`, the caller polls the main future itself.
    pub(super) fn boot(
        self: &Rc<Self>,
        world: &Rc<World>,
        main: Option<impl Future<Output = ()> + 'static>,
    ) -> Rc<Process> {
        assert!(self.process.borrow().is_none(), "a process runs on {} already", self.name);
        self.lives.set(self.lives.get() + 1);
        self.paused_until.set(0);
        self.panic.take();
        let id = ProcessId { host: self.index, life: self.lives.get() };
        let machine = Rc::new(Machine::new(Rc::clone(world), Rc::clone(self), id));
        let process = Rc::new(Process::new(machine, id, main));
        *self.process.borrow_mut() = Some(Rc::clone(&process));
        world.net(|net| net.power_returns(self.index));
        process
    }

    /// The process has ended, and its core has already cleaned up.
    pub(super) fn forget_process(&self) {
        let process = self.process.take();
        drop(process);
    }

    /// Ends the process, if one runs.
    pub(super) fn end(&self, world: &World, end: End) {
        if let Some(process) = self.process() {
            if process.defers(&end) {
                return;
            }
            self.process.take();
            world.log(&self.name, || end.to_string());
            world.net(|net| match end {
                End::PowerFailed => net.vanish(process.id()),
                _ => net.process_ends(process.id()),
            });
            process.tear_down();
        }
        match end {
            End::PowerFailed => {
                world.net(|net| net.power_fails(self.index));
                self.disk().crash();
            }
            End::Panicked(message) => *self.panic.borrow_mut() = Some(message),
            End::Returned | End::Killed => {}
        }
        for waker in self.waiting.take() {
            waker.wake();
        }
    }
}

/// A machine in a simulation ([`Simulation::host`](super::Simulation::host)). Clones are handles to the same
/// machine. They may be used inside the simulation's tasks, and between its runs.
#[derive(Clone)]
pub struct Host {
    pub(super) world: Rc<World>,
    pub(super) state: Rc<HostState>,
}

impl Host {
    /// Switches the machine on if it is off, and starts a process. The process has a core of its own, and its
    /// main future is the result of `make`. When that future ends, all tasks of the process end. A panic of a
    /// task ends only this process.
    ///
    /// # Panics
    /// If a process already runs on this machine.
    pub fn start<M, F>(&self, make: M)
    where
        M: FnOnce() -> F + 'static,
        F: Future<Output = ()> + 'static,
    {
        self.state.boot(&self.world, Some(async move { make().await }));
        self.world.log(&self.state.name, || "starts a process".to_owned());
    }

    /// Whether a process runs on this machine. A paused process counts as running.
    pub fn is_running(&self) -> bool {
        self.state.process.borrow().is_some()
    }

    /// Waits until the current process has ended, for any reason.
    pub fn ended(&self) -> impl Future<Output = ()> + use<> {
        let state = Rc::clone(&self.state);
        let life = state.process().map(|process| process.id());
        poll_fn(move |cx| {
            if life.is_none_or(|life| state.process_of(life).is_none()) {
                return Poll::Ready(());
            }
            state.waiting.borrow_mut().push(cx.waker().clone());
            Poll::Pending
        })
    }

    /// The panic message of the last process, if it ended with a panic.
    pub fn panicked(&self) -> Option<String> {
        self.state.panic.borrow().clone()
    }

    /// Kills the process at once (SIGKILL), wherever its tasks are. Data that it had written stays in the
    /// page cache, and writes in flight may get there. Its peers see that the connections are closed. A
    /// process that kills itself ends at its next await.
    pub fn kill(&self) {
        self.state.end(&self.world, End::Killed);
    }

    /// Kills the process after this number of further polls of its tasks. A test that tries all numbers kills
    /// the process at every await.
    pub fn kill_after(&self, polls: u64) {
        self.state.with_process(|process| process.end_after(polls, End::Killed));
    }

    /// Simulates a power failure. The process ends, and any part of the unsynced data is lost
    /// ([`SimDisk::crash`]). Its peers receive nothing, not even a reset. The next [`start`](Host::start)
    /// switches the machine on again.
    pub fn power_off(&self) {
        self.state.end(&self.world, End::PowerFailed);
    }

    /// Lets the power fail after this number of further polls of the process's tasks.
    pub fn power_off_after(&self, polls: u64) {
        self.state.with_process(|process| process.end_after(polls, End::PowerFailed));
    }

    /// Stops the process for this time (SIGSTOP). None of its tasks is polled, and none of its timers fires.
    /// Its operations in flight continue, and data that is sent to it waits.
    pub fn pause(&self, duration: Duration) {
        self.state.paused_until.set(self.world.nanos().saturating_add(nanos(duration)));
        self.world.log(&self.state.name, || format!("is paused for {duration:?}"));
    }

    /// From now on, operations on the disk neither end nor fail, until [`release_disk`](Host::release_disk).
    /// They cannot be cancelled. The process can still be killed. Calls that are not operations of the
    /// reactor (listing a folder, its free space, a lock) still return.
    pub fn hang_disk(&self, hang: DiskHang) {
        self.state.sickness.hang.set(Some(hang));
        self.world.log(&self.state.name, || format!("disk hangs: {hang:?}"));
    }

    /// The hung disk works again, and the operations that have waited end in any order.
    pub fn release_disk(&self) {
        self.state.sickness.hang.set(None);
        for op in self.state.sickness.hung.take() {
            self.world.schedule(op, PACKET_NANOS);
        }
        self.world.log(&self.state.name, || "disk is released".to_owned());
    }

    /// From now on, each fsync and each write with `RWF_DSYNC` takes `sync_time` longer. Zero ends the delay.
    pub fn slow_disk(&self, sync_time: Duration) {
        self.state.sickness.sync_nanos.set(nanos(sync_time));
        self.world.log(&self.state.name, || format!("disk needs {sync_time:?} more for each sync"));
    }

    /// From now on, the process is paused for `pause` (see [`pause`](Host::pause)) and then runs for `slice`,
    /// again and again, as under a CPU quota. A poll takes about a microsecond.
    ///
    /// # Panics
    /// If `slice` is zero.
    pub fn starve(&self, slice: Duration, pause: Duration) {
        assert!(!slice.is_zero(), "a process without any slice is paused, not starved");
        let starving = Starving { since: self.world.nanos(), pause: nanos(pause), slice: nanos(slice) };
        self.state.sickness.starving.set(Some(starving));
        self.world.log(&self.state.name, || format!("runs for {slice:?} after each pause of {pause:?}"));
    }

    /// Ends the pauses that [`starve`](Host::starve) has started.
    pub fn stop_starving(&self) {
        self.state.sickness.starving.set(None);
        self.world.log(&self.state.name, || "runs without pauses".to_owned());
    }

    /// Sets the wall clock `ms` milliseconds ahead of the true time. The monotonic clock stays right.
    pub fn set_clock_skew(&self, ms: i64) {
        self.state.clock.set_skew(ms);
        self.world.log(&self.state.name, || format!("wall clock is {ms} ms off"));
    }

    /// From now on, the monotonic clock and all timers run faster than the true time by this many parts per
    /// million; slower if the number is negative. The wall clock stays right. 0 sets the normal rate again,
    /// but the clock keeps the difference that it has built up.
    ///
    /// # Panics
    /// If the clock would stop or go back, that is at -1,000,000 and below.
    pub fn set_clock_rate(&self, fast_ppm: i64) {
        self.state.clock.set_rate(fast_ppm, self.world.nanos());
        self.world.log(&self.state.name, || format!("monotonic clock runs {fast_ppm} ppm fast"));
    }

    /// Limits how many files and folders the process may have open. Above the limit, opening a file fails
    /// with `EMFILE`. Files that are already open stay open. Sockets are not counted.
    pub fn set_open_files(&self, limit: usize) {
        self.state.open_files.set(limit);
    }

    /// Gives the machine another disk. An empty one simulates a lost disk. An earlier [`copy`](SimDisk::copy)
    /// of the old disk simulates a disk that was rolled back. Existing handles still refer to the old disk.
    ///
    /// # Panics
    /// If a process runs on the machine, because its open files are on the old disk.
    pub fn replace_disk(&self, disk: SimDisk) {
        assert!(!self.is_running(), "a process runs on {}", self.state.name);
        self.state.disk.replace(disk);
        self.world.log(&self.state.name, || "gets another disk".to_owned());
    }

    /// Lets the code on this machine behave like an earlier release
    /// ([`release`](ringlog_reactor::marks::release)). The code under test defines the numbers of the
    /// releases.
    pub fn set_release(&self, release: Option<u8>) {
        self.state.release.set(release);
    }

    /// Switches on a mutant ([`mutant`](ringlog_reactor::marks::mutant)) in the code that runs on this
    /// machine, in addition to the one of the whole simulation. `None` switches it off.
    ///
    /// # Panics
    /// If the mutants are not built in.
    pub fn set_mutant(&self, name: Option<&'static str>) {
        check_mutant(name);
        self.state.mutant.set(name);
    }

    /// The machine's disk.
    pub fn disk(&self) -> SimDisk {
        self.state.disk()
    }

    /// The machine's address.
    pub fn ip(&self) -> IpAddr {
        self.state.ip
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host")
            .field("name", &self.state.name)
            .field("ip", &self.state.ip)
            .finish_non_exhaustive()
    }
}
