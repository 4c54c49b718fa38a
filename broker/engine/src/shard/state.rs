//! The state of one core: its store, its pending acknowledgements, its memory budgets, and its copy of the
//! topic table. Only the core's thread uses it.

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::cores::{CoreError, Cores, HOME_SHARD, JoinCluster, TopicChange};
use ringlog_broker_base::health::NodeHealth;
use ringlog_broker_base::limits::{END_KNOWN_WITHIN, checkup_every};
use ringlog_broker_base::metadata::group::{Group, GroupTable};
use ringlog_broker_base::metadata::hosted_topic::HostedTopic;
use ringlog_broker_base::metadata::this_node::ThisNode;
use ringlog_broker_base::metadata::topic_table::TopicTable;
use ringlog_broker_base::meters::Meters;
use ringlog_broker_base::net::reassembly_budget::ReassemblyBudget;
use ringlog_broker_base::net::reply_budget::ReplyBudget;
use ringlog_broker_base::pending::Pending;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_broker_control::controller::Controller;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_control::quorum::{Parts, Quorum};
use ringlog_protocol::Ack;
use ringlog_reactor::{Notified, Notify, boxed, timeout};
use ringlog_replication::cluster::settings::Settings;
use ringlog_replication::levels;
use ringlog_replication::messages::Ends;
use ringlog_storage::{Appended, Partition, PartitionId, PartitionSpec, Store, StoreError};

use crate::shard::acks::{AckSink, PendingAcks};
use crate::shard::commits::Commits;
use crate::shard::decompressed::Decompressed;
use crate::shard::entries::{AnyTable, Change, ChangedKeys, Entry, Table};
use crate::shard::joining::Joining;
use crate::shard::known_schemas::KnownSchemas;

/// The state of one core, after recovery.
pub struct Shard {
    security: Rc<Security>,
    node: ThisNode,
    cores: Cores,
    store: Store,
    topics: RefCell<TopicTable>,
    groups: RefCell<GroupTable>,
    /// The settings of a node that is alone. A cluster has them in its metadata.
    settings: RefCell<Arc<Settings>>,
    settings_changed: Notify,
    changed_keys: RefCell<ChangedKeys>,
    /// A `RefCell<Table<_>>` for each type of entries that was read.
    entry_tables: RefCell<Vec<Rc<dyn Any>>>,
    /// The partitions whose queues must be updated from the metadata: the queue of one group, or all queues.
    changed_queues: Pending<(PartitionId, Option<Arc<str>>)>,
    /// The number of records that wait for their due time.
    scheduled: Cell<usize>,
    /// Produce requests that wait for stable storage.
    disk_acks: PendingAcks,
    /// Produce requests that wait until their batches are in the memory of other nodes.
    memory_acks: PendingAcks,
    joining: Joining,
    commits: Commits,
    decompressed: Decompressed,
    known_schemas: KnownSchemas,
    health: Rc<NodeHealth>,
    meters: Rc<Meters>,
    reassembly: Rc<ReassemblyBudget>,
    replies: Rc<ReplyBudget>,
    stopping: Cell<bool>,
    controller: Option<Rc<Controller>>,
    /// The replicas of this shard, if the node belongs to a cluster.
    replicas: Option<Rc<Replicas>>,
    /// The metadata quorum, on the controller's shard of a node in a cluster.
    quorum: OnceCell<Rc<Quorum>>,
    /// Weak, because the services own this shard.
    services: OnceCell<Weak<Services>>,
}

