//! An idempotent producer with Kafka's protocol. It has several batches in flight. After a failure, it sends
//! those without a reply again with the same sequence numbers, as Kafka's producers do.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_client::Ack;
use ringlog_kafka::Code;
use ringlog_kafka::messages::{InitProducerIdRequest, ProduceRequest, TransactionalId};
use ringlog_protocol::batch::{BatchBuilder, ProducerStamp};
use ringlog_reactor::{Instant, marks, now, sleep, wall_clock_ms};

use super::client::{Ended, KafkaConnection, produce_request};
use crate::context::{Context, LiveTopic};
use crate::history::{Event, Outcome, Place};
use crate::random::Rng;
use crate::record::{self, RecordId, Stamp};

/// A batch that has no reply for this long is abandoned, together with all later batches.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// The most batches in flight, as with Kafka's producers.
const IN_FLIGHT: usize = 5;
const VERSION: i16 = 9;

/// Sends batches in every life, until all workloads must end. `machine` is the number of its machine.
pub async fn run(context: Rc<Context>, mut rng: Rng, machine: usize) {
    let work = async |_| {
        let topics = context.topics();
        if topics.is_empty() {
            return;
        }
        let topic = rng.pick(&topics).clone();
        let partition = rng.within(0..topic.partitions.into()) as u32;
        let producer = Producer {
            context: &context,
            topic: &topic,
            place: Place { topic: topic.made.id, partition },
            number: context.next_producer(machine),
            stamp: None,
            next: 0,
            records: rng.any_magnitude(5..300) as u32,
            waiting: VecDeque::new(),
        };
        producer.run(&mut rng).await;
    };
    context.in_every_life(work).await;
}

/// A batch of one record without a reply.
struct Batch {
    record: RecordId,
    bytes: Bytes,
    until: Instant,
}

struct Producer<'a> {
    context: &'a Context,
    topic: &'a LiveTopic,
    place: Place,
    /// The producer's number in the history.
    number: u32,
    /// The producer's id and epoch at the broker.
    stamp: Option<ProducerStamp>,
    /// The sequence number of the producer's next record.
    next: u32,
    records: u32,
    waiting: VecDeque<Batch>,
}

/// What to do after a reply.
enum After {
    /// Continue with the next batch.
    Next,
    /// Send everything without a reply again, perhaps to another broker.
    Again,
    /// The broker refuses the batch permanently.
    Never(String),
}

impl Producer<'_> {
    async fn run(mut self, rng: &mut Rng) {
        let mut why = "the producer has ended".to_owned();
        while !self.is_done() {
            match self.send_all(rng).await {
                Ok(After::Next | After::Again) | Err(Ended) => {}
                Ok(After::Never(refusal)) => {
                    why = refusal;
                    break;
                }
            }
            sleep(Duration::from_micros(rng.any_magnitude(1_000..200_000))).await;
        }
        // The waiting batches may be in the log, or arrive later.
        for batch in self.waiting {
            self.context.saw(Event::Resolved(batch.record, Outcome::Unknown(why.clone())));
        }
    }

    fn is_done(&self) -> bool {
        let is_late = self.waiting.front().is_some_and(|batch| batch.until < now());
        is_late || self.waiting.is_empty() && !self.has_more()
    }

    fn has_more(&self) -> bool {
        self.next < self.records && !self.context.is_finishing() && !self.topic.leaving.get()
    }

    /// Sends batches over one connection, until all are acknowledged.
    async fn send_all(&mut self, rng: &mut Rng) -> Result<After, Ended> {
        let mut broker =
            KafkaConnection::to_leader(self.context, &self.topic.made.name, self.place.partition).await?;
        if self.stamp.is_none() {
            let ask = InitProducerIdRequest::default().with_transactional_id(None::<TransactionalId>);
            let given = broker.ask(4, &ask).await?;
            let (id, epoch) = (given.producer_id.0, given.producer_epoch);
            self.stamp = Some(ProducerStamp { id, epoch, sequence: 0 });
        }
        for batch in &self.waiting {
            marks::reached("batch of a Kafka client sent again");
            broker.send(VERSION, &self.request(&batch.bytes)).await?;
        }
        while !self.is_done() {
            while self.waiting.len() < IN_FLIGHT && self.has_more() {
                let bytes = self.begin(rng);
                broker.send(VERSION, &self.request(&bytes)).await?;
                if rng.once_in(3) {
                    break;
                }
            }
            let answered = broker.next::<ProduceRequest>(VERSION).await?;
            let partition = answered.responses.first().and_then(|topic| topic.partition_responses.first());
            let Some(partition) = partition else { return Err(Ended) };
            match self.take(partition.error_code, partition.base_offset) {
                After::Next => {}
                other => return Ok(other),
            }
        }
        Ok(After::Next)
    }

    fn begin(&mut self, rng: &mut Rng) -> Bytes {
        let record = RecordId { producer: self.number, sequence: self.next };
        let stamp = Stamp { topic: self.place.topic, record };
        let time_ms = wall_clock_ms();
        let mut builder = BatchBuilder::new(1 << 20);
        let value = record::encode(stamp, rng.any_magnitude(20..20_000) as usize);
        builder.push(time_ms, None, Some(&value), []).expect("it fits");
        let sequence = self.next as i32;
        builder.set_producer(self.stamp.map(|stamp| ProducerStamp { sequence, ..stamp }));
        let bytes = builder.finish_plain();
        self.next += 1;
        // `acks=all` means the ack level of the topic.
        let ack = if self.topic.made.volatile { Ack::Memory } else { Ack::Disk };
        self.context.saw(Event::Sent { stamp, ack, time_ms });
        self.waiting.push_back(Batch { record, bytes: bytes.clone(), until: now() + DELIVERY_TIMEOUT });
        bytes
    }

    fn request(&self, batch: &Bytes) -> ProduceRequest {
        produce_request(&self.topic.made.name, self.place.partition, batch)
    }

    /// Takes the reply to the oldest batch.
    fn take(&mut self, error: i16, offset: i64) -> After {
        match Code::try_from_code(error) {
            None => {
                let batch = self.waiting.pop_front().expect("each reply is for a batch");
                let offset = (offset >= 0).then_some(offset);
                self.context.saw(Event::Resolved(batch.record, Outcome::Acked(self.place, offset)));
                marks::reached("batch of a Kafka client acknowledged");
                After::Next
            }
            // An earlier batch was refused, and is sent again too.
            Some(Code::OutOfOrderSequenceNumber) => After::Again,
            Some(code) if code.is_retriable() => After::Again,
            Some(code) => After::Never(format!("{code}")),
        }
    }
}
