//! Bounded queues from any thread to one core.
//!
//! The data goes through a bounded `flume` queue. Its wakers are those of the executor, which rings the
//! core's doorbell only if the core sleeps. So sending to a busy core needs no system call.
//!
//! Invariant: after the receiver is dropped, no value stays in the queue. A value can contain the sender for
//! a reply, and only dropping it shows the other side that no reply will come. Tested by
//! `a_dropped_receiver_drops_what_waits_in_its_mailbox`, `a_dropped_receiver_drops_what_waits_for_room` and
//! `a_value_put_in_while_the_receiver_goes_is_dropped`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Creates a queue for `capacity` values, at least one. It can be created on any thread.
///
/// The receiver can be moved to the core that reads it. Senders can be used on any thread and any runtime.
pub fn channel<T: Send>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = flume::bounded(capacity.max(1));
    let outlet = Arc::new(Outlet { queue: receiver, closed: AtomicBool::new(false) });
    (Sender { queue: sender, outlet: Arc::clone(&outlet) }, Receiver { outlet })
}

/// The receiving end of a queue. Senders share it: if the receiver is dropped while a value is sent, the
/// sender must remove that value. Otherwise `flume` would keep it until all senders are dropped.
struct Outlet<T> {
    queue: flume::Receiver<T>,
    closed: AtomicBool,
}

impl<T> Outlet<T> {
    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        self.drain_if_closed();
    }

    /// Drops the queued values if the receiver is gone. Called after every change that may leave a value in
    /// the queue. The queue's lock orders both sides: either the receiver removes the value, or the sender
    /// sees here that the queue is closed.
    fn drain_if_closed(&self) {
        while self.is_closed() && self.queue.try_recv().is_ok() {}
    }
}

/// The value could not be sent and is returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TrySendError<T> {
    /// The queue is full. Wait with [`Sender::send`], or drop the value.
    #[error("the mailbox is full")]
    Full(T),
    /// The receiver was dropped.
    #[error("the mailbox is closed")]
    Closed(T),
}

/// The receiver was dropped; the value is returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the mailbox is closed")]
pub struct Closed<T>(pub T);

/// Sends values from any thread.
pub struct Sender<T> {
    queue: flume::Sender<T>,
    outlet: Arc<Outlet<T>>,
}

impl<T> Sender<T> {
    /// Sends `value` if there is room now. If the receiver is dropped before it has taken the value, the
    /// value is dropped.
    pub fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        if self.is_closed() {
            return Err(TrySendError::Closed(value));
        }
        let sent = self.queue.try_send(value).map_err(|error| match error {
            flume::TrySendError::Full(value) => TrySendError::Full(value),
            flume::TrySendError::Disconnected(value) => TrySendError::Closed(value),
        });
        self.outlet.drain_if_closed();
        sent
    }

    /// Sends `value`, and waits for room. Works under any runtime. If this future is dropped before it is
    /// ready, the value may have been sent or not. If the receiver is dropped, the value is dropped.
    pub async fn send(&self, value: T) -> Result<(), Closed<T>> {
        if self.is_closed() {
            return Err(Closed(value));
        }
        let sent = self.queue.send_async(value).await.map_err(|error| Closed(error.0));
        self.outlet.drain_if_closed();
        sent
    }

    /// Like [`send`](Sender::send), but blocks the thread until there is room. Not for the thread of a core.
    pub fn send_blocking(&self, value: T) -> Result<(), Closed<T>> {
        if self.is_closed() {
            return Err(Closed(value));
        }
        let sent = self.queue.send(value).map_err(|error| Closed(error.0));
        self.outlet.drain_if_closed();
        sent
    }

    /// Whether the receiver was dropped.
    pub fn is_closed(&self) -> bool {
        self.outlet.is_closed()
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender { queue: self.queue.clone(), outlet: Arc::clone(&self.outlet) }
    }
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sender").field("queued", &self.queue.len()).finish_non_exhaustive()
    }
}

/// Receives values on one core. When it is dropped, the values in the queue are dropped.
pub struct Receiver<T> {
    outlet: Arc<Outlet<T>>,
}

impl<T> Receiver<T> {
    /// The next value. `None` if all senders are dropped and the queue is empty. Dropping this future loses
    /// no value.
    pub async fn recv(&self) -> Option<T> {
        self.outlet.queue.recv_async().await.ok()
    }

    /// The next value, if there is one now.
    pub fn try_recv(&self) -> Option<T> {
        self.outlet.queue.try_recv().ok()
    }

    /// The number of values in the queue.
    pub fn len(&self) -> usize {
        self.outlet.queue.len()
    }

    /// Whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.outlet.queue.is_empty()
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.outlet.close();
    }
}

impl<T> fmt::Debug for Receiver<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receiver").field("queued", &self.outlet.queue.len()).finish_non_exhaustive()
    }
}