impl Shard {
    /// Creates the state with these topics. Only the controller's shard has a controller.
    pub fn new(
        node: ThisNode,
        security: Rc<Security>,
        cores: Cores,
        store: Store,
        topics: TopicTable,
        controller: Option<Rc<Controller>>,
        replicas: Option<Rc<Replicas>>,
    ) -> Shard {
        security.node().cluster_id.get_or_init(|| node.cluster.clone());
        let meters = Rc::default();
        let alone = || Rc::new(NodeHealth::new(node.number, checkup_every(false)));
        let health = replicas.as_ref().map_or_else(alone, |replicas| Rc::clone(&replicas.health));
        Shard {
            node,
            security,
            cores,
            store,
            topics: RefCell::new(topics),
            groups: RefCell::default(),
            settings: RefCell::default(),
            settings_changed: Notify::new(),
            changed_keys: RefCell::default(),
            entry_tables: RefCell::default(),
            changed_queues: Pending::default(),
            scheduled: Cell::new(0),
            disk_acks: PendingAcks::new(Ack::Disk, &meters),
            memory_acks: PendingAcks::new(Ack::Memory, &meters),
            meters,
            joining: Joining::default(),
            commits: Commits::default(),
            decompressed: Decompressed::default(),
            known_schemas: KnownSchemas::default(),
            health,
            reassembly: Rc::default(),
            replies: Rc::default(),
            stopping: Cell::new(false),
            controller,
            replicas,
            quorum: OnceCell::new(),
            services: OnceCell::new(),
        }
    }

    /// The node of this shard.
    pub fn node(&self) -> &ThisNode {
        &self.node
    }

    /// The authentication and authorization of clients.
    #[inline]
    pub fn security(&self) -> &Rc<Security> {
        &self.security
    }

    /// The health of this node and of the other nodes.
    pub fn health(&self) -> &NodeHealth {
        &self.health
    }

    /// What the shard counts for metrics.
    #[inline]
    pub fn meters(&self) -> &Rc<Meters> {
        &self.meters
    }

    /// This shard's number.
    #[inline]
    pub fn index(&self) -> u32 {
        self.cores.own()
    }

    /// The mailboxes of the node's cores.
    pub fn cores(&self) -> &Cores {
        &self.cores
    }

    /// Connects the shard to its services. Called once, before the first client.
    pub fn set_services(&self, services: &Rc<Services>) {
        self.services.set(Rc::downgrade(services)).expect("a core has one set of services");
    }

