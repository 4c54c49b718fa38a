//! Clients of AMQP, MQTT and STOMP for the simulation. They send what a test says, and nothing by themselves.

pub mod amqp;
pub mod mqtt;
pub mod stomp;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::BytesMut;
use ringlog_broker::config::{AMQP, MQTT, Port, STOMP};
use ringlog_reactor::net::TcpStream;
use ringlog_reactor::timeout;

/// How long a client waits to check that nothing arrives.
pub const QUIET: Duration = Duration::from_millis(500);
const AMQP_PORT: u16 = 5672;
const MQTT_PORT: u16 = 1883;
const STOMP_PORT: u16 = 61613;

/// The ports of a node with all gateways.
pub fn ports(ip: IpAddr) -> Vec<Port> {
    let all = [(&AMQP, AMQP_PORT), (&MQTT, MQTT_PORT), (&STOMP, STOMP_PORT)];
    all.map(|(protocol, port)| Port { protocol, address: (ip, port).into(), is_optional: false }).into()
}

/// A connection, and its bytes that are not decoded yet.
pub struct Link {
    stream: TcpStream,
    input: BytesMut,
}

impl Link {
    async fn connect(address: SocketAddr) -> Option<Link> {
        let stream = timeout(Duration::from_secs(2), TcpStream::connect(address)).await.ok()?.ok()?;
        Some(Link { stream, input: BytesMut::new() })
    }

    /// Sends a frame. An error is ignored, because the next receive shows it.
    pub async fn send(&self, encode: impl FnOnce(&mut BytesMut)) {
        let mut bytes = BytesMut::new();
        encode(&mut bytes);
        let _ = self.stream.send(vec![bytes.freeze()]).await;
    }

    /// Receives the next frame. `None` if the connection has ended. Cancel safe.
    pub async fn receive<T>(&mut self, mut decode: impl FnMut(&mut BytesMut) -> Option<T>) -> Option<T> {
        loop {
            if let Some(found) = decode(&mut self.input) {
                return Some(found);
            }
            self.input.extend_from_slice(&self.stream.recv().await.ok()??);
        }
    }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
