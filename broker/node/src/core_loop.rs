//! The main loop of a core. It reads the mailbox and waits for nothing else; everything that takes time is
//! spawned. So two cores that send to each other cannot block each other.

use std::any::Any;
use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::config::BrokerConfig;
use ringlog_broker_base::cores::forwarding::Inbox;
use ringlog_broker_base::cores::services::Services;
use ringlog_broker_base::cores::{CoreError, CoreMessage, Cores, HOME_SHARD, RecoveryPlan, reply_later};
use ringlog_broker_base::metadata::topic_table::TopicTable;
use ringlog_broker_base::net::freed_memory::give_back_when_quiet;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_broker_control::controller::Controller;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::coordinators::transactions::coordinator::TransactionCoordinator;
use ringlog_broker_engine::coordinators::transactions::node_requests;
use ringlog_broker_engine::ops::audit;
use ringlog_broker_engine::ops::backup::BackupService;
use ringlog_broker_engine::ops::usage::Loads;
use ringlog_broker_engine::queues::answers;
use ringlog_broker_engine::queues::registry::Queues;
use ringlog_broker_engine::shard::clients::Clients;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_native::acks::spawn_acks;
use ringlog_broker_offsite::mirrors::registry::Mirrors;
use ringlog_broker_offsite::remote::drafts::Drafts;
use ringlog_broker_offsite::remote::registry::Remote;
use ringlog_broker_offsite::remote::replica_jobs::ReplicaJobs;
use ringlog_reactor::{Task, mailbox, spawn};
use ringlog_storage::{Recovered, StoreConfig, recover_in};

use super::{protocols, replication};

/// A shard and its clients.
struct Core {
    shard: Rc<Shard>,

    clients: Rc<Clients>,
    /// For the protocols, and for the other cores.
    services: Rc<Services>,
    /// The service for forwarded requests, so that it is looked up only once.
    forwarding: Rc<Inbox>,
    data_dir: PathBuf,
    /// Keeps the replicas connected and in their roles, if the node belongs to a cluster.
    replicating: Cell<Option<Task<()>>>,
}

impl Core {
    fn handle(self: &Rc<Self>, message: CoreMessage) {
        match message {
            CoreMessage::Forwarding(message) => (self.forwarding.0)(message),
            CoreMessage::Work(work) => work(&self.services),
            CoreMessage::TransactionRequest { request, done } => {
                reply_later(
                    done,
                    node_requests::answer(ByBroker, self.services.get(), self.services.get(), request),
                );
            }
            CoreMessage::QueueRequest { request, done } => {
                reply_later(done, answers::answer(ByBroker, self.services.get(), request))
            }
            CoreMessage::NodeRequest { request, done } => {
                reply_later(done, replication::answer(self.shard.clone(), request))
            }
            CoreMessage::Topics { change, done } => {
                let shard = self.shard.clone();
                reply_later(done, async move { shard.change_topics(ByBroker, change).await });
            }
            CoreMessage::OfCluster(message) => replication::handle(&self.shard, &self.data_dir, message),
            CoreMessage::Stop { done } => {
                let core = self.clone();
                reply_later(done, async move { core.stop().await });
            }
            CoreMessage::Recover { .. } | CoreMessage::Activate { .. } | CoreMessage::End => {
                unreachable!("a node starts its shards once, and the loop ends at End")
            }
        }
    }

    /// Refuses new records, commits and acknowledges the accepted ones, writes a checkpoint, and disconnects
    /// the clients.
    async fn stop(&self) -> Result<(), CoreError> {
        // The replication task would begin to follow the next leaders of all partitions.
        drop(self.replicating.take());
        self.shard.begin_to_stop().await;
        let stored = self.shard.store().shutdown().await.map_err(CoreError::from);
        self.clients.disconnect().await;
        stored
    }
}

