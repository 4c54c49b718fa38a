//! What this node does for the partitions that it follows.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::{DISK_RETRY_AFTER, PEER_RETRY_AFTER};
use ringlog_protocol::batch::{BatchHeader, split_batches};
use ringlog_reactor::marks::reached;
use ringlog_reactor::{now, spawn};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::follower::{Follower, Next, Refusal};
use ringlog_replication::messages::{Answer, Attachment, Level};
use ringlog_replication::packet::{Decision, Packet};
use ringlog_replication::quorum::voter::{Epoch, Offset};
use ringlog_storage::{AppendError, CutError, Health, Partition, PartitionId};

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::role::{Asking, Follows, Replica, Role, cluster_id, packet_id};
use super::session::Session;

impl Replicas {
    /// Asks the leader for the log, from the end of this one on, as soon as the session has room. If there is
    /// no session, [`Replicas::connected`] does that.
    pub(super) fn attach(&self, replica: &Replica) {
        let id = replica.partition.id();
        if replica.is_shortening.get() {
            return;
        }
        let Role::Follows(follows) = &mut *replica.role.borrow_mut() else { return };
        self.need_session(follows.leader, id);
        let Some(session) = self.session_to(follows.leader, id) else { return };
        if !matches!(&follows.asking, Asking::Queued(known) if Rc::ptr_eq(known, &session)) {
            session.enqueue_request(id);
            follows.asking = Asking::Queued(session);
        }
    }

    /// Sends the request that has waited in this session.
    pub(super) fn ask_leader(self: &Rc<Self>, session: &Rc<Session>, id: PartitionId) {
        let Some(replica) = self.roles.replica(id) else { return };
        let Role::Follows(follows) = &mut *replica.role.borrow_mut() else { return };
        if !matches!(&follows.asking, Asking::Queued(known) if Rc::ptr_eq(known, session)) {
            return;
        }
        if replica.is_shortening.get() {
            follows.asking = Asking::After(now());
            return;
        }
        if replica.partition.quarantined().is_some() {
            follows.asking = Asking::After(now() + PEER_RETRY_AFTER);
            if self.quorum_for(id).is_none_or(|log| log.may_be_emptied()) {
                self.rebuild(&replica);
            }
            return;
        }
        if id == METADATA_PARTITION && !self.has_checked_history.get() {
            follows.asking = Asking::After(now() + PEER_RETRY_AFTER);
            return self.check_history(&replica, session);
        }
        let number = self.attachments.get() + 1;
        self.attachments.set(number);
        let attachment = Attachment { incarnation: self.identity.generation, number };
        let mut log = replica.log_state();
        if follows.is_replaced {
            log.high_watermark = log.start;
        }
        follows.follower.attach(attachment, log.as_log());
        (follows.asking, follows.reported) = (Asking::Sent(Rc::clone(session)), None);
        let leader_epoch = follows.follower.leader_epoch();
        session.send(&Packet::Attach { partition: packet_id(id), attachment, leader_epoch, log });
    }

    /// Takes over the leader's high watermark.
    fn take_watermark(&self, replica: &Replica, follows: &Follows) {
        let high_watermark = follows.follower.high_watermark();
        let is_metadata = replica.partition.id() == METADATA_PARTITION;
        if !is_metadata && high_watermark > replica.partition.high_watermark() {
            self.store.advance_high_watermark(&replica.partition, high_watermark);
        }
    }

    /// Reports a follower's ends to its leader, and takes over its high watermark.
    pub(super) fn report(&self, replica: &Replica, follows: &mut Follows) {
        self.take_watermark(replica, follows);
        let id = replica.partition.id();
        let Some(attachment) = follows.follower.attachment() else { return };
        let ends = replica.ends();
        let session = self.session_to(follows.leader, id);
        if let Some(session) = session.filter(|_| follows.reported != Some(ends)) {
            follows.reported = Some(ends);
            session.send(&Packet::Progress { partition: packet_id(id), attachment, ends });
        }
    }

