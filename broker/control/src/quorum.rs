//! This node's part in the metadata quorum. It votes, has the metadata log like any other partition, and
//! applies the committed entries.
//!
//! The rules are in the crate `replication`: `quorum/` elects the leader, and `cluster/` defines what an
//! entry changes. This file connects the election to the log and to the other nodes. `proposals.rs` appends
//! entries, `apply_log.rs` applies them, and `members.rs` supervises the nodes.
//!
//! Invariants:
//! - The state machine learns of each change of the log at once and in order.
//! - A log that was replaced by the leader's, because that one begins later, is unknown to the state machine
//!   until its first snapshot has arrived. Only the snapshot names the voters.

use std::cell::{Cell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::limits::DISK_RETRY_AFTER;
use ringlog_broker_base::metadata::cluster_file::ClusterFile;
use ringlog_broker_base::metadata::quorum_file::QuorumFile;
use ringlog_broker_base::metadata::random_id::RandomId;
use ringlog_broker_base::metadata::starts_file::StartsFile;
use ringlog_broker_cluster::replica::metadata_log::{METADATA_PARTITION, MetadataLog};
use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_broker_cluster::replica::session::Session;
use ringlog_broker_cluster::replica::steps;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Instant, Notify, boxed, now, random_u64, sleep, spawn};
use ringlog_replication::cluster::codec::DecodeError;
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::{Cluster, NODES, NodeInfo, Partition, PartitionId, TopicId};
use ringlog_replication::introduction::Start;
use ringlog_replication::packet::{Decision, Packet};
use ringlog_replication::quorum::election::Quorum as Machine;
use ringlog_replication::quorum::message::{Action, Event, Message, Role};
use ringlog_replication::quorum::voter::{Ballot, DataId, Epoch, LogEnd, NodeId, Offset, Voter, VotersEntry};
use ringlog_replication::readiness::Readiness;
use ringlog_storage::{Health, Partition as Log, Store};

use crate::controller::Controller;
use crate::last_plans::LastPlans;
use crate::log_entries::{LogSummary, entries, has_snapshot};
use crate::membership::{Members, Standing};
use crate::next_level::NextLevel;
use crate::open_proposals::OpenProposals;
use crate::topics_of_single_node;

/// What the quorum needs of this node.
pub struct Parts {
    /// The data directory.
    pub data_dir: PathBuf,
    /// The contents of the file `quorum`.
    pub file: QuorumFile,
    /// The contents of the file `starts`.
    pub starts: StartsFile,
    /// How this node registers.
    pub info: NodeInfo,
    /// The replicas in which recovery found corruption.
    pub damaged: BTreeSet<PartitionId>,
    /// The replicas of shard 0.
    pub replicas: Rc<Replicas>,
    /// The storage of shard 0.
    pub store: Store,
    /// Creates and deletes the topics of this node.
    pub controller: Rc<Controller>,
    /// The shards.
    pub cores: Cores,
}

/// This node as a voter, and what it has applied of the metadata log.
pub struct Quorum {
    pub(crate) parts: Parts,
    this: Weak<Quorum>,
    pub(crate) log: Rc<Log>,
    file: RefCell<QuorumFile>,
    pub(crate) machine: RefCell<Machine>,
    /// Events that wait until the present one is handled.
    events: RefCell<VecDeque<Event>>,
    is_stepping: Cell<bool>,
    pub(crate) role: Cell<Role>,
    /// The log was replaced by the leader's, and its first snapshot has not arrived yet.
    lacks_snapshot: Cell<bool>,
    pub(crate) started_at: Instant,

    // What this node has applied.
    pub(crate) cluster: RefCell<Cluster>,
    pub(crate) applied: Cell<Offset>,
    pub(crate) has_applied: Notify,
    /// Entries are skipped until the first snapshot: the log does not begin with the first entry.
    pub(crate) skips: Cell<bool>,
    /// The offset of the last applied snapshot. The earlier entries are not needed.
    pub(crate) snapshot_at: Cell<Offset>,
    /// The length of that snapshot, and of all later entries.
    pub(crate) log_bytes: Cell<(usize, usize)>,
    /// The end of the committed log, as the present leader has reported it. See `contact.rs`.
    pub(crate) committed_before: Cell<Option<Offset>>,
    /// How many rounds of [`Quorum::catch_up`] have begun and ended.
    pub(crate) rounds: Cell<(u64, u64)>,
    /// The partitions that move to other nodes.
    pub(crate) moving: RefCell<BTreeSet<PartitionId>>,
    /// The topics whose replicas could not be created on this node, and why.
    pub(crate) not_created: RefCell<BTreeMap<TopicId, String>>,
    /// Since when the log has had no room on a full disk, or when that was last logged.
    pub(crate) lacks_room_since: Cell<Option<Instant>>,
    /// A replica could not be deleted on this node.
    pub(crate) has_surplus: Cell<bool>,

