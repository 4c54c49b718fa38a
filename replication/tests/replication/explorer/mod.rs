//! Random runs of the replicas of one partition. The real leader and follower run on models of logs, disks,
//! connections and the metadata quorum. Any event can follow any other. After each event, the records that
//! each node shows are compared with those that were acknowledged.
//!
//! If the partition has several logs, each has its own connections and its own syncs. So they drift apart
//! more than in a broker.
//!
//! A run depends only on its seed.

mod controller;
mod dice;
mod links;
mod log;
mod node;
mod replica;
mod truth;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use ringlog_replication::isr::Proposal;
use ringlog_replication::leader::{MAX_LAG_MS, MAX_SILENCE_MS, remove_stalled_from_logs, review_logs};
use ringlog_replication::messages::Level;
use ringlog_replication::minimum::Minimum;

use controller::Controller;
use dice::Dice;
use links::{Frame, Links};
use log::{ModelLog, Record, offset};
use node::{News, Node};
use replica::Replica;
use truth::Truth;

/// How many events with faults come before the replicas must recover.
const STORM: usize = 600;
/// The most events without faults until all replicas must be in sync. Nearly all runs need less than a tenth.
const CALM: usize = 60_000;

/// The events of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    Sync,
    Feed,
    Attach,
    News,
    Deliver,
    /// Delivers a frame of a broken connection.
    DeliverLate,
    Request,
    Tick,
    Produce,
    BreakConnection,
    Crash,
    PowerFailure,
    Start,
    Fence,
    Unfence,
    Retain,
    LoseDisk,
}

/// All events and their rates. Those from `Produce` on happen only in a storm.
const EVENTS: [(Event, usize); 17] = [
    (Event::Sync, 480),
    (Event::Feed, 640),
    (Event::Attach, 240),
    (Event::News, 320),
    (Event::Deliver, 960),
    (Event::DeliverLate, 60),
    (Event::Request, 240),
    (Event::Tick, 160),
    (Event::Produce, 480),
    (Event::BreakConnection, 25),
    (Event::Crash, 12),
    (Event::PowerFailure, 8),
    (Event::Start, 25),
    (Event::Fence, 8),
    (Event::Unfence, 16),
    (Event::Retain, 6),
    (Event::LoseDisk, 6),
];
/// How many of the events happen without faults.
const CALM_EVENTS: usize = 8;

/// Rare states, and how often the runs have reached them.
#[derive(Debug, Default)]
pub struct Seen {
    pub marks: BTreeMap<&'static str, u64>,
    pub events: u64,
    /// How many records were acknowledged.
    pub records: usize,
}

impl Seen {
    pub fn count(&mut self, mark: &'static str) {
        *self.marks.entry(mark).or_default() += 1;
    }
}

/// The settings of a run, chosen by its seed.
#[derive(Debug)]
pub struct Setup {
    pub nodes: u32,
    pub level: Level,
    pub minimum: Minimum,
    /// The number of racks. The nodes are assigned to them in turn.
    pub racks: u32,
    /// How many logs the partition gets. It begins with one.
    pub logs: usize,
}

/// A request on its way to the metadata quorum.
#[derive(Debug, Clone)]
enum Request {
    Register { node: u32, incarnation: u64, has_lost_disk: bool },
    Propose { node: u32, incarnation: u64, proposal: Proposal },
}

struct World<'a> {
    setup: Setup,
    dice: Dice,
    nodes: Vec<Node>,
    /// The connections of each log, in the same order as `truths`.
    links: Vec<Links>,
    controller: Controller,
    requests: Vec<Request>,
    truths: Vec<Truth>,
    seen: &'a mut Seen,
    now_ms: u64,
    /// How many records were sent.
    numbers: u32,
    incarnations: u64,
    is_calm: bool,
    /// The number of events since the metadata changed or a node crashed.
    since_change: usize,
    /// The rate of each event in this storm.
    rates: [usize; EVENTS.len()],
    /// Whether to print each event.
    is_verbose: bool,
}

/// Runs one seed through some storms. Panics if a promise is broken.
pub fn walk(seed: u64, logs: usize, storms: usize, seen: &mut Seen, is_verbose: bool) {
    let mut world = World::new(seed, logs, seen, is_verbose);
    for _ in 0..storms {
        world.draw_rates();
        (0..STORM * logs).for_each(|_| world.step());
        world.heal();
    }
    world.seen.records += world.truths.iter().map(Truth::end).sum::<usize>();
}

