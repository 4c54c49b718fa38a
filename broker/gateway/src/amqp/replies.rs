//! Direct reply-to: gives clients an address, and passes on the replies that `routing::replies` has stored.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::net::client::Client;
use ringlog_client::{ConsumedRecord, Consumer, OffsetReset};
use ringlog_protocol::internal_topics::AMQP_REPLIES_TOPIC;
use ringlog_reactor::{sleep, spawn};

use crate::amqp::codec::Method;
use crate::amqp::content::Content;
use crate::amqp::limits::MAX_UNREAD_REPLY_BYTES;
use crate::amqp::session::Outlet;
use crate::limits::RETRY_AFTER;
use crate::refusal::{Cause, Refusal};
use crate::routing::names;
use crate::routing::replies::{PARTITIONS, REPLY_QUEUE, provide_topic};
use crate::state::Gateway;
use crate::user::Rate;
use crate::wire::Wire;

struct Recipient {
    wire: Rc<Wire>,
    outlet: Rc<Outlet>,
    consumer: String,
    /// The last delivery tag of the recipient's channel.
    delivered: Rc<Cell<u64>>,
    /// The bytes of the replies that were sent since the outbox became full.
    unread: Cell<usize>,
}

/// The clients of one core that wait for replies.
pub struct Replies {
    gateway: Rc<Gateway>,
    /// The waiting clients, by reply address.
    recipients: RefCell<BTreeMap<String, Recipient>>,
    is_reading: Cell<bool>,
}

/// An address for direct replies. The client gets replies until this is dropped.
pub struct Address {
    replies: Rc<Replies>,
    name: String,
    pub consumer: String,
}

impl Address {
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl Drop for Address {
    fn drop(&mut self) {
        self.replies.recipients.borrow_mut().remove(&self.name);
    }
}

impl Replies {
    pub fn new(gateway: &Rc<Gateway>) -> Rc<Replies> {
        Rc::new(Replies {
            gateway: Rc::clone(gateway),
            recipients: RefCell::default(),
            is_reading: Cell::new(false),
        })
    }

    fn own_partition(&self) -> u32 {
        let shard = &self.gateway.shard;
        shard.node().number.wrapping_mul(shard.cores().count()).wrapping_add(shard.index()) % PARTITIONS
    }

    async fn reader(&self) -> Result<Consumer, Refusal> {
        provide_topic(&self.gateway).await?;
        let builder =
            self.gateway.client().await?.consumer(AMQP_REPLIES_TOPIC).partitions([self.own_partition()]);
        builder
            .offset_reset(OffsetReset::Latest)
            .build()
            .await
            .map_err(|error| Cause::Unavailable.because(error))
    }

    /// Gives a consumer an address. The consumer gets all replies that are sent after this has returned.
    pub async fn open(
        self: &Rc<Self>,
        wire: &Rc<Wire>,
        (outlet, delivered): (&Rc<Outlet>, &Rc<Cell<u64>>),
        consumer: &str,
    ) -> Result<Address, Refusal> {
        if !self.is_reading.get() {
            let reader = self.reader().await?;
            if !self.is_reading.replace(true) {
                spawn(Rc::clone(self).read(reader)).detach();
            }
        }
        let name = names::random(&format!("{REPLY_QUEUE}.{}.", self.own_partition()));
        let consumer = consumer.to_owned();
        let wire = Rc::clone(wire);
        let outlet = Rc::clone(outlet);
        let delivered = Rc::clone(delivered);
        let recipient =
            Recipient { wire, outlet, consumer: consumer.clone(), delivered, unread: Cell::new(0) };
        self.recipients.borrow_mut().insert(name.clone(), recipient);
        Ok(Address { replies: Rc::clone(self), name, consumer })
    }

    async fn read(self: Rc<Self>, mut reader: Consumer) {
        loop {
            while let Some(Ok(record)) = reader.next().await {
                self.deliver(record);
            }
            sleep(RETRY_AFTER).await;
            reader = self.reader().await.unwrap_or(reader);
        }
    }

    fn deliver(&self, record: ConsumedRecord) {
        let all = self.recipients.borrow();
        let Some(recipient) = record.key.as_ref().and_then(|key| all.get(str::from_utf8(key).ok()?)) else {
            return;
        };
        let Recipient { wire, outlet, consumer, delivered, unread } = recipient;
        let Content { exchange, key, properties, body } = Content::of(record, REPLY_QUEUE);
        // Waiting for this client would hold up the replies of the others.
        unread.update(|bytes| if wire.outbox.is_full() { bytes + key.len() + body.len() } else { 0 });
        if unread.get() > MAX_UNREAD_REPLY_BYTES {
            wire.note("it does not read its direct replies");
            return wire.close();
        }
        delivered.update(|last| last + 1);
        wire.user.charge(Rate::Consume, body.len());
        let method = Method::BasicDeliver {
            consumer: consumer.clone(),
            tag: delivered.get(),
            redelivered: false,
            exchange,
            key,
        };
        outlet.send_content(&method, &properties, &body);
    }
}
