//! The steps of a start and of a stop.

use std::future::{pending, poll_fn};
use std::path::Path;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

use futures_util::future::LocalBoxFuture;
use ringlog_broker_admin::{Phase, Stage};
use ringlog_broker_base::config::{BrokerConfig, KAFKA, NodeConfig};
use ringlog_broker_base::cores::{CoreMessage, Cores, HOME_SHARD};
use ringlog_broker_base::limits::{MAILBOX_MESSAGES, MAX_SHARDS};
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::stopped_file::note_orderly_stop;
use ringlog_broker_base::metadata::this_node::Addresses;
use ringlog_broker_base::security::node::NodeSecurity;
use ringlog_broker_base::security::secrets::Files;
use ringlog_broker_base::security::state::Security;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::backup::Backup;
use ringlog_broker_engine::shard::clients::Clients;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_broker_offsite::remote::registry::Remote;
use ringlog_reactor::{CoreConfig, CoreThread, launch, mailbox, now, spawn};
use ringlog_storage::{PreviousGeneration, RecoverySummary, Way};

use super::acceptor::Acceptor;
use super::bring_up::{NotUp, bring_up};
use super::claim::Claim;
use super::descriptors::Share;
use super::errors::{NodeError, StartError, StopError};
use super::folder::lock_folder;
use super::listeners::{self, OpenPort};
use super::membership::{Member, find_cluster};
use super::refusing::Ports;
use super::summary::StartSummary;
use super::{checkup, core_loop, lost_directory};

/// Runs a node. The current core becomes shard 0 and launches the other cores. Works on a real machine and in
/// the simulation. `is_shared`: other machines may have mounted the data directory.
pub async fn run(
    config: NodeConfig,
    cpus: Vec<Option<usize>>,
    is_shared: bool,
    stage: Stage,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    run_boxed(config, cpus, is_shared, stage, Box::new(ready), Box::pin(stop)).await
}

/// The crate that awaits a future compiles it. Behind a box, and without type parameters, a node is compiled
/// once in this crate, and not again for each caller.
fn run_boxed<'a>(
    config: NodeConfig,
    cpus: Vec<Option<usize>>,
    is_shared: bool,
    stage: Stage,
    ready: Box<dyn FnOnce(StartSummary) + 'a>,
    stop: LocalBoxFuture<'a, ()>,
) -> LocalBoxFuture<'a, Result<(), NodeError>> {
    Box::pin(lock_and_run(config, cpus, is_shared, stage, ready, stop))
}

async fn lock_and_run(
    config: NodeConfig,
    cpus: Vec<Option<usize>>,
    is_shared: bool,
    stage: Stage,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let security = NodeSecurity::load(&config).await.map_err(StartError::from)?;
    // Each further listener takes a descriptor.
    let open_files =
        config.broker.open_files.saturating_sub(config.listeners.len() + config.broker.further_ports.len());
    let config = BrokerConfig { open_files, ..config.broker };
    share_of(&config, &security.0.config, cpus.len())?;
    stage.set_security(&security.0);
    let data_dir = config.data_dir.clone();
    let _lock = lock_folder(&data_dir).await?;
    let running = Box::pin(run_in_folder(config, cpus, security, &stage, ready, stop));
    if !is_shared {
        return running.await;
    }
    let claim = Claim::take(&data_dir).await?;
    let Some(ended) = until(pin!(claim.keep()), running).await else {
        // The cores end without a checkpoint, because the files belong to the other broker now.
        if let Some(cores) = stage.cores() {
            send_end(&cores).await;
        }
        return Err(NodeError::Stop(StopError::TakenOver(data_dir)));
    };
    claim.release().await;
    ended
}