    /// Handles the leader's answer to a request to attach.
    pub(super) fn answered(self: &Rc<Self>, id: PartitionId, attachment: Attachment, answer: Answer) {
        let Some(replica) = self.roles.replica(id) else { return };
        let (next, vouched) = {
            let Role::Follows(follows) = &mut *replica.role.borrow_mut() else { return };
            let next = follows.follower.answered(attachment, answer, replica.partition.log_end());
            match next {
                Next::Ignore => {}
                Next::Follow => self.report(&replica, follows),
                Next::Diverged => follows.asking = Asking::After(now() + DISK_RETRY_AFTER),
                _ => follows.asking = Asking::After(now() + PEER_RETRY_AFTER),
            }
            let vouched = follows.leader_in_sync_since.filter(|(number, _)| *number == attachment.number);
            (next, vouched.map(|(_, epoch)| epoch))
        };
        self.watchlist.watch(&replica);
        match next {
            // The regular review attaches again after a pause.
            Next::Ignore | Next::Follow | Next::Wait => {}
            Next::Cut(from) | Next::Reset(from) => self.shorten(&replica, next, from, vouched),
            Next::Stop => {
                tracing::warn!(partition = %id, "the leader does not accept this replica now");
            }
            Next::Diverged => {
                if let Answer::CutTo(from) | Answer::ResetAt(from) = answer {
                    self.diverge(&replica, from);
                }
            }
        }
    }

    /// Cuts or resets the log as the leader has asked for, and attaches again. The leader lacks the records
    /// from `from` on, and has been in sync since the epoch `vouched`.
    fn shorten(self: &Rc<Self>, replica: &Rc<Replica>, next: Next, from: Offset, vouched: Option<Epoch>) {
        replica.is_shortening.set(true);
        let is_replaced = matches!(&*replica.role.borrow(), Role::Follows(follows) if follows.is_replaced);
        let this = Rc::clone(self);
        let replica = Rc::clone(replica);
        spawn(async move {
            if let Err(error) = this.before_cut(&replica, from, vouched).await {
                replica.detach(now() + DISK_RETRY_AFTER);
                return this.shortened(&replica, Err(error));
            }
            if let Next::Cut(to) = next {
                let boundary = replica.partition.check_boundary(to).await;
                let is_inside = matches!(boundary, Err(CutError::InsideBatch { .. }));
                if is_inside || replica.partition.may_be_compacted_after(to) {
                    // Compaction may have replaced records with ones the leader lacks. A cut cannot undo it.
                    return this.rebuild(&replica);
                }
            }
            let done = match next {
                Next::Cut(to) => this.store.cut(&replica.partition, to, is_replaced).await,
                Next::Reset(at) => this.reset_durably(&replica.partition, at).await,
                _ => unreachable!("only these two shorten a log"),
            };
            if let Role::Follows(follows) = &mut *replica.role.borrow_mut()
                && done.is_ok()
            {
                match next {
                    Next::Cut(to) => follows.follower.cut(to),
                    Next::Reset(at) => follows.follower.reset(at),
                    _ => {}
                }
            }
            reached("follower's log shortened");
            this.shortened(&replica, done);
        })
        .detach();
    }

    /// Replaces a corrupt log: it is emptied, and the leader sends it again. The corrupt files are kept.
    /// Before that, the cluster must know that this replica lacks records. Otherwise it could be elected.
    fn rebuild(self: &Rc<Self>, replica: &Rc<Replica>) {
        replica.is_shortening.set(true);
        let this = Rc::clone(self);
        let replica = Rc::clone(replica);
        spawn(async move {
            let is_metadata = replica.partition.id() == METADATA_PARTITION;
            if !is_metadata && !this.report_damage(&replica).await {
                replica.is_shortening.set(false);
                return this.watchlist.watch(&replica);
            }
            tracing::warn!(partition = %replica.partition.id(), "the log is copied from its leader; if files are damaged, they are kept next to it");
            let done = this.reset_durably(&replica.partition, 0).await;
            if let Role::Follows(follows) = &mut *replica.role.borrow_mut()
                && done.is_ok()
            {
                let me = this.identity.me.node;
                let epoch = follows.follower.leader_epoch();
                let level = this.level_of(replica.partition.id());
                follows.follower = Follower::new(me, epoch, level, replica.partition.high_watermark());
            }
            reached("damaged replica rebuilt");
            this.shortened(&replica, done);
        })
        .detach();
    }

