//! A model replica of one log. It does what the code under test returns, and reports to the checker.

use ringlog_replication::follower::{Follower, Next, Refusal};
use ringlog_replication::leader::{Leader, Leadership};
use ringlog_replication::messages::{Answer, Attach, Attachment, Ends, Level, Log};

use super::controller::PartitionState;
use super::dice::Dice;
use super::links::{Frame, Links};
use super::log::{ModelLog, Record, index, offset};
use super::truth::Truth;
use super::{Seen, Setup};

/// What a leader has sent to a follower.
#[derive(Debug)]
struct Feed {
    follower: u32,
    connection: u64,
    attachment: Attachment,
    next: usize,
    /// The last high watermark and start that were sent to the follower.
    sent: (i64, i64),
}

#[derive(Debug)]
pub enum Role {
    None,
    Leads(Leader),
    Follows { leader: u32, machine: Follower, connection: u64, is_waiting: bool },
}

pub struct Replica {
    id: u32,
    incarnation: u64,
    pub log: ModelLog,
    pub role: Role,
    high_watermark: i64,
    attachments: u64,
    /// The last report that was sent to the leader.
    reported: Option<(Attachment, Ends)>,
    feeds: Vec<Feed>,
    /// Records before this offset have been checked.
    checked: usize,
}

impl Replica {
    pub fn new(id: u32, log: ModelLog) -> Replica {
        Replica {
            id,
            incarnation: 1,
            high_watermark: offset(log.end()),
            log,
            role: Role::None,
            attachments: 0,
            reported: None,
            feeds: Vec::new(),
            checked: 0,
        }
    }

    pub fn crash(&mut self, dice: &mut Dice) {
        self.role = Role::None;
        self.feeds.clear();
        self.log.crash(dice);
        // The storage keeps only a lower bound of the high watermark, which can be old.
        let start = self.log.start();
        let known = index(self.high_watermark).clamp(start, self.log.end());
        self.high_watermark = offset(if dice.one_in(2) { start } else { dice.between(start, known) });
    }

    pub fn lose_disk(&mut self) {
        self.log.lose();
        self.high_watermark = 0;
    }

    pub fn start(&mut self, incarnation: u64) {
        (self.incarnation, self.attachments) = (incarnation, 0);
    }

    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// The epoch of the last leadership that this node has heard of.
    pub fn leader_epoch(&self) -> Option<i32> {
        match &self.role {
            Role::None => None,
            Role::Leads(leader) => Some(leader.leader_epoch()),
            Role::Follows { machine, .. } => Some(machine.leader_epoch()),
        }
    }

    /// The metadata has another leader, or another in-sync set. Returns whether this node starts to lead.
    /// A further log gets the role of the `first` one, which has the new metadata already.
    pub fn hear(&mut self, state: PartitionState, first: Option<&Role>, setup: &Setup, now_ms: u64) -> bool {
        let epoch = state.leader_epoch;
        match &mut self.role {
            Role::Leads(leader) if state.leader == Some(self.id) && leader.leader_epoch() == epoch => {
                let followers: Vec<u32> = (0..setup.nodes).filter(|node| *node != self.id).collect();
                leader.replicas_committed(&followers, state.in_sync, setup.minimum.clone(), now_ms);
                return false;
            }
            Role::Follows { leader, machine, .. }
                if state.leader == Some(*leader) && machine.leader_epoch() == epoch =>
            {
                return false;
            }
            _ => {}
        }
        self.feeds.clear();
        let high_watermark = self.high_watermark;
        // Records that were only in memory may be lost. A follower learns that from its next leader.
        let may_be_lost = setup.level == Level::Memory && state.leader != Some(self.id);
        self.checked = if may_be_lost { index(high_watermark) } else { 0 };
        self.role = match state.leader {
            None => Role::None,
            Some(_) if let Some(Role::Leads(first)) = first => {
                Role::Leads(first.beside(&self.log.summary(high_watermark), setup.level, now_ms))
            }
            Some(leader) if leader == self.id => {
                let leadership = Leadership {
                    node: self.id,
                    leader_epoch: epoch,
                    level: setup.level,
                    minimum: setup.minimum.clone(),
                    followers: (0..setup.nodes).filter(|node| *node != self.id).collect(),
                    in_sync: state.in_sync,
                };
                Role::Leads(Leader::new(leadership, &self.log.summary(high_watermark), now_ms))
            }
            Some(leader) => {
                let machine = Follower::new(self.id, epoch, setup.level, high_watermark);
                Role::Follows { leader, machine, connection: 0, is_waiting: false }
            }
        };
        matches!(self.role, Role::Leads(_))
    }

