//! Random runs of the replicas of one partition. The real leader and follower run on models of logs, disks,
//! connections and the metadata quorum. Any event can follow any other. After each event, the records that
//! each node shows are compared with those that were acknowledged.
//!
//! A run depends only on its seed.

mod controller;
mod dice;
mod links;
mod log;
mod node;
mod truth;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use ringlog_replication::isr::Proposal;
use ringlog_replication::leader::{MAX_LAG_MS, MAX_SILENCE_MS};
use ringlog_replication::messages::Level;

use controller::Controller;
use dice::Dice;
use links::{Frame, Links};
use log::{ModelLog, Record, offset};
use node::{News, Node, Role};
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
    pub min_in_sync: usize,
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
    links: Links,
    controller: Controller,
    requests: Vec<Request>,
    truth: Truth,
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
pub fn walk(seed: u64, storms: usize, seen: &mut Seen, is_verbose: bool) {
    let mut world = World::new(seed, seen, is_verbose);
    for _ in 0..storms {
        world.draw_rates();
        (0..STORM).for_each(|_| world.step());
        world.heal();
    }
    world.seen.records += world.truth.end();
}

impl World<'_> {
    fn new(seed: u64, seen: &mut Seen, is_verbose: bool) -> World<'_> {
        let mut dice = Dice::new(seed);
        let nodes = [1, 2, 3, 3, 3, 4, 5][dice.below(7)];
        let replicas = usize::try_from(nodes).expect("a small number");
        let min_in_sync = if dice.one_in(4) { dice.between(1, replicas) } else { replicas / 2 + 1 };
        let level = if dice.one_in(4) { Level::Memory } else { Level::Disk };
        let setup = Setup { nodes, level, min_in_sync };
        // Some partitions have had so many leaders that their histories are merged.
        let old_epochs = if dice.one_in(4) { 90 } else { 0 };
        let records: Vec<Record> =
            (1..=old_epochs).map(|at| Record { epoch: at, number: at.unsigned_abs() }).collect();
        let log = || {
            let mut log = ModelLog::default();
            records.iter().for_each(|record| log.append(*record));
            log.sync(records.len());
            log
        };
        let nodes: Vec<Node> = (0..setup.nodes).map(|id| Node::new(id, log())).collect();
        let controller = Controller::new(level, min_in_sync, setup.nodes);
        let mut world = World {
            dice,
            nodes,
            links: Links::default(),
            controller,
            requests: Vec::new(),
            truth: Truth::new(level, records.clone()),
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
            truth::match_logs(&self.nodes[at].log, &self.nodes[other].log);
        }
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
        let (now_ms, dice, links) = (self.now_ms, &mut self.dice, &mut self.links);
        let node = &mut self.nodes[at];
        let (id, incarnation) = (node.id, node.incarnation);
        match event {
            Event::Sync if node.is_up => node.sync(links, dice),
            Event::Feed => node.feed(links, dice),
            Event::Attach => node.attach(links, dice),
            Event::News => self.news(at),
            Event::Deliver => return self.deliver(false),
            Event::DeliverLate => return self.deliver(true),
            Event::Request => return self.request(),
            Event::Tick => return self.tick(),
            Event::Produce => node.produce(&mut self.numbers, dice, now_ms, self.seen),
            Event::BreakConnection => links.break_one(dice),
            Event::Crash => self.crash(at),
            Event::PowerFailure => {
                let spared = self.dice.below(2 * self.nodes.len());
                (0..self.nodes.len()).filter(|at| *at != spared).for_each(|at| self.crash(at));
            }
            Event::Start if !node.is_up => self.start(at),
            Event::Fence => self.decide(|controller, dice| controller.fence(id, dice)),
            Event::Unfence => self.decide(|controller, dice| controller.unfence(id, incarnation, dice)),
            Event::Retain => node.retain(dice),
            Event::LoseDisk => self.lose_disk(at),
            Event::Sync | Event::Start => {}
        }
        self.check(at);
    }

    /// Checks a node after each event.
    fn check(&mut self, at: usize) {
        self.nodes[at].check(&mut self.truth);
    }

    fn deliver(&mut self, late: bool) {
        let Some(arrival) = self.links.deliver(late, &mut self.dice) else { return };
        self.print(|_| format!("{arrival:?}"));
        let (follower, leader) = (index_of(arrival.follower), index_of(arrival.leader));
        let Some(frame) = arrival.frame else {
            for at in [follower, leader] {
                self.nodes[at].disconnected(arrival.connection, self.now_ms);
            }
            return;
        };
        let at = if arrival.at_leader { leader } else { follower };
        let node = &mut self.nodes[at];
        let is_new = matches!(frame, Frame::Attach { .. } | Frame::Attached { .. });
        if arrival.at_leader {
            let from = (arrival.follower, arrival.connection);
            node.lead(from, frame, &mut self.links, self.now_ms, self.seen);
        } else {
            node.follow(frame, &mut self.links, self.setup.level, self.seen, &mut self.dice);
        }
        self.check(at);
        if is_new && !late && self.dice.one_in(2) {
            // This is the moment when frames of the last attachment could do the most harm.
            self.deliver(true);
        }
    }

    /// Sends the metadata to a node.
    fn news(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        match node.inbox.pop_front() {
            None => {}
            Some(News::Refused(version)) => {
                if let Role::Leads(leader) = &mut node.role {
                    leader.proposal_refused(version);
                }
            }
            Some(News::State(state)) => {
                let (epoch, lossy_epoch) = (state.leader_epoch, state.lossy_epoch);
                if node.hear(state, &self.setup, self.now_ms) {
                    self.truth.lost_memory(lossy_epoch, &node.log);
                    // A node that was deposed before it learned of its election need not have all records.
                    if epoch == self.controller.state.leader_epoch {
                        self.truth.complete(&node.log);
                    }
                }
                self.print(|world| {
                    format!("node {at} has heard of epoch {epoch}: {:?}", world.nodes[at].role)
                });
            }
        }
    }

    /// Delivers a request to the metadata quorum: in any order, sometimes twice, and proposals not always.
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
            if let Role::Leads(leader) = &mut node.role {
                leader.compare_followers(now_ms);
                leader.remove_stalled(now_ms, |_| stall_ms);
            }
            if let Role::Leads(leader) = &mut node.role
                && let Some(proposal) = leader.review(now_ms, |node| heard[index_of(node)])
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
            self.links.crash(self.nodes[at].id, &mut self.dice);
            self.nodes[at].crash(self.now_ms, &mut self.dice);
        }
    }

    fn start(&mut self, at: usize) {
        self.incarnations += 1;
        let node = &mut self.nodes[at];
        node.start(self.incarnations);
        let (node, incarnation, has_lost_disk) = (node.id, node.incarnation, node.has_lost_disk);
        self.requests.push(Request::Register { node, incarnation, has_lost_disk });
        self.print(|_| format!("node {at} starts as {incarnation}"));
    }

    /// Before the replicas are in sync again, fewer disks than `min_in_sync` may be lost.
    fn lose_disk(&mut self, at: usize) {
        let lost = self.nodes.iter().filter(|node| node.has_lost_disk).count();
        if !self.nodes[at].is_up && !self.nodes[at].has_lost_disk && lost + 1 < self.setup.min_in_sync {
            self.print(|_| format!("node {at} loses its disk"));
            self.seen.count("disk lost");
            self.nodes[at].lose_disk();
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
            assert!(count < CALM, "not healed (invariant 16): {:?}", self.controller);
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
        for node in &self.nodes {
            self.truth.complete(&node.log);
            truth::match_logs(&node.log, &self.nodes[0].log);
        }
        self.seen.count("healed");
        self.is_calm = false;
    }

    fn is_healed(&self) -> bool {
        let end = self.nodes[0].log.end();
        let is_complete = |node: &Node| {
            node.leader_epoch() == Some(self.controller.state.leader_epoch)
                && node.log.end() == end
                && node.high_watermark() == offset(end)
                && !node.has_lost_disk
        };
        self.controller.state.in_sync.members.len() == self.nodes.len() && self.nodes.iter().all(is_complete)
    }
}

fn index_of(node: u32) -> usize {
    usize::try_from(node).expect("a small number")
}
