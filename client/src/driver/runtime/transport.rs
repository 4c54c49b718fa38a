//! The interface between a connection and the task that does its I/O, and what these tasks share on all
//! runtimes.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::task::Poll;

use bytes::Bytes;

/// Why an I/O task ends its connection.
#[derive(Debug)]
pub(crate) enum Ended {
    /// The socket failed, or the connection was never made.
    Io(io::Error),
    /// The other side closed it.
    Closed,
}

/// One connection, as its I/O task uses it.
pub(crate) trait Transport: Send + Sync + 'static {
    /// Whether the connection has ended.
    fn has_ended(&self) -> bool;
    /// Waits until the connection has ended.
    fn ended(&self) -> impl Future<Output = ()> + Send;
    /// Takes received bytes.
    fn receive(&self, bytes: &[u8]);
    /// Waits until there is output, and moves it into `output`, which is empty. False: the connection has
    /// ended. Only one task calls this, and reports the result of the send with `sent`.
    fn take_output(&self, output: &mut Vec<Bytes>) -> impl Future<Output = bool> + Send;
    /// The socket has taken all of the output, or has failed.
    fn sent(&self, result: io::Result<()>);
    /// Ends the connection.
    fn end(&self, why: Ended);
}

/// Runs `future` unless the transport ends first. So neither a connection attempt nor a peer that reads
/// nothing can keep a socket open longer than its connection.
pub(super) async fn while_alive<F: Future>(transport: &impl Transport, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    let mut ended = pin!(transport.ended());
    poll_fn(|context| match ended.as_mut().poll(context) {
        Poll::Ready(()) => Poll::Ready(None),
        Poll::Pending => future.as_mut().poll(context).map(Some),
    })
    .await
}
