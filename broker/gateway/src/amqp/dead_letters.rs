//! Routes dead messages to the dead-letter exchanges of their queues.
//!
//! The leader of a queue stores a dead letter in one topic. Each node with this protocol is a worker there,
//! and one of them is active.
//!
//! Invariant: a dead letter is acknowledged only when all queues of its exchange have it. So a failure can
//! duplicate it, and never loses it. Tested by `dead_messages_reach_their_exchange_with_their_history`.

use std::pin::pin;
use std::rc::Rc;

use futures_util::future::select;
use ringlog_broker_base::metadata::remote_config::{EARLIER_IDS, earlier_ids};
use ringlog_broker_engine::ops::entries::{self, catch_up};
use ringlog_broker_engine::ops::owners::named;
use ringlog_client::steered::{self, Role, Steered, Steering};
use ringlog_client::{ConsumedRecord, Job};
use ringlog_protocol::headers::{DEAD_MESSAGE, DEAD_TOPIC, DEAD_TOPIC_ID, EXPIRED, LAST_DELIVERY, TOO_MANY};
use ringlog_protocol::internal_topics::AMQP_DEAD_TOPIC;
use ringlog_protocol::messages::JobOutcome;
use ringlog_reactor::{sleep, timeout, wall_clock_ms};

use crate::amqp::codec::{Table, Value};
use crate::amqp::content::Content;
use crate::amqp::limits::DEAD_LETTERS_IN_FLIGHT;
use crate::limits::{MAINTENANCE_EVERY, RETRY_AFTER};
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::routing::entries::Queue;
use crate::routing::headers::{EXPIRATION, number};
use crate::sending::Sending;
use crate::state::Gateway;

const DEATHS: &str = "x-death";
const REJECTED: &str = "rejected";

/// Runs for as long as the node, on one of its cores.
pub async fn run(gateway: Rc<Gateway>) {
    loop {
        // The first queue with a dead-letter exchange creates the topic, before that queue gets its entry.
        while !gateway.shard.groups().borrow().has_queue(AMQP_DEAD_TOPIC) {
            let _ = timeout(MAINTENANCE_EVERY, entries::changed(&gateway.shard)).await;
        }
        work(&gateway).await;
        sleep(RETRY_AFTER).await;
    }
}

/// Routes dead letters until the worker fails.
async fn work(gateway: &Rc<Gateway>) -> Option<()> {
    let queue = gateway.client().await.ok()?.queue(AMQP_DEAD_TOPIC, AMQP_DEAD_TOPIC);
    let worker =
        Steered::start(queue, Steering { role: Role::Consumer, has_priorities: false }).await.ok()?;
    worker.set_prefetch(DEAD_LETTERS_IN_FLIGHT);
    let sending = Sending::new(gateway);
    let routing = async {
        while let Ok(mut job) = worker.next().await {
            if let Err(refusal) = route(&sending, steered::take_record(&mut job)).await {
                sending.fail(refusal);
            }
            sending.mark(job);
        }
    };
    select(pin!(routing), pin!(settle(&sending))).await;
    None
}

async fn settle(sending: &Sending<Job>) {
    loop {
        let (job, stored) = sending.next().await;
        if let Some(refusal) = stored.as_ref().err().filter(|_| job.deliveries() == 1) {
            tracing::warn!(%refusal, "a dead message cannot be stored in a queue of its exchange; the broker tries again");
        }
        let later = MAINTENANCE_EVERY.as_millis() as u64 * u64::from(job.deliveries().min(60));
        steered::settle(
            job,
            if stored.is_ok() { JobOutcome::Acknowledge } else { JobOutcome::RetryAfter(later) },
        );
    }
}

/// The present id of the topic in which a message has died. A restore of the cluster changes the ids.
fn topic_of(gateway: &Gateway, dead_letter: &ConsumedRecord) -> Option<u64> {
    let id = number(dead_letter.header(DEAD_TOPIC_ID))?;
    let present =
        dead_letter.header(DEAD_TOPIC).and_then(|name| named(&gateway.shard, str::from_utf8(name).ok()?));
    let restored = present.filter(|topic| {
        topic.config.get(EARLIER_IDS).is_some_and(|all| earlier_ids(all).any(|one| one == id))
    });
    Some(restored.map_or(id, |topic| topic.id))
}

