//! Applies the committed entries of the metadata log.
//!
//! Many entries are applied together: first to the state of the cluster, one after the other, and then their
//! effects on this node. So the shards are informed once, and not for each entry.
//!
//! Invariants:
//! - An entry counts as applied when its effects on this node are complete.
//! - Topics are created and deleted on this node only after it has applied its own registration. Earlier
//!   entries may create topics that later ones delete.
//! - A topic that cannot be created or deleted on this node does not hold up later entries. On a full disk,
//!   one of those may delete the topic that fills it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ringlog_broker_base::cores::{ClusterChange, ClusterMessage, CoreMessage};
use ringlog_broker_base::limits::{APPLIED_TOGETHER, DISK_RETRY_AFTER, METADATA_READ_BYTES};
use ringlog_broker_cluster::replica::steps;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{now, sleep, timeout, yield_now};
use ringlog_replication::cluster::command::{Change, Command};
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId, TopicId};
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::voter::Offset;

use crate::access::publish_access;
use crate::controller::TopicError;
use crate::local_topics::{self, WantedTopic};
use crate::log_entries::{Entry, entries_aside};
use crate::quorum::Quorum;

/// What this node must do because of the entries that were applied to the cluster's state.
#[derive(Default)]
struct Effects {
    /// The commands that were not refused.
    commands: Vec<Command>,
    /// Topics whose partitions on this node's disk may have to change.
    topics: BTreeSet<TopicId>,
    /// One of the commands has deleted a topic.
    deletes_topic: bool,
    /// The decisions about all commands, by offset.
    decisions: Vec<(Offset, Decision)>,
    /// The offset after the last entry.
    end: Offset,
}

impl Effects {
    /// Whether these effects must be complete before the next command changes the cluster.
    fn are_due_before(&self, next: &Command) -> bool {
        // The new topic may have the name of the deleted one.
        let replaces = self.deletes_topic && matches!(next, Command::CreateTopic { .. });
        replaces || self.decisions.len() >= APPLIED_TOGETHER
    }
}

impl Quorum {
    /// The offset of the last entry that this node has applied.
    pub fn last_applied(&self) -> Offset {
        self.applied.get() - 1
    }

    /// Waits until this node has applied the entry at this offset.
    pub async fn applied(&self, offset: Offset) {
        loop {
            let has_applied = self.has_applied.notified();
            if self.applied.get() > offset {
                return;
            }
            has_applied.await;
        }
    }

    pub(crate) async fn apply_entries(&self) {
        let mut has_failed = false;
        let mut tried_at = now();
        loop {
            let changed = self.log.changed();
            while self.applied.get() < self.log.high_watermark() {
                if self.applied.get() < self.log.start_offset() {
                    // The log was replaced by the leader's, which begins later.
                    self.applied.set(self.log.start_offset());
                    self.skips.set(true);
                }
                match self.log.read(self.applied.get(), METADATA_READ_BYTES).await {
                    Ok(read) => self.apply_batches(&read.batches).await,
                    Err(error) => {
                        if self.log.quarantined().is_some() {
                            self.lose_log();
                        } else if !std::mem::replace(&mut has_failed, true) {
                            tracing::error!(%error, "the metadata log cannot be read: this node does not see changes of the cluster; it tries again");
                        }
                        sleep(DISK_RETRY_AFTER).await;
                    }
                }
            }
            self.append_snapshot();
            if self.not_created.borrow().is_empty() && !self.has_surplus.get() {
                changed.await;
            } else {
                if timeout((tried_at + DISK_RETRY_AFTER).saturating_since(now()), changed).await.is_err() {
                    self.host_again().await;
                    tried_at = now();
                }
            }
        }
    }

    async fn apply_batches(&self, batches: &[Bytes]) {
        let mut effects = Effects::default();
        let mut entries = Vec::new();
        for batch in batches {
            entries.extend(entries_aside(batch).await);
            yield_now().await;
        }
        for Entry { offset, bytes, command } in entries {
            if offset < self.applied.get() {
                continue;
            }
            let (snapshot, later) = self.log_bytes.get();
            self.log_bytes.set((snapshot, later + bytes));
            match command {
                Ok(Command::Snapshot(state)) => {
                    self.take_effect(std::mem::take(&mut effects)).await;
                    self.log_bytes.set((bytes, 0));
                    self.snapshot_at.set(offset);
                    self.take_over(*state).await;
                }
                Ok(_) if self.skips.get() => {}
                Ok(command) => {
                    if effects.are_due_before(&command) {
                        self.take_effect(std::mem::take(&mut effects)).await;
                    }
                    self.apply(offset, command, &mut effects).await;
                }
                Err(unknown) => {
                    self.take_effect(effects).await;
                    self.cannot_apply(offset, unknown);
                    return std::future::pending().await;
                }
            }
            effects.end = offset + 1;
        }
        self.take_effect(effects).await;
    }

