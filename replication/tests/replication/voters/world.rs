//! Runs the voters in a virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_replication::quorum::membership::VoterChange;
use ringlog_replication::quorum::message::{Event, Role};
use ringlog_replication::quorum::voter::{Ballot, NodeId, Voter, Voters, VotersEntry};

use super::disk::{Content, Disk};
use super::node::{Life, Node, Packet, Scene, Wish};
use super::witness::Witness;
use super::{below, chance};

const TICK: Duration = Duration::from_millis(100);
/// How long faults happen, in each seed.
const STORM: Duration = Duration::from_secs(120);
/// After the faults, the voters must elect a leader within this time.
const ELECTION: Duration = Duration::from_secs(10);
/// After the election, all nodes must have the leader's log within this time.
const REPLICATION: Duration = Duration::from_secs(10);

enum Happening {
    Tick { node: usize, life: u32 },
    Persisted { node: usize, life: u32 },
    Synced { node: usize, life: u32 },
    Start { node: usize },
    Crash { node: usize },
    Deliver { from: Voter, to: Voter, packet: Packet },
    Client,
    Fault,
}

/// The rates of the faults, in thousandths, and other settings.
#[derive(Debug)]
struct Faults {
    lost: u64,
    doubled: u64,
    slow: u64,
    crash_at_vote: u64,
    /// The longest delay of a message that is not slow, in microseconds.
    link_us: u64,
    /// The longest time between two new entries, in milliseconds.
    client_ms: u64,
    /// How many of the entries change the voters.
    changes: u64,
    /// If set, new leaders crash within this time, in milliseconds.
    leader_ms: Option<u64>,
    /// See [`Scene`].
    spread: u64,
    /// See [`Scene`].
    batch: usize,
    /// The longest time between two other faults, in milliseconds.
    fault_ms: u64,
    /// The longest time for which a node is down, in milliseconds.
    down_ms: u64,
}

impl Faults {
    fn any() -> Faults {
        Faults {
            lost: [0, 20, 200][below(3) as usize],
            doubled: [0, 100][below(2) as usize],
            slow: [0, 50, 300][below(3) as usize],
            crash_at_vote: [0, 100, 500][below(3) as usize],
            link_us: [1_000, 50_000, 300_000][below(3) as usize],
            client_ms: [50, 200, 2_000][below(3) as usize],
            changes: [20, 500][below(2) as usize],
            leader_ms: [None, None, Some(1_000)][below(3) as usize],
            spread: [10, 200, 1_000][below(3) as usize],
            batch: [1, 8][below(2) as usize],
            fault_ms: 3_000,
            down_ms: [100, 3_000][below(2) as usize],
        }
    }

    /// Settings for many elections, often with two candidates.
    fn of_votes() -> Faults {
        Faults {
            lost: 20,
            doubled: 50,
            slow: 20,
            crash_at_vote: 500,
            link_us: 50_000,
            client_ms: 1_000,
            changes: [20, 400][below(2) as usize],
            leader_ms: Some(100),
            spread: 200,
            batch: 8,
            fault_ms: 20_000,
            down_ms: 100,
        }
    }

    /// Settings for logs with many different ends: leaders crash when only some voters have their entries.
    fn of_logs() -> Faults {
        Faults {
            crash_at_vote: 0,
            client_ms: 60,
            changes: 0,
            leader_ms: Some(300),
            spread: 1_000,
            batch: 1,
            ..Faults::of_votes()
        }
    }
}

pub struct World {
    nodes: Vec<Node>,
    scene: Scene,
    faults: Faults,
    happenings: BTreeMap<(Duration, u64), Happening>,
    count: u64,
    /// Pairs (from, to) of nodes between which no message arrives.
    cut: Vec<(usize, usize)>,
    is_calm: bool,
    next_data: u128,
    elections: usize,
    events: u64,
}

/// The result of a seed.
#[derive(Debug, Default, Clone, Copy)]
pub struct Summary {
    pub events: u64,
    pub elections: usize,
    pub committed: i64,
}

impl Summary {
    pub fn add(&mut self, other: Summary) {
        self.events += other.events;
        self.elections += other.elections;
        self.committed += other.committed;
    }
}

