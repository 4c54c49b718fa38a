//! The methods of exchanges and queues.

use std::collections::BTreeMap;

use ringlog_broker_engine::ops::permissions::to;
use ringlog_reactor::cold::ColdCollect;

use crate::amqp::channel::Channel;
use crate::amqp::codec::{Method, Table, Value};
use crate::amqp::content::as_text;
use crate::amqp::exception::{Code, Exception};
use crate::refusal::{Cause, Refusal};
use crate::routing::entries::{Binding, Destination, Exchange, Kind, Options};
use crate::routing::names::Vhost;
use crate::routing::replies::REPLY_QUEUE;

/// Handles a method, and returns its reply if the client wants one.
pub async fn handle(channel: &Channel, method: Method) -> Result<Option<Method>, Exception> {
    let session = &channel.session;
    let routing = channel.session.routing();
    let vhost = routing.vhost;
    let of_exchange = |from: &str, to: &str, key, arguments| {
        binding(vhost, from, Destination::Exchange(vhost.full(to)), key, arguments)
    };
    let (reply, no_wait) = match method {
        Method::ExchangeDeclare { name, passive: true, no_wait, .. } => {
            routing.exchange::<to::DescribeTopic>(&name).await?;
            (Method::ExchangeDeclareOk {}, no_wait)
        }
        Method::ExchangeDeclare {
            name, kind, durable, auto_delete, internal, no_wait, arguments, ..
        } => {
            let alternate =
                Arguments(&arguments, &name).text("alternate-exchange")?.map(|name| vhost.full(&name));
            let exchange = Exchange { kind: kind_of(&kind)?, durable, auto_delete, internal, alternate };
            routing.declare_exchange(&name, &exchange).await?;
            (Method::ExchangeDeclareOk {}, no_wait)
        }
        Method::ExchangeDelete { name, if_unused, no_wait, .. } => {
            routing.delete_exchange(&name, if_unused).await?;
            (Method::ExchangeDeleteOk {}, no_wait)
        }
        Method::ExchangeBind { to, from, key, no_wait, arguments, .. } => {
            routing.bind(&of_exchange(&from, &to, key, arguments)).await?;
            (Method::ExchangeBindOk {}, no_wait)
        }
        Method::ExchangeUnbind { to, from, key, no_wait, arguments, .. } => {
            routing.unbind(&of_exchange(&from, &to, key, arguments)).await?;
            (Method::ExchangeUnbindOk {}, no_wait)
        }
        Method::QueueDeclare {
            name, passive, durable, exclusive, auto_delete, no_wait, arguments, ..
        } => {
            let options =
                (!passive).then(|| Arguments(&arguments, &name).options(durable, auto_delete)).transpose()?;
            (declare_queue(channel, name, options, exclusive).await?, no_wait)
        }
        Method::QueueBind { queue, from, key, no_wait, arguments, .. } => {
            routing.bind(&of_queue(channel, queue, &from, key, arguments)?).await?;
            (Method::QueueBindOk {}, no_wait)
        }
        Method::QueueUnbind { queue, from, key, arguments, .. } => {
            routing.unbind(&of_queue(channel, queue, &from, key, arguments)?).await?;
            (Method::QueueUnbindOk {}, false)
        }
        Method::QueuePurge { queue, no_wait, .. } => {
            session.settled().await;
            let messages = routing.purge(&queue_name(channel, queue)?).await?;
            (Method::QueuePurgeOk { messages: count(messages) }, no_wait)
        }
        Method::QueueDelete { queue, if_unused, if_empty, no_wait, .. } => {
            let messages = delete_queue(channel, &queue_name(channel, queue)?, if_unused, if_empty).await?;
            (Method::QueueDeleteOk { messages: count(messages) }, no_wait)
        }
        other => return Err(Code::CommandInvalid.because(format!("only a broker sends {:?}", other.kind()))),
    };
    Ok((!no_wait).then_some(reply))
}

/// A number of messages, limited to what fits into a reply.
pub fn count(messages: u64) -> u32 {
    messages.try_into().unwrap_or(u32::MAX)
}

