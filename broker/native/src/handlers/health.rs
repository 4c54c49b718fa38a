//! DescribeHealth: the health of the nodes. This handler runs on the controller's shard.

use ringlog_broker_engine::ops::health;
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the health of the nodes, as this node knows it.
pub fn handle(request: Request<'_>) -> Outcome {
    let allowed = request.require(())?;
    request.detach(async move |shard, session, number| {
        let reply = health::describe(&shard, session.caller(), allowed).await;
        session.reply_long(Kind::DescribeHealthReply, number, &reply);
    })
}
