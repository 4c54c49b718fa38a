//! A node: the state machine under test, and a simple replication of its log.

use std::time::Duration;

use ringlog_replication::quorum::election::Quorum;
use ringlog_replication::quorum::message::{Action, Event, Message, Role};
use ringlog_replication::quorum::voter::{Epoch, LogEnd, Offset, Voter};

use ringlog_reactor::marks::reached;

use super::below;
use super::disk::{Content, Disk, Entry, Log};
use super::witness::Witness;

/// A message between nodes.
#[derive(Clone, Debug)]
pub enum Packet {
    Quorum(Message),
    Fetch {
        number: u64,
        epoch: Epoch,
        end: LogEnd,
    },
    Fetched {
        number: u64,
        epoch: Epoch,
        entries: Vec<Entry>,
        high_watermark: Offset,
    },
    /// The leader's log begins after the end of the follower's log.
    Snapshot {
        number: u64,
        log: Log,
    },
    CutTo {
        number: u64,
        to: Offset,
    },
    Progress {
        epoch: Epoch,
        durable_end: Offset,
    },
    /// Sent by a node that does not know the leader.
    WhoLeads,
    Leader {
        epoch: Epoch,
        leader: Voter,
    },
}

/// A request of a node to the simulation.
pub enum Wish {
    Send(Voter, Packet),
    /// Replace the file `quorum`, perhaps with one that contains a vote for another node.
    Persist {
        gives_vote: bool,
    },
}

/// The part of the simulation that a node uses.
pub struct Scene {
    pub now: Duration,
    /// The upper bound of the random part of time-outs. If it is small, voters start elections at the same
    /// time.
    pub spread: u64,
    /// The most entries in one answer.
    pub batch: usize,
    pub witness: Witness,
    pub wishes: Vec<Wish>,
    /// Whether to print each event.
    pub is_verbose: bool,
}

impl Scene {
    pub fn print(&self, node: Voter, what: &dyn std::fmt::Debug) {
        if self.is_verbose {
            println!("{:>9.3} node {}/{}: {what:?}", self.now.as_secs_f64(), node.node, node.data);
        }
    }
}

pub struct Node {
    pub me: Voter,
    pub disk: Disk,
    pub life: Option<Life>,
    /// How many times the node was started.
    pub lives: u32,
    pub is_syncing: bool,
    /// The node's log cannot be read any more. It is emptied once the file `quorum` records the loss.
    pub is_log_damaged: bool,
}

/// The state that is lost in a crash.
pub struct Life {
    pub quorum: Quorum,
    pub log: Log,
    pub role: Role,
    applied: Offset,
    /// The number of the last fetch. Only its answer is accepted, and only once.
    fetch: Option<u64>,
    /// Whether the log is a prefix of the leader's log.
    is_attached: bool,
}

impl Node {
    pub fn new(me: Voter) -> Node {
        Node { me, disk: Disk::default(), life: None, lives: 0, is_syncing: false, is_log_damaged: false }
    }

    pub fn start(&mut self, scene: &Scene) {
        let log = self.disk.crash();
        let (ballot, voters) = (self.disk.ballot(), log.voter_entries());
        scene.print(self.me, &("starts", &ballot, log.end(), &voters));
        let quorum = Quorum::new(self.me, ballot, log.end(), voters);
        self.life = Some(Life { quorum, log, role: Role::Idle, applied: 0, fetch: None, is_attached: false });
        self.lives += 1;
        self.is_syncing = false;
    }

    /// Gives an event to the state machine, and executes the actions.
    pub fn step(&mut self, scene: &mut Scene, event: Event) {
        let Some(life) = &mut self.life else { return };
        let (mut leads, mut follows, role) = (None, false, life.role);
        for action in life.quorum.step(scene.now, below(scene.spread), event) {
            scene.print(self.me, &action);
            match action {
                Action::Persist(ballot) => {
                    let gives_vote = ballot.voted_for.is_some_and(|voter| voter != self.me);
                    self.disk.replace_ballot(ballot);
                    scene.wishes.push(Wish::Persist { gives_vote });
                }
                Action::Send { to, message } => scene.wishes.push(Wish::Send(to, Packet::Quorum(message))),
                Action::Become(role) => {
                    (life.role, life.fetch, life.is_attached) = (role, None, false);
                    follows = matches!(role, Role::Follow { .. });
                    if let Role::Lead { epoch } = role {
                        scene.witness.leads(epoch, self.me, &life.log);
                        leads = Some(epoch);
                    }
                }
            }
        }
        let high_watermark = life.quorum.high_watermark();
        if high_watermark > life.applied {
            life.applied = high_watermark;
            match role {
                // The node may have resigned in this step.
                Role::Lead { epoch } => scene.witness.committed(epoch, &life.log, high_watermark),
                _ => scene.witness.applied(&life.log, high_watermark),
            }
        }
        if let Some(epoch) = leads {
            self.append(scene, epoch, Content::Leader(self.me));
        }
        if follows {
            self.fetch(scene);
        }
    }

    /// Appends an entry as the leader.
    pub fn append(&mut self, scene: &mut Scene, epoch: Epoch, content: Content) {
        let life = self.life.as_ref().expect("it is up");
        let entry = life.log.next(epoch, content);
        self.take(scene, entry);
    }

    fn take(&mut self, scene: &mut Scene, entry: Entry) {
        let life = self.life.as_mut().expect("it is up");
        let offset = life.log.end().offset;
        scene.print(self.me, &(offset, &entry));
        scene.witness.appended(offset, &entry);
        self.disk.append(entry.clone());
        life.log.push(entry.clone());
        self.log_changed(scene);
        if let Content::Voters(voters) = entry.content {
            self.step(scene, Event::VotersAppended { offset, voters });
        }
    }

