//! Producers send records in two stages.
//!
//! Stage one, `send`, waits for room in the producer's byte budget. This slows down an application that is
//! faster than its broker. Stage two, the `Delivery`, is the record's acknowledgement. The records of one
//! partition are stored, and acknowledged, in the order of their sends.

pub(crate) mod accumulator;
mod budget;
pub(crate) mod delivery;
pub(crate) mod failures;
pub(crate) mod identity;
mod in_order;
pub(crate) mod kept;
mod multi;
mod scheduler;
pub(crate) mod ticket;
pub(crate) mod topic_rules;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ringlog_protocol::Ack;
use ringlog_protocol::batch::{Compression, HEADER_BYTES};
use ringlog_protocol::partitioner::partition_for_key;

use crate::block_on::Polled;
use crate::driver::command::{CommandSender, Endpoint};
use crate::driver::named;
use crate::error::{AdminError, CloseError, ConnectError, FlushError, OpenError, SendError, TrySendError};
use crate::limits;
use crate::platform::boxed_lazily;
use crate::record::{ConsumedRecord, Record};
use accumulator::{Accumulator, ProducerSettings};
use budget::{Admission, Admitted};
use delivery::Delivery;
use failures::{FailedBatch, Failures, OnFailure};
use identity::Identity;
use kept::{Failed, KeptDelivery};
pub use multi::{MultiProducer, MultiProducerBuilder};
pub use scheduler::Scheduler;
use ticket::{RecordNumber, Source, Ticket};

/// Settings for a new producer; from [`Client::producer`](crate::Client::producer).
#[derive(Clone, Debug)]
#[must_use = "call build() to get the producer"]
pub struct ProducerBuilder {
    commands: CommandSender,
    topic: Arc<str>,
    settings: ProducerSettings,
    batch_bytes: Option<usize>,
    name: Option<Arc<str>>,
    on_failure: Option<OnFailure>,
}

impl ProducerBuilder {
    pub(crate) fn new(commands: CommandSender, topic: &str) -> Self {
        let settings = ProducerSettings {
            ack: Ack::Disk,
            linger: Duration::ZERO,
            batch_bytes: limits::DEFAULT_BATCH_BYTES,
            compression: Compression::None,
            buffer_bytes: limits::DEFAULT_BUFFER_BYTES,
            delivery_timeout: limits::DEFAULT_DELIVERY_TIMEOUT,
            max_in_flight: limits::DEFAULT_MAX_IN_FLIGHT,
            stop_on_failure: false,
            is_scheduled: false,
            identity: Identity::New,
            failures: Arc::default(),
            rules: None,
            budget: None,
            polled: None,
        };
        Self { commands, topic: Arc::from(topic), settings, batch_bytes: None, name: None, on_failure: None }
    }

    /// What an acknowledgement means: on stable storage (the default), in the leader's memory, or no
    /// acknowledgement.
    pub fn ack(mut self, ack: Ack) -> Self {
        self.settings.ack = ack;
        self
    }

