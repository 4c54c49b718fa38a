//! The replicas of one shard: which partitions it leads, which it follows, and how the two sides talk.
//!
//! Invariants:
//! - The roles come from the cluster's metadata, and only after this node has applied its own registration.
//!   Earlier entries may name it as the leader of epochs from before its start.
//! - The leader's state machine learns of each append at once.
//! - While a log is being cut or reset, its replica is attached to no leader.

use std::cell::{Cell, OnceCell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::cores::{Cores, Membership};
use ringlog_broker_base::health::NodeHealth;
use ringlog_broker_base::limits::{DEFAULT_REPLICA_STALL, checkup_every};
use ringlog_broker_base::metadata::identity::Identity;
use ringlog_broker_base::metadata::topic::owner;
use ringlog_broker_base::pending::Pending;
use ringlog_broker_base::security::node::NodeSecurity;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Instant, now};
use ringlog_replication::backlog::ENVELOPE;
use ringlog_replication::cluster::state::Cluster;
use ringlog_replication::introduction::Introduction;
use ringlog_replication::leader::MAX_SILENCE_MS;
use ringlog_replication::packet::Packet;
use ringlog_replication::quorum::voter::{Epoch, NodeId, Voter};
use ringlog_replication::readiness::Readiness;
use ringlog_storage::{Partition, PartitionId, Store};

use super::address_book::AddressBook;
use super::holds::Holds;
use super::liveness::Liveness;
use super::metadata_log::{METADATA_LANE, METADATA_PARTITION, MetadataLog};
use super::proposals::Proposals;
use super::requests::{Requests, Response};
use super::role::{AttachRequest, Replica, Role, stored_id};
use super::role_table::RoleTable;
use super::session::Session;
use super::sessions::Sessions;
use super::stalls::Stalls;
use super::turn::Turn;
use super::watchlist::Watchlist;

/// The replicas of one shard: which partitions it leads, which it follows, and how the two sides talk.
pub struct Replicas {
    pub(super) security: Arc<NodeSecurity>,
    pub(super) identity: Identity,
    /// How this node introduces itself to the others.
    pub(super) introduction: Introduction,
    pub(super) store: Store,
    pub(super) addresses: AddressBook,
    pub(super) cluster: RefCell<Cluster>,
    pub(super) roles: RoleTable,
    pub(super) sessions: Sessions,
    pub(super) liveness: Liveness,
    pub(super) requests: Requests,
    pub(super) watchlist: Watchlist,
    pub(super) holds: Holds,
    /// The number of the last attachment.
    pub(super) attachments: Cell<u64>,
    pub(super) stalls: Stalls,
    /// The partitions whose state log or schedule log this shard has begun to lead. The queues read this.
    pub led_further_logs: Pending<PartitionId>,
    /// What this shard proposes to the metadata quorum.
    pub proposals: Proposals,
    /// Weak, because the quorum owns these replicas. A reference cycle would keep the files of an ended node
    /// open.
    metadata_log: OnceCell<Weak<dyn MetadataLog>>,
    /// The followers that must flush before they can take their leader's start offset. `None`: no task
    /// flushes them now.
    pub(super) due_starts: RefCell<Option<BTreeSet<PartitionId>>>,
    /// The replicas with acknowledged records that their leader lacks. True: a side file has those records.
    pub(super) diverged: RefCell<BTreeMap<PartitionId, bool>>,
    /// The metadata log was compared with a leader's by content, or this node has led it.
    pub(super) has_checked_history: Cell<bool>,
    /// How many nodes send a backlog to each other one, and when they were counted.
    pub(super) senders: RefCell<(BTreeMap<NodeId, usize>, Option<Instant>)>,
    pub(super) changes: RefCell<Changes>,
    pub(super) cores: Cores,
    /// What is wrong with this node and the others, and the clock by which they are judged.
    pub health: Rc<NodeHealth>,
}

