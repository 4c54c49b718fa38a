//! Work, Want and Settle: a worker of a queue gets records, and reports their outcomes.

use std::rc::Rc;

use ringlog_broker_engine::ops::access::Allowed;
use ringlog_broker_engine::ops::error::ErrorKind;
use ringlog_broker_engine::ops::partitions::Reader;
use ringlog_broker_engine::ops::permissions::to;
use ringlog_broker_engine::queues::error::QueueError;
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::queues::worker::{Waits, Worker};
use ringlog_broker_engine::queues::{self, Piece, Refused, Role, SettleSink};
use ringlog_broker_engine::shard::acks::AckSink;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::handlers::subscribe::check_room;
use ringlog_broker_native_connection::request::{Handled, Outcome, Request};
use ringlog_broker_native_connection::session::{Flow, Session, Subscription};
use ringlog_broker_native_connection::working::Working;
use ringlog_protocol::frame::{GUEST, SOLE};
use ringlog_protocol::limits::MAX_JOBS;
use ringlog_protocol::messages::{self, JobOutcome, JobRange, Jobs, Settle, Settled, Want, Work};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::spawn;
use ringlog_security::access::Rate;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Begins a worker. It is a subscription, whose id is the request number.
pub fn handle(request: Request<'_>) -> Outcome {
    let Work { group, lock_ms } = request.message()?;
    let (reader, group) = (request.reader()?, request.require(group)?);
    let role = match request.header.flags {
        0 => Role::Consumer,
        SOLE => Role::Sole,
        GUEST => Role::Guest,
        flags => {
            return Err(request
                .refuse_with(ErrorCode::InvalidConfig, &format!("a worker cannot have the flags {flags}")));
        }
    };
    check_room(&request)?;
    let (shard, session, id) = (request.shard.clone(), request.session.clone(), request.number());
    let working = Rc::new(Working::default());
    let flow = Flow::Jobs(Rc::clone(&working));
    let task = spawn(async move {
        if let Err(error) = deliver(&shard, &session, (id, &working), (reader, group, lock_ms, role)).await {
            working.worker.get().inspect(|worker| worker.leave());
            session.refuse(id, &error);
        }
        session.subscription_ended(id);
    });
    request.session.subscribe(id, Subscription { flow, task });
    Ok(Handled::Done)
}

/// Pushes records until there is an error. When the client unsubscribes or disconnects, the task is dropped.
async fn deliver(
    shard: &Shard,
    session: &Session,
    (id, working): (u32, &Working),
    (reader, group, lock_ms, role): (Reader, Allowed<to::UseGroup, String>, u32, Role),
) -> Result<(), QueueError> {
    let queues = shard.service::<Queues>().ok_or(ErrorKind::ShuttingDown)?;
    let worker =
        Worker::join(&queues, reader, group, ((lock_ms > 0).then_some(lock_ms.into()), role)).await?;
    let worker = working.worker.get_or_init(|| worker);
    session.reply(Kind::Working, id, 0, &messages::Working { lock_ms: worker.lock_ms() as u32 });
    loop {
        let Want { records, waits } = working.wanted().await;
        // A pause after the records are locked would keep them from other workers.
        session.throttle.take(Rate::Consume, 0).await;
        session.outbox().wait_for_room().await;
        let waits_for = if waits { Waits::ForRecords } else { Waits::ForStore };
        let jobs = worker.next(records.clamp(1, MAX_JOBS) as usize, waits_for).await?;
        let range = |Piece { offsets, deliveries }| JobRange {
            first: offsets.start,
            count: (offsets.end - offsets.start) as u32,
            deliveries,
        };
        let body = Jobs { ranges: jobs.pieces.into_iter().map(range).collect(), has_more: jobs.has_more };
        working.answered();
        session.push_jobs(id, &body, jobs.batches);
    }
}

/// Asks for records. If the worker has just ended, this is ignored: the client did not know that yet.
pub fn handle_want(request: Request<'_>) -> Outcome {
    let want = request.message()?;
    request.session.working(request.number()).inspect(|working| working.want(want));
    Ok(Handled::Done)
}

/// Settles records. The reply comes when their outcomes are on stable storage.
pub fn handle_settle(request: Request<'_>) -> Outcome {
    let Settle { worker: id, ranges } = request.message()?;
    let working = request.session.working(id);
    let Some(worker) = working.as_ref().and_then(|working| working.worker.get()) else {
        let message = format!("there is no worker {id} on this connection, so its locks have ended");
        return Err(request.refuse_with(ErrorCode::LockLost, &message));
    };
    worker.check().map_err(|error| request.refuse(error))?;
    if request.header.flags & GUEST != 0 {
        worker.retire();
    }
    let (mut refused, mut waits) = (Vec::new(), false);
    for (index, (JobRange { first, count, deliveries }, outcome)) in (0..).zip(&ranges) {
        let (outcome, reason) = match outcome {
            JobOutcome::Acknowledge => (queues::Outcome::Acknowledge, ""),
            JobOutcome::Release => (queues::Outcome::Release, ""),
            JobOutcome::RetryAfter(ms) => (queues::Outcome::RetryAfter(*ms), ""),
            JobOutcome::Reject(reason) => (queues::Outcome::Reject, reason.as_str()),
            JobOutcome::Unread => (queues::Outcome::Unread, ""),
            JobOutcome::Extend => (queues::Outcome::Extend(worker.lock_ms()), ""),
        };
        match worker.settle(*first..first.saturating_add((*count).into()), *deliveries, outcome, reason) {
            Ok(is_stored) => waits |= is_stored,
            Err(Refused::TooManyDelayed(_)) => refused.push((index, ErrorCode::TooManyDelayed.number())),
            Err(Refused::NotHeld(_) | Refused::BadRanges) => {
                refused.push((index, ErrorCode::LockLost.number()))
            }
        }
    }
    request.session.ack_due();
    let reply = Box::new(Reply {
        session: request.session.clone(),
        number: request.number(),
        body: Settled { refused },
    });
    if waits {
        worker.when_stored(reply)
    } else {
        reply.stored(Ok(()))
    }
    Ok(Handled::Done)
}

/// The reply to a `Settle`.
struct Reply {
    session: Rc<Session>,
    number: u32,
    body: Settled,
}

impl SettleSink for Reply {
    fn stored(self: Box<Self>, result: Result<(), &QueueError>) {
        let Reply { session, number, body } = *self;
        session.one_acked();
        session.answer_long(Kind::Settled, number, result.map(|()| body).map_err(QueueError::clone));
    }
}
