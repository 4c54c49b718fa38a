//! Makes a cluster of one data directory when the disks of a majority are lost.
//!
//! Invariants:
//! - Nothing is changed before the file `quorum` is written, and that is the only change. The next start does
//!   the rest (`control/topics_of_single_node.rs`). So the command can be killed at any moment, and repeated.
//! - The new cluster has a new id. So nodes of the old one cannot connect to it.
//!
//! Tested by `the_command_and_the_next_start_can_be_killed_at_any_moment` and
//! `a_recovered_folder_and_the_old_cluster_do_not_mix`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use ringlog_broker_base::metadata::cluster_file::ClusterFile;
use ringlog_broker_base::metadata::error::MetadataError;
use ringlog_broker_base::metadata::group::Logs;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::node_file::{NODE_FILE, NodeFile};
use ringlog_broker_base::metadata::quorum_file::QuorumFile;
use ringlog_broker_base::metadata::random_id::RandomId;
use ringlog_broker_base::metadata::topic::METADATA_TOPIC_ID;
use ringlog_broker_base::metadata::topic_config::ReplicaSettings;
use ringlog_broker_cluster::replica::metadata_log::METADATA_PARTITION;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::local_topics::settings;
use ringlog_broker_control::log_entries::entries;
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{CoreConfig, fs};
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::settings::Settings;
use ringlog_replication::cluster::spread::{MIN_IN_SYNC_RACKS, min_racks};
use ringlog_replication::cluster::state::{Cluster, Partition, Topic};
use ringlog_replication::cluster::survivor::{Remnant, is_complete, survivor};
use ringlog_replication::levels;
use ringlog_replication::quorum::bootstrap::Founding;
use ringlog_replication::quorum::voter::{NodeId, Voters};
use ringlog_storage::{OfflineLog, OfflineStore, PartitionId, RecoveryError};

use crate::node::LOCK_NAME;

/// Why a data directory cannot become a cluster.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// A broker uses the data directory.
    #[error("the data folder {} is in use by a broker; stop it first", .0.display())]
    InUse(PathBuf),
    /// The directory is not a data directory.
    #[error("{} is not a data folder: it has no file `metadata`", .0.display())]
    NoFolder(PathBuf),
    /// The data directory belongs to no cluster.
    #[error("{} does not belong to a cluster; start it with `ringlog serve`", .0.display())]
    Alone(PathBuf),
    /// The metadata cannot be used.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// The logs cannot be read.
    #[error(transparent)]
    Logs(#[from] RecoveryError),
    /// An entry of the metadata log was written by a later version.
    #[error("this version cannot read the metadata of the cluster; use the version that has written it")]
    Newer,
    /// An I/O error.
    #[error("the data folder cannot be used: {0}")]
    Io(#[from] std::io::Error),
}

/// What a data directory has stored about its cluster.
#[derive(Clone, Debug, Default)]
pub struct Remains {
    /// The number of the directory's node.
    pub node: NodeId,
    /// The id of the cluster.
    pub cluster: String,
    /// The voters of the metadata quorum, as far as this node knows.
    pub voters: Vec<NodeId>,
    /// The other nodes.
    pub others: Vec<NodeId>,
    /// When the newest change of the metadata was made that this node knows, in Unix milliseconds.
    pub changed_ms: Option<i64>,
    /// What is wrong with the metadata log. Then only the topics are known, and not what may be missing.
    pub damage: Option<String>,
    /// All partitions of the cluster.
    pub partitions: Vec<RemainingPartition>,
    /// The topics whose settings require more than one in-sync replica, or more than one rack.
    pub safer_topics: Vec<String>,
    /// An earlier call has made the data directory a cluster of its own, and no broker has started in it yet.
    pub is_done: bool,
}

/// What the data directory has stored of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemainingPartition {
    /// The partition's topic.
    pub topic: String,
    /// The partition's number.
    pub partition: u32,
    /// What the data directory has stored.
    pub copy: RemainingCopy,
    /// The offset after the last record here.
    pub end_offset: i64,
}

/// What a data directory has stored of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemainingCopy {
    /// All acknowledged records, as far as this node knows.
    Complete,
    /// Acknowledged records may be missing at the end.
    MayLack,
    /// The copy is corrupt, and can only be read.
    Damaged,
    /// The directory has nothing of the partition.
    Missing,
}

