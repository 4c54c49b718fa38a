//! Queue: creates, changes, resets, describes and deletes the queues of a group.

use std::sync::Arc;

use ringlog_broker_base::cores::reply_later;
use ringlog_broker_base::metadata::group::QueueStart;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::queues::administration;
use ringlog_broker_engine::queues::error::QueueError;
use ringlog_broker_engine::queues::inspection::{self, Described};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{Position, QueueAction, QueuePartition, QueueReply, QueueRequest};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::mailbox;

use crate::request::{Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

pub fn handle(request: Request<'_>) -> Outcome {
    let QueueRequest { group, action } = request.message()?;
    match action {
        QueueAction::Create { topic, from } => {
            let (group, topic) = (request.require(group)?, request.require(topic)?);
            let from = match from {
                Position::Begin => QueueStart::Begin,
                Position::End => QueueStart::End,
                Position::Time(ms) => QueueStart::Time(ms),
                Position::Offset(_) => {
                    let message =
                        "a queue starts at the beginning, at the end or at a time, and not at an offset";
                    return Err(request.refuse_with(ErrorCode::InvalidConfig, message));
                }
            };
            change(&request, async move |shard, caller| {
                administration::create(shard, caller, group.by_name(), topic.by_name(), from).await
            })
        }
        QueueAction::Alter(changes) => {
            let group = request.require(group)?;
            change(&request, async move |shard, caller| {
                administration::alter(shard, caller, group.by_name(), changes).await
            })
        }
        QueueAction::Reset { topic, starts } => {
            let (group, topic) = (request.require(group)?, request.require(topic)?);
            change(&request, async move |shard, caller| {
                administration::reset(
                    shard,
                    caller,
                    group.by_name(),
                    topic.by_name(),
                    starts.into_iter().collect(),
                )
                .await
            })
        }
        QueueAction::Delete => {
            let group = request.require(group)?;
            change(&request, async move |shard, caller| {
                administration::delete(shard, caller, group.by_name()).await
            })
        }
        QueueAction::Settings => {
            let group = request.require(group)?;
            answer(&request, async move |shard, _| {
                let all = inspection::settings(shard, group.by_name()).into_iter();
                Ok(QueueReply::Settings(all.map(|one| (one.key.to_owned(), one.value)).collect()))
            })
        }
        QueueAction::Describe => {
            let group = request.require(group)?;
            answer(&request, async move |shard, caller| {
                let all = inspection::describe(shard, caller, group.by_name()).await?;
                Ok(QueueReply::Described(all.into_iter().map(on_wire).collect()))
            })
        }
        QueueAction::List => {
            answer(&request, async |shard, caller| Ok(QueueReply::Listed(inspection::list(shard, caller))))
        }
    }
}

/// Replies in the background.
fn answer(
    request: &Request<'_>,
    work: impl AsyncFnOnce(&Shard, &Arc<Caller>) -> Result<QueueReply, QueueError> + 'static,
) -> Outcome {
    request.park(async move |shard, session, number| {
        session.answer_long(Kind::QueueReply, number, work(&shard, session.caller()).await);
    })
}

/// As [`answer`]. The change goes on if the client disconnects, because all cores must learn of it.
fn change(
    request: &Request<'_>,
    work: impl AsyncFnOnce(&Shard, &Arc<Caller>) -> Result<(), QueueError> + 'static,
) -> Outcome {
    request.park(async move |shard, session, number| {
        let caller = Arc::clone(session.caller());
        let (done, result) = mailbox::channel(1);
        reply_later(done, async move { work(&shard, &caller).await });
        if let Some(result) = result.recv().await {
            session.answer_long(Kind::QueueReply, number, result.map(|()| QueueReply::Done));
        }
    })
}

fn on_wire(described: Described) -> QueuePartition {
    let Described { topic, partition, start, lag, counts, totals, workers, oldest_ms, trouble, .. } =
        described;
    let (out, delayed, dead, lost) = (counts.out as u64, counts.delayed as u64, totals.dead, totals.lost);
    QueuePartition { topic, partition, start, lag, out, delayed, dead, lost, workers, oldest_ms, trouble }
}