/// Runs a node whose data directory is locked.
async fn run_in_folder(
    config: BrokerConfig,
    cpus: Vec<Option<usize>>,
    (security, files): (Arc<NodeSecurity>, Files),
    stage: &Stage,
    ready: impl FnOnce(StartSummary),
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let started_at = now();
    let open: Rc<[OpenPort]> = listeners::open(&security.config, cpus.len()).await?.into();
    let address = open[0].socket.local_addr();
    let numbers = open.iter().map(|port| (&*port.listener, port.socket.local_addr().port()));
    let addresses = Addresses::new(&security.config, numbers);
    let _reloading = [spawn(security.clone().reload(files)), spawn(security.clone().follow_issuer())];
    let (security, has_cluster) = (&Security::new(security), config.cluster.is_some());
    let ports = Ports { all: &open, opened_at: started_at, has_cluster, security };
    let mut stop = pin!(stop);
    let finding = ports.refuse_during(find_cluster(&config, addresses.clone(), security));
    let mut member = match config.cluster {
        None => finding.await,
        // The other nodes may stay unreachable for a long time, so a stop ends the wait.
        Some(_) => until(stop.as_mut(), finding).await.ok_or(StartError::Interrupted)?,
    }?;

    let recovering = recover(&config, cpus, addresses, security, stage, member.as_mut());
    let Up { cores, threads, share, metadata, recovery } = ports.refuse_during_recovery(recovering).await?;
    let damaged: Vec<_> = recovery.iter().flat_map(|shard| shard.quarantined.clone()).collect();
    let topics = metadata.visible_topics().count();
    let partitions = metadata.visible_topics().map(|topic| topic.partitions as usize).sum();
    let (shards, took) = (cores.count(), now() - started_at);
    let of_kafka = open.iter().filter(|port| port.listener.protocol == KAFKA.name);
    let kafka_addresses = of_kafka.map(|port| port.socket.local_addr()).collect();
    let summary = StartSummary { address, kafka_addresses, shards, topics, partitions, took, recovery };

    drop(cores.start(HOME_SHARD, checkup::run).await);
    stage.enter(Phase::Joining);
    let (mut accepting, has_gateways) = (None, security.node().config.has_gateways());
    let serving = async {
        let membership = match member {
            None => None,
            Some(member) => Some(ports.refuse_during(member.join(&cores, stage, damaged)).await?),
        };
        let acceptor = Acceptor::new(metadata.node.node, &cores, share, security);
        stage.enter(Phase::Serving);
        ready(summary);
        accepting = Some((membership, acceptor.accept(&open)));
        Err::<(), _>(reason_to_end(&cores, &config.data_dir).await)
    };
    let refused = until(stop, serving).await.transpose();
    stage.enter(last_phase(refused.as_ref().err()));
    if accepting.is_some() && refused.is_ok() {
        cores.call(HOME_SHARD, Remote::make_last_point).await;
    }
    if has_gateways {
        send_clients_away(&cores).await;
    }
    leave_cluster(&cores).await;
    let has_joined = accepting.is_some();
    drop((accepting, open));
    let stopped = cores.ask_all(|_, done| CoreMessage::Stop { done }).await;
    if has_cluster && stopped.is_ok() {
        note_orderly_stop(&config.data_dir, metadata.node.last_start(), has_joined).await;
    }
    end_cores(&cores, threads).await;
    refused?;
    stopped.map(drop).map_err(|error| NodeError::Stop(StopError::Failed(error.to_string())))
}

async fn send_clients_away(cores: &Cores) {
    let of_core = |core| cores.call(core, async |clients: Rc<Clients>| clients.send_away().await);
    futures_util::future::join_all((0..cores.count()).map(of_core)).await;
}

/// The last phase to report. Before a restart it is `Starting`, because a service manager that is notified of
/// a stop would not let the same process start again.
fn last_phase(reason: Option<&NodeError>) -> Phase {
    match reason {
        Some(NodeError::Stop(StopError::DirectoryGone(_))) => Phase::Starting,
        _ => Phase::Stopping,
    }
}

/// Waits until this node cannot follow its cluster any more, and returns why.
async fn reason_to_end(cores: &Cores, data_dir: &Path) -> NodeError {
    let data_dir = data_dir.to_path_buf();
    let wait = async move |home: Rc<Shard>| {
        let quorum = home.quorum()?;
        let gone = pin!(lost_directory::needs_start(&home, quorum, &data_dir));
        Some(match until(gone, quorum.unreadable_entry()).await {
            Some(why) => StartError::Cluster { why }.into(),
            None => NodeError::Stop(StopError::DirectoryGone(data_dir.clone())),
        })
    };
    match cores.call(HOME_SHARD, wait).await.flatten() {
        Some(reason) => reason,
        None => pending().await,
    }
}