    /// A node that has applied all earlier entries has the state of the snapshot already, unless it is the
    /// first entry of the log.
    async fn take_over(&self, state: Cluster) {
        let had_all = !self.skips.replace(false) && self.applied.get() > 0;
        if had_all && self.has_state(&state).await {
            return steps::free(state.partitions);
        }
        if had_all {
            tracing::error!("the state of the cluster was not the same on all nodes; this one takes it over");
        }
        self.name_level(state.level).await;
        *self.cluster.borrow_mut() = state;
        self.cluster().nodes.values().for_each(|known| self.members.note_start(&known.info));
        self.parts.replicas.addresses().learn(&self.cluster());
        if self.standing.is_registered() || self.is_current() {
            self.take_roles().await;
        }
    }

    /// Compares the cluster with a snapshot, in steps.
    async fn has_state(&self, state: &Cluster) -> bool {
        let mut is_same = self.cluster().is_same_but_for_partitions(state);
        self.walk(|_, id, known| is_same &= state.partitions.get(&id) == Some(known)).await;
        is_same
    }

    async fn apply(&self, offset: Offset, command: Command, effects: &mut Effects) {
        if let Command::SetLevel(level) = command {
            self.name_level(level).await;
        }
        let result = steps::apply(&self.cluster, &command).await;
        let decision = match &result {
            Ok(_) => Decision::Applied(offset),
            Err(refusal) => Decision::Refused(*refusal),
        };
        effects.decisions.push((offset, decision));
        let Ok(changes) = result else { return };
        if let Command::Register { info, .. } = &command {
            self.members.note_start(info);
        }
        if let Command::Reassign { partition, .. } = &command {
            self.members.note_reassigned(*partition);
        }
        tracing::debug!(offset, ?command, "the cluster has changed");
        if self.standing.is_registered() {
            for some in changes.chunks(APPLIED_TOGETHER) {
                self.note_topics(&command, some, effects);
                if some.len() == APPLIED_TOGETHER {
                    yield_now().await;
                }
            }
            effects.commands.push(command);
        } else if matches!(&command, Command::Register { info, .. } if self.is_this_start(info)) {
            self.take_roles().await;
        } else if changes.iter().any(|change| matches!(change, Change::Node(_))) {
            // This node must find the others before it can register.
            self.parts.replicas.addresses().learn(&self.cluster());
        }
    }

    /// Notes the topics whose partitions on this node's disk may have to change. That is so when a partition
    /// gets other nodes, and not when it has another leader or another in-sync set.
    fn note_topics(&self, command: &Command, changes: &[Change], effects: &mut Effects) {
        let cluster = self.cluster();
        let mut moving = self.moving.borrow_mut();
        for change in changes {
            match change {
                Change::Topic(topic) => drop(effects.topics.insert(*topic)),
                Change::TopicDeleted(topic) => {
                    effects.deletes_topic = true;
                    effects.topics.insert(*topic);
                }
                Change::Partition(id) => {
                    let is_moving = cluster.partitions.get(id).is_some_and(Partition::is_moving);
                    let was_moving = if is_moving { !moving.insert(*id) } else { moving.remove(id) };
                    if is_moving || was_moving || matches!(command, Command::Reassign { .. }) {
                        effects.topics.insert(id.topic);
                    }
                }
                _ => {}
            }
        }
    }

    /// Takes over all topics and all roles of this node.
    async fn take_roles(&self) {
        let mut topics = self.parts.controller.hosted_topics();
        topics.extend(self.cluster().topics.keys());
        let moving = |(id, known): (&PartitionId, &Partition)| known.is_moving().then_some(*id);
        *self.moving.borrow_mut() = self.cluster().partitions.iter().filter_map(moving).collect_cold();
        self.create_missing(&topics).await;
        let cluster = Arc::new(self.cluster().clone());
        publish_access(&self.parts.cores, cluster.access.clone()).await;
        self.inform_shards(ClusterChange::Install(cluster)).await;
        self.remove_surplus(&topics).await;
        self.standing.note_registered();
    }

