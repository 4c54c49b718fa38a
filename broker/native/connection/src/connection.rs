//! One client's socket, from the `Welcome` to the end. `receiver.rs` receives and executes requests; this
//! file sends replies.
//!
//! Invariant: the broker disconnects a client that reads nothing, or does not finish a frame, within
//! `STALLED_AFTER`.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::limits::{DRAIN_WITHIN, STALLED_AFTER};
use ringlog_broker_base::meters::Listener;
use ringlog_broker_base::net::client::Client;
use ringlog_broker_base::net::holder::Holder;
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_base::net::sending::send_all;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::{Caller, Proof};
use ringlog_broker_engine::shard::clients::Clients;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::ErrorCode;
use ringlog_reactor::timeout;

use crate::dispatch::Table;
use crate::forwarding::Forwarding;
use crate::receiver::{Ending, Parts, Receiver};
use crate::session::Session;

/// A client whose socket is on this core.
pub struct Connection {
    id: ConnectionId,
    stream: Stream,
    session: Rc<Session>,
    forwarding: Forwarding,
}

impl Holder for Connection {
    fn disconnect(&self) {
        tracing::warn!(
            connection = self.id.number,
            "disconnected: a large frame arrived too slowly while others waited for memory"
        );
        self.close();
    }
}

impl Client for Connection {
    fn listener(&self) -> Listener {
        Listener::NATIVE
    }

    fn caller(&self) -> Arc<Caller> {
        Arc::clone(self.session.caller())
    }

    fn stream(&self) -> &Stream {
        &self.stream
    }

    fn outbox(&self) -> &Rc<Outbox> {
        self.session.outbox()
    }

    fn close(&self) {
        self.session.close_outbox();
        self.forwarding.end();
        self.stream.shutdown();
    }
}

impl Connection {
    /// Starts the task that serves a client on this core, in this version of the protocol. `welcome` is the
    /// first reply, unless the client has it already.
    pub fn start(
        services: &Services,
        table: &'static Table,
        stream: Stream,
        version: u16,
        caller: Arc<Caller>,
        welcome: Option<Bytes>,
    ) {
        let shard: Rc<Shard> = services.get();
        services.get::<Clients>().serve(version, |id| {
            let session = Session::new(&shard, version, caller.clone());
            session.outbox().push_pieces(welcome);
            let forwarding = Forwarding::new(id, caller);
            let connection = Rc::new(Connection { id, stream, session, forwarding });
            (connection.clone(), connection.serve(shard, table))
        });
    }

    /// The client's session on this core.
    pub fn session(&self) -> &Rc<Session> {
        &self.session
    }

    /// Closes the connection after all replies are sent.
    pub async fn close_when_sent(&self) {
        let _ = timeout(STALLED_AFTER, self.session.outbox().drained()).await;
        self.close();
    }

    /// Serves the client until it disconnects, breaks the protocol, or is disconnected.
    async fn serve(self: Rc<Self>, shard: Rc<Shard>, table: &'static Table) {
        let sender = ringlog_reactor::spawn(self.clone().send());
        assert!(!self.session.caller().needs_login(), "a client is served after its login");
        let has_login = matches!(self.session.caller().proof, Proof::Login(_));
        let _expiring = has_login.then(|| ringlog_reactor::spawn(self.clone().expire()));
        let receiver = Receiver::new(Parts {
            shard: &shard,
            table,
            stream: &self.stream,
            session: &self.session,
            forwarding: &self.forwarding,
            holder: Rc::downgrade(&self) as _,
        });
        let ending = receiver.run().await;
        if let Err(ending) = &ending {
            tracing::debug!(connection = self.id.number, %ending, "connection ended");
        }
        if let Err(Ending::Frame(error)) = &ending {
            self.session.close_with_error(error.code(), &error.to_string());
        }
        if ending.is_ok() {
            let _ = timeout(STALLED_AFTER, self.send_due_acks()).await;
        }
        if self.session.is_broken() {
            let _ = timeout(STALLED_AFTER, self.session.outbox().drained()).await;
        }
        drop(sender);
        self.session.end();
        self.close();
        self.forwarding.close_sessions(shard.cores()).await;
    }

    /// Another core has handled a request.
    #[inline]
    pub fn forward_handled(&self, number: u64) {
        self.forwarding.handled(number);
    }

    /// Sends the acknowledgements that are due. A client that has closed its sending side can still read
    /// them.
    async fn send_due_acks(&self) {
        self.session.cancel_waiting();
        self.session.all_acked().await;
        self.session.outbox().drained().await;
    }

    /// Closes the connection when its authentication expires. Subscriptions send no request at which that
    /// could be noticed.
    async fn expire(self: Rc<Self>) {
        self.session.renewal.set_end(self.session.caller().expires);
        self.session.renewal.ended().await;
        self.session.close_with_error(ErrorCode::AuthenticationRequired, "the login has expired");
        let _ = timeout(DRAIN_WITHIN, self.session.outbox().drained()).await;
        self.close();
    }

    async fn send(self: Rc<Self>) {
        send_all(self.session.outbox(), &self.stream, self.id.number).await;
        self.close();
    }
}
