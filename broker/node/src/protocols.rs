//! Serves the clients of protocols other than Ringlog's own. Each protocol of `config/protocols.rs` has a
//! row.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::config::{AMQP, KAFKA, MQTT, NodeConfig, STOMP};
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::cores::{Cores, HOME_SHARD};
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_gateway::handshake::Accepted;
use ringlog_broker_gateway::{amqp, mqtt, stomp};
use ringlog_broker_kafka as kafka;

/// A protocol.
pub(crate) struct Row {
    /// The protocol's name in labels.
    pub name: &'static str,
    /// Reads the first packets of a client on shard 0, and authenticates it. Returns `None` if that fails.
    pub accept:
        for<'a> fn(&'a Stream, &'a Security, &'a Cores, Caller) -> LocalBoxFuture<'a, Option<Accepted>>,
    /// Adds the protocol's state to the services of one core. Handlers look it up by its type.
    add_state: fn(&mut Services, &NodeConfig),
    /// Given the number of cores, returns the one that serves all clients. `None`: the cores take turns.
    pub core: Option<fn(u32) -> u32>,
    /// The protocol's clients are served through further connections.
    pub has_inner_client: bool,
}

const ROWS: &[Row] = &[
    Row {
        name: KAFKA.name,
        accept: accept_for_kafka,
        add_state: kafka::add_state,
        core: None,
        has_inner_client: false,
    },
    Row {
        name: AMQP.name,
        accept: amqp::accept,
        add_state: amqp::add_state,
        core: None,
        has_inner_client: true,
    },
    Row {
        name: MQTT.name,
        accept: mqtt::accept,
        add_state: mqtt::add_state,
        core: Some(mqtt::core),
        has_inner_client: true,
    },
    Row { name: STOMP.name, accept: stomp::accept, add_state: |_, _| {}, core: None, has_inner_client: true },
];

/// A client of Kafka needs no handshake, unless its port requires authentication.
fn accept_for_kafka<'a>(
    stream: &'a Stream,
    security: &'a Security,
    cores: &'a Cores,
    mut caller: Caller,
) -> LocalBoxFuture<'a, Option<Accepted>> {
    Box::pin(async move {
        if caller.needs_login() {
            let has_queues = cores.call(HOME_SHARD, async |home: Rc<Shard>| home.has_queues()).await;
            caller = kafka::log_in(stream, security, caller, has_queues == Some(true)).await?;
        }
        Some(Accepted { caller, serve: Box::new(kafka::serve) })
    })
}

/// The row of a protocol. `None`: it is Ringlog's own.
pub(crate) fn row_of(protocol: &str) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.name == protocol)
}

/// Adds the state of each protocol to the services of a core.
pub(crate) fn add_state(services: &mut Services, config: &NodeConfig) {
    ringlog_broker_native::add_state(services);
    ringlog_broker_gateway::add_state(services, config);
    ROWS.iter().for_each(|row| (row.add_state)(services, config));
}
