//! Topics of a cluster: requests become commands of the metadata log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlog_broker_base::limits::{NODES_START_WITHIN, PEER_RETRY_AFTER};
use ringlog_broker_base::metadata::topic::{Growth, NewTopic, Topic};
use ringlog_broker_base::metadata::topic_config::{
    REPLICAS, ReplicaSettings, SettingChange, change_settings, name_policy,
};
use ringlog_broker_base::metadata::topic_defaults::default_min_in_sync;
use ringlog_protocol::internal_topics::is_internal;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::{now, sleep, timeout, yield_now};
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::cluster::placement::{
    PlacementError, can_move_to, order_by_racks, place, place_from,
};
use ringlog_replication::cluster::spread::{LEADER_RACKS, MIN_IN_SYNC_RACKS, leader_racks, min_racks};
use ringlog_replication::cluster::state::{self, Cluster, TopicId, TopicSettings};
use ringlog_replication::levels;
use ringlog_replication::quorum::membership::MAX_VOTERS;
use ringlog_replication::quorum::voter::NodeId;

use crate::controller::TopicError;
use crate::local_topics::{describe, settings};
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;
use crate::topic_checks::{added_partitions, check_request, check_room};

/// The default number of replicas, if there are enough nodes: see [`default_replicas`].
pub(crate) const DEFAULT_REPLICAS: usize = 3;

impl Quorum {
    /// Creates topics in the cluster, all at the same time. When this returns, this node knows them.
    pub async fn create_topics(&self, requests: Vec<NewTopic>) -> Vec<Result<Arc<Topic>, TopicError>> {
        let mut commands = Vec::new();
        let planned = self.plan_topics(requests).await.into_iter();
        let names =
            Vec::from_iter(planned.map(|(name, create)| (name, create.map(|one| commands.push(one)))));
        let mut decisions = self.change_all(&commands).await.into_iter();
        let result = |(name, planned): (String, Result<(), TopicError>)| {
            planned?;
            let decision = decisions.next().expect("there is one for each command");
            QuorumError::check(decision).map_err(|error| about(error, &name))?;
            let cluster = self.cluster();
            // Another request may have deleted the topic since.
            let (id, topic) = find_topic(&cluster, &name)?;
            Ok(Arc::new(describe(&cluster, id, topic)))
        };
        names.into_iter().map(result).collect()
    }

    /// The topics that [`Quorum::create_topics`] would create. Nothing is changed.
    pub(crate) async fn check_topics(&self, requests: Vec<NewTopic>) -> Vec<Result<Topic, TopicError>> {
        let planned = self.plan_topics(requests).await;
        let mut cluster = self.cluster().clone();
        let result = |(name, create): (String, Result<Command, TopicError>)| {
            cluster.apply(&create?).map_err(|refusal| about(refusal.into(), &name))?;
            let (id, topic) = find_topic(&cluster, &name)?;
            Ok(describe(&cluster, id, topic))
        };
        planned.into_iter().map(result).collect()
    }

    /// The name of each new topic, and the command that creates it.
    async fn plan_topics(&self, requests: Vec<NewTopic>) -> Vec<(String, Result<Command, TopicError>)> {
        let mut all = Vec::new();
        // Each topic is placed as if the earlier ones existed. Otherwise one node would lead all of them.
        let mut planned: Option<Cluster> = None;
        let count = requests.len();
        for request in requests {
            // Lets other tasks run while many topics are planned.
            yield_now().await;
            let name = request.name.clone();
            let create = self.plan_topic(request, planned.as_ref()).await;
            if let Ok(create) = &create
                && all.len() + 1 < count
            {
                let cluster = planned.get_or_insert_with(|| self.cluster().clone());
                let _ = cluster.apply(create);
            }
            all.push((name, create));
        }
        all
    }

    /// Checks that the cluster has the nodes for a new topic.
    pub fn check_placement(&self, request: &NewTopic) -> Result<(), TopicError> {
        let cluster = self.cluster();
        if request.nodes.is_empty() {
            let replicas = replicas_or_default(&cluster, ReplicaSettings::of(&request.config).replicas);
            return place_new(&cluster, request.partitions, replicas, &request.config).map(drop);
        }
        if request.nodes.iter().flatten().all(|node| cluster.nodes.contains_key(node)) {
            check_room(cluster.count_logs(), request.partitions)
        } else {
            Err(TopicError::Quorum(QuorumError::Refused(Refusal::BadReplicas)))
        }
    }

