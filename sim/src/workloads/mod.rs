//! The workloads of a run: producers, consumers and the administrator use the client library, others do not.
//! Each works until [`Context::finish`](crate::context::Context::finish) is called.

pub mod admin;
pub mod census;
pub mod compaction;
pub mod consumer;
pub mod dump;
mod frames;
pub mod kafka;
pub mod leaders;
pub mod malformed_client;
pub mod operator;
pub mod producer;
pub mod pulse;
pub mod queues;
pub mod services;
pub mod transactions;
pub mod wire;

use std::net::SocketAddr;
use std::time::Duration;

use ringlog_client::{Client, ClientBuilder, ConnectError};

/// How long a client waits for a connection and for a reply.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to one of these brokers, and retries until that succeeds.
pub async fn connect(addresses: &[SocketAddr]) -> Client {
    connect_as(Client::builder(), addresses).await
}

/// Connects as [`connect`] does, with these settings.
pub async fn connect_as(builder: ClientBuilder, addresses: &[SocketAddr]) -> Client {
    let addresses: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
    loop {
        let builder = builder.clone().connect_timeout(CONNECT_TIMEOUT).request_timeout(REQUEST_TIMEOUT);
        match builder.connect(&addresses).await {
            Ok(client) => return client,
            Err(error) if error.is_retryable() => {}
            // The network was cut during the handshake.
            Err(ConnectError::NotABroker { .. }) => {}
            Err(error) => panic!("a client cannot connect: {error}"),
        }
        ringlog_reactor::sleep(Duration::from_millis(20)).await;
    }
}
