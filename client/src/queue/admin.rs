//! Creates, lists, describes, changes, resets and deletes queues, and decides about their dead records.

use ringlog_protocol::messages::{self, QueueAction, QueueReply, QueueRequest};

use crate::admin::Admin;
use crate::driver::queues;
use crate::error::AdminError;
use crate::name::check_name;
use crate::platform::boxed_lazily;
use crate::position::Position;

/// The most partitions or records that one request names.
const NAMED_TOGETHER: usize = 2_000;

/// A queue in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuePartition {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: u32,
    /// All records before this offset are done. -1 if the partition cannot be asked: `trouble` says why, and
    /// the counts are 0.
    pub start: i64,
    /// The offsets that are not done, with those that are out or delayed.
    pub lag: u64,
    /// The number of records that workers have locked.
    pub out: u64,
    /// The number of records that wait for their due time.
    pub delayed: u64,
    /// The number of records that have become dead since the partition's current leader took over.
    pub dead: u64,
    /// The number of offsets that retention has removed before they were done, since the leader took over.
    pub lost: u64,
    /// The number of workers.
    pub workers: u32,
    /// The timestamp of the oldest batch that is not done, in Unix milliseconds.
    pub oldest_ms: Option<i64>,
    /// A message for the operator that explains what blocks the queue.
    pub trouble: Option<String>,
}

impl Admin {
    /// The names of the groups that have queues, or settings for them. Cancel safe.
    pub async fn queues(&self) -> Result<Vec<String>, AdminError> {
        match self.ask_queue(String::new(), QueueAction::List).await? {
            QueueReply::Listed(names) => Ok(names),
            _ => Err(other_reply()),
        }
    }

    /// Gives a group a queue on a topic, unless it has one. Its first worker does that too.
    ///
    /// # Cancel safety
    /// If the future is dropped, the queue may be created or not.
    pub async fn create_queue(&self, group: &str, topic: &str, from: Position) -> Result<(), AdminError> {
        self.ask_queue(checked(group)?, QueueAction::Create { topic: topic.to_owned(), from: from.into() })
            .await
            .map(drop)
    }

    /// The queues of a group, by topic and partition. Cancel safe.
    pub async fn queue(&self, group: &str) -> Result<Vec<QueuePartition>, AdminError> {
        let QueueReply::Described(all) = self.ask_queue(checked(group)?, QueueAction::Describe).await? else {
            return Err(other_reply());
        };
        Ok(partitions_of(all))
    }

    /// All settings of a group's queues, and their values. Cancel safe.
    pub async fn queue_settings(&self, group: &str) -> Result<Vec<(String, String)>, AdminError> {
        match self.ask_queue(checked(group)?, QueueAction::Settings).await? {
            QueueReply::Settings(settings) => Ok(settings),
            _ => Err(other_reply()),
        }
    }

    /// Changes settings of a group's queues, also before the first one exists. `None` sets the default.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn alter_queue(
        &self,
        group: &str,
        config: impl IntoIterator<Item = (String, Option<String>)>,
    ) -> Result<(), AdminError> {
        self.ask_queue(checked(group)?, QueueAction::Alter(config.into_iter().collect())).await.map(drop)
    }

    /// Lets a queue without workers begin again at these offsets, by partition. Earlier records count as
    /// done, and later ones as new. An offset outside of the log means its nearer end.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn reset_queue(
        &self,
        group: &str,
        topic: &str,
        starts: impl IntoIterator<Item = (u32, i64)>,
    ) -> Result<(), AdminError> {
        // The request has a limit for its size.
        for starts in Vec::from_iter(starts).chunks(NAMED_TOGETHER) {
            let reset = QueueAction::Reset { topic: topic.to_owned(), starts: starts.to_vec() };
            self.ask_queue(checked(group)?, reset).await?;
        }
        Ok(())
    }

    /// Makes records ready for a first delivery again, if they are dead or done, by partition and offset.
    /// Workers may run. Returns the records that the topic does not have any more.
    ///
    /// # Cancel safety
    /// If the future is dropped, some of the records may be ready.
    pub async fn redrive(
        &self,
        group: &str,
        topic: &str,
        records: &[(u32, i64)],
    ) -> Result<Vec<(u32, i64)>, AdminError> {
        self.decide(group, topic, records, |topic, records| QueueAction::Redrive { topic, records }).await
    }

    /// Discards dead records of a queue with `order=key-strict`, so that later records with their keys are
    /// delivered. Returns the records that are neither dead nor done, which stay as they are.
    ///
    /// # Cancel safety
    /// If the future is dropped, some of the records may be discarded.
    pub async fn discard(
        &self,
        group: &str,
        topic: &str,
        records: &[(u32, i64)],
    ) -> Result<Vec<(u32, i64)>, AdminError> {
        self.decide(group, topic, records, |topic, records| QueueAction::Discard { topic, records }).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn decide(
        &self,
        group: &str,
        topic: &str,
        records: &[(u32, i64)],
        action: fn(String, Vec<(u32, i64)>) -> QueueAction,
    ) -> Result<Vec<(u32, i64)>, AdminError> {
        let mut all = Vec::new();
        for records in records.chunks(NAMED_TOGETHER) {
            let action = action(topic.to_owned(), records.to_vec());
            let QueueReply::LeftOut(some) = self.ask_queue(checked(group)?, action).await? else {
                return Err(other_reply());
            };
            all.extend(some);
        }
        Ok(all)
    }

    /// Deletes the queues and the settings of a group without workers. The records stay in their topics.
    ///
    /// # Cancel safety
    /// If the future is dropped, the change may be made or not.
    pub async fn delete_queue(&self, group: &str) -> Result<(), AdminError> {
        self.ask_queue(checked(group)?, QueueAction::Delete).await.map(drop)
    }

    #[boxed_lazily(Send + Sync)]
    async fn ask_queue(&self, group: String, action: QueueAction) -> Result<QueueReply, AdminError> {
        let request = QueueRequest { group, action };
        self.commands.call(|pool| async move { queues::ask(&pool, &request).await }).await
    }
}

fn partitions_of(all: Vec<messages::QueuePartition>) -> Vec<QueuePartition> {
    let public = |one: messages::QueuePartition| QueuePartition {
        topic: one.topic,
        partition: one.partition,
        start: one.start,
        lag: one.lag,
        out: one.out,
        delayed: one.delayed,
        dead: one.dead,
        lost: one.lost,
        workers: one.workers,
        oldest_ms: one.oldest_ms,
        trouble: Some(one.trouble).filter(|message| !message.is_empty()),
    };
    all.into_iter().map(public).collect()
}

fn checked(group: &str) -> Result<String, AdminError> {
    check_name("the name of a queue", group)?;
    Ok(group.to_owned())
}

fn other_reply() -> AdminError {
    AdminError::BadAnswer { reason: "it is the reply to another request about queues".into() }
}
