//! Runs the driver on whichever thread has a reason to: one that sends, one that waits, or a background
//! thread.
//!
//! A switch between threads costs as much as the rest of a round trip. So the thread that sends a single
//! record writes it to the socket, and a thread in `block_on` reads the reply. No protocol hands the sockets
//! over: each is in two epoll sets with `EPOLLEXCLUSIVE`, first in that of the callers. Linux wakes a caller
//! if one waits, and else the background thread. If it chose otherwise, only the speed would change.
//!
//! Invariants:
//! - A thread that gets an event passes it to the socket's tasks, and does so before it returns.
//! - With a background thread, the driver needs no call of the application. Tested by
//!   `records_are_sent_and_acknowledged_while_the_application_sleeps`.
//! - With a background thread, callbacks run only there, because a caller may hold a lock that they need.
//!   Tested by `callbacks_come_from_the_clients_thread`.
//! - A client with callbacks shares no thread. Tested by `a_callback_that_blocks_stops_no_other_client`.

mod epoll;
mod socket;
mod threads;
mod turns;

use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{fmt, io, thread};

use litemap::LiteMap;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};

use super::tasks::Tasks;
use super::timers::{NextCheck, Timers};
use super::transport::Transport;
use crate::driver::lock::Lock;
use crate::limits::{CALLER_ROUNDS, SPINS_WITHIN, THREAD_ROUNDS};
use crate::platform::{Instant, now, process_id};
use crate::wakes::background;
use epoll::{EVENTS_AT_ONCE, RESOLUTION};
use socket::{Readiness, Watcher};
use threads::Served;
pub(super) use threads::Sharing;
use turns::Turns;

/// A driver with its sockets and its timer.
pub(crate) struct EventLoop {
    turns: Arc<Turns>,
    waker: Waker,
    driver: Lock<Polled>,
    timers: Arc<Timers>,
    timer: OwnedFd,
    sockets: Lock<LiteMap<RawFd, Watched>>,
    takes_callers: AtomicBool,
    /// How often the driver was polled, and when `poll_for` last returned without polling it.
    polls: AtomicU64,
    idle_at: Lock<Option<Instant>>,
    /// The id of the owning process. A child process has the same descriptors, and must not take their
    /// events.
    process: u32,
}

type Watched = (Arc<socket2::Socket>, Arc<Readiness>);

#[derive(Default)]
struct Polled {
    /// The driver's future. `None` before its start and after its end.
    future: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    /// When the timer expires.
    armed: Option<Instant>,
}

