//! One client of Kafka's protocol.
//!
//! Three tasks work on a connection: one receives and begins requests, one waits for their answers in order,
//! and one sends. So a client can produce while its last batches are written.

use std::cell::RefCell;
use std::future::ready;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::cores::ConnectionId;
use ringlog_broker_base::limits::STALLED_AFTER;
use ringlog_broker_base::meters::Listener;
use ringlog_broker_base::net::client::Client as ClientOfCore;
use ringlog_broker_base::net::holder::Holder;
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_base::net::sending::send_all;
use ringlog_broker_base::net::stream::Stream;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_base::security::throttle::Throttle;
use ringlog_kafka::messages::ApiKey;
use ringlog_reactor::{spawn, timeout, turn_began};

use super::client::{Client, Core};
use super::dispatch::{self, Table, served_by_node};
use super::in_place::{self, Taken};
use super::login::{Dialogue, Step};
use super::long_produce;
use super::receiver::{Ending, Next, Received, Receiver};
use super::reply::{LISTENER, Reply};
use super::reply_queue::{ReplyQueue, Waiting};
use super::unserved::note;

/// One client of Kafka's protocol.
pub struct Connection {
    client: Rc<Client>,
    table: Table,
    this: Weak<Connection>,
}

impl Holder for Connection {
    fn disconnect(&self) {
        tracing::warn!(
            connection = self.client.id.number,
            "disconnected: a large request arrived too slowly while others waited for memory"
        );
        self.close();
    }
}

impl ClientOfCore for Connection {
    fn listener(&self) -> Listener {
        LISTENER
    }

    fn caller(&self) -> Arc<Caller> {
        Arc::clone(&self.client.caller.borrow())
    }

    fn stream(&self) -> &Stream {
        &self.client.stream
    }

    fn outbox(&self) -> &Rc<Outbox> {
        &self.client.outbox
    }

    fn close(&self) {
        self.outbox().close();
        self.client.stream.shutdown();
    }
}

impl Connection {
    /// A connection that is not served yet.
    pub fn new(
        id: ConnectionId,
        stream: Stream,
        caller: Caller,
        core: Rc<Core>,
        table: Table,
    ) -> Rc<Connection> {
        let caller = RefCell::new(Arc::new(caller));
        let throttle =
            RefCell::new(Rc::new(Throttle::new(core.shard.security(), Arc::clone(&caller.borrow()))));
        let outbox = Rc::default();
        let replies = ReplyQueue::new(&outbox, core.shard.meters());
        let client = Rc::new(Client {
            core,
            id,
            stream,
            caller,
            throttle,
            outbox,
            replies,
            session: Default::default(),
            share: Default::default(),
            last_resort: Default::default(),
        });
        Rc::new_cyclic(|this| Connection { client, table, this: this.clone() })
    }

    /// Serves the client until it disconnects, breaks the protocol, or is disconnected.
    pub async fn serve(self: Rc<Self>) {
        let sending = Rc::clone(&self);
        let sender = spawn(async move {
            send_all(sending.outbox(), &sending.client.stream, sending.client.id.number).await;
            sending.close();
        });
        let mut answerer = spawn(answer(Rc::clone(&self.client)));
        if let Err(ending) = self.receive().await {
            tracing::debug!(connection = self.client.id.number, %ending, "connection ended");
            let Client { core, caller, .. } = &*self.client;
            let served = served_by_node(self.table, core.shard.has_queues());
            note(&ending, &served, &caller.borrow(), core.shard.security());
        }
        // The connection still counts as open while other cores hold its batches.
        Box::pin(self.client.settle()).await;
        self.client.replies.end();
        let finish = async {
            (&mut answerer).await;
            self.outbox().drained().await;
        };
        // A client that has closed its sending side can still read the last replies.
        let _ = timeout(STALLED_AFTER, finish).await;
        // A request that has begun runs to its end: it may have changed a group, and not yet its log.
        self.client.replies.abandon();
        answerer.detach();
        drop(sender);
        self.close();
    }

    async fn receive(&self) -> Result<(), Ending> {
        let (client, holder): (_, Weak<dyn Holder>) = (&self.client, self.this.clone());
        let mut receiver = Receiver::new(&self.client.stream, client.core.shard.reassembly_budget(), holder);
        let served = served_by_node(self.table, client.core.shard.has_queues());
        let mut login = Dialogue::new(client.core.shard.security(), &served);
        while !self.outbox().is_closed() {
            let mut appended = 0;
            let in_place = |request: &[u8]| {
                let may_produce = !client.outbox.is_closed() && login.passes(&client.caller.borrow());
                match may_produce.then(|| in_place::take(client, request)) {
                    Some(Taken::Whole) => return true,
                    Some(Taken::First(batches)) => appended = batches,
                    None => {}
                }
                false
            };
            let Some(next) = receiver.next(in_place).await? else { break };
            let arrived = turn_began();
            // The future is boxed, because an idle connection would otherwise keep its memory.
            let (request, is_last) = Box::pin(self.begin(next, appended, &mut receiver, &mut login)).await?;
            client.replies.add(request, arrived).await;
            if is_last {
                break;
            }
        }
        Ok(())
    }

    /// Begins a request whose first `in_place` batches already have slots in the reply queue. Also returns
    /// whether it is the last request of the connection.
    async fn begin(
        &self,
        next: Next,
        in_place: usize,
        receiver: &mut Receiver<'_>,
        login: &mut Dialogue<'_>,
    ) -> Result<(Waiting, bool), Ending> {
        self.client.settle().await;
        let (client, caller) = (&self.client, Arc::clone(&self.client.caller.borrow()));
        let known = |reply: Bytes| Waiting::Later(Box::pin(ready(reply.into())), None);
        let Received { bytes, memory } = match next {
            Next::Request(received) => received,
            Next::Long(length) => {
                login.admit(&caller)?;
                client.core.shard.meters().requested(ApiKey::Produce);
                let answer = Box::pin(long_produce::begin(client, receiver, length)).await?;
                return Ok((Waiting::Later(answer, Some(ApiKey::Produce)), false));
            }
        };
        Ok(match login.take(bytes, &caller).await? {
            Step::Serve(request) => {
                (dispatch::begin(self.table, client, request, memory, in_place).await?, false)
            }
            Step::Reply(reply, logged_in) => {
                client.caller.replace(logged_in.map_or(caller, Arc::new));
                (known(reply), false)
            }
            Step::Last(reply) => (known(reply), true),
        })
    }
}

/// Waits for the answers, and passes them to the sender. Closing the outbox closes the connection.
async fn answer(client: Rc<Client>) {
    while let Some(reply) = client.replies.next().await {
        match reply {
            Reply::Frame(frame) => client.outbox.push_pieces([frame]),
            Reply::Sent | Reply::None => {}
            Reply::Close(why) => {
                tracing::debug!(connection = client.id.number, why, "connection ended");
                let _ = timeout(STALLED_AFTER, client.outbox.drained()).await;
                client.outbox.close();
            }
        }
        client.replies.done();
    }
}
