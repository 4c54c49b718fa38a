//! The records of one connection that are on their way to stable storage.
//!
//! A message is some calls of [`Sending::send`], and one of [`Sending::mark`]. Another task gets the marks in
//! their order, each after all records of its message have a result.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ringlog_broker_engine::ops::permissions::to;
use ringlog_client::{Acked, Delivery, Record};
use ringlog_reactor::Notify;

use crate::limits::{MESSAGE_OVERHEAD_BYTES, SENDING_BYTES, SENDING_BYTES_OF_CORE};
use crate::permit::{Permit, Target};
use crate::refusal::{Cause, Refusal};
use crate::state::Gateway;

enum Progress {
    /// The record is on its way. The number is the id of its topic, if that belongs to a queue.
    Sent(Delivery, Option<u64>),
    Failed(Refusal),
    /// The entry has only a mark.
    Nothing,
}

struct Entry<T> {
    progress: Progress,
    bytes: usize,
    mark: Option<T>,
}

pub struct Sending<T> {
    gateway: Rc<Gateway>,
    entries: RefCell<VecDeque<Entry<T>>>,
    bytes: Cell<usize>,
    /// The first failure of the message whose mark comes next.
    failure: RefCell<Option<Refusal>>,
    added: Notify,
    removed: Notify,
}

impl<T> Sending<T> {
    pub fn new(gateway: &Rc<Gateway>) -> Sending<T> {
        Sending {
            gateway: Rc::clone(gateway),
            entries: Default::default(),
            bytes: Default::default(),
            failure: Default::default(),
            added: Default::default(),
            removed: Default::default(),
        }
    }

    pub fn gateway(&self) -> &Rc<Gateway> {
        &self.gateway
    }

    /// Waits for room, and sends a record of about `bytes` to the target of the permit.
    pub async fn send(&self, permit: Permit<to::Produce, Target<'_>>, mut record: Record, bytes: usize) {
        let Target { topic, queue: of_queue, key } = permit.into_inner();
        if let Some(key) = key {
            record = record.key(key.to_owned());
        }
        self.room().await;
        while self.gateway.sending_bytes.get() >= SENDING_BYTES_OF_CORE {
            self.gateway.has_sent.notified().await;
        }
        let sent = async {
            let producer = self.gateway.producer(topic).await?;
            producer.send(record).await.map_err(|error| Cause::Conflict.because(error))
        };
        match sent.await {
            Ok(delivery) => self.push(Progress::Sent(delivery, of_queue), bytes),
            Err(_) if self.is_gone(of_queue) => {}
            Err(refusal) => self.fail(refusal),
        }
    }

    /// Waits until the connection may send another record.
    pub async fn room(&self) {
        while self.bytes.get() >= SENDING_BYTES {
            self.removed.notified().await;
        }
    }

    fn is_gone(&self, of_queue: Option<u64>) -> bool {
        of_queue.is_some_and(|topic| !self.gateway.has_topic(topic))
    }

    /// Makes the current message fail, because one of its records is not stored.
    pub fn fail(&self, refusal: Refusal) {
        self.push(Progress::Failed(refusal), 0);
    }

    /// Ends the current message.
    pub fn mark(&self, mark: T) {
        if self.entries.borrow().back().is_none_or(|last| last.mark.is_some()) {
            self.push(Progress::Nothing, 0);
        }
        self.entries.borrow_mut().back_mut().expect("there is one").mark = Some(mark);
    }

    fn push(&self, progress: Progress, bytes: usize) {
        let bytes = bytes + MESSAGE_OVERHEAD_BYTES;
        self.entries.borrow_mut().push_back(Entry { progress, bytes, mark: None });
        self.bytes.update(|all| all + bytes);
        self.gateway.sending_bytes.update(|all| all + bytes);
        self.added.notify_all();
    }

    fn release(&self, bytes: usize) {
        self.bytes.update(|all| all - bytes);
        self.gateway.sending_bytes.update(|all| all - bytes);
        self.removed.notify_all();
        self.gateway.has_sent.notify_all();
    }

    pub fn is_empty(&self) -> bool {
        self.entries.borrow().is_empty()
    }

    /// Waits until a record or a mark is pending.
    pub async fn busy(&self) {
        while self.is_empty() {
            // An idle connection frees the memory of its list.
            self.entries.borrow_mut().shrink_to(4);
            self.added.notified().await;
        }
    }

    /// Waits until [`Sending::next`] has returned all marks.
    pub async fn drained(&self) {
        while !self.is_empty() {
            self.removed.notified().await;
        }
    }

    /// The next mark, and whether all records of its message are on stable storage. Cancel safe.
    pub async fn next(&self) -> (T, Result<(), Refusal>) {
        loop {
            self.busy().await;
            if let Some(mark) = poll_fn(|context| self.poll_first(context)).await {
                return (mark, self.failure.take().map_or(Ok(()), Err));
            }
        }
    }

    fn poll_first(&self, context: &mut Context<'_>) -> Poll<Option<T>> {
        let mut entries = self.entries.borrow_mut();
        let first = entries.front_mut().expect("only this task removes entries");
        let failure = match &mut first.progress {
            Progress::Sent(delivery, of_queue) => ready!(Pin::new(delivery).poll(context))
                .err()
                .filter(|_| !self.is_gone(*of_queue))
                .map(|error| Cause::Unavailable.because(error)),
            Progress::Failed(refusal) => Some(refusal.clone()),
            Progress::Nothing => None,
        };
        let Entry { bytes, mark, .. } = entries.pop_front().expect("it is there");
        self.failure.replace_with(|earlier| earlier.take().or(failure));
        self.release(bytes);
        Poll::Ready(mark)
    }
}

impl<T> Drop for Sending<T> {
    /// The producers continue to send the records.
    fn drop(&mut self) {
        self.release(self.bytes.get());
    }
}

impl Gateway {
    /// Sends a record without a permit, as the node: a session, a retained message or a will of MQTT. The
    /// record is stored after those that earlier calls sent to its partition. The returned future waits until
    /// it is stored.
    pub async fn store_as_node(
        &self,
        topic: &str,
        record: Record,
    ) -> Result<impl Future<Output = Result<Acked, Refusal>> + use<>, Refusal> {
        let delivery =
            self.producer(topic).await?.send(record).await.map_err(|error| Cause::Conflict.because(error))?;
        Ok(async { delivery.await.map_err(|error| Cause::Unavailable.because(error)) })
    }
}
