//! Declares, finds, purges and deletes queues for a client.
//!
//! A queue gets its topic first, then its group, and last its entry. It loses them in the same order, and
//! exists while it has all three. So after a crash in between, the next declaration completes it, and never
//! brings back deleted messages.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::metadata::group_config::{
    DEAD_LETTER_TOPIC, DELIVERIES, MOST_WAITING, SINGLE_ACTIVE, TTL, TTL_HEADER, WINDOW,
};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::{QUEUE_NAME, RETENTION_CONSUMED, RETENTION_QUEUES};
use ringlog_broker_base::security::typed_acls::EXCHANGE_PREFIX;
use ringlog_broker_engine::ops::entries::{self, Entries, catch_up};
use ringlog_broker_engine::ops::gateways::Run;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::ops::permissions::{Action, to};
use ringlog_broker_engine::queues::declared::{self, Measure};
use ringlog_protocol::internal_topics::AMQP_DEAD_TOPIC;
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{now, sleep};

use super::entries::{Destination, Options, Owner, QUEUE, Queue, json};
use super::headers::EXPIRATION;
use super::names::{self, Vhost, topic_of};
use crate::limits::{MAX_UNACKNOWLEDGED, OLD_OWNER_AWAITED_FOR};
use crate::refusal::{Cause, Refusal};
use crate::state::Gateway;
use crate::user::{Rate, User};

/// How often a change is tried while other clients change the same entry.
pub(super) const ATTEMPTS: usize = 8;

pub(super) fn contended(name: &str) -> Refusal {
    Cause::Unavailable.because(format!("other clients change '{name}' at the same time; try again"))
}

/// Refuses a second declaration with other arguments, with RabbitMQ's error message: programs look for that
/// text.
pub(super) fn check_equivalent(
    what: &str,
    vhost: &Vhost,
    [new, old]: [Vec<(&str, String)>; 2],
) -> Result<(), Refusal> {
    let Some(((key, new), (_, old))) = new.iter().zip(&old).find(|(new, old)| new != old) else {
        return Ok(());
    };
    Err(Cause::Conflict.because(format!(
        "inequivalent arg '{key}' for {what} in vhost '{vhost}': received '{new}' but current is '{old}'"
    )))
}

/// A client in its virtual host.
#[derive(Clone, Copy)]
pub struct RoutingContext<'a> {
    pub gateway: &'a Gateway,
    pub user: &'a User,
    pub vhost: &'a Vhost,
}

impl Gateway {
    /// Whether a queue has its topic and its group.
    pub fn has_queue(&self, queue: &Queue) -> bool {
        declared::exists(&self.shard, &queue.topic, queue.topic_id)
    }

    /// The queue with this full name, as this core knows it.
    pub fn queue(&self, full: &str) -> Result<Option<Rc<Queue>>, Refusal> {
        Ok(self.catalog().queue(full)?.filter(|queue| self.has_queue(queue)).cloned())
    }

    /// Changes entries. Returns false if an entry of `seen` has changed; this node has caught up with that
    /// change then.
    pub(super) async fn replace(&self, seen: Entries, changes: Entries) -> Result<bool, Refusal> {
        let is_done = entries::replace(&self.shard, self.as_node(()), seen, changes).await?;
        if !is_done {
            catch_up(&self.shard).await;
        }
        Ok(is_done)
    }

    /// The messages and consumers of a queue. With `is_use`, its `x-expires` begins again.
    pub async fn measure(&self, queue: &Queue, is_use: bool) -> Result<Measure, Refusal> {
        Ok(declared::measure(&self.shard, self.as_node(&*queue.topic), queue.topic_id, is_use).await?)
    }

    /// Deletes a queue with its bindings, unless another queue has its name by now.
    pub async fn remove_queue(&self, queue: &Queue) -> Result<(), Refusal> {
        declared::delete(&self.shard, self.as_node(&*queue.topic), queue.topic_id).await?;
        self.room_in_queues.borrow_mut().remove(&queue.topic_id);
        self.remove_entry(queue).await
    }

