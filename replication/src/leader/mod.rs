//! The leader of one partition. It knows how far each replica has the log, which replicas are in sync, and
//! which records are committed.
//!
//! A node without followers also uses this state machine for each of its commits. There is no separate code
//! for a single node, and [`Leader::synced`] costs only a few instructions there.
//!
//! Invariants:
//! - The high watermark is the smallest end of the leader and the maximal in-sync set, and never decreases.
//!   So each replica that may be elected has all acknowledged records.
//! - The high watermark does not advance while the committed in-sync set is below its [`Minimum`]. So
//!   replicas that leave the set in that time still have all committed records. They are the *eligible leader
//!   replicas* of KIP-966.
//! - Reports from an earlier incarnation of a node do not count for a later one.

mod delays;
mod review;
mod stalls;

use std::fmt;

use ringlog_reactor::marks::mutant;

use self::delays::Stalls;
pub use self::delays::{LONGEST_PROBATION_MS, UsualDelay};
pub use self::review::{remove_stalled_from_logs, review_logs};
use crate::epochs::{MAX_EPOCHS, common_end};
use crate::isr::{InSyncSet, InSyncState, Member};
use crate::lag::Lag;
use crate::messages::{Answer, Attach, Attachment, Ends, Level, Log};
use crate::minimum::Minimum;

/// A member that has lacked records for more than this many milliseconds leaves the in-sync set. This is also
/// how long a slow replica can delay acknowledgements that need it: see `stalls.rs`.
pub const MAX_LAG_MS: u64 = 2_000;
/// A node that has sent nothing for more than this many milliseconds leaves the in-sync set.
pub const MAX_SILENCE_MS: u64 = 1_000;
/// A replica whose lag is at most this many milliseconds may join: the high watermark then waits for it.
const NEAR_MS: u64 = 200;

/// The in-sync set is too small to commit anything. The batch was not appended, and the client may send it
/// again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotEnoughReplicas;

impl fmt::Display for NotEnoughReplicas {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .write_str("fewer replicas are in sync than the topic's min.insync.replicas or min.insync.racks")
    }
}

impl std::error::Error for NotEnoughReplicas {}

/// What a node needs to know to lead a partition.
#[derive(Debug, Clone)]
pub struct Leadership {
    /// This node.
    pub node: u32,
    /// The epoch of this leadership. It is unique: the same node has another one after a restart. After a
    /// crash, a node can assign the same offsets again, and two records with the same offset and the same
    /// epoch could not be distinguished.
    pub leader_epoch: i32,
    /// The ack level of the topic.
    pub level: Level,
    /// Nothing is committed with fewer in-sync replicas.
    pub minimum: Minimum,
    /// The other nodes that have a replica or are getting one.
    pub followers: Vec<u32>,
    /// The committed in-sync set.
    pub in_sync: InSyncState,
}

/// What the leader knows about another replica.
#[derive(Debug)]
struct Follower {
    node: u32,
    /// The follower's last attachment.
    attachment: Attachment,
    /// Whether that attachment has not ended.
    is_attached: bool,
    /// The last report of this incarnation. It stays valid when the connection is lost.
    ends: Ends,
    /// The end of the log when this leader began to measure the lag. The lag does not cover earlier records.
    measured_from: i64,
    lag: Lag,
    stalls: Stalls,
    /// The high watermark waits for this incarnation. `None`: it does not wait for the follower.
    awaited: Option<u64>,
}

impl Follower {
    /// A replica that has not attached yet.
    fn new(node: u32, log_end: i64, now_ms: u64) -> Follower {
        Follower {
            node,
            attachment: Attachment { incarnation: 0, number: 0 },
            is_attached: false,
            ends: Ends::UNKNOWN,
            measured_from: log_end,
            lag: Lag::unknown(log_end, now_ms),
            stalls: Stalls::default(),
            awaited: None,
        }
    }

    /// The ends that count for the high watermark: none, if they are from another incarnation than the
    /// awaited one.
    fn counted(&self, awaited: u64) -> Ends {
        if self.attachment.incarnation == awaited { self.ends } else { Ends::UNKNOWN }
    }

