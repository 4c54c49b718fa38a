//! The clients of this protocol on one core: those with their socket here, and those of other cores.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_base::cores::forwarding::{Inbox, Message};
use ringlog_broker_base::cores::inner::InnerPort;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::shard::clients::Clients;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::connection::Connection;
use ringlog_reactor::spawn;

use crate::forwarded::ForwardedClients;
use crate::handshake::{Introduced, welcome};
use crate::inner;
use crate::table::TABLE;

/// Adds what this protocol needs to the services of a core.
pub fn add_state(services: &mut Services) {
    let core =
        Core { shard: services.get(), clients: services.get(), forwarded: ForwardedClients::default() };
    services.add(Rc::new(Inbox(Box::new(move |message| core.handle(message)))));
    let shard: Rc<Shard> = services.get();
    let accept = move |stream, caller| spawn(accept_inner(Rc::clone(&shard), stream, caller)).detach();
    services.add(Rc::new(InnerPort(Box::new(accept))));
}

async fn accept_inner(shard: Rc<Shard>, stream: Stream, caller: Caller) {
    if let Some(introduced) = inner::admit(&shard, &stream, caller).await {
        shard
            .cores()
            .pass_on(introduced.shard, stream, move |services, stream| serve(services, stream, &introduced));
    }
}

/// Serves a client on this core, after its handshake.
pub fn serve(services: &Services, stream: Stream, introduced: &Introduced) {
    let shard: Rc<Shard> = services.get();
    let welcome = welcome(introduced, shard.node().number, shard.index(), shard.cores().count());
    let welcome = (!introduced.logs_in).then_some(welcome);
    Connection::start(services, &TABLE, stream, introduced.version, introduced.caller.clone(), welcome);
}

struct Core {
    shard: Rc<Shard>,
    clients: Rc<Clients>,
    /// Clients whose socket is on another core.
    forwarded: ForwardedClients,
}

impl Core {
    fn connection(&self, id: ConnectionId) -> Option<Rc<Connection>> {
        self.clients.get(id)
    }

    fn handle(&self, message: Message) {
        match message {
            Message::Forward { from, caller, number, frame } => {
                self.forwarded.forwarded(&self.shard, (from, caller), number, frame);
            }
            Message::ForwardHandled { connection, number } => {
                if let Some(connection) = self.connection(connection) {
                    connection.forward_handled(number);
                }
            }
            Message::Replies { connection, from, pieces } => self.deliver(connection, from, pieces),
            Message::RepliesTaken { connection, bytes } => self.forwarded.replies_taken(connection, bytes),
            Message::ClientGone(client) => self.forwarded.gone(client),
            Message::SessionBroken(client) => {
                if let Some(connection) = self.connection(client) {
                    spawn(async move { connection.close_when_sent().await }).detach();
                }
            }
        }
    }

    /// Sends replies of another core to a client of this one.
    fn deliver(&self, id: ConnectionId, from: u32, pieces: Vec<Bytes>) {
        let Some(connection) = self.connection(id) else { return };
        let bytes = pieces.iter().map(Bytes::len).sum();
        connection.session().outbox().push_pieces(pieces);
        let shard = self.shard.clone();
        spawn(async move {
            connection.session().outbox().wait_for_room().await;
            let taken = Message::RepliesTaken { connection: id, bytes };
            shard.cores().forward(from, taken).await;
        })
        .detach();
    }
}
