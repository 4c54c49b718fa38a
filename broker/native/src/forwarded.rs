//! Clients whose socket is on another core. They have a session here because they use partitions that this
//! core owns.
//!
//! Such a session works like a local one. Only its requests come from a mailbox, and its replies go into one.
//! Both directions are bounded: the client's core has at most `FORWARD_BYTES` of requests on their way, and
//! this core sends the next replies only after that core has taken the last ones.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_base::cores::forwarding::Message;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::record_checks::check_on_worker;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::dispatch::handle;
use ringlog_broker_native_connection::request::{Handled, Request};
use ringlog_broker_native_connection::session::Session;
use ringlog_protocol::split_frame;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Notify, Task, spawn};

use crate::table::TABLE;

/// A client whose socket is on another core.
struct ForwardedClient {
    id: ConnectionId,
    session: Rc<Session>,
    /// The requests, with the numbers that the client's core gave them.
    requests: RefCell<VecDeque<(u64, Bytes)>>,
    arrived: Notify,
    /// Bytes of replies that the client's core has not taken yet.
    reply_bytes: Cell<usize>,
    replies_taken: Notify,
}

/// A client and its tasks. Dropping them ends the tasks.
struct Served {
    client: Rc<ForwardedClient>,
    _tasks: [Task<()>; 2],
}

/// All clients of other cores that have a session here.
#[derive(Default)]
pub struct ForwardedClients {
    clients: RefCell<BTreeMap<ConnectionId, Served>>,
}

impl ForwardedClients {
    /// Queues a forwarded request. The first request of a client creates its session.
    pub fn forwarded(&self, shard: &Rc<Shard>, from: (ConnectionId, Arc<Caller>), number: u64, frame: Bytes) {
        let client = self.client(shard, from);
        client.requests.borrow_mut().push_back((number, frame));
        client.arrived.notify_all();
    }

    /// Notes that the client's core has taken this many bytes of replies.
    pub fn replies_taken(&self, client: ConnectionId, bytes: usize) {
        if let Some(Served { client, .. }) = self.clients.borrow().get(&client) {
            client.reply_bytes.set(client.reply_bytes.get() - bytes);
            client.session.outbox().sent(bytes);
            client.replies_taken.notify_all();
        }
    }

    /// The client has disconnected.
    pub fn gone(&self, client: ConnectionId) {
        let gone = self.clients.borrow_mut().remove(&client);
        if let Some(served) = gone {
            served.client.session.end();
        }
    }

    fn client(&self, shard: &Rc<Shard>, (id, caller): (ConnectionId, Arc<Caller>)) -> Rc<ForwardedClient> {
        if let Some(served) = self.clients.borrow().get(&id) {
            return served.client.clone();
        }
        reached("requests forwarded to another core");
        let client = Rc::new(ForwardedClient {
            id,
            session: Session::new(shard, id.version, caller),
            requests: RefCell::default(),
            arrived: Notify::new(),
            reply_bytes: Cell::new(0),
            replies_taken: Notify::new(),
        });
        let serve = spawn(client.clone().serve(shard.clone()));
        let answer = spawn(client.clone().answer(shard.clone()));
        self.clients.borrow_mut().insert(id, Served { client: client.clone(), _tasks: [serve, answer] });
        client
    }
}

impl ForwardedClient {
    async fn serve(self: Rc<Self>, shard: Rc<Shard>) {
        loop {
            let arrived = self.arrived.notified();
            let request = self.requests.borrow_mut().pop_front();
            let Some((number, request)) = request else {
                arrived.await;
                continue;
            };
            self.serve_frame(&shard, &request).await;
            let handled = Message::ForwardHandled { connection: self.id, number };
            shard.cores().forward(self.id.home, handled).await;
            if self.session.is_broken() {
                self.requests.borrow_mut().clear();
                self.session.outbox().drained().await;
                return shard.cores().forward(self.id.home, Message::SessionBroken(self.id)).await;
            }
        }
    }

    async fn serve_frame(&self, shard: &Rc<Shard>, request: &Bytes) {
        // The client's core has already parsed this frame, so it is complete and has a valid header.
        let Ok(Some((frame, _))) = split_frame(request) else { return };
        self.session.wait_until_free().await;
        let mut verdict = None;
        loop {
            let room = shard.room();
            match handle(&TABLE, Request::new(shard, &self.session, &frame, &mut verdict)) {
                Handled::Done => return,
                Handled::Throttled(rate) => self.session.wait_for_quota(rate).await,
                Handled::NoRoom => room.await,
                Handled::Unchecked(check) => {
                    let batch = request.slice_ref(frame.payload);
                    verdict = Some(check_on_worker(shard, batch, check).await.1);
                }
            }
        }
    }

    async fn answer(self: Rc<Self>, shard: Rc<Shard>) {
        let mut pieces = Vec::new();
        while self.session.outbox().take_frames(&mut pieces).await {
            self.reply_bytes.set(pieces.iter().map(Bytes::len).sum());
            let pieces = std::mem::take(&mut pieces);
            let replies = Message::Replies { connection: self.id, from: shard.index(), pieces };
            shard.cores().forward(self.id.home, replies).await;
            while self.reply_bytes.get() > 0 {
                self.replies_taken.notified().await;
            }
        }
    }
}