    /// Whether time alone can make the follower a member again. One that lacks records must report first.
    fn may_end_probation(&self) -> bool {
        self.stalls.probation.has_begun() && self.is_attached && self.lag.is_none()
    }

    fn member(&self) -> Member {
        Member { node: self.node, incarnation: self.attachment.incarnation }
    }
}

/// The leader of one partition.
#[derive(Debug)]
pub struct Leader {
    node: u32,
    leader_epoch: i32,
    level: Level,
    own: Ends,
    /// The offsets up to which `memory` and `disk` requests may be acknowledged.
    watermarks: Ends,
    /// The high watermark waits for no follower.
    is_alone: bool,
    followers: Vec<Follower>,
    in_sync: InSyncSet,
    /// The end of the log when this leadership began.
    election_end: i64,
    /// Nothing is appended until the high watermark is above this offset: see [`Leader::admit`].
    merges_at: i64,
}

impl Leader {
    /// Starts to lead, with the node's own log.
    ///
    /// # Panics
    /// If the leader is not in the in-sync set, or if `log` is not valid.
    pub fn new(leadership: Leadership, log: &Log<'_>, now_ms: u64) -> Leader {
        let Leadership { node, leader_epoch, level, minimum, followers, in_sync } = leadership;
        let follower = |node| Follower::new(node, log.ends.log_end, now_ms);
        assert!(log.is_sane(), "node {node} is to lead with {log:?}");
        let is_full = log.epochs.len() == MAX_EPOCHS;
        let mut leader = Leader {
            node,
            leader_epoch,
            level,
            own: log.ends,
            // Records that were in the memory of all replicas are not necessarily on all disks.
            watermarks: Ends {
                log_end: log.high_watermark,
                durable_end: if level == Level::Disk { log.high_watermark } else { 0 },
            },
            is_alone: false,
            followers: followers.into_iter().map(follower).collect(),
            in_sync: InSyncSet::new(in_sync, minimum),
            election_end: log.ends.log_end,
            merges_at: if is_full { log.epochs[1].first_offset } else { i64::MIN },
        };
        leader.in_sync_changed();
        leader
    }

    /// The minimum of in-sync replicas that a commit needs.
    pub fn minimum(&self) -> &Minimum {
        self.in_sync.minimum()
    }

    /// The epoch of this leadership.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// How far records are committed: `durable_end` for `disk` requests, `log_end` for `memory` requests.
    /// Every event can advance them.
    #[inline]
    pub fn watermarks(&self) -> Ends {
        self.watermarks
    }

    /// The offset after the last record that may be read, at the topic's ack level.
    #[inline]
    pub fn high_watermark(&self) -> i64 {
        self.watermarks.at(self.level)
    }

    /// Whether the high watermark certainly covers everything that was acknowledged before this leadership. A
    /// new leader learns that from its followers' reports. Until then, a request for the end of the log must
    /// wait. Otherwise the reported end could go back (KIP-207).
    pub fn knows_the_end(&self) -> bool {
        self.high_watermark() >= self.election_end
    }

    /// Whether no other replica can be elected, because none is in sync.
    pub fn is_only_candidate(&self) -> bool {
        self.is_alone
    }

    /// Whether the leader is the only in-sync replica, and that is too few to commit anything.
    pub fn is_left_alone(&self) -> bool {
        self.in_sync.is_too_small() && self.in_sync.members().len() == 1
    }

    /// Whether this incarnation of a follower has reported its ends, and its log ends before the leader's.
    pub fn lacks_records(&self, node: u32, incarnation: u64) -> bool {
        let ends = self
            .followers
            .iter()
            .find(|follower| follower.node == node)
            .map(|known| known.counted(incarnation));
        ends.is_some_and(|ends| ends != Ends::UNKNOWN && ends.log_end < self.own.log_end)
    }

    /// Whether producers wait for this follower, or cannot write until more replicas are in sync.
    pub fn needs_follower(&self, node: u32) -> bool {
        self.in_sync.is_too_small()
            || self.followers.iter().any(|one| one.node == node && one.awaited.is_some())
    }

