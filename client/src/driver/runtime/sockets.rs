//! What the I/O tasks on real sockets share.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;

/// The most slices in one vectored write.
const SLICES: usize = 64;
/// Size of the buffer for received bytes.
pub(super) const RECEIVE_BYTES: usize = 64 << 10;

/// The keep-alive of the reactor's sockets: the connection fails if a peer does not respond for 90 seconds.
pub(super) fn keepalive() -> socket2::TcpKeepalive {
    let second = Duration::from_secs(1);
    socket2::TcpKeepalive::new().with_time(60 * second).with_interval(10 * second).with_retries(3)
}

/// Sends all of `output` with vectored writes, and leaves it empty.
pub(super) async fn gather(
    output: &mut Vec<Bytes>,
    mut poll_write: impl FnMut(&mut Context<'_>, &[IoSlice<'_>]) -> Poll<io::Result<usize>>,
) -> io::Result<()> {
    let (mut first, mut skip) = (0, 0);
    while first < output.len() {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = SLICES.min(output.len() - first);
        for (slice, bytes) in slices.iter_mut().zip(&output[first..]) {
            *slice = IoSlice::new(bytes);
        }
        slices[0] = IoSlice::new(&output[first][skip..]);
        let sent = poll_fn(|context| poll_write(context, &slices[..count])).await?;
        if sent == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        skip += sent;
        while first < output.len() && skip >= output[first].len() {
            skip -= output[first].len();
            first += 1;
        }
    }
    output.clear();
    Ok(())
}
