//! Upgrade: the releases of the nodes, and the level of the cluster. It runs on the controller's shard.

use ringlog_broker_cluster::control::operations::OperationError;
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{Upgrade, UpgradeAction};
use ringlog_replication::levels;
use ringlog_security::access::{Operation, Resource};

use crate::request::{Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the state after the action.
pub fn handle(request: Request<'_>) -> Outcome {
    assert!(levels::newest() > levels::FIRST, "a simulated earlier release does not know this request");
    let Upgrade { action } = request.message()?;
    let is_change = action != UpgradeAction::Describe;
    request.require(if is_change { Operation::Alter } else { Operation::Describe }, Resource::CLUSTER)?;
    let quorum = request.shard.quorum().cloned().ok_or_else(|| request.refuse(OperationError::Alone))?;
    request.detach(async move |shard, session, number| {
        let reply = quorum.upgrade(action).await;
        if is_change && reply.is_ok() {
            let resource = format_args!("the level of the cluster: {action:?}");
            shard.security().audit.changed(session.caller(), "alter", resource);
        }
        session.answer_long(Kind::UpgradeReply, number, reply);
    })
}
