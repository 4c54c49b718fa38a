//! The first steps of a node that belongs to a cluster, before its recovery: who it is, and which cluster.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::rc::Rc;

use ringlog_broker_admin::Stage;
use ringlog_broker_base::config::{Begin, BrokerConfig, ClusterConfig, NodeAddress};
use ringlog_broker_base::cores::{Cores, JoinCluster, Membership};
use ringlog_broker_base::metadata::cluster_file::ClusterFile;
use ringlog_broker_base::metadata::error::MetadataError;
use ringlog_broker_base::metadata::hosted_topic::HostedTopic;
use ringlog_broker_base::metadata::identity::Identity;
use ringlog_broker_base::metadata::load::Metadata;
use ringlog_broker_base::metadata::node_file::{NODE_FILE, NodeFile};
use ringlog_broker_base::metadata::quorum_file::QuorumFile;
use ringlog_broker_base::metadata::random_id::RandomId;
use ringlog_broker_base::metadata::starts_file::StartsFile;
use ringlog_broker_base::metadata::this_node::Addresses;
use ringlog_broker_base::metadata::topic::{METADATA_TOPIC, METADATA_TOPIC_ID, Topic};
use ringlog_broker_base::security::state::Security;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::found_cluster::Founder;
use ringlog_broker_control::topics_of_single_node;
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::net::Listener;
use ringlog_reactor::{Task, random_u64, spawn};
use ringlog_replication::cluster::spread::Place;
use ringlog_replication::cluster::state::{Generation, NODES, NodeInfo};
use ringlog_replication::introduction::Introduction;
use ringlog_replication::levels;
use ringlog_replication::quorum::bootstrap::Founding;
use ringlog_storage::{PartitionId, StoreError, make_topic};

use super::errors::StartError;
use super::listen::listen;
use super::peer_acceptor::{self, Host};

/// A node that knows its cluster.
pub(crate) struct Member {
    file: QuorumFile,
    founding: Founding,
    founder: Rc<Founder>,
    security: Rc<Security>,
    /// The port for the other nodes.
    listener: Rc<Listener>,
    /// The address for other nodes, as it was typed.
    own_address: NodeAddress,
    /// The address for other nodes in the metadata. If possible it is an IP address: nodes of the first
    /// release with clusters understand no names.
    peer_address: String,
    /// The addresses of some members, if this node was started with `--join`.
    members: Vec<NodeAddress>,
    /// Tasks that call the first node until this one has joined.
    reminders: Vec<Task<()>>,
    /// The addresses for clients.
    addresses: Addresses,
    starts: StartsFile,
    /// What the shards know, from [`Member::begin`] on.
    membership: Option<Membership>,
}

/// Finds the cluster of this node. `None` if it is alone. A new cluster begins when all its first nodes have
/// found each other, so this can take long.
pub(crate) async fn find_cluster(
    config: &BrokerConfig,
    addresses: Addresses,
    security: &Rc<Security>,
) -> Result<Option<Member>, StartError> {
    let data_dir = config.data_dir.as_path();
    let in_folder = |source| StartError::Metadata { path: data_dir.to_path_buf(), source };
    let wrong = |why: String| StartError::Cluster { why };
    let stored = QuorumFile::load(data_dir).await.map_err(in_folder)?;
    let Some(cluster) = &config.cluster else {
        return match stored {
            None => Ok(None),
            Some(file) => Err(wrong(format!(
                "the data folder {} belongs to node {} of a cluster; start it with --node {} and the --cluster of the other nodes",
                data_dir.display(),
                file.node,
                file.node
            ))),
        };
    };
    let address = where_to_listen(cluster).await;
    let failed = |source| StartError::ListenForNodes { address, source };
    let listener = Rc::new(listen(address).await.map_err(failed)?);
    let mut file = match stored {
        None => {
            let mut file = enter_cluster(cluster, data_dir, security).await?;
            file.store(data_dir).await.map_err(in_folder)?;
            file
        }
        Some(file) if file.node != cluster.node => {
            return Err(wrong(format!(
                "the data folder {} belongs to node {}, not to node {}; correct --node or --data",
                data_dir.display(),
                file.node,
                cluster.node
            )));
        }
        Some(file) => file,
    };
    refuse_if_others_run(cluster, &file, security).await?;
    let (founder, members) = meet(cluster, &listener, data_dir, &mut file, security).await.map_err(wrong)?;
    let founding = file.founding().expect("the cluster was just found");
    let starts = StartsFile::load(data_dir).await.map_err(in_folder)?;
    let (founder, own_address) = (Rc::new(founder), cluster.peer_address().clone());
    let peer_address = reachable(cluster, &own_address).await;
    let peer_address = peer_address.map_or_else(|| own_address.to_string(), |address| address.to_string());
    Ok(Some(Member {
        reminders: founder.remind_first_node(&file, &members),
        file,
        founding,
        founder,
        listener,
        own_address,
        peer_address,
        members,
        addresses,
        starts,
        membership: None,
        security: Rc::clone(security),
    }))
}

