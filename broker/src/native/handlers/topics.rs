//! CreateTopic, AlterTopic and DeleteTopic. They run on the controller's shard.

use std::rc::Rc;

use ringlog_protocol::messages::{AlterTopic, CreateTopic, CreateTopicReply, DeleteTopic};
use ringlog_protocol::{ErrorCode, Kind};
use ringlog_reactor::spawn;
use ringlog_security::access::{Operation, Resource};

use crate::metadata::topic::NewTopic;
use crate::native::handlers::metadata::topic_metadata;
use crate::native::request::{Handled, Request};
use crate::native::session::Session;
use crate::ops::access::check_create;
use crate::ops::topics;
use crate::shard::state::Shard;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Creates a topic. The reply is sent when all partitions exist and the metadata files are durable.
pub fn handle_create(request: Request<'_>) -> Handled {
    let Some(create) = request.message::<CreateTopic>() else { return Handled::Done };
    let CreateTopic { name, partitions, config } = create;
    if !request.passes(check_create(request.shard, request.session.caller(), &name)) {
        return Handled::Done;
    }
    let new = NewTopic { name, partitions, config: config.into_iter().collect(), nodes: Vec::new() };
    let number = request.number();
    spawn_change(&request, async move |shard, session| {
        match topics::create(&shard, session.caller(), new).await {
            Ok(topic) => {
                let reply = CreateTopicReply { topic: topic_metadata(&shard, &topic) };
                session.reply_long(Kind::CreateTopicReply, number, &reply);
            }
            Err(error) => session.refuse(number, &error),
        }
    });
    Handled::Done
}

/// Changes a topic. The reply is sent when the change is durable, and all partitions use it.
pub fn handle_alter(request: Request<'_>) -> Handled {
    let Some(AlterTopic { partitions, name, config }) = request.message::<AlterTopic>() else {
        return Handled::Done;
    };
    let (grows, configures) = (partitions > 0, partitions == 0 || !config.is_empty());
    let may = |operation| request.may(operation, Resource::topic(&name));
    if grows && !may(Operation::Alter) || configures && !may(Operation::AlterConfigs) {
        return Handled::Done;
    }
    let number = request.number();
    spawn_change(&request, async move |shard, session| {
        let grown = match partitions {
            0 => Ok(()),
            _ => topics::grow(&shard, session.caller(), &name, partitions).await,
        };
        let altered = match grown {
            Ok(()) if configures => topics::alter(&shard, session.caller(), &name, &config).await,
            grown => grown,
        };
        match altered {
            Ok(()) => session.reply(Kind::AlterTopicReply, number, 0, &()),
            Err(error) => session.refuse(number, &error),
        }
    });
    Handled::Done
}

/// Deletes a topic. The reply is sent when all shards have removed its partitions.
pub fn handle_delete(request: Request<'_>) -> Handled {
    let Some(DeleteTopic { name }) = request.message::<DeleteTopic>() else { return Handled::Done };
    if !request.may(Operation::Delete, Resource::topic(&name)) {
        return Handled::Done;
    }
    let number = request.number();
    spawn_change(&request, async move |shard, session| {
        match topics::delete(&shard, session.caller(), &name).await {
            Ok(()) => session.reply(Kind::DeleteTopicReply, number, 0, &()),
            Err(error) => session.refuse(number, &error),
        }
    });
    Handled::Done
}

/// Runs a change in a task of its own. It must run to its end even if the client disconnects; otherwise the
/// shards and the metadata files could disagree.
fn spawn_change(request: &Request<'_>, change: impl AsyncFnOnce(Rc<Shard>, Rc<Session>) + 'static) {
    if request.shard.controller().is_overloaded() {
        let message = "too many topics are being changed; try again later";
        return request.session.reply_error(request.number(), ErrorCode::Overloaded, message);
    }
    let (shard, session) = (request.shard.clone(), request.session.clone());
    spawn(async move { change(shard, session).await }).detach();
}