/// Examines a data directory that no broker uses. With `accepts_loss`, it becomes a cluster of its own.
///
/// # Errors
/// If a broker uses the folder, it belongs to no cluster, or it cannot be read.
pub fn recover(data_dir: &Path, accepts_loss: bool) -> Result<Remains, RecoverError> {
    recover_with_settings(data_dir, accepts_loss).map(|(remains, _)| remains)
}

/// As [`recover`]. Also returns the settings of the lost cluster, which name its object store.
pub(crate) fn recover_with_settings(
    data_dir: &Path,
    accepts_loss: bool,
) -> Result<(Remains, Settings), RecoverError> {
    let data_dir = data_dir.to_path_buf();
    ringlog_reactor::run(CoreConfig::default(), async move { examine(&data_dir, accepts_loss).await })?
}

#[doc(hidden)]
pub async fn look(data_dir: &Path, accepts_loss: bool) -> Result<Remains, RecoverError> {
    examine(data_dir, accepts_loss).await.map(|(remains, _)| remains)
}

async fn examine(data_dir: &Path, accepts_loss: bool) -> Result<(Remains, Settings), RecoverError> {
    if !NODE_FILE.exists(data_dir).await? {
        return Err(RecoverError::NoFolder(data_dir.to_path_buf()));
    }
    let _lock =
        fs::lock(data_dir.join(LOCK_NAME))?.ok_or_else(|| RecoverError::InUse(data_dir.to_path_buf()))?;
    let metadata = Metadata::load(data_dir).await?.metadata;
    let founded = votes(data_dir, &metadata.node).await?.and_then(|file| Some((file.founding()?, file)));
    let (founding, mut file) = founded.ok_or_else(|| RecoverError::Alone(data_dir.to_path_buf()))?;
    let mut remains = Remains {
        node: file.node,
        cluster: RandomId::from_bits(founding.cluster).to_string(),
        is_done: file.is_recovered(),
        ..Remains::default()
    };
    if remains.is_done {
        return Ok((remains, file.recovered().ok().flatten().map(|next| next.settings).unwrap_or_default()));
    }
    let store = OfflineStore::open(data_dir, &metadata.node.known()).await?;
    let known = last_state(&store, &founding, &metadata, &mut remains).await?;
    let logs: BTreeMap<PartitionId, OfflineLog> = store.logs().map(|log| (log.id, log)).collect_cold();
    remains.describe(&known, &logs);
    if accepts_loss {
        let mut remnants = BTreeMap::new();
        for log in logs.values() {
            let all = remnants
                .entry(cluster_id(log.id))
                .or_insert(Remnant { last_epoch: log.last_epoch, is_damaged: false });
            all.last_epoch = all.last_epoch.max(log.last_epoch);
            all.is_damaged |= log.is_quarantined;
        }
        let mut next = survivor(&known, file.me(), &remnants);
        for topic in next.topics.values_mut() {
            topic.settings.others.remove(MIN_IN_SYNC_RACKS);
            let replicas = ReplicaSettings::of(&topic.settings.others).replicas;
            topic.settings = settings(topic.settings.others.clone(), replicas.unwrap_or(1), 1);
        }
        file.begin_alone(RandomId::draw(), &next);
        file.store(data_dir).await?;
    }
    Ok((remains, known.settings))
}

/// Loads the file `quorum`. If it is lost, the other files identify this node, which is enough for the new
/// cluster.
async fn votes(data_dir: &Path, node: &NodeFile) -> Result<Option<QuorumFile>, MetadataError> {
    let is_in_cluster = node.hosted.iter().any(|topic| topic.id == METADATA_TOPIC_ID);
    match QuorumFile::load(data_dir).await {
        Ok(None) | Err(MetadataError::Damaged { .. }) if is_in_cluster => {
            let mut file = QuorumFile::new(node.node);
            file.data_id = node.data_id;
            file.set_founding(&Founding { cluster: node.cluster.bits(), voters: Voters::default() });
            Ok(Some(file))
        }
        read => read,
    }
}

