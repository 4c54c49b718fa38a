//! ListOffsets: the offset that a position means now.

use ringlog_protocol::Kind;
use ringlog_protocol::messages::{ListOffsets, ListOffsetsReply, Position};
use ringlog_security::access::Operation;

use crate::native::request::{Handled, Request};
use crate::ops::offsets::{Resolved, resolve};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// The value on the wire if no timestamp is known.
const NO_TIMESTAMP: i64 = -1;

/// Runs in the background, because the search for a time may read from the disk.
pub fn handle(request: Request<'_>) -> Handled {
    let Some(ListOffsets { at }) = request.message::<ListOffsets>() else { return Handled::Done };
    let Some(partition) = request.partition(Operation::Describe) else { return Handled::Done };
    let (session, number) = (request.session.clone(), request.number());
    let shard = request.shard.clone();
    request.session.park(async move {
        match resolve(&shard, &partition, at).await {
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
        }
    });
    Handled::Done
}
