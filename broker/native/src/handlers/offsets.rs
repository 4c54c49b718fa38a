//! ListOffsets: the current offset of a position, such as a time or an end of the log.

use ringlog_broker_engine::ops::offsets::{Resolved, resolve};
use ringlog_broker_native_connection::request::{Outcome, Request};
use ringlog_protocol::Kind;
use ringlog_protocol::messages::{ListOffsets, ListOffsetsReply, Position};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// The value on the wire if no timestamp is known.
const NO_TIMESTAMP: i64 = -1;

/// Runs in the background, because the search for a time may read from the disk.
pub fn handle(request: Request<'_>) -> Outcome {
    let ListOffsets { at } = request.message()?;
    let partition = request.partition()?;
    request.park(async move |shard, session, number| match resolve(&shard, &partition, at).await {
        Ok(Resolved { offset, timestamp, start_offset, high_watermark }) => {
            let end = partition.records_end().await;
            session.told_end(partition.id(), end, high_watermark);
            let is_end = !matches!(at, Position::Offset(_)) && offset == high_watermark;
            let (offset, high_watermark) = (if is_end { end } else { offset }, end);
            let timestamp = timestamp.unwrap_or(NO_TIMESTAMP);
            let body = ListOffsetsReply { offset, timestamp, start_offset, high_watermark };
            session.reply(Kind::ListOffsetsReply, number, 0, &body);
        }
        Err(error) => session.refuse(number, &error),
    })
}
