//! Starts a core and runs its loop.
//!
//! One turn of the loop: take the tasks that other threads woke, poll the ready tasks, fire timers, and
//! submit new operations with at most one system call. If no task is ready, wait according to the policy.

use std::any::Any;
use std::fmt;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

use crate::activity::Activity;
use crate::backend::Backend;
use crate::clock::{Instant, now};
use crate::core::{self, Core};
use crate::driver::uring::RingSize;
use crate::driver::{Driver, Epoll, Uring};
use crate::executor::{panic_message, spawn};
use crate::pool::Pool;
use crate::shared::{MainWaker, Shared};
use crate::{affinity, sys};

/// The settings of a core. The defaults are good for everything but the name and the CPU.
#[derive(Debug, Clone)]
pub struct CoreConfig {
    /// The name of the thread, as `top -H` shows it (15 bytes).
    pub name: String,
    /// The CPU to pin the thread to; `None` leaves it to the kernel.
    pub cpu: Option<usize>,
    /// What an idle core does.
    pub wait: WaitPolicy,
    /// The I/O backend. `None`: the backend that `RINGLOG_IO` names; without that, io_uring if it works here,
    /// and otherwise epoll.
    pub backend: Option<Backend>,
    /// The most submissions of one system call.
    pub submission_entries: u32,
    /// The most completions in the ring. The kernel keeps further ones, which is slower.
    pub completion_entries: u32,
    /// Receive buffers shared by all sockets of the core: a power of two, at most 32,768.
    pub receive_buffers: u16,
    /// The size of each receive buffer in bytes.
    pub receive_buffer_bytes: u32,
}

impl Default for CoreConfig {
    fn default() -> Self {
        CoreConfig {
            name: "core".to_owned(),
            cpu: None,
            wait: WaitPolicy::Block,
            backend: None,
            submission_entries: 512,
            completion_entries: 4096,
            receive_buffers: 256,
            receive_buffer_bytes: 16 << 10,
        }
    }
}

/// What an idle core does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WaitPolicy {
    /// Sleeps in the kernel, so an idle core uses no CPU.
    #[default]
    Block,
    /// Polls for this long, then sleeps.
    Spin(Duration),
    /// Polls all the time, which uses a whole CPU.
    Busy,
}

/// The most polls before the next system call. This limits how long a completion waits while tasks are ready.
const POLLS_PER_TURN: usize = 256;
/// A turn also ends after this time. Background work has long polls, and would otherwise delay a heartbeat,
/// which needs several turns.
const LONGEST_TURN: Duration = Duration::from_millis(1);
/// The clock is read after this many polls, so that short turns do not read it at all.
const POLLS_PER_READING: usize = 16;

/// How often a busy core yields its CPU. A core that polls without work yields in every round. The kernel's
/// workers, which complete writes with fsync, may be bound to the same CPU. The scheduler would interrupt a
/// busy thread for them only at its next tick, after up to 4 ms. If no other thread waits, a yield costs one
/// system call.
const YIELD_EVERY: Duration = Duration::from_micros(100);
/// After a wait of this length, the thread is assumed to have slept, so the kernel's workers have had the
/// CPU. A yield after it would only delay what has arrived, by a whole time slice if another thread computes
/// on this CPU.
const SLEPT_AFTER: Duration = Duration::from_micros(20);

/// Makes this thread a core until `main` ends, and returns its output. Before it returns, the remaining tasks
/// are dropped, and operations in flight run to their end.
///
/// # Errors
/// If the ring cannot be created or used, the CPU cannot be pinned, or the thread already has a core.
///
/// # Panics
/// If `main` or a task panics.
pub fn run<F: Future>(config: CoreConfig, main: F) -> io::Result<F::Output> {
    if core::try_with(|_| ()).is_some() {
        return Err(io::Error::other("this thread is a core already"));
    }
    if let Some(cpu) = config.cpu {
        affinity::pin_to_cpu(cpu)?;
    }
    check_pool(&config)?;
    let shared = Arc::new(Shared::new(Some(sys::eventfd()?)));
    let driver = open_driver(&config, &shared)?;
    let entered = core::enter(Rc::new(Core::new(shared, driver)));
    // Declared after `entered`, so the future is dropped before the core.
    let mut main = pin!(main);
    let waker = Arc::new(MainWaker::new(Arc::clone(entered.core().shared())));
    let main_waker = Waker::from(Arc::clone(&waker));
    let mut context = Context::from_waker(&main_waker);
    let core = entered.core();
    let mut share = CpuShare::new();
    loop {
        core.executor().accept(core.shared());
        if waker.take()
            && let Poll::Ready(output) = main.as_mut().poll(&mut context)
        {
            return Ok(output);
        }
        poll_ready(core);
        core.fire_timers();
        core.close_dropped();
        let worked_until = now();
        let began = if core.executor().ready() > 0 || waker.is_woken() || core.shared().is_pending() {
            core.driver().borrow_mut().poke()?;
            worked_until
        } else {
            core.activity().borrow_mut().waits += 1;
            idle(core, config.wait, &mut share)?;
            share.after_wait(worked_until, now())
        };
        if let Some(before) = core.turn_began().replace(Some(began)) {
            core.activity().borrow_mut().busy += worked_until - before;
        }
        share.give(began);
        core.complete();
    }
}

