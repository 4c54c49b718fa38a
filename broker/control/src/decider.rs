//! Sends each change of topics, groups, users, ACLs and quotas to the controller of a single node, or to the
//! metadata quorum.

use std::sync::Arc;

use ringlog_broker_base::limits::ACCESS_CHANGES_TOGETHER;
use ringlog_broker_base::metadata::group::{Group, Logs};
use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic, Topic};
use ringlog_reactor::boxed;
use ringlog_replication::cluster::command::{AccessChanges, Command};
use ringlog_replication::cluster::settings::SettingChanges;
use ringlog_replication::levels;
use ringlog_security::access::{Change, Entries};

use crate::at_once::at_once;
use crate::controller::{Controller, TopicError};
use crate::group_checks::check_entries;
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;
use crate::topic_checks::{Room, logs_of};

/// Who decides: the controller of a single node, or the metadata quorum. Only on the controller's shard.
#[derive(Clone, Copy)]
pub enum Decider<'a> {
    Alone(&'a Controller),
    Cluster(&'a Quorum),
}

impl Decider<'_> {
    /// Waits until this node has the changes that any node has confirmed, if there is a quorum.
    #[boxed]
    pub async fn catch_up(&self) {
        if let Decider::Cluster(quorum) = self {
            quorum.catch_up().await;
        }
    }

    /// Checks that there are nodes for the replicas of a new topic.
    pub fn check_placement(self, request: &NewTopic) -> Result<(), TopicError> {
        match self {
            Decider::Alone(_) => Ok(()),
            Decider::Cluster(quorum) => quorum.check_placement(request),
        }
    }

    /// The topics that [`Decider::create_topics`] would create. Nothing is changed.
    #[boxed]
    pub async fn check_topics(&self, requests: Vec<NewTopic>) -> Vec<Result<Topic, TopicError>> {
        match self {
            Decider::Alone(controller) => {
                let mut room = Room::of(&controller.metadata());
                requests.into_iter().map(|request| room.take(request)).collect()
            }
            Decider::Cluster(quorum) => quorum.check_topics(requests).await,
        }
    }

    /// Checks that [`Decider::alter_topics`] would make this change.
    #[boxed]
    pub async fn check_alteration(&self, wanted: &Alteration) -> Result<(), TopicError> {
        match self {
            Decider::Alone(controller) => controller.altered(wanted).map(drop),
            Decider::Cluster(quorum) => quorum.plan_alteration(&wanted.name, &wanted.changes).await.map(drop),
        }
    }

    /// Checks that [`Decider::grow_topics`] would add these partitions.
    pub fn check_growth(self, wanted: &Growth) -> Result<(), TopicError> {
        match self {
            Decider::Alone(controller) => {
                let taken = logs_of(&controller.metadata());
                controller.plan_growth(wanted, taken).map(drop)
            }
            Decider::Cluster(quorum) => quorum.check_growth(wanted),
        }
    }

    #[boxed]
    pub async fn create_topics(&self, requests: Vec<NewTopic>) -> Vec<Result<Arc<Topic>, TopicError>> {
        match self {
            Decider::Alone(controller) => controller.create(requests).await,
            Decider::Cluster(quorum) => quorum.create_topics(requests).await,
        }
    }

    #[boxed]
    pub async fn alter_topics(&self, wanted: &[Alteration]) -> Vec<Result<(), TopicError>> {
        match self {
            Decider::Alone(controller) => controller.alter(wanted).await,
            Decider::Cluster(quorum) => {
                at_once(wanted, |one| quorum.alter_topic(&one.name, &one.changes)).await
            }
        }
    }

    #[boxed]
    pub async fn grow_topics(&self, wanted: &[Growth]) -> Vec<Result<(), TopicError>> {
        match self {
            Decider::Alone(controller) => controller.grow(wanted).await,
            Decider::Cluster(quorum) => quorum.grow_topics(wanted).await,
        }
    }

    #[boxed]
    pub async fn delete_topics(&self, names: &[String]) -> Vec<Result<(), TopicError>> {
        match self {
            Decider::Alone(controller) => controller.delete(names).await,
            Decider::Cluster(quorum) => quorum.delete_topics(names).await,
        }
    }

    /// Changes the settings or queues of a group. `change` gets the group as it is, perhaps more than once.
    pub async fn change_group<E: From<TopicError>>(
        self,
        name: &str,
        change: &dyn Fn(&mut Group) -> Result<(), E>,
    ) -> Result<(), E> {
        match self {
            Decider::Alone(controller) => controller.change_group(name, change).await,
            Decider::Cluster(quorum) => quorum.change_group(name, change).await,
        }
    }

    /// Gives each partition of a topic these logs, unless it has them.
    #[boxed]
    pub async fn add_logs(&self, topic: u64, logs: Logs) -> Result<(), TopicError> {
        match self {
            Decider::Alone(controller) => controller.add_logs(topic, logs).await,
            Decider::Cluster(quorum) => quorum.add_logs(topic, logs).await,
        }
    }

    /// The space that the settings and queues of groups take in the metadata, with the entries of gateways.
    pub fn bytes_of_groups(self) -> usize {
        match self {
            Decider::Alone(controller) => controller.bytes_of_groups(),
            Decider::Cluster(quorum) => quorum.bytes_of_groups(),
        }
    }

    /// Whether users, ACLs and quotas can be stored. A cluster needs a feature level for them.
    pub async fn can_store_access(self) -> bool {
        self.reaches_level(levels::SECTIONS).await
    }

    /// Whether there can be mirrors. A cluster needs a feature level for them.
    pub async fn can_mirror(self) -> bool {
        self.reaches_level(levels::SITES).await
    }

    /// Whether the cluster has a feature level, or gets it now. A node that is alone has all.
    #[boxed]
    pub async fn reaches_level(&self, level: levels::Level) -> bool {
        match self {
            Decider::Alone(_) => true,
            Decider::Cluster(quorum) => quorum.reaches_level(level).await,
        }
    }

    /// Changes entries in the settings of the cluster, without a check.
    #[boxed]
    pub async fn change_entries(&self, changes: SettingChanges) -> Result<(), TopicError> {
        match self {
            Decider::Alone(controller) => controller.change_settings(&[], &changes).await.map(drop),
            Decider::Cluster(quorum) => {
                quorum.change(Command::ChangeSettings(changes)).await.map_err(TopicError::Quorum)
            }
        }
    }

    /// Changes entries of gateways or of the object store, if there is room for them. Returns false if the
    /// keys of `seen` have other values now.
    #[boxed]
    pub async fn replace_entries(
        &self,
        seen: SettingChanges,
        changes: SettingChanges,
    ) -> Result<bool, TopicError> {
        match self {
            Decider::Alone(controller) => {
                check_entries(&changes, controller.bytes_of_groups(), &controller.metadata().cluster.access)?;
                controller.change_settings(&seen, &changes).await
            }
            Decider::Cluster(quorum) => quorum.replace_entries(seen, changes).await,
        }
    }

    /// Whether this node is the controller of its cluster: it is alone, or leads the quorum. Work that only
    /// one node may do runs there.
    pub fn is_controller(self) -> bool {
        match self {
            Decider::Alone(_) => true,
            Decider::Cluster(quorum) => quorum.leads(),
        }
    }

    /// Calls `look` with the stored users, ACLs and quotas.
    pub fn with_access<T>(self, look: impl FnOnce(&Entries) -> T) -> T {
        match self {
            Decider::Alone(controller) => look(&controller.metadata().cluster.access),
            Decider::Cluster(quorum) => look(&quorum.cluster().access),
        }
    }

    #[boxed]
    pub async fn change_access(&self, changes: &[Change]) -> Result<(), TopicError> {
        match self {
            Decider::Alone(controller) => controller.change_access(&AccessChanges(changes.to_vec())).await,
            Decider::Cluster(quorum) => {
                let command = |some: &[Change]| Command::ChangeAccess(AccessChanges(some.to_vec()));
                let commands = Vec::from_iter(changes.chunks(ACCESS_CHANGES_TOGETHER).map(command));
                let decisions = quorum.change_all(&commands).await;
                decisions.into_iter().try_for_each(QuorumError::check).map_err(TopicError::Quorum)
            }
        }
    }
}
