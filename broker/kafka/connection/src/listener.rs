//! The start of a core and of a connection. None of it is generic or `async`, so the path of a record is
//! compiled in this crate.

use std::pin::Pin;
use std::rc::Rc;

use ringlog_broker_base::config::NodeConfig;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_engine::shard::clients::Clients;

use crate::client::Core;
use crate::connection::Connection;
use crate::dispatch::{Table, served_by_node};
use crate::login;
use crate::parcels::Parcels;

/// Authenticates a client, on shard 0. `None`: that has failed.
pub fn log_in<'a>(
    stream: &'a Stream,
    security: &'a Security,
    caller: Caller,
    table: Table,
    has_queues: bool,
) -> Pin<Box<dyn Future<Output = Option<Caller>> + 'a>> {
    Box::pin(login::log_in(stream, security, caller, served_by_node(table, has_queues)))
}

/// Adds what this protocol needs to the services of a core.
pub fn add_state(services: &mut Services, config: &NodeConfig) {
    services.add(Rc::new(Parcels::new(&services.get())));

    services.add(Core::new(services, config));
}

/// Serves a client on this core.
pub fn serve(services: &Services, stream: Stream, caller: Caller, table: Table) {
    let (clients, core): (Rc<Clients>, Rc<Core>) = (services.get(), services.get());
    clients.serve(0, |id| {
        let connection = Connection::new(id, stream, caller, core, table);
        (connection.clone(), connection.serve())
    });
}