    /// How long a batch may wait for more records. With zero, the default, it does not wait; records that
    /// arrive while other batches are in flight still share a batch. Must be shorter than the delivery
    /// time-out.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.settings.linger = linger;
        self
    }

    /// The largest batch, in bytes before compression; default 512 KiB, or 64 KiB with compression or
    /// [`Ack::None`]. It is at most the topic's limit. A batch grows only while it cannot be sent. A larger
    /// record gets a batch of its own.
    pub fn batch_bytes(mut self, bytes: usize) -> Self {
        self.batch_bytes = Some(bytes);
        self
    }

    /// How batches are compressed; default: not at all. A batch that does not get smaller is sent
    /// uncompressed.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.settings.compression = compression;
        self
    }

    /// The most bytes that unacknowledged records may take, over all partitions; default 32 MiB. `send` waits
    /// at this limit.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.settings.buffer_bytes = bytes;
        self
    }

    /// A record without an ack fails this long after its batch was begun; default two minutes. If it was
    /// sent, its [outcome is unknown](crate::DeliveryError::OutcomeUnknown). The pauses of a quota count.
    pub fn delivery_timeout(mut self, timeout: Duration) -> Self {
        self.settings.delivery_timeout = timeout;
        self
    }

    /// How many batches of one partition may be in flight at once; default 5. A producer with acks never has
    /// more than five: the broker remembers the last five batches of each producer, and so recognises one
    /// that is sent again.
    pub fn max_in_flight(mut self, batches: usize) -> Self {
        self.settings.max_in_flight = batches;
        self
    }

    /// Whether to send nothing more to a partition after one of its records has failed. Later records of that
    /// partition then fail with [`DeliveryError::NotSent`](crate::DeliveryError::NotSent), so the log holds a
    /// prefix of what was sent. Default: no. Each record then has its own outcome, and records after a failed
    /// one are still sent, as with Kafka's producer.
    pub fn stop_on_failure(mut self, stop: bool) -> Self {
        self.settings.stop_on_failure = stop;
        self
    }

    /// Calls `callback` for each batch that fails, whether or not its deliveries are awaited. The call comes
    /// from the driver and must not block.
    pub fn on_failure(mut self, callback: impl Fn(&FailedBatch) + Send + Sync + 'static) -> Self {
        self.on_failure = Some(OnFailure::new(callback));
        self
    }

    /// A name that the producer keeps over restarts. The broker counts its records in each partition, so an
    /// application can find out after a crash what was written: see [`Producer::written`] and
    /// [`Producer::ticket`]. If another producer with this name is still running, its records are refused
    /// from now on. The broker forgets a name seven days after its last record.
    ///
    /// Such a producer stops after a failure, as with [`stop_on_failure`](ProducerBuilder::stop_on_failure):
    /// build it again to continue.
    pub fn name(mut self, name: &str) -> Self {
        self.name = Some(Arc::from(name));
        self.settings.stop_on_failure = true;
        self
    }

    pub(crate) fn identity(mut self, identity: Identity) -> Self {
        self.settings.identity = identity;
        self
    }

    /// Looks up the topic and creates the producer.
    ///
    /// # Cancel safety
    /// Cancel safe: nothing is left of the producer. With a [`name`](ProducerBuilder::name), an earlier
    /// producer with that name may be refused from then on.
    pub async fn build(self) -> Result<Producer, OpenError> {
        self.finish()?.open().await
    }

    /// Checks the settings, and adds what is not shared with clones of the builder.
    fn finish(mut self) -> Result<Self, OpenError> {
        // Compressing a large batch would hold up the client's other producers. And without acks, one that is
        // refused as too large cannot be split.
        let is_modest = self.settings.compression != Compression::None || self.settings.ack == Ack::None;
        let usual = if is_modest { limits::MODEST_BATCH_BYTES } else { limits::DEFAULT_BATCH_BYTES };
        self.settings.batch_bytes = self.batch_bytes.unwrap_or(usual);
        self.check()?;
        if self.settings.ack != Ack::None {
            self.settings.max_in_flight = self.settings.max_in_flight.min(limits::MAX_NUMBERED_IN_FLIGHT);
        }
        if let Some(event_loop) = self.commands.event_loop.as_ref().filter(|_| self.on_failure.is_some()) {
            event_loop.prepare_for_callbacks();
        }
        self.settings.polled = self.commands.event_loop.as_ref().and_then(Polled::of);
        self.settings.failures = Failures::new(self.on_failure.take());
        Ok(self)
    }

    #[boxed_lazily(Send + Sync)]
    async fn open(self) -> Result<Producer, OpenError> {
        let Self { commands, topic, settings, name, .. } = self;
        let own = commands.clone();
        let opening = commands.request(|engine, reply| async move {
            let opened = engine.open_producer(topic, settings, name).await;
            reply.send(opened.map(|opened| own.into_endpoint(opened)));
        });
        Ok(Producer { endpoint: Arc::new(opening.await?) })
    }

    fn check(&self) -> Result<(), OpenError> {
        let bad = |setting, reason: String| Err(OpenError::BadSetting { setting, reason: Arc::from(reason) });
        let batch_limit = ringlog_protocol::limits::MAX_BATCH_BYTES;
        if self.settings.batch_bytes <= HEADER_BYTES || self.settings.batch_bytes > batch_limit {
            return bad("batch_bytes", format!("must be between {} and {batch_limit}", HEADER_BYTES + 1));
        }
        if self.name.is_some() && self.settings.ack == Ack::None {
            return bad("ack", "must not be `none` for a producer with a name".into());
        }
        if self.settings.max_in_flight == 0 {
            return bad("max_in_flight", "must be at least 1".into());
        }
        if self.settings.buffer_bytes == 0 {
            return bad("buffer_bytes", "must be at least 1".into());
        }
        let ProducerSettings { linger, delivery_timeout, .. } = &self.settings;
        if delivery_timeout.is_zero() {
            return bad("delivery_timeout", "must be more than zero".into());
        }
        if linger >= delivery_timeout {
            return bad(
                "linger",
                format!("must be shorter than the delivery time-out, {delivery_timeout:?}"),
            );
        }
        Ok(())
    }
}

