//! CreateTopic, AlterTopic and DeleteTopic. They run on the controller's shard.

use std::rc::Rc;

use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic};
use ringlog_broker_engine::ops::access::check_create;
use ringlog_broker_engine::ops::topics;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::{AlterTopic, CreateTopic, CreateTopicReply, DeleteTopic};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_security::access::{Operation, Resource};

use crate::handlers::metadata::topic_metadata;
use crate::request::{Outcome, Request};
use crate::session::Session;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Creates a topic. The reply is sent when all partitions exist and the metadata files are durable.
pub fn handle_create(request: Request<'_>) -> Outcome {
    let CreateTopic { name, partitions, config } = request.message()?;
    check_create(request.shard, request.session.caller(), &name).map_err(|denied| request.refuse(denied))?;
    let new = NewTopic { name, partitions, config: config.into_iter().collect(), nodes: Vec::new() };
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
    if grows {
        request.require(Operation::Alter, Resource::topic(&name))?;
    }
    if configures {
        request.require(Operation::AlterConfigs, Resource::topic(&name))?;
    }
    spawn_change(&request, async move |shard, session, number| {
        let mut altered = Ok(());
        if grows {
            let growth = Growth { name: name.clone(), partitions, nodes: Vec::new() };
            altered = topics::grow_all(&shard, session.caller(), vec![growth]).await.remove(0);
        }
        if configures && altered.is_ok() {
            let alteration = Alteration { name, changes: config };
            altered = topics::alter_all(&shard, session.caller(), &[alteration]).await.remove(0);
        }
        session.answer(Kind::AlterTopicReply, number, altered);
    })
}

/// Deletes a topic. The reply is sent when all shards have removed its partitions.
pub fn handle_delete(request: Request<'_>) -> Outcome {
    let DeleteTopic { name } = request.message()?;
    request.require(Operation::Delete, Resource::topic(&name))?;
    spawn_change(&request, async move |shard, session, number| {
        let deleted = topics::delete_all(&shard, session.caller(), &[name]).await.remove(0);
        session.answer(Kind::DeleteTopicReply, number, deleted);
    })
}

/// Runs a change in a task of its own. It must run to its end even if the client disconnects; otherwise the
/// shards and the metadata files could disagree.
fn spawn_change<F: Future<Output = ()> + 'static>(
    request: &Request<'_>,
    change: impl FnOnce(Rc<Shard>, Rc<Session>, u32) -> F,
) -> Outcome {
    if request.shard.controller().is_overloaded() {
        let message = "too many topics are being changed; try again later";
        return Err(request.refuse_with(ErrorCode::Overloaded, message));
    }
    request.detach(change)
}
