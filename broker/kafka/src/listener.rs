//! What the node calls for a client. These functions give the table of requests to its connection.

use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_kafka_connection as connection;

use crate::table::TABLE;

/// Authenticates a client, on shard 0. `None`: that has failed.
#[inline(never)]
pub fn log_in<'a>(
    stream: &'a Stream,
    security: &'a Security,
    caller: Caller,
    has_queues: bool,
) -> LocalBoxFuture<'a, Option<Caller>> {
    connection::log_in(stream, security, caller, TABLE, has_queues)
}

/// Serves a client on this core.
#[inline(never)]
pub fn serve(services: &Services, stream: Stream, caller: Caller) {
    connection::serve(services, stream, caller, TABLE);
}