    /// Whether every in-sync replica has attached in this leadership. Before that, one of them may have
    /// records that this leader lacks, and may be the next leader.
    pub fn has_compared_logs(&self) -> bool {
        let is_known = |follower: &Follower| {
            follower.awaited.is_none_or(|awaited| follower.counted(awaited) != Ends::UNKNOWN)
        };
        self.followers.iter().all(is_known)
    }

    /// Whether a batch may be appended. Call this before appending: a refused batch was never in the log.
    ///
    /// When the history of epochs is full, the first batch of a new epoch merges the two oldest ones
    /// ([`Epochs`](crate::epochs::Epochs)). By then, every in-sync replica must have a record of the second
    /// one. Otherwise a replica could have only the first epoch, and would find no common epoch when it
    /// attaches again. It would then cut its log to its own high watermark, which may be below acknowledged
    /// records.
    pub fn admit(&self) -> Result<(), NotEnoughReplicas> {
        let merges_uncommitted = self.high_watermark() <= self.merges_at;
        if self.in_sync.is_too_small() || merges_uncommitted { Err(NotEnoughReplicas) } else { Ok(()) }
    }

    /// The leader has appended up to `log_end`.
    #[inline]
    pub fn appended(&mut self, log_end: i64, now_ms: u64) {
        assert!(log_end >= self.own.log_end, "a leader's log grows");
        self.own.log_end = log_end;
        self.followers.iter_mut().for_each(|follower| follower.lag.appended(log_end, now_ms));
        if self.is_alone {
            self.watermarks.log_end = log_end;
        } else {
            self.advance();
        }
    }

    /// The leader's own log is durable up to `durable_end`.
    #[inline]
    pub fn synced(&mut self, durable_end: i64) {
        assert!(durable_end >= self.own.durable_end && durable_end <= self.own.log_end);
        self.own.durable_end = durable_end;
        if self.is_alone {
            self.watermarks.durable_end = durable_end;
        } else {
            self.advance();
        }
    }