impl EventLoop {
    /// Creates an event loop, with a background thread if `thread` is set. A thread that is not shared does
    /// all the work.
    pub(super) fn new(timers: Arc<Timers>, thread: Option<Sharing>) -> io::Result<Arc<EventLoop>> {
        let turns = Arc::new(Turns::new(thread.is_some())?);
        let event_loop = Arc::new(EventLoop {
            waker: Waker::from(Arc::clone(&turns)),
            turns,
            driver: Lock::default(),
            timers,
            timer: timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK)?,
            sockets: Lock::default(),
            takes_callers: AtomicBool::new(!matches!(thread, Some(Sharing::Alone { .. }))),
            polls: AtomicU64::new(0),
            idle_at: Lock::default(),
            process: process_id(),
        });
        if let Some(sharing) = thread {
            event_loop.turns.set_seat(threads::seat(Arc::clone(&event_loop) as _, sharing)?);
        }
        event_loop.turns.watch(event_loop.timer.as_fd()).inspect_err(|_| event_loop.turns.end())?;
        Ok(event_loop)
    }

    pub(super) fn start(&self, driver: impl Future<Output = ()> + Send + 'static) {
        self.driver.lock().future = Some(Box::pin(driver));
        self.waker.wake_by_ref();
    }

    pub(super) fn start_io(
        self: &Arc<Self>,
        tasks: &Arc<Tasks>,
        to: std::net::SocketAddr,
        transport: Arc<impl Transport>,
    ) {
        socket::start_io(Arc::downgrade(self) as _, tasks, to, transport);
    }

    pub fn has_thread(&self) -> bool {
        self.turns.has_thread
    }

    /// From now on the background thread does all the work, if there is one. No other client shares it,
    /// because a callback may block.
    pub fn prepare_for_callbacks(self: &Arc<Self>) {
        let is_shared = self.has_thread() && self.takes_callers.swap(false, Ordering::SeqCst);
        if is_shared
            && self.process == process_id()
            && let Ok(seat) = threads::seat(Arc::clone(self) as _, Sharing::Alone { spin: Duration::ZERO })
        {
            let sockets = self.sockets.lock();
            let descriptors = sockets.values().map(|(socket, _)| socket.as_fd()).chain([self.timer.as_fd()]);
            self.turns.change_seat(seat, &Vec::from_iter(descriptors));
            // Wakes all tasks, because the old thread drops the events and the wake-up that it got meanwhile.
            sockets.values().for_each(|(_, readiness)| readiness.notify());
            self.waker.wake_by_ref();
            self.turns.schedule();
        }
    }

    /// Calls `wake`, and runs the tasks that it wakes on this thread, unless the driver has other work.
    pub fn run_at_once(&self, wake: impl FnOnce() -> bool) -> bool {
        let has_entered = self.takes_callers.load(Ordering::SeqCst) && self.turns.enter_if_idle();
        let result = wake();
        if has_entered {
            self.turns.run(CALLER_ROUNDS, || self.poll());
        }
        result
    }

    /// Waits for the sockets, and runs the driver. It ends early if `is_woken`, which is checked again after
    /// each [`interrupt`](Self::interrupt). False: this thread cannot do that now, and has not waited.
    pub fn wait(&self, limit: Option<Duration>, is_woken: impl FnOnce() -> bool) -> bool {
        let is_too_short = self.has_thread() && limit.is_some_and(|limit| limit < RESOLUTION);
        if is_too_short || !self.takes_callers.load(Ordering::SeqCst) || self.process != process_id() {
            return false;
        }
        let limit = limit.map(|limit| if self.has_thread() { limit - RESOLUTION } else { limit });
        let mut ready = [0; EVENTS_AT_ONCE];
        let Some(mut count) = self.turns.wait(&mut ready, limit, is_woken) else {
            if !self.has_thread() {
                // The thread that waits in epoll may return, and then this one must take its place.
                thread::park_timeout(limit.map_or(RESOLUTION, |limit| limit.min(RESOLUTION)));
            }
            return !self.has_thread();
        };
        loop {
            let rounds = if self.takes_callers.load(Ordering::SeqCst) { CALLER_ROUNDS } else { 0 };
            self.handle(ready[..count].iter().map(|token| *token as RawFd), rounds);
            if count < EVENTS_AT_ONCE {
                return true;
            }
            count = self.turns.take_ready(&mut ready);
        }
    }

    /// Ends a [`wait`](Self::wait) of another thread.
    pub fn interrupt(&self) {
        self.turns.interrupt();
    }

    /// Waits for the sockets and runs the driver, if there is no background thread.
    pub fn poll_for(&self, limit: Duration) {
        if self.has_thread() {
            return;
        }
        let (begun, polls) = (now(), self.polls.load(Ordering::Relaxed));
        self.wait(Some(limit), || false);
        if limit.is_zero() && self.polls.load(Ordering::Relaxed) == polls {
            // An application that only spins would keep the kernel's workers from its CPU for a time slice,
            // and an fsync on this machine needs them (decision 0008).
            if self.idle_at.lock().is_some_and(|at| begun - at < SPINS_WITHIN) {
                thread::yield_now();
            }
            *self.idle_at.lock() = Some(now());
        }
    }

    fn handle(&self, ready: impl IntoIterator<Item = RawFd>, rounds: usize) {
        let has_entered = self.turns.enter();
        for descriptor in ready {
            let socket = self.sockets.lock().get(&descriptor).map(|(_, readiness)| Arc::clone(readiness));
            match socket {
                Some(socket) => socket.notify(),
                None if descriptor == self.timer.as_raw_fd() => self.waker.wake_by_ref(),
                None => {}
            }
        }
        if has_entered {
            self.turns.run(rounds, || self.poll());
        }
    }

    fn poll(&self) {
        background::release_overdue();
        self.polls.fetch_add(1, Ordering::Relaxed);
        let Polled { future, armed } = &mut *self.driver.lock();
        let Some(driver) = future else { return };
        let poll = AssertUnwindSafe(|| driver.as_mut().poll(&mut Context::from_waker(&self.waker)));
        // After a panic the producers and consumers report that the client is closed. Other clients go on.
        if !matches!(catch_unwind(poll), Ok(Poll::Pending)) {
            *future = None;
            return self.turns.end();
        }
        // A timer that fires too early is not reset, because most deadlines are removed before they are due.
        if let NextCheck::At(deadline) = self.timers.fire()
            && armed.is_none_or(|armed| deadline < armed || armed <= now())
        {
            // Zero would stop the timer.
            let left = (deadline - now()).clamp(Duration::from_nanos(1), Duration::from_secs(3600));
            let it_value = Timespec::try_from(left).expect("an hour fits");
            let once = Itimerspec { it_interval: Timespec::default(), it_value };
            *armed = Some(deadline.min(now() + left));
            timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once).expect("the time is valid");
        }
    }
}

impl Served for EventLoop {
    fn serve(&self, ready: Option<RawFd>) {
        // Wake-ups are delayed only if application threads may run the driver, so never with callbacks.
        if self.takes_callers.load(Ordering::SeqCst) {
            background::hold()
        } else {
            background::release()
        }
        self.handle(ready, THREAD_ROUNDS);
    }
}

impl Watcher for EventLoop {
    fn watch(&self, socket: Arc<socket2::Socket>, readiness: Arc<Readiness>) -> io::Result<()> {
        // The lock keeps the driver on its thread meanwhile.
        let mut sockets = self.sockets.lock();
        sockets.insert(socket.as_raw_fd(), (Arc::clone(&socket), readiness));
        self.turns.watch(socket.as_fd())
    }

    fn forget(&self, socket: &socket2::Socket) {
        self.sockets.lock().remove(&socket.as_raw_fd());
    }
}

impl fmt::Debug for EventLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventLoop").finish_non_exhaustive()
    }
}
