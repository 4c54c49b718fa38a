//! The background threads of clients.
//!
//! More threads than CPUs would only take turns, with a switch for each reply. So further clients share the
//! existing threads. A thread inherits the CPUs of its creator, and is shared only by clients from threads
//! with the same CPUs. It ends with its last client.

use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, mem, process, thread};

use litemap::LiteMap;
use rustix::thread::{CpuSet, sched_getaffinity};

use super::epoll::{EVENTS_AT_ONCE, Epoll};
use crate::platform::{now, threads};
use crate::wakes::background;

/// The threads that take further clients. A thread ends only under this lock.
static SHARED: Mutex<Vec<(Origin, Arc<Worker>)>> = Mutex::new(Vec::new());

/// The id of a process, and the CPUs of one of its threads.
type Origin = (u32, CpuSet);

/// A client, as its thread uses it.
pub(super) trait Served: Send + Sync {
    /// Handles an event of the descriptor `ready`. `None` means that the client's tasks were woken.
    fn serve(&self, ready: Option<RawFd>);
}

/// Whether a client may share its thread.
#[derive(Clone, Copy)]
pub(crate) enum Sharing {
    Shared,
    /// The client has its own thread, which polls for `spin` before it sleeps.
    Alone {
        spin: Duration,
    },
}

struct Worker {
    epoll: Epoll,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    clients: LiteMap<u32, Arc<dyn Served>>,
    woken: Vec<u32>,
    is_asleep: bool,
}

/// The place of a client on its thread.
pub(super) struct Seat {
    worker: Arc<Worker>,
    number: u32,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code panics while it holds one of these locks.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Gives a client a thread, which keeps it until [`Seat::leave`].
pub(super) fn seat(client: Arc<dyn Served>, sharing: Sharing) -> io::Result<Seat> {
    let (origin, spin) = match sharing {
        Sharing::Shared => (sched_getaffinity(None).ok().map(|cpus| (process::id(), cpus)), Duration::ZERO),
        Sharing::Alone { spin } => (None, spin),
    };
    let mut shared = lock(&SHARED);
    let fitting = || shared.iter().filter(|(of, _)| Some(*of) == origin).map(|(_, worker)| worker);
    let has_enough = origin.is_some_and(|(_, cpus)| fitting().count() >= cpus.count() as usize);
    let least_busy = fitting().min_by_key(|worker| lock(&worker.state).clients.len()).filter(|_| has_enough);
    let worker = match least_busy.cloned() {
        Some(worker) => worker,
        None => {
            let worker = Arc::new(Worker { epoll: Epoll::new()?, state: Mutex::default() });
            let running = Arc::clone(&worker);
            threads::start("ringlog-client", move || running.run(spin))?;
            shared.extend(origin.map(|origin| (origin, Arc::clone(&worker))));
            worker
        }
    };
    let mut state = lock(&worker.state);
    // A late event for an earlier client with this number only causes a poll.
    let number = (0..).find(|number| !state.clients.contains_key(number)).expect("descriptors end first");
    state.clients.insert(number, client);
    drop(state);
    Ok(Seat { worker, number })
}

impl Seat {
    pub fn watch(&self, descriptor: BorrowedFd<'_>) -> io::Result<()> {
        self.worker.epoll.watch(descriptor, u64::from(self.number) << 32 | descriptor.as_raw_fd() as u64)
    }

    pub fn unwatch(&self, descriptor: BorrowedFd<'_>) {
        self.worker.epoll.unwatch(descriptor);
    }

    /// Lets the thread run the client's tasks.
    pub fn wake(&self) {
        self.worker.change(|state| state.woken.push(self.number));
    }

    pub fn leave(self) {
        drop(self.worker.change(|state| state.clients.remove(&self.number)));
    }
}

impl Worker {
    /// Changes the state, and wakes the thread to check it.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let (result, was_asleep) = (change(&mut state), mem::take(&mut state.is_asleep));
        drop(state);
        if was_asleep {
            self.epoll.ring();
        }
        result
    }

    fn run(self: Arc<Self>, spin: Duration) {
        let (mut ready, mut woken, mut worked_at) = ([0; EVENTS_AT_ONCE], Vec::new(), now());
        loop {
            let mut state = lock(&self.state);
            let spins = !spin.is_zero() && now() - worked_at < spin;
            let (sleeps, is_unused) = (state.woken.is_empty() && !spins, state.clients.is_empty());
            state.is_asleep = sleeps;
            drop(state);
            if is_unused && self.retire() {
                return;
            }
            let count = self.epoll.wait(&mut ready, (!sleeps).then_some(Duration::ZERO));
            let mut state = lock(&self.state);
            state.is_asleep = false;
            mem::swap(&mut state.woken, &mut woken);
            drop(state);
            if count > 0 || !woken.is_empty() {
                worked_at = now();
            } else if spins {
                thread::yield_now();
            }
            ready[..count].iter().for_each(|token| self.serve((token >> 32) as u32, Some(*token as RawFd)));
            woken.drain(..).for_each(|number| self.serve(number, None));
            background::release();
        }
    }

    fn serve(&self, number: u32, ready: Option<RawFd>) {
        let client = lock(&self.state).clients.get(&number).cloned();
        client.inspect(|client| client.serve(ready));
    }

    /// Removes this thread from the shared ones. Returns false if it has got a client meanwhile.
    fn retire(self: &Arc<Self>) -> bool {
        let mut shared = lock(&SHARED);
        let is_unused = lock(&self.state).clients.is_empty();
        shared.retain(|(_, worker)| !is_unused || !Arc::ptr_eq(worker, self));
        is_unused
    }
}