/// An empty name means the queue that the channel has declared last.
pub fn queue_name(channel: &Channel, name: String) -> Result<String, Exception> {
    let name = if name.is_empty() { channel.last_queue.borrow().clone() } else { name };
    if name.is_empty() { Err(Code::NotFound.because("no previously declared queue")) } else { Ok(name) }
}

fn kind_of(name: &str) -> Result<Kind, Exception> {
    let unknown = || format!("unknown exchange type '{name}'; Ringlog has direct, fanout, topic and headers");
    Kind::ALL
        .into_iter()
        .find(|kind| kind.name() == name)
        .ok_or_else(|| Code::PreconditionFailed.because(unknown()))
}

fn binding(vhost: &Vhost, from: &str, to: Destination, key: String, arguments: Table) -> Binding {
    let text = |value: &Value| as_text(value).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let arguments: BTreeMap<_, _> =
        arguments.0.into_iter().map(|(name, value)| (name, text(&value))).collect_cold();
    Binding { from: vhost.full(from), to, key, arguments }
}

/// Builds the binding of a queue. If the queue name and the key are both empty, both mean the name of the
/// last declared queue.
fn of_queue(
    channel: &Channel,
    queue: String,
    from: &str,
    key: String,
    arguments: Table,
) -> Result<Binding, Exception> {
    let has_neither = queue.is_empty() && key.is_empty();
    let queue = queue_name(channel, queue)?;
    let vhost = &channel.session.terms.vhost;
    Ok(binding(
        vhost,
        from,
        Destination::Queue(vhost.full(&queue)),
        if has_neither { queue } else { key },
        arguments,
    ))
}

/// Without options, the declaration is passive.
async fn declare_queue(
    channel: &Channel,
    name: String,
    options: Option<Options>,
    is_exclusive: bool,
) -> Result<Method, Exception> {
    let session = &channel.session;
    let routing = channel.session.routing();
    if name.starts_with(REPLY_QUEUE) {
        return Ok(Method::QueueDeclareOk { name, messages: 0, consumers: 1 });
    }
    session.settled().await;
    let (queue, measure) = match options {
        Some(options) => routing.declare_queue(&name, options, is_exclusive).await?,
        None => {
            let queue = routing.queue::<to::DescribeTopic>(&queue_name(channel, name)?).await?;
            routing.gateway.measure(&queue, true).await.map(|measure| (queue, measure))?
        }
    };
    if queue.owner.is_some() {
        let mut own = session.exclusive_queues.borrow_mut();
        own.retain(|known| known.name != queue.name);
        own.push(queue.clone());
    }
    queue.local_name().clone_into(&mut channel.last_queue.borrow_mut());
    Ok(Method::QueueDeclareOk {
        name: queue.local_name().to_owned(),
        messages: count(measure.waiting),
        consumers: measure.consumers,
    })
}

async fn delete_queue(
    channel: &Channel,
    name: &str,
    if_unused: bool,
    if_empty: bool,
) -> Result<u64, Refusal> {
    let session = &channel.session;
    let routing = channel.session.routing();
    session.settled().await;
    let delete = async {
        let queue = routing.queue::<to::DeleteTopic>(name).await?;
        let refuse =
            |why| Err(Cause::Conflict.because(format!("queue '{name}' in vhost '{}' {why}", routing.vhost)));
        let deleted = routing.delete_queue(&queue, |measure| match () {
            () if if_unused && measure.consumers > 0 => refuse("in use"),
            () if if_empty && measure.waiting > 0 => refuse("not empty"),
            () => Ok(()),
        });
        deleted.await.inspect(|_| session.exclusive_queues.borrow_mut().retain(|own| own.name != queue.name))
    };
    session.is_deleting.set(true);
    let deleted = delete.await;
    session.is_deleting.set(false);
    session.has_deleted.notify_all();
    match deleted {
        Err(Refusal { cause: Cause::NotFound, .. }) => Ok(0),
        deleted => deleted,
    }
}