/// Founds a cluster, or joins one. Also returns the addresses of some members, if the node has `--join`.
async fn meet(
    cluster: &ClusterConfig,
    listener: &Rc<Listener>,
    data_dir: &Path,
    file: &mut QuorumFile,
    security: &Rc<Security>,
) -> Result<(Founder, Vec<NodeAddress>), String> {
    match &cluster.begin {
        Begin::With(nodes) => {
            let founder = Founder::new(nodes.clone(), file, security);
            founder.found(Rc::clone(listener), data_dir, file).await?;
            Ok((founder, Vec::new()))
        }
        Begin::Join(nodes) => {
            let mut members = nodes.clone();
            let founder = Founder::join(security, Rc::clone(listener), &mut members, data_dir, file).await?;
            Ok((founder, members))
        }
    }
}

/// The address to listen on for other nodes: all addresses of the machine, if its name does not help.
async fn where_to_listen(cluster: &ClusterConfig) -> SocketAddr {
    let everywhere = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), cluster.listen.port());
    reachable(cluster, &cluster.listen).await.unwrap_or(everywhere)
}

/// The IP address at which other nodes reach this one by an address. `None` if its name has no address now,
/// or one for the machine itself only: Debian gives a machine's own name the address 127.0.1.1.
async fn reachable(cluster: &ClusterConfig, address: &NodeAddress) -> Option<SocketAddr> {
    let (Begin::With(nodes) | Begin::Join(nodes)) = &cluster.begin;
    let has_others = nodes.iter().any(|node| node.host() != address.host());
    let found = address.find().await;
    if let Err(error) = &found {
        tracing::warn!(name = address.host(), %error, "the name of this node has no address yet");
    }
    found.ok().filter(|found| address.ip().is_some() || !found.ip().is_loopback() || !has_others)
}

/// `ringlog cluster recover` has made the data directory a cluster of its own, because the other nodes were
/// lost. If one of them runs, there would be two clusters with the same topics.
async fn refuse_if_others_run(
    cluster: &ClusterConfig,
    file: &QuorumFile,
    security: &Security,
) -> Result<(), StartError> {
    let wrong = |why: String| Err(StartError::Cluster { why });
    let lost = match file.recovered() {
        Ok(None) => return Ok(()),
        Ok(Some(lost)) => lost,
        Err(_) => {
            return wrong("this version cannot read the state that was recovered; use a newer one".into());
        }
    };
    let (Begin::With(nodes) | Begin::Join(nodes)) = &cluster.begin;
    let known = lost.nodes.values().filter_map(|node| node.info.address(NODES).parse().ok());
    let mut others: Vec<NodeAddress> = nodes.iter().cloned().chain(known).collect();
    others.retain(|address| address != cluster.peer_address());
    match Founder::find_member(&others, file, security).await {
        None => Ok(()),
        Some(other) => wrong(format!(
            "the node at {other} still runs with its old data folder, and this one has become a cluster without it; stop that node, and start it with an empty folder"
        )),
    }
}

/// Makes the file `quorum` for a node that has none. A node that was alone begins a cluster with its topics.
/// Only the first node may do that, and only if the others belong to no cluster yet. Otherwise there could be
/// two clusters.
async fn enter_cluster(
    cluster: &ClusterConfig,
    data_dir: &Path,
    security: &Security,
) -> Result<QuorumFile, StartError> {
    let in_folder = |source| StartError::Metadata { path: data_dir.to_path_buf(), source };
    let wrong = |why: &str| {
        let folder = data_dir.display();
        Err(StartError::Cluster {
            why: format!("the data folder {folder} belongs to a broker without a cluster; {why}"),
        })
    };
    let mut file = QuorumFile::new(cluster.node);
    if !NODE_FILE.exists(data_dir).await.map_err(|error| in_folder(error.into()))? {
        return Ok(file);
    }
    let Begin::With(nodes) = &cluster.begin else {
        return wrong(
            "choose an empty folder with --data, or begin a cluster with this broker: use --cluster instead of --join",
        );
    };
    if cluster.node != 1 {
        return wrong(
            "choose an empty folder with --data, or let this broker be the first in --cluster, with --node 1",
        );
    }
    let read = Metadata::load(data_dir).await.map_err(in_folder)?;
    if read.lacks_cluster_file {
        return wrong("it is of an earlier version; start it once without --cluster, which converts it");
    }
    if let Some(member) = Founder::find_member(&nodes[1..], &file, security).await {
        return wrong(&format!(
            "the node at {member} belongs to a cluster already; choose an empty folder with --data"
        ));
    }
    let node = &read.metadata.node;
    file.data_id = node.data_id;
    let voters = [file.me()].into_iter().collect();
    file.set_founding(&Founding { cluster: node.cluster.bits(), voters });
    if topics_of_single_node::snapshot(&file, &read.metadata).len() > MAX_BATCH_BYTES {
        return wrong("it has too many topics for a cluster; delete some first");
    }
    Ok(file)
}

