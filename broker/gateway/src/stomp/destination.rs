//! What a client sends to, or subscribes to.

use std::rc::Rc;

use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::ops::permissions::{Action, to};
use ringlog_protocol::TopicName;

use crate::permit::Permit;
use crate::refusal::{Cause, Refusal};
use crate::routing::entries::{Options, Queue};
use crate::routing::queues::RoutingContext;
use crate::stomp::codec::Frame;
use crate::stomp::limits::MAX_NAME_BYTES;
use crate::user::Rate;

/// The prefix for the name of a queue that waits for replies.
pub const REPLY_QUEUE: &str = "/reply-queue/";
/// In `reply-to`, the prefix for the client's own name for such a queue.
pub const TEMP_QUEUE: &str = "/temp-queue/";

#[derive(Debug, PartialEq, Eq)]
pub enum Destination {
    /// A queue that is created with its first use.
    Queue(String),
    /// A queue that must exist.
    KnownQueue(String),
    /// A queue for replies, which need not exist any more.
    ReplyQueue(String),
    /// An exchange, with a routing key or a binding key.
    Exchange(String, String),
    /// A topic that is created with its first use.
    Topic(String),
}

impl Destination {
    pub fn of(frame: &Frame) -> Result<Destination, Refusal> {
        let text = frame
            .get("destination")
            .ok_or_else(|| Cause::Conflict.because("the header `destination` is missing"))?;
        let wrong = |why: &str| {
            Cause::Conflict.because(format!(
                "'{}' is not a valid destination: {why}",
                &text[..text.floor_char_boundary(300)]
            ))
        };
        let name = |part: &str| match part.len() {
            1..=MAX_NAME_BYTES => Ok(part.replace("%2F", "/")),
            _ => Err(wrong("a name has 1 to 255 bytes")),
        };
        let after = |prefix| text.strip_prefix(prefix);
        Ok(if let Some(queue) = after("/queue/") {
            Destination::Queue(name(queue)?)
        } else if let Some(queue) = after("/amq/queue/") {
            Destination::KnownQueue(name(queue)?)
        } else if let Some(queue) = after(REPLY_QUEUE) {
            Destination::ReplyQueue(name(queue)?)
        } else if let Some(rest) = after("/exchange/") {
            let (exchange, key) = rest.split_once('/').unwrap_or((rest, ""));
            Destination::Exchange(name(exchange)?, if key.is_empty() { String::new() } else { name(key)? })
        } else if let Some(topic) = after("/topic/") {
            TopicName::check(topic).map_err(|why| {
                wrong(&format!("{why}; for wildcards and other names, use /exchange/amq.topic/KEY"))
            })?;
            Destination::Topic(topic.to_owned())
        } else {
            return Err(wrong("it begins with /queue/, /topic/, /exchange/ or /amq/queue/"));
        })
    }
}

/// The queue with this name, which is created if it is new. The client must have the permission for `A`.
pub async fn provide_queue<A: Action>(
    routing: RoutingContext<'_>,
    name: &str,
    frame: &Frame,
) -> Result<Rc<Queue>, Refusal> {
    match routing.queue::<A>(name).await {
        Err(Refusal { cause: Cause::NotFound, .. }) => {}
        found => return found,
    }
    let is_option = |name: &&str| {
        name.starts_with("x-") && Options::default().arguments().iter().any(|(known, _)| known == name)
    };
    let exclusive = frame.flag("exclusive").and_then(|is_on| is_on.then_some("exclusive"));
    if let Some(header) = frame.headers.iter().map(|(name, _)| name.as_str()).find(is_option).or(exclusive) {
        return Err(Cause::Conflict.because(format!(
            "a frame cannot give a queue `{header}`; leave it out, or declare the queue with AMQP first"
        )));
    }
    let options = Options {
        durable: frame.flag("durable") != Some(false),
        auto_delete: frame.flag("auto-delete") == Some(true),
        ..Options::default()
    };
    Box::pin(routing.declare_queue(name, options, false)).await.map(|(queue, _)| queue)
}

/// The full name of a topic, which is created if it is new. The client must have the permission for `A`.
pub async fn provide_topic<A: Action>(
    routing: RoutingContext<'_>,
    name: &str,
) -> Result<Permit<A, String>, Refusal> {
    let RoutingContext { gateway, user, .. } = routing;
    let topic = routing.full(name)?;
    if topic.starts_with('_') {
        return Err(Cause::Denied.because("topics that begin with `_` belong to the broker"));
    }
    let topic = user.permit_topic::<A>(topic)?;
    if named(&gateway.shard, &topic).is_none() {
        catch_up(&gateway.shard).await;
    }
    if named(&gateway.shard, &topic).is_none() {
        user.check::<to::CreateTopic>(("", &topic))?;
        user.take(Rate::Mutations, 0).await;
        gateway.provide_topic(&topic, 1, &[]).await?;
        user.has_changed("create", ("", &topic));
    }
    Ok(topic)
}
