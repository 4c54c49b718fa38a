//! Produce: appends one record batch to a partition.

use ringlog_broker_engine::ops::produce::{Checks, Produce, Produced, produce};
use ringlog_protocol::batch::BatchHeader;
use ringlog_protocol::frame::AT_BASE_OFFSET;
use ringlog_protocol::{Ack, ErrorCode, Kind, messages};

use crate::request::{Handled, Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// Appends the batch. With ack level `disk`, the reply is sent when the batch is on stable storage. The log
/// may keep the memory of a large batch.
pub fn handle(request: Request<'_>) -> Outcome {
    let (shard, session, number) = (request.shard, request.session, request.number());
    let partition = request.partition()?;
    let flags = request.header.flags;
    let Some(ack) = Ack::from_flags(flags & !AT_BASE_OFFSET) else {
        let message = format!("ack level {flags} is none of 0 (none), 1 (memory), 2 (disk)");
        return Err(request.refuse_with(ErrorCode::UnsupportedAck, &message));
    };
    let joined = session.transaction_of(request.header.handle);
    let (batch, verdict) = request.into_batch();
    let is_of = |producer| {
        BatchHeader::parse(batch.bytes())
            .is_ok_and(|header| (header.producer_id, header.producer_epoch) == producer)
    };
    let may_begin = joined.is_some_and(is_of);
    let is_at_end = || {
        BatchHeader::parse(batch.bytes())
            .is_ok_and(|header| session.is_at_end(&partition, header.base_offset))
    };
    let is_conditional = flags & AT_BASE_OFFSET != 0 && !is_at_end();
    let args =
        Produce { ack, batch, verdict: verdict.take(), may_begin, is_conditional, checks: Checks::default() };
    match produce(shard, &partition, args, session, session.timing.ticket()) {
        Ok(Produced::Acked { base_offset, start_offset }) => {
            session.reply(Kind::Produced, number, 0, &messages::Produced { base_offset, start_offset });
        }
        Ok(Produced::WhenCommitted | Produced::Unasked) => {}
        Ok(Produced::NoRoom(found)) => {
            *verdict = Some(found);
            return Ok(Handled::NoRoom);
        }
        Ok(Produced::Unchecked(check)) => return Ok(Handled::Unchecked(check)),
        Err(error) => {
            if error.is_without_contact() {
                session.last_resort().send_away();
            }
            session.refuse(number, &error);
        }
    }
    Ok(Handled::Done)
}