impl Member {
    /// Begins a start of the data directory, whose last one was `last`. Returns what the shards need to know.
    pub(crate) fn begin(&mut self, last: Generation, generation: Generation) -> Membership {
        let (cluster, me) = (self.founding.cluster, self.file.me());
        let identity = Identity { cluster, me, generation, start_id: random_u64() };
        let history = self.starts.begin(last, identity.start());
        let introduction = Introduction {
            newest: levels::newest(),
            software: env!("CARGO_PKG_VERSION").to_owned(),
            address: self.own_address.to_string(),
            history,
        };
        let (first_nodes, members) = (self.founder.nodes().to_vec(), self.members.clone());
        let security = self.security.node().clone();
        let membership = Membership { identity, first_nodes, members, introduction, security };
        self.membership.insert(membership).clone()
    }

    /// Writes the start that was [begun](Member::begin) into the data directory. On a full disk, recovery may
    /// have to free space for that first.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(crate) async fn store_start(&mut self, data_dir: &Path) -> Result<(), MetadataError> {
        self.starts.store(data_dir).await
    }

    /// Joins the cluster, which needs a majority of its nodes. Other nodes are served until the returned task
    /// is dropped.
    ///
    /// # Errors
    /// If the cluster does not accept this node.
    ///
    /// # Panics
    /// If the start was not [begun](Member::begin).
    pub(crate) async fn join(
        self,
        cores: &Cores,
        stage: &Stage,
        damaged: Vec<PartitionId>,
    ) -> Result<Task<()>, StartError> {
        let Membership { identity, introduction, security, .. } =
            self.membership.expect("the start was begun");
        let listeners = self
            .addresses
            .all()
            .chain([(NODES, &*self.peer_address)])
            .filter(|(_, address)| !address.is_empty());
        let info = NodeInfo {
            data: identity.me.data,
            generation: identity.generation,
            start_id: identity.start_id,
            listeners: listeners.map(|(name, address)| (name.to_owned(), address.to_owned())).collect_cold(),
            shards: cores.count(),
            rack: Place { rack: &security.config.rack, machine: &security.config.machine }.to_text(),
        };
        let damaged = damaged.into_iter().map(cluster_id).collect_cold();
        let host = Host {
            identity,
            history: introduction.history,
            founder: self.founder,
            security: self.security,
            cores: cores.clone(),
            stage: stage.clone(),
        };
        let accepting = spawn(peer_acceptor::accept(self.listener, host));
        let join = JoinCluster { file: self.file, starts: self.starts, info, damaged };
        let joined = cores.join_cluster(join).await;
        drop(self.reminders);
        joined.map_err(|error| StartError::Cluster { why: error.to_string() })?;
        tracing::info!(node = identity.me.node, "joined the cluster");
        Ok(accepting)
    }

    /// Turns the metadata of a new or standalone node into the metadata of a node in a cluster.
    pub(crate) fn complete(&self, metadata: &mut Metadata) {
        let Metadata { node, cluster } = metadata;
        if node.revision == 0 {
            *cluster = ClusterFile::new(RandomId::from_bits(self.founding.cluster));
            *node = NodeFile { data_id: self.file.data_id, ..NodeFile::new(cluster.cluster) };
        }
        node.node = self.file.node;
        if node.hosted.iter().any(|topic| topic.id == METADATA_TOPIC_ID) {
            return;
        }
        // A snapshot is one entry.
        let config = [("max.message.bytes", MAX_BATCH_BYTES.to_string()), ("retention.ms", "-1".to_owned())];
        let config = config.map(|(key, value)| (key.to_owned(), value)).into();
        let topic = Topic { id: METADATA_TOPIC_ID, name: METADATA_TOPIC.to_owned(), partitions: 1, config };
        node.hosted.push(HostedTopic::of(&topic));
        node.hosted.iter_mut().for_each(|topic| topic.is_replicated = true);
        cluster.topics.push(topic);
    }
}

/// Creates the folder of the metadata log, if it does not exist.
pub(crate) async fn make_metadata_log(data_dir: &Path) -> Result<(), StoreError> {
    make_topic(data_dir, METADATA_TOPIC, METADATA_TOPIC_ID).await
}
