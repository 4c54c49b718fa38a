//! A consumer reads for some time from a random position, and records what it gets.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::{Client, ConsumeError, ConsumedRecord, Position};
use ringlog_reactor::{marks, now, timeout};

use crate::context::{Context, LiveTopic};
use crate::history::{Event, Place};
use crate::plan::ConsumerPlan;
use crate::random::Rng;
use crate::record;

/// How long the client waits for a broker to report the end of a partition.
const END_AWAITED_FOR: Duration = Duration::from_secs(10);

/// After this time without a record, a consumer begins again.
const PATIENCE: Duration = Duration::from_secs(1);

/// Reads as the plan says, until all workloads must end.
pub async fn run(context: Rc<Context>, plan: ConsumerPlan, mut rng: Rng, client: Client) {
    let work = async |_| {
        for _ in 0..3 {
            read(&context, &plan, &mut rng, &client).await;
        }
    };
    context.in_every_life(work).await;
}

async fn read(context: &Rc<Context>, plan: &ConsumerPlan, rng: &mut Rng, client: &Client) {
    let topics = context.topics();
    if topics.is_empty() || context.is_finishing() {
        return;
    }
    let topic = rng.pick(&topics).clone();
    let from = position(rng);
    let builder = client.consumer(&topic.made.name).from(from).prefetch_bytes(plan.prefetch_bytes);
    let reader = context.next_reader();
    context.saw(Event::Beginning { reader, from });
    let began = now();
    let Some(Ok(mut consumer)) = context.in_time("building a consumer", builder.build()).await else {
        return;
    };
    if context.place(consumer.topic_id(), 0).topic != topic.made.id {
        // The topic was replaced before the consumer was built.
        return;
    }
    if from == Position::End && began.elapsed() >= END_AWAITED_FOR {
        // No broker has reported the end, so the consumer begins at recent records, to skip none.
        return;
    }
    for _ in 0..plan.records {
        if context.is_finishing() {
            return;
        }
        match timeout(PATIENCE, consumer.next()).await {
            Ok(Some(Ok(record))) => saw(context, &topic, reader, &record),
            Ok(Some(Err(error))) => failed(context, topic.made.id, &error),
            Ok(None) | Err(_) => return,
        }
        context.pause(Duration::from_micros(rng.within(0..plan.pause.as_micros() as u64 + 1))).await;
    }
}

fn position(rng: &mut Rng) -> Position {
    match rng.within(0..7) {
        0 => Position::End,
        1 => Position::Offset(rng.any_magnitude(1..300) as i64),
        2 | 3 => {
            marks::reached("consumer from a time");
            Position::Time(ringlog_reactor::wall_clock_ms() - rng.any_magnitude(1..10_000) as i64)
        }
        _ => Position::Begin,
    }
}

/// Records that a consumer of this topic got a record.
pub fn saw(context: &Context, topic: &LiveTopic, reader: u32, record: &ConsumedRecord) {
    let place = Place { topic: topic.made.id, partition: record.partition };
    let offset = record.offset;
    match record.value.as_deref().and_then(record::decode) {
        Some(stamp) => context.saw(Event::Read { reader, place, offset, stamp }),
        None => {
            let what = "the value was changed".into();
            context.saw(Event::Garbage { place, offset, what });
        }
    }
}

/// Records an error that a consumer of this topic got.
pub fn failed(context: &Context, topic: u64, error: &ConsumeError) {
    match error {
        ConsumeError::BadBatch { partition, offset, reason, .. } => {
            let place = Place { topic, partition: *partition };
            context.saw(Event::Garbage { place, offset: *offset, what: reason.to_string() });
        }
        ConsumeError::OffsetOutOfRange { .. } => marks::reached("consumer out of range"),
        ConsumeError::TopicRecreated { .. } => marks::reached("consumer of a topic that was made again"),
        ConsumeError::Gone { .. } => marks::reached("consumer of a topic that is gone"),
        _ => {}
    }
}
