//! Reports to systemd, if it has started the broker with `Type=notify`: see sd_notify(3).

use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use ringlog_reactor::threads;

use crate::admin::{Phase, Stage};

/// Filters know this module as a part of the binary. One for the library must not hide its lines.
const LOG_TARGET: &str = "ringlog::cli::service_manager";

const SOCKET: &str = "NOTIFY_SOCKET";
const EVERY: Duration = Duration::from_secs(1);
/// The additional time that each report asks for.
const MORE_TIME: Duration = Duration::from_secs(30);
/// A stop asks for at most this much time, so that systemd kills a broker that hangs. The next start recovers
/// the journals.
const STOPPED_WITHIN: Duration = Duration::from_secs(300);

/// Reports the progress of the start and of the stop, and asks for more time while they last. A recovery may
/// take longer than the start limit, and a new cluster waits for its other nodes.
pub fn ask_for_time(stage: &Stage) {
    if env::var_os(SOCKET).is_none() {
        return;
    }
    let stage = stage.clone();
    let report = move || {
        let (mut before, mut since) = (Phase::Starting, Instant::now());
        loop {
            let phase = stage.phase();
            let is_new = std::mem::replace(&mut before, phase) != phase;
            if is_new {
                since = Instant::now();
            }
            if is_new || phase != Phase::Serving {
                send(&report_of(phase, &stage.describe(), since.elapsed()));
            }
            thread::sleep(EVERY);
        }
    };
    if let Err(error) = threads::start("systemd", report) {
        tracing::warn!(target: LOG_TARGET, "cannot ask systemd for time to start: {error}");
    }
}

fn report_of(phase: Phase, status: &str, lasts: Duration) -> String {
    let more_time = format!("\nEXTEND_TIMEOUT_USEC={}", MORE_TIME.as_micros());
    match phase {
        Phase::Serving => format!("STATUS={status}"),
        Phase::Stopping if lasts + MORE_TIME > STOPPED_WITHIN => format!("STOPPING=1\nSTATUS={status}"),
        Phase::Stopping => format!("STOPPING=1\nSTATUS={status}{more_time}"),
        _ => format!("STATUS={status}{more_time}"),
    }
}

/// Reports that the broker accepts clients.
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
        tracing::debug!(target: LOG_TARGET, "cannot report to systemd at {}: {error}", name.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_start_asks_for_time_without_a_limit() {
        let asks = |phase, lasts| report_of(phase, "", lasts).contains("EXTEND_TIMEOUT_USEC");
        assert!(asks(Phase::Recovering, 100 * STOPPED_WITHIN) && asks(Phase::Stopping, MORE_TIME));
        assert!(!asks(Phase::Stopping, STOPPED_WITHIN));
    }
}
