//! CreateTopic, AlterTopic, DeleteTopic, and their validations. The handlers run on the controller's shard.

use std::rc::Rc;

use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic};
use ringlog_broker_engine::ops::topics;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Handled, Outcome, Request};
use ringlog_broker_native_connection::session::Session;
use ringlog_protocol::messages::{
    AlterTopic, CreateTopic, CreateTopicReply, DeleteTopic, TopicMetadata, Validated,
};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::cold::ColdCollect;

use crate::handlers::metadata::topic_metadata;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Creates a topic. The reply is sent when all partitions exist and the metadata files are durable.
pub fn handle_create(request: Request<'_>) -> Outcome {
    let CreateTopic { name, partitions, config } = request.message()?;

    let new = request.require(NewTopic {
        name,
        partitions,
        config: config.into_iter().collect_cold(),
        nodes: Vec::new(),
    })?;
    if request.header.is_validation() {
        return request.park(async move |shard, session, number| {
            let reply = topics::validate_new(&shard, vec![new]).await.remove(0).map(|topic| {
                let config = topic.config.clone().into_iter().collect();
                let name = topic.name.clone();
                CreateTopicReply {
                    topic: TopicMetadata { name, id: topic.id, partitions: Vec::new(), config },
                }
            });
            session.answer_long(Kind::CreateTopicReply, number, reply);
        });
    }
    spawn_change(&request, async move |shard, session, number| {
        let created = topics::create_all(&shard, session.caller(), vec![new]).await.remove(0);
        let reply = created.map(|topic| CreateTopicReply { topic: topic_metadata(&shard, &topic) });
        session.answer_long(Kind::CreateTopicReply, number, reply);
    })
}

/// Changes a topic. The reply is sent when the change is durable, and all partitions use it.
pub fn handle_alter(request: Request<'_>) -> Outcome {
    let AlterTopic { partitions, name, config } = request.message()?;
    let (grows, configures) = (partitions > 0, partitions == 0 || !config.is_empty());
    let growth = grows
        .then(|| request.require(Growth { name: name.clone(), partitions, nodes: Vec::new() }))
        .transpose()?;
    let alteration = configures.then(|| request.require(Alteration { name, changes: config })).transpose()?;
    if request.header.is_validation() {
        return request.park(async move |shard, session, number| {
            let grown = growth.map_or(Ok(()), |growth| topics::validate_growth(&shard, &growth));
            let warnings = match (grown, alteration) {
                (Ok(()), Some(alteration)) => topics::validate_alteration(&shard, &alteration).await,
                (grown, _) => grown.map(|()| Vec::new()),
            };
            session.answer_long(
                Kind::AlterTopicReply,
                number,
                warnings.map(|warnings| Validated { warnings }),
            );
        });
    }
    spawn_change(&request, async move |shard, session, number| {
        let mut altered = Ok(());
        // Partitions cannot be removed again if a setting is refused.
        if let Some(alteration) = alteration.as_ref().filter(|_| grows) {
            altered = topics::validate_alteration(&shard, alteration).await.map(drop);
        }
        if let Some(growth) = growth.filter(|_| altered.is_ok()) {
            altered = topics::grow_all(&shard, session.caller(), vec![growth]).await.remove(0);
        }
        if let Some(alteration) = alteration.filter(|_| altered.is_ok()) {
            altered = topics::alter_all(&shard, session.caller(), vec![alteration]).await.remove(0);
        }
        session.answer(Kind::AlterTopicReply, number, altered);
    })
}

/// Deletes a topic. The reply is sent when all shards have removed its partitions.
pub fn handle_delete(request: Request<'_>) -> Outcome {
    let DeleteTopic { name } = request.message()?;
    let name = request.require(name)?;
    if request.header.is_validation() {
        let validated = topics::validate_deletion(request.shard, &name);
        request.session.answer(Kind::DeleteTopicReply, request.number(), validated);
        return Ok(Handled::Done);
    }
    spawn_change(&request, async move |shard, session, number| {
        let deleted = topics::delete_all(&shard, session.caller(), vec![name]).await.remove(0);
        session.answer(Kind::DeleteTopicReply, number, deleted);
    })
}

/// Runs a change in a task of its own. It must run to its end even if the client disconnects; otherwise the
/// shards and the metadata files could disagree.
fn spawn_change<F: Future<Output = ()> + 'static>(
    request: &Request<'_>,
    change: impl FnOnce(Rc<Shard>, Rc<Session>, u32) -> F,
) -> Outcome {
    if topics::is_overloaded(request.shard) {
        let message = "too many topics are being changed; try again later";
        return Err(request.refuse_with(ErrorCode::Overloaded, message));
    }
    request.detach(change)
}
