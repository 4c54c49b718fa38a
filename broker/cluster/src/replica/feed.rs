//! Sends the logs of this node's partitions to a follower. There is no queue of batches: each partition has a
//! cursor, and the batches are read when the connection has room for them. So a slow follower costs no
//! memory. What a follower lacked when it attached has limits of its own: see `catch_up.rs`.

use std::rc::Rc;

use ringlog_broker_base::limits::FEED_BYTES;
use ringlog_reactor::marks::reached;
use ringlog_reactor::spawn;
use ringlog_replication::messages::Attachment;
use ringlog_replication::packet::Packet;
use ringlog_storage::{Partition, PartitionId, ReadBatches};

use super::remote_parts;
use super::replicas::Replicas;
use super::role::packet_id;
use super::session::{Next, Session};
use super::turn::Turn;

/// Sends until the session ends.
pub async fn feed(replicas: Rc<Replicas>, session: Rc<Session>) {
    let _catching_up = spawn(send_backlogs(Rc::clone(&replicas), Rc::clone(&session)));
    let mut turn = Turn::default();
    while !session.has_ended() {
        let queued = session.queued();
        while let Some(next) = session.dequeue() {
            session.outbox().wait_for_room().await;
            match next {
                Next::Request(id) => replicas.ask_leader(&session, id),
                Next::Feed(id) => send_next(&replicas, &session, id, None),
            }
            turn.step().await;
        }
        queued.await;
    }
}

async fn send_backlogs(replicas: Rc<Replicas>, session: Rc<Session>) {
    let mut turn = Turn::default();
    loop {
        let id = session.catch_up.next(async || replicas.buckets_towards(session.peer.node).await).await;
        let slot = Slot { session: Rc::clone(&session), id, sent: (0, 0) };
        session.outbox().wait_for_room().await;
        send_next(&replicas, &session, id, Some(slot));
        turn.step().await;
    }
}

/// A slot in the window for backlogs. Dropping it frees the slot, or fills it with the bytes that were sent.
struct Slot {
    session: Rc<Session>,
    id: PartitionId,
    /// The end of the batches that were sent, and their bytes.
    sent: (i64, usize),
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.session.catch_up.read(self.id, self.sent.0, self.sent.1);
    }
}

/// Sends the next batches of a partition, or only its high watermark. Batches that are not in memory are read
/// by another task, so that other partitions do not wait for the disk.
fn send_next(replicas: &Rc<Replicas>, session: &Rc<Session>, id: PartitionId, slot: Option<Slot>) {
    let Some(partition) = replicas.led(id) else { return };
    let Some((attachment, next, backlog)) = next_of(session, id) else { return };
    if backlog > 0 && slot.is_none() && must_wait(replicas, session, &partition, (next, backlog)) {
        return session.catch_up.enqueue(backlog, id);
    }
    if let Some(read) = partition.try_read_tail_for_replica(next, FEED_BYTES) {
        return send(session, &partition, attachment, read, slot);
    }
    reached("follower reads from the leader's disk");
    if let Some(cursor) = session.cursors.borrow_mut().get_mut(&id) {
        cursor.is_reading = true;
    }
    let session = Rc::clone(session);
    spawn(async move {
        let room = session.outbox().reserve(FEED_BYTES).await;
        let read = partition.read_for_replica(next, FEED_BYTES).await;
        drop(room);
        if let Some(cursor) =
            session.cursors.borrow_mut().get_mut(&id).filter(|at| at.attachment == attachment)
        {
            cursor.is_reading = false;
        }
        match read {
            Ok(read) => send(&session, &partition, attachment, read, slot),
            Err(error) => {
                // Retention may have removed the batches. The follower attaches again, and learns the new
                // start.
                tracing::debug!(partition = %id, %error, "a follower cannot continue here");
                session.cursors.borrow_mut().retain(|of, at| *of != id || at.attachment != attachment);
                session.send(&Packet::Detached { partition: packet_id(id), attachment });
            }
        }
    })
    .detach();
}

/// Whether the batches from `next` on belong to the backlog, and no producer waits for them.
fn must_wait(
    replicas: &Replicas,
    session: &Session,
    partition: &Partition,
    (next, backlog): (i64, i64),
) -> bool {
    let is_backlog = partition.log_end() - next <= backlog;
    let is_needed = || replicas.needs_follower(partition, session.peer.node);
    is_backlog && next < partition.log_end() && !is_needed()
}

fn next_of(session: &Session, id: PartitionId) -> Option<(Attachment, i64, i64)> {
    let cursors = session.cursors.borrow();
    cursors
        .get(&id)
        .filter(|cursor| !cursor.is_reading)
        .map(|cursor| (cursor.attachment, cursor.next, cursor.backlog))
}

/// Sends the start of a log at once, before batches that wait. Returns false if the follower is not attached.
pub(super) fn send_start(session: &Rc<Session>, partition: &Partition) -> bool {
    let cursor = session.cursors.borrow().get(&partition.id()).map(|cursor| (cursor.attachment, cursor.next));
    let Some((attachment, next_offset)) = cursor else { return false };
    send(session, partition, attachment, ReadBatches { next_offset, ..ReadBatches::default() }, None);
    true
}

fn send(
    session: &Rc<Session>,
    partition: &Partition,
    attachment: Attachment,
    read: ReadBatches,
    mut slot: Option<Slot>,
) {
    let id = partition.id();
    let high_watermark = partition.high_watermark();
    let start = partition.disk_start();
    let is_awaited = {
        let mut cursors = session.cursors.borrow_mut();
        let Some(cursor) = cursors.get_mut(&id).filter(|cursor| cursor.attachment == attachment) else {
            return;
        };
        if cursor.remote_version != partition.remote_version() {
            let sent = std::mem::replace(&mut cursor.remote_version, partition.remote_version());
            remote_parts::send(session, partition, sent == 0);
        }
        if read.batches.is_empty() && cursor.sent == (high_watermark, start) {
            return;
        }
        cursor.sent = (high_watermark, start);
        if let Some(slot) = &mut slot {
            slot.sent = (read.next_offset, read.batches.iter().map(|batch| batch.len()).sum());
            cursor.backlog -= read.next_offset - cursor.next;
        }
        if read.next_offset >= partition.log_end() {
            cursor.backlog = 0;
        }
        std::mem::replace(&mut cursor.next, read.next_offset) < cursor.awaited_end
    };
    let packet = Packet::Append { partition: packet_id(id), attachment, high_watermark, start, is_awaited };
    let has_more = read.next_offset < partition.log_end();
    session.send_batches(&packet, read.batches);
    if has_more {
        session.enqueue(id);
    }
}