/// Runs the seed of the current simulation.
pub fn play(is_verbose: bool) -> Summary {
    let mut world = World::new(is_verbose);
    world.run_until(STORM);
    world.calm_down();
    world.run_until(STORM + ELECTION);
    world.leader();
    world.run_until(STORM + ELECTION + REPLICATION);
    world.check_healed();
    let witness = &world.scene.witness;
    Summary { events: world.events, elections: witness.elections(), committed: witness.committed_end() }
}

impl World {
    fn new(is_verbose: bool) -> World {
        let many = [3, 3, 5][below(3) as usize];
        let (voters, faults) = match below(8) {
            0 => (1, Faults::any()),
            1..=3 => (many, Faults::any()),
            4 | 5 => (many, Faults::of_votes()),
            _ => (3, Faults::of_logs()),
        };
        let spares = below(3) as u32;
        let nodes: Vec<Node> = (1..=voters + spares).map(|node| Node::new(first_voter(node))).collect();
        let first = Voters::from_iter((1..=voters).map(first_voter));
        let (witness, wishes) = (Witness::default(), Vec::new());
        let scene = Scene {
            now: Duration::ZERO,
            spread: faults.spread,
            batch: faults.batch,
            witness,
            wishes,
            is_verbose,
        };
        let mut world = World {
            nodes,
            scene,
            faults,
            happenings: BTreeMap::new(),
            count: 0,
            cut: Vec::new(),
            is_calm: false,
            next_data: 1_000,
            elections: 0,
            events: 0,
        };
        for node in 0..world.nodes.len() {
            if first.contains(world.nodes[node].me) {
                let committed = VotersEntry::first(first.clone());
                world.nodes[node].disk.ballot = Ballot { committed, ..Ballot::default() };
            }
            world.start(node);
        }
        world.after(Duration::ZERO, Happening::Client);
        world.after(Duration::from_secs(3), Happening::Fault);
        world
    }

    fn after(&mut self, delay: Duration, happening: Happening) {
        self.count += 1;
        self.happenings.insert((self.scene.now + delay, self.count), happening);
    }

    fn run_until(&mut self, end: Duration) {
        while let Some(entry) = self.happenings.first_entry()
            && entry.key().0 < end
        {
            let ((now, _), happening) = entry.remove_entry();
            self.scene.now = now;
            self.events += 1;
            self.happen(happening);
        }
        self.scene.now = end;
    }

    fn happen(&mut self, happening: Happening) {
        match happening {
            Happening::Tick { node, life } if self.is_up(node, life) => {
                self.nodes[node].step(&mut self.scene, Event::Tick);
                self.nodes[node].fetch(&mut self.scene);
                self.look_for_leader(node);
                // All at nearly the same time, so that several voters start an election.
                let since =
                    Duration::from_micros(self.scene.now.as_micros() as u64 % TICK.as_micros() as u64);
                self.after(TICK - since + link_time(1_000), Happening::Tick { node, life });
                self.grant(node);
            }
            Happening::Persisted { node, life } if self.is_up(node, life) => {
                self.nodes[node].ballot_replaced(&mut self.scene);
                self.grant(node);
            }
            Happening::Synced { node, life } if self.is_up(node, life) => {
                self.nodes[node].disk.sync(1 + below(8) as usize);
                self.nodes[node].is_syncing = false;
                self.nodes[node].log_changed(&mut self.scene);
                self.grant(node);
            }
            Happening::Tick { .. } | Happening::Persisted { .. } | Happening::Synced { .. } => (),
            Happening::Start { node } => self.start(node),
            Happening::Crash { node } if !self.is_calm => self.crash(node),
            Happening::Crash { .. } => (),
            Happening::Deliver { from, to, packet } => {
                let node = to.node as usize - 1;
                if self.nodes[node].me == to && !self.cut.contains(&(from.node as usize - 1, node)) {
                    self.nodes[node].receive(&mut self.scene, from, packet);
                    self.grant(node);
                }
            }
            Happening::Client => {
                self.client();
                if !self.is_calm {
                    self.after(Duration::from_millis(1 + below(self.faults.client_ms)), Happening::Client);
                }
            }
            Happening::Fault => {
                if !self.is_calm {
                    self.fault();
                    self.after(Duration::from_millis(1 + below(self.faults.fault_ms)), Happening::Fault);
                }
            }
        }
    }

    fn is_up(&self, node: usize, life: u32) -> bool {
        self.nodes[node].life.is_some() && self.nodes[node].lives == life
    }

