//! Runs the driver on a background thread with a reactor of its own. This works under every runtime and
//! without one.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{CoreConfig, WaitPolicy, launch, now, spawn, timeout};

use super::tasks::Tasks;
use super::timers::{NextCheck, Timers};
use super::transport::{Ended, Transport, while_alive};
use crate::error::ConnectError;

/// Enough receive buffers for a window of deliveries; the session copies the bytes out at once.
const RECEIVE_BUFFERS: u16 = 64;
/// A client has few sockets, and the rings of all processes of a user may count towards one limit of locked
/// memory.
const SUBMISSIONS: u32 = 128;
const COMPLETIONS: u32 = 512;

/// Starts the client's thread. In a simulation it is a task of the simulated machine.
pub(crate) fn start(
    spin: Duration,
    _tasks: &Arc<Tasks>,
    timers: Arc<Timers>,
    driver: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ConnectError> {
    let core = CoreConfig {
        name: "ringlog-client".into(),
        wait: if spin.is_zero() { WaitPolicy::Block } else { WaitPolicy::Spin(spin) },
        receive_buffers: RECEIVE_BUFFERS,
        submission_entries: SUBMISSIONS,
        completion_entries: COMPLETIONS,
        ..CoreConfig::default()
    };
    let main = move || {
        spawn(run_timers(timers)).detach();
        driver
    };
    // The thread ends by itself. After a panic the producers and consumers report that the client is closed.
    let _thread =
        launch(core, main).map_err(|error| ConnectError::NoReactor { reason: error.to_string().into() })?;
    Ok(())
}

async fn run_timers(timers: Arc<Timers>) {
    loop {
        let changed = timers.changed.notified();
        match timers.fire() {
            NextCheck::At(deadline) => drop(timeout(deadline - now(), changed).await),
            NextCheck::WhenChanged => changed.await,
            NextCheck::Never => return,
        }
    }
}

pub(crate) fn start_io(_tasks: &Arc<Tasks>, address: SocketAddr, transport: Arc<impl Transport>) {
    spawn(async move {
        match while_alive(&*transport, TcpStream::connect(address)).await {
            Some(Ok(stream)) => {
                spawn(receive(stream.clone(), Arc::clone(&transport))).detach();
                while_alive(&*transport, send(&stream, &*transport)).await;
                // This ends the task that receives.
                stream.shutdown();
            }
            Some(Err(error)) => transport.end(Ended::Io(error)),
            None => {}
        }
    })
    .detach();
}

async fn receive(stream: TcpStream, transport: Arc<impl Transport>) {
    while !transport.has_ended() {
        match stream.recv().await {
            Ok(Some(bytes)) => transport.receive(&bytes),
            Ok(None) => transport.end(Ended::Closed),
            Err(error) => transport.end(Ended::Io(error)),
        }
    }
}

async fn send(stream: &TcpStream, transport: &impl Transport) {
    let mut output = Vec::new();
    while transport.take_output(&mut output).await {
        transport.sent(stream.send_from(&mut output).await);
    }
}
