//! One client of Kafka's protocol.
//!
//! Three tasks work on a connection: one receives and begins requests, one waits for their answers in order,
//! and one sends. So a client can produce while its last batches are written.

use std::cell::RefCell;
use std::future::ready;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use ringlog_kafka::messages::ApiKey;
use ringlog_reactor::{spawn, timeout, turn_began};

use super::client::{Client, Core};
use super::login::{Dialogue, Step};
use super::long_produce;
use super::receiver::{Ending, Next, Received, Receiver};
use super::reply_queue::{Reply, ReplyQueue};
use super::table;
use super::unserved::{WHO, reason_of};
use crate::limits::STALLED_AFTER;
use crate::meters::Listener;
use crate::net::client::Client as ClientOfCore;
use crate::net::holder::Holder;
use crate::net::outbox::Outbox;
use crate::net::sending::send_all;
use crate::net::stream::Stream;
use crate::peers::ConnectionId;
use crate::security::caller::Caller;
use crate::security::throttle::Throttle;

/// See the head of this file.
pub struct Connection {
    client: Rc<Client>,
    this: Weak<Connection>,
    stream: Stream,
    answers: ReplyQueue,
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
        Listener::Kafka
    }

    fn caller(&self) -> Arc<Caller> {
        Arc::clone(&self.client.caller.borrow())
    }

    fn stream(&self) -> &Stream {
        &self.stream
    }

    fn outbox(&self) -> &Rc<Outbox> {
        &self.client.outbox
    }

    fn close(&self) {
        self.outbox().close();
        self.stream.shutdown();
    }
}

impl Connection {
    /// A connection that is not served yet.
    pub fn new(id: ConnectionId, stream: Stream, caller: Caller, core: Rc<Core>) -> Rc<Connection> {
        let caller = RefCell::new(Arc::new(caller));
        let throttle =
            RefCell::new(Rc::new(Throttle::new(core.shard.security(), Arc::clone(&caller.borrow()))));
        let (outbox, session, last_resort) = (Rc::default(), RefCell::default(), Rc::default());
        let client = Rc::new(Client { core, id, caller, throttle, outbox, session, last_resort });
        Rc::new_cyclic(|this| Connection {
            client,
            this: this.clone(),
            stream,
            answers: ReplyQueue::default(),
        })
    }

    /// Serves the client until it disconnects, breaks the protocol, or is disconnected.
    pub async fn serve(self: Rc<Self>) {
        let (sending, answering) = (Rc::clone(&self), Rc::clone(&self));
        let sender = spawn(async move {
            send_all(sending.outbox(), &sending.stream, sending.client.id.number).await;
            sending.close();
        });
        let answerer = spawn(async move { answering.answer().await });
        if let Err(ending) = self.receive().await {
            tracing::debug!(connection = self.client.id.number, %ending, "connection ended");
            if let Some(reason) = reason_of(&ending, &self.client.core.served) {
                self.client.core.shard.security().unserved.note(WHO, self.stream.peer_addr().ip(), &reason);
            }
        }
        self.answers.end();
        let finish = async {
            answerer.await;
            self.outbox().drained().await;
        };
        // A client that has closed its sending side can still read the last replies.
        let _ = timeout(STALLED_AFTER, finish).await;
        drop(sender);
        self.close();
    }

    async fn receive(&self) -> Result<(), Ending> {
        let holder: Weak<dyn Holder> = self.this.clone();
        let mut receiver = Receiver::new(&self.stream, self.client.core.shard.reassembly_budget(), holder);
        let mut login = Dialogue::new(self.client.core.shard.security(), &self.client.core.served);
        while let Some(next) = receiver.next().await? {
            let caller = Arc::clone(&self.client.caller.borrow());
            let (began, mut kind) = (turn_began(), None);
            let answer = match next {
                Next::Long(length) => {
                    login.admit(&caller)?;
                    kind = Some(ApiKey::Produce);
                    long_produce::begin(&self.client, &mut receiver, length).await?
                }
                Next::Request(Received { bytes, memory }) => match login.take(bytes, &caller).await? {
                    Step::Serve(request) => {
                        kind = ApiKey::try_from(request.key).ok();
                        table::begin(&self.client, request, memory).await?
                    }
                    Step::Reply(reply, logged_in) => {
                        self.client.caller.replace(logged_in.map_or(caller, Arc::new));
                        Box::pin(ready(reply.into()))
                    }
                    Step::Last(reply) => {
                        self.answers.add(Box::pin(ready(reply.into())), None).await;
                        return Ok(());
                    }
                },
            };
            kind.inspect(|kind| self.client.core.shard.meters().requested(*kind));
            self.answers.add(answer, kind.map(|kind| (kind, began))).await;
            if self.outbox().is_closed() {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Waits for the answers, and passes them to the sender.
    async fn answer(&self) {
        let outbox = self.outbox();
        while let Some((answer, arrival)) = self.answers.next().await {
            outbox.wait_for_room().await;
            match answer.await {
                Reply::Frame { pieces, room } => {
                    outbox.push_pieces(pieces);
                    drop(room);
                    arrival
                        .inspect(|(kind, at)| self.client.core.shard.meters().replied(*kind, at.elapsed()));
                }
                Reply::None => {}
                Reply::Close(why) => {
                    tracing::debug!(connection = self.client.id.number, why, "connection ended");
                    let _ = timeout(STALLED_AFTER, outbox.drained()).await;
                    self.close();
                }
            }
            self.answers.done();
        }
    }
}
