//! Fetch: reads batches once. The reply can wait until there are enough bytes.

use std::time::Duration;

use ringlog_broker_engine::ops::fetch::{Fetch, Fetched, fetch, try_fetch};
use ringlog_protocol::{Kind, messages};

use crate::request::{Handled, Outcome, Request};
use crate::session::Session;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Replies at once if the batches are in memory. Otherwise the request waits in the background.
pub fn handle(request: Request<'_>) -> Outcome {
    let asked: messages::Fetch = request.message()?;
    let partition = request.partition()?;
    let wait = if request.shard.is_stopping() { 0 } else { asked.max_wait_ms };
    let wait = Duration::from_millis(wait.into());
    let args = Fetch::new(asked.offset, asked.min_bytes, asked.max_bytes, wait);
    if let Some(fetched) = try_fetch(request.shard, &partition, &args) {
        reply(request.session, request.number(), fetched);
        return Ok(Handled::Done);
    }
    let reader = request.reader()?;
    request.park(async move |shard, session, number| {
        match fetch(&shard, &reader, &args, session.outbox()).await {
            Ok(fetched) => reply(&session, number, fetched),
            Err(error) => session.refuse(number, &error),
        }
    })
}

fn reply(session: &Session, request: u32, fetched: Fetched) {
    let Fetched { start_offset, high_watermark, .. } = fetched;
    let body = messages::Fetched { start_offset, high_watermark };
    session.reply_with_batches(Kind::Fetched, request, &body, fetched.batches);
}