    /// A follower attaches. `log` is the leader's own log, in its present state.
    pub fn attach(&mut self, attach: &Attach<'_>, log: &Log<'_>, now_ms: u64) -> Answer {
        assert_eq!(log.ends.log_end, self.own.log_end, "the leader knows of every append");
        if attach.leader_epoch != self.leader_epoch {
            return Answer::NotLeader { leader_epoch: self.leader_epoch };
        }
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.node == attach.node) else {
            return Answer::Fenced;
        };
        let is_outdated = follower.awaited.is_some_and(|awaited| attach.attachment.incarnation < awaited);
        if attach.attachment <= follower.attachment || is_outdated || !attach.log.is_sane() {
            return Answer::Fenced;
        }
        if attach.attachment.incarnation != follower.attachment.incarnation {
            follower.ends = Ends::UNKNOWN;
        }
        follower.attachment = attach.attachment;
        follower.is_attached = false;
        let answer = answer((self.level, self.leader_epoch), log, &attach.log);
        if let Answer::From(from) = answer {
            let durable_end = attach.log.ends.durable_end;
            follower.is_attached = true;
            follower.ends = Ends { log_end: from, durable_end };
            follower.lag.reported(durable_end, self.own.log_end, now_ms);
            self.advance();
        }
        answer
    }

    /// A follower has reported its ends. Reports from earlier attachments are ignored. Returns `false` if the
    /// report is impossible: the follower is then detached, and the caller must close its connection.
    #[must_use]
    pub fn progress(&mut self, node: u32, attachment: Attachment, ends: Ends, now_ms: u64) -> bool {
        let log_end = self.own.log_end;
        let Some(follower) = self.attached(node, attachment) else { return true };
        if ends.log_end > log_end || ends.durable_end > ends.log_end {
            self.detach(node, attachment, now_ms);
            return false;
        }
        follower.ends = ends;
        follower.lag.reported(ends.durable_end, log_end, now_ms);
        if follower.awaited.is_some() {
            self.advance();
        }
        true
    }

    /// A follower's attachment has ended.
    pub fn detach(&mut self, node: u32, attachment: Attachment, now_ms: u64) {
        let log_end = self.own.log_end;
        if let Some(follower) = self.attached(node, attachment) {
            follower.is_attached = false;
            follower.lag.appended(log_end, now_ms);
        }
    }

    fn attached(&mut self, node: u32, attachment: Attachment) -> Option<&mut Follower> {
        let mut followers = self.followers.iter_mut();
        followers.find(|follower| {
            follower.node == node && follower.is_attached && follower.attachment == attachment
        })
    }

    /// The metadata has new replicas, a new in-sync set or a new minimum for this leadership. `followers` are
    /// the other nodes that have a replica or are getting one.
    ///
    /// # Panics
    /// If the leader is not in the set: then the leadership has ended.
    pub fn replicas_committed(
        &mut self,
        followers: &[u32],
        in_sync: InSyncState,
        minimum: Minimum,
        now_ms: u64,
    ) {
        if self.in_sync.commit(in_sync, minimum) {
            followers.iter().for_each(|node| self.allow(*node, now_ms));
            self.followers.retain(|follower| followers.contains(&follower.node));
            self.in_sync_changed();
        }
    }

    /// Allows a node to follow.
    pub fn allow(&mut self, node: u32, now_ms: u64) {
        if self.followers.iter().all(|follower| follower.node != node) {
            self.followers.push(Follower::new(node, self.own.log_end, now_ms));
        }
    }

    /// A replica has lost records, perhaps with its whole disk. Nothing that it reported before counts any
    /// more. It must attach again.
    pub fn forget(&mut self, node: u32, now_ms: u64) {
        let log_end = self.own.log_end;
        let forgotten = self.followers.iter_mut().find(|follower| follower.node == node);
        if let Some(follower) = forgotten {
            let awaited = follower.awaited;
            *follower = Follower { awaited, ..Follower::new(node, log_end, now_ms) };
        }
    }

    /// The quorum has refused the proposal based on `version`.
    pub fn proposal_refused(&mut self, version: u64) {
        self.in_sync.refused(version);
        self.in_sync_changed();
    }

    /// For each follower: its node, how many offsets it lacks if it has reported, and for how many
    /// milliseconds it has lacked some.
    pub fn lags(&self, now_ms: u64) -> impl Iterator<Item = (u32, Option<i64>, u64)> {
        self.followers.iter().map(move |follower| {
            let lacks = (follower.ends != Ends::UNKNOWN).then(|| self.own.log_end - follower.ends.log_end);
            (follower.node, lacks, follower.lag.ms(now_ms))
        })
    }

    /// Whether a replica's lag is above `NEAR_MS`, so that it does not keep up.
    pub fn falls_back(&self, node: u32, now_ms: u64) -> bool {
        self.followers.iter().any(|follower| follower.node == node && follower.lag.ms(now_ms) > NEAR_MS)
    }

    /// Whether nothing changes without an event: no time limit runs, and no proposal is open. Then
    /// [`Leader::review`] is needed only after the next event, which may also be that a node stops or resumes
    /// sending.
    pub fn is_settled(&self) -> bool {
        let is_settled = |follower: &Follower| match self.is_member(follower.node) {
            true => follower.lag.is_none() && follower.awaited == Some(follower.attachment.incarnation),
            // The high watermark waits for some replicas that are about to join.
            false => follower.awaited.is_none() && !follower.may_end_probation(),
        };
        !self.in_sync.is_pending() && self.followers.iter().all(is_settled)
    }

    fn is_member(&self, node: u32) -> bool {
        self.in_sync.members().iter().any(|member| member.node == node)
    }

    fn must_leave(&self, follower: &Follower, now_ms: u64) -> bool {
        // A later incarnation has attached, so the awaited one will not report again.
        let is_gone = follower.awaited.is_some_and(|awaited| awaited < follower.attachment.incarnation);
        is_gone || follower.lag.ms(now_ms) > MAX_LAG_MS
    }

    /// A member may be elected at once, so it must have all acknowledged records: those of this leader, up to
    /// the high watermark, and those of earlier leaders. A new leader does not know how many those are, but
    /// its own log contains all of them.
    fn may_join(&self, follower: &Follower, now_ms: u64) -> bool {
        let Ends { log_end, durable_end } = follower.ends;
        let has_committed = durable_end >= self.watermarks.durable_end && log_end >= self.watermarks.log_end;
        let has_earlier = durable_end >= self.election_end;
        follower.is_attached
            && follower.lag.ms(now_ms) <= MAX_LAG_MS
            && (has_committed || mutant("isr-joined-early"))
            && (has_earlier || mutant("isr-joined-below-election-end"))
    }

    /// Makes the high watermark wait for replicas that have almost caught up, as if they were members. Under
    /// steady load, a replica's report is always older than the leader's last sync. So without this, a
    /// replica outside the set would never reach the high watermark.
    fn wait_for_the_near(&mut self, now_ms: u64, is_silent: impl Fn(u32) -> bool) {
        for at in 0..self.followers.len() {
            let follower = &self.followers[at];
            let is_near = follower.is_attached && follower.lag.ms(now_ms) <= NEAR_MS;
            let has_earlier = follower.ends.durable_end >= follower.measured_from;
            let stays_out = is_silent(follower.node) || self.is_on_probation(follower, now_ms);
            if follower.awaited.is_none() && is_near && has_earlier && !stays_out {
                self.followers[at].awaited = Some(follower.attachment.incarnation);
                self.is_alone = false;
            }
        }
    }

    fn in_sync_changed(&mut self) {
        let me = self.node;
        assert!(self.is_member(me), "node {me} leads, and is not in sync");
        for follower in &mut self.followers {
            follower.awaited = self.in_sync.awaited(follower.node);
            if follower.awaited.is_some() && !self.in_sync.is_pending() {
                follower.stalls.probation.end();
            }
        }
        let is_awaited = |follower: &Follower| follower.awaited.is_some();
        self.is_alone = !self.in_sync.is_too_small() && !self.followers.iter().any(is_awaited);
        self.advance();
    }

    fn advance(&mut self) {
        if self.in_sync.is_too_small() && !mutant("hw-without-min-insync") {
            return;
        }
        let mut least = self.own;
        for follower in &self.followers {
            let Some(awaited) = follower.awaited else { continue };
            let ends = follower.counted(awaited);
            least.log_end = least.log_end.min(ends.log_end);
            least.durable_end = least.durable_end.min(ends.durable_end);
        }
        // A follower that is about to join may still be below the high watermark.
        self.watermarks.log_end = self.watermarks.log_end.max(least.log_end);
        self.watermarks.durable_end = self.watermarks.durable_end.max(least.durable_end);
    }
}