/// Hands the leaderships over before the stop. A stopping core disconnects its clients, which must then find
/// the new leaders. Until the new leaders lead, the ports must stay open for clients and followers.
async fn leave_cluster(cores: &Cores) {
    let hand_over = async |shard: Rc<Shard>| {
        shard.replicas().expect("the node belongs to a cluster").hand_over().await;
    };
    let leave = async move |home: Rc<Shard>| {
        let Some(quorum) = home.quorum() else { return };
        if quorum.can_hand_over() {
            let mut handing_over = Vec::new();
            for shard in 0..home.cores().count() {
                handing_over.push(home.cores().start(shard, hand_over).await);
            }
            for done in handing_over {
                done.await;
            }
        }
        quorum.leave().await;
    };
    cores.call(HOME_SHARD, leave).await;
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
pub(crate) fn core_config(config: &BrokerConfig, shard: u32, cpu: Option<usize>) -> CoreConfig {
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
) -> Result<(Cores, RunningCores), StartError> {
    assert!((1..=MAX_SHARDS).contains(&cpus.len()), "a node has 1 to 256 shards");
    let (mailboxes, inboxes): (Vec<_>, Vec<_>) =
        cpus.iter().map(|_| mailbox::channel(MAILBOX_MESSAGES)).unzip();
    let cores = Cores::new(mailboxes);
    let mut inboxes = inboxes.into_iter();
    let own_inbox = inboxes.next().expect("there is at least one shard");
    let first = spawn(core_loop::run(config.clone(), security.clone(), cores.clone(), own_inbox));
    let mut others = Vec::new();
    for (shard, inbox) in (1..).zip(inboxes) {
        let (shard_config, node, cores) = (config.clone(), security.node().clone(), cores.seen_from(shard));
        let core = core_config(config, shard, cpus[shard as usize]);
        let launched = launch(core, move || core_loop::run(shard_config, Security::new(node), cores, inbox));
        others.push(launched.map_err(StartError::Core)?);
    }
    Ok((cores, RunningCores { first, others }))
}

async fn send_end(cores: &Cores) {
    for shard in 0..cores.count() {
        cores.send(shard, CoreMessage::End).await;
    }
}

async fn end_cores(cores: &Cores, threads: RunningCores) {
    send_end(cores).await;
    threads.first.await;
    for core in threads.others {
        if core.join().await.is_err() {
            tracing::error!("a core panicked");
        }
    }
}

fn share_of(config: &BrokerConfig, node: &NodeConfig, shards: usize) -> Result<Share, StartError> {
    let wanted = node.max_connections.map(|most| most.get() as usize);
    Ok(Share::for_clients(config.open_files, shards, config.storage.journal_files as usize, wanted)?)
}

/// A node whose shards are active.
struct Up {
    cores: Cores,
    threads: RunningCores,
    share: Share,
    metadata: Metadata,
    recovery: Vec<RecoverySummary>,
}

/// Starts the cores and recovers the data directory. If the disk is full, ends the cores and tries the next
/// `Way`.
async fn recover(
    config: &BrokerConfig,
    cpus: Vec<Option<usize>>,
    addresses: Addresses,
    security: &Rc<Security>,
    stage: &Stage,
    mut member: Option<&mut Member>,
) -> Result<Up, StartError> {
    let (mut way, mut shards) = (Way::InFreeSpace, cpus.len());
    loop {
        let share = share_of(config, &security.node().config, shards)?;
        let used: Vec<_> = cpus.iter().copied().cycle().take(shards).collect();
        let (cores, threads) = start_cores(config, &used, security)?;
        stage.recover(&cores);
        let starting = bring_up(config, way, addresses.clone(), share.storage, &cores, member.as_deref_mut());
        let NotUp { error, is_disk_full } = match starting.await {
            Ok((metadata, recovery)) => return Ok(Up { cores, threads, share, metadata, recovery }),
            Err(failed) => failed,
        };
        end_cores(&cores, threads).await;
        if !is_disk_full || way == Way::AtAnyCost {
            return Err(error);
        }
        tracing::debug!(?way, %error, "a try to recover has found no space");
        let previous =
            Metadata::load(&config.data_dir).await.ok().and_then(|read| read.metadata.node.previous());
        (way, shards) = match previous.filter(|_| way == Way::InFreeSpace) {
            Some(PreviousGeneration { shards, .. }) => {
                tracing::warn!(
                    shards,
                    "the disk is full: the records stay in the journals, and the broker runs with as many shards as before"
                );
                (Way::InOldJournals, shards as usize)
            }
            None => (Way::AtAnyCost, cpus.len()),
        };
    }
}
