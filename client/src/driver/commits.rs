//! Stores and reads the offsets of the members of groups.
//!
//! Invariant: a member sends one commit at a time, and only with offsets of partitions that it still has. So
//! a late commit never replaces a later one, of this member or of another. Tested by
//! `no_record_is_lost_or_doubled_whichever_future_of_a_member_is_dropped`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::{GroupAction, GroupOffset, GroupReply, MemberRequest, TransactionReply};

use super::coordinators::{IsWanted, ask_group};
use super::pool::Pool;
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::{Offset, QueueId};
use crate::error::{AdminError, ErrorCode};
use crate::group::membership::{Commit, Membership};
use crate::limits::{BACKOFF_MAX, NEXT_LEADER_WITHIN};
use crate::platform::cold::ColdCollect;

/// A guard that lets only one commit of a member run at a time.
struct Turn<'a>(&'a Membership);

impl Turn<'_> {
    async fn of(member: &Membership) -> Turn<'_> {
        while let ended = member.commit_ended.notified()
            && std::mem::replace(&mut *member.is_committing.lock(), true)
        {
            ended.await;
        }
        Turn(member)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        *self.0.is_committing.lock() = false;
        self.0.commit_ended.notify_all();
    }
}

/// Stores offsets. Returns false if the member does not have all their partitions any more; a transaction
/// then gets none of them. Nothing more is sent when `is_wanted` returns false.
pub(crate) async fn commit(
    pool: &Arc<Pool>,
    member: &Membership,
    commit: Commit,
    patience: Duration,
    is_wanted: &IsWanted<'_>,
) -> Result<bool, AdminError> {
    within(pool, patience, async {
        let _turn = Turn::of(member).await;
        store(pool, member, commit, patience, is_wanted).await
    })
    .await
}

/// Commits the processed offsets of the queues that `is_meant` selects, unless commits are manual.
pub(super) async fn commit_processed(
    pool: &Arc<Pool>,
    member: &Membership,
    is_meant: &(dyn Fn(QueueId) -> bool + Sync),
    patience: Duration,
) -> Result<(), AdminError> {
    if member.plan.commits().is_manual {
        return Ok(());
    }
    within(pool, patience, async {
        let _turn = Turn::of(member).await;
        let commit =
            Commit { snapshot: member.inbox.with(|queues| queues.snapshot(is_meant)), transaction: None };
        store(pool, member, commit, patience, &|| true).await.map(drop)
    })
    .await
}

/// Commits in the background until the member leaves. If a commit fails, the next one includes its offsets.
pub(super) async fn commit_regularly(pool: &Arc<Pool>, member: &Membership) {
    let mut is_failing = false;
    loop {
        pool.runtime.sleep(member.plan.commit_interval).await;
        let (stored, group) =
            (commit_processed(pool, member, &|_| true, NEXT_LEADER_WITHIN).await, &member.plan.group);
        match &stored {
            Err(error) if !is_failing => tracing::warn!(group, %error, "the offsets cannot be committed now"),
            Ok(()) if is_failing => tracing::info!(group, "the offsets are committed again"),
            _ => {}
        }
        is_failing = stored.is_err();
    }
}

/// The offsets that the group has committed, of those partitions that have one.
pub(super) async fn committed(
    pool: &Arc<Pool>,
    member: &Membership,
    wanted: impl Iterator<Item = &TopicPartition>,
    patience: Duration,
) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
    let mut partitions: BTreeMap<String, Vec<u32>> = BTreeMap::new();
    wanted.for_each(|name| partitions.entry(name.topic.to_string()).or_default().push(name.partition));
    let request = member.request(GroupAction::Offsets { partitions: partitions.into_iter().collect() });
    let GroupReply::Offsets { offsets } = ask_group(pool, &request, patience, &|| true).await? else {
        return Err(AdminError::BadAnswer { reason: "it has no offsets".into() });
    };
    let by_name = |one: GroupOffset| (TopicPartition::new(one.topic, one.partition), one.offset);
    Ok(offsets.into_iter().map(by_name).collect_cold())
}

/// Limits the time of `work`, because a broker that hangs would take longer than `patience`. The extra time
/// lets the last attempt return its own error.
async fn within<T>(
    pool: &Pool,
    patience: Duration,
    work: impl Future<Output = Result<T, AdminError>>,
) -> Result<T, AdminError> {
    pool.runtime.timeout(patience + 2 * BACKOFF_MAX, work).await.unwrap_or(Err(AdminError::OutcomeUnknown))
}

async fn store(
    pool: &Arc<Pool>,
    member: &Membership,
    Commit { mut snapshot, transaction }: Commit,
    patience: Duration,
    is_wanted: &IsWanted<'_>,
) -> Result<bool, AdminError> {
    let mut is_whole = true;
    loop {
        is_whole &= member.inbox.with(|queues| queues.prune(&mut snapshot));
        if snapshot.offsets.is_empty() || !is_whole && transaction.is_some() {
            return Ok(is_whole);
        }
        let request = request_for(member, &snapshot.offsets, transaction.as_ref());
        match ask_group(pool, &request, patience, is_wanted).await {
            Ok(_) => break,
            // The member has a new epoch, or was removed. A heartbeat shows which.
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnknownMember => {
                member.beat_now().await;
            }
            Err(error) => return Err(error),
        }
    }
    member.inbox.with(|queues| queues.committed(snapshot));
    Ok(is_whole)
}

fn request_for(
    of: &Membership,
    offsets: &[Offset],
    transaction: Option<&(Arc<str>, TransactionReply)>,
) -> MemberRequest {
    let ((member, epoch), topic_ids) = (of.id(), offsets.iter().map(|one| one.topic_id).collect());
    let on_wire = |Offset { name, offset, .. }: &Offset| GroupOffset {
        topic: name.topic.to_string(),
        partition: name.partition,
        offset: *offset,
    };
    let offsets = offsets.iter().map(on_wire).collect();
    let action = match transaction {
        None => GroupAction::Commit { member, epoch, offsets },
        Some((id, stamp)) => {
            let (transaction, producer, producer_epoch) = (id.to_string(), stamp.producer, stamp.epoch);
            GroupAction::CommitInTransaction { member, epoch, offsets, transaction, producer, producer_epoch }
        }
    };
    MemberRequest { topic_ids, ..of.request(action) }
}