    /// The command that creates a topic. `planned` is the cluster as it will be then, if it changes before.
    async fn plan_topic(&self, request: NewTopic, planned: Option<&Cluster>) -> Result<Command, TopicError> {
        check_request(&request)?;
        self.check_level_of(&request.config).await?;
        let NewTopic { name, partitions, config, nodes } = request;
        let internal = Some(internal_replicas(&self.cluster())).filter(|_| is_internal(&name));
        let internal = internal.filter(|count| *count > DEFAULT_REPLICAS).map(|count| count as u32);
        let replicas = ReplicaSettings::of(&config).replicas.or(internal);
        let planned = planned.filter(|_| nodes.is_empty());
        let placed = planned
            .map(|cluster| place_new(cluster, partitions, replicas_or_default(cluster, replicas), &config));
        let placed = match placed {
            None if !nodes.is_empty() => nodes,
            None | Some(Err(TopicError::TooFewNodes { .. } | TopicError::AllDrained)) => {
                self.place_of_new(partitions, replicas, &config).await?
            }
            Some(placed) => placed?,
        };
        let settings = settings_for(&self.cluster(), config, placed[0].len() as u32);
        Ok(Command::CreateTopic { name, settings, replicas: placed })
    }

    /// Chooses the nodes of a new topic. If all nodes have just started, this waits for them: the first one
    /// would otherwise lead everything.
    async fn place_of_new(
        &self,
        partitions: u32,
        replicas: Option<u32>,
        config: &BTreeMap<String, String>,
    ) -> Result<Vec<Vec<NodeId>>, TopicError> {
        let begun = now();
        loop {
            let has_applied = self.has_applied.notified();
            let (placed, is_complete) = {
                let cluster = self.cluster();
                let nodes = count_nodes(&cluster);
                let replicas = replicas_or_default(&cluster, replicas);
                let running = cluster.nodes.values().filter(|node| !node.is_fenced && !node.is_draining);
                (
                    place_new(&cluster, partitions, replicas, config),
                    running.count() >= replicas || replicas > nodes,
                )
            };
            let since = match placed {
                Ok(_) => self.started_at,
                Err(TopicError::TooFewNodes { .. } | TopicError::AllDrained) => begun,
                Err(_) => return placed,
            };
            let left = (since + NODES_START_WITHIN).saturating_since(now());
            if is_complete || timeout(left, has_applied).await.is_err() {
                return placed;
            }
        }
    }

    /// Changes settings of a topic. When this returns, this node uses them.
    ///
    /// # Errors
    /// If there is no such topic, a setting is not possible, or the cluster cannot decide about it.
    pub async fn alter_topic(&self, name: &str, changes: &[SettingChange]) -> Result<(), TopicError> {
        loop {
            let (topic, alter) = self.plan_alteration(name, changes).await?;
            match self.change(alter).await {
                // This node has not applied a concurrent change yet.
                Err(QuorumError::Refused(Refusal::StaleSettings)) => sleep(PEER_RETRY_AFTER).await,
                Ok(()) if changes_racks(changes) => {
                    let moves = order_by_racks(&self.cluster(), topic);
                    return self.begin_moves(&moves).await.map(drop).map_err(TopicError::Quorum);
                }
                changed => return changed.map_err(|error| about(error, name)),
            }
        }
    }

    /// The id of a topic, and the command that changes its settings.
    pub(crate) async fn plan_alteration(
        &self,
        name: &str,
        changes: &[SettingChange],
    ) -> Result<(TopicId, Command), TopicError> {
        let (topic, seen) =
            find_topic(&self.cluster(), name).map(|(id, known)| (id, known.settings.clone()))?;
        let replicas = fewest_replicas(&self.cluster(), topic);
        let mut config = seen.others.clone();
        config.insert(REPLICAS.to_owned(), replicas.to_string());
        let config = change_settings(&config, changes).map_err(TopicError::Config)?;
        self.check_level_of(&config).await?;
        let cluster = self.cluster();
        if changes_racks(changes) {
            let placed = cluster.partitions_of(topic).map(|(_, known)| known.target().collect());
            check_racks(&cluster, &config, placed)?;
        }
        let settings = settings_for(&cluster, config, replicas);
        Ok((topic, Command::AlterTopic { topic, seen, settings }))
    }

    /// Checks that [`Quorum::grow_topics`] would add these partitions. Nothing is changed.
    pub(crate) fn check_growth(&self, wanted: &Growth) -> Result<(), TopicError> {
        let mut cluster = self.cluster().clone();
        let grow = plan_growth(&cluster, wanted)?;
        cluster.apply(&grow).map(drop).map_err(|refusal| about(refusal.into(), &wanted.name))
    }