    fn start(&mut self, node: usize) {
        if self.nodes[node].life.is_none() {
            self.nodes[node].start(&self.scene);
            let life = self.nodes[node].lives;
            self.after(Duration::from_millis(below(100)), Happening::Tick { node, life });
            self.notice_damage(node);
        }
    }

    fn notice_damage(&mut self, node: usize) {
        if self.nodes[node].is_log_damaged {
            self.nodes[node].step(&mut self.scene, Event::LogLost);
            self.grant(node);
        }
    }

    fn crash(&mut self, node: usize) {
        if self.nodes[node].life.take().is_some() {
            self.scene.print(self.nodes[node].me, &"crashes");
            self.after(Duration::from_millis(below(self.faults.down_ms)), Happening::Start { node });
        }
    }

    /// Executes a node's request. The node may crash instead.
    fn grant(&mut self, node: usize) {
        let from = self.nodes[node].me;
        let life = self.nodes[node].lives;
        if self.scene.witness.elections() > self.elections {
            self.elections = self.scene.witness.elections();
            if let Some(most) = self.faults.leader_ms {
                self.after(Duration::from_millis(below(most)), Happening::Crash { node });
            }
        }
        let crash_at_vote = self.faults.crash_at_vote;
        for wish in std::mem::take(&mut self.scene.wishes) {
            match wish {
                Wish::Persist { gives_vote } => {
                    self.after(disk_time(), Happening::Persisted { node, life });
                    if !self.is_calm && chance(if gives_vote { crash_at_vote } else { crash_at_vote / 8 }) {
                        self.crash(node);
                        // The node restarts soon enough to be asked for its vote again in the same epoch.
                        self.after(Duration::from_millis(below(20)), Happening::Start { node });
                    }
                }
                Wish::Send(to, packet) => self.send(from, to, packet),
            }
        }
        let written = &mut self.nodes[node];
        if written.life.is_some() && !written.disk.is_at_rest() && !written.is_syncing {
            written.is_syncing = true;
            self.after(disk_time(), Happening::Synced { node, life });
        }
    }

    fn send(&mut self, from: Voter, to: Voter, packet: Packet) {
        if !self.is_calm && chance(self.faults.lost) {
            return;
        }
        if !self.is_calm && chance(self.faults.doubled) {
            self.after(self.link_time(), Happening::Deliver { from, to, packet: packet.clone() });
        }
        self.after(self.link_time(), Happening::Deliver { from, to, packet });
    }

    fn link_time(&self) -> Duration {
        let most = match self.is_calm {
            true => 1_000,
            false if chance(self.faults.slow) => 2_000_000,
            false => self.faults.link_us,
        };
        link_time(most)
    }

    /// A node that does not know the leader asks any other node.
    fn look_for_leader(&mut self, node: usize) {
        let Some(life) = &self.nodes[node].life else { return };
        if life.quorum.leader().1.is_none() && !life.quorum.voters().contains(self.nodes[node].me) {
            let other = self.nodes[below(self.nodes.len() as u64) as usize].me;
            self.scene.wishes.push(Wish::Send(other, Packet::WhoLeads));
        }
    }

    /// Appends an entry to the leader's log, or changes the voters. Sometimes a node takes a snapshot.
    fn client(&mut self) {
        if chance(100) {
            let node = below(self.nodes.len() as u64) as usize;
            self.nodes[node].take_snapshot();
        }
        let leads = |node: &Node| match node.life.as_ref().map(|life| life.role) {
            Some(Role::Lead { epoch }) => Some(epoch),
            _ => None,
        };
        let leaders: Vec<_> =
            (0..self.nodes.len()).filter_map(|node| Some((node, leads(&self.nodes[node])?))).collect();
        let Some(&(node, epoch)) = leaders.get(below(leaders.len().max(1) as u64) as usize) else { return };
        let content = match self.change_of_voters(node) {
            Some(voters) => Content::Voters(voters),
            None => Content::Command(below(u64::MAX)),
        };
        self.nodes[node].append(&mut self.scene, epoch, content);
        self.grant(node);
    }