/// What has happened to the partitions of a shard.
#[derive(Clone, Copy, Debug, Default)]
pub struct Changes {
    /// How often the shard has begun to lead a partition.
    pub elections: u64,
    /// How often it was elected although its replica was not in sync.
    pub unclean_elections: u64,
    /// How often the size of an in-sync set has changed.
    pub in_sync_changes: u64,
    /// How often a follower has copied records that its leader lacks into a side file.
    pub doubtful_cuts: u64,
}

impl Replicas {
    /// The replicas of this shard, before the cluster's metadata is known.
    pub fn new(membership: &Membership, cores: Cores, store: Store) -> Rc<Replicas> {
        let Membership { identity, first_nodes, members, introduction, security } = membership;
        let health = Rc::new(NodeHealth::new(identity.me.node, checkup_every(true)));
        Rc::new(Replicas {
            identity: *identity,
            introduction: introduction.clone(),
            security: Arc::clone(security),
            store,
            addresses: AddressBook::new(first_nodes, members),
            cluster: RefCell::default(),
            roles: RoleTable::default(),
            sessions: Sessions::default(),
            liveness: Liveness::new(Rc::clone(&health)),
            requests: Requests::default(),
            watchlist: Watchlist::default(),
            holds: Holds::default(),
            attachments: Cell::new(0),
            stalls: Stalls::new(security.config.replica_stall.unwrap_or(DEFAULT_REPLICA_STALL)),
            proposals: Proposals::default(),
            led_further_logs: Pending::default(),
            metadata_log: OnceCell::new(),
            due_starts: RefCell::default(),
            diverged: RefCell::default(),
            has_checked_history: Cell::new(false),
            senders: RefCell::default(),
            changes: RefCell::default(),
            cores,
            health,
        })
    }

    /// Connects the metadata quorum. Only on shard 0.
    pub fn set_metadata_log(&self, log: Weak<dyn MetadataLog>) {
        assert!(self.metadata_log.set(log).is_ok(), "there is one quorum");
    }

    /// The metadata quorum, on shard 0.
    pub(super) fn metadata_log(&self) -> Option<Rc<dyn MetadataLog>> {
        self.metadata_log.get()?.upgrade()
    }

    /// The addresses of the nodes.
    pub fn addresses(&self) -> &AddressBook {
        &self.addresses
    }

