//! Runs the driver as a task of a tokio runtime: the application's, or that of `tokio_thread`.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use tokio::time::timeout;

use super::sockets::{RECEIVE_BYTES, gather, keepalive};
use super::tasks::Tasks;
use super::timers::{NextCheck, Timers};
use super::transport::{Ended, Transport, while_alive};
use crate::platform::now;

#[cfg(feature = "tokio")]
pub(crate) fn start(
    tasks: &Arc<Tasks>,
    timers: Arc<Timers>,
    driver: impl Future<Output = ()> + Send + 'static,
) -> Result<(), crate::error::ConnectError> {
    let no_runtime = crate::error::ConnectError::NoRuntime { runtime: "tokio" };
    let handle = tokio::runtime::Handle::try_current().map_err(|_| no_runtime)?;
    tasks.spawn(run_timers(timers));
    // The task ends by itself. After a panic the producers and consumers report that the client is closed.
    drop(handle.spawn(driver));
    Ok(())
}

pub(super) async fn run_timers(timers: Arc<Timers>) {
    loop {
        let changed = timers.changed.notified();
        match timers.fire() {
            NextCheck::At(deadline) => drop(timeout(deadline - now(), changed).await),
            NextCheck::WhenChanged => changed.await,
            NextCheck::Never => return,
        }
    }
}

pub(crate) fn start_io(tasks: &Arc<Tasks>, address: SocketAddr, transport: Arc<impl Transport>) {
    let carriers = Arc::clone(tasks);
    tasks.spawn(async move {
        match while_alive(&*transport, connect(address)).await {
            Some(Ok(stream)) => {
                let (reader, mut writer) = stream.into_split();
                carriers.spawn(receive(reader, Arc::clone(&transport)));
                while_alive(&*transport, send(&mut writer, &*transport)).await;
                // This ends the task that receives.
                let _ = SockRef::from(writer.as_ref()).shutdown(std::net::Shutdown::Both);
            }
            Some(Err(error)) => transport.end(Ended::Io(error)),
            None => {}
        }
    });
}

#[cfg(feature = "tokio")]
pub(super) async fn carry_dialed(dialing: crate::dialer::on_tokio::Dialing, transport: Arc<impl Transport>) {
    let carry = async {
        match dialing.await {
            Ok(stream) => {
                let (reader, mut writer) = tokio::io::split(stream);
                let receiving = receive(reader, Arc::clone(&transport));
                futures_util::future::join(receiving, send(&mut writer, &*transport)).await;
            }
            Err(error) => transport.end(Ended::Io(error)),
        }
    };
    while_alive(&*transport, carry).await;
}

/// Connects with the socket options of the reactor's sockets.
async fn connect(address: SocketAddr) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_keepalive(&keepalive())?;
    Ok(stream)
}

async fn receive(mut reader: impl AsyncRead + Unpin, transport: Arc<impl Transport>) {
    let mut memory = vec![0; RECEIVE_BYTES];
    while !transport.has_ended() {
        let mut buffer = ReadBuf::new(&mut memory);
        match poll_fn(|context| Pin::new(&mut reader).poll_read(context, &mut buffer)).await {
            Ok(()) if buffer.filled().is_empty() => transport.end(Ended::Closed),
            Ok(()) => transport.receive(buffer.filled()),
            Err(error) => transport.end(Ended::Io(error)),
        }
    }
}

async fn send(writer: &mut (impl AsyncWrite + Unpin), transport: &impl Transport) {
    let mut output = Vec::new();
    while transport.take_output(&mut output).await {
        let sent = gather(&mut output, |context, slices| {
            Pin::new(&mut *writer).poll_write_vectored(context, slices)
        });
        transport.sent(match sent.await {
            // A stream with TLS keeps bytes until it is flushed.
            Ok(()) => poll_fn(|context| Pin::new(&mut *writer).poll_flush(context)).await,
            failed => failed,
        });
    }
}
