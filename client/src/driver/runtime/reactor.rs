//! Runs the driver as tasks of the current core: in a simulation, or inside a broker.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

pub(super) use ringlog_reactor::is_simulated;
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::{now, spawn, timeout};

use super::timers::{NextCheck, Timers};
use super::transport::{Ended, Transport, while_alive};
use crate::dialer::on_core::{Dialing, Duplex};

pub(crate) fn start(timers: Arc<Timers>, driver: impl Future<Output = ()> + Send + 'static) {
    spawn(async move {
        spawn(run_timers(timers)).detach();
        driver.await;
    })
    .detach();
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

pub(crate) fn start_io(address: SocketAddr, transport: Arc<impl Transport>) {
    let connect = async move { Ok(Rc::new(TcpStream::connect(address).await?) as Rc<dyn Duplex>) };
    carry(Box::pin(connect), transport);
}

pub(super) fn carry(dialing: Dialing, transport: Arc<impl Transport>) {
    spawn(async move {
        match while_alive(&*transport, dialing).await {
            Some(Ok(stream)) => {
                spawn(receive(stream.clone(), Arc::clone(&transport))).detach();
                while_alive(&*transport, send(&*stream, &*transport)).await;
                // This ends the task that receives.
                stream.shutdown();
            }
            Some(Err(error)) => transport.end(Ended::Io(error)),
            None => {}
        }
    })
    .detach();
}

async fn receive(stream: Rc<dyn Duplex>, transport: Arc<impl Transport>) {
    while !transport.has_ended() {
        match stream.recv().await {
            Ok(Some(bytes)) => transport.receive(&bytes),
            Ok(None) => transport.end(Ended::Closed),
            Err(error) => transport.end(Ended::Io(error)),
        }
    }
}

async fn send(stream: &dyn Duplex, transport: &impl Transport) {
    let mut output = Vec::new();
    while transport.take_output(&mut output).await {
        transport.sent(stream.send_from(&mut output).await);
    }
}