    /// Removes the entry and the bindings of a queue that has no topic or no group.
    pub(super) async fn remove_entry(&self, queue: &Queue) -> Result<(), Refusal> {
        let destination = Destination::Queue(queue.name.clone());
        for _ in 0..ATTEMPTS {
            let (seen, mut changes) = {
                let catalog = self.catalog();
                if catalog
                    .queue(&queue.name)?
                    .is_some_and(|now| now.topic_id != queue.topic_id || self.has_queue(now))
                {
                    return Ok(());
                }
                (
                    catalog.seen(format!("{QUEUE}{}", queue.name)),
                    catalog.removals(|binding| binding.to == destination),
                )
            };
            changes.extend(seen.1.as_ref().map(|_| (seen.0.clone(), None)));
            // The last round finds the bindings that were added during the round before.
            if changes.is_empty() {
                return Ok(());
            }
            self.replace(vec![seen], changes).await?;
        }
        Err(contended(&queue.name))
    }

    /// Gives a queue its topic and its group. Returns the id of the topic. `may_adopt` checks a client
    /// that would get the records of an existing topic.
    async fn provide(
        &self,
        queue: &Queue,
        may_adopt: impl Fn() -> Result<(), Refusal>,
    ) -> Result<u64, Refusal> {
        let Queue { name, topic, options, .. } = queue;
        let (wanted, usual) = settings_of_group(options);
        if options.dead_letter_exchange.is_some() {
            self.provide_dead_letters().await?;
        }
        let ack = if options.durable { "disk" } else { "memory" };
        let topic =
            self.provide_consumed_topic(topic, (name, u32::from(options.max_priority) + 1, ack)).await?;
        match topic.config.get(QUEUE_NAME) {
            None => may_adopt()?,
            Some(owner) if owner == name => {}
            Some(_) => {
                return Err(
                    Cause::Locked.because(format!("the topic `{}` belongs to another queue", topic.name))
                );
            }
        }
        if options.max_priority > 0
            && (!topic.config.contains_key(QUEUE_NAME) || topic.partitions <= options.max_priority.into())
        {
            return Err(Cause::Conflict
                .because(format!("the topic `{}` exists, so its queue can have no priorities", topic.name)));
        }
        let id = topic.id;
        declared::create(&self.shard, self.as_node(topic), wanted, usual).await?;
        Ok(id)
    }

    /// A topic that keeps its records until the group with its name has acknowledged them, and no longer.
    async fn provide_consumed_topic(
        &self,
        name: &str,
        (queue, partitions, ack): (&str, u32, &str),
    ) -> Result<Arc<Topic>, Refusal> {
        let settings = [
            (QUEUE_NAME, queue),
            (RETENTION_QUEUES, name),
            (RETENTION_CONSUMED, "true"),
            ("retention.ms", "-1"),
            ("segment.bytes", "67108864"),
            ("max.message.bytes", &MAX_BATCH_BYTES.to_string()),
            ("ack", ack),
        ];
        self.provide_topic(name, partitions, &settings).await
    }

    /// The queue in which dead messages wait for their exchange. One node at a time routes them, so they keep
    /// their order.
    async fn provide_dead_letters(&self) -> Result<(), Refusal> {
        let topic = self.provide_consumed_topic(AMQP_DEAD_TOPIC, (AMQP_DEAD_TOPIC, 1, "disk")).await?;
        let settings = [(DELIVERIES, "-1"), (SINGLE_ACTIVE, "true")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        let settings = settings.into_iter().collect_cold();
        Ok(declared::create(&self.shard, self.as_node(topic), BTreeMap::new(), settings).await?)
    }
}

/// The settings that the options of a queue need, and those that a new group also gets.
fn settings_of_group(options: &Options) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
    let number = |value: Option<u64>| value.map(|value| value.to_string());
    let wanted = [
        (TTL, number(options.ttl_ms)),
        (MOST_WAITING, number(options.max_length.filter(|_| !options.refuses))),
        (DELIVERIES, number(options.delivery_limit.map(|limit| limit.saturating_add(1).into()))),
        (SINGLE_ACTIVE, options.single_active.then(|| "true".to_owned())),
        (DEAD_LETTER_TOPIC, options.dead_letter_exchange.as_ref().map(|_| AMQP_DEAD_TOPIC.to_owned())),
    ];
    let usual = [
        (DELIVERIES, "-1".to_owned()),
        (WINDOW, MAX_UNACKNOWLEDGED.to_string()),
        (TTL_HEADER, EXPIRATION.to_owned()),
    ];
    let wanted = wanted.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
    let usual = usual.into_iter().map(|(key, value)| (key.to_owned(), value));
    (wanted.collect_cold(), usual.collect_cold())
}