    /// Chooses `min.insync.replicas` of a topic again after a move. It may have been capped at the earlier
    /// number of replicas.
    ///
    /// # Errors
    /// As [`Quorum::alter_topic`].
    pub async fn has_moved(&self, topic: TopicId) -> Result<(), TopicError> {
        let name = {
            let cluster = self.cluster();
            let Some(known) = cluster.topics.get(&topic) else { return Ok(()) };
            match ReplicaSettings::of(&known.settings.others).min_in_sync {
                Some(wanted) if wanted.min(fewest_replicas(&cluster, topic)) > known.settings.min_insync => {
                    known.name.clone()
                }
                _ => return Ok(()),
            }
        };
        self.alter_topic(&name, &[]).await
    }

    /// Adds partitions to topics, all at the same time. When this returns, this node knows them.
    pub async fn grow_topics(&self, wanted: &[Growth]) -> Vec<Result<(), TopicError>> {
        let mut results: Vec<Option<Result<(), TopicError>>> = vec![None; wanted.len()];
        loop {
            let mut places = Vec::new();
            let mut commands = Vec::new();
            // Each is placed as if the earlier ones existed, as in [`Quorum::create_topics`].
            let mut planned = self.cluster().clone();
            for place in (0..wanted.len()).filter(|place| results[*place].is_none()).collect::<Vec<_>>() {
                // Lets other tasks run while many topics are planned.
                yield_now().await;
                match plan_growth(&planned, &wanted[place]) {
                    Ok(grow) => {
                        let _ = planned.apply(&grow);
                        places.push(place);
                        commands.push(grow);
                    }
                    Err(error) => results[place] = Some(Err(error)),
                }
            }
            for (place, decision) in places.into_iter().zip(self.change_all(&commands).await) {
                results[place] = match QuorumError::check(decision) {
                    // This node has not applied a concurrent change yet.
                    Err(QuorumError::Refused(Refusal::StaleSettings)) => None,
                    changed => Some(changed.map_err(|error| about(error, &wanted[place].name))),
                };
            }
            if results.iter().all(Option::is_some) {
                return results.into_iter().flatten().collect();
            }
            sleep(PEER_RETRY_AFTER).await;
        }
    }

    /// Deletes topics of the cluster, all at the same time. When this returns, this node does not know them
    /// any more.
    pub async fn delete_topics(&self, names: &[String]) -> Vec<Result<(), TopicError>> {
        let id_of = |name: &String| find_topic(&self.cluster(), name).map(|(id, _)| id);
        let found: Vec<_> = names.iter().map(id_of).collect();
        let commands = found.iter().flatten().map(|topic| Command::DeleteTopic { topic: *topic });
        let mut decisions = self.change_all(&commands.collect::<Vec<_>>()).await.into_iter();
        let result = |(name, found): (&String, Result<TopicId, TopicError>)| {
            found?;
            let decision = decisions.next().expect("there is one for each command");
            QuorumError::check(decision).map_err(|error| about(error, name))
        };
        names.iter().zip(found).map(result).collect()
    }
}

fn changes_racks(changes: &[SettingChange]) -> bool {
    changes.iter().any(|(key, _)| [MIN_IN_SYNC_RACKS, LEADER_RACKS].contains(&key.as_str()))
}

/// The number of nodes, including those that do not run now. Otherwise a topic could have too few replicas
/// forever.
fn count_nodes(cluster: &Cluster) -> usize {
    let witnesses = cluster.nodes.keys().filter(|node| !cluster.settings.stores_topics(**node)).count();
    cluster.nodes.len().max(cluster.voters.len()) - witnesses
}

/// The number of replicas of a topic that does not set it.
pub fn default_replicas(cluster: &Cluster) -> usize {
    count_nodes(cluster).clamp(1, DEFAULT_REPLICAS)
}

/// How many replicas the internal topics have at least: as many as the quorum can have voters.
pub(crate) fn internal_replicas(cluster: &Cluster) -> usize {
    let nodes = cluster
        .nodes
        .iter()
        .filter(|(id, node)| can_move_to(node) && cluster.settings.stores_topics(**id))
        .count();
    [MAX_VOTERS, DEFAULT_REPLICAS].into_iter().find(|count| nodes >= *count).unwrap_or(1)
}

fn replicas_or_default(cluster: &Cluster, set: Option<u32>) -> usize {
    set.map_or_else(|| default_replicas(cluster), |count| count as usize)
}

/// The topic with this name, and its id.
pub(crate) fn find_topic<'a>(
    cluster: &'a Cluster,
    name: &str,
) -> Result<(TopicId, &'a state::Topic), TopicError> {
    let found = cluster.topics.iter().find(|(_, topic)| topic.name == name);
    found.map(|(id, topic)| (*id, topic)).ok_or_else(|| TopicError::Unknown(name.to_owned()))
}

