//! Reports to systemd, if it has started the broker with `Type=notify`: see sd_notify(3).

use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use std::{env, io, thread};

use ringlog_broker::admin::{Phase, Stage};

const SOCKET: &str = "NOTIFY_SOCKET";
const EVERY: Duration = Duration::from_secs(1);
/// What each report asks for.
const MORE_TIME: Duration = Duration::from_secs(30);

/// Reports the progress of the start and of the stop, and asks for more time while they go on. A recovery may
/// take longer than the start limit, and a new cluster waits for its other nodes.
pub fn ask_for_time(stage: &Stage) {
    if env::var_os(SOCKET).is_none() {
        return;
    }
    let stage = stage.clone();
    let report = move || {
        let mut before = Phase::Starting;
        loop {
            let (phase, status, micros) = (stage.phase(), stage.describe(), MORE_TIME.as_micros());
            match phase {
                Phase::Serving if before == phase => {}
                Phase::Serving => send(&format!("STATUS={status}")),
                Phase::Stopping => {
                    send(&format!("STOPPING=1\nSTATUS={status}\nEXTEND_TIMEOUT_USEC={micros}"))
                }
                _ => send(&format!("STATUS={status}\nEXTEND_TIMEOUT_USEC={micros}")),
            }
            before = phase;
            thread::sleep(EVERY);
        }
    };
    if let Err(error) = thread::Builder::new().name("systemd".to_owned()).spawn(report) {
        tracing::warn!("cannot ask systemd for time to start: {error}");
    }
}

/// The broker accepts clients.
pub fn ready() {
    send("READY=1\nSTATUS=serving");
}

fn send(message: &str) {
    let Some(name) = env::var_os(SOCKET) else { return };
    let send = || -> io::Result<usize> {
        let address = match name.as_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(&name)?,
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_write_timeout(Some(EVERY))?;
        socket.send_to_addr(message.as_bytes(), &address)
    };
    if let Err(error) = send() {
        tracing::debug!("cannot report to systemd at {}: {error}", name.display());
    }
}