    /// Takes this replica out of the in-sync set. Returns false if the cluster has not confirmed that.
    async fn report_damage(&self, replica: &Replica) -> bool {
        let node = self.identity.me.node;
        let generation = self.identity.generation;
        let partition = cluster_id(replica.partition.id());
        let damaged = Command::ReplicaDamaged { partition, node, generation };
        matches!(self.proposals.propose(damaged).await, Decision::Applied(_))
    }

    /// A leader with a corrupt log can append nothing. If another replica is in sync, that one leads from now
    /// on, and this one is rebuilt.
    pub(super) fn give_up_damaged(self: &Rc<Self>, replica: &Rc<Replica>) {
        if !self.gives_up(&replica.partition) || replica.is_shortening.replace(true) {
            return;
        }
        let this = Rc::clone(self);
        let replica = Rc::clone(replica);
        spawn(async move {
            this.report_damage(&replica).await;
            replica.is_shortening.set(false);
        })
        .detach();
    }

    /// Whether another replica is in sync.
    pub(super) fn has_other_leader(&self, id: PartitionId) -> bool {
        let cluster = self.cluster.borrow();
        cluster.partitions.get(&cluster_id(id)).is_some_and(|known| known.isr.len() > 1)
    }

    /// When a record of a log counts as committed. Further logs always wait for the disk.
    pub(super) fn level_of(&self, id: PartitionId) -> Level {
        let cluster = self.cluster.borrow();
        let is_volatile = cluster.topics.get(&id.topic).is_some_and(|topic| topic.settings.is_volatile);
        if is_volatile && id.is_records() { Level::Memory } else { Level::Disk }
    }

    /// Resets a log, and waits until that is durable. Otherwise a crash could undo the reset after the
    /// replica was in sync.
    pub(super) async fn reset_durably(&self, partition: &Rc<Partition>, at: Offset) -> Result<(), CutError> {
        self.store.store_remote_parts().await?;
        self.store.reset(partition, at).await?;
        Ok(self.store.sync().await.map_err(ringlog_storage::StoreError::from)?)
    }

    fn shortened(self: &Rc<Self>, replica: &Rc<Replica>, done: Result<(), CutError>) {
        replica.is_shortening.set(false);
        self.metadata_changed(replica.partition.id());
        match done {
            Ok(()) => self.attach(replica),
            Err(CutError::ShuttingDown) => {}
            // The regular review attaches again.
            Err(error) => {
                self.watchlist.watch(replica);
                tracing::warn!(partition = %replica.partition.id(), %error, "the log could not be cut where it differs from its leader's");
            }
        }
    }

    /// Appends the batches of a leader. While the storage has no room, the connection is not read.
    pub(super) async fn append(
        self: &Rc<Self>,
        replica: &Rc<Replica>,
        attachment: Attachment,
        (high_watermark, start): (Offset, Offset),
        is_awaited: bool,
        payload: &Bytes,
    ) {
        let partition = &replica.partition;
        if self.store.has_urgent_remote_parts()
            && !payload.is_empty()
            && partition.remote_version() > 0
            && Box::pin(self.store.store_remote_parts()).await.is_err()
        {
            replica.detach(now() + DISK_RETRY_AFTER);
            return self.watchlist.watch(replica);
        }
        // First take the leader's start: on a full disk, only removing the segments below it may free space.
        self.heard_from_leader(replica, attachment, (high_watermark, start));
        for batch in split_batches(payload) {
            let Ok((header, bytes)) = batch else {
                return self.detach_from_leader(replica, "a damaged batch");
            };
            if !self.append_batch(replica, attachment, &header, bytes).await {
                return;
            }
        }
        if !payload.is_empty() {
            self.store.request_commit();
        }
        self.heard_from_leader(replica, attachment, (high_watermark, start));
        let mut is_attached = false;
        if let Role::Follows(follows) = &mut *replica.role.borrow_mut() {
            // The high watermark of an earlier attachment may be an old one.
            is_attached = follows.follower.attachment() == Some(attachment);
            if is_awaited {
                self.report(replica, follows);
            } else {
                // The report follows after the commit.
                self.take_watermark(replica, follows);
            }
        }
        if !is_attached {
            return;
        }
        self.diverged.borrow_mut().remove(&partition.id());
        if let Some(log) = self.quorum_for(partition.id()) {
            log.leader_committed(high_watermark);
        }
    }

