//! Upgrade: the releases of the nodes, and the feature level. This handler runs on the controller's
//! shard.

use ringlog_broker_engine::ops::cluster::{change_level, releases};
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{Upgrade, UpgradeAction};
use ringlog_replication::levels;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the state after the action.
pub fn handle(request: Request<'_>) -> Outcome {
    assert!(levels::newest() > levels::FIRST, "a simulated earlier release does not know this request");
    let Upgrade { action } = request.message()?;
    if action == UpgradeAction::Describe {
        let allowed = request.require(())?;
        return request.detach(async move |shard, session, number| {
            session.answer_long(Kind::UpgradeReply, number, releases(&shard, allowed).await);
        });
    }
    let allowed = request.require(())?;
    request.detach(async move |shard, session, number| {
        let reply = change_level(&shard, session.caller(), allowed, action).await;
        session.answer_long(Kind::UpgradeReply, number, reply);
    })
}
