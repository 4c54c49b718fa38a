//! Creates, changes, deletes and describes topics and consumer groups, and looks up offsets.

pub(crate) mod cluster;
pub(crate) mod health;
mod mirror;
pub(crate) mod operation;
mod remote;
pub(crate) mod restart;
pub(crate) mod upgrade;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::internal_topics::AUDIT_TOPIC;
use ringlog_protocol::messages::{
    AlterTopic, GroupAction, GroupOffset, GroupReply, GroupRequest, ListOffsetsReply, Opened, TopicMetadata,
};

use crate::driver::command::{Command, CommandSender, Sought};
use crate::error::{AdminError, ErrorCode};
use crate::limits::NEXT_LEADER_WITHIN;
use crate::name::check_name;
use crate::position::Position;
use cluster::{ChangeCluster, ClusterInfo, GroupMember, ReplicaState};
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
    /// If it is dropped, the change may be made or not.
    pub async fn alter_topic(
        &self,
        name: &str,
        config: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<(), AdminError> {
        let ask = AlterTopic { partitions: 0, name: name.to_owned(), config: config.into_iter().collect() };
        self.commands.request(|reply| Command::AlterTopic { ask, reply }).await
    }

    /// Adds partitions to a topic, so that it has `partitions`. Records with a key may then go to another
    /// partition than before.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn add_partitions(&self, name: &str, partitions: u32) -> Result<(), AdminError> {
        let ask = AlterTopic { partitions, name: name.to_owned(), config: Vec::new() };
        self.commands.request(|reply| Command::AlterTopic { ask, reply }).await
    }

    /// Deletes a topic and all its records.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn delete_topic(&self, name: &str) -> Result<(), AdminError> {
        let name = name.to_owned();
        self.commands.request(|reply| Command::DeleteTopic { name, reply }).await
    }

    /// All topics, sorted by name.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn topics(&self) -> Result<Vec<TopicInfo>, AdminError> {
        let topics = self.commands.request(|reply| Command::Topics { reply }).await?;
        Ok(topics.into_iter().map(TopicInfo::from).collect())
    }

    /// One topic.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn topic(&self, name: &str) -> Result<TopicInfo, AdminError> {
        let name = Arc::from(name);
        self.commands.request(|reply| Command::Topic { name, reply }).await.map(TopicInfo::from)
    }

    /// The nodes of the cluster, and the replicas of `topic`. If a node knows no leader of the metadata
    /// quorum, the next one is asked.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn cluster(&self, topic: Option<&str>) -> Result<ClusterInfo, AdminError> {
        let topic = topic.map(str::to_owned);
        self.commands.request(|reply| Command::Cluster { topic, reply }).await.map(ClusterInfo::from)
    }

    /// Changes the cluster. When this returns, the change is committed. After [`ChangeCluster::Empty`] and
    /// [`ChangeCluster::Balance`], it returns how many partitions still have to move: ask again until that is
    /// 0.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn change_cluster(&self, change: ChangeCluster) -> Result<u32, AdminError> {
        let change = change.into();
        self.commands.request(|reply| Command::ChangeCluster { change, reply }).await
    }

    /// Describes the releases of the cluster's nodes, and decides when the level of the cluster rises.
    /// This is refused while a broker before version 0.2 leads the metadata quorum.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn upgrade(&self, action: UpgradeAction) -> Result<UpgradeInfo, AdminError> {
        let action = action.into();
        self.commands.request(|reply| Command::Upgrade { action, reply }).await.map(UpgradeInfo::from)
    }

    /// The nodes in the order in which to restart them, and whether each may stop now. The leader of the
    /// metadata quorum is the last one, because its successor would otherwise be restarted too.
    ///
    /// A node must not stop if it has replicas of topics that the user may not describe.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn restart_plan(&self) -> Result<Vec<NodeRestart>, AdminError> {
        let mut plan = self.needs(None).await?;
        plan.sort_by_key(|node| node.leads_quorum);
        Ok(plan)
    }

    /// Whether these nodes may stop together, such as all those of one machine. The result has the number of
    /// the first one.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn restart_together(&self, nodes: &[u32]) -> Result<NodeRestart, AdminError> {
        Ok(self.needs(Some(nodes)).await?.remove(0))
    }

    /// What needs these nodes, or each single one.
    async fn needs(&self, together: Option<&[u32]>) -> Result<Vec<NodeRestart>, AdminError> {
        let (topics, cluster) = (self.topics().await?, self.cluster(None).await?);
        let mut running = Vec::new();
        for known in cluster.nodes.iter().filter(|known| known.is_running) {
            // The cluster notices the end of a node only after a while, so each one must answer a request.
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
        let (mut seen, sees_audit) = (Vec::new(), topics.iter().any(|topic| topic.name == AUDIT_TOPIC));
        for TopicInfo { name, config, .. } in topics {
            let partitions = match self.cluster(Some(&name)).await {
                // It was deleted since.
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
    /// [`upgrade`](Admin::upgrade) has those of all brokers of a cluster. Cancel safe.
    pub async fn broker_version(&self) -> Result<String, AdminError> {
        self.commands.request(|reply| Command::BrokerVersion { reply }).await
    }

    /// The replicas of a topic on one node.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn replicas(&self, node: u32, topic_id: u64) -> Result<Vec<ReplicaState>, AdminError> {
        let found = self.commands.request(|reply| Command::Replicas { node, topic_id, reply }).await?;
        Ok(found.into_iter().map(ReplicaState::from).collect())
    }

    /// The names and the states of all consumer groups.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn groups(&self) -> Result<Vec<(String, String)>, AdminError> {
        self.commands.request(|reply| Command::Groups { reply }).await
    }

    /// One consumer group: its members, and the offsets that it has committed.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn group(&self, name: &str) -> Result<GroupInfo, AdminError> {
        match self.ask_group(name, GroupAction::Describe).await? {
            GroupReply::Described { state, assignor, members, offsets } => {
                let offsets =
                    offsets.into_iter().map(|one| ((one.topic, one.partition), one.offset)).collect();
                let members = members.into_iter().map(GroupMember::from).collect();
                Ok(GroupInfo { state, assignor, members, offsets })
            }
            _ => Err(AdminError::BadAnswer { reason: "it does not describe a group".into() }),
        }
    }

    /// Sets the next offsets of a consumer group without members, by topic and partition.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn set_group_offsets(
        &self,
        name: &str,
        offsets: impl IntoIterator<Item = ((String, u32), i64)>,
    ) -> Result<(), AdminError> {
        let offset = |((topic, partition), offset)| GroupOffset { topic, partition, offset };
        let offsets = offsets.into_iter().map(offset).collect();
        let commit = GroupAction::Commit { member: String::new(), epoch: -1, offsets };
        self.ask_group(name, commit).await.map(drop)
    }

    /// Deletes a consumer group without members, and its offsets.
    ///
    /// # Cancel safety
    /// If it is dropped, the change may be made or not.
    pub async fn delete_group(&self, name: &str) -> Result<(), AdminError> {
        self.ask_group(name, GroupAction::Delete).await.map(drop)
    }

    async fn ask_group(&self, name: &str, action: GroupAction) -> Result<GroupReply, AdminError> {
        check_name("the name of a group", name)?;
        let ask = GroupRequest { group: name.to_owned(), action };
        self.commands.request(|reply| Command::Group { ask, patience: NEXT_LEADER_WITHIN, reply }).await
    }

    /// The offset that a position in a partition means now. For a time, it is the offset of the first record
    /// with that timestamp or a later one.
    ///
    /// # Cancel safety
    /// Cancel safe: it changes nothing.
    pub async fn offsets(&self, topic: &str, partition: u32, at: Position) -> Result<OffsetInfo, AdminError> {
        self.offsets_within(topic, partition, at, NEXT_LEADER_WITHIN).await
    }

    /// Like [`offsets`](Admin::offsets), but with another limit than ten seconds for a partition without a
    /// leader. This waits for `patience`.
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
        let (topic, at) = (Arc::from(topic), Sought { position: at.into(), is_committed: false });
        let ask = |reply| Command::Offsets { topic, partition, at, patience, reply };
        let (opened, found) = self.commands.request(ask).await?;
        let Opened { topic_id, quarantined, .. } = opened;
        Ok(OffsetInfo { topic_id, quarantined, ..OffsetInfo::from(found) })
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
    /// If it is dropped, the change may be made or not.
    pub async fn send(self) -> Result<TopicInfo, AdminError> {
        let Self { commands, name, partitions, config } = self;
        let topic =
            commands.request(|reply| Command::CreateTopic { name, partitions, config, reply }).await?;
        Ok(TopicInfo::from(topic))
    }
}

