//! Remote: the object store, its restore points, and restores. This handler runs on the controller's shard.

use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_broker_offsite::remote::administration::change;
use ringlog_broker_offsite::remote::status::describe;
use ringlog_protocol::Kind;
use ringlog_protocol::messages::RemoteRequest;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the fields that the request names.
pub fn handle(request: Request<'_>) -> Outcome {
    let asked: RemoteRequest = request.message()?;
    if asked == RemoteRequest::Describe {
        let allowed = request.require(())?;
        return request.park(async move |shard, session, number| {
            let reply = describe(&shard, session.caller(), allowed).await;
            session.answer_long(Kind::RemoteReply, number, reply);
        });
    }
    let allowed = request.require(())?;
    request.detach(async move |shard, session, number| {
        session.answer_long(
            Kind::RemoteReply,
            number,
            change(&shard, session.caller(), allowed, asked).await,
        );
    })
}
