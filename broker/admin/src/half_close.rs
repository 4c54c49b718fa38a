//! Decides what it means when a client closes its half of a connection.
//!
//! Scripts close their half directly after the request of a probe, and still read the answer. But a client
//! that closes it while waiting for records has disconnected, and must not keep its slot or get jobs.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

/// The receiving half of a connection.
pub struct Receiving<'a, R> {
    pub stream: R,
    /// While this is set, the end of the input is not reported.
    pub is_patient: &'a Cell<bool>,
}

impl<R: AsyncRead + Unpin> AsyncRead for Receiving<'_, R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        // The answer wakes the task, and the connection ends after it.
        if buffer.filled().len() == before && self.is_patient.get() {
            Poll::Pending
        } else {
            Poll::Ready(Ok(()))
        }
    }
}