fn open_driver(config: &CoreConfig, shared: &Arc<Shared>) -> io::Result<Driver> {
    let pool = || Pool::new(config.receive_buffers, config.receive_buffer_bytes);
    let size = RingSize { submissions: config.submission_entries, completions: config.completion_entries };
    let doorbell = shared.doorbell().expect("a real core has a doorbell");
    let uring = || Uring::new(size, pool(), doorbell).map(|uring| Driver::Uring(Box::new(uring)));
    let epoll = || Epoll::new(pool(), shared).map(|epoll| Driver::Epoll(Box::new(epoll)));
    match config.backend.or_else(Backend::from_environment) {
        Some(Backend::Uring) => uring(),
        Some(Backend::Epoll) => epoll(),
        None => uring().or_else(|_| epoll()),
    }
}

/// When the core last yielded its CPU.
struct CpuShare {
    given: Instant,
}

impl CpuShare {
    fn new() -> CpuShare {
        CpuShare { given: now() }
    }

    /// Yields the CPU if the last yield was at least `YIELD_EVERY` ago.
    fn give(&mut self, now: Instant) {
        if now - self.given >= YIELD_EVERY {
            self.give_now();
        }
    }

    /// Counts a long wait as a yield, because the core has slept, or has yielded while it polled. Returns
    /// `ended`.
    fn after_wait(&mut self, began: Instant, ended: Instant) -> Instant {
        if ended - began >= SLEPT_AFTER {
            self.given = ended;
        }
        ended
    }

    fn give_now(&mut self) {
        sys::yield_cpu();
        self.given = now();
    }
}

fn check_pool(config: &CoreConfig) -> io::Result<()> {
    let count = config.receive_buffers;
    if count.is_power_of_two() && config.receive_buffer_bytes > 0 {
        return Ok(());
    }
    let words = format!("receive buffers: {count} of {} bytes", config.receive_buffer_bytes);
    Err(io::Error::new(io::ErrorKind::InvalidInput, words))
}

fn poll_ready(core: &Core) {
    let is_late = || core.turn_began().get().is_some_and(|began| now() - began > LONGEST_TURN);
    for polls in 1..=POLLS_PER_TURN {
        let Some(runnable) = core.executor().pop() else { return };
        runnable.run();
        if polls.is_multiple_of(POLLS_PER_READING) && is_late() {
            return;
        }
    }
}

/// No task is ready: waits for a completion, a timer or a wake-up.
fn idle(core: &Core, policy: WaitPolicy, share: &mut CpuShare) -> io::Result<()> {
    let spin_for = match policy {
        WaitPolicy::Block => Duration::ZERO,
        WaitPolicy::Spin(limit) => limit,
        WaitPolicy::Busy => Duration::MAX,
    };
    if !spin_for.is_zero() && spin(core, spin_for, share)? {
        return Ok(());
    }
    block(core)
}

/// Polls until something happens (true) or the time has passed (false).
fn spin(core: &Core, limit: Duration, share: &mut CpuShare) -> io::Result<bool> {
    let end = now() + limit;
    loop {
        core.driver().borrow_mut().poke()?;
        let completed = core.driver().borrow_mut().has_completions();
        let time = now();
        let timer_due = core.next_deadline().is_some_and(|deadline| deadline <= time);
        if completed || timer_due || core.shared().is_pending() {
            return Ok(true);
        }
        if time >= end {
            return Ok(false);
        }
        // A completion may wait for one of the kernel's workers on this CPU.
        share.give_now();
    }
}

