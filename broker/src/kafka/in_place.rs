//! Appends the batches of a produce directly from the receive buffer, if this core leads their partitions.
//! That needs no allocation, no task and no mailbox.
//!
//! Invariant: this refuses nothing and waits for nothing. At the first batch that needs more, it stops, and
//! `handlers/produce.rs` goes on from there. So both ways give the same answers.

use std::rc::Rc;
use std::sync::Arc;

use ringlog_kafka::messages::ApiKey;
use ringlog_kafka::produce::{self, Produce};
use ringlog_protocol::Ack;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_security::access::{Operation, Rate, Resource};

use super::client::Client;
use super::handlers::produce::{ack_for, ack_of, needs_id};
use super::reply_queue::{InPlace, Slot};
use crate::ops;
use crate::ops::access::allows;
use crate::ops::append::Stored;
use crate::ops::owners::{led, place};
use crate::ops::produce::{Batch, Produced, Writer};
use crate::security::caller::Caller;

/// What has come of a request.
pub enum Taken {
    /// All its batches are in the log, and its reply has its place in the queue.
    Whole,
    /// So many of its batches are in the log. They have the last slots of the queue.
    First(usize),
}

/// Takes a request without its length, from a client that is logged in if it must be.
pub fn take(client: &Client, request: &[u8]) -> Taken {
    let Some((asked, ack)) = Produce::read(request).and_then(|asked| Some((asked, ack_of(asked.acks).ok()?)))
    else {
        return Taken::First(0);
    };
    let (shard, throttle) = (&client.core.shard, client.throttle());
    let caller = &*throttle.caller;
    let is_usual = caller.client == asked.client
        && client.replies.has_room()
        && throttle.is_unlimited([Rate::Produce, Rate::Requests])
        && match asked.transaction.filter(|id| !id.is_empty()) {
            Some(id) => allows(shard, caller, Operation::Write, Resource::transaction(id)),
            None => !needs_id(shard, asked.batches().map(|batch| batch.records)),
        };
    if !is_usual {
        return Taken::First(0);
    }
    let mut appended = 0;
    for batch in asked.batches() {
        if append(client, caller, batch, ack).is_none() {
            if appended > 0 {
                reached("produce begun in place");
            }
            return Taken::First(if mutant("in-place-batches-repeated") { 0 } else { appended });
        }
        appended += 1;
    }
    shard.meters().requested(ApiKey::Produce);
    let Produce { version, correlation, .. } = asked;
    client.replies.add_in_place(InPlace {
        version,
        correlation,
        batches: appended,
        wants_reply: ack != Ack::None,
        rest: None,
    });
    Taken::Whole
}

/// Gives the batch the next slot of the queue. `None`: nothing was done.
fn append(client: &Client, caller: &Caller, batch: produce::Batch<'_>, ack: Ack) -> Option<()> {
    let (shard, replies) = (&client.core.shard, &client.replies);
    let topic = Arc::clone(shard.topics().borrow().get(batch.topic)?);
    let (owner, id) = place(shard, &topic, batch.partition).ok()?;
    let is_allowed = || allows(shard, caller, Operation::Write, Resource::topic(batch.topic));
    if owner != shard.index() || !(is_allowed() || mutant("in-place-unchecked")) {
        return None;
    }
    let partition: Rc<_> = led(shard, id).ok()?;
    let args = ops::produce::Produce {
        partition: &partition,
        ack: ack_for(&partition, ack),
        batch: Batch::Received(batch.records),
        verdict: None,
        may_begin: false,
        is_conditional: false,
        writer: Writer::ClientOfKafka,
    };
    // The slot is there first, because a batch that was sent again can be acknowledged at once.
    let ticket = replies.add_slot(Slot { topic, partition: batch.partition, outcome: None });
    let stored = match ops::produce::produce(shard, args, replies, ticket) {
        Ok(Produced::WhenCommitted) => return Some(()),
        Ok(Produced::Acked { base_offset, start_offset }) => Stored { base_offset, start_offset },
        Ok(Produced::Unasked) => Stored { base_offset: -1, start_offset: -1 },
        Ok(Produced::NoRoom(_) | Produced::Unchecked { .. }) | Err(_) => {
            replies.remove_last_slot();
            return None;
        }
    };
    replies.fill(ticket, Ok(stored));
    Some(())
}