/// Sends a dead letter to its queues. After an error, the dead letter is tried again later.
async fn route(sending: &Sending<Job>, mut dead_letter: ConsumedRecord) -> Result<(), Refusal> {
    let gateway = sending.gateway();
    let reason = match dead_letter.header(DEAD_MESSAGE).and_then(|message| str::from_utf8(message).ok()) {
        Some(EXPIRED) => "expired",
        Some(TOO_MANY) => "maxlen",
        Some(LAST_DELIVERY) => "delivery_limit",
        _ => REJECTED,
    };
    let Some(topic) = topic_of(gateway, &dead_letter) else { return Ok(()) };
    dead_letter.headers.retain(|header| !header.name.starts_with("__dlq."));
    for is_last_try in [false, true] {
        let source = gateway.catalog().queue_on(topic)?.cloned();
        if let Some((source, exchange)) =
            source.as_ref().and_then(|queue| Some((queue, queue.options.dead_letter_exchange.as_ref()?)))
        {
            let (content, circle) =
                bury(Content::of(dead_letter.clone(), source.local_name()), source, reason);
            let keys = keys_of(&content);
            let keys = Vec::from_iter(keys.iter().map(String::as_str));
            let message = content.into_message();
            let queues = gateway.catalog().route((&source.vhost, exchange), &keys, &message.headers)?;
            let is_meant = |queue: &&Queue| {
                gateway.has_queue(queue) && !circle.iter().any(|name| name == queue.local_name())
            };
            let queues =
                Vec::from_iter(queues.iter().map(Rc::as_ref).filter(is_meant).map(Permit::for_dead_letter));
            if !queues.is_empty() {
                sending.enqueue(queues, message).await;
                return Ok(());
            }
        }
        // Another node may just have declared what is missing.
        if !is_last_try {
            catch_up(&gateway.shard).await;
        }
    }
    Ok(())
}

/// The routing key of a message, and those in its header `CC`.
fn keys_of(content: &Content) -> Vec<String> {
    let further = match content.properties.headers.as_ref().and_then(|headers| headers.get("CC")) {
        Some(Value::Array(keys)) => &keys[..],
        _ => &[],
    };
    std::iter::once(&*content.key)
        .chain(further.iter().filter_map(Value::as_str))
        .map(str::to_owned)
        .collect()
}

/// Builds the message for the dead-letter exchange, with RabbitMQ's `x-death` history. Also returns the
/// queues that the message must not reach again: a limit has dead-lettered it there, and no consumer has
/// rejected it since.
fn bury(mut content: Content, source: &Queue, reason: &str) -> (Content, Vec<String>) {
    let queue = Value::text(source.local_name());
    let exchange = Value::text(&content.exchange);
    let mut deaths = match content.headers().remove(DEATHS) {
        Some(Value::Array(all)) => Vec::from_iter(
            all.into_iter().filter_map(|one| if let Value::Table(one) = one { Some(one) } else { None }),
        ),
        _ => Vec::new(),
    };
    let expiration = content.properties.remove(EXPIRATION);
    let is_same = |death: &Table| {
        death.get("queue") == Some(&queue) && death.get("reason").and_then(Value::as_str) == Some(reason)
    };
    let mut death = deaths.iter().position(is_same).map(|at| deaths.remove(at)).unwrap_or_else(|| {
        let keys = Value::Array(keys_of(&content).iter().map(Value::text).collect());
        let time = Value::Timestamp(wall_clock_ms().unsigned_abs() / 1000);
        let known = [
            ("reason", Value::text(reason)),
            ("queue", queue.clone()),
            ("time", time),
            ("exchange", exchange.clone()),
            ("routing-keys", keys),
        ];
        Table::of(known.into_iter().chain(expiration.map(|text| ("original-expiration", Value::Text(text)))))
    });
    let earlier = if let Some(Value::Integer(_, count)) = death.get("count") { *count } else { 0 };
    death.set("count", Value::long(earlier.saturating_add(1)));
    deaths.insert(0, death);
    let automatic =
        deaths.iter().take_while(|death| death.get("reason").and_then(Value::as_str) != Some(REJECTED));
    let circle = automatic.filter_map(|death| Some(death.get("queue")?.as_str()?.to_owned())).collect();
    let headers = content.headers();
    headers.set(DEATHS, Value::Array(deaths.into_iter().map(Value::Table).collect()));
    for (part, value) in [("reason", Value::text(reason)), ("queue", queue), ("exchange", exchange)] {
        let first = format!("x-first-death-{part}");
        if headers.get(&first).is_none() {
            headers.set(&first, value.clone());
        }
        headers.set(&format!("x-last-death-{part}"), value);
    }
    content.exchange = source.options.dead_letter_exchange.clone().unwrap_or_default();
    if let Some(key) = &source.options.dead_letter_key {
        content.headers().remove("CC");
        content.key.clone_from(key);
    }
    (content, circle)
}