    fn heard_from_leader(
        self: &Rc<Self>,
        replica: &Replica,
        attachment: Attachment,
        (high_watermark, start): (Offset, Offset),
    ) {
        let Role::Follows(follows) = &mut *replica.role.borrow_mut() else { return };
        follows.follower.heard(attachment, high_watermark, start, replica.ends());
        // The metadata log ignores the leader's start: each node removes the entries that it has applied.
        let partition = &replica.partition;
        if follows.follower.start() > partition.disk_start() && partition.id() != METADATA_PARTITION {
            self.follow_start(partition, follows.follower.start());
        }
    }

    /// Appends one batch of the leader. Returns false if the attachment has ended.
    async fn append_batch(
        self: &Rc<Self>,
        replica: &Rc<Replica>,
        attachment: Attachment,
        header: &BatchHeader,
        bytes: &[u8],
    ) -> bool {
        let partition = &replica.partition;
        loop {
            let room = self.store.room();
            let checked = match &*replica.role.borrow() {
                Role::Follows(follows) => {
                    let last_epoch = partition.epochs().last().map(|last| last.leader_epoch);
                    let new = (header.base_offset, header.leader_epoch);
                    follows.follower.check_append(attachment, new, (partition.log_end(), last_epoch))
                }
                Role::Idle | Role::Leads(_) => return false,
            };
            match checked {
                Ok(()) => {}
                Err(Refusal::OldAttachment) => return false,
                // The leader has compared the epochs, and yet its batch begins inside of this log.
                Err(Refusal::Gap)
                    if header.base_offset < partition.log_end()
                        && partition.config().compaction.is_none() =>
                {
                    replica.detach(now() + DISK_RETRY_AFTER);
                    self.diverge(replica, partition.epochs().last().map_or(0, |last| last.first_offset));
                    return false;
                }
                Err(refusal) => {
                    self.detach_from_leader(replica, &format!("its batch does not fit: {refusal:?}"));
                    return false;
                }
            }
            match self.store.append_replica(partition, bytes) {
                Ok(_) => {
                    if let Some(log) = self.quorum_for(partition.id()) {
                        log.appended(bytes);
                    }
                    return true;
                }
                // Do not wait here: this connection may carry the deletion of a topic, which frees space.
                Err(AppendError::Full | AppendError::DiskFull) if self.store.health() == Health::DiskFull => {
                    reached("follower waits for space");
                    if let Some(log) = self.quorum_for(partition.id()) {
                        log.lacks_room();
                    }
                    replica.detach(now() + DISK_RETRY_AFTER);
                    self.watchlist.watch(replica);
                    return false;
                }
                Err(AppendError::Full | AppendError::DiskFull) => room.await,
                // This node is stopping, or has logged the failure of its storage.
                Err(AppendError::ShuttingDown | AppendError::Failed(_)) => {
                    replica.detach(now() + DISK_RETRY_AFTER);
                    return false;
                }
                Err(error) => {
                    self.detach_from_leader(replica, &error.to_string());
                    return false;
                }
            }
        }
    }

    fn detach_from_leader(&self, replica: &Rc<Replica>, why: &str) {
        tracing::warn!(partition = %replica.partition.id(), why, "replica detached from its leader; reconnecting");
        replica.detach(now());
        self.watchlist.watch(replica);
    }
}
