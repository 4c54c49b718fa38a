//! Open and Close: open partitions have a handle, which later requests use.

use ringlog_broker_base::limits::MAX_HANDLES;
use ringlog_broker_engine::ops::partitions::OpenPartition;
use ringlog_protocol::messages::{FirstOpened, Open, Opened};
use ringlog_protocol::{Ack, ErrorCode, Frame, Kind};
use ringlog_storage::TopicAck;

use crate::request::{Handled, Outcome, Request};

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// The topic and partition in an Open request, if its body is valid.
pub fn partition_named_in(frame: &Frame<'_>) -> Option<(String, u32)> {
    let open = frame.access::<Open>().ok()?;
    Some((open.topic.as_str().to_string(), open.partition.to_native()))
}

/// Opens a partition of this shard.
pub fn handle(request: Request<'_>) -> Outcome {
    let open: Open = request.message()?;
    let topic = request.require(open.topic.as_str())?;
    let (session, number) = (request.session, request.number());
    let found = OpenPartition::find(request.shard, topic, open.partition, session.last_resort());
    let found = found.map_err(|error| request.refuse(error))?;
    let partition = found.partition();
    let opened = Opened {
        topic_id: partition.id().topic,
        start_offset: partition.start_offset(),
        high_watermark: partition.high_watermark(),
        max_batch_bytes: partition.config().max_batch_bytes,
        ack: wire_ack(partition.config().ack),
        quarantined: partition.is_quarantined(),
    };
    let Some(handle) = session.open(found) else {
        let message = format!("a connection may have {MAX_HANDLES} partitions open; close some");
        return Err(request.refuse_with(ErrorCode::TooManyHandles, &message));
    };
    match session.version() {
        1 => session.reply(Kind::Opened, number, handle, &FirstOpened::from(opened)),
        _ => session.reply(Kind::Opened, number, handle, &opened),
    }
    Ok(Handled::Done)
}

/// The ack level of a topic, as the wire has it.
fn wire_ack(ack: TopicAck) -> Ack {
    match ack {
        TopicAck::Disk => Ack::Disk,
        TopicAck::Memory => Ack::Memory,
    }
}

/// Closes a handle.
pub fn handle_close(request: Request<'_>) -> Outcome {
    let (session, handle) = (request.session, request.header.handle);
    if !session.close_handle(handle) {
        let message = format!("handle {handle:#x} is not open on this connection");
        return Err(request.refuse_with(ErrorCode::UnknownHandle, &message));
    }
    session.reply(Kind::CloseReply, request.number(), 0, &());
    Ok(Handled::Done)
}
