//! One producer for many topics. It has a `Producer` for each topic in use; they share one byte budget and
//! one count of failures.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use ringlog_protocol::Ack;
use ringlog_protocol::batch::Compression;

use super::budget::SharedBudget;
use super::delivery::Delivery;
use super::failures::FailedBatch;
use super::kept::{Failed, KeptDelivery};
use super::{Producer, ProducerBuilder};
use crate::driver::command::CommandSender;
use crate::error::{CloseError, FlushError, MultiSendError, OpenError, SendError};
use crate::platform::boxed_lazily;
use crate::record::Record;

/// Settings for a producer for many topics; from [`Client::multi_producer`](crate::Client::multi_producer).
#[derive(Clone, Debug)]
#[must_use = "call build() to get the producer"]
pub struct MultiProducerBuilder(ProducerBuilder);

impl MultiProducerBuilder {
    pub(crate) fn new(commands: CommandSender) -> Self {
        Self(ProducerBuilder::new(commands, ""))
    }

    /// See [`ProducerBuilder::ack`].
    pub fn ack(self, ack: Ack) -> Self {
        Self(self.0.ack(ack))
    }

    /// See [`ProducerBuilder::linger`].
    pub fn linger(self, linger: Duration) -> Self {
        Self(self.0.linger(linger))
    }

    /// See [`ProducerBuilder::batch_bytes`].
    pub fn batch_bytes(self, bytes: usize) -> Self {
        Self(self.0.batch_bytes(bytes))
    }

    /// See [`ProducerBuilder::compression`].
    pub fn compression(self, compression: Compression) -> Self {
        Self(self.0.compression(compression))
    }

    /// See [`ProducerBuilder::buffer_bytes`]. The limit is for all topics together.
    pub fn buffer_bytes(self, bytes: usize) -> Self {
        Self(self.0.buffer_bytes(bytes))
    }

    /// See [`ProducerBuilder::delivery_timeout`].
    pub fn delivery_timeout(self, timeout: Duration) -> Self {
        Self(self.0.delivery_timeout(timeout))
    }

    /// See [`ProducerBuilder::max_in_flight`].
    pub fn max_in_flight(self, batches: usize) -> Self {
        Self(self.0.max_in_flight(batches))
    }

    /// See [`ProducerBuilder::stop_on_failure`].
    pub fn stop_on_failure(self, stop: bool) -> Self {
        Self(self.0.stop_on_failure(stop))
    }

    /// See [`ProducerBuilder::on_failure`].
    pub fn on_failure(self, callback: impl Fn(&FailedBatch) + Send + Sync + 'static) -> Self {
        Self(self.0.on_failure(callback))
    }

    /// Checks the settings and creates the producer. It asks no broker.
    #[inline]
    pub fn build(self) -> Result<MultiProducer, OpenError> {
        let mut template = self.0.finish()?;
        let budget = Arc::<SharedBudget>::default();
        template.settings.budget = Some(Arc::clone(&budget));
        Ok(MultiProducer(Arc::new(Topics { template, budget, open: Mutex::default() })))
    }
}

/// Sends records to any number of topics, with one byte budget. Otherwise it is like a [`Producer`]. Clones
/// share batches and budget. It keeps a little memory for each partition of each topic that it has used.
///
/// If a topic is deleted and created again, records fail until the producer has noticed that. Later ones go
/// to the new topic.
#[derive(Clone, Debug)]
pub struct MultiProducer(Arc<Topics>);

#[derive(Debug)]
struct Topics {
    template: ProducerBuilder,
    budget: Arc<SharedBudget>,
    open: Mutex<BTreeMap<Arc<str>, Producer>>,
}

impl MultiProducer {
    /// As [`Producer::send`]. The first record for a topic looks the topic up.
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not sent.
    pub async fn send(&self, topic: &str, record: Record) -> Result<Delivery, MultiSendError> {
        let Producer { endpoint } = match self.known(topic) {
            Some(producer) => producer,
            None => self.open(topic).await?,
        };
        let add = |used_bytes: &mut usize, record| endpoint.shared.admit_within(used_bytes, record);
        let (delivery, ring) = self.0.budget.admit(add, record).await?;
        endpoint.ring_if(ring)?;
        Ok(delivery)
    }

    /// As [`Producer::send_keeping`].
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not sent, and is dropped too.
    pub async fn send_keeping(
        &self,
        topic: &str,
        record: Record,
    ) -> Result<KeptDelivery, Failed<MultiSendError>> {
        KeptDelivery::of(self.send(topic, record.clone()).await, record)
    }

    /// As [`Producer::flush_checked`], for all topics.
    ///
    /// # Cancel safety
    /// Cancel safe: the next flush or the close reports the failures.
    pub async fn flush_checked(&self) -> Result<(), FlushError> {
        self.flush_all().await
    }

    #[boxed_lazily(Send + Sync)]
    async fn flush_all(&self) -> Result<(), FlushError> {
        let producers = self.all();
        for flushed in producers.iter().map(Producer::begin_flush).collect::<Vec<_>>() {
            flushed.await;
        }
        self.0.template.settings.failures.take_unseen()
    }

    /// As [`Producer::close`], with one deadline for all topics.
    ///
    /// # Cancel safety
    /// If the future is dropped, the producer stays closed, and its records are still sent for a few seconds
    /// or until the deadline. The result is lost.
    pub async fn close(self, deadline: Duration) -> Result<(), CloseError> {
        self.close_all(deadline).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn close_all(self, deadline: Duration) -> Result<(), CloseError> {
        self.0.budget.close();
        let producers = self.all();
        let closing = async { drop(join_all(producers.iter().map(|one| one.retire(deadline))).await) };
        self.0.template.settings.failures.until_closed(closing).await
    }

    fn known(&self, topic: &str) -> Option<Producer> {
        self.lock().get(topic).filter(|producer| !producer.endpoint.shared.is_outdated()).cloned()
    }

    #[boxed_lazily(Send + Sync)]
    async fn open(&self, topic: &str) -> Result<Producer, MultiSendError> {
        if self.0.budget.is_closed() {
            return Err(SendError::Closed.into());
        }
        let topic = Arc::<str>::from(topic);
        let new = ProducerBuilder { topic: Arc::clone(&topic), ..self.0.template.clone() }.open().await?;
        // Another task may have opened the topic meanwhile. One producer for it keeps the order of records.
        let mut open = self.lock();
        let producer = open.entry(topic).or_insert_with(|| new.clone());
        if producer.endpoint.shared.is_outdated() {
            *producer = new;
        }
        Ok(producer.clone())
    }

    fn all(&self) -> Vec<Producer> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Producer>> {
        self.0.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