    /// The service of this type, as [`Cores::call`] passes it to work here. `None`: the node is stopping.
    pub fn service<T: 'static>(&self) -> Option<Rc<T>> {
        Some(self.services.get()?.upgrade()?.get())
    }

    /// Ends when the store may have room for a batch that it has refused.
    pub fn room(&self) -> Notified {
        self.store.room()
    }

    /// How many of `most` bytes to send at once, so that commits do not wait for it.
    pub fn step_bytes(&self, most: usize) -> usize {
        self.store.step_bytes(most)
    }

    /// The leader epoch of all partitions of a node that belongs to no cluster.
    pub fn leader_epoch_alone(&self) -> i32 {
        self.store.leader_epoch()
    }

    /// Whether this node is alone, or hears the leader of the metadata quorum.
    pub fn has_contact(&self) -> bool {
        self.replicas.as_ref().is_none_or(|replicas| replicas.has_contact())
    }

    /// Whether this node serves queues. In a cluster, that depends on the feature level.
    pub fn has_queues(&self) -> bool {
        self.replicas().is_none_or(|replicas| replicas.cluster().level >= levels::QUEUES)
    }

    /// This core's copy of the topic table.
    #[inline]
    pub fn topics(&self) -> &RefCell<TopicTable> {
        &self.topics
    }

    /// This core's copy of the settings and queues of groups.
    pub fn groups(&self) -> &RefCell<GroupTable> {
        &self.groups
    }

    /// Replaces a group in this core's copy. Its queues follow.
    pub fn set_group(&self, _: ByBroker, name: &Arc<str>, group: Arc<Group>) {
        let before = self.groups.borrow().get(name).cloned().unwrap_or_default();
        let is_changed = |topic: &&u64| {
            before.config != group.config || before.queues.get(topic) != group.queues.get(topic)
        };
        for topic in before.queues.keys().chain(group.queues.keys()).filter(is_changed) {
            let count = self.topics.borrow().find(*topic).map_or(0, |known| known.partitions);
            let ids = (0..count).map(|partition| PartitionId { topic: *topic, partition });
            for id in ids.filter(|id| self.store.partition(id.state_log()).is_some()) {
                self.changed_queues.add((id, Some(Arc::clone(name))));
            }
        }
        self.groups.borrow_mut().set(name, group);
    }

    /// Calls `look` with the settings of the cluster, or of this node if it is alone.
    pub fn with_settings<T>(&self, _: ByBroker, look: impl FnOnce(&Settings) -> T) -> T {
        match &self.replicas {
            Some(replicas) => look(&replicas.cluster().settings),
            None => look(&self.settings.borrow()),
        }
    }

    /// The metadata log is about to change this key of the settings. `None`: it may change any key.
    /// [`Shard::note_settings`] follows the change.
    pub fn announce_setting(&self, _: ByBroker, key: Option<&str>) {
        self.changed_keys.borrow_mut().announce(key);
    }

    /// The settings have changed. A node that is alone gets a whole copy of them.
    pub fn note_settings(&self, _: ByBroker, alone: Option<Arc<Settings>>) {
        if let Some(settings) = alone {
            self.announce_setting(ByBroker, None);
            self.settings.replace(settings);
        }
        self.changed_keys.borrow_mut().advance();
        self.settings_changed.notify_all();
    }

    pub(crate) fn settings_version(&self) -> u64 {
        self.changed_keys.borrow().version()
    }

    /// Calls `look` with the current entries of one type.
    pub fn with_entries<E: Entry, T>(&self, _: ByBroker, look: impl FnOnce(&Table<E>) -> T) -> T {
        let known = self.entry_tables.borrow().iter().find_map(|table| Rc::clone(table).downcast().ok());
        let table: Rc<RefCell<Table<E>>> = known.unwrap_or_else(|| {
            let new = Rc::new(RefCell::new(Table::default()));
            self.entry_tables.borrow_mut().push(new.clone());
            new
        });
        self.update_entries(&mut table.borrow_mut().0);
        look(&table.borrow())
    }

    /// Brings a table up to date. All cores have the same entries, so only one logs the unreadable ones.
    pub(crate) fn update_entries(&self, table: &mut AnyTable) -> Vec<Change<dyn Any>> {
        let changes =
            self.with_settings(ByBroker, |settings| table.update(settings, &self.changed_keys.borrow()));
        if self.index() == HOME_SHARD {
            for error in changes.iter().filter_map(|change| change.new.as_ref()?.as_ref().err()) {
                tracing::error!("{error}");
            }
        }
        changes
    }

    pub fn settings_changed(&self) -> Notified {
        self.settings_changed.notified()
    }

    pub(crate) fn changed_queues(&self) -> &Pending<(PartitionId, Option<Arc<str>>)> {
        &self.changed_queues
    }

    /// How many records of this core wait for their due time.
    pub(crate) fn scheduled(&self) -> &Cell<usize> {
        &self.scheduled
    }

    /// Producers that ask whether their transaction has a partition of this shard.
    pub fn joining(&self) -> &Joining {
        &self.joining
    }

    /// The commits of the transactions that this shard coordinates.
    pub fn commits(&self, _: ByBroker) -> &Commits {
        &self.commits
    }

    /// The bytes that the record checks have decompressed in this turn.
    #[inline]
    pub(crate) fn decompressed(&self) -> &Decompressed {
        &self.decompressed
    }

    /// The schema ids that the registry has confirmed.
    pub(crate) fn known_schemas(&self) -> &KnownSchemas {
        &self.known_schemas
    }

    /// Memory for the reassembly of large frames.
    pub fn reassembly_budget(&self) -> &Rc<ReassemblyBudget> {
        &self.reassembly
    }

    /// Memory for long replies.
    pub fn reply_budget(&self) -> &Rc<ReplyBudget> {
        &self.replies
    }

    /// Takes part in the metadata quorum.
    ///
    /// # Panics
    /// On any other shard than the controller's, and on a node without a cluster.
    #[boxed]
    pub async fn join(&self, data_dir: PathBuf, join: JoinCluster) -> Rc<Quorum> {
        let JoinCluster { file, starts, info, damaged } = join;
        let quorum = Quorum::start(Parts {
            data_dir,
            file,
            starts,
            info,
            damaged,
            replicas: self.replicas.clone().expect("the node belongs to a cluster"),
            store: self.store.clone(),
            controller: self.controller.clone().expect("the quorum is on the controller's shard"),
            cores: self.cores.clone(),
        })
        .await;
        assert!(self.quorum.set(quorum.clone()).is_ok(), "a node joins once");
        quorum
    }

    /// How far a partition is committed: the durable end counts for `disk` requests, and the log end for
    /// `memory` requests.
    #[inline]
    pub fn committed(&self, partition: &Partition) -> Ends {
        match &self.replicas {
            None => Ends { log_end: partition.log_end(), durable_end: partition.durable_end() },
            Some(replicas) => replicas.watermarks(partition).unwrap_or(Ends { log_end: 0, durable_end: 0 }),
        }
    }

    /// Waits until the end of a partition is known. Without this wait, the end could go back when another
    /// node begins to lead (KIP-207). With too few in-sync replicas, the end stays unknown for long: then
    /// this gives up, and returns false.
    pub async fn end_known(&self, partition: &Partition) -> bool {
        let Some(replicas) = &self.replicas else { return true };
        let known = async {
            loop {
                let changed = partition.changed();
                if replicas.knows_the_end(partition) {
                    return;
                }
                changed.await;
            }
        };
        timeout(END_KNOWN_WITHIN, known).await.is_ok()
    }

    /// Notifies `sink` when a batch is on stable storage, on every in-sync replica.
    #[inline]
    pub fn ack_on_disk(&self, partition: &Partition, appended: Appended, sink: (Rc<dyn AckSink>, u64)) {
        self.store.request_commit();
        self.disk_acks.wait_for(partition, appended, self.committed(partition).durable_end, sink);
    }

    /// Notifies `sink` when a batch is in the memory of every in-sync replica.
    pub fn ack_in_memory(&self, partition: &Partition, appended: Appended, sink: (Rc<dyn AckSink>, u64)) {
        self.memory_acks.wait_for(partition, appended, self.committed(partition).log_end, sink);
    }

    /// Acknowledges requests as their batches are committed. Ends when the store has failed, and refuses all
    /// requests then.
    pub async fn acknowledge(&self) {
        let acks = [&self.disk_acks, &self.memory_acks];
        loop {
            let advanced = match self.store.advanced().await {
                Ok(advanced) => advanced,
                Err(failure) => {
                    tracing::error!(%failure, "storage failed: this shard acknowledges nothing more until it is started again");
                    return acks.iter().for_each(|acks| acks.refuse_all(failure.clone()));
                }
            };
            for partition in &advanced {
                if let Some(replicas) = &self.replicas {
                    replicas.stored(partition);
                    if replicas.take_deposed(partition) {
                        acks.iter().for_each(|acks| acks.leadership_lost(partition));
                    }
                }
                let committed = self.committed(partition);
                self.disk_acks.answer(partition, committed.durable_end);
                self.memory_acks.answer(partition, committed.log_end);
                if let Some(from) = partition.take_refused() {
                    acks.iter().for_each(|acks| acks.disk_full(partition, from));
                }
            }
        }
    }

    /// Ends the requests for the partitions that other nodes may lead, because this one has no contact with
    /// the metadata quorum. Their clients must look for the new leaders.
    #[boxed]
    pub async fn send_clients_away(&self) {
        // A batch that waits for room holds up its whole connection. It is refused now.
        self.store.end_waits_for_room();
        let Some(replicas) = &self.replicas else { return };
        let send_away = |partition: &Partition| {
            // The next leader may have these batches.
            self.disk_acks.leadership_lost(partition);
            self.memory_acks.leadership_lost(partition);
            partition.wake_readers();
        };
        replicas.visit_unserved(send_away).await;
    }

    /// Refuses new records from now on. Other nodes of the cluster lead the partitions, and may have the
    /// batches that still wait here.
    #[boxed]
    pub async fn begin_to_stop(&self) {
        self.stopping.set(true);
        self.replicas.iter().for_each(|replicas| replicas.set_contact(false));
        self.send_clients_away().await;
    }

    /// Whether new records are refused because the node is stopping.
    #[inline]
    pub fn is_stopping(&self) -> bool {
        self.stopping.get()
    }

    /// Executes one step of creating, changing or deleting a topic.
    #[boxed]
    pub async fn change_topics(&self, _: ByBroker, change: TopicChange) -> Result<(), CoreError> {
        let shards = self.cores.count();
        match change {
            TopicChange::Prepare(topic) => {
                let mut has_reset = false;
                for spec in topic.owned_by(self.index(), shards) {
                    let partition = self.create_log(spec)?;
                    // The node had this partition before, and the journal still has entries of it.
                    if partition.quarantined().is_some() {
                        let reset = self.store.reset(&partition, 0).await;
                        reset.map_err(|error| CoreError::Failed(error.to_string()))?;
                        has_reset = true;
                    }
                }
                if has_reset {
                    self.store.sync().await.map_err(StoreError::from)?;
                }
            }
            TopicChange::Publish(topic) => self.topics.borrow_mut().insert(topic),
            TopicChange::AddLogs(topic) => {
                for spec in topic
                    .owned_by(self.index(), shards)
                    .filter(|spec| self.store.partition(spec.id).is_none())
                {
                    self.create_log(spec)?;
                }
            }
            TopicChange::Group(name, group) => self.set_group(ByBroker, &name, group),
            TopicChange::Settings(settings) => self.note_settings(ByBroker, Some(settings)),
            TopicChange::Configure(topic) => {
                for PartitionSpec { id, config, .. } in topic.owned_by(self.index(), shards) {
                    if let Some(partition) = self.store.partition(id) {
                        let was_restoring = partition.config().is_restoring;
                        partition.set_config(config);
                        if was_restoring {
                            // The partition's queues and schedule have waited for this change.
                            self.changed_queues.add((id.records(), None));
                        }
                    }
                }
            }
            TopicChange::Freeze(topic) => {
                for id in topic.ids_of(self.index(), shards) {
                    if let Some(partition) = self.store.partition(id) {
                        partition.refuse_appends(FROZEN);
                    }
                }
            }
            TopicChange::Withdraw(topic) => {
                self.topics.borrow_mut().remove(&topic.name, topic.id);
                self.groups.borrow_mut().forget_topic(topic.id);
                self.meters.forget(topic.id);
                self.remove_partitions(&topic).await?;
            }
            TopicChange::Remove(topic) => {
                let ids = topic.ids_of(self.index(), shards);
                // The new leaders of these partitions may have the batches that still wait here.
                for partition in ids.filter_map(|id| self.store.partition(id)) {
                    self.disk_acks.leadership_lost(&partition);
                    self.memory_acks.leadership_lost(&partition);
                }
                self.remove_partitions(&topic).await?;
            }
        }
        Ok(())
    }

    fn create_log(&self, spec: PartitionSpec) -> Result<Rc<Partition>, StoreError> {
        self.store.create_partition(spec).inspect(|log| self.note_log(log))
    }

    /// Notes that the store has this log. A state log or a schedule log means that its partition has queues
    /// or a schedule.
    pub(crate) fn note_log(&self, log: &Partition) {
        if log.id().is_state_log() {
            self.store.keep_room_for(log);
        }
        if !log.id().is_records() {
            self.changed_queues.add((log.id().records(), None));
        }
    }

    async fn remove_partitions(&self, topic: &HostedTopic) -> Result<(), CoreError> {
        let ids = || topic.ids_of(self.index(), self.cores.count());
        // No batch can be appended after the refused ones.
        self.store.close_partitions(ids());
        let closed = ids().filter_map(|id| self.store.partition(id));
        closed.for_each(|partition| {
            self.disk_acks.partition_deleted(&partition);
            self.memory_acks.partition_deleted(&partition);
        });
        Ok(self.store.delete_partitions(ids()).await?)
    }
}

impl Inside for Shard {
    #[inline]
    fn store(&self) -> &Store {
        &self.store
    }

    #[inline]
    fn replicas(&self) -> Option<&Rc<Replicas>> {
        self.replicas.as_ref()
    }

    #[inline]
    fn quorum(&self) -> Option<&Rc<Quorum>> {
        self.quorum.get()
    }

    #[inline]
    fn controller(&self) -> &Controller {
        self.controller.as_ref().expect("topic requests are routed to the controller's shard")
    }
}

/// The reason in the replies to producers of a frozen topic.
const FROZEN: &str =
    "the deletion of its topic failed; restart the broker to find out whether the topic is deleted";