    pub(crate) proposals: OpenProposals,

    pub(crate) standing: Standing,
    pub(crate) members: Members,
    pub(crate) starts: RefCell<StartsFile>,
    /// The end of the log when this node began to lead.
    pub(crate) leads_from: Cell<Offset>,
    pub(crate) next_level: NextLevel,
    pub(crate) last_plans: LastPlans,
}

impl Quorum {
    /// Starts to vote, and to apply the log.
    #[boxed]
    pub async fn start(mut parts: Parts) -> Rc<Quorum> {
        let log = parts.store.partition(METADATA_PARTITION).expect("each start has the metadata log");
        // When all disks are full, the cluster must still be able to delete a topic.
        parts.store.keep_room_for(&log);
        topics_of_single_node::take_over(&parts.store, &log, &mut parts.file, &parts.data_dir).await;
        topics_of_single_node::append(&parts.store, &log, &parts.file, &parts.controller).await;
        let LogSummary { first, changes, nodes, unreadable } =
            LogSummary::read(&log).await.unwrap_or_else(|error| {
                tracing::error!(%error, "the metadata log cannot be read");
                LogSummary::default()
            });
        for (node, info) in &nodes {
            parts.replicas.addresses().hear(*node, info.address(NODES));
        }
        let accepted: BTreeMap<_, _> = nodes.values().map(|info| (info.data, Start::of(info))).collect_cold();
        let lacks_snapshot = log.start_offset() > 0 && first.is_none();
        let mut ballot = parts.file.ballot();
        ballot.committed = newer(ballot.committed, first);
        let machine = Machine::new(parts.file.me(), ballot, end_of(&log), changes);
        let cluster = as_founded(&parts.file);
        let quorum = Rc::new_cyclic(|this| Quorum {
            this: this.clone(),
            file: RefCell::new(parts.file.clone()),
            starts: RefCell::new(parts.starts.clone()),
            leads_from: Cell::new(0),
            parts,
            machine: RefCell::new(machine),
            events: RefCell::default(),
            is_stepping: Cell::new(false),
            role: Cell::new(Role::Idle),
            lacks_snapshot: Cell::new(lacks_snapshot),
            started_at: now(),
            cluster: RefCell::new(cluster),
            applied: Cell::new(log.start_offset()),
            has_applied: Notify::new(),
            skips: Cell::new(log.start_offset() > 0),
            snapshot_at: Cell::new(0),
            log_bytes: Cell::default(),
            committed_before: Cell::default(),
            rounds: Cell::default(),
            moving: RefCell::default(),
            not_created: RefCell::default(),
            lacks_room_since: Cell::default(),
            has_surplus: Cell::new(false),
            log,
            next_level: NextLevel::default(),
            last_plans: LastPlans::default(),
            proposals: OpenProposals::default(),
            standing: Standing::default(),
            members: Members::new(accepted),
        });
        quorum.parts.replicas.set_metadata_log(quorum.this.clone());
        quorum.begin(unreadable);
        quorum
    }

    fn begin(&self, unreadable: Option<(Offset, DecodeError)>) {
        if self.log.quarantined().is_some() {
            self.lose_log();
        }
        if let Some((offset, why)) = unreadable {
            self.cannot_apply(offset, why);
        }
        self.run(async |quorum| quorum.tick_regularly().await);
        self.run(async |quorum| quorum.balance_regularly().await);
        self.run(async |quorum| quorum.grow_internal_topics().await);
        self.run(async |quorum| quorum.pursue_goals().await);
        self.run(async |quorum| quorum.append_proposals().await);
        self.run(async |quorum| quorum.apply_entries().await);
        self.run(async |quorum| quorum.raise_level_regularly().await);
        self.run(async |quorum| quorum.watch_contact().await);
        self.run(async |quorum| quorum.stay_registered().await);
    }

    /// Runs a task for as long as the node runs.
    pub(crate) fn run(&self, task: impl AsyncFnOnce(Rc<Quorum>) + 'static) {
        let this = self.this.upgrade().expect("its tasks keep it");
        spawn(async move { task(this).await }).detach();
    }