    /// Sometimes adds or removes a voter. Voters with a lost disk are removed first.
    fn change_of_voters(&self, leader: usize) -> Option<Voters> {
        let quorum = &self.nodes[leader].life.as_ref()?.quorum;
        let lost = quorum.voters().iter().find(|voter| self.is_lost(*voter));
        let any = if chance(200) { leader } else { below(self.nodes.len() as u64) as usize };
        let any = self.nodes[any].me;
        let change = match lost {
            Some(lost) => VoterChange::Remove(lost),
            None if !chance(self.faults.changes) || self.nodes.iter().any(Node::lacks_log) => return None,
            None if quorum.voters().contains(any) => VoterChange::Remove(any),
            None => VoterChange::Add(any),
        };
        quorum.change_voters(self.scene.now, change).ok()
    }

    fn has_no_log(&self, voter: Voter) -> bool {
        self.nodes[voter.node as usize - 1].lacks_log()
    }

    fn is_lost(&self, voter: Voter) -> bool {
        self.nodes[voter.node as usize - 1].me != voter
    }

    fn fault(&mut self) {
        let count = self.nodes.len();
        let node = below(count as u64) as usize;
        match below(14) {
            0..=2 => self.crash(node),
            3 => (0..count).for_each(|node| self.crash(node)),
            4 if self.may_lose(node) => {
                self.crash(node);
                self.next_data += 1;
                self.nodes[node].me.data = self.next_data;
                self.nodes[node].disk = Disk::default();
            }
            11..=13 if self.may_lose(node) && !self.nodes[node].lacks_log() => {
                self.nodes[node].is_log_damaged = true;
                if chance(500) {
                    self.crash(node);
                }
                self.notice_damage(node);
            }
            5..=7 => {
                let side = below(1 << count);
                let is_apart = |one: usize, other: usize| (side >> one) & 1 != (side >> other) & 1;
                let one_way = chance(300);
                let pairs = (0..count).flat_map(|one| (0..count).map(move |other| (one, other)));
                self.cut = pairs
                    .filter(|(one, other)| is_apart(*one, *other) && (!one_way || (side >> one) & 1 == 1))
                    .collect();
            }
            8 => {
                self.nodes[node].step(&mut self.scene, Event::Resign);
                self.grant(node);
            }
            _ => self.cut.clear(),
        }
    }

    /// Whether all committed entries survive the loss of this disk, for the voters that any node knows.
    fn may_lose(&self, node: usize) -> bool {
        let me = self.nodes[node].me;
        let known = self.nodes.iter().map(|node| match &node.life {
            Some(life) => life.quorum.voters().clone(),
            None => node.disk.newest_voters(),
        });
        known.into_iter().all(|voters| {
            let lost = voters.iter().filter(|voter| self.is_lost(*voter) || self.has_no_log(*voter)).count();
            !voters.contains(me) || lost < voters.len() - voters.majority()
        })
    }

    fn calm_down(&mut self) {
        self.is_calm = true;
        self.cut.clear();
        self.scene.spread = 1_000;
        (0..self.nodes.len()).for_each(|node| self.start(node));
    }

    fn lives(&self) -> impl Iterator<Item = (Voter, &Life)> {
        self.nodes.iter().map(|node| (node.me, node.life.as_ref().expect("it is up")))
    }

    /// The only leader after the faults.
    fn leader(&self) -> &Life {
        let mut leaders = self.lives().filter(|(_, life)| matches!(life.role, Role::Lead { .. }));
        let (_, leader) = leaders.next().expect("a leader is found when all faults have ended");
        assert!(leaders.next().is_none(), "there are two leaders");
        leader
    }

    /// Checks that all nodes have the leader's log and have applied it.
    fn check_healed(&self) {
        let leader = self.leader();
        let end = leader.log.end();
        for (me, life) in self.lives() {
            assert_eq!(life.log.end(), end, "{me:?} does not have the leader's log");
            assert_eq!(life.quorum.high_watermark(), end.offset, "{me:?} has not applied all entries");
            assert_eq!(life.log.chain(end.offset), leader.log.chain(end.offset), "{me:?} has another log");
        }
    }
}

fn first_voter(node: NodeId) -> Voter {
    Voter { node, data: u128::from(node) }
}

fn link_time(most_us: u64) -> Duration {
    Duration::from_micros(50 + below(most_us))
}

fn disk_time() -> Duration {
    Duration::from_micros(if chance(20) { below(1_000_000) } else { 50 + below(500) })
}
