//! A channel for one reply, between any two threads or runtimes.
//!
//! The channel is compiled again for each type of reply, so its code must be small. The code of a
//! [mailbox](crate::mailbox) is five times as large.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_channel::oneshot;

/// Creates the two ends of a channel.
pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = oneshot::channel();
    (Sender(sender), Receiver(receiver))
}

/// Sends the reply. If it is dropped instead, the receiver gets `None`.
#[derive(Debug)]
pub struct Sender<T>(oneshot::Sender<T>);

impl<T> Sender<T> {
    /// Sends `value` without waiting. If the receiver was dropped, the value is dropped.
    pub fn send(self, value: T) {
        let _ = self.0.send(value);
    }

    /// Whether the receiver was dropped.
    pub fn is_closed(&self) -> bool {
        self.0.is_canceled()
    }
}

/// A future for the reply. `None`: the sender was dropped.
#[derive(Debug)]
pub struct Receiver<T>(oneshot::Receiver<T>);

impl<T> Receiver<T> {
    /// The reply, if it has arrived.
    pub fn try_recv(&mut self) -> Option<T> {
        self.0.try_recv().ok().flatten()
    }
}

impl<T> Future for Receiver<T> {
    type Output = Option<T>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        Pin::new(&mut self.0).poll(context).map(Result::ok)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Wake, Waker};

    use super::*;

    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::SeqCst);
        }
    }

    /// What a waiting receiver gets after `act`, which must wake it.
    fn received_after(act: fn(Sender<u8>)) -> Poll<Option<u8>> {
        let (sender, mut receiver) = channel();
        let woken = Arc::new(Woken(AtomicBool::new(false)));
        let waker = Waker::from(Arc::clone(&woken));
        let mut poll = || Pin::new(&mut receiver).poll(&mut Context::from_waker(&waker));
        assert_eq!(poll(), Poll::Pending);
        act(sender);
        assert!(woken.0.load(Ordering::SeqCst));
        poll()
    }

    #[test]
    fn a_reply_and_a_dropped_sender_wake_the_receiver() {
        assert_eq!(received_after(|sender| sender.send(7)), Poll::Ready(Some(7)));
        assert_eq!(received_after(drop), Poll::Ready(None));
    }

    #[test]
    fn a_reply_is_dropped_with_its_receiver() {
        let reply = Arc::new(());
        let (sender, receiver) = channel();
        sender.send(Arc::clone(&reply));
        drop(receiver);
        let (sender, receiver) = channel();
        assert!(!sender.is_closed());
        drop(receiver);
        assert!(sender.is_closed());
        sender.send(Arc::clone(&reply));
        assert_eq!(Arc::strong_count(&reply), 1);
    }
}
