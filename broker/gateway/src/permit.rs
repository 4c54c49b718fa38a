//! The proofs that a client may send to a topic, or consume a queue.
//!
//! The inner client has all permissions. So `Sending::send` and `Consumer::join` take a [`Permit`], and read
//! their target from it. Only this file makes one: after a check of the [`User`], or in one of the two
//! functions for what needs no ACL.

use std::marker::PhantomData;
use std::ops::Deref;
use std::rc::Rc;

use ringlog_broker_base::security::typed_acls::{EXCHANGE_PREFIX, MQTT_PREFIX};
use ringlog_broker_engine::ops::permissions::{Action, to};
use ringlog_client::Header;
use ringlog_protocol::internal_topics::AMQP_REPLIES_TOPIC;

use crate::refusal::Refusal;
use crate::routing::entries::Queue;
use crate::routing::names::{Vhost, topic_of};
use crate::state::Gateway;
use crate::user::User;

/// A value, and the proof that the action `A` is allowed for it. The value cannot be changed.
pub struct Permit<A, T>(T, PhantomData<A>);

/// Where a record goes.
pub struct Target<'a> {
    pub topic: &'a str,
    /// The id of the topic, if it belongs to a queue. The record is not needed after that queue is deleted.
    pub queue: Option<u64>,
    /// The key that the record gets. It is the topic of MQTT that the ACLs were checked for.
    pub key: Option<&'a str>,
}

/// How a message is to be routed.
pub struct Route<'a> {
    pub vhost: &'a Vhost,
    /// The full name of the exchange. Empty for the default exchange.
    pub exchange: &'a str,
    pub keys: &'a [&'a str],
}

impl<A, T> Deref for Permit<A, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<A, T> Permit<A, T> {
    fn new(value: T) -> Self {
        Permit(value, PhantomData)
    }

    pub fn into_inner(self) -> T {
        self.0
    }
}

impl User {
    /// Whether the queue is an exclusive one of this connection.
    pub fn owns(&self, queue: &Queue) -> bool {
        queue.owner.is_some_and(|owner| owner.connection == self.connection)
    }

    /// Checks a permission for the topic or the group of a queue.
    pub fn check_queue<A: Action>(&self, queue: &Queue) -> Result<(), Refusal> {
        if queue.named_by_broker && self.owns(queue) {
            self.check_own::<A>(&queue.topic)
        } else {
            self.check::<A>(("", &queue.topic))
        }
    }

    /// Checks the permissions to take the messages of a queue.
    pub fn check_reader(&self, queue: &Queue) -> Result<(), Refusal> {
        self.check_queue::<to::Consume>(queue)?;
        self.check_queue::<to::UseGroup>(queue)
    }

    /// Allows the client to become a consumer of a queue.
    pub fn permit_consumer(&self, queue: Rc<Queue>) -> Result<Permit<to::Consume, Rc<Queue>>, Refusal> {
        self.check_reader(&queue)?;
        Ok(Permit::new(queue))
    }

    /// Allows the client to do `A` with a topic.
    pub fn permit_topic<A: Action>(&self, topic: String) -> Result<Permit<A, String>, Refusal> {
        self.check::<A>(("", &topic))?;
        Ok(Permit::new(topic))
    }

    /// Allows the client to publish to a topic of MQTT.
    pub fn permit_mqtt<'a>(
        &self,
        gateway: &'a Gateway,
        topic: &'a str,
    ) -> Result<Permit<to::Produce, Target<'a>>, Refusal> {
        if gateway.shard.security().is_enforced() {
            self.check::<to::Produce>((MQTT_PREFIX, topic))?;
        }
        Ok(Permit::new(Target { topic: gateway.topic_for_mqtt(topic), queue: None, key: Some(topic) }))
    }

    /// Allows the client to publish to an exchange. The default exchange needs the permission for each queue
    /// that a key names.
    pub fn permit_route<'a>(
        &self,
        gateway: &Gateway,
        route: Route<'a>,
    ) -> Result<Permit<to::Produce, Route<'a>>, Refusal> {
        if !route.vhost.local(route.exchange).is_empty() {
            self.check::<to::Produce>((EXCHANGE_PREFIX, route.exchange))?;
            return Ok(Permit::new(route));
        }
        for full in route.keys.iter().map(|key| route.vhost.full(key)) {
            match gateway.catalog().queue(&full) {
                Ok(Some(queue)) => self.check_queue::<to::Produce>(queue)?,
                // `queues` reports an unreadable entry, so only a client with the permission learns of it.
                Ok(None) | Err(_) => self.check::<to::Produce>(("", &topic_of(&full)))?,
            }
        }
        Ok(Permit::new(route))
    }
}

impl Permit<to::Produce, Route<'_>> {
    /// The queues that the route leads to now.
    pub fn queues(
        &self,
        gateway: &Gateway,
        headers: &[Header],
    ) -> Result<Permit<to::Produce, Vec<Rc<Queue>>>, Refusal> {
        let Route { vhost, exchange, keys } = self.0;
        let mut queues = gateway.catalog().route((vhost, vhost.local(exchange)), keys, headers)?;
        queues.retain(|queue| gateway.has_queue(queue));
        Ok(Permit::new(queues))
    }
}

impl Permit<to::Produce, Vec<Rc<Queue>>> {
    /// The permit for each of the queues.
    pub fn each(&self) -> impl Iterator<Item = Permit<to::Produce, &Queue>> {
        self.0.iter().map(|queue| Permit::new(&**queue))
    }
}

impl<'a> Permit<to::Produce, &'a Queue> {
    /// The node routes a dead letter by itself. The client that declared the source queue needed the
    /// permission for its dead-letter exchange.
    pub fn for_dead_letter(queue: &'a Queue) -> Self {
        Permit::new(queue)
    }

    pub fn target(&self) -> Permit<to::Produce, Target<'a>> {
        Permit::new(Target { topic: &self.0.topic, queue: Some(self.0.topic_id), key: None })
    }
}

impl Permit<to::Produce, String> {
    pub fn target(&self) -> Permit<to::Produce, Target<'_>> {
        Permit::new(Target { topic: &self.0, queue: None, key: None })
    }
}

impl Permit<to::Produce, Target<'static>> {
    /// A direct reply needs no ACL: only a client that got the request knows the random address.
    pub fn for_direct_reply() -> Self {
        Permit::new(Target { topic: AMQP_REPLIES_TOPIC, queue: None, key: None })
    }
}