    /// Notifies the state machine and the leader.
    pub fn log_changed(&mut self, scene: &mut Scene) {
        let Some(life) = self.life.as_ref().filter(|_| !self.is_log_damaged) else { return };
        let event = Event::LogChanged { end: life.log.end(), durable_end: self.disk.durable_end() };
        self.step(scene, event);
        self.report(scene);
    }

    /// Whether the node has lost its log, so that it must not vote.
    pub fn lacks_log(&self) -> bool {
        self.is_log_damaged || self.disk.ballot.lacks_log
    }

    /// The file `quorum` was written. A corrupt log may be emptied then.
    pub fn ballot_replaced(&mut self, scene: &mut Scene) {
        self.disk.ballot_replaced();
        self.step(scene, Event::Persisted);
        if let Some(life) = self.life.as_mut().filter(|_| self.is_log_damaged && self.disk.ballot.lacks_log) {
            life.log = Log::default();
            self.disk.install(Log::default());
            self.is_log_damaged = false;
            self.log_changed(scene);
            self.fetch(scene);
        }
    }

    /// Takes a snapshot of all applied entries, and removes those entries.
    pub fn take_snapshot(&mut self) {
        if let Some(life) = self.life.as_mut().filter(|_| !self.is_log_damaged) {
            let end = life.quorum.high_watermark();
            let last = life.log.voter_entries().into_iter().rfind(|entry| entry.offset < end);
            // The founders are in no entry, and the file `quorum` can be ahead of the log after a start.
            let stored = self.disk.ballot().committed;
            let committed = last.filter(|entry| entry.offset > stored.offset).unwrap_or(stored);
            life.log = life.log.with_snapshot(end, committed.voters);
            self.disk.install(life.log.clone());
        }
    }

    fn report(&self, scene: &mut Scene) {
        let Some(life) = &self.life else { return };
        if let Role::Follow { epoch, leader } = life.role
            && life.is_attached
        {
            let progress = Packet::Progress { epoch, durable_end: self.disk.durable_end() };
            scene.wishes.push(Wish::Send(leader, progress));
        }
    }

    /// Asks the leader for more entries.
    pub fn fetch(&mut self, scene: &mut Scene) {
        let Some(life) = self.life.as_mut().filter(|_| !self.is_log_damaged) else { return };
        if let Role::Follow { epoch, leader } = life.role {
            let number = below(u64::MAX);
            life.fetch = Some(number);
            scene.wishes.push(Wish::Send(leader, Packet::Fetch { number, epoch, end: life.log.end() }));
        }
    }

    pub fn receive(&mut self, scene: &mut Scene, from: Voter, packet: Packet) {
        let Some(life) = &mut self.life else { return };
        match packet {
            Packet::Quorum(message) => self.step(scene, Event::Received { from, message }),
            Packet::Leader { epoch, leader } => {
                self.step(scene, Event::Received { from: leader, message: Message::Leading { epoch } });
            }
            Packet::Progress { epoch, durable_end } => {
                self.step(scene, Event::Progress { from, epoch, durable_end });
            }
            Packet::Fetch { number, epoch, end } => {
                if life.role == (Role::Lead { epoch }) {
                    scene.wishes.push(Wish::Send(from, life.serve(scene.batch, number, epoch, end)));
                }
            }
            Packet::WhoLeads => {
                if let (epoch, Some(leader)) = life.quorum.leader() {
                    scene.wishes.push(Wish::Send(from, Packet::Leader { epoch, leader }));
                }
            }
            Packet::Fetched { number, epoch, entries, high_watermark } if life.fetch == Some(number) => {
                life.fetch = None;
                life.is_attached = true;
                let is_behind = !entries.is_empty();
                entries.into_iter().for_each(|entry| self.take(scene, entry));
                self.step(scene, Event::Received { from, message: Message::Leading { epoch } });
                self.step(scene, Event::HighWatermark(high_watermark));
                self.report(scene);
                if is_behind {
                    self.fetch(scene);
                }
            }
            Packet::CutTo { number, to } if life.fetch == Some(number) => {
                life.fetch = None;
                scene.print(self.me, &("cut to", to));
                life.log.cut(to);
                self.disk.cut(to);
                self.log_changed(scene);
                self.fetch(scene);
            }
            Packet::Snapshot { number, log } if life.fetch == Some(number) => {
                scene.print(self.me, &("snapshot", log.begins));
                reached("snapshot installed");
                life.fetch = None;
                let event = Event::SnapshotInstalled { end: log.begins, voters: log.voters.clone() };
                life.log = log.clone();
                self.disk.install(log);
                self.step(scene, event);
                self.fetch(scene);
            }
            Packet::Fetched { .. } | Packet::CutTo { .. } | Packet::Snapshot { .. } => (),
        }
    }
}

impl Life {
    /// Answers a follower with the entries after its log, or with the offset where its log differs.
    fn serve(&self, batch: usize, number: u64, epoch: Epoch, end: LogEnd) -> Packet {
        let (log, from) = (&self.log, end.offset);
        let begins = log.begins.offset;
        if from >= begins && from <= log.end().offset && log.epoch(from) == end.epoch {
            let entries = log.from(from).iter().take(batch).cloned().collect();
            return Packet::Fetched { number, epoch, entries, high_watermark: self.quorum.high_watermark() };
        }
        let same = log.from(begins).partition_point(|entry| entry.epoch <= end.epoch) as Offset;
        let to = (begins + same).min(from - 1);
        // The entries before the snapshot are not known any more. If the other log differs there, it must be
        // replaced completely.
        if to < begins || end.epoch < log.begins.epoch {
            return Packet::Snapshot { number, log: log.snapshot() };
        }
        Packet::CutTo { number, to }
    }
}
