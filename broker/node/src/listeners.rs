//! The ports for clients.

use std::net::SocketAddr;
use std::sync::Arc;

use ringlog_broker_base::config::{KAFKA, ListenerConfig, NodeConfig};
use ringlog_reactor::net::Listener;
use ringlog_replication::cluster::state::NATIVE;

use super::errors::StartError;
use super::listen::listen;

/// An open port, and the listener that it belongs to.
pub(crate) struct OpenPort {
    pub socket: Listener,
    pub listener: Arc<ListenerConfig>,
}

/// Opens the ports of all listeners. The first one is that of `--listen`.
pub(crate) async fn open(config: &NodeConfig, shards: usize) -> Result<Vec<OpenPort>, StartError> {
    let mut ports = Vec::new();
    for listener in config.all_listeners().into_iter().map(Arc::new) {
        let source = match listen(listener.listen).await {
            Ok(socket) => {
                ports.push(OpenPort { socket, listener });
                continue;
            }
            Err(source) => source,
        };
        let address = listener.listen;
        match config.broker.ports().find(|port| port.protocol.name == listener.protocol) {
            _ if listener.name.is_some() => {
                return Err(StartError::ListenByName { listener: listener.to_string(), address, source });
            }
            None => return Err(StartError::Listen { address, source }),
            Some(port) if port.is_optional => tracing::warn!(
                "no port for clients of {}: {address} is not free ({}); choose one with --{} HOST:PORT",
                port.protocol.title,
                // Only the kind is logged: scripts that wait for "ready" would match "already in use".
                source.kind(),
                port.protocol.flag
            ),
            Some(_) if listener.protocol == KAFKA.name => {
                return Err(StartError::ListenForKafka { address, source });
            }
            Some(port) => return Err(StartError::ListenForClients { port, source }),
        }
    }
    // The `ready` line of the log names the other ports.
    let is_further = |port: &&OpenPort| {
        port.listener.name.is_some() || ![NATIVE, KAFKA.name].contains(&port.listener.protocol)
    };
    for OpenPort { socket, listener } in ports.iter().filter(is_further) {
        tracing::info!("{listener} is on {}", socket.local_addr());
    }
    if config.broker.kafka.as_ref().is_some_and(|kafka| kafka.port_per_core) {
        ports.extend(for_further_cores(config, &ports, shards));
    }
    Ok(ports)
}

/// With `--kafka-port-per-core`, clients of version 0.1 begin at any of the ports after that of
/// `--kafka-listen`. Version 0.2 has not opened them, so they may have another use by now.
fn for_further_cores(config: &NodeConfig, ports: &[OpenPort], shards: usize) -> Vec<OpenPort> {
    let Some(first) = ports.iter().find(|port| port.listener.key() == KAFKA.name) else { return Vec::new() };
    let start = first.socket.local_addr();
    let numbers = (1..shards as u16).filter_map(|core| start.port().checked_add(core));
    let numbers = numbers.filter(|number| config.other_ports().all(|(_, other)| other.port() != *number));
    let open = |number| {
        let address = SocketAddr::new(start.ip(), number);
        let socket = Listener::bind(address).inspect_err(|error| {
            tracing::warn!(
                "--kafka-port-per-core leaves out {address}, which is not free ({})",
                error.kind()
            );
        });
        Some(OpenPort { socket: socket.ok()?, listener: Arc::clone(&first.listener) })
    };
    numbers.filter_map(open).collect()
}
