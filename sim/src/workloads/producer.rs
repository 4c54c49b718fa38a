//! A producer sends numbered records to a topic, and records their outcomes.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Client, Delivery, DeliveryError, Producer, Record, SendError};
use ringlog_reactor::{marks, spawn, wall_clock_ms};

use crate::context::{Context, LiveTopic};
use crate::history::{Event, Outcome, Place};
use crate::plan::ProducerPlan;
use crate::random::Rng;
use crate::record::{self, RecordId, Stamp};

/// A record without an ack fails after this time.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Sends records as the plan says, some in each life, until all workloads must end. `machine` is the number
/// of its machine.
pub async fn run(context: Rc<Context>, plan: ProducerPlan, mut rng: Rng, client: Client, machine: usize) {
    context.in_every_life(async |_| work(&context, &plan, &mut rng, &client, machine).await).await;
}

async fn work(context: &Rc<Context>, plan: &ProducerPlan, rng: &mut Rng, client: &Client, machine: usize) {
    let topics = context.topics();
    if topics.is_empty() || context.is_finishing() {
        return;
    }
    let topic = rng.pick(&topics).clone();
    let builder = client
        .producer(&topic.made.name)
        .ack(plan.ack)
        .linger(plan.linger)
        .batch_bytes(plan.batch_bytes)
        .compression(plan.compression)
        .max_in_flight(plan.in_flight)
        .buffer_bytes(plan.buffer_bytes)
        .delivery_timeout(DELIVERY_TIMEOUT);
    let Some(Ok(producer)) = context.in_time("building a producer", builder.build()).await else { return };
    if context.place(producer.topic_id(), 0).topic != topic.made.id {
        // The topic was replaced before the producer was built.
        return;
    }
    let id = context.next_producer(machine);
    send_all(context, plan, rng, &topic, &producer, id).await;
    match rng.within(0..3) {
        0 => drop(context.in_time("flushing a producer", producer.flush()).await),
        1 => drop(context.in_time("closing a producer", producer.close(Duration::from_secs(30))).await),
        // The producer is dropped. Records that it has accepted are still sent.
        _ => {}
    }
}

async fn send_all(
    context: &Rc<Context>,
    plan: &ProducerPlan,
    rng: &mut Rng,
    topic: &Rc<LiveTopic>,
    producer: &Producer,
    id: u32,
) {
    for sequence in 0..plan.records as u32 {
        if context.is_finishing() || topic.leaving.get() && rng.once_in(4) {
            return;
        }
        let record = RecordId { producer: id, sequence };
        let stamp = Stamp { topic: topic.made.id, record };
        let bytes = rng.within(plan.least_bytes..plan.value_bytes) as usize;
        let time_ms = event_time(rng);
        let mut next = Record::new(record::encode(stamp, bytes)).timestamp_ms(time_ms);
        next = match rng.within(0..4) {
            0 => next,
            1 => next.key(rng.within(0..5).to_le_bytes().to_vec()),
            _ => next.partition(rng.within(0..u64::from(topic.partitions)) as u32),
        };
        context.saw(Event::Sent { stamp, ack: plan.ack, time_ms });
        match context.in_time("sending a record", producer.send(next)).await {
            Some(Ok(delivery)) => follow(context, topic.made.id, record, delivery),
            Some(Err(error @ (SendError::Closed | SendError::TooLarge { .. }))) => {
                let failed = Outcome::Failed(error.to_string());
                context.saw(Event::Resolved(record, failed));
            }
            Some(Err(SendError::UnknownPartition { .. })) => {
                context.saw(Event::Resolved(record, Outcome::Failed("no such partition".into())));
            }
            None => return,
        }
        if (u64::from(sequence) + 1).is_multiple_of(plan.burst) {
            let pause = rng.within(0..plan.pause.as_micros() as u64 + 1);
            context.pause(Duration::from_micros(pause)).await;
        }
    }
}

/// The timestamp of a record: the current time, or a random time in the last seconds.
fn event_time(rng: &mut Rng) -> i64 {
    let ago = if rng.once_in(3) { rng.any_magnitude(1..10_000) as i64 } else { 0 };
    wall_clock_ms() - ago
}

/// Records the outcome of a record when it is known.
fn follow(context: &Rc<Context>, topic: u64, record: RecordId, delivery: Delivery) {
    let guard = context.begin_workload();
    let context = Rc::clone(context);
    spawn(async move {
        let outcome = match context.in_time("the outcome of a record", delivery).await {
            Some(Ok(acked)) => {
                let place = Place { topic, partition: acked.partition };
                Outcome::Acked(place, (acked.offset >= 0).then_some(acked.offset))
            }
            Some(Err(error)) => failed(&error),
            None => return,
        };
        if !matches!(outcome, Outcome::Acked(..)) {
            marks::reached("record not acknowledged");
        }
        context.saw(Event::Resolved(record, outcome));
        drop(guard);
    })
    .detach();
}

fn failed(error: &DeliveryError) -> Outcome {
    if error.is_outcome_unknown() {
        Outcome::Unknown(error.to_string())
    } else {
        Outcome::Failed(error.to_string())
    }
}