    pub fn produce(&mut self, numbers: &mut u32, dice: &mut Dice, now_ms: u64, seen: &mut Seen) {
        let Role::Leads(leader) = &mut self.role else { return };
        if leader.admit().is_err() {
            seen.count("produce refused: not enough replicas");
            return;
        }
        // After a large batch, a follower needs many messages to catch up.
        let most = if dice.one_in(16) { 60 } else { 4 };
        for _ in 0..dice.between(1, most) {
            *numbers += 1;
            self.log.append(Record { epoch: leader.leader_epoch(), number: *numbers });
        }
        leader.appended(offset(self.log.end()), now_ms);
    }

    /// The node's journal is synced up to some offset.
    pub fn sync(&mut self, links: &mut Links, dice: &mut Dice) {
        let ends = self.log.ends();
        let from = index(ends.durable_end);
        self.log.sync(if dice.one_in(3) { dice.between(from, self.log.end()) } else { self.log.end() });
        let ends = self.log.ends();
        if let Role::Leads(leader) = &mut self.role {
            leader.synced(ends.durable_end);
        }
        self.report(links, dice);
    }

    fn report(&mut self, links: &mut Links, dice: &mut Dice) {
        let ends = self.log.ends();
        if let Role::Follows { machine, connection, .. } = &mut self.role {
            machine.stored(ends);
            if let Some(attachment) = machine.attachment()
                && self.reported != Some((attachment, ends))
            {
                self.reported = Some((attachment, ends));
                links.send(*connection, true, Frame::Progress { attachment, ends });
                if dice.one_in(32) {
                    // Sends a report of an earlier incarnation, which had the lost disk, or more in memory.
                    let attachment = Attachment { incarnation: attachment.incarnation - 1, ..attachment };
                    let end = ends.log_end + 4;
                    let ends = Ends { log_end: end, durable_end: end };
                    links.send(*connection, true, Frame::Progress { attachment, ends });
                }
            }
        }
    }

    pub fn attach(&mut self, links: &mut Links, dice: &mut Dice) {
        let Role::Follows { leader, machine, connection, is_waiting } = &mut self.role else { return };
        if (*is_waiting && !dice.one_in(16)) || (machine.attachment().is_some() && !dice.one_in(64)) {
            return;
        }
        if !links.is_open(*connection) {
            *connection = links.connect(self.id, *leader);
        }
        self.attachments += 1;
        let attachment = Attachment { incarnation: self.incarnation, number: self.attachments };
        let Attach { leader_epoch, log, .. } =
            machine.attach(attachment, self.log.summary(self.high_watermark));
        let Log { start, high_watermark, ends, epochs } = log;
        let epochs = epochs.to_vec();
        *is_waiting = true;
        links.send(
            *connection,
            true,
            Frame::Attach { attachment, leader_epoch, start, high_watermark, ends, epochs },
        );
    }

    /// Sends a follower some of the records that it lacks, or the high watermark.
    pub fn feed(&mut self, links: &mut Links, dice: &mut Dice) {
        if self.feeds.is_empty() {
            return;
        }
        let at = dice.below(self.feeds.len());
        let feed = &mut self.feeds[at];
        if links.waiting(feed.connection) > 8 {
            return;
        }
        if feed.next < self.log.start() {
            // Retention has removed the next records for the follower, so it will be reset.
            links.close(feed.connection, dice);
            return;
        }
        let (attachment, base_offset) = (feed.attachment, feed.next);
        let end = (base_offset + dice.between(1, 6)).min(self.log.end());
        if base_offset < end {
            let records = self.log.records()[base_offset..end].to_vec();
            links.send(feed.connection, false, Frame::Append { attachment, base_offset, records });
            feed.next = end;
        }
        let (high_watermark, start) = (self.high_watermark, offset(self.log.start()));
        if feed.sent != (high_watermark, start) {
            feed.sent = (high_watermark, start);
            links.send(feed.connection, false, Frame::Watermarks { attachment, high_watermark, start });
        }
        if dice.one_in(32) {
            // On the wire, the number of an attachment is used again. This batch was meant for another
            // partition.
            let attachment = Attachment { number: attachment.number - 1, ..attachment };
            let (end, epoch) = (self.log.end(), self.log.last_epoch().unwrap_or_default());
            let frame = if dice.one_in(2) {
                Frame::Watermarks { attachment, high_watermark: offset(end), start: 0 }
            } else {
                let records = vec![Record { epoch, number: u32::MAX }];
                Frame::Append { attachment, base_offset: feed.next, records }
            };
            links.send(feed.connection, false, frame);
        }
    }