    /// The cluster, as far as this node has applied the log.
    pub fn cluster(&self) -> Ref<'_, Cluster> {
        self.cluster.borrow()
    }

    /// Visits all partitions of the cluster, and lets other tasks run in between.
    pub async fn walk(&self, visit: impl FnMut(&Cluster, PartitionId, &Partition)) {
        steps::walk(&self.cluster, visit).await;
    }

    /// The epoch and the leader of the quorum, if this node knows it.
    pub fn leader(&self) -> (Epoch, Option<NodeId>) {
        let (epoch, leader) = self.machine.borrow().leader();
        (epoch, leader.map(|leader| leader.node))
    }

    /// Whether this node leads the quorum.
    pub(crate) fn leads(&self) -> bool {
        matches!(self.role.get(), Role::Lead { .. })
    }

    /// This node, with its data directory.
    pub(crate) fn me(&self) -> Voter {
        self.parts.file.me()
    }

    /// The time for the state machine, without the pauses of this core.
    pub(crate) fn clock(&self) -> Duration {
        self.parts.replicas.health.attention.elapsed()
    }

    async fn tick_regularly(&self) {
        loop {
            // A sick or retired node must not be elected, because it could commit nothing. But a leader that
            // stops must be heard until its fence is applied.
            if self.steps_aside() {
                self.step(Event::Resign);
            } else if !self.standing.is_retired() || self.leads() {
                self.step(Event::Tick);
            }
            self.parts.replicas.report_metadata();
            self.look_after_nodes();
            self.trim_log();
            sleep(ringlog_broker_base::limits::QUORUM_TICK).await;
        }
    }

    /// Gives an event to the state machine, and executes its actions.
    pub(crate) fn step(&self, event: Event) {
        let is_of_log = matches!(event, Event::LogChanged { .. } | Event::HighWatermark(_));
        assert!(!is_of_log || !self.lacks_snapshot.get(), "a log without its snapshot is unknown");
        self.events.borrow_mut().push_back(event);
        if self.is_stepping.replace(true) {
            return;
        }
        while let Some(event) = self.next_event() {
            let actions = self.machine.borrow_mut().step(self.clock(), random_u64(), event);
            actions.into_iter().for_each(|action| self.execute(action));
            let high_watermark = self.machine.borrow().high_watermark();
            if high_watermark > self.log.high_watermark() {
                self.parts.replicas.metadata_committed(high_watermark);
            }
        }
        self.is_stepping.set(false);
    }

    fn next_event(&self) -> Option<Event> {
        self.events.borrow_mut().pop_front()
    }

    fn execute(&self, action: Action) {
        match action {
            Action::Persist(ballot) => self.run(async move |quorum| quorum.persist(ballot).await),
            Action::Send { to, message } => {
                if let Some(session) = self.session_with(to) {
                    session.send(&Packet::Quorum { to, message });
                }
            }
            Action::Become(role) => self.become_role(role),
        }
    }

    /// The session for a message of the quorum. A voter that cannot be called may still call this node.
    /// Without the messages it would never learn who leads, nor hand its partitions over.
    fn session_with(&self, voter: Voter) -> Option<Rc<Session>> {
        let last_heard_in = || self.next_level.said_by(voter)?.0;
        self.parts.replicas.session_with(voter.node).or_else(last_heard_in)
    }

    /// Writes the ballot. Until that has worked, this node does not vote.
    async fn persist(&self, ballot: Ballot) {
        // With failed storage this node can confirm no entry. And a vote would be the only file in a data
        // directory that was emptied.
        if matches!(self.parts.store.health(), Health::Failed(_)) {
            return;
        }
        let mut file = self.file.borrow().clone();
        file.set_ballot(&ballot);
        while let Err(error) = file.store(&self.parts.data_dir).await {
            tracing::error!(%error, "the vote of this node cannot be written; it does not vote until that works");
            sleep(DISK_RETRY_AFTER).await;
        }
        *self.file.borrow_mut() = file;
        self.step(Event::Persisted);
    }

    fn become_role(&self, role: Role) {
        self.role.set(role);
        self.committed_before.set(None);
        self.members.forget_fences();
        self.proposals.give_up_appended();
        let replicas = &self.parts.replicas;
        match role {
            Role::Idle => replicas.leave_metadata(),
            Role::Follow { epoch, leader } => replicas.follow_metadata(leader.node, epoch),
            Role::Lead { epoch } => {
                let node = self.me().node;
                self.leads_from.set(self.log.log_end());
                replicas.lead_metadata(epoch);
                reached("metadata quorum has a leader");
                let this = self.this.clone();
                let answer = move |decision| {
                    if let (Decision::Applied(offset), Some(quorum)) = (decision, this.upgrade()) {
                        quorum.committed_before.set(Some(offset));
                    }
                };
                self.append_first(Command::Leader { node }, Box::new(answer));
            }
        }
    }
}

impl MetadataLog for Quorum {
    fn may_be_emptied(&self) -> bool {
        self.lose_log();
        let file = self.file.borrow();
        let lost_in = self.machine.borrow().lost_in();
        file.lacks_log && lost_in.is_some_and(|epoch| file.epoch >= epoch)
    }

