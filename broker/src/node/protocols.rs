//! How clients are served that do not speak Ringlog's own protocol. Each protocol of `config/protocols.rs`
//! has a row.

use std::pin::Pin;

use ringlog_broker_base::config::{KAFKA, NodeConfig};
use ringlog_broker_base::cores::call::Offers;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_kafka as kafka;

type LoggingIn<'a> = Pin<Box<dyn Future<Output = Option<Caller>> + 'a>>;

/// A protocol.
pub(super) struct Row {
    /// Its name in labels.
    pub name: &'static str,
    /// Authenticates a client on shard 0, if the port requires it. The last argument says whether the
    /// node has queues. Returns `None` if that fails.
    pub log_in: for<'a> fn(&'a Stream, &'a Security, Caller, bool) -> LoggingIn<'a>,
    /// Adds the protocol's state to the offers of one core. Handlers look it up by its type.
    add_state: fn(&mut Offers, &NodeConfig),
    /// Serves a client on its core.
    pub serve: fn(&Offers, Stream, Caller),
}

const ROWS: &[Row] =
    &[Row { name: KAFKA.name, log_in: kafka::log_in, add_state: kafka::add_state, serve: kafka::serve }];

/// The row of a protocol. `None`: it is Ringlog's own.
pub(super) fn row_of(protocol: &str) -> Option<&'static Row> {
    ROWS.iter().find(|row| row.name == protocol)
}

/// Adds the state of each protocol to what a core offers.
pub(super) fn add_state(offers: &mut Offers, config: &NodeConfig) {
    ringlog_broker_native::add_state(offers);
    ROWS.iter().for_each(|row| (row.add_state)(offers, config));
}
