//! A follower of one partition. It makes its log a prefix of the leader's log, and keeps it so.
//!
//! Invariants:
//! - The follower accepts a batch only while it is attached, which means that the leader has compared the two
//!   logs. The batch must begin at the log's end. Its epoch must not be lower than the last one, nor higher
//!   than the leader's.
//! - The high watermark is the smaller of two offsets: the high watermark that the leader reported in this
//!   attachment, and the follower's own end. So it covers no record that the leader may still cut off.
//! - A log at ack level `disk` is never cut below its own high watermark, because those records were
//!   acknowledged.

use ringlog_reactor::marks::mutant;

use crate::messages::{Answer, Attach, Attachment, Ends, Level, Log};

/// What the follower must do after the leader's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Do nothing: the answer is for an earlier attachment.
    Ignore,
    /// Wait for batches: the follower is attached.
    Follow,
    /// Cut its log to this offset, call [`Follower::cut`] and attach again.
    Cut(i64),
    /// Empty its log, which then begins at this offset. Wait until that is durable, call [`Follower::reset`]
    /// and attach again. Without the wait, a crash could undo the reset after the replica was in sync. The
    /// replica could then be elected with its old log, which ends before the first record of the others.
    Reset(i64),
    /// Attach again after a pause, or when it learns of a later leadership.
    Wait,
    /// Stop: a later start of this node has attached, or the node has no replica of this partition.
    Stop,
    /// Stop and report an error: the leader lacks acknowledged records. An operator must decide which log is
    /// kept.
    Diverged,
}

/// Why a batch is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The batch belongs to an earlier attachment. It is dropped, and the attachment continues.
    OldAttachment,
    /// The batch does not begin at the log's end. The attachment ends.
    Gap,
    /// The batch's epoch is lower than the last one, or higher than the leader's. The attachment ends.
    Epoch,
}

/// A follower of one partition.
#[derive(Debug)]
pub struct Follower {
    node: u32,
    leader_epoch: i32,
    level: Level,
    /// The last attachment that this follower began.
    attachment: Attachment,
    /// In that attachment, the leader has confirmed that this log is a prefix of its own.
    is_attached: bool,
    high_watermark: i64,
    leader_high_watermark: i64,
    leader_start: i64,
}

impl Follower {
    /// Starts to follow the leader of `leader_epoch`. `high_watermark` is the replica's own, from before.
    pub fn new(node: u32, leader_epoch: i32, level: Level, high_watermark: i64) -> Follower {
        Follower {
            node,
            leader_epoch,
            level,
            attachment: Attachment { incarnation: 0, number: 0 },
            is_attached: false,
            high_watermark,
            leader_high_watermark: 0,
            leader_start: 0,
        }
    }

    /// The epoch of the leader that this replica follows.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// The offset after the last record of this replica that may be read.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Records before this offset may be removed, because the leader has removed them. It is at most the high
    /// watermark: records that may be uncommitted are kept.
    pub fn start(&self) -> i64 {
        self.leader_start.min(self.high_watermark)
    }

    /// The attachment in which progress is reported. `None` before the leader has compared the logs.
    pub fn attachment(&self) -> Option<Attachment> {
        self.is_attached.then_some(self.attachment)
    }

    /// Begins `attachment`. Returns the request for the leader.
    ///
    /// # Panics
    /// If the attachment is not later than the last one.
    pub fn attach<'a>(&mut self, attachment: Attachment, log: Log<'a>) -> Attach<'a> {
        assert!(attachment > self.attachment, "attachments are counted up");
        self.attachment = attachment;
        self.is_attached = false;
        Attach { node: self.node, attachment, leader_epoch: self.leader_epoch, log }
    }

    /// The attachment has ended: one side has ended it, or the connection was lost.
    pub fn detach(&mut self) {
        self.is_attached = false;
    }

    /// Handles the leader's answer. `log_end` is the end of the follower's log.
    pub fn answered(&mut self, attachment: Attachment, answer: Answer, log_end: i64) -> Next {
        if attachment != self.attachment || self.is_attached {
            return Next::Ignore;
        }
        match answer {
            Answer::From(from) if from == log_end => {
                self.is_attached = true;
                self.leader_high_watermark = 0;
                Next::Follow
            }
            // A correct leader does not answer this.
            Answer::From(_) => Next::Wait,
            Answer::CutTo(to) | Answer::ResetAt(to) if self.is_committed(to) => Next::Diverged,
            Answer::CutTo(to) => Next::Cut(to),
            Answer::ResetAt(at) => Next::Reset(at),
            Answer::NotLeader { .. } => Next::Wait,
            Answer::Fenced => Next::Stop,
        }
    }

    /// Whether the records from `to` on may have been acknowledged at ack level `disk`.
    fn is_committed(&self, to: i64) -> bool {
        self.level == Level::Disk && to < self.high_watermark
    }

    /// The log was cut to `to`. At ack level `memory`, this can remove records that were readable here, if
    /// all in-sync replicas have crashed.
    pub fn cut(&mut self, to: i64) {
        assert!(!self.is_committed(to), "a cut to {to} removes acknowledged records");
        self.high_watermark = self.high_watermark.min(to);
    }

    /// The log was emptied, and begins at `at`.
    pub fn reset(&mut self, at: i64) {
        assert!(!self.is_committed(at), "a reset at {at} removes acknowledged records");
        self.high_watermark = at;
    }

    /// Checks whether a batch may be appended. The follower's log ends at `log_end` with a record of
    /// `last_epoch`.
    pub fn check_append(
        &self,
        attachment: Attachment,
        (base_offset, epoch): (i64, i32),
        (log_end, last_epoch): (i64, Option<i32>),
    ) -> Result<(), Refusal> {
        let is_current = attachment == self.attachment || mutant("old-epoch-appended");
        if !is_current || !self.is_attached {
            return Err(Refusal::OldAttachment);
        }
        if base_offset != log_end {
            return Err(Refusal::Gap);
        }
        let is_too_low = last_epoch.is_some_and(|last| epoch < last);
        if is_too_low || epoch > self.leader_epoch { Err(Refusal::Epoch) } else { Ok(()) }
    }

    /// The leader has reported its high watermark and the start of its log.
    pub fn heard(&mut self, attachment: Attachment, high_watermark: i64, start: i64, own: Ends) {
        let is_current = attachment == self.attachment || mutant("old-watermark-taken");
        // Until the follower has cut its log, it has records that differ from the leader's.
        if is_current && self.is_attached {
            self.leader_high_watermark = self.leader_high_watermark.max(high_watermark);
            self.leader_start = self.leader_start.max(start);
            self.stored(own);
        }
    }

    /// The follower's own log has reached these ends.
    pub fn stored(&mut self, own: Ends) {
        let readable = self.leader_high_watermark.min(own.at(self.level));
        if self.is_attached {
            self.high_watermark = self.high_watermark.max(readable);
        }
    }
}