    fn appended(&self, batch: &[u8]) {
        self.lacks_room_since.set(None);
        let epoch = end_of(&self.log).epoch;
        // A later snapshot has nothing new about the voters, and takes long to decode.
        let is_needed = self.lacks_snapshot.get() || !has_snapshot(batch);
        for entry in if is_needed { entries(batch) } else { Vec::new() } {
            match entry.command {
                Ok(Command::Snapshot(state)) if self.lacks_snapshot.replace(false) => {
                    reached("metadata taken over from a snapshot");
                    let end = LogEnd { epoch, offset: entry.offset + 1 };
                    self.step(Event::SnapshotInstalled { end, voters: state.voters });
                }
                Ok(Command::Voters(voters)) if !self.lacks_snapshot.get() => {
                    self.log_changed();
                    self.step(Event::VotersAppended { offset: entry.offset, voters });
                }
                Err(why) if !mutant("voters-skipped") => self.cannot_apply(entry.offset, why),
                _ => {}
            }
        }
        self.log_changed();
    }

    fn lacks_room(&self) {
        self.note_no_room();
    }

    fn log_changed(&self) {
        if self.log.quarantined().is_some() {
            return;
        }
        let is_replaced = self.log.start_offset() > 0 && self.log.log_end() == self.log.start_offset();
        self.lacks_snapshot.set(self.lacks_snapshot.get() || is_replaced);
        if !self.lacks_snapshot.get() {
            self.step(Event::LogChanged { end: end_of(&self.log), durable_end: self.log.durable_end() });
        }
    }

    fn leader_committed(&self, high_watermark: Offset) {
        self.committed_before.set(Some(high_watermark));
        self.has_applied.notify_all();
        if !self.lacks_snapshot.get() {
            self.step(Event::HighWatermark(high_watermark));
        }
    }

    fn replica_stored(&self, from: Voter, epoch: Epoch, durable_end: Offset) {
        self.step(Event::Progress { from, epoch, durable_end });
    }

    fn leader(&self) -> Option<(Epoch, Voter)> {
        self.machine.borrow().heard_leader(self.clock())
    }

    fn voters(&self) -> Vec<NodeId> {
        self.machine.borrow().voters().iter().map(|voter| voter.node).collect()
    }

    fn accepted_start(&self, data: DataId) -> Option<Start> {
        self.members.accepted_start(data)
    }

    fn denied(&self, reason: String) {
        self.found_old(&reason);
    }

    fn ended(&self, node: Voter) {
        let (epoch, leader) = self.machine.borrow().leader();
        if leader == Some(node) {
            // A leader that starts again needs a new election, so this is as if it had resigned.
            self.step(Event::Received { from: node, message: Message::Resigned { epoch } });
        }
    }

    fn readiness(&self) -> Readiness {
        self.own_readiness()
    }

    fn heard_readiness(&self, session: &Rc<Session>, readiness: Readiness) {
        self.note_readiness(session, readiness);
    }

    fn received(&self, session: &Rc<Session>, packet: Packet) {
        match packet {
            Packet::Quorum { to, message } if to == self.me() && self.standing.lost_track().is_none() => {
                self.step(Event::Received { from: session.peer, message });
            }
            Packet::Beat { leader: Some((epoch, leader, address)) } => {
                self.parts.replicas.addresses().hear(leader.node, &address);
                self.members.note_hears_leader(session.peer);
                if self.cluster().voters.contains(self.me()) {
                    // Voters hear the leader itself. If another node could name it, a lost leader would be
                    // replaced later.
                    return;
                }
                let is_leader = leader == session.peer;
                let message =
                    if is_leader { Message::Leading { epoch } } else { Message::Led { epoch, leader } };
                self.step(Event::Received { from: session.peer, message });
            }
            Packet::Propose { number, command } => self.proposed(session, number, &command),
            Packet::Decided { number, decision } => self.proposals.answered(number, decision),
            _ => {}
        }
    }
}

/// The cluster before the first entry of the log.
fn as_founded(file: &QuorumFile) -> Cluster {
    let founding = file.founding().expect("a node starts when its cluster is founded");
    let first_topic = ClusterFile::first_topic_id(RandomId::from_bits(founding.cluster));
    Cluster { last_topic_id: first_topic - 1, voters: founding.voters, ..Cluster::default() }
}

fn end_of(log: &Log) -> LogEnd {
    let epoch = log.epochs().last().map_or(0, |last| last.leader_epoch);
    LogEnd { epoch, offset: log.log_end() }
}

fn newer(stored: VotersEntry, in_log: Option<VotersEntry>) -> VotersEntry {
    in_log.filter(|entry| entry.offset > stored.offset).unwrap_or(stored)
}
