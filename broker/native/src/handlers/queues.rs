//! Queue: creates, changes, resets, describes and deletes the queues of a group, decides about their dead
//! records, and lets a topic take scheduled ones.

use std::sync::Arc;

use ringlog_broker_base::cores::reply_later;
use ringlog_broker_base::metadata::group::QueueStart;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_engine::ops::entries::catch_up;
use ringlog_broker_engine::queues::administration;
use ringlog_broker_engine::queues::error::QueueError;
use ringlog_broker_engine::queues::inspection::{self, Described};
use ringlog_broker_engine::queues::revival::{self, Fate};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::messages::{Position, QueueAction, QueuePartition, QueueReply, QueueRequest};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::oneshot;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

pub fn handle(request: Request<'_>) -> Outcome {
    let QueueRequest { group, action } = request.message()?;
    match action {
        QueueAction::Create { topic, from } => create(&request, (group, topic), from),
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
                    starts.into_iter().collect_cold(),
                )
                .await
            })
        }
        QueueAction::Redrive { topic, records } => decide(&request, (group, topic), records, Fate::Redrive),
        QueueAction::Discard { topic, records } => decide(&request, (group, topic), records, Fate::Discard),
        QueueAction::Schedule { topic } => {
            let topic = request.require(topic)?;
            change(&request, async move |shard, _| administration::add_schedule(shard, topic.by_name()).await)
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
                catch_up(shard).await;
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
        QueueAction::List => answer(&request, async |shard, caller| {
            catch_up(shard).await;
            Ok(QueueReply::Listed(inspection::list(shard, caller)))
        }),
    }
}

fn create(request: &Request<'_>, (group, topic): (String, String), from: Position) -> Outcome {
    let (group, topic) = (request.require(group)?, request.require(topic)?);
    let from = match from {
        Position::Begin => QueueStart::Begin,
        Position::End => QueueStart::End,
        Position::Time(ms) => QueueStart::Time(ms),
        Position::Offset(_) => {
            let message = "a queue starts at the beginning, at the end or at a time, and not at an offset";
            return Err(request.refuse_with(ErrorCode::InvalidConfig, message));
        }
    };
    change(request, async move |shard, caller| {
        administration::create(shard, caller, group.by_name(), topic.by_name(), from).await
    })
}

fn decide(
    request: &Request<'_>,
    (group, topic): (String, String),
    records: Vec<(u32, i64)>,
    fate: Fate,
) -> Outcome {
    let (group, topic) = (request.require(group)?, request.require(topic)?);
    answer(request, async move |shard, caller| {
        revival::decide(shard, caller, (group.by_name(), topic.by_name()), records, fate)
            .await
            .map(QueueReply::LeftOut)
    })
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

/// As [`answer`]. The change continues if the client disconnects, because all cores must learn of it.
fn change(
    request: &Request<'_>,
    work: impl AsyncFnOnce(&Shard, &Arc<Caller>) -> Result<(), QueueError> + 'static,
) -> Outcome {
    request.park(async move |shard, session, number| {
        let caller = Arc::clone(session.caller());
        let (done, result) = oneshot::channel();
        reply_later(done, async move { work(&shard, &caller).await });
        if let Some(result) = result.await {
            session.answer_long(Kind::QueueReply, number, result.map(|()| QueueReply::Done));
        }
    })
}

fn on_wire(described: Described) -> QueuePartition {
    let Described {
        topic, partition, start, lag, out, delayed, dead, lost, workers, oldest_ms, trouble, ..
    } = described;

    QueuePartition { topic, partition, start, lag, out, delayed, dead, lost, workers, oldest_ms, trouble }
}