fn block(core: &Core) -> io::Result<()> {
    let limit = core.next_deadline().map(|deadline| deadline - now());
    if limit == Some(Duration::ZERO) || !core.shared().fall_asleep() {
        return core.driver().borrow_mut().poke();
    }
    let waited = core.driver().borrow_mut().wait(limit);
    core.shared().awake();
    waited
}

/// The error of a core that has panicked and was shut down. It has the panic message.
#[derive(Debug, thiserror::Error)]
#[error("a core panicked: {message}")]
pub struct CorePanic {
    message: String,
}

impl CorePanic {
    fn new(payload: &(dyn Any + Send)) -> CorePanic {
        CorePanic { message: panic_message(payload) }
    }
}

/// The counters of the current core.
pub fn activity() -> Activity {
    core::with(|core| {
        let (overflows, free_buffers) = core.driver().borrow().overflows_and_free_buffers();
        Activity { overflows, free_buffers, ..*core.activity().borrow() }
    })
}

/// Starts another core, and calls `make` on it to create its main future.
///
/// In a simulation the future becomes a task of the same machine instead of a thread.
///
/// # Errors
/// If the thread or its ring cannot be created. Only for start-up, because it waits for that.
pub fn launch<M, F>(config: CoreConfig, make: M) -> io::Result<CoreThread>
where
    M: FnOnce() -> F + Send + 'static,
    F: Future<Output = ()> + 'static,
{
    if core::is_simulated() {
        let (ended, end) = flume::bounded(1);
        spawn(async move {
            make().await;
            // Sending fails only if the receiver was dropped.
            let _ = ended.send(Ok(()));
        })
        .detach();
        return Ok(CoreThread { end, thread: None });
    }
    let (started, start) = flume::bounded(1);
    let (ended, end) = flume::bounded(1);
    let thread = thread::Builder::new().name(config.name.clone()).spawn(move || {
        let ready = started.clone();
        let body = move || {
            run(config, async move {
                // `launch` waits for this message, or for an error.
                let _ = ready.send(Ok(()));
                make().await;
            })
        };
        let result = match std::panic::catch_unwind(std::panic::AssertUnwindSafe(body)) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                let panic = CorePanic { message: error.to_string() };
                let _ = started.try_send(Err(error));
                Err(panic)
            }
            Err(payload) => Err(CorePanic::new(&*payload)),
        };
        let _ = ended.send(result);
    })?;
    match start.recv() {
        Ok(Ok(())) => Ok(CoreThread { end, thread: Some(thread) }),
        Ok(Err(error)) => Err(error),
        Err(_) => Err(io::Error::other("the core ended before it started")),
    }
}

/// A core started by [`launch`]. If this is dropped, the core continues.
#[must_use = "join a core to learn how it ended"]
pub struct CoreThread {
    end: flume::Receiver<Result<(), CorePanic>>,
    thread: Option<thread::JoinHandle<()>>,
}

impl CoreThread {
    /// Waits until the core has ended. For use on a core.
    ///
    /// # Errors
    /// If the core panicked, or its ring failed.
    pub async fn join(self) -> Result<(), CorePanic> {
        let result = self.end.recv_async().await;
        self.finish(result.ok())
    }

    /// Like [`CoreThread::join`], for threads that are not cores, because it blocks the thread.
    ///
    /// # Errors
    /// If the core panicked, or its ring failed.
    pub fn join_blocking(self) -> Result<(), CorePanic> {
        let result = self.end.recv();
        self.finish(result.ok())
    }

    fn finish(self, result: Option<Result<(), CorePanic>>) -> Result<(), CorePanic> {
        // The thread has already sent its result, so it ends at once.
        let joined = self.thread.map_or(Ok(()), thread::JoinHandle::join);
        match (result, joined) {
            (Some(result), _) => result,
            (None, Err(payload)) => Err(CorePanic::new(&*payload)),
            (None, Ok(())) => Err(CorePanic { message: "the core was dropped".to_owned() }),
        }
    }
}

impl fmt::Debug for CoreThread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CoreThread").field("ended", &!self.end.is_empty()).finish_non_exhaustive()
    }
}
