//! Groups and further logs of a cluster: requests become commands of the metadata log.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlog_broker_base::limits::{DECIDED_WITHIN, PEER_RETRY_AFTER};
use ringlog_broker_base::metadata::group::{Group, Logs};
use ringlog_broker_base::metadata::group_config;
use ringlog_broker_base::metadata::topic_config::needed_level;
use ringlog_reactor::{now, sleep};
use ringlog_replication::cluster::command::{Command, Refusal};
use ringlog_replication::cluster::settings::SettingChanges;
use ringlog_replication::cluster::state::TopicId;
use ringlog_replication::levels::{self, Level};

use crate::group_checks::{bytes_of, check_entries, check_growth};
use crate::quorum::Quorum;
use crate::quorum_error::QuorumError;
use crate::topic_checks::check_room;
use crate::topic_error::TopicError;

impl Quorum {
    /// Changes a group. `change` is called again if another change was faster. When this returns, all shards
    /// of this node know the group.
    pub(crate) async fn change_group<E: From<TopicError>>(
        &self,
        name: &str,
        change: impl Fn(&mut Group) -> Result<(), E>,
    ) -> Result<(), E> {
        self.require(levels::QUEUES, "queues need").await?;
        let until = now() + DECIDED_WITHIN;
        // With an outdated state, the change could seem to be made already.
        self.catch_up().await;
        loop {
            let seen = self.cluster().groups.get(name).cloned().unwrap_or_default();
            let mut group = Group::clone(&seen);
            change(&mut group)?;
            if group == *seen {
                return Ok(());
            }
            if let Some((level, key)) = group_config::needed_level(&group.config) {
                self.require(level, &format!("the setting `{key}` needs")).await?;
            }
            check_growth(name, (&seen, &group), self.bytes_of_groups(), &self.cluster().access)?;
            group.queues.keys().try_for_each(|topic| self.check_logs(*topic, Logs::WithState))?;
            match self.change(Command::ChangeGroup { name: name.into(), seen, group: Arc::new(group) }).await
            {
                Err(QuorumError::Refused(Refusal::StaleSettings | Refusal::UnknownPartition))
                    if now() < until =>
                {
                    sleep(PEER_RETRY_AFTER).await;
                }
                changed => return Ok(changed.map_err(TopicError::Quorum)?),
            }
        }
    }

    /// Gives a topic further logs. When this returns, this node has those of its partitions.
    pub(crate) async fn add_logs(&self, topic: TopicId, logs: Logs) -> Result<(), TopicError> {
        self.require(levels::QUEUES, "scheduled records need").await?;
        if self.cluster().logs_of(topic) >= logs {
            return Ok(());
        }
        self.check_logs(topic, logs)?;
        self.change(Command::AddLogs { topic, logs }).await.map_err(TopicError::Quorum)
    }

    fn check_logs(&self, topic: TopicId, logs: Logs) -> Result<(), TopicError> {
        let cluster = self.cluster();
        match logs.count().saturating_sub(cluster.logs_of(topic).count()) {
            0 => Ok(()),
            more => check_room(cluster.count_logs(), more * cluster.partitions_of(topic).count() as u32),
        }
    }

    pub(crate) fn bytes_of_groups(&self) -> usize {
        let cluster = self.cluster();
        bytes_of(cluster.groups.iter().map(|(name, group)| (&**name, &**group)), &cluster.settings.0)
    }

    /// Changes entries of gateways. Returns false if the keys of `seen` have other values now.
    pub(crate) async fn replace_entries(
        &self,
        seen: SettingChanges,
        changes: SettingChanges,
    ) -> Result<bool, TopicError> {
        self.require(levels::GATEWAYS, "exchanges and bindings need").await?;
        check_entries(&changes, self.bytes_of_groups(), &self.cluster().access)?;
        match self.change(Command::ReplaceSettings { seen, changes }).await {
            Err(QuorumError::Refused(Refusal::StaleSettings)) => Ok(false),
            changed => changed.map(|()| true).map_err(TopicError::Quorum),
        }
    }

    /// Refuses settings of a topic that a node of an earlier release could not read.
    pub(crate) async fn check_level_of(&self, config: &BTreeMap<String, String>) -> Result<(), TopicError> {
        match needed_level(config) {
            Some((level, key)) => self.require(level, &format!("the setting `{key}` needs")).await,
            None => Ok(()),
        }
    }

    async fn require(&self, level: Level, who_needs: &str) -> Result<(), TopicError> {
        if self.reaches_level(level).await {
            Ok(())
        } else {
            Err(TopicError::LevelTooLow(who_needs.to_owned(), level))
        }
    }
}
