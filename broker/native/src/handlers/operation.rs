//! Operate: the settings of the cluster, its racks and its moves. This handler runs on the controller's
//! shard.

use ringlog_broker_engine::ops::operation::{cancel_moves, change_settings, describe, plan_balance, replace};
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{Operate, OperateReply};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the state of the cluster. The reply to a change has an empty state.
pub fn handle(request: Request<'_>) -> Outcome {
    let done = |()| OperateReply::default();
    match request.message()? {
        Operate::Describe => {
            let allowed = request.require(())?;
            request.detach(async move |shard, session, number| {
                session.answer_long(
                    Kind::OperateReply,
                    number,
                    describe(&shard, session.caller(), allowed).await,
                );
            })
        }
        Operate::Set(changes) => {
            let allowed = request.require(())?;
            request.detach(async move |shard, session, number| {
                let changed = change_settings(&shard, session.caller(), allowed, changes).await;
                session.answer_long(Kind::OperateReply, number, changed.map(done));
            })
        }
        Operate::PlanBalance => {
            let allowed = request.require(())?;
            request.detach(async move |shard, session, number| {
                session.answer_long(
                    Kind::OperateReply,
                    number,
                    plan_balance(&shard, session.caller(), allowed).await,
                );
            })
        }
        Operate::Replace { node, by } => {
            let allowed = request.require(())?;
            request.detach(async move |shard, session, number| {
                let begun = replace(&shard, session.caller(), allowed, (node, by)).await;
                session.answer_long(Kind::OperateReply, number, begun.map(done));
            })
        }
        Operate::CancelMoves => {
            let allowed = request.require(())?;
            request.detach(async move |shard, session, number| {
                let cancelled = cancel_moves(&shard, session.caller(), allowed).await;
                session.answer_long(Kind::OperateReply, number, cancelled.map(done));
            })
        }
    }
}
