//! Serves the frequent requests directly from the receive buffer, if this core has their partitions or their
//! group. That needs no allocation, no task and no mailbox. Batches for other cores go into `parcels.rs`.
//!
//! Invariant: this refuses nothing and waits for nothing. A request that needs more takes the general path,
//! through `dispatch.rs`; a produce does so from the first batch that needs more. So both paths give the same
//! answers. A fetch is an exception: both paths use its handler, which may refuse its session or wait.
//! Tested by `both_ways_give_the_same_answers`, `one_core_and_several_give_the_same_answers_to_fetches` and
//! `heartbeats_in_place_keep_members_of_both_protocols_in_their_groups`.

use std::rc::Rc;
use std::time::Duration;

use ringlog_broker_base::limits::PASSED_BATCH_BYTES;
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::groups::member::CommitAs;
use ringlog_broker_engine::coordinators::offsets::new_offset;

use ringlog_broker_engine::ops::access::{Allowed, allows};

use ringlog_broker_engine::ops::partitions::{led, locate};
use ringlog_broker_engine::ops::permissions::{Action, to};

use ringlog_kafka::Header;
use ringlog_kafka::fetch::Fetch;
use ringlog_kafka::heartbeat::Heartbeat;
use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::offset_commit::OffsetCommit;
use ringlog_kafka::produce::{self, Produce};
use ringlog_protocol::Ack;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::marks::reached;
use ringlog_reactor::turn_began;
use ringlog_security::access::Rate;

use super::appending::{AtOnce, append_at_once};
use super::client::Client;
use super::handlers::fetch;
use super::handlers::produce::{ack_of, is_too_new, needs_id};
use super::reply_queue::{InPlace, Waiting};

/// The result of serving a request in place.
pub enum Taken {
    /// The request has its reply, or a place in the reply queue.
    Whole,
    /// The request needs the general handler. This many of its batches have the last slots of the queue.
    First(usize),
}

/// Takes a request without its length, from a client that is authenticated, if that is required.
pub fn take(client: &Rc<Client>, request: &[u8]) -> Taken {
    if let Some(asked) = Produce::read(request) {
        return take_produce(client, &asked);
    }
    let taken = Fetch::read(request)
        .map(|asked| take_fetch(client, &asked))
        .or_else(|| Heartbeat::read(request).map(|asked| take_heartbeat(client, &asked)))
        .or_else(|| OffsetCommit::read(request).map(|asked| take_commit(client, &asked, request)));
    taken.flatten().map_or(Taken::First(0), |()| Taken::Whole)
}

/// Whether a request may be served in place: the client's name is unchanged, there is room for a reply, and
/// the client has no quota for requests or for this rate.
fn is_usual(client: &Client, name: &str, rate: Rate) -> bool {
    client.caller.borrow().client == name
        && client.replies.has_room()
        && client.throttle().is_unlimited([rate, Rate::Requests])
}

fn allowed<'a, A: Action>(client: &Client, name: &'a str) -> Option<Allowed<A, &'a str>> {
    allows(&client.core.shard, &client.caller.borrow(), name)
}

fn take_fetch(client: &Rc<Client>, asked: &Fetch<'_>) -> Option<()> {
    (is_usual(client, asked.client, Rate::Consume) && client.replies.is_idle()).then(|| {
        client.core.shard.meters().requested(ApiKey::Fetch);
        fetch::take(client, asked);
    })
}

/// The coordinator of a group, if it is ready on this core.
fn coordinator_of(client: &Client, name: &str, group: &str) -> Option<Rc<GroupCoordinator>> {
    client.core.groups.ready(group).filter(|_| is_usual(client, name, Rate::Requests))
}

fn take_heartbeat(client: &Client, asked: &Heartbeat<'_>) -> Option<()> {
    let &Heartbeat { group, member, instance, generation, .. } = asked;
    let coordinator = coordinator_of(client, asked.client, group).filter(|_| client.replies.is_idle())?;
    let group = allowed(client, group)?;
    let (kind, next) = if asked.is_classic {
        coordinator.classic_heartbeat(group, (member, instance, generation)).ok()?;
        (ApiKey::Heartbeat, Duration::ZERO)
    } else {
        let next =
            coordinator.heartbeat_in_place(group, (member, instance, generation), &client.caller.borrow());
        (ApiKey::ConsumerGroupHeartbeat, next?)
    };
    reached("heartbeat answered in place");
    client.outbox.push_small(|to| asked.put_reply(to, next.as_millis() as i32));
    client.core.shard.meters().requested(kind);
    client.core.shard.meters().replied(kind, turn_began().elapsed());
    Some(())
}

