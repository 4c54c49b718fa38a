//! Binds a port.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use ringlog_broker_base::limits::{PORT_FREE_WITHIN, PORT_TRIED_EVERY};
use ringlog_reactor::net::Listener;
use ringlog_reactor::{now, sleep};

/// Binds the port. The kernel closes the sockets of a killed broker shortly after its process has ended. So
/// if the port is in use, the broker tries again for a short time.
pub(crate) async fn listen(address: SocketAddr) -> io::Result<Listener> {
    let until = now() + PORT_FREE_WITHIN;
    loop {
        match Listener::bind(address) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && now() < until => {
                sleep(PORT_TRIED_EVERY).await;
            }
            bound => return bound,
        }
    }
}
