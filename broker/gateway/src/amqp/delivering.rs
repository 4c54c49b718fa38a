//! The methods with which a client takes messages, and settles them.

use std::cell::Cell;
use std::rc::Rc;

use ringlog_broker_engine::ops::permissions::to;
use ringlog_client::ConsumedRecord;
use ringlog_reactor::spawn;

use crate::amqp::channel::{Channel, Subscription};
use crate::amqp::codec::{Method, Table, Value};
use crate::amqp::content::Content;
use crate::amqp::declaring::{count, queue_name};
use crate::amqp::exception::{Code, Exception};
use crate::limits::MAX_CONSUMERS;
use crate::refusal::Cause;
use crate::routing::consuming::{Consumer, Role, Unacknowledged, Verdict};
use crate::routing::entries::Queue;
use crate::routing::names;
use crate::routing::replies::REPLY_QUEUE;

/// Whether [`settle`] handles a method.
pub fn settles(method: &Method) -> bool {
    matches!(method, Method::BasicAck { .. } | Method::BasicNack { .. } | Method::BasicReject { .. })
}

/// Handles `basic.ack`, `basic.nack` and `basic.reject`.
pub fn settle(channel: &Channel, method: &Method) -> Result<(), Exception> {
    let refusal = |requeue| if requeue { Verdict::Requeue } else { Verdict::Reject };
    let (tag, multiple, verdict) = match *method {
        Method::BasicAck { tag, multiple } => (tag, multiple, Verdict::Done),
        Method::BasicNack { tag, multiple, requeue } => (tag, multiple, refusal(requeue)),
        Method::BasicReject { tag, requeue } => (tag, false, refusal(requeue)),
        _ => unreachable!("the caller has asked `settles`"),
    };
    let tags = match (tag, multiple) {
        (0, true) => 0..=u64::MAX,
        _ if !channel.unacknowledged.borrow().contains_key(&tag) => {
            return Err(Code::PreconditionFailed.because(format!("unknown delivery tag {tag}")));
        }
        _ => (if multiple { 0 } else { tag })..=tag,
    };
    let messages = Vec::from_iter(channel.unacknowledged.borrow_mut().extract_if(tags, |_, _| true));
    channel.settle(messages.into_iter().map(|(_, message)| message), verdict);
    Ok(())
}

/// Handles the methods that `settle` does not handle. Returns the reply if it is not sent yet.
pub async fn handle(channel: &Rc<Channel>, method: Method) -> Result<Option<Method>, Exception> {
    Ok(match method {
        Method::BasicQos { bytes: 1.., .. } => {
            return Err(Code::NotImplemented.because("prefetch_size!=0; use prefetch_count"));
        }
        Method::BasicQos { messages, global, .. } => {
            channel.prefetch.update(|[each, all]| if global { [each, messages] } else { [messages, all] });
            if !global && channel.session.terms.changes_consumers {
                channel.subscriptions.borrow().values().for_each(|one| one.prefetch.set(messages));
            }
            channel.steer();
            Some(Method::BasicQosOk {})
        }
        Method::ChannelFlow { active } => {
            channel.is_paused.set(!active);
            channel.steer();
            Some(Method::ChannelFlowOk { active })
        }
        Method::BasicConsume { queue, consumer, no_ack, exclusive, no_wait, arguments, .. } => {
            let tag = if consumer.is_empty() { names::random("amq.ctag-") } else { consumer };
            check_consumer(channel, &tag, &arguments)?;
            if queue == REPLY_QUEUE {
                consume_replies(channel, &tag, no_ack).await?
            } else {
                consume(channel, (queue, &tag), no_ack, if exclusive { Role::Sole } else { Role::Consumer })
                    .await?
            }
            // No task runs before this reply is sent, so it comes before the first message.
            (!no_wait).then_some(Method::BasicConsumeOk { consumer: tag })
        }
        Method::BasicCancel { consumer, no_wait } => {
            channel.reply_address.borrow_mut().take_if(|address| address.consumer == consumer);
            channel.cancel(&consumer).await;
            (!no_wait).then_some(Method::BasicCancelOk { consumer })
        }
        // Some libraries answer when the broker cancels a consumer.
        Method::BasicCancelOk { .. } => None,
        Method::BasicGet { queue, no_ack, .. } => get(channel, &queue_name(channel, queue)?, no_ack).await?,
        Method::BasicRecover { requeue: true } | Method::BasicRecoverAsync { requeue: true } => {
            channel.settle(channel.unacknowledged.take().into_values(), Verdict::Requeue);
            matches!(method, Method::BasicRecover { .. }).then_some(Method::BasicRecoverOk {})
        }
        Method::BasicRecover { .. } | Method::BasicRecoverAsync { .. } => {
            return Err(Code::NotImplemented.because("requeue=false"));
        }
        other => {
            return Err(
                Code::CommandInvalid.because(format!("a client cannot send {:?} on a channel", other.kind()))
            );
        }
    })
}

fn check_consumer(channel: &Channel, tag: &str, arguments: &Table) -> Result<(), Exception> {
    let is_for_replies =
        channel.reply_address.borrow().as_ref().is_some_and(|address| address.consumer == tag);
    if is_for_replies || channel.subscriptions.borrow().contains_key(tag) {
        return Err(Code::NotAllowed.because(format!("attempt to reuse consumer tag '{tag}'")));
    }
    if channel.session.consumers.get() >= MAX_CONSUMERS {
        return Err(Code::NotAllowed.because(format!("a connection has at most {MAX_CONSUMERS} consumers")));
    }
    let is_set =
        |name: &&str| !matches!(arguments.get(name), None | Some(Value::Void | Value::Integer(_, 0)));
    match ["x-priority", "x-stream-offset"].into_iter().find(is_set) {
        Some(name) => {
            Err(Code::NotImplemented.because(format!("Ringlog's consumers have no {name}; leave it out")))
        }
        None => Ok(()),
    }
}

