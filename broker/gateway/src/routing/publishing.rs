//! Routes a message, and sends it to its queues.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_client::{Header, Record};
use ringlog_reactor::now;

use super::entries::Queue;
use super::headers::{self, PRIORITY};
use super::queues::RoutingContext;
use crate::limits::LENGTH_TRUSTED_FOR;
use crate::permit::{Permit, Route};
use crate::refusal::{Cause, Refusal};
use crate::sending::Sending;

/// A message as its records have it.
#[derive(Clone, Debug, Default)]
pub struct Message {
    /// The routing key.
    pub key: Option<Bytes>,
    pub headers: Vec<Header>,
    pub body: Bytes,
}

impl Message {
    pub fn add(&mut self, name: &str, value: impl Into<Bytes>) {
        self.headers.push(Header { name: name.to_owned(), value: Some(value.into()) });
    }

    /// The size of the message for limits and quotas.
    pub fn bytes(&self) -> usize {
        let of_header = |header: &Header| header.name.len() + header.value.as_ref().map_or(0, Bytes::len);
        self.key.as_ref().map_or(0, Bytes::len)
            + self.body.len()
            + self.headers.iter().map(of_header).sum::<usize>()
    }

    pub fn into_record(self) -> Record {
        let record = self.key.into_iter().fold(Record::new(self.body), Record::key);
        self.headers.into_iter().fold(record, |record, Header { name, value }| match value {
            Some(value) => record.header(name, value),
            None => record.null_header(name),
        })
    }
}

impl RoutingContext<'_> {
    /// Checks that the client may publish to an exchange, and finds the queues. If there is none, and
    /// `may_lag` returns true, this node catches up with the metadata and looks again.
    pub async fn route(
        self,
        exchange: &str,
        (keys, headers): (&[&str], &[Header]),
        may_lag: impl FnOnce() -> bool,
    ) -> Result<Permit<to::Produce, Vec<Rc<Queue>>>, Refusal> {
        let RoutingContext { gateway, user, vhost } = self;
        let full = if exchange.is_empty() { String::new() } else { self.full(exchange)? };
        let route = user.permit_route(gateway, Route { vhost, exchange: &full, keys })?;
        if !exchange.is_empty() && self.find_exchange(exchange, &full).await?.internal {
            return Err(Cause::Denied
                .because(format!("cannot publish to internal exchange '{exchange}' in vhost '{vhost}'")));
        }
        let queues = route.queues(gateway, headers)?;
        if !queues.is_empty() || !may_lag() {
            return Ok(queues);
        }
        catch_up(&gateway.shard).await;
        route.queues(gateway, headers)
    }
}

impl<T> Sending<T> {
    /// Sends a message to these queues. A full queue makes the message fail, and the other queues still get
    /// it.
    pub async fn publish(&self, queues: &Permit<to::Produce, Vec<Rc<Queue>>>, message: Message) {
        let mut open = Vec::with_capacity(queues.len());
        for queue in queues.each() {
            match queue.options.max_length.filter(|_| queue.options.refuses) {
                Some(most) if let Err(refusal) = Box::pin(self.take_place(&queue, most)).await => {
                    self.fail(refusal)
                }
                _ => open.push(queue),
            }
        }
        self.enqueue(open, message).await;
    }

    /// Sends a message to these queues, whatever their lengths are.
    pub async fn enqueue(&self, queues: Vec<Permit<to::Produce, &Queue>>, message: Message) {
        let priority = message.headers.iter().rfind(|header| header.name == PRIORITY);
        let priority: u8 = headers::number(priority.and_then(|header| header.value.as_ref())).unwrap_or(0);
        let bytes = message.bytes();
        for (queue, record) in queues.iter().zip(std::iter::repeat_n(message.into_record(), queues.len())) {
            let record = match queue.options.max_priority {
                0 => record,
                most => record.partition(priority.min(most).into()),
            };
            self.send(queue.target(), record, bytes).await;
        }
    }

    /// Counts one more message for a queue with this limit. The leader is asked for the length only when the
    /// cached free space is used up or outdated, so publishers on several cores can exceed the limit
    /// together.
    async fn take_place(&self, queue: &Queue, most: u64) -> Result<(), Refusal> {
        let all = &self.gateway().room_in_queues;
        let take = || {
            let mut all = all.borrow_mut();
            let (room, _) =
                all.get_mut(&queue.topic_id).filter(|(_, asked)| now() - *asked < LENGTH_TRUSTED_FOR)?;
            room.checked_sub(1).map(|less| *room = less)
        };
        if take().is_none() {
            self.drained().await;
            let waiting = self.gateway().measure(queue, false).await?.waiting;
            all.borrow_mut().retain(|_, (_, asked)| now() - *asked < LENGTH_TRUSTED_FOR);
            all.borrow_mut().insert(queue.topic_id, (most.saturating_sub(waiting), now()));
            take().ok_or_else(|| {
                Cause::Full.because(format!("queue '{}' has its {most} messages", queue.local_name()))
            })?;
        }
        Ok(())
    }
}