/// The arguments of a declaration, and the name of its queue or exchange. Unknown arguments are ignored, as
/// in RabbitMQ.
struct Arguments<'a>(&'a Table, &'a str);

impl Arguments<'_> {
    fn get<T>(
        &self,
        name: &str,
        expected: &str,
        read: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<Option<T>, Exception> {
        let invalid = || {
            Code::PreconditionFailed
                .because(format!("invalid arg '{name}' for '{}': expected {expected}", self.1))
        };
        self.0
            .get(name)
            .filter(|value| **value != Value::Void)
            .map(|value| read(value).ok_or_else(invalid))
            .transpose()
    }

    fn text(&self, name: &str) -> Result<Option<String>, Exception> {
        self.get(name, "a string of at most 255 bytes", |value| {
            value.as_str().filter(|text| text.len() < 256).map(str::to_owned)
        })
    }

    fn number(&self, name: &str, least: i64, most: i64) -> Result<Option<i64>, Exception> {
        self.get(name, &format!("an integer from {least} to {most}"), |value| match value {
            Value::Integer(_, number) if (least..=most).contains(number) => Some(*number),
            _ => None,
        })
    }

    fn choice(&self, name: &str, works: &[&str], lacking: (&str, &str)) -> Result<Option<String>, Exception> {
        match self.text(name)? {
            Some(value) if value == lacking.0 => {
                Err(Code::NotImplemented.because(format!("Ringlog has no {name} '{value}'; {}", lacking.1)))
            }
            _ => self.get(name, &works.join(" or "), |value| {
                value.as_str().filter(|text| works.contains(text)).map(str::to_owned)
            }),
        }
    }

    fn options(&self, durable: bool, auto_delete: bool) -> Result<Options, Exception> {
        /// RabbitMQ's limit, in milliseconds.
        const TEN_YEARS: i64 = 315_360_000_000;
        let unsigned =
            |name, least, most| self.number(name, least, most).map(|found| found.map(i64::unsigned_abs));
        self.choice(
            "x-queue-type",
            &["classic", "quorum"],
            ("stream", "read the topic with a client of Kafka or Ringlog"),
        )?;
        let overflow = self.choice(
            "x-overflow",
            &["drop-head", "reject-publish"],
            ("reject-publish-dlx", "use reject-publish"),
        )?;
        if self.0.get("x-max-length-bytes").is_some() {
            return Err(Code::NotImplemented.because("Ringlog has no x-max-length-bytes; use x-max-length"));
        }
        let is_true = |value: &Value| if let Value::Bool(is_true) = value { Some(*is_true) } else { None };
        let options = Options {
            durable,
            auto_delete,
            ttl_ms: unsigned("x-message-ttl", 0, TEN_YEARS)?,
            expires_ms: unsigned("x-expires", 1, TEN_YEARS)?,
            max_length: unsigned("x-max-length", 0, i64::MAX)?,
            refuses: overflow.is_some_and(|how| how == "reject-publish"),
            dead_letter_exchange: self.text("x-dead-letter-exchange")?,
            dead_letter_key: self.text("x-dead-letter-routing-key")?,
            max_priority: self.number("x-max-priority", 0, 255)?.unwrap_or(0) as u8,
            single_active: self.get("x-single-active-consumer", "true or false", is_true)?.unwrap_or(false),
            delivery_limit: self
                .number("x-delivery-limit", -1, i32::MAX.into())?
                .and_then(|limit| limit.try_into().ok()),
        };
        if options.dead_letter_key.is_some() && options.dead_letter_exchange.is_none() {
            return Err(
                Code::PreconditionFailed.because("x-dead-letter-routing-key needs x-dead-letter-exchange")
            );
        }
        // Each priority is a partition, with its own length and its own first worker.
        if options.max_priority > 0
            && (options.single_active || options.max_length.is_some() && !options.refuses)
        {
            return Err(Code::NotImplemented.because("x-max-priority does not go with a single active consumer, or with x-max-length unless x-overflow is reject-publish"));
        }
        Ok(options)
    }
}