impl World<'_> {
    fn new(seed: u64, logs: usize, seen: &mut Seen, is_verbose: bool) -> World<'_> {
        let mut dice = Dice::new(seed);
        let nodes = [1, 2, 3, 3, 3, 4, 5][dice.below(7)];
        let replicas = usize::try_from(nodes).expect("a small number");
        let min_in_sync = if dice.one_in(4) { dice.between(1, replicas) } else { replicas / 2 + 1 };
        let level = if dice.one_in(4) { Level::Memory } else { Level::Disk };
        let racks = if seed.is_multiple_of(3) { nodes.min(2 + u32::from(seed.is_multiple_of(9))) } else { 1 };
        let places = (0..nodes).map(|node| (node, ["a", "b", "c"][(node % racks) as usize]));
        let minimum = Minimum::of(min_in_sync).in_racks(racks.min(2) as usize, places);
        let setup = Setup { nodes, level, minimum, racks, logs };
        // Some partitions have had so many leaders that their histories are merged.
        let old_epochs = if dice.one_in(4) { 90 } else { 0 };
        let records: Vec<Record> =
            (1..=old_epochs).map(|at| Record { epoch: at, number: at.unsigned_abs() }).collect();
        let records_of = |log| if log == 0 { &records[..] } else { &[] };
        let replica = |id, records: &[Record]| {
            let mut log = ModelLog::default();
            records.iter().for_each(|record| log.append(*record));
            log.sync(records.len());
            Replica::new(id, log)
        };
        let node = |id| Node::new(id, (0..logs).map(|log| replica(id, records_of(log))).collect());
        let nodes: Vec<Node> = (0..setup.nodes).map(node).collect();
        let controller = Controller::new(level, setup.minimum.clone(), setup.nodes);
        let mut world = World {
            dice,
            nodes,
            links: (0..logs).map(|_| Links::default()).collect(),
            controller,
            requests: Vec::new(),
            truths: (0..logs).map(|log| Truth::new(level, records_of(log).to_vec())).collect(),
            seen,
            now_ms: 0,
            numbers: 1_000,
            incarnations: 1,
            is_calm: false,
            since_change: 0,
            rates: EVENTS.map(|(_, rate)| rate),
            is_verbose,
            setup,
        };
        world.print(|world| format!("{:?}", world.setup));
        world.publish();
        world
    }

    fn print(&self, what: impl Fn(&Self) -> String) {
        if self.is_verbose {
            println!("{:>6} ms  {}", self.now_ms, what(self));
        }
    }

    /// Each storm has other rates: slow disks in one, slow messages in another. With constant rates, states
    /// that need several rare events in a row would hardly be reached.
    fn draw_rates(&mut self) {
        let faults = self.dice.between(1, 4);
        for (at, (_, rate)) in EVENTS.iter().enumerate() {
            let factor = [1, 2, 4, 4, 8, 16][self.dice.below(6)];
            self.rates[at] = rate * factor * if at > CALM_EVENTS { faults } else { 2 };
        }
    }

    fn step(&mut self) {
        self.seen.events += 1;
        let rates = if self.is_calm { &self.rates[..CALM_EVENTS] } else { &self.rates[..] };
        let (event, _) = EVENTS[self.dice.weighted(rates)];
        let any = self.dice.below(self.nodes.len());
        // Sometimes clients know which node leads.
        let leader = self.controller.state.leader.filter(|_| event == Event::Produce && self.dice.one_in(2));
        let at = leader.map_or(any, index_of);
        self.since_change += 1;
        if !self.is_calm && self.since_change < 32 && self.dice.one_in(24) {
            self.follow_up(at);
        } else {
            self.happen(event, at);
        }
        if self.seen.events.is_multiple_of(32) {
            let other = self.dice.below(self.nodes.len());
            self.match_logs(at, other);
        }
        if self.controller.state.logs < self.setup.logs && !self.is_calm && self.dice.one_in(STORM / 2) {
            self.controller.state.logs += 1;
            self.seen.count("log added");
            self.publish();
        }
    }

    fn match_logs(&self, at: usize, other: usize) {
        let pairs = self.nodes[at].replicas.iter().zip(&self.nodes[other].replicas);
        pairs.for_each(|(one, other)| truth::match_logs(&one.log, &other.log));
    }

    /// Interrupts a change: a new leader or member fails, or an old one returns, before the change is
    /// complete.
    fn follow_up(&mut self, at: usize) {
        let leader = self.controller.state.leader.map_or(at, index_of);
        match self.dice.below(6) {
            0 | 1 => self.happen(Event::Fence, leader),
            2 => self.happen(Event::Crash, leader),
            3 => self.happen(Event::Unfence, at),
            _ => self.happen(Event::Start, at),
        }
    }

    fn happen(&mut self, event: Event, at: usize) {
        let log = if self.setup.logs == 1 { 0 } else { self.dice.below(self.controller.state.logs) };
        let (now_ms, dice, links) = (self.now_ms, &mut self.dice, &mut self.links[log]);
        let node = &mut self.nodes[at];
        let (id, incarnation, replica) = (node.id, node.incarnation, &mut node.replicas[log]);
        match event {
            Event::Sync if node.is_up => replica.sync(links, dice),
            Event::Feed => replica.feed(links, dice),
            Event::Attach => replica.attach(links, dice),
            Event::News => self.news(at),
            Event::Deliver => return self.deliver(log, false),
            Event::DeliverLate => return self.deliver(log, true),
            Event::Request => return self.request(),
            Event::Tick => return self.tick(),
            Event::Produce => replica.produce(&mut self.numbers, dice, now_ms, self.seen),
            Event::BreakConnection => links.break_one(dice),
            Event::Crash => self.crash(at),
            Event::PowerFailure => {
                let spared = self.dice.below(2 * self.nodes.len());
                (0..self.nodes.len()).filter(|at| *at != spared).for_each(|at| self.crash(at));
            }
            Event::Start if !node.is_up => self.start(at),
            Event::Fence => self.decide(|controller, dice| controller.fence(id, dice)),
            Event::Unfence => self.decide(|controller, dice| controller.unfence(id, incarnation, dice)),
            Event::Retain => replica.retain(dice),
            Event::LoseDisk => self.lose_disk(at),
            Event::Sync | Event::Start => {}
        }
        self.check(at);
    }

    /// Checks a node after each event.
    fn check(&mut self, at: usize) {
        self.nodes[at]
            .replicas
            .iter_mut()
            .zip(&mut self.truths)
            .for_each(|(replica, truth)| replica.check(truth));
    }

    fn deliver(&mut self, log: usize, late: bool) {
        let Some(arrival) = self.links[log].deliver(late, &mut self.dice) else { return };
        self.print(|_| format!("log {log}: {arrival:?}"));
        let (follower, leader) = (index_of(arrival.follower), index_of(arrival.leader));
        let Some(frame) = arrival.frame else {
            for at in [follower, leader] {
                self.nodes[at].replicas[log].disconnected(arrival.connection, self.now_ms);
            }
            return;
        };
        let at = if arrival.at_leader { leader } else { follower };
        let (replica, links) = (&mut self.nodes[at].replicas[log], &mut self.links[log]);
        let is_new = matches!(frame, Frame::Attach { .. } | Frame::Attached { .. });
        if arrival.at_leader {
            let from = (arrival.follower, arrival.connection);
            replica.lead(from, frame, links, self.now_ms, self.seen);
        } else {
            replica.follow(frame, links, self.setup.level, self.seen, &mut self.dice);
        }
        self.check(at);
        if is_new && !late && self.dice.one_in(2) {
            // This is the moment when frames of the last attachment could do the most harm.
            self.deliver(log, true);
        }
    }

    /// Sends the metadata to a node.
    fn news(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        match node.inbox.pop_front() {
            None => {}
            Some(News::Refused(version)) => {
                node.leaders().into_iter().for_each(|leader| leader.proposal_refused(version));
            }
            Some(News::State(state)) => {
                let (epoch, lossy_epoch) = (state.leader_epoch, state.lossy_epoch);
                for (log, truth) in self.truths[..state.logs].iter_mut().enumerate() {
                    let (earlier, later) = node.replicas.split_at_mut(log);
                    let (first, replica) = (earlier.first().map(|first| &first.role), &mut later[0]);
                    if replica.hear(state.clone(), first, &self.setup, self.now_ms) {
                        truth.lost_memory(lossy_epoch, &replica.log);
                        // A node that was deposed before it learned of its election may lack records.
                        if epoch == self.controller.state.leader_epoch {
                            truth.complete(&replica.log);
                        }
                    }
                }
                self.print(|world| {
                    let roles = Vec::from_iter(world.nodes[at].replicas.iter().map(|replica| &replica.role));
                    format!("node {at} has heard of epoch {epoch}: {roles:?}")
                });
            }
        }
    }

    /// Delivers a request to the metadata quorum, in any order and sometimes twice. A proposal may be lost.
    fn request(&mut self) {
        if self.requests.is_empty() {
            return;
        }
        let at = self.dice.below(self.requests.len());
        let is_repeated = self.dice.one_in(4) && !self.is_calm;
        let request = if is_repeated { self.requests[at].clone() } else { self.requests.swap_remove(at) };
        self.print(|_| format!("{request:?}"));
        match request {
            Request::Register { node, incarnation, has_lost_disk } => {
                let register = |controller: &mut Controller, dice: &mut Dice| {
                    controller.register(node, incarnation, has_lost_disk, dice)
                };
                if self.decide(register) {
                    self.publish_to(node);
                } else {
                    self.seen.count("stale registration refused");
                }
            }
            Request::Propose { node, incarnation, proposal } => {
                let (members, version) = (proposal.state.members.len(), proposal.state.version);
                let before = self.controller.state.in_sync.members.len();
                if self.decide(|controller, _| controller.propose(proposal)) {
                    self.seen.count(match members.cmp(&before) {
                        Ordering::Less => "in-sync set shrunk",
                        Ordering::Equal => "in-sync set confirmed or exchanged",
                        Ordering::Greater => "in-sync set grown",
                    });
                    return;
                }
                self.seen.count("proposal refused");
                self.since_change = 0;
                let sender = &mut self.nodes[index_of(node)];
                if sender.is_up && sender.incarnation == incarnation {
                    sender.inbox.push_back(News::Refused(version));
                    if self.dice.one_in(4) {
                        // An answer may arrive before the metadata that it is about.
                        sender.inbox.rotate_right(1);
                    }
                }
            }
        }
    }

    /// The metadata quorum makes a change. If the partition has changed, all nodes are sent its new state.
    fn decide<T>(&mut self, change: impl FnOnce(&mut Controller, &mut Dice) -> T) -> T {
        let before = self.controller.state.clone();
        let eligible = self.controller.eligible.clone();
        let result = change(&mut self.controller, &mut self.dice);
        let state = &self.controller.state;
        if state.leader_epoch != before.leader_epoch
            && let Some(leader) = state.leader
        {
            self.seen.count(if eligible.contains(&leader) { "elected from the eligible" } else { "elected" });
            if state.lossy_epoch == state.leader_epoch {
                self.seen.count("elected after a crash, in memory");
            }
        }
        if state.in_sync.version != before.in_sync.version || state.leader_epoch != before.leader_epoch {
            self.print(|world| format!("{:?}", world.controller));
            self.since_change = 0;
            self.publish();
        }
        result
    }

    fn publish(&mut self) {
        (0..self.setup.nodes).for_each(|node| self.publish_to(node));
    }

    fn publish_to(&mut self, node: u32) {
        let node = &mut self.nodes[index_of(node)];
        if node.is_up && self.controller.is_registered(node.id, node.incarnation) {
            node.has_lost_disk &= !self.controller.is_in_sync(node.id);
            node.inbox.push_back(News::State(self.controller.state.clone()));
        }
    }

    fn tick(&mut self) {
        self.now_ms += u64::try_from(self.dice.between(20, 250)).expect("a short time");
        // A node that is not silent may seem to be.
        let silent = if self.is_calm || !self.dice.one_in(16) { None } else { Some(self.dice.below(8)) };
        let stall_ms = if self.is_calm || !self.dice.one_in(4) { MAX_LAG_MS } else { 20 };
        for at in 0..self.nodes.len() {
            let (now_ms, nodes) = (self.now_ms, &self.nodes);
            let heard: Vec<u64> = nodes
                .iter()
                .map(|node| if node.is_up { now_ms } else { node.down_since_ms })
                .enumerate()
                .map(
                    |(at, heard)| {
                        if silent == Some(at) { heard.saturating_sub(2 * MAX_SILENCE_MS) } else { heard }
                    },
                )
                .collect();
            let node = &mut self.nodes[at];
            let mut leaders = node.leaders();
            leaders.iter_mut().for_each(|leader| _ = leader.compare_followers(now_ms));
            remove_stalled_from_logs(&mut leaders, now_ms, |_| stall_ms);
            if !leaders.is_empty()
                && let Some(proposal) = review_logs(&mut leaders, now_ms, |node| heard[index_of(node)])
            {
                let (node, incarnation) = (node.id, node.incarnation);
                if self.is_calm || !self.dice.one_in(8) {
                    self.requests.push(Request::Propose { node, incarnation, proposal });
                }
            }
            self.check(at);
        }
    }

    fn crash(&mut self, at: usize) {
        if self.nodes[at].is_up {
            self.print(|_| format!("node {at} crashes"));
            self.since_change = 0;
            let node = &mut self.nodes[at];
            (node.is_up, node.down_since_ms) = (false, self.now_ms);
            node.inbox.clear();
            self.links.iter_mut().for_each(|links| links.crash(node.id, &mut self.dice));
            node.replicas.iter_mut().for_each(|replica| replica.crash(&mut self.dice));
        }
    }

    fn start(&mut self, at: usize) {
        self.incarnations += 1;
        let node = &mut self.nodes[at];
        (node.is_up, node.incarnation) = (true, self.incarnations);
        node.replicas.iter_mut().for_each(|replica| replica.start(self.incarnations));
        let (node, incarnation, has_lost_disk) = (node.id, node.incarnation, node.has_lost_disk);
        self.requests.push(Request::Register { node, incarnation, has_lost_disk });
        self.print(|_| format!("node {at} starts as {incarnation}"));
    }

    /// Before the replicas are in sync again, fewer disks than the minimum may be lost. If the minimum needs
    /// several racks, all disks of one rack may be lost.
    fn lose_disk(&mut self, at: usize) {
        let (Setup { minimum, racks, .. }, own) = (&self.setup, &self.nodes[at]);
        let mut lost = self.nodes.iter().filter(|node| node.has_lost_disk);
        let are_few = lost.clone().count() + 1 < minimum.replicas();
        let is_one_rack = minimum.racks() > 1 && lost.all(|node| node.id % racks == own.id % racks);
        if !own.is_up && !own.has_lost_disk && (are_few || is_one_rack) {
            if !are_few {
                self.seen.count("disks of a rack lost");
            }
            self.print(|_| format!("node {at} loses its disk"));
            self.seen.count("disk lost");
            self.nodes[at].has_lost_disk = true;
            self.nodes[at].replicas.iter_mut().for_each(Replica::lose_disk);
        }
    }

    /// Runs without faults. Soon all replicas must be in sync, equal and complete.
    fn heal(&mut self) {
        self.is_calm = true;
        self.rates = EVENTS.map(|(_, rate)| rate);
        for at in 0..self.nodes.len() {
            if !self.nodes[at].is_up {
                self.start(at);
            }
        }
        for count in 0.. {
            assert!(count < CALM * self.setup.logs, "not healed (invariant 16): {:?}", self.controller);
            if count % 64 == 0 {
                for at in 0..self.nodes.len() {
                    self.happen(Event::Unfence, at);
                }
                if self.is_healed() {
                    break;
                }
            }
            self.step();
        }
        for (at, node) in self.nodes.iter().enumerate() {
            self.truths.iter().zip(&node.replicas).for_each(|(truth, replica)| truth.complete(&replica.log));
            self.match_logs(at, 0);
        }
        self.seen.count("healed");
        self.is_calm = false;
    }

    fn is_healed(&self) -> bool {
        let is_equal = |(replica, other): (&Replica, &Replica)| {
            replica.leader_epoch() == Some(self.controller.state.leader_epoch)
                && replica.log.end() == other.log.end()
                && replica.high_watermark() == offset(other.log.end())
        };
        let others = &self.nodes[0].replicas[..self.controller.state.logs];
        let is_complete = |node: &Node| node.replicas.iter().zip(others).all(is_equal) && !node.has_lost_disk;
        self.controller.state.in_sync.members.len() == self.nodes.len() && self.nodes.iter().all(is_complete)
    }
}

fn index_of(node: u32) -> usize {
    usize::try_from(node).expect("a small number")
}