/// Sends records to one topic. Clones share batches and budget. It can be used from any thread and any
/// runtime.
///
/// Close it with [`close`](Producer::close). If the last clone is dropped without `close`, the admitted
/// records are still sent in the background for a few seconds, as long as the process runs.
#[derive(Clone, Debug)]
pub struct Producer {
    endpoint: Arc<Endpoint<Accumulator>>,
}

impl Producer {
    /// The topic.
    pub fn topic(&self) -> &str {
        &self.endpoint.shared.topic
    }

    /// The topic's id, which is never used for another topic.
    pub fn topic_id(&self) -> u64 {
        self.endpoint.shared.topic_id
    }

    /// How many partitions the topic has.
    pub fn partitions(&self) -> u32 {
        self.endpoint.shared.partitions()
    }

    /// Waits for room in the byte budget and adds the record to a batch. Returns a future of the record's
    /// ack: await it, keep it for later, or drop it. Room comes at the latest when older records reach
    /// their delivery time-out.
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not sent.
    pub async fn send(&self, record: Record) -> Result<Delivery, SendError> {
        let admit = Admit { shared: &self.endpoint.shared, record: Some(record), ticket: None };
        let (delivery, ring) = admit.await?;
        self.endpoint.ring_if(ring)?;
        Ok(delivery)
    }

    /// As [`send`](Producer::send), but each error has the record, to send it again or to another topic. The
    /// record's memory stays in use, outside of the byte budget, as long as the delivery exists.
    ///
    /// # Cancel safety
    /// If the future is dropped before it is ready, the record is not sent, and is dropped too.
    pub async fn send_keeping(&self, record: Record) -> Result<KeptDelivery, Failed<SendError>> {
        KeptDelivery::of(self.send(record.clone()).await, record)
    }

    /// Adds the record to a batch if the budget has room now and no other sender waits. Otherwise returns the
    /// record, so that the caller can try again without a copy.
    pub fn try_send(&self, record: Record) -> Result<Delivery, TrySendError> {
        match self.endpoint.shared.try_admit(record) {
            Admission::Admitted { delivery, ring } => {
                self.endpoint.ring_if(ring)?;
                Ok(delivery)
            }
            Admission::Full(record) => Err(TrySendError::Full(record)),
            Admission::Refused(error) => Err(TrySendError::Refused(error)),
        }
    }

    /// How many records of a producer with this name each partition had when this one was built, modulo 2^31.
    /// Empty if the producer has no name.
    pub fn written(&self) -> Vec<u32> {
        match &self.endpoint.shared.settings.identity {
            Identity::Named(_, starts) => starts.iter().map(|start| start.stamp.sequence as u32).collect(),
            _ => Vec::new(),
        }
    }