/// A topic and its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicInfo {
    /// Its name.
    pub name: String,
    /// Its id, which is never used for another topic.
    pub id: u64,
    /// Its partitions, by number.
    pub partitions: Vec<PartitionInfo>,
    /// Its configuration.
    pub config: Vec<(String, String)>,
}

/// A partition and its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionInfo {
    /// Its number in the topic, from 0.
    pub partition: u32,
    /// The shard that owns it.
    pub shard: u32,
    /// The node that leads it.
    pub leader: u32,
    /// The epoch of its current leader.
    pub leader_epoch: i32,
}

/// A consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    /// Its state, as in Kafka: `Empty` without members, `Stable` when all have their partitions.
    pub state: String,
    /// How its partitions are assigned.
    pub assignor: String,
    /// Its members.
    pub members: Vec<GroupMember>,
    /// The next offset to read, by topic and partition.
    pub offsets: BTreeMap<(String, u32), i64>,
}

/// The offset of a position, and the range of offsets that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetInfo {
    /// The topic's id. Offsets are not valid in another topic with the same name.
    pub topic_id: u64,
    /// Whether the partition is damaged and refuses records. Its undamaged records can still be read.
    pub quarantined: bool,
    /// The offset.
    pub offset: i64,
    /// For a time: the timestamp of the record at `offset`, in Unix milliseconds.
    pub timestamp_ms: Option<i64>,
    /// The first offset in the log.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
}

/// For programs that speak the protocol themselves. The reply does not name the topic, so its id is 0.
impl From<ListOffsetsReply> for OffsetInfo {
    fn from(found: ListOffsetsReply) -> Self {
        OffsetInfo {
            topic_id: 0,
            quarantined: false,
            offset: found.offset,
            timestamp_ms: (found.timestamp >= 0).then_some(found.timestamp),
            start_offset: found.start_offset,
            high_watermark: found.high_watermark,
        }
    }
}

impl From<TopicMetadata> for TopicInfo {
    fn from(topic: TopicMetadata) -> Self {
        let partitions = topic.partitions.iter().map(|p| PartitionInfo {
            partition: p.partition,
            shard: p.shard,
            leader: p.leader,
            leader_epoch: p.leader_epoch,
        });
        Self { name: topic.name, id: topic.id, partitions: partitions.collect(), config: topic.config }
    }
}