/// The newest state of the cluster that this node knows.
async fn last_state(
    store: &OfflineStore,
    founding: &Founding,
    metadata: &Metadata,
    remains: &mut Remains,
) -> Result<Cluster, RecoverError> {
    let (batches, read) = store.read(METADATA_PARTITION).await;
    remains.damage = read.err().map(|error| error.to_string());
    let newest = batches.last().and_then(|batch| BatchHeader::parse(batch).ok());
    remains.changed_ms = newest.map(|newest| newest.max_timestamp);
    let replayed = replay(&batches, founding)?;
    if remains.damage.is_none()
        && let Some(cluster) = replayed
    {
        return Ok(cluster);
    }
    remains.damage.get_or_insert_with(|| "it has no beginning".to_owned());
    Ok(with_known_topics(replayed.unwrap_or_else(|| begun(founding)), metadata))
}

/// The state before the first entry.
fn begun(founding: &Founding) -> Cluster {
    let first_topic = ClusterFile::first_topic_id(RandomId::from_bits(founding.cluster));
    Cluster { last_topic_id: first_topic - 1, voters: founding.voters.clone(), ..Cluster::default() }
}

/// Applies the entries. `None` if the first one is missing, and there is no snapshot.
fn replay(batches: &[Bytes], founding: &Founding) -> Result<Option<Cluster>, RecoverError> {
    let mut state = None;
    for entry in batches.iter().flat_map(|batch| entries(batch)) {
        if entry.offset == 0 {
            state = Some(begun(founding));
        }
        match (entry.command, &mut state) {
            (Ok(Command::Snapshot(snapshot)), state) => *state = Some(*snapshot),
            // A refused command changes nothing.
            (Ok(command), Some(state)) => drop(state.apply(&command)),
            (Ok(_), None) => {}
            (Err(_), _) => return Err(RecoverError::Newer),
        }
    }
    Ok(state)
}

/// A part of the metadata log is lost. The topics are those that this node knew last.
fn with_known_topics(mut cluster: Cluster, metadata: &Metadata) -> Cluster {
    let is_known = |id| metadata.visible_topics().any(|topic| topic.id == id);
    Vec::from_iter(cluster.logs.keys().copied().filter(|id| !is_known(*id)))
        .into_iter()
        .for_each(|id| cluster.remove_queues(id));
    cluster.topics.retain(|id, _| is_known(*id));
    cluster.partitions.retain(|id, _| is_known(id.topic));
    for topic in metadata.visible_topics() {
        cluster.topics.entry(topic.id).or_insert_with(|| {
            let replicas = ReplicaSettings::of(&topic.config).replicas;
            Topic {
                name: topic.name.clone(),
                settings: settings(topic.config.clone(), replicas.unwrap_or(1), 1),
            }
        });
        for index in 0..topic.partitions {
            let id = cluster_id(PartitionId { topic: topic.id, partition: index });
            cluster.partitions.entry(id).or_default();
        }
    }
    for topic in
        metadata.node.hosted.iter().filter(|topic| is_known(topic.id) && topic.logs() > Logs::Records)
    {
        cluster.logs.insert(topic.id, topic.logs().max(cluster.logs_of(topic.id)));
        cluster.level = cluster.level.max(levels::QUEUES);
    }
    cluster.level = cluster.level.max(metadata.level_of_settings());
    cluster.last_topic_id = cluster.last_topic_id.max(metadata.cluster.next_topic_id - 1);
    cluster
}

impl Remains {
    fn describe(&mut self, known: &Cluster, logs: &BTreeMap<PartitionId, OfflineLog>) {
        self.voters = known.voters.iter().map(|voter| voter.node).collect();
        self.others = known.nodes.keys().copied().filter(|node| *node != self.node).collect();
        let safer = known
            .topics
            .values()
            .filter(|topic| topic.settings.min_insync > 1 || min_racks(&topic.settings.others) > 1);
        self.safer_topics = safer.map(|topic| topic.name.clone()).collect();
        for (id, partition) in &known.partitions {
            let log = logs.get(&PartitionId { topic: id.topic, partition: id.index });
            let end_offset = log.map_or(0, |log| log.end_offset);
            let copy = copy_of(partition, self.node, log);
            let topic = known.topics[&id.topic].name.clone();
            self.partitions.push(RemainingPartition { topic, partition: id.index, copy, end_offset });
        }
    }
}

fn copy_of(partition: &Partition, node: NodeId, log: Option<&OfflineLog>) -> RemainingCopy {
    match log {
        None => RemainingCopy::Missing,
        Some(log) if log.is_quarantined => RemainingCopy::Damaged,
        Some(_) if is_complete(partition, node) => RemainingCopy::Complete,
        Some(_) => RemainingCopy::MayLack,
    }
}
