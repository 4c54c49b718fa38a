//! The steps of a start and of a stop.

use std::future::{pending, poll_fn};
use std::net::SocketAddr;
use std::path::Path;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use ringlog_reactor::marks::mutant;
use ringlog_reactor::{CoreConfig, CoreThread, fs, launch, mailbox, memory, now, spawn};
use ringlog_security::access::Access;
use ringlog_storage::{
    Damage, FolderTurn, PreviousGeneration, RecoverySummary, StoreError, keep_damaged_generation,
    last_topic_id, prepare_generation, remove_generation,
};

use super::acceptor::Acceptor;
use super::claim::Claim;
use super::descriptors::Share;
use super::errors::{NodeError, StartError, StopError};
use super::folder::{end_accepted_loss, find_folders, lock_folder};
use super::listen::listen;
use super::listeners::Listeners;
use super::membership::{Member, find_cluster, make_metadata_log};
use super::refusing::Ports;
use super::summary::StartSummary;
use super::{checkup, core_loop, lost_directory};
use crate::admin::{Phase, Stage};
use crate::config::{BrokerConfig, ClusterConfig, KAFKA};
use crate::control::controller::HOME_SHARD;
use crate::limits::{MAILBOX_MESSAGES, MAX_SHARDS};
use crate::metadata::error::MetadataError;
use crate::metadata::hosted_topic::HostedTopic;
use crate::metadata::load::{Metadata, ReadMetadata};
use crate::metadata::node_file::NodeFile;
use crate::metadata::this_node::{Addresses, ThisNode, address_for_clients};
use crate::peers::{PeerMessage, Peers, RecoveryPlan};
use crate::security::node::NodeSecurity;
use crate::security::secrets::Files;
use crate::security::state::Security;
use crate::shard::state::Shard;

/// Runs a node. The current core becomes shard 0 and launches the other cores. Works on a real machine and in
/// the simulation. `is_shared`: other machines may have mounted the data folder.
pub(super) async fn run(
    config: BrokerConfig,
    cpus: Vec<Option<usize>>,
    is_shared: bool,
    stage: Stage,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let share = Share::of(config.open_files, cpus.len(), config.storage.journal_files as usize);
    let share = share.map_err(StartError::from)?;
    let security = NodeSecurity::load(&config.security).await.map_err(StartError::from)?;
    stage.set_security(&security.0);
    let data_dir = config.data_dir.clone();
    let _lock = lock_folder(&data_dir).await?;
    let running = Box::pin(run_in_folder(config, cpus, share, security, &stage, ready, stop));
    if !is_shared {
        return running.await;
    }
    let claim = Claim::take(&data_dir).await?;
    let Some(ended) = until(pin!(claim.keep()), running).await else {
        // The cores end without a checkpoint, because the files belong to the other broker now.
        if let Some(peers) = stage.cores() {
            send_end(&peers).await;
        }
        return Err(NodeError::Stop(StopError::TakenOver(data_dir)));
    };
    claim.release().await;
    ended
}

