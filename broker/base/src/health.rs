//! What is wrong with this node, and with the others of its cluster. A node is judged by the progress of its
//! work: its heartbeats need no disk, and only small packets.
//!
//! `node/checkup/` finds the symptoms of this node. They go to the other nodes with its heartbeats. The
//! metadata quorum acts on them (`control/taking_part.rs`), and operators see them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{Attention, Instant, now};
use ringlog_replication::notice::{Severity, Symptom};
use ringlog_replication::quorum::voter::NodeId;

use crate::limits::{MAX_SYMPTOM_BYTES, MAX_SYMPTOMS, SYMPTOMS_KEPT_FOR};

/// What can be wrong with a node. docs/monitoring.md lists the name of each cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    DiskHangs,
    StorageFailed,
    CoreHangs,
    /// The node was down a moment ago, and waits to see whether it stays healthy.
    OnProbation,
    DiskFull,
    ReplicaMissing,
    FollowersUnreached,
    Diverged,
    OtherCluster,
    /// Another cluster was restored from this one's object store, and has taken it over.
    Replaced,
    DiskSlow,
    MetadataLate,
    Recovering,
    SideFiles,
    ListenerMissing,
    /// The node runs, and reports nothing about its health.
    Unknown,
}

impl Cause {
    fn row(self) -> (&'static str, Severity) {
        match self {
            Cause::DiskHangs => ("disk_hangs", Severity::Down),
            Cause::StorageFailed => ("storage_failed", Severity::Down),
            Cause::CoreHangs => ("core_hangs", Severity::Down),
            Cause::OnProbation => ("on_probation", Severity::Down),
            Cause::DiskFull => ("disk_full", Severity::Fault),
            Cause::ReplicaMissing => ("replica_missing", Severity::Fault),
            Cause::FollowersUnreached => ("followers_unreached", Severity::Fault),
            Cause::Diverged => ("diverged", Severity::Fault),
            Cause::OtherCluster => ("other_cluster", Severity::Fault),
            Cause::Replaced => ("replaced", Severity::Fault),
            Cause::DiskSlow => ("disk_slow", Severity::Weak),
            Cause::MetadataLate => ("metadata_late", Severity::Weak),
            Cause::Recovering => ("recovering", Severity::Weak),
            Cause::Unknown => ("unknown", Severity::Note),
            Cause::SideFiles => ("side_files", Severity::Note),
            Cause::ListenerMissing => ("listener_missing", Severity::Note),
        }
    }

    /// The name of the cause, for programs.
    pub fn word(self) -> &'static str {
        self.row().0
    }

    /// A symptom with this cause. Its message is cut so that the symptom fits into a small packet: large ones
    /// may be lost.
    pub fn symptom(self, mut words: String) -> Symptom {
        let (cause, severity) = self.row();
        words.truncate(words.floor_char_boundary(MAX_SYMPTOM_BYTES));
        Symptom { severity, cause: cause.to_owned(), words }
    }
}

/// The health of the nodes, as one core knows it. Only the controller's core knows symptoms.
pub struct NodeHealth {
    /// The clock by which this core judges its disk and other nodes.
    pub attention: Attention,
    /// How many side files this node has, if that is known.
    pub side_files: Cell<Option<usize>>,
    node: NodeId,
    own: RefCell<Vec<Symptom>>,
    /// The symptoms of other nodes, and when they were heard.
    others: RefCell<BTreeMap<NodeId, (Instant, Vec<Symptom>)>>,
}

impl NodeHealth {
    /// Creates the state for one core of `node`. `examined_every` is the interval of the node's checks.
    pub fn new(node: NodeId, examined_every: Duration) -> NodeHealth {
        let attention = Attention::new(examined_every);
        NodeHealth {
            attention,
            side_files: Cell::default(),
            node,
            own: RefCell::default(),
            others: RefCell::default(),
        }
    }

    /// Replaces the symptoms of this node. Returns the earlier ones.
    pub fn set_own(&self, symptoms: Vec<Symptom>) -> Vec<Symptom> {
        self.own.replace(symptoms)
    }

    /// The symptoms of this node, the worst first.
    pub fn own(&self) -> Vec<Symptom> {
        self.own.borrow().clone()
    }

    /// Notes the symptoms that another node has reported. They expire when it stops repeating them.
    pub fn hear(&self, node: NodeId, mut symptoms: Vec<Symptom>) {
        symptoms.truncate(MAX_SYMPTOMS);
        let mut others = self.others.borrow_mut();
        others.retain(|_, (at, _)| self.is_fresh(*at));
        if node != self.node {
            others.insert(node, (now(), symptoms));
        }
    }

    /// The symptoms of this node, and of the nodes that it has recently heard from.
    pub fn all(&self) -> BTreeMap<NodeId, Vec<Symptom>> {
        let others = self.others.borrow();
        let others = others.iter().filter(|(_, (at, _))| self.is_fresh(*at));
        let all =
            others.map(|(node, (_, symptoms))| (*node, symptoms.clone())).chain([(self.node, self.own())]);
        all.collect_cold()
    }

    /// Whether another node reports its health. A node of an earlier release does not.
    pub fn is_reporting(&self, node: NodeId) -> bool {
        self.others.borrow().get(&node).is_some_and(|(at, _)| self.is_fresh(*at))
    }

    /// The severity of a node's worst symptom.
    pub fn severity_of(&self, node: NodeId) -> Option<Severity> {
        let worst = |symptoms: &[Symptom]| symptoms.iter().map(|symptom| symptom.severity).max();
        if node == self.node {
            return worst(&self.own.borrow());
        }
        self.others.borrow().get(&node).filter(|(at, _)| self.is_fresh(*at)).and_then(|(_, all)| worst(all))
    }

    /// Whether a node cannot serve clients.
    pub fn is_down(&self, node: NodeId) -> bool {
        self.severity_of(node) == Some(Severity::Down)
    }

    fn is_fresh(&self, heard_at: Instant) -> bool {
        self.attention.since(heard_at) < SYMPTOMS_KEPT_FOR
    }
}
