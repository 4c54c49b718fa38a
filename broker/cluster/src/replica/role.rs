//! The role of this node for one partition.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_reactor::{Instant, now};
use ringlog_replication::cluster::state;
use ringlog_replication::epochs::EpochStart;
use ringlog_replication::follower::Follower;
use ringlog_replication::leader::Leader;
use ringlog_replication::messages::{Attachment, Ends};
use ringlog_replication::packet::LogState;
use ringlog_replication::quorum::voter::{Epoch, NodeId};
use ringlog_storage::{Partition, PartitionId};

use super::session::Session;

/// A log of this shard that belongs to the cluster.
pub struct Replica {
    /// The log.
    pub partition: Rc<Partition>,
    /// The role of this node.
    pub role: RefCell<Role>,
    /// The log is being cut or reset. The replica attaches to its leader only after that.
    pub is_shortening: Cell<bool>,
    /// The metadata quorum has not decided about the last proposal of this leader. Only the log of records
    /// proposes.
    pub is_proposing: Cell<bool>,
    /// The next review checks this replica.
    pub is_watched: Cell<bool>,
    /// The timer for stalled followers checks this replica.
    pub is_timed: Cell<bool>,
    /// When this node has last refused a request that its client may send again.
    pub refused_at: Cell<Option<Instant>>,
    /// The size of the in-sync set when this node last led, for metrics.
    pub in_sync: Cell<usize>,
    /// The leader epoch since which this process is in sync, and the count of unseen starts by then.
    pub in_sync_since: Cell<Option<(Epoch, u32)>>,
}

/// The role of this node for one partition.
pub enum Role {
    /// The partition has no leader.
    Idle,
    /// This node leads.
    Leads(Leads),
    /// This node follows another one.
    Follows(Follows),
}

/// The state of a leader.
pub struct Leads {
    /// The state machine.
    pub leader: Leader,
    /// The sessions of the attached followers.
    pub sessions: Vec<Rc<Session>>,
    /// The id of the data directory with which each follower attached last.
    pub folders: BTreeMap<NodeId, u128>,
    /// The followers do not know the last high watermark.
    pub owes_watermark: bool,
    /// The start of the log at the last review. Without an append, only a review sends a new one.
    pub reviewed_start: i64,
    /// When this node began to lead. The followers need some time to attach after that.
    pub since: Instant,
    /// Since when the leader commits nothing for lack of followers, although an eligible one runs.
    pub alone_since: Option<Instant>,
    /// The followers at which consumers read, and when each has last reported that.
    pub with_readers: Vec<(NodeId, Instant)>,
}

/// The state of a follower.
pub struct Follows {
    /// The state machine.
    pub follower: Follower,
    /// The leader.
    pub leader: NodeId,
    /// An unclean election has replaced this log, so it may be cut below its high watermark.
    pub is_replaced: bool,
    /// The ends in the last report to the leader.
    pub reported: Option<Ends>,
    /// The state of the request to attach, while the follower is not attached.
    pub asking: Asking,
    /// The number of an attachment, and the epoch since which the leader had been in sync when it answered.
    pub leader_in_sync_since: Option<(u64, Epoch)>,
    /// When the follower last reported to the leader that consumers read here.
    pub readers_noted: Option<Instant>,
}

impl Follows {
    /// Whether `node` is the leader, and the follower has no request to it in an open session.
    pub fn waits_for(&self, node: NodeId) -> bool {
        self.leader == node && (matches!(self.asking, Asking::After(_)) || self.asking.is_due())
    }

    /// Ends the attachment. The follower asks again from `after` on.
    pub fn detach(&mut self, after: Instant) {
        self.follower.detach();
        self.readers_noted = None;
        self.asking = Asking::After(after);
    }
}

/// A follower's request for the log of a partition.
pub struct AttachRequest {
    /// The session of the request.
    pub session: Rc<Session>,
    /// Identifies the answer.
    pub attachment: Attachment,
    /// The leader epoch that the follower knows.
    pub leader_epoch: Epoch,
    /// The state of the follower's log.
    pub log: LogState,
}

/// The state of a follower's request for the leader's log.
pub enum Asking {
    /// The follower asks at this time or later.
    After(Instant),
    /// The request waits until the session has room.
    Queued(Rc<Session>),
    /// The leader has not answered yet. Another request would only add to its work.
    Sent(Rc<Session>),
}

impl Asking {
    /// Whether the follower must ask now.
    pub fn is_due(&self) -> bool {
        match self {
            Asking::After(at) => now() >= *at,
            Asking::Queued(session) | Asking::Sent(session) => session.has_ended(),
        }
    }
}

impl Replica {
    /// A replica without a leader.
    pub fn new(partition: Rc<Partition>) -> Rc<Replica> {
        Rc::new(Replica {
            partition,
            role: RefCell::new(Role::Idle),
            is_shortening: Cell::new(false),
            is_proposing: Cell::new(false),
            is_watched: Cell::new(false),
            is_timed: Cell::new(false),
            refused_at: Cell::new(None),
            in_sync: Cell::new(0),
            in_sync_since: Cell::new(None),
        })
    }

    /// Whether this node leads the partition.
    pub fn is_leader(&self) -> bool {
        matches!(&*self.role.borrow(), Role::Leads(_))
    }

    /// See [`Follows::detach`]. In another role, this does nothing.
    pub fn detach(&self, after: Instant) {
        if let Role::Follows(follows) = &mut *self.role.borrow_mut() {
            follows.detach(after);
        }
    }

    /// The ends of the log.
    pub fn ends(&self) -> Ends {
        Ends { log_end: self.partition.log_end(), durable_end: self.partition.durable_end() }
    }

    /// The state of the log, for a comparison with another replica.
    pub fn log_state(&self) -> LogState {
        let start = self.partition.disk_start();
        let ends = self.ends();
        let high_watermark = self.partition.high_watermark();
        LogState { start, high_watermark, ends, epochs: history(&self.partition, start, ends.log_end) }
    }
}

/// The epochs of the log, as the crate `replication` needs them: from the first offset on. The storage
/// forgets the oldest of many epochs. The records of those epochs then count as the first one that it knows.
/// The storage knows no epoch if its checkpoints were lost. The log is corrupt then, and all records count as
/// epoch 0.
fn history(partition: &Partition, start: i64, log_end: i64) -> Vec<EpochStart> {
    if start == log_end {
        return Vec::new();
    }
    let known = partition.epochs();
    let before = known.partition_point(|epoch| epoch.first_offset <= start).saturating_sub(1);
    let of = |at: &ringlog_storage::EpochStart| EpochStart {
        epoch: at.leader_epoch,
        first_offset: at.first_offset,
    };
    let mut epochs: Vec<EpochStart> = known[before..].iter().map(of).collect();
    match epochs.first_mut() {
        Some(first) => first.first_offset = start,
        None => epochs.push(EpochStart { epoch: 0, first_offset: start }),
    }
    epochs
}

/// The id of a partition or of one of its logs in the storage.
pub fn stored_id(id: state::PartitionId) -> PartitionId {
    PartitionId { topic: id.topic, partition: id.index }
}

/// The id of a log's partition in the cluster's metadata.
pub fn cluster_id(id: PartitionId) -> state::PartitionId {
    packet_id(id.records())
}

/// The id of a log in packets.
pub(super) fn packet_id(id: PartitionId) -> state::PartitionId {
    state::PartitionId { topic: id.topic, index: id.partition }
}