/// Runs a node whose data folder is locked.
async fn run_in_folder(
    config: BrokerConfig,
    cpus: Vec<Option<usize>>,
    share: Share,
    (security, files): (Arc<NodeSecurity>, Files),
    stage: &Stage,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let started_at = now();
    let listener = listen(config.listen)
        .await
        .map(Rc::new)
        .map_err(|source| StartError::Listen { address: config.listen, source })?;
    let address = listener.local_addr();
    let others = Listeners::open(&config).await?;
    let kafka = others.address_of(&KAFKA);
    let addresses = addresses(&config, address, kafka);
    let _reloading = spawn(security.clone().reload(files, addresses.hosts()));
    let (security, has_cluster) = (&Security::new(security), config.cluster.is_some());
    let ports = Ports { native: &listener, others: &others, has_cluster, security };
    let mut stop = pin!(stop);
    let finding = ports.refuse_during(find_cluster(&config, addresses.clone(), security));
    let mut member = match config.cluster {
        None => finding.await,
        // The other nodes may not be there for long.
        Some(_) => until(stop.as_mut(), finding).await.ok_or(StartError::Interrupted)?,
    }?;

    let (peers, cores) = start_cores(&config, &cpus, security)?;
    stage.recover(&peers);
    let starting = bring_up(&config, addresses, share.storage, &peers, member.as_mut());
    let (metadata, recovery) = match ports.refuse_during(starting).await {
        Ok(up) => up,
        Err(error) => {
            end_cores(&peers, cores).await;
            return Err(error.into());
        }
    };
    let damaged: Vec<_> = recovery.iter().flat_map(|shard| shard.quarantined.clone()).collect();
    let topics = metadata.visible_topics().count();
    let partitions = metadata.visible_topics().map(|topic| topic.partitions as usize).sum();
    let (shards, took) = (peers.count(), now() - started_at);
    let kafka_addresses = Vec::from_iter(kafka);
    let summary = StartSummary { address, kafka_addresses, shards, topics, partitions, took, recovery };

    drop(peers.start(HOME_SHARD, checkup::run).await);
    stage.enter(Phase::Joining);
    let mut accepting = None;
    let serving = async {
        let membership = match member {
            None => None,
            Some(member) => Some(ports.refuse_during(member.join(&peers, damaged)).await?),
        };
        stage.enter(Phase::Serving);
        ready(summary);
        let acceptor = Acceptor::new(metadata.node.node, &peers, share, security);
        let (native, of_others) = (listener.clone(), others.accept(&acceptor));
        accepting = Some((membership, of_others, spawn(async move { acceptor.accept(&native).await })));
        Err::<(), _>(reason_to_end(&peers, &config.data_dir).await)
    };
    let refused = until(stop, serving).await.transpose();
    stage.enter(last_phase(refused.as_ref().err()));
    leave_cluster(&peers).await;
    drop((accepting, listener, others));
    let stopped = peers.ask_all(|_, done| PeerMessage::Stop { done }).await;
    end_cores(&peers, cores).await;
    refused?;
    stopped.map(drop).map_err(|error| NodeError::Stop(StopError::Failed(error.to_string())))
}

/// A service manager that hears of a stop would not let the same process start again.
fn last_phase(reason: Option<&NodeError>) -> Phase {
    match reason {
        Some(NodeError::Stop(StopError::DirectoryGone(_))) => Phase::Starting,
        _ => Phase::Stopping,
    }
}

/// Waits until this node cannot follow its cluster any more, and returns why.
async fn reason_to_end(peers: &Peers, data_dir: &Path) -> NodeError {
    let data_dir = data_dir.to_path_buf();
    let wait = async move |home: Rc<Shard>| {
        let quorum = home.quorum()?;
        let gone = pin!(lost_directory::needs_start(&home, quorum, &data_dir));
        Some(match until(gone, quorum.unreadable_entry()).await {
            Some(why) => StartError::Cluster { why }.into(),
            None => NodeError::Stop(StopError::DirectoryGone(data_dir.clone())),
        })
    };
    match peers.call(HOME_SHARD, wait).await.flatten() {
        Some(reason) => reason,
        None => pending().await,
    }
}

/// A core that stops sends its clients away. They must find the next leaders then. Until those lead, the
/// ports must stay open for clients and followers.
async fn leave_cluster(peers: &Peers) {
    let hand_over = async |shard: Rc<Shard>| {
        shard.replicas().expect("the node belongs to a cluster").hand_over().await;
    };
    let leave = async move |home: Rc<Shard>| {
        let Some(quorum) = home.quorum() else { return };
        if quorum.can_hand_over() && !mutant("fence-before-handover") {
            let mut handing_over = Vec::new();
            for shard in 0..home.peers().count() {
                handing_over.push(home.peers().start(shard, hand_over).await);
            }
            for done in handing_over {
                done.recv().await;
            }
        }
        quorum.leave().await;
    };
    peers.call(HOME_SHARD, leave).await;
}

fn addresses(config: &BrokerConfig, native: SocketAddr, kafka: Option<SocketAddr>) -> Addresses {
    let advertised = config.kafka.as_ref().and_then(|kafka| kafka.advertise.as_deref());
    let for_nodes = config.cluster.as_ref().map(ClusterConfig::peer_address);
    let kafka = kafka.map(|listens_on| address_for_clients(listens_on, advertised, for_nodes));
    Addresses {
        native: address_for_clients(native, config.advertise.as_deref(), for_nodes),
        kafka: kafka.unwrap_or_default(),
    }
}

