//! Resume: a named producer continues after a crash.

use ringlog_broker_engine::ops::producers::begin_epoch;
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::Resume;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Begins a new epoch of the producer in a partition of this shard.
pub fn handle(request: Request<'_>) -> Outcome {
    let Resume { name } = request.message()?;
    let partition = request.partition()?;
    let name = request.require(name)?;
    request.park(async move |shard, session, number| {
        session.answer(Kind::Resumed, number, begin_epoch(&shard, &partition, name.by_name()).await);
    })
}