async fn consume_replies(channel: &Channel, tag: &str, no_ack: bool) -> Result<(), Exception> {
    if !no_ack || channel.reply_address.borrow().is_some() {
        return Err(Code::PreconditionFailed.because(if no_ack {
            "reply consumer already set"
        } else {
            "reply consumer cannot acknowledge"
        }));
    }
    let address =
        channel.replies.open(&channel.session.wire, (&channel.outlet, &channel.delivered), tag).await?;
    channel.reply_address.replace(Some(address));
    Ok(())
}

async fn consume(
    channel: &Rc<Channel>,
    (queue, tag): (String, &str),
    no_ack: bool,
    role: Role,
) -> Result<(), Exception> {
    let session = &channel.session;
    let queue = session.routing().queue::<to::Consume>(&queue_name(channel, queue)?).await?;
    if queue.options.max_priority > 0 || queue.options.max_length.is_some() {
        // Which message comes first depends on all that the client has published.
        session.settled().await;
    }
    let permit = session.wire.user.permit_consumer(queue)?;
    let consumer = Consumer::join(&session.wire, permit, role).await?;
    let prefetch = Cell::new(channel.prefetch.get()[0]);
    let subscription = Rc::new(Subscription {
        tag: tag.to_owned(),
        consumer,
        no_ack,
        prefetch,
        unacknowledged: Default::default(),
        last_served: Default::default(),
        task: Default::default(),
    });
    channel.subscriptions.borrow_mut().insert(tag.to_owned(), Rc::clone(&subscription));
    session.consumers.update(|count| count + 1);
    channel.steer();
    subscription.consumer.filled().await;
    subscription.task.set(Some(spawn(deliver(Rc::clone(channel), Rc::clone(&subscription)))));
    Ok(())
}

/// Sends the messages of a consumer, until it is cancelled.
async fn deliver(channel: Rc<Channel>, subscription: Rc<Subscription>) {
    let Subscription { tag: consumer, no_ack, .. } = &*subscription;
    let refusal = loop {
        let (record, message) = match subscription.consumer.next().await {
            Ok(next) => next,
            Err(refusal) => break refusal,
        };
        let (tag, redelivered, Content { exchange, key, properties, body }) =
            prepare(&channel, &subscription.consumer.queue, record, &message);
        let method = Method::BasicDeliver { consumer: consumer.clone(), tag, redelivered, exchange, key };
        channel.outlet.send_content(&method, &properties, &body);
        subscription.last_served.set(tag);
        keep(&channel, (tag, message), Some(&subscription), *no_ack);
    };
    while channel.session.is_deleting.get() {
        channel.session.has_deleted.notified().await;
    }
    if refusal.cause != Cause::NotFound || !channel.session.terms.knows_cancel {
        return channel.fail(&refusal.into(), (0, 0));
    }
    channel.outlet.send(&Method::BasicCancel { consumer: consumer.clone(), no_wait: true });
    // Cancelling would drop this task.
    subscription.task.take().into_iter().for_each(|own| own.detach());
    channel.cancel(consumer).await;
}

/// The delivery tag of a message, whether it is redelivered, and its content.
fn prepare(
    channel: &Channel,
    queue: &Queue,
    record: ConsumedRecord,
    message: &Unacknowledged,
) -> (u64, bool, Content) {
    let mut content = Content::of(record, queue.local_name());
    let returns = message.deliveries() - 1;
    if returns > 0 && queue.options.delivery_limit.is_some() {
        content.headers().set("x-delivery-count", Value::long(returns.into()));
    }
    channel.delivered.update(|last| last + 1);
    (channel.delivered.get(), message.is_redelivered(), content)
}

/// Keeps a message that was sent until the client settles it.
fn keep(
    channel: &Channel,
    (tag, message): (u64, Unacknowledged),
    subscription: Option<&Rc<Subscription>>,
    no_ack: bool,
) {
    if no_ack {
        let is_sent = channel.outlet.may_send();
        return channel
            .session
            .verdicts
            .send(message, if is_sent { Verdict::Done } else { Verdict::Requeue });
    }
    subscription.inspect(|one| one.unacknowledged.update(|count| count + 1));
    channel.unacknowledged.borrow_mut().insert(tag, (message, subscription.cloned()));
    channel.steer_if_shared();
}

async fn get(channel: &Channel, name: &str, no_ack: bool) -> Result<Option<Method>, Exception> {
    let session = &channel.session;
    let queue = session.routing().queue::<to::Consume>(name).await?;
    session.wire.user.check_reader(&queue)?;
    session.settled().await;
    let known = channel.guest.take().filter(|guest| Rc::ptr_eq(&guest.queue, &queue));
    let guest = match known {
        Some(guest) => guest,
        None => {
            let permit = session.wire.user.permit_consumer(queue)?;
            Rc::new(Consumer::join(&session.wire, permit, Role::Guest).await?)
        }
    };
    channel.guest.replace(Some(Rc::clone(&guest)));
    let Some((record, message)) = guest.next_if_any().await? else {
        return Ok(Some(Method::BasicGetEmpty { unused: String::new() }));
    };
    let messages = count(session.wire.gateway.measure(&guest.queue, true).await?.waiting);
    let (tag, redelivered, Content { exchange, key, properties, body }) =
        prepare(channel, &guest.queue, record, &message);
    channel.outlet.send_content(
        &Method::BasicGetOk { tag, redelivered, exchange, key, messages },
        &properties,
        &body,
    );
    keep(channel, (tag, message), None, no_ack);
    Ok(None)
}