/// Chooses the nodes of a new topic.
fn place_new(
    cluster: &Cluster,
    partitions: u32,
    replicas: usize,
    config: &BTreeMap<String, String>,
) -> Result<Vec<Vec<NodeId>>, TopicError> {
    check_room(cluster.count_logs(), partitions)?;
    let placed = place(cluster, partitions, replicas, config).map_err(|error| not_placed(error, replicas))?;
    check_racks(cluster, config, placed.iter().cloned())?;
    Ok(placed)
}

/// Checks that the replicas of each partition are in enough racks, and that some node is in a leader's rack.
fn check_racks(
    cluster: &Cluster,
    config: &BTreeMap<String, String>,
    placed: impl Iterator<Item = Vec<NodeId>>,
) -> Result<(), TopicError> {
    let racks_of = |nodes: &[NodeId]| -> BTreeSet<_> {
        nodes.iter().map(|node| cluster.place_of(*node).rack).filter(|rack| !rack.is_empty()).collect_cold()
    };
    let wanted = min_racks(config);
    let all = racks_of(&Vec::from_iter(cluster.nodes.keys().copied()));
    if let Some(unknown) =
        leader_racks(config).next().filter(|_| leader_racks(config).all(|rack| !all.contains(rack)))
    {
        let known = if all.is_empty() {
            "start the nodes with --rack".to_owned()
        } else {
            format!("there are {}", Vec::from_iter(all).join(", "))
        };
        return Err(TopicError::Config(format!(
            "`{LEADER_RACKS}` names the rack `{unknown}`, which has no node; {known}"
        )));
    }
    let Some((index, nodes)) =
        placed.take_while(|_| wanted > 1).enumerate().find(|(_, nodes)| racks_of(nodes).len() < wanted)
    else {
        return Ok(());
    };
    let why = match (nodes.len(), all.len()) {
        (replicas, _) if replicas < wanted => format!("the topic has only {replicas} replicas; give it more"),
        (_, racks) if racks < wanted => format!("the nodes are in {racks} racks; start them with --rack"),
        _ => format!(
            "the replicas of partition {index} are in fewer racks; `ringlog cluster balance` spreads them"
        ),
    };
    Err(TopicError::Config(format!("`{MIN_IN_SYNC_RACKS}` cannot be {wanted}: {why}")))
}

fn not_placed(error: PlacementError, wanted: usize) -> TopicError {
    match error {
        PlacementError::NotEnoughNodes { known } => TopicError::TooFewNodes { wanted, known },
        PlacementError::AllDraining => TopicError::AllDrained,
    }
}

/// The command that adds partitions to a topic.
fn plan_growth(cluster: &Cluster, wanted: &Growth) -> Result<Command, TopicError> {
    let Growth { name, partitions, nodes } = wanted;
    let (topic, _) = find_topic(cluster, name)?;
    let present = cluster.partitions_of(topic).count() as u32;
    let added = added_partitions(name, present, *partitions)?;
    check_room(cluster.count_logs(), added * cluster.logs_of(topic).count())?;
    let first = state::PartitionId { topic, index: present };
    let count = fewest_replicas(cluster, topic) as usize;
    let replicas = match nodes.is_empty() {
        true => place_from(cluster, first, added, count, &cluster.topics[&topic].settings.others)
            .map_err(|error| not_placed(error, count))?,
        false => nodes.clone(),
    };
    Ok(Command::GrowTopic { topic, present, replicas })
}

/// How many replicas each partition of a topic has at least. An operator may have moved some of them.
pub(crate) fn fewest_replicas(cluster: &Cluster, topic: TopicId) -> u32 {
    let counts = cluster.partitions_of(topic).map(|(_, partition)| partition.target().count());
    counts.min().expect("a topic has partitions") as u32
}

/// The settings of a topic with `replicas` replicas.
fn settings_for(cluster: &Cluster, mut config: BTreeMap<String, String>, replicas: u32) -> TopicSettings {
    if cluster.level == levels::FIRST {
        name_policy(&mut config);
    }
    let wanted = ReplicaSettings::of(&config).min_in_sync.unwrap_or(default_min_in_sync(replicas));
    // As in Kafka, a record never needs more replicas than there are.
    TopicSettings { min_insync: wanted.min(replicas), ..settings(config, replicas, wanted) }
}

fn about(error: QuorumError, topic: &str) -> TopicError {
    match error {
        QuorumError::Refused(Refusal::TopicExists) => TopicError::Exists(topic.to_owned()),
        QuorumError::Refused(Refusal::UnknownPartition) => TopicError::Unknown(topic.to_owned()),
        error => TopicError::Quorum(error),
    }
}