/// Runs a shard: recovery, activation, and then the main loop until [`CoreMessage::End`].
pub async fn run(
    config: BrokerConfig,
    security: Rc<Security>,
    cores: Cores,
    inbox: mailbox::Receiver<CoreMessage>,
) {
    let Some((recovered, plan)) = await_recovery(&config, &security, &cores, &inbox).await else { return };
    let Some(shard) = await_activation(recovered, &plan, &config, security, cores, &inbox).await else {
        return;
    };
    let freeing = shard.clone();
    let (clients, log_bytes) = (Clients::new(&shard), config.storage.coordinator_log_bytes);
    let transactions = Coordinators::<TransactionCoordinator>::new(&shard, log_bytes);
    let (queues, mirrors, loads) = (Queues::new(&shard), Mirrors::new(&shard), Loads::new(&shard));
    let remote = Remote::new(&shard);
    let mut services = Services::new([
        shard.clone() as Rc<dyn Any>,
        shard.security().clone(),
        clients.clone(),
        Coordinators::<GroupCoordinator>::new(&shard, log_bytes),
        transactions.clone(),
        queues.clone(),
        mirrors.clone(),
        loads.clone(),
        remote.clone(),
        Rc::new(BackupService(remote.clone())),
        Rc::<Drafts>::default(),
        Rc::<ReplicaJobs>::default(),
    ]);
    protocols::add_state(&mut services, &shard.security().node().config);
    let services = Rc::new(services);
    shard.set_services(&services);
    let (forwarding, data_dir) = (services.get(), config.data_dir);
    let core = Rc::new(Core { services, forwarding, shard, clients, data_dir, replicating: Cell::default() });
    let acks = spawn_acks(core.shard.clone(), Box::pin(report_failed_store(core.shard.clone())));
    core.replicating.set(core.shard.replicas().map(|replicas| {
        let (store, cores) = (core.shard.store().clone(), core.shard.cores().clone());
        spawn(replication::run(replicas.clone(), store, cores))
    }));
    // Starts the coordinators now, or readers would wait for transactions whose producers never return.
    let coordinators = spawn(async move { transactions.start_all().await });
    let _queues = spawn(async move { queues.follow().await });
    let _mirrors = spawn(async move { mirrors.follow().await });
    let _remote = spawn(remote.follow());
    let _loads = spawn(async move { loads.sample().await });
    let _auditing = spawn(audit::write(core.shard.clone()));
    let store = core.shard.store().clone();
    let _present = spawn(async move { store.directory_gone().await });
    let freed = spawn(async move {
        give_back_when_quiet(freeing.reassembly_budget(), freeing.reply_budget()).await;
    });
    while let Some(message) = inbox.recv().await {
        if matches!(message, CoreMessage::End) {
            break;
        }
        core.handle(message);
    }
    drop((acks, coordinators, freed, core.replicating.take()));
}

/// Notifies the metadata quorum that the store of this shard has failed, if the node belongs to a cluster.
async fn report_failed_store(shard: Rc<Shard>) {
    if shard.replicas().is_some() {
        let retire = async |home: Rc<Shard>| {
            if let Some(quorum) = home.quorum() {
                quorum.storage_failed().await;
            }
        };
        drop(shard.cores().start(HOME_SHARD, retire).await);
    }
}

async fn await_recovery(
    config: &BrokerConfig,
    security: &Security,
    cores: &Cores,
    inbox: &mailbox::Receiver<CoreMessage>,
) -> Option<(Recovered, Arc<RecoveryPlan>)> {
    let Some(CoreMessage::Recover { plan, done }) = inbox.recv().await else { return None };
    let partitions =
        plan.hosted.iter().flat_map(|topic| topic.owned_by(cores.own(), cores.count())).collect::<Vec<_>>();
    let store = StoreConfig {
        previous: plan.previous,
        journal_file_bytes: config.storage.journal_file_bytes,
        journal_files: config.storage.journal_files,
        tail_bytes: config.storage.tail_bytes,
        grows_on_demand: security.node().config.has_spare_memory,
        direct_write_bytes: config.storage.direct_write_bytes,
        open_files: plan.open_files,
        folder_turn: plan.folder_turn.clone(),
        ..StoreConfig::new(&config.data_dir, cores.own(), plan.generation)
    };
    let (answer, recovered) = match recover_in(plan.way, store, partitions).await {
        Ok((recovered, summary)) => (Ok(summary), Some((recovered, plan))),
        Err(error) => (Err(error.into()), None),
    };
    done.send(answer);
    recovered
}

async fn await_activation(
    mut recovered: Recovered,
    plan: &RecoveryPlan,
    config: &BrokerConfig,
    security: Rc<Security>,
    cores: Cores,
    inbox: &mailbox::Receiver<CoreMessage>,
) -> Option<Rc<Shard>> {
    let Some(CoreMessage::Activate { metadata, keeps_journals, done }) = inbox.recv().await else {
        return None;
    };
    if keeps_journals {
        recovered.keep_journals();
    }
    let store = match recovered.activate().await {
        Ok(store) => store,
        Err(error) => {
            done.send(Err(error.into()));
            return None;
        }
    };
    let mut topics = TopicTable::default();
    plan.topics.iter().for_each(|topic| topics.insert(topic.clone()));
    let is_home = metadata.is_some();
    let controller =
        metadata.map(|metadata| Rc::new(Controller::new(metadata, config.data_dir.clone(), cores.clone())));
    let replicas =
        plan.membership.as_ref().map(|membership| Replicas::new(membership, cores.clone(), store.clone()));
    let shard =
        Rc::new(Shard::new(plan.this_node.clone(), security, cores, store, topics, controller, replicas));
    // A cluster has the groups in its metadata log.
    plan.groups
        .iter()
        .filter(|_| plan.membership.is_none())
        .for_each(|(name, group)| shard.groups().borrow_mut().set(name, group.clone()));
    shard.note_settings(ByBroker, Some(Arc::clone(&plan.settings)));
    if let Some(access) = &plan.access {
        shard.security().set_access(access.clone());
    }
    done.send(Ok(()));
    if is_home {
        let shard = shard.clone();
        spawn(async move { shard.controller().clean_up().await }).detach();
    }
    Some(shard)
}
