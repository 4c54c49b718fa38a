//! Open, OpenNear and Close: open partitions have a handle, which later requests use.

use ringlog_broker_base::limits::MAX_HANDLES;
use ringlog_broker_base::metadata::topic::owner;
use ringlog_broker_engine::ops::layout::Layout;
use ringlog_broker_engine::ops::near::{may_send_to, replica_in};
use ringlog_broker_engine::ops::partitions::OpenPartition;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native_connection::request::{Handled, Outcome, Refused, Request};
use ringlog_protocol::messages::{FirstOpened, Open, OpenNear, Opened, OpenedNear};
use ringlog_protocol::{Ack, ErrorCode, Frame, Kind};
use ringlog_storage::TopicAck;

/// This file, as `docs/wire.md` names it.
pub const FILE: &str = file!();

/// The shard of the partition that a request opens, if the body is valid and the topic exists.
pub fn owner_of_named(shard: &Shard, frame: &Frame<'_>) -> Option<u32> {
    let open = match frame.header.kind {
        Kind::OpenNear => &frame.access::<OpenNear>().ok()?.open,
        _ => frame.access::<Open>().ok()?,
    };
    let id = shard.topics().borrow().get(open.topic.as_str())?.id;
    Some(owner(id, open.partition.to_native(), shard.cores().count()))
}

/// Opens a partition of this shard.
pub fn handle(request: Request<'_>) -> Outcome {
    let open: Open = request.message()?;
    let topic = request.require(open.topic.as_str())?;
    let (session, number) = (request.session, request.number());
    let found = OpenPartition::find(request.shard, topic, open.partition, session.last_resort());
    let (handle, opened) = add(&request, found.map_err(|error| request.refuse(error))?)?;
    match session.version() {
        1 => session.reply(Kind::Opened, number, handle, &FirstOpened::from(opened)),
        _ => session.reply(Kind::Opened, number, handle, &opened),
    }
    Ok(Handled::Done)
}

/// Opens a partition for a consumer, and names the replica in its rack.
pub fn handle_near(request: Request<'_>) -> Outcome {
    let (OpenNear { open, rack }, Request { shard, session, .. }) = (request.message()?, &request);
    let topic = request.require(open.topic.as_str())?;
    let found = OpenPartition::find_near(shard, topic, open.partition, session.last_resort());
    let found = found.map_err(|error| request.refuse(error))?;
    let (partition, id) = (found.partition(), found.partition().id());
    let is_usable = |node: &u32| {
        *node == shard.node().number || may_send_to(shard, partition, *node, partition.high_watermark())
    };
    let node = replica_in(shard, session.caller(), id, &rack).filter(is_usable).unwrap_or(0);
    let shards =
        Layout::of(shard).and_then(|layout| Some(layout.nodes().get(&node)?.info.shards)).unwrap_or(1);
    let (handle, opened) = add(&request, found)?;
    let reply = OpenedNear { opened, node, shard: owner(id.topic, id.partition, shards) };
    session.reply(Kind::OpenedNear, request.number(), handle, &reply);
    Ok(Handled::Done)
}

/// Gives a partition a handle.
fn add(request: &Request<'_>, found: OpenPartition) -> Result<(u32, Opened), Refused> {
    let partition = found.partition();
    let opened = Opened {
        topic_id: partition.id().topic,
        start_offset: partition.start_offset(),
        high_watermark: partition.high_watermark(),
        max_batch_bytes: partition.config().max_batch_bytes,
        ack: wire_ack(partition.config().ack),
        quarantined: partition.is_quarantined(),
    };
    let Some(handle) = request.session.open(found) else {
        let message = format!("a connection may have {MAX_HANDLES} partitions open; close some");
        return Err(request.refuse_with(ErrorCode::TooManyHandles, &message));
    };
    Ok((handle, opened))
}

/// The ack level of a topic, in its form on the wire.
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
