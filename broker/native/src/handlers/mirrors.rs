//! Mirror: copies of the topics of another cluster. This handler runs on the controller's shard.

use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_broker_offsite::mirrors::administration::{change, describe};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{MirrorAction, MirrorReply, MirrorRequest};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies with the mirrors. The reply to a change has an empty list.
pub fn handle(request: Request<'_>) -> Outcome {
    let MirrorRequest { name, action } = request.message()?;
    if action == MirrorAction::Describe {
        let allowed = request.require(())?;
        return request.park(async move |shard, session, number| {
            let mirrors = describe(&shard, session.caller(), allowed, &name).await;
            session.answer_long(Kind::MirrorReply, number, mirrors.map(|mirrors| MirrorReply { mirrors }));
        });
    }
    let allowed = request.require(())?;
    request.detach(async move |shard, session, number| {
        let changed = change(&shard, session.caller(), allowed, &name, action).await;
        session.answer_long(Kind::MirrorReply, number, changed.map(|()| MirrorReply::default()));
    })
}
