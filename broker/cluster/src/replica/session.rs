//! A connection between two nodes, after its handshake.
//!
//! A follower connects to its leader. Requests and reports go from the follower to the leader, and batches
//! back. If the connection is lost, all its attachments end. So no side can miss a part of what the other one
//! has sent.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::{PEER_BEAT_EVERY, PEER_SILENT_AFTER};
use ringlog_broker_base::metadata::identity::OtherNode;
use ringlog_broker_base::net::outbox::Outbox;
use ringlog_broker_base::net::stream::Stream;
use ringlog_reactor::{Instant, Notified, Notify, now, sleep, timeout};
use ringlog_replication::backlog::ENVELOPE;
use ringlog_replication::introduction::{History, Opening};
use ringlog_replication::levels::{self, Level};
use ringlog_replication::messages::Attachment;
use ringlog_replication::notice::Notice;
use ringlog_replication::packet::Packet;
use ringlog_replication::quorum::voter::{Epoch, Voter};
use ringlog_replication::readiness::Readiness;
use ringlog_storage::PartitionId;

use super::catch_up::CatchUp;

/// How much of one partition's log was sent to a follower.
pub struct Cursor {
    /// The follower's attachment.
    pub attachment: Attachment,
    /// The offset of the next batch.
    pub next: i64,
    /// The high watermark and the start that were sent last.
    pub sent: (i64, i64),
    /// The version of the remote part that was sent last; 0 if none was.
    pub remote_version: u32,
    /// Producers wait until the follower has the batches before this offset in memory.
    pub awaited_end: i64,
    /// The offsets that the follower lacked when it attached, less those that were sent as its backlog.
    pub backlog: i64,
    /// A task reads batches from the disk for this cursor.
    pub is_reading: bool,
    /// The partition is in the queue of the session.
    pub is_queued: bool,
}

/// Work that waits for room in the outbox.
pub enum Next {
    /// This node follows the partition, and asks for its log.
    Request(PartitionId),
    /// The other node follows the partition, and there is something new.
    Feed(PartitionId),
}

/// A connection between two nodes, after its handshake.
pub struct Session {
    /// The other node.
    pub peer: Voter,
    /// The starts of the other node.
    pub history: History,
    /// The newest feature level that the other node knows.
    pub newest: Level,
    heard_at: Cell<Instant>,
    outbox: Rc<Outbox>,
    /// The partitions that the other node follows here.
    pub cursors: RefCell<BTreeMap<PartitionId, Cursor>>,
    pub(super) catch_up: CatchUp,
    queue: RefCell<VecDeque<Next>>,
    queued: Notify,
    has_ended: Cell<bool>,
}

impl Session {
    /// Creates a session with the node `other`.
    pub fn new(other: OtherNode) -> Rc<Session> {
        let OtherNode { voter: peer, history, newest, .. } = other;
        Rc::new(Session {
            peer,
            history,
            newest,
            heard_at: Cell::new(now()),
            outbox: Rc::default(),
            cursors: RefCell::default(),
            catch_up: CatchUp::default(),
            queue: RefCell::default(),
            queued: Notify::new(),
            has_ended: Cell::new(false),
        })
    }

    /// Notes that the other node has sent something.
    pub fn heard(&self) {
        self.heard_at.set(now());
    }

    /// Whether the other node was heard a moment ago.
    pub fn is_alive(&self) -> bool {
        !self.has_ended() && now() - self.heard_at.get() < 2 * PEER_BEAT_EVERY
    }

    /// The packets that wait to be sent.
    pub fn outbox(&self) -> &Rc<Outbox> {
        &self.outbox
    }

    /// Sends the answer to a node that has connected.
    pub fn welcome(&self, answer: &Opening) {
        self.outbox.push_small(|to| to.extend_from_slice(&answer.encode()));
    }

    /// Sends a packet.
    pub fn send(&self, packet: &Packet) {
        self.outbox.push_small(|to| to.extend_from_slice(&packet.encode(0)));
    }