/// Runs `work` until it ends, or until `stop` does. In the second case, returns `None`.
async fn until<T>(mut stop: Pin<&mut impl Future<Output = ()>>, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    poll_fn(|cx| match stop.as_mut().poll(cx) {
        Poll::Ready(()) => Poll::Ready(None),
        Poll::Pending => work.as_mut().poll(cx).map(Some),
    })
    .await
}

/// The settings for the core of a shard.
pub(super) fn core_config(config: &BrokerConfig, shard: u32, cpu: Option<usize>) -> CoreConfig {
    let (name, backend) = (format!("ringlog-{shard}"), Some(config.io));
    CoreConfig { name, cpu, wait: config.wait, backend, ..CoreConfig::default() }
}

struct RunningCores {
    first: ringlog_reactor::Task<()>,
    others: Vec<CoreThread>,
}

fn start_cores(
    config: &BrokerConfig,
    cpus: &[Option<usize>],
    security: &Rc<Security>,
) -> Result<(Peers, RunningCores), StartError> {
    assert!((1..=MAX_SHARDS).contains(&cpus.len()), "a node has 1 to 256 shards");
    let (mailboxes, inboxes): (Vec<_>, Vec<_>) =
        cpus.iter().map(|_| mailbox::channel(MAILBOX_MESSAGES)).unzip();
    let peers = Peers::new(mailboxes);
    let mut inboxes = inboxes.into_iter();
    let own_inbox = inboxes.next().expect("there is at least one shard");
    let first = spawn(core_loop::run(config.clone(), security.clone(), peers.clone(), own_inbox));
    let mut others = Vec::new();
    for (shard, inbox) in (1..).zip(inboxes) {
        let (shard_config, node, peers) = (config.clone(), security.node().clone(), peers.seen_from(shard));
        let core = core_config(config, shard, cpus[shard as usize]);
        let launched = launch(core, move || core_loop::run(shard_config, Security::new(node), peers, inbox));
        others.push(launched.map_err(StartError::Core)?);
    }
    Ok((peers, RunningCores { first, others }))
}

async fn send_end(peers: &Peers) {
    for shard in 0..peers.count() {
        peers.send(shard, PeerMessage::End).await;
    }
}

async fn end_cores(peers: &Peers, cores: RunningCores) {
    send_end(peers).await;
    cores.first.await;
    for core in cores.others {
        if core.join().await.is_err() {
            tracing::error!("a core panicked");
        }
    }
}

/// Reads the metadata files, and writes those that must exist before the start can continue. Also returns the
/// damaged copies.
async fn load_metadata(
    data_dir: &Path,
    member: Option<&Member>,
) -> Result<(Metadata, Vec<Damage>), MetadataError> {
    let ReadMetadata { mut metadata, damaged, lacks_cluster_file } = Metadata::load(data_dir).await?;
    if let Some(member) = member {
        member.complete(&mut metadata);
    }
    let mut damaged_copies = Vec::new();
    for (path, reason) in damaged {
        let copy = Damage { path, offset: 0, partition: None, reason };
        tracing::warn!(%copy, "one copy is damaged; the other one is used, and both are written again");
        // An interrupted first start may have written only one copy.
        if fs::exists(&copy.path).await? {
            damaged_copies.push(copy);
        }
    }
    if lacks_cluster_file {
        // The cluster's file must exist before the node's file has the current format.
        metadata.cluster.store(data_dir).await?;
    }
    if metadata.node.generation == 0 {
        // From now on the folder belongs to Ringlog. If this first start is interrupted, the next one accepts
        // the files that it left.
        metadata.node.store(data_dir).await?;
    }
    Ok((metadata, damaged_copies))
}

