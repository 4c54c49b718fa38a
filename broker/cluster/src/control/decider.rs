//! Sends each change of topics, users, ACLs and quotas to the one who decides about it.

use std::sync::Arc;

use ringlog_broker_base::limits::ACCESS_CHANGES_TOGETHER;
use ringlog_broker_base::metadata::topic::{Alteration, Growth, NewTopic, Topic};
use ringlog_replication::cluster::command::{AccessChanges, Command};
use ringlog_replication::levels;
use ringlog_security::access::{Change, Entries};

use super::at_once::at_once;
use super::controller::{Controller, TopicError};
use super::quorum::Quorum;
use super::quorum_error::QuorumError;

/// Who decides: the controller of a single node, or the metadata quorum. Only on the controller's shard.
#[derive(Clone, Copy)]
pub enum Decider<'a> {
    Alone(&'a Controller),
    Cluster(&'a Quorum),
}

impl Decider<'_> {
    /// Waits until this node has the changes that any node has confirmed, if there is a quorum.
    pub async fn catch_up(self) {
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

    pub async fn create_topics(self, requests: Vec<NewTopic>) -> Vec<Result<Arc<Topic>, TopicError>> {
        match self {
            Decider::Alone(controller) => controller.create(requests).await,
            Decider::Cluster(quorum) => quorum.create_topics(requests).await,
        }
    }

    pub async fn alter_topics(self, wanted: &[Alteration]) -> Vec<Result<(), TopicError>> {
        match self {
            Decider::Alone(controller) => controller.alter(wanted).await,
            Decider::Cluster(quorum) => {
                at_once(wanted, |one| quorum.alter_topic(&one.name, &one.changes)).await
            }
        }
    }

    pub async fn grow_topics(self, wanted: &[Growth]) -> Vec<Result<(), TopicError>> {
        match self {
            Decider::Alone(controller) => controller.grow(wanted).await,
            Decider::Cluster(quorum) => quorum.grow_topics(wanted).await,
        }
    }

    pub async fn delete_topics(self, names: &[String]) -> Vec<Result<(), TopicError>> {
        match self {
            Decider::Alone(controller) => controller.delete(names).await,
            Decider::Cluster(quorum) => quorum.delete_topics(names).await,
        }
    }

    /// Whether users, ACLs and quotas can be stored. A cluster needs a feature level for them.
    pub async fn can_store_access(self) -> bool {
        match self {
            Decider::Alone(_) => true,
            Decider::Cluster(quorum) => quorum.reaches_level(levels::SECTIONS).await,
        }
    }

    /// Looks at the stored users, ACLs and quotas.
    pub fn with_access<T>(self, look: impl FnOnce(&Entries) -> T) -> T {
        match self {
            Decider::Alone(controller) => look(&controller.metadata().cluster.access),
            Decider::Cluster(quorum) => look(&quorum.cluster().access),
        }
    }

    pub async fn change_access(self, changes: &[Change]) -> Result<(), TopicError> {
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
