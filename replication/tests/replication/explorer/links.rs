//! A model of connections. They deliver in order, and can break at any time. Some of the frames that were
//! sent before may still arrive, even after the follower has connected again.

use std::collections::VecDeque;

use ringlog_replication::epochs::EpochStart;
use ringlog_replication::messages::{Answer, Attachment, Ends};

use super::dice::Dice;
use super::log::Record;

#[derive(Debug)]
pub enum Frame {
    Attach {
        attachment: Attachment,
        leader_epoch: i32,
        start: i64,
        high_watermark: i64,
        ends: Ends,
        epochs: Vec<EpochStart>,
    },
    Attached {
        attachment: Attachment,
        answer: Answer,
        high_watermark: i64,
        start: i64,
    },
    Append {
        attachment: Attachment,
        base_offset: usize,
        records: Vec<Record>,
    },
    Watermarks {
        attachment: Attachment,
        high_watermark: i64,
        start: i64,
    },
    Progress {
        attachment: Attachment,
        ends: Ends,
    },
}

/// A follower's connection to a leader.
#[derive(Debug)]
pub struct Connection {
    pub id: u64,
    pub follower: u32,
    pub leader: u32,
    to_leader: VecDeque<Frame>,
    to_follower: VecDeque<Frame>,
    is_open: bool,
}

#[derive(Debug, Default)]
pub struct Links {
    connections: Vec<Connection>,
    count: u64,
}

/// A frame that reaches a node.
#[derive(Debug)]
pub struct Arrival {
    pub connection: u64,
    pub follower: u32,
    pub leader: u32,
    pub at_leader: bool,
    /// `None`: the connection has ended.
    pub frame: Option<Frame>,
}

impl Links {
    pub fn connect(&mut self, follower: u32, leader: u32) -> u64 {
        self.count += 1;
        let queue = VecDeque::new;
        let (to_leader, to_follower) = (queue(), queue());
        self.connections.push(Connection {
            id: self.count,
            follower,
            leader,
            to_leader,
            to_follower,
            is_open: true,
        });
        self.count
    }

    fn find(&mut self, id: u64) -> Option<&mut Connection> {
        self.connections.iter_mut().find(|connection| connection.id == id)
    }

    pub fn is_open(&self, id: u64) -> bool {
        self.connections.iter().any(|connection| connection.id == id && connection.is_open)
    }

    /// Sends a frame. On a broken connection it is lost.
    pub fn send(&mut self, id: u64, to_leader: bool, frame: Frame) {
        if let Some(connection) = self.find(id).filter(|connection| connection.is_open) {
            let queue = if to_leader { &mut connection.to_leader } else { &mut connection.to_follower };
            queue.push_back(frame);
        }
    }

    /// How many frames are on the way from a leader to a follower. The leader waits when the socket is full.
    pub fn waiting(&mut self, id: u64) -> usize {
        self.find(id).map_or(usize::MAX, |connection| connection.to_follower.len())
    }

    pub fn break_one(&mut self, dice: &mut Dice) {
        if !self.connections.is_empty() {
            let at = dice.below(self.connections.len());
            self.connections[at].end(dice);
        }
    }

    pub fn close(&mut self, id: u64, dice: &mut Dice) {
        if let Some(connection) = self.find(id) {
            connection.end(dice);
        }
    }

    /// A node's process has ended. It receives nothing more, but what it has sent may still arrive.
    pub fn crash(&mut self, node: u32, dice: &mut Dice) {
        for connection in &mut self.connections {
            if connection.follower == node || connection.leader == node {
                connection.end(dice);
            }
            if connection.follower == node {
                connection.to_follower.clear();
            }
            if connection.leader == node {
                connection.to_leader.clear();
            }
        }
    }

    /// Delivers the next frame of any connection, in either direction. If `late`, it is from a broken
    /// connection.
    pub fn deliver(&mut self, late: bool, dice: &mut Dice) -> Option<Arrival> {
        let count = self.connections.len();
        let first = dice.below(count.max(1));
        let is_due = |connection: &Connection| {
            let is_idle = connection.to_leader.is_empty() && connection.to_follower.is_empty();
            connection.is_open != late && (late || !is_idle)
        };
        let at = (0..count).map(|at| (first + at) % count).find(|at| is_due(&self.connections[*at]))?;
        let connection = &mut self.connections[at];
        let (to_leader, to_follower) = (connection.to_leader.len(), connection.to_follower.len());
        let Connection { id, follower, leader, .. } = *connection;
        if to_leader + to_follower == 0 {
            self.connections.swap_remove(at);
            return Some(Arrival { connection: id, follower, leader, at_leader: false, frame: None });
        }
        let at_leader = to_follower == 0 || (to_leader > 0 && dice.one_in(2));
        let queue = if at_leader { &mut connection.to_leader } else { &mut connection.to_follower };
        Some(Arrival { connection: id, follower, leader, at_leader, frame: queue.pop_front() })
    }
}

impl Connection {
    fn end(&mut self, dice: &mut Dice) {
        self.is_open = false;
        for queue in [&mut self.to_leader, &mut self.to_follower] {
            let arriving = dice.between(0, queue.len());
            queue.truncate(arriving);
        }
    }
}