/// Recovers all shards, writes the new generation into the node's file, and activates the shards.
async fn bring_up(
    config: &BrokerConfig,
    addresses: Addresses,
    open_files: usize,
    peers: &Peers,
    mut member: Option<&mut Member>,
) -> Result<(Metadata, Vec<RecoverySummary>), StartError> {
    let data_dir = config.data_dir.as_path();
    let in_folder = |source| StartError::Metadata { path: data_dir.to_path_buf(), source };

    let (mut metadata, damaged_copies) =
        load_metadata(data_dir, member.as_deref()).await.map_err(in_folder)?;
    let NodeFile { generation: live, shards, .. } = metadata.node;
    let previous = (live > 0).then_some(PreviousGeneration { generation: live, shards });
    find_folders(data_dir, previous, &metadata.node.hosted).await.map_err(failed(data_dir))?;
    if member.is_some() {
        make_metadata_log(data_dir).await.map_err(failed(data_dir))?;
    }
    let generation = live + 1;
    prepare_generation(data_dir, generation).await.map_err(failed(data_dir))?;
    // A topic whose creation failed may have left a folder. Its id must not be given to another topic.
    let last_topic_id = last_topic_id(data_dir).await.map_err(failed(data_dir))?;
    let next_topic_id = metadata.cluster.next_topic_id.max(last_topic_id.saturating_add(1));
    metadata.cluster.next_topic_id = next_topic_id;
    let membership = match &mut member {
        Some(member) => Some(member.begin(data_dir, live, generation).await.map_err(in_folder)?),
        None => None,
    };
    let founded = membership.as_ref().map(|membership| membership.identity.cluster);
    let plan = Arc::new(RecoveryPlan {
        generation,
        previous,
        this_node: ThisNode::new(&metadata, founded, addresses),
        access: Access::read(&metadata.cluster.access).ok().filter(|_| membership.is_none()).map(Arc::new),
        membership,
        hosted: metadata.node.hosted.clone(),
        topics: metadata.visible_topics().cloned().map(Arc::new).collect(),
        open_files,
        folder_turn: FolderTurn::default(),
    });
    let mut recovery = peers
        .ask_all(|_, done| PeerMessage::Recover { plan: plan.clone(), done })
        .await
        .map_err(failed(data_dir))?;
    recovery[HOME_SHARD as usize].spare_copies.extend(damaged_copies);

    if previous.is_some() && mutant("old-generation-removed-early") {
        remove_generation(data_dir, live).await.map_err(failed(data_dir))?;
    }
    (metadata.node.generation, metadata.node.shards) = (plan.generation, peers.count());
    // The new generation begins with the write of the node's file. Both files are written, because an earlier
    // run may not have synced them.
    metadata.node.store(data_dir).await.map_err(in_folder)?;
    metadata.cluster.store(data_dir).await.map_err(in_folder)?;
    let keeps_journals = must_keep_journals(&recovery);
    let for_shard = |shard| (shard == HOME_SHARD).then(|| metadata.clone());
    peers
        .ask_all(|shard, done| PeerMessage::Activate { metadata: for_shard(shard), keeps_journals, done })
        .await
        .map_err(failed(data_dir))?;

    end_recovery(data_dir, previous, keeps_journals, &metadata.node.hosted)
        .await
        .map_err(failed(data_dir))?;
    Ok((metadata, recovery))
}

fn failed<E: ToString>(data_dir: &Path) -> impl FnOnce(E) -> StartError {
    move |error| StartError::Recovery { path: data_dir.to_path_buf(), why: error.to_string() }
}

fn must_keep_journals(recovery: &[RecoverySummary]) -> bool {
    recovery.iter().any(|shard| shard.journal_damaged) && !mutant("damaged-journals-removed")
}

/// Removes what only the recovery needed: memory, the journals of the previous generation, and an operator's
/// consent.
async fn end_recovery(
    data_dir: &Path,
    previous: Option<PreviousGeneration>,
    keeps_journals: bool,
    hosted: &[HostedTopic],
) -> Result<(), StoreError> {
    if let Some(PreviousGeneration { generation, .. }) = previous {
        match keeps_journals {
            true => keep_damaged_generation(data_dir, generation).await?,
            false => remove_generation(data_dir, generation).await?,
        }
    }
    // Recovery needs more memory for each partition than normal operation.
    memory::give_back_freed();
    end_accepted_loss(data_dir, hosted).await
}
