//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Simulated machines on one thread: a virtual clock, disks that lose unsynced data, a network between the
//! machines, and executors that choose the next task by a seed.
//!
//! The crates that use the reactor run in the simulation without changes. [`Simulation::run`] runs a main
//! future on a machine of its own. Inside, [`Simulation::host`] adds other machines, whose processes are
//! started and killed ([`Host`]). Each process has its own core. [`launch`](ringlog_reactor::launch) adds
//! the tasks of another core to the calling process.
//!
//! Invariant: the seed, the disks and the calls of the test determine a run. Nothing here reads a clock, an
//! entropy source or the order of a hash map, so the same seed gives the same [`Simulation::trace_hash`].
//! Tested by `the_same_seed_gives_the_same_run_with_all_faults_together`.
//!
//! Time passes only between polls, and jumps to the next event when no task can run. If there is no next
//! event either, all tasks wait for each other: the run panics and reports this.
//!
//! # Map
//! - `world` has the clock, the random choices and the pending events; `trace` records what happened.
//! - `host` is a machine, `clock` has its clocks, `process` is a core on it, `machine` is what that core uses
//!   of the machine; `schedule` chooses which of them runs next; `sickness` has the faults of a machine that
//!   still runs.
//! - `driver` carries out operations: `files` those on the `disk`, the others on the `net`; `describe`
//!   describes them in words.
#![forbid(unsafe_code)]

mod clock;
mod describe;
mod disk;
mod driver;
mod files;
mod host;
mod machine;
mod net;
mod process;
mod schedule;
mod sickness;
mod trace;
mod world;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Once;

pub use disk::{DiskFaults, SimDisk};
pub use host::Host;
pub use net::{Bottleneck, SimNet};
pub use sickness::DiskHang;
use world::World;

/// The address of the machine that [`Simulation::run`] runs its main future on.
pub const MAIN_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 255, 255, 254));

/// A deterministic world of simulated machines, disks and a network. The crate's documentation has an
/// overview.
pub struct Simulation {
    world: Rc<World>,
    main: Host,
}

impl Simulation {
    /// A world with one machine, which has an empty disk.
    pub fn new(seed: u64) -> Simulation {
        Simulation::with_disk(seed, SimDisk::new(seed))
    }

    /// A world with one machine, which starts on an existing disk.
    pub fn with_disk(seed: u64, disk: SimDisk) -> Simulation {
        static ALLOCATOR: Once = Once::new();
        ALLOCATOR.call_once(ringlog_reactor::memory::keep_freed);
        let world = Rc::new(World::new(seed));
        let state = world.add_host("main", MAIN_IP, disk);
        Simulation { main: Host { world: Rc::clone(&world), state }, world }
    }

    /// Adds a machine. It has no process yet.
    ///
    /// # Panics
    /// If another machine has the same address.
    pub fn host(&self, name: &str, ip: IpAddr, disk: SimDisk) -> Host {
        let state = self.world.add_host(name, ip, disk);
        Host { world: Rc::clone(&self.world), state }
    }

    /// The network between the machines, to inject faults.
    pub fn network(&self) -> SimNet {
        SimNet { world: Rc::clone(&self.world) }
    }

    /// The disk of the main machine, to inject faults, to crash it, and to start another machine on it.
    pub fn disk(&self) -> SimDisk {
        self.main.disk()
    }

    /// Sets the wall clock of the main machine ahead of the true time, as [`Host::set_clock_skew`] does.
    pub fn set_clock_skew(&self, ms: i64) {
        self.main.set_clock_skew(ms);
    }

    /// Runs `main` to its end. Then all other tasks of its process are dropped, as if the process were
    /// killed. Data that they had written stays in the page cache, unless the power fails too
    /// ([`Simulation::crash`]). The processes of other hosts stop until the next run.
    ///
    /// # Panics
    /// If no task can run and nothing is pending, if a task of the main process panics, or if this thread is
    /// already a core.
    pub fn run<F: Future>(&self, main: F) -> F::Output {
        self.run_for(u64::MAX, main).expect("a run without a limit ends with its main future")
    }

    /// Like [`Simulation::run`], but ends after `polls` polls of tasks in all processes, and then returns
    /// `None`. A test that tries all numbers stops a single process at every await.
    ///
    /// # Panics
    /// As [`Simulation::run`].
    pub fn run_for<F: Future>(&self, polls: u64, main: F) -> Option<F::Output> {
        self.run_watched(polls, || (), main)
    }

    /// Like [`Simulation::run_for`], and calls `after_poll` after each poll of a task. So `after_poll` sees
    /// every state in which a crash can happen.
    ///
    /// # Panics
    /// As [`Simulation::run`].
    pub fn run_watched<F: Future>(&self, polls: u64, after_poll: impl FnMut(), main: F) -> Option<F::Output> {
        schedule::run(&self.world, &self.main.state, polls, main, after_poll)
    }

    /// Simulates a power failure of the main machine: any part of the unsynced data may be lost. Call it
    /// between runs.
    pub fn crash(&self) {
        self.disk().crash();
    }

    /// Resets every open connection: both ends get `ECONNRESET`.
    pub fn reset_connections(&self) {
        self.world.net(|net| net.reset_all());
    }

    /// A hash over all choices and completions so far. If two runs from the same seed have different hashes,
    /// they are not deterministic.
    pub fn trace_hash(&self) -> u64 {
        self.world.trace().hash()
    }

    /// From now on, keeps a description of the last `count` events. This costs time, so use it when you
    /// repeat a run to debug it.
    pub fn keep_events(&self, count: usize) {
        self.world.trace().keep(count);
    }

    /// The kept events, newest last: the virtual time, the host, what happened, and the result.
    pub fn last_events(&self) -> Vec<String> {
        self.world.trace().lines()
    }

    /// Adds a line of the test to the events and to their hash. Tasks use
    /// [`note`](ringlog_reactor::marks::note) for the same.
    pub fn note(&self, text: &str) {
        self.world.remark("main", text);
    }

    /// How often each rare state was reached so far ([`reached`](ringlog_reactor::marks::reached)).
    pub fn reached(&self) -> BTreeMap<&'static str, u64> {
        self.world.marks()
    }

    /// Lets the code under test use the short values of its [limits](ringlog_reactor::marks::shortened).
    pub fn shorten_limits(&self) {
        self.world.shorten_limits();
    }

    /// Switches on a mutant ([`mutant`](ringlog_reactor::marks::mutant)) in the code under test. `None`
    /// switches it off.
    ///
    /// # Panics
    /// If the mutants are not built in.
    pub fn set_mutant(&self, name: Option<&'static str>) {
        self.world.set_mutant(name);
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        // A process refers to its world, so the world would never be freed. After a panic the state may be
        // invalid, so it is not touched.
        if !std::thread::panicking() {
            schedule::end_all(&self.world);
        }
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").field("nanos", &self.world.nanos()).finish_non_exhaustive()
    }
}
