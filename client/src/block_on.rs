//! Runs a future from blocking code. While the future is pending, the calling thread waits for the sockets
//! of the client that it has used last, or it is parked.

use std::cell::RefCell;
use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::driver::lock::Lock;
use crate::driver::runtime::EventLoop;
use crate::platform::{Instant, now};

thread_local! {
    static LAST_USED: RefCell<Weak<EventLoop>> = const { RefCell::new(Weak::new()) };
}

/// Records that this thread uses the client with this event loop.
pub(crate) fn remember(event_loop: &Arc<EventLoop>) {
    // `try_with` fails only while the thread ends.
    let _ = LAST_USED.try_with(|last| {
        if !std::ptr::eq(last.borrow().as_ptr(), &**event_loop) {
            last.replace(Arc::downgrade(event_loop));
        }
    });
}

/// A client without a thread. Its futures are ready only if the waiting thread runs the client's driver.
#[derive(Clone, Debug)]
pub(crate) struct Polled(Weak<EventLoop>);

impl Polled {
    pub fn of(event_loop: &Arc<EventLoop>) -> Option<Polled> {
        (!event_loop.has_thread()).then(|| Polled(Arc::downgrade(event_loop)))
    }

    /// This thread is about to wait for the client.
    pub fn remember(&self) {
        self.0.upgrade().iter().for_each(remember);
    }
}

/// Wakes the waiting thread. The flag separates this wake-up from others that unpark the thread.
struct Unparker {
    thread: Thread,
    woken: AtomicBool,
    waits_in: Lock<Option<Arc<EventLoop>>>,
}

impl Unparker {
    /// Waits for a wake-up, for at most `limit`. It may return earlier.
    fn sleep(&self, limit: Option<Duration>) {
        if let Some(event_loop) = LAST_USED.try_with(|last| last.borrow().upgrade()).ok().flatten() {
            *self.waits_in.lock() = Some(Arc::clone(&event_loop));
            let has_waited = event_loop.wait(limit, || self.woken.load(Ordering::SeqCst));
            *self.waits_in.lock() = None;
            if has_waited {
                return;
            }
        }
        // A wake-up since the check of the flag is not lost: `unpark` makes the next `park` return at once.
        limit.map_or_else(thread::park, thread::park_timeout);
    }
}

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.store(true, Ordering::SeqCst);
        self.thread.unpark();
        self.waits_in.lock().iter().for_each(|event_loop| event_loop.interrupt());
    }
}

/// Runs `future` to its end on the calling thread, which sleeps while the future is pending, or receives for
/// the client that it has used last.
///
/// This works for every future of this crate, without a runtime. Do not call it inside an async task: it
/// blocks the whole thread of that task.
pub fn block_on<F: Future>(future: F) -> F::Output {
    wait(future, None).expect("without a time-out it waits until the future is ready")
}

/// Like [`block_on`], but waits for at most `timeout`. Returns `None` if the time has passed; the future is
/// then dropped.
pub fn block_on_timeout<F: Future>(timeout: Duration, future: F) -> Option<F::Output> {
    wait(future, Some(timeout))
}

fn wait<F: Future>(future: F, timeout: Option<Duration>) -> Option<F::Output> {
    let unparker = Arc::new(Unparker {
        thread: thread::current(),
        woken: AtomicBool::new(false),
        waits_in: Lock::default(),
    });
    let waker = Waker::from(Arc::clone(&unparker));
    let mut context = Context::from_waker(&waker);
    let mut future = pin!(future);
    // The time-out starts after the first poll.
    let mut deadline: Option<Instant> = None;
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
            return Some(output);
        }
        while !unparker.woken.swap(false, Ordering::Acquire) {
            let Some(timeout) = timeout else {
                unparker.sleep(None);
                continue;
            };
            let now = now();
            let deadline = *deadline.get_or_insert(now + timeout);
            if deadline <= now {
                return None;
            }
            unparker.sleep(Some(deadline - now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_out_ends_a_wait_and_not_what_is_ready() {
        let never = std::future::pending::<()>();
        assert_eq!(block_on_timeout(Duration::from_millis(1), never), None);
        assert_eq!(block_on_timeout(Duration::ZERO, std::future::ready(7)), Some(7));
    }

    #[test]
    fn a_future_that_another_thread_completes_is_waited_for() {
        let (sender, receiver) = flume::bounded(1);
        let other = thread::spawn(move || sender.send(7));
        assert_eq!(block_on(receiver.recv_async()), Ok(7));
        assert!(other.join().is_ok());
    }

    #[test]
    fn a_wait_inside_another_does_not_eat_its_wake_up() {
        let (outer_sender, outer) = flume::bounded(1);
        let (inner_sender, inner) = flume::bounded(1);
        let mut first = true;
        let result = block_on(async {
            let mut outer = std::pin::pin!(outer.recv_async());
            std::future::poll_fn(|context| {
                let state = outer.as_mut().poll(context);
                if std::mem::take(&mut first) {
                    // The outer future is woken while the inner one is waited for.
                    let (outer_sender, inner_sender) = (outer_sender.clone(), inner_sender.clone());
                    thread::spawn(move || outer_sender.send(1).and_then(|()| inner_sender.send(2)));
                    assert_eq!(block_on(inner.recv_async()), Ok(2));
                }
                state
            })
            .await
        });
        assert_eq!(result, Ok(1));
    }
}