    /// Handles a follower's frame.
    pub fn lead(
        &mut self,
        (follower, connection): (u32, u64),
        frame: Frame,
        links: &mut Links,
        now_ms: u64,
        seen: &mut Seen,
    ) {
        let start = offset(self.log.start());
        match (frame, &mut self.role) {
            (Frame::Progress { attachment, ends }, Role::Leads(leader)) => {
                let is_sound = leader.progress(follower, attachment, ends, now_ms);
                if !is_sound {
                    seen.count("report that cannot be");
                }
            }
            (
                Frame::Attach { attachment, leader_epoch, start: their_start, high_watermark, ends, epochs },
                Role::Leads(leader),
            ) => {
                let log = Log { start: their_start, high_watermark, ends, epochs: &epochs };
                let attach = Attach { node: follower, attachment, leader_epoch, log };
                let answer = leader.attach(&attach, &self.log.summary(self.high_watermark), now_ms);
                if let Answer::From(from) = answer {
                    self.feeds.retain(|feed| feed.follower != follower);
                    self.feeds.push(Feed {
                        follower,
                        connection,
                        attachment,
                        next: index(from),
                        sent: (0, 0),
                    });
                }
                let high_watermark = leader.high_watermark();
                links.send(connection, false, Frame::Attached { attachment, answer, high_watermark, start });
            }
            (Frame::Attach { attachment, leader_epoch, .. }, _) => {
                let answer = Answer::NotLeader { leader_epoch };
                links.send(
                    connection,
                    false,
                    Frame::Attached { attachment, answer, high_watermark: 0, start: 0 },
                );
            }
            _ => {}
        }
    }

    /// Handles a leader's frame.
    pub fn follow(
        &mut self,
        frame: Frame,
        links: &mut Links,
        level: Level,
        seen: &mut Seen,
        dice: &mut Dice,
    ) {
        let Role::Follows { machine, connection, is_waiting, .. } = &mut self.role else { return };
        match frame {
            Frame::Attached { attachment, answer, high_watermark, start } => {
                let next = machine.answered(attachment, answer, offset(self.log.end()));
                machine.heard(attachment, high_watermark, start, self.log.ends());
                *is_waiting &= next == Next::Ignore;
                match next {
                    Next::Cut(to) => {
                        seen.count("cut");
                        machine.cut(to);
                        self.log.cut(index(to));
                    }
                    Next::Reset(at) => {
                        seen.count("reset");
                        machine.reset(at);
                        self.log.reset(index(at));
                    }
                    Next::Stop => panic!("node {} is fenced, but no other node has its number", self.id),
                    Next::Diverged => panic!("node {} would lose acknowledged records", self.id),
                    Next::Ignore | Next::Follow | Next::Wait => {}
                }
            }
            Frame::Append { attachment, base_offset, records } => {
                for (at, record) in (base_offset..).zip(records) {
                    let ours = (offset(self.log.end()), self.log.last_epoch());
                    match machine.check_append(attachment, (offset(at), record.epoch), ours) {
                        Ok(()) => self.log.append(record),
                        Err(Refusal::OldAttachment) => {
                            seen.count("batch of an old attachment dropped");
                            return;
                        }
                        Err(refusal) => {
                            seen.count(if refusal == Refusal::Gap {
                                "batch after a gap"
                            } else {
                                "batch of a wrong epoch"
                            });
                            machine.detach();
                            links.close(*connection, dice);
                            return;
                        }
                    }
                }
                machine.stored(self.log.ends());
                if level == Level::Memory {
                    self.report(links, dice);
                }
            }
            Frame::Watermarks { attachment, high_watermark, start } => {
                machine.heard(attachment, high_watermark, start, self.log.ends());
                let start = machine.start().min(self.log.ends().durable_end);
                self.log.advance_start(index(start));
            }
            Frame::Attach { .. } | Frame::Progress { .. } => unreachable!("a leader sends none"),
        }
    }

    /// A connection has ended, for both nodes.
    pub fn disconnected(&mut self, ended: u64, now_ms: u64) {
        match &mut self.role {
            Role::Leads(leader) => {
                for feed in self.feeds.iter().filter(|feed| feed.connection == ended) {
                    leader.detach(feed.follower, feed.attachment, now_ms);
                }
                self.feeds.retain(|feed| feed.connection != ended);
            }
            Role::Follows { machine, connection, is_waiting, .. } if *connection == ended => {
                machine.detach();
                *is_waiting = false;
            }
            _ => {}
        }
    }

    /// The leader removes old records.
    pub fn retain(&mut self, dice: &mut Dice) {
        if matches!(self.role, Role::Leads(_)) {
            let may_go = index(self.high_watermark.min(self.log.ends().durable_end));
            let start = self.log.start();
            self.log.advance_start(dice.between(start, may_go.max(start)));
        }
    }

    /// Compares the records that the node shows with the acknowledged ones.
    pub fn check(&mut self, truth: &mut Truth) {
        let (high_watermark, epoch) = match &self.role {
            Role::None => return,
            Role::Leads(leader) => (leader.high_watermark(), leader.leader_epoch()),
            Role::Follows { machine, .. } => (machine.high_watermark(), machine.leader_epoch()),
        };
        self.high_watermark = high_watermark;
        let to = index(high_watermark);
        let from = self.checked.min(to);
        if let Role::Leads(leader) = &self.role {
            let disk_end = index(leader.watermarks().durable_end);
            truth.acknowledged((self.id, epoch), &self.log, (from, to), disk_end);
        } else if from < to {
            truth.readable(epoch, &self.log, (from, to));
        }
        self.checked = to;
    }
}