impl RoutingContext<'_> {
    /// The name by which the whole broker knows an exchange or a queue, unless that name belongs to another
    /// virtual host.
    pub fn full(self, name: &str) -> Result<String, Refusal> {
        let config = &self.gateway.shard.security().node().config.gateways;
        let other = name
            .split_once('.')
            .and_then(|(first, _)| Vhost::find(config, first).filter(|_| !first.starts_with('/')));
        match other.filter(|other| other != self.vhost && *self.vhost == Vhost::default()) {
            Some(other) => Err(Cause::Denied
                .because(format!("names that begin with '{other}.' belong to the vhost '{other}'"))),
            None => Ok(self.vhost.full(name)),
        }
    }

    fn check_owner(self, queue: &Queue) -> Result<(), Refusal> {
        if queue.owner.is_none() || self.user.owns(queue) { Ok(()) } else { Err(self.locked(queue)) }
    }

    fn locked(self, queue: &Queue) -> Refusal {
        let name = queue.local_name();
        let vhost = self.vhost;
        Cause::Locked
            .because(format!("cannot obtain exclusive access to locked queue '{name}' in vhost '{vhost}'"))
    }

    /// The queue with this name, if the client may do `A` with its topic. The permission comes first, so a
    /// refusal does not show whether the queue exists.
    pub async fn queue<A: Action>(self, name: &str) -> Result<Rc<Queue>, Refusal> {
        let full = self.full(name)?;
        if self.gateway.queue(&full) == Ok(None) {
            // Another node may just have declared the queue.
            catch_up(&self.gateway.shard).await;
        }
        let found = self.gateway.queue(&full);
        let Ok(Some(queue)) = found else {
            self.user.check::<A>(("", &topic_of(&full)))?;
            found?;
            return Err(Cause::NotFound.because(format!("no queue '{name}' in vhost '{}'", self.vhost)));
        };
        self.user.check_queue::<A>(&queue).and_then(|()| self.check_owner(&queue)).map(|()| queue)
    }

    /// Creates a queue, or checks that the existing one has the same arguments. Without a name, the broker
    /// chooses one. The leader knows the queue when this returns.
    pub async fn declare_queue(
        self,
        name: &str,
        options: Options,
        is_exclusive: bool,
    ) -> Result<(Rc<Queue>, Measure), Refusal> {
        for _ in 0..ATTEMPTS {
            let queue = self.find_or_create(name, options.clone(), is_exclusive).await?;
            let measured = self.gateway.measure(&queue, true).await;
            if measured.is_err() {
                catch_up(&self.gateway.shard).await;
            }
            match measured {
                // The queue was deleted meanwhile, for example by auto-delete. It is declared again, because
                // Celery's workers exit at such an error.
                Err(refusal) if refusal.cause == Cause::NotFound || !self.gateway.has_queue(&queue) => {}
                // The connection must get its exclusive queue to delete it later, also if the figures are not
                // known.
                Err(_) if is_exclusive => return Ok((queue, Measure::default())),
                measured => return Ok((queue, measured?)),
            }
        }
        Err(contended(name))
    }

    async fn find_or_create(
        self,
        name: &str,
        options: Options,
        is_exclusive: bool,
    ) -> Result<Rc<Queue>, Refusal> {
        let RoutingContext { gateway, user, vhost } = self;
        let full = self.full(&if name.is_empty() { names::random("amq.gen-") } else { name.to_owned() })?;
        let owner =
            is_exclusive.then(|| Owner { run: Run::own(&gateway.shard), connection: user.connection });
        let topic = topic_of(&full);
        let options = Options { durable: options.durable && !is_exclusive, ..options };
        let new = Queue {
            name: full,
            topic,
            vhost: vhost.clone(),
            owner,
            named_by_broker: name.is_empty(),
            options,
            ..Queue::default()
        };
        let until = now() + OLD_OWNER_AWAITED_FOR;
        let mut attempts = 0..ATTEMPTS;
        loop {
            if !name.is_empty() {
                catch_up(&gateway.shard).await;
            }
            // Checks the permission before it reports an unreadable entry, as for a readable queue.
            let found = gateway.queue(&new.name).or_else(|error| self.check_visible(&new).and(Err(error)))?;
            match found {
                Some(old) if old.owner.is_some_and(|owner| owner.run.has_ended(&gateway.shard)) => {
                    gateway.remove_queue(&old).await?
                }
                Some(old) if is_exclusive && self.check_owner(&old).is_err() && now() < until => {
                    sleep(OLD_OWNER_AWAITED_FOR / 20).await;
                    continue;
                }
                Some(old) => return self.check_same(&old, &new).map(|()| old),
                None if name.starts_with("amq.") => {
                    return Err(Cause::Denied
                        .because(format!("queue name '{name}' contains reserved prefix 'amq.*'")));
                }
                None => match Box::pin(self.create_queue(&new)).await {
                    // Another client has deleted the topic meanwhile.
                    Err(Refusal { cause: Cause::NotFound, .. }) => {}
                    created => created?,
                },
            }
            attempts.next().ok_or_else(|| contended(name))?;
        }
    }

    /// Checks that the client may learn that a queue exists.
    fn check_visible(self, queue: &Queue) -> Result<(), Refusal> {
        if self.user.may::<to::CreateTopic>(("", &queue.topic)) {
            return Ok(());
        }
        self.user.check_queue::<to::DescribeTopic>(queue)
    }

    fn check_same(self, old: &Queue, new: &Queue) -> Result<(), Refusal> {
        self.check_visible(old)?;
        if old.owner != new.owner {
            return Err(self.locked(old));
        }
        let what = format!("queue '{}'", old.local_name());
        check_equivalent(&what, self.vhost, [new.options.arguments(), old.options.arguments()])
    }

    /// Creates a queue, unless another client is faster.
    async fn create_queue(self, new: &Queue) -> Result<(), Refusal> {
        let RoutingContext { gateway, user, .. } = self;
        self.user.check_queue::<to::CreateTopic>(new)?;
        if let Some(exchange) = &new.options.dead_letter_exchange {
            self.user.check_reader(new)?;
            match (exchange.as_str(), &new.options.dead_letter_key) {
                ("", Some(queue)) => user.check::<to::Produce>(("", &topic_of(&self.full(queue)?)))?,
                _ => user.check::<to::Produce>((EXCHANGE_PREFIX, &self.full(exchange)?))?,
            }
        }
        user.take(Rate::Mutations, 0).await;
        let (key, earlier) = gateway.catalog().seen(format!("{QUEUE}{}", new.name));
        let topic_id = gateway.provide(new, || self.user.check_reader(new)).await?;
        let mut changes = match gateway.catalog().queue(&new.name)? {
            Some(old) if old.topic_id != topic_id => gateway
                .catalog()
                .removals(|binding| matches!(&binding.to, Destination::Queue(name) if *name == new.name)),
            Some(_) => return Ok(()),
            None => Vec::new(),
        };
        changes.push((key.clone(), Some(json(&Queue { topic_id, ..new.clone() }))));
        if gateway.replace(vec![(key, earlier)], changes).await? {
            user.has_changed("create", ("", &new.topic));
        }
        Ok(())
    }

    /// Deletes a queue, if `check` accepts its numbers of messages and consumers. Returns its number of
    /// messages.
    pub async fn delete_queue(
        self,
        queue: &Queue,
        check: impl FnOnce(Measure) -> Result<(), Refusal>,
    ) -> Result<u64, Refusal> {
        if named(&self.gateway.shard, &queue.topic)
            .is_some_and(|topic| !topic.config.contains_key(QUEUE_NAME))
        {
            self.user.check_queue::<to::DeleteGroup>(queue)?;
        }
        self.user.take(Rate::Mutations, 0).await;
        let measure = self.gateway.measure(queue, false).await?;
        check(measure)?;
        self.gateway.remove_queue(queue).await?;
        self.user.has_changed("delete", ("", &queue.topic));
        Ok(measure.waiting)
    }

    /// Removes the messages that no consumer has, and returns their number.
    pub async fn purge(self, name: &str) -> Result<u64, Refusal> {
        let queue = self.queue::<to::Consume>(name).await?;
        self.user.check_reader(&queue)?;
        let purged =
            declared::purge(&self.gateway.shard, self.gateway.as_node(&*queue.topic), queue.topic_id).await?;
        self.user.has_changed("purge", ("", &queue.topic));
        Ok(purged)
    }
}