    /// The cluster, as far as this shard knows it.
    pub fn cluster(&self) -> Ref<'_, Cluster> {
        self.cluster.borrow()
    }

    /// When a node last sent anything to this shard. A process with the same number and another data
    /// directory does not count.
    pub fn heard_at(&self, node: Voter) -> Instant {
        self.liveness.heard_at(node)
    }

    /// For how long a node has sent nothing, while this shard could have read it.
    pub fn silence_of(&self, node: Voter) -> Duration {
        self.health.attention.since(self.heard_at(node))
    }

    /// Called when more of a log is on stable storage on this node.
    pub fn stored(&self, partition: &Partition) {
        let Some(replica) = self.roles.replica(partition.id()) else { return };
        match &mut *replica.role.borrow_mut() {
            Role::Leads(leads) => {
                let before = leads.leader.watermarks();
                leads.leader.synced(partition.durable_end());
                self.advance(&replica, leads, before);
                if partition.id() == METADATA_PARTITION {
                    // A majority of the others may have committed an entry before it was on this disk.
                    leads.sessions.iter().for_each(|session| session.enqueue(METADATA_PARTITION));
                }
            }
            Role::Follows(follows) => {
                follows.follower.stored(replica.ends());
                self.report(&replica, follows);
            }
            Role::Idle => {}
        }
        self.metadata_changed(partition.id());
    }

    /// Handles a packet of another node.
    pub async fn received(self: &Rc<Self>, session: &Rc<Session>, packet: Packet, payload: Bytes) {
        session.heard();
        let at = now();
        self.liveness.note_heard(session.peer, at);
        if let Packet::Attach { partition, .. } | Packet::Progress { partition, .. } = &packet
            && stored_id(*partition) != METADATA_PARTITION
        {
            self.liveness.note_work(session.peer.node, at);
        }
        match packet {
            Packet::Attach { partition, attachment, leader_epoch, log } => {
                // This wait ends, because the follower reads the answers without waiting for anything.
                session.outbox().wait_for_room().await;
                let session = Rc::clone(session);
                let request = AttachRequest { session, attachment, leader_epoch, log };
                self.attach_follower(stored_id(partition), request);
            }
            Packet::Progress { partition, attachment, ends } => {
                self.follower_stored(session, stored_id(partition), attachment, ends);
            }
            Packet::Attached { partition, attachment, answer } => {
                self.answered(stored_id(partition), attachment, answer);
            }
            Packet::Detached { partition, attachment } => {
                if let Some(replica) = self.roles.replica(stored_id(partition))
                    && let Role::Follows(follows) = &mut *replica.role.borrow_mut()
                    && follows.follower.attachment() == Some(attachment)
                {
                    follows.detach(now());
                    self.watchlist.watch(&replica);
                }
            }
            Packet::Append { partition, attachment, high_watermark, start, is_awaited } => {
                let Some(replica) = self.roles.replica(stored_id(partition)) else { return };
                self.append(&replica, attachment, (high_watermark, start), is_awaited, &payload).await;
            }
            Packet::Ask { number, request } => self.answer_transaction_request(session, number, request),
            packet if packet == ENVELOPE => {
                self.received_backlogs(session, &payload);
                if !mutant("notices-unknown") {
                    self.received_notice(session, &payload);
                }
                self.received_queue_packet(session, &payload);
                self.received_report(session, &payload);
                self.received_remote_part(session, &payload);
            }
            Packet::Answered { number, error } => {
                self.requests.complete(session, number, Response::Transaction(error));
            }
            Packet::Beat { .. } | Packet::Quorum { .. } | Packet::Propose { .. } | Packet::Decided { .. } => {
                if let Some(log) = self.metadata_log() {
                    log.received(session, packet);
                }
            }
            Packet::Hello(_) | Packet::Welcome { .. } | Packet::Refused { .. } | Packet::Handshake { .. } => {
            }
        }
    }

    /// What this node reports about itself and the next feature level. Only on shard 0.
    pub(super) fn readiness(&self) -> Option<Readiness> {
        self.metadata_log().map(|log| log.readiness())
    }

    pub(super) fn heard_readiness(&self, session: &Rc<Session>, readiness: Readiness) {
        if let Some(log) = self.metadata_log() {
            log.heard_readiness(session, readiness);
        }
    }

    /// The session to the shard that owns a partition on another node.
    pub(super) fn session_to(&self, node: NodeId, id: PartitionId) -> Option<Rc<Session>> {
        let shard = self.shard_of(node, id)?;
        self.sessions.to((node, shard))
    }

    /// The shard that owns a partition on another node.
    pub fn shard_of(&self, node: NodeId, id: PartitionId) -> Option<u32> {
        if id == METADATA_PARTITION {
            return Some(METADATA_LANE);
        }
        let shards = self.cluster.borrow().nodes.get(&node)?.info.shards;
        Some(owner(id.topic, id.partition, shards))
    }

    /// The epoch and the leader of the metadata quorum with its address, if this node hears it. Only shard 0
    /// knows that.
    pub(super) fn quorum_leader(&self) -> Option<(Epoch, Voter, String)> {
        let (epoch, leader) = self.metadata_log()?.leader()?;
        Some((epoch, leader, self.addresses.of_leader(leader.node)?.to_string()))
    }

    /// This shard needs a session with the shard that owns a partition on another node.
    pub(super) fn need_session(&self, node: NodeId, id: PartitionId) {
        if let Some(shard) = self.shard_of(node, id) {
            self.sessions.need((node, shard));
        }
    }

    /// The shards of other nodes that this shard needs a session with: those that it has followed or asked,
    /// as long as they exist, and for shard 0 those of the voters.
    pub fn wanted_sessions(&self) -> Vec<(NodeId, u32)> {
        let cluster = self.cluster();
        let metadata_leader =
            self.roles.replica(METADATA_PARTITION).and_then(|log| match &*log.role.borrow() {
                Role::Follows(follows) => Some(follows.leader),
                _ => None,
            });
        let exists = |(node, shard): &(NodeId, u32)| match cluster.nodes.get(node) {
            Some(known) => *shard < known.info.shards || *shard == METADATA_LANE,
            // Before its registration, this shard knows no node. And the leader of the quorum may have joined
            // while this node was down: only that leader's log shows that.
            None => cluster.nodes.is_empty() || metadata_leader == Some(*node),
        };
        let needed = self.sessions.retain_needed(exists);
        let voters = self.metadata_log().map(|log| log.voters()).unwrap_or_default();
        let voters = self.addresses.first_nodes().chain(voters).map(|node| (node, METADATA_LANE));
        let all = needed.into_iter().chain(voters.filter(|_| self.cores.own() == 0));
        all.filter(|(node, _)| *node != self.identity.me.node).collect()
    }

    /// The session with shard 0 of another node.
    pub fn session_with(&self, node: NodeId) -> Option<Rc<Session>> {
        self.session_to(node, METADATA_PARTITION)
    }

    /// Called when a session to another node begins.
    pub fn connected(&self, to: (NodeId, u32), session: &Rc<Session>) {
        self.sessions.add_outbound(to, session);
        self.liveness.note_heard(session.peer, now());
    }

    /// Attaches the replicas that have waited for a session with this shard of another node.
    pub async fn attach_to(&self, (node, shard): (NodeId, u32)) {
        let attach = |replica: &Rc<Replica>| {
            let waits = matches!(&*replica.role.borrow(), Role::Follows(follows) if follows.waits_for(node));
            if waits && self.shard_of(node, replica.partition.id()) == Some(shard) {
                self.attach(replica);
            }
        };
        match shard {
            METADATA_LANE => self.roles.replica(METADATA_PARTITION).iter().for_each(attach),
            _ => self.roles.visit_all(attach).await,
        }
    }

    /// Called when a node's address refuses connections. If the node sends nothing either, its process has
    /// ended, and other nodes need not wait until it has been silent for long.
    pub fn refused_connection(&self, node: NodeId) {
        for peer in self.liveness.take_ended(node) {
            reached("process of another node has ended");
            if let Some(log) = self.metadata_log() {
                log.ended(peer);
            }
        }
    }

    /// Ends all attachments of a session that has ended, as leader and as follower.
    pub async fn disconnected(&self, session: &Rc<Session>) {
        let opened = self.sessions.remove(session);
        self.roles.drop_early(session);
        let mut turn = Turn::default();
        for (id, cursor) in session.cursors.take() {
            turn.step().await;
            let Some(replica) = self.roles.replica(id) else { continue };
            if let Role::Leads(leads) = &mut *replica.role.borrow_mut() {
                leads.sessions.retain(|known| !Rc::ptr_eq(known, session));
                leads.leader.detach(session.peer.node, cursor.attachment, self.now_ms());
            }
            self.watchlist.watch(&replica);
        }
        let detach = |replica: &Rc<Replica>| {
            if let Role::Follows(follows) = &mut *replica.role.borrow_mut()
                && follows.leader == session.peer.node
                && self.session_to(follows.leader, replica.partition.id()).is_none()
            {
                follows.detach(now());
            }
        };
        // A follower attaches only in sessions that it has opened.
        match opened {
            Some((_, METADATA_LANE)) => self.roles.replica(METADATA_PARTITION).iter().for_each(detach),
            Some(_) => self.roles.visit_all(detach).await,
            None => {}
        }
    }

    /// The time for the state machines, without the pauses of this core. A node last heard at 0 is silent,
    /// also directly after a start.
    pub(super) fn now_ms(&self) -> u64 {
        self.health.attention.elapsed().as_millis() as u64 + MAX_SILENCE_MS + 1
    }

    /// Converts an earlier moment to the clock of `now_ms`.
    pub(super) fn ms_of(&self, at: Instant) -> u64 {
        self.now_ms().saturating_sub(self.health.attention.since(at).as_millis() as u64)
    }
}
