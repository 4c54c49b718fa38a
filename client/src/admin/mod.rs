//! Creates, changes, deletes and describes topics and consumer groups, and looks up offsets.

pub(crate) mod cluster;
pub(crate) mod health;
pub(crate) mod info;
mod mirror;
pub(crate) mod operation;
mod remote;
mod requests;
pub(crate) mod restart;
pub(crate) mod upgrade;
pub(crate) mod validator;

use std::collections::BTreeMap;
use std::time::Duration;

use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_protocol::messages::{AlterTopic, CreateTopic, GroupAction, GroupOffset};

use crate::driver::command::CommandSender;
use crate::error::{AdminError, ErrorCode};
use crate::limits::NEXT_LEADER_WITHIN;
use crate::platform::boxed_lazily;
use crate::position::Position;
use cluster::{ChangeCluster, ClusterInfo, ReplicaState};
use info::{GroupInfo, OffsetInfo, TopicInfo};
use restart::{Minimum, NodeRestart, Stop, Unseen};
use upgrade::{UpgradeAction, UpgradeInfo};

/// Topic administration; from [`Client::admin`](crate::Client::admin).
#[derive(Clone, Debug)]
pub struct Admin {
    pub(crate) commands: CommandSender,
}

impl Admin {
    pub(crate) fn new(commands: CommandSender) -> Self {
        Self { commands }
    }

    /// Prepares a new topic with one partition; `send` creates it.
    pub fn create_topic(&self, name: &str) -> CreateTopicBuilder {
        CreateTopicBuilder {
            commands: self.commands.clone(),
            name: name.to_owned(),
            partitions: 1,
            config: Vec::new(),
        }
    }

    /// Changes settings of a topic; `None` sets the default. All other settings stay as they are.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn alter_topic(
        &self,
        name: &str,
        config: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<(), AdminError> {
        let ask = AlterTopic { partitions: 0, name: name.to_owned(), config: config.into_iter().collect() };
        requests::alter_topic(&self.commands, ask).await
    }