    /// The last record that earlier producers with this name have written to a partition. `None` if there is
    /// none, or if it is not found: it has expired, or others have written hundreds of thousands of records
    /// since. An import can compare it with its input, to notice that the input has changed.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn last_written(&self, partition: u32) -> Result<Option<ConsumedRecord>, AdminError> {
        Ok(self.last_batch_written(partition).await?.pop())
    }

    /// As [`last_written`](Producer::last_written), with the records that directly precede it in its batch.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn last_batch_written(&self, partition: u32) -> Result<Vec<ConsumedRecord>, AdminError> {
        self.find_last_batch(partition).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn find_last_batch(&self, partition: u32) -> Result<Vec<ConsumedRecord>, AdminError> {
        let shared = &self.endpoint.shared;
        let Identity::Named(_, starts) = &shared.settings.identity else { return Ok(Vec::new()) };
        let Some(start) = starts.get(partition as usize).copied().filter(|start| start.stamp.sequence > 0)
        else {
            return Ok(Vec::new());
        };
        let topic = Arc::clone(&shared.topic);
        let topic_id = shared.topic_id;
        let work =
            move |pool| async move { named::last_written(&pool, &topic, topic_id, partition, start).await };
        self.endpoint.commands.call(work).await
    }

    /// The ticket of a record, if the producer has a name. It is valid at once, before the acknowledgement.
    pub fn ticket(&self, delivery: &Delivery) -> Option<Ticket> {
        let shared = &self.endpoint.shared;
        let Identity::Named(name, starts) = &shared.settings.identity else { return None };
        let (partition, sequence) = delivery.place();
        let source = Source {
            topic: Arc::clone(&shared.topic),
            topic_id: shared.topic_id,
            partition,
            producer: Arc::clone(name),
        };
        let start = &starts[partition as usize];
        let number = RecordNumber { epoch: start.stamp.epoch, sequence };
        Some(Ticket { source, after: start.offset, number })
    }

    /// The partition that a record names, or that its key belongs to.
    pub fn partition_of(&self, record: &Record) -> Option<u32> {
        let by_key = |key| partition_for_key(key, self.endpoint.shared.partitions());
        record.partition.or_else(|| record.key.as_deref().map(by_key))
    }

    pub(crate) fn failures(&self) -> &Failures {
        &self.endpoint.shared.settings.failures
    }

    /// Waits until every record admitted before this call is acknowledged or has failed. Ends the linger time
    /// of their batches. [`flush_checked`](Producer::flush_checked) also reports whether some have failed.
    ///
    /// # Cancel safety
    /// Cancel safe: the records are still sent.
    pub async fn flush(&self) {
        self.begin_flush().await;
    }

    /// Ends the linger time at once. The future waits for the results.
    pub(crate) fn begin_flush(&self) -> impl Future<Output = ()> {
        let shared = &self.endpoint.shared;
        let (mark, ring) = shared.begin_flush();
        // If the driver has ended, all batches have their result already.
        let _ = self.endpoint.ring_if(ring);
        shared.flushed(mark)
    }

    /// As [`flush`](Producer::flush), with a result.
    ///
    /// # Errors
    /// If records have failed whose errors no [`Delivery`] has returned. Each is reported once, to this
    /// producer or one of its clones, and not again by [`close`](Producer::close).
    ///
    /// # Cancel safety
    /// Cancel safe: the next checked flush or the close reports the failures.
    pub async fn flush_checked(&self) -> Result<(), FlushError> {
        self.flush().await;
        self.failures().take_unseen()
    }

    /// Admits no more records, sends the remaining ones, and waits for their acks for at most `deadline`.
    /// Records without an ack then fail: either they were not sent, or their outcome is unknown.
    ///
    /// # Errors
    /// If records fail during the close, or have failed earlier and neither their [`Delivery`] nor
    /// [`flush_checked`](Producer::flush_checked) has returned that.
    ///
    /// # Cancel safety
    /// If the future is dropped, the producer stays closed, and its records are still sent for a few seconds
    /// or until the deadline. The result is lost.
    pub async fn close(self, deadline: Duration) -> Result<(), CloseError> {
        self.failures().until_closed(self.retire(deadline)).await
    }

    /// Closes the producer, and waits until all its records have a result.
    #[boxed_lazily(Send + Sync)]
    pub(crate) async fn retire(&self, deadline: Duration) {
        let Endpoint { id, ref commands, ref shared } = *self.endpoint;
        let _ = self.endpoint.ring_if(shared.close());
        let retiring = commands.request(move |engine, reply| async move {
            engine.retire(id, deadline).await;
            reply.send(Ok(()));
        });
        // A driver that has ended has given each record its result.
        let _: Result<(), ConnectError> = retiring.await;
    }
}

impl Endpoint<Accumulator> {
    /// Rings the driver's doorbell if `ring` is true.
    fn ring_if(&self, ring: bool) -> Result<(), SendError> {
        self.commands.remember();
        let rings = || {
            if self.shared.is_worth_sending_at_once() {
                self.commands.ring_and_run(self.id)
            } else {
                self.commands.ring(self.id)
            }
        };
        if !ring || rings() {
            return Ok(());
        }
        self.shared.abandon();
        Err(SendError::Closed)
    }
}

/// Waits until a record is admitted.
struct Admit<'a> {
    shared: &'a Accumulator,
    record: Option<Record>,
    ticket: Option<u64>,
}

impl Future for Admit<'_> {
    type Output = Admitted;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { shared, record, ticket } = &mut *self;
        shared.poll_admit(record, ticket, context)
    }
}

impl Drop for Admit<'_> {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            self.shared.cancel_wait(ticket);
        }
    }
}