    /// Sends a notice, which a node of an earlier release ignores.
    pub fn notify(&self, notice: &Notice) {
        self.send_envelope(notice.encode());
    }

    /// Sends an encoded packet as the payload of an [`ENVELOPE`].
    pub(super) fn send_envelope(&self, payload: Vec<u8>) {
        self.send_batches(&ENVELOPE, vec![payload.into()]);
    }

    /// Sends a packet with record batches.
    pub fn send_batches(&self, packet: &Packet, batches: Vec<Bytes>) {
        let bytes = batches.iter().map(Bytes::len).sum();
        self.outbox.push_small(|to| to.extend_from_slice(&packet.encode(bytes)));
        self.outbox.push_pieces(batches);
    }

    /// Notes that producers wait until the follower has the log up to `end` in memory.
    pub fn await_in_memory(&self, partition: PartitionId, end: i64) {
        if let Some(cursor) = self.cursors.borrow_mut().get_mut(&partition) {
            cursor.awaited_end = end;
        }
    }

    /// Whether the follower has not been sent all that it lacked when it attached.
    pub fn has_backlog(&self, partition: PartitionId) -> bool {
        self.cursors.borrow().get(&partition).is_some_and(|cursor| cursor.backlog > 0)
    }

    /// Queues a partition that has something to send.
    pub fn enqueue(&self, partition: PartitionId) {
        let mut cursors = self.cursors.borrow_mut();
        let Some(cursor) = cursors.get_mut(&partition).filter(|cursor| !cursor.is_queued) else { return };
        cursor.is_queued = true;
        self.queue.borrow_mut().push_back(Next::Feed(partition));
        self.queued.notify_all();
    }

    /// Queues this node's request for the log of a partition.
    pub fn enqueue_request(&self, partition: PartitionId) {
        self.queue.borrow_mut().push_back(Next::Request(partition));
        self.queued.notify_all();
    }

    /// The next entry of the queue.
    pub fn dequeue(&self) -> Option<Next> {
        let next = self.queue.borrow_mut().pop_front()?;
        if let Next::Feed(partition) = &next
            && let Some(cursor) = self.cursors.borrow_mut().get_mut(partition)
        {
            cursor.is_queued = false;
        }
        Some(next)
    }

    /// Notified when the queue gets an entry.
    pub fn queued(&self) -> Notified {
        self.queued.notified()
    }

    /// Whether the connection is lost.
    pub fn has_ended(&self) -> bool {
        self.has_ended.get()
    }

    /// Ends the session. The tasks that serve it end then.
    pub fn end(&self) {
        self.has_ended.set(true);
        self.outbox.close();
        self.queued.notify_all();
    }

    /// Sends what is in the outbox, until the session ends.
    pub async fn transmit(&self, stream: Stream) {
        let mut pieces = Vec::new();
        while self.outbox.take(&mut pieces).await {
            let bytes = pieces.iter().map(Bytes::len).sum();
            match timeout(PEER_SILENT_AFTER, stream.send_from(&mut pieces)).await {
                Ok(Ok(())) => self.outbox.sent(bytes),
                _ => break,
            }
        }
        self.end();
        stream.shutdown();
    }

    /// Sends a heartbeat regularly, with the leader of the metadata quorum, and what this node knows.
    pub async fn beat(
        &self,
        leader: impl Fn() -> Option<(Epoch, Voter, String)>,
        readiness: impl Fn() -> Option<Readiness>,
        symptoms: impl Fn() -> Vec<Notice>,
    ) {
        while !self.has_ended() {
            self.send(&Packet::Beat { leader: leader() });
            if let Some(readiness) = readiness().filter(|_| self.newest.min(levels::newest()) > levels::FIRST)
            {
                self.outbox.push_small(|to| to.extend_from_slice(&readiness.encode()));
            }
            symptoms().iter().for_each(|notice| self.notify(notice));
            sleep(PEER_BEAT_EVERY).await;
        }
    }
}