    /// Adds partitions to a topic, so that it has `partitions`. Records with a key may then go to another
    /// partition than before.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn add_partitions(&self, name: &str, partitions: u32) -> Result<(), AdminError> {
        let ask = AlterTopic { partitions, name: name.to_owned(), config: Vec::new() };
        requests::alter_topic(&self.commands, ask).await
    }

    /// Deletes a topic and all its records.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn delete_topic(&self, name: &str) -> Result<(), AdminError> {
        requests::delete_topic(&self.commands, name).await
    }

    /// All topics, sorted by name.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn topics(&self) -> Result<Vec<TopicInfo>, AdminError> {
        requests::topics(&self.commands).await
    }

    /// One topic.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn topic(&self, name: &str) -> Result<TopicInfo, AdminError> {
        requests::topic(&self.commands, name).await
    }

    /// The nodes of the cluster, and the replicas of `topic`. If a node knows no leader of the metadata
    /// quorum, the next one is asked.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn cluster(&self, topic: Option<&str>) -> Result<ClusterInfo, AdminError> {
        requests::cluster(&self.commands, topic).await
    }

    /// Changes the cluster. When this returns, the change is committed. After [`ChangeCluster::Empty`] and
    /// [`ChangeCluster::Balance`], it returns how many partitions still have to move: ask again until that is
    /// 0.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn change_cluster(&self, change: ChangeCluster) -> Result<u32, AdminError> {
        requests::change_cluster(&self.commands, change.into()).await
    }

    /// Describes the releases of the cluster's nodes, and decides when the feature level rises. This is
    /// refused while a broker older than version 0.2 leads the metadata quorum.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn upgrade(&self, action: UpgradeAction) -> Result<UpgradeInfo, AdminError> {
        requests::upgrade(&self.commands, action.into()).await
    }

    /// The nodes in the order in which to restart them, and whether each may stop now. The leader of the
    /// metadata quorum is the last one, because its successor would otherwise be restarted too.
    ///
    /// A node must not stop if it has replicas of topics that the user may not describe.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn restart_plan(&self) -> Result<Vec<NodeRestart>, AdminError> {
        self.needs(None).await.map(restart::with_leader_last)
    }

    /// Whether these nodes may stop together, such as all nodes of one machine. The result has the number of
    /// the first node.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn restart_together(&self, nodes: &[u32]) -> Result<NodeRestart, AdminError> {
        Ok(self.needs(Some(nodes)).await?.remove(0))
    }

    /// Finds the partitions and the quorum that depend on the nodes `together`. With `None`, it does that for
    /// each single node.
    #[boxed_lazily(Send + Sync)]
    async fn needs(&self, together: Option<&[u32]>) -> Result<Vec<NodeRestart>, AdminError> {
        let topics = self.topics().await?;
        let cluster = self.cluster(None).await?;
        let mut running = Vec::new();
        for known in cluster.nodes.iter().filter(|known| known.is_running) {
            // The cluster detects a failed node only after a while, so each node must answer a request.
            match self.replicas(known.node, u64::MAX).await {
                Err(AdminError::Connect(_) | AdminError::OutcomeUnknown) => {}
                _ => running.push(known.node),
            }
        }
        let each = || cluster.nodes.iter().map(|known| vec![known.node]).collect();
        let stopping = together.map_or_else(each, |nodes| vec![nodes.to_vec()]);
        let mut plan = Vec::from_iter(stopping.into_iter().map(|nodes| Stop::new(nodes, &cluster, &running)));
        let number = |config: &[(String, String)], wanted: &str| {
            config
                .iter()
                .find(|(key, _)| key == wanted)
                .and_then(|(_, value)| value.parse().ok())
                .unwrap_or(1_usize)
        };
        let needs_racks = topics.iter().any(|topic| number(&topic.config, "min.insync.racks") > 1);
        let rack_of = &if needs_racks { self.operation().await?.racks } else { BTreeMap::new() };
        let sees_audit = topics.iter().any(|topic| topic.name == AUDIT_TOPIC);
        let mut seen = Vec::new();
        for TopicInfo { name, config, .. } in topics {
            let partitions = match self.cluster(Some(&name)).await {
                // The topic was deleted since.
                Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnknownTopic => continue,
                described => described?.partitions,
            };
            let [replicas, racks] =
                ["min.insync.replicas", "min.insync.racks"].map(|key| number(&config, key));
            plan.iter_mut().for_each(|stop| {
                stop.add(&name, &Minimum { replicas, racks, rack_of }, &partitions, &running)
            });
            seen.extend(partitions);
        }
        let mut unseen = Unseen::all(&cluster, &self.cluster(None).await?);
        seen.iter().for_each(|partition| unseen.see(partition));
        // An ACL for all topics does not cover the audit topic, which has one partition.
        let is_only_audit = !sees_audit && unseen.is_one_sound_partition(&running);
        if !is_only_audit {
            plan.iter_mut()
                .for_each(|stop| stop.needs.hidden = stop.nodes.iter().map(|node| unseen.of(*node)).sum());
        }
        Ok(plan.into_iter().map(|stop| stop.needs).collect())
    }

    /// The version of the broker that this client is connected to, such as `0.2.0`.
    /// [`upgrade`](Admin::upgrade) returns the versions of all brokers of a cluster. Cancel safe.
    pub async fn broker_version(&self) -> Result<String, AdminError> {
        requests::broker_version(&self.commands).await
    }

    /// The replicas of a topic on one node.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn replicas(&self, node: u32, topic_id: u64) -> Result<Vec<ReplicaState>, AdminError> {
        requests::replicas(&self.commands, node, topic_id).await
    }

    /// The names and the states of all consumer groups.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn groups(&self) -> Result<Vec<(String, String)>, AdminError> {
        requests::groups(&self.commands).await
    }

    /// One consumer group: its members, and the offsets that it has committed.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn group(&self, name: &str) -> Result<GroupInfo, AdminError> {
        requests::group(&self.commands, name).await
    }

    /// Sets the next offsets of a consumer group without members, by topic and partition.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn set_group_offsets(
        &self,
        name: &str,
        offsets: impl IntoIterator<Item = ((String, u32), i64)>,
    ) -> Result<(), AdminError> {
        let offset = |((topic, partition), offset)| GroupOffset { topic, partition, offset };
        let offsets = offsets.into_iter().map(offset).collect();
        let commit = GroupAction::Commit { member: String::new(), epoch: -1, offsets };
        requests::ask_group(&self.commands, name, commit).await.map(drop)
    }

    /// Deletes a consumer group without members, and its offsets.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn delete_group(&self, name: &str) -> Result<(), AdminError> {
        requests::ask_group(&self.commands, name, GroupAction::Delete).await.map(drop)
    }

    /// The offset that a position in a partition means now. For a time, it is the offset of the first record
    /// with that timestamp or a later one.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn offsets(&self, topic: &str, partition: u32, at: Position) -> Result<OffsetInfo, AdminError> {
        self.offsets_within(topic, partition, at, NEXT_LEADER_WITHIN).await
    }

    /// Like [`offsets`](Admin::offsets), but waits for `patience` instead of ten seconds if the partition has
    /// no leader.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn offsets_within(
        &self,
        topic: &str,
        partition: u32,
        at: Position,
        patience: Duration,
    ) -> Result<OffsetInfo, AdminError> {
        requests::offsets(&self.commands, topic, partition, at.into(), patience).await
    }
}

/// Settings for a new topic.
#[derive(Clone, Debug)]
#[must_use = "call send() to create the topic"]
pub struct CreateTopicBuilder {
    commands: CommandSender,
    name: String,
    partitions: u32,
    config: Vec<(String, String)>,
}

impl CreateTopicBuilder {
    /// The number of partitions; default 1.
    pub fn partitions(mut self, partitions: u32) -> Self {
        self.partitions = partitions;
        self
    }

    /// Sets a configuration key of the topic.
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.config.push((key.into(), value.into()));
        self
    }

    /// Creates the topic. When this returns, the topic is on stable storage.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn send(self) -> Result<TopicInfo, AdminError> {
        let Self { commands, name, partitions, config } = self;
        requests::create_topic(&commands, CreateTopic { name, partitions, config }).await
    }
}