/// Compares both logs, and decides where the follower continues.
fn answer((level, epoch): (Level, i32), ours: &Log<'_>, theirs: &Log<'_>) -> Answer {
    let their_end = theirs.ends.log_end;
    let common = common_end(ours.epochs, ours.ends.log_end, theirs.epochs, their_end);
    let has_all_epochs = ours.epochs.first().is_some_and(|first| epoch - first.epoch < MAX_EPOCHS as i32 - 1);
    let equal_until = match (common, level) {
        (Some(end), _) => end,
        // No epoch can have been merged, so the logs differ wherever both have records. If some of those are
        // committed, this leader has lost them, and the follower refuses the cut.
        (None, Level::Disk) if has_all_epochs => theirs.high_watermark.min(ours.start.max(theirs.start)),
        // All logs have the same committed records on disk. A replica without a common epoch was offline for
        // a long time. It has no committed records above its own high watermark.
        (None, Level::Disk) => theirs.high_watermark,
        // Records that were committed in memory are lost if all members have crashed.
        (None, Level::Memory) => theirs.start,
    };
    // The last two cases need the ack level `memory`: the leader has crashed and lost records.
    if equal_until < ours.start || equal_until < theirs.start || equal_until > ours.ends.log_end {
        Answer::ResetAt(ours.start)
    } else if equal_until < their_end {
        Answer::CutTo(equal_until)
    } else {
        Answer::From(equal_until)
    }
}