fn take_commit(client: &Client, asked: &OffsetCommit<'_>, request: &[u8]) -> Option<()> {
    let (shard, &OffsetCommit { group, member, instance, generation, .. }) = (&client.core.shard, asked);
    let (coordinator, ticket) = (coordinator_of(client, asked.client, group)?, client.replies.next_commit()?);
    let offsets = asked.offsets.map(|one| {
        let place = (allowed(client, one.topic)?, one.partition);
        new_offset(shard, place, (one.offset, one.leader_epoch), one.metadata).ok()
    });
    let member = CommitAs { member, instance, generation };
    coordinator.commit_in_place(
        allowed(client, group)?,
        member,
        offsets,
        (Rc::clone(&client.replies) as _, ticket),
    )?;
    shard.meters().requested(ApiKey::OffsetCommit);
    // Keep a copy of the request, because the reply repeats its partitions.
    let mut memory = client.core.commits.borrow_mut();
    memory.extend_from_slice(request);
    client.replies.add_in_place(Waiting::Commit { request: memory.split().freeze(), ticket, outcome: None });
    Some(())
}

fn take_produce(client: &Client, asked: &Produce<'_>) -> Taken {
    let shard = &client.core.shard;
    let may_write = || match asked.transaction.filter(|id| !id.is_empty()) {
        Some(id) => allowed::<to::UseTransaction>(client, id).is_some(),
        None => !needs_id(shard, asked.batches().map(|batch| batch.records)),
    };
    let Some(ack) =
        ack_of(asked.acks).ok().filter(|_| is_usual(client, asked.client, Rate::Produce) && may_write())
    else {
        return Taken::First(0);
    };
    let mut batches = 0;
    for batch in asked.batches() {
        if append(client, asked, batch, ack).is_none() {
            if batches > 0 {
                reached("produce begun in place");
            }
            return Taken::First(batches);
        }
        batches += 1;
    }
    shard.meters().requested(ApiKey::Produce);
    let header = Header { version: asked.version, correlation: asked.correlation };
    let produce = InPlace { header, batches, wants_reply: ack != Ack::None, rest: None };
    client.replies.add_in_place(Waiting::InPlace(produce));
    Taken::Whole
}

/// Gives the batch the next slot of the queue. `None`: nothing was done.
fn append(client: &Client, asked: &Produce<'_>, batch: produce::Batch<'_>, ack: Ack) -> Option<()> {
    let (shard, replies, records) = (&client.core.shard, &client.replies, batch.records);
    let (owner, id) = locate(shard, allowed(client, batch.topic)?, batch.partition).ok()?;
    if is_too_new(asked.version, records) {
        return None;
    }
    if owner != shard.index() {
        // Only the general path adds a partition to a transaction, and refuses these batches.
        let is_plain = asked.transaction.is_none() && !is_internal(batch.topic);
        if !is_plain || !(1..=PASSED_BATCH_BYTES).contains(&records.len()) {
            return None;
        }
        let ticket = replies.add_passed(batch.topic, batch.partition, (owner, records.len()))?;
        client.core.parcels.pass((client.id.number, replies, ticket), (owner, id), (records, ack));
        return Some(());
    }
    let partition = led(shard, id).ok()?;
    // The slot is added first, because a batch that was sent again can be acknowledged at once.
    let ticket = replies.add_slot(partition.topic_name(), batch.partition);
    match append_at_once(shard, &partition, (records, ack), replies, ticket) {
        Some(AtOnce::Stored(stored)) => replies.fill(ticket, Ok(stored)),
        Some(AtOnce::WhenCommitted) => {}
        None => {
            replies.remove_last_slot();
            return None;
        }
    }
    Some(())
}
