//! Marks and commits, from any task.

use std::sync::Arc;

use super::membership::{Commit, Membership};
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::Queues;
use crate::driver::command::CommandSender;
use crate::driver::commits;
use crate::error::{AdminError, ErrorCode, Refusal};
use crate::limits::COORDINATOR_WITHIN;
use crate::platform::boxed_lazily;
use crate::record::ConsumedRecord;

/// Marks and commits the records that the application has processed; from
/// [`GroupConsumer::committer`](super::GroupConsumer::committer). Clones are cheap, and work on any thread.
///
/// In each partition, the member commits the offset of the first record that is not processed. So records may
/// be marked in any order, and none is skipped after a crash. Marks for partitions that the member does not
/// have any more are ignored: another member reads those records again. So are marks for a deleted topic,
/// if the name is that of the record, and not a copy of its text.
#[derive(Clone, Debug)]
pub struct Committer {
    pub(super) commands: CommandSender,
    pub(super) member: Arc<Membership>,
}

impl Committer {
    /// Marks this record as processed. The call does not wait: the next commit includes the mark.
    pub fn mark(&self, record: &ConsumedRecord) {
        self.mark_offset(&record.topic, record.partition, record.offset);
    }

    /// Marks the record with this offset as processed.
    pub fn mark_offset(&self, topic: &str, partition: u32, offset: i64) {
        let _ = self
            .member
            .inbox
            .with(|queues| queues.to_mark(topic, partition).map(|id| queues.mark_one(id, offset)));
    }

    /// Marks all returned records of a partition before `next_offset` as processed, such as those of a batch.
    pub fn mark_before(&self, topic: &str, partition: u32, next_offset: i64) {
        let _ = self
            .member
            .inbox
            .with(|queues| queues.to_mark(topic, partition).map(|id| queues.mark_before(id, next_offset)));
    }

    /// Stores what is processed now, and waits until that is on stable storage. Returns `false` if, since the
    /// last such call, other members have got partitions with returned but uncommitted records. Those members
    /// read these records again.
    ///
    /// If the group's coordinator has failed, this waits up to a minute for the next one.
    ///
    /// Cancel safe: the offsets may be stored or not, and the next commit has them too.
    pub async fn commit(&self) -> Result<bool, AdminError> {
        self.store_processed().await
    }

    /// Stores these offsets, each that of the *next* record to read, and waits until they are on stable
    /// storage. `false`: the member does not have all these partitions, and has stored only the others.
    ///
    /// Use it with [`manual_commits`](super::GroupBuilder::manual_commits): otherwise the next commit in the
    /// background replaces them.
    ///
    /// Cancel safe: the offsets may be stored or not.
    pub async fn commit_offsets(
        &self,
        offsets: impl IntoIterator<Item = (TopicPartition, i64)>,
    ) -> Result<bool, AdminError> {
        let given = offsets.into_iter().collect();
        self.store_given(given).await
    }

    #[boxed_lazily(Send + Sync)]
    async fn store_given(&self, given: Vec<(TopicPartition, i64)>) -> Result<bool, AdminError> {
        if let Some((TopicPartition { topic, partition }, offset)) =
            given.iter().find(|(_, offset)| *offset < 0)
        {
            return Err(Refusal::of_negative_offset(topic, *partition, *offset).into());
        }
        let snapshot = self.member.inbox.with(|queues| queues.snapshot_of(&given));
        let has_all = snapshot.offsets.len() == given.len();
        Ok(self.send(Commit { snapshot, transaction: None }).await? && has_all)
    }

    #[boxed_lazily(Send + Sync)]
    async fn store_processed(&self) -> Result<bool, AdminError> {
        let snapshot = self.member.inbox.with(|queues| queues.snapshot(|_| true));
        let is_whole = self.send(Commit { snapshot, transaction: None }).await?;
        Ok(!self.member.inbox.with(Queues::take_loss) && is_whole)
    }

    pub(super) async fn send(&self, commit: Commit) -> Result<bool, AdminError> {
        if self.member.inbox.with(|queues| queues.has_ended()) {
            let reason = "the member has left its group, and commits nothing more";
            return Err(Refusal::by_client(ErrorCode::UnknownMember, reason).into());
        }
        if commit.snapshot.offsets.is_empty() {
            return Ok(true);
        }
        let member = Arc::clone(&self.member);
        let committing = self.commands.request(|engine, reply| async move {
            let is_wanted = || !reply.is_closed();
            let answer = commits::commit(&engine.pool, &member, commit, COORDINATOR_WITHIN, &is_wanted).await;
            reply.send(answer);
        });
        committing.await
    }
}