    /// Changes the topics and the roles of this node, and answers the proposals.
    async fn take_effect(&self, effects: Effects) {
        let Effects { commands, topics, decisions, end, .. } = effects;
        if commands.iter().any(|command| matches!(command, Command::ChangeAccess(_))) {
            let entries = self.cluster().access.clone();
            publish_access(&self.parts.cores, entries).await;
        }
        if !commands.is_empty() {
            self.create_missing(&topics).await;
            // The role for a partition ends before its files are removed.
            self.inform_shards(ClusterChange::Apply(commands.into())).await;
            self.remove_surplus(&topics).await;
        }
        if end > self.applied.get() {
            self.applied.set(end);
            self.has_applied.notify_all();
        }
        for (offset, decision) in decisions {
            assert!(offset < self.applied.get(), "entry {offset} is answered before it is applied");
            self.proposals.applied(offset, decision);
        }
    }

    async fn inform_shards(&self, change: ClusterChange) {
        let informed = self.parts.cores.ask_all(|_, done| {
            CoreMessage::OfCluster(ClusterMessage::Changed { change: change.clone(), done })
        });
        if let Err(error) = informed.await {
            tracing::debug!(%error, "a shard does not follow the cluster any more");
        }
    }

    // The topics on this node's disk.

    async fn create_missing(&self, topics: &BTreeSet<TopicId>) {
        assert!(self.standing.is_registered() || self.is_current(), "topics change after the registration");
        let of = |topic: &TopicId| WantedTopic::of(&self.cluster(), *topic, self.me().node);
        let wanted: Vec<WantedTopic> = topics.iter().filter_map(of).collect();
        // If the new topics cannot be created together, each is tried alone.
        let _ = WantedTopic::create_new(&wanted, &self.parts.controller).await;
        self.not_created.borrow_mut().retain(|topic, _| self.cluster().topics.contains_key(topic));
        for wanted in wanted {
            if let Err(error) = wanted.create_missing(&self.parts.controller).await {
                self.not_created.borrow_mut().insert(wanted.id(), error.to_string());
            } else if self.not_created.borrow_mut().remove(&wanted.id()).is_some() {
                self.inform_shards(ClusterChange::Created(wanted.id())).await;
            }
        }
    }

    /// Removes the topics and partitions that this node must not have. Their files are removed in the
    /// background, and this node may be elected for other partitions meanwhile.
    async fn remove_surplus(&self, topics: &BTreeSet<TopicId>) {
        assert!(self.standing.is_registered() || self.is_current(), "topics change after the registration");
        let mut deleted = Vec::new();
        for topic in topics {
            let wanted = WantedTopic::of(&self.cluster(), *topic, self.me().node);
            match wanted {
                Some(wanted) => self.note_removal(wanted.remove_surplus(&self.parts.controller).await),
                None => deleted.push(*topic),
            }
        }
        let last = self.cluster().last_topic_id;
        self.note_removal(local_topics::delete(&self.parts.controller, &deleted, last).await);
        if self.parts.controller.has_left_files() {
            self.run(async |quorum| quorum.note_removal(quorum.parts.controller.remove_left_files().await));
        }
    }

    fn note_removal(&self, done: Result<(), TopicError>) {
        if let Err(error) = done {
            tracing::error!(%error, "a topic of the cluster could not be deleted on this node; it tries again");
            self.has_surplus.set(true);
        }
    }

    /// Tries again to create and delete topics. Their errors are temporary, such as a full disk.
    async fn host_again(&self) {
        // A creation may need the space that a deletion frees.
        if self.has_surplus.take() {
            self.remove_surplus(&self.parts.controller.hosted_topics()).await;
        }
        let missing: BTreeSet<TopicId> = self.not_created.borrow().keys().copied().collect();
        self.create_missing(&missing).await;
    }

    /// Removes the entries before the last snapshot, as far as they are in segments.
    pub(crate) fn trim_log(&self) {
        if self.log.start_offset() < self.snapshot_at.get() {
            self.log.advance_start(self.snapshot_at.get());
        }
    }
}
