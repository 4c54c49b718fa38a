//! Members of groups join, run their tasks, and leave.
//!
//! Invariant: a member that starts at the end has committed an offset for each partition of its topics before
//! the application gets it. So that start holds for whichever member reads the partition, and after a rewind.
//! Tested by `a_new_group_gets_every_record_that_is_acknowledged_after_its_build`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join4, select};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_protocol::messages::{GroupAction, GroupOffset, MemberRequest, Position, TopicMetadata};

use super::commits::{commit_processed, commit_regularly};
use super::coordinators::ask_group;
use super::pool::Pool;
use super::{assignment, control, heartbeats};
use crate::command::Sought;
use crate::error::{AdminError, ErrorCode};
use crate::event::TopicPartition;
use crate::limits::{NEXT_LEADER_WITHIN, OFFSETS_ASKED_AT_ONCE, TOPICS_CHECKED_EVERY};
use crate::membership::{Joined, Membership};
use crate::plan::MemberPlan;
use crate::platform::marks::mutant;
use crate::platform::now;

/// Joins a group. The member reads from then on.
pub(super) async fn enter(pool: &Arc<Pool>, plan: MemberPlan) -> Result<Joined, AdminError> {
    let topics = wanted_topics(pool, &plan).await?;
    let member = Membership::new(plan, topics);
    heartbeats::join(pool, &member).await?;
    let joined = Joined(Arc::clone(&member));
    let found = pool.current_metadata(Some(member.topics())).await;
    if let Ok(found) = &found {
        warn_of_missing(&member, found);
    }
    if member.plan.from == Position::End && !mutant("end-looked-up-late") {
        for topic in found? {
            commit_ends(pool, &member, &topic).await?;
        }
    }
    pool.runtime.spawn(work(Arc::clone(pool), member));
    Ok(joined)
}

/// The named topics, and those that match the pattern.
async fn wanted_topics(pool: &Arc<Pool>, plan: &MemberPlan) -> Result<Vec<String>, AdminError> {
    let mut topics = plan.topics.clone();
    if let Some(pattern) = &plan.pattern {
        let all = pool.current_metadata(None).await?.into_iter().map(|topic| topic.name);
        topics.extend(all.filter(|name| !is_internal(name) && pattern.is_match(name)));
    }
    topics.sort_unstable();
    topics.dedup();
    Ok(topics)
}

fn warn_of_missing(member: &Membership, found: &[TopicMetadata]) {
    let (group, topics) = (&member.plan.group, member.topics());
    for topic in topics.iter().filter(|name| found.iter().all(|topic| topic.name != **name)) {
        tracing::warn!(group, topic, "the topic does not exist; the member reads it when it is created");
    }
    if let Some(pattern) = member.plan.pattern.as_ref().filter(|_| topics.is_empty()) {
        tracing::warn!(group, %pattern, "no topic matches; the member reads those that are created later");
    }
}

/// Commits the end of each partition of a topic in which the group has no offset, except added ones.
async fn commit_ends(pool: &Arc<Pool>, member: &Membership, topic: &TopicMetadata) -> Result<(), AdminError> {
    let name: Arc<str> = topic.name.as_str().into();
    let mut new: Vec<_> =
        (0..topic.partitions.len() as u32).map(|at| TopicPartition::new(Arc::clone(&name), at)).collect();
    let Some(committed) = settled_offsets(pool, member, &new).await? else { return Ok(()) };
    new.retain(|name| !committed.contains(name));
    // If the group has begun in all earlier partitions, these were added later, and all their records are
    // new.
    let were_added =
        |first: &TopicPartition| first.partition > 0 && first.partition as usize == committed.len();
    if new.first().is_none_or(were_added) {
        return Ok(());
    }
    let end_of = |name: TopicPartition| async move {
        let at = Sought { position: Position::End, is_committed: member.plan.reading.committed };
        let (_, end) = control::offsets(pool, &name.topic, name.partition, at, NEXT_LEADER_WITHIN).await?;
        Ok::<_, AdminError>(GroupOffset {
            topic: name.topic.to_string(),
            partition: name.partition,
            offset: end.offset,
        })
    };
    let mut ends: Vec<_> =
        stream::iter(new.clone()).map(end_of).buffered(OFFSETS_ASKED_AT_ONCE).try_collect().await?;
    // Another new member may have committed earlier ends meanwhile. Only newer brokers check that themselves.
    let Some(committed) = settled_offsets(pool, member, &new).await? else { return Ok(()) };
    ends.retain(|end| !committed.contains(&TopicPartition::new(Arc::clone(&name), end.partition)));
    let until = now() + NEXT_LEADER_WITHIN;
    loop {
        let (id, epoch) = member.id();
        let action = GroupAction::Commit { member: id, epoch, offsets: ends.clone() };
        let request =
            MemberRequest { is_first: true, topic_ids: vec![topic.id; ends.len()], ..member.request(action) };
        match ask_group(pool, &request, NEXT_LEADER_WITHIN, || true).await {
            Err(AdminError::Refused(refusal))
                if refusal.code == ErrorCode::UnknownMember && now() < until =>
            {
                member.beat_now().await
            }
            // The member cannot read the topic either, and says so then.
            Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::NOT_AUTHORIZED => return Ok(()),
            stored => return stored.map(drop),
        }
    }
}

/// Those of these partitions that have an offset. `None` if members keep committing: then the group has
/// begun in this topic long ago.
async fn settled_offsets(
    pool: &Arc<Pool>,
    member: &Membership,
    wanted: &[TopicPartition],
) -> Result<Option<BTreeSet<TopicPartition>>, AdminError> {
    match assignment::committed(pool, member, wanted.iter(), NEXT_LEADER_WITHIN).await {
        Err(AdminError::Refused(refusal)) if refusal.code == ErrorCode::UnstableOffsets => Ok(None),
        found => Ok(Some(found?.into_keys().collect())),
    }
}

/// Runs the tasks of a member until it leaves.
async fn work(pool: Arc<Pool>, member: Arc<Membership>) {
    let (pool, member) = (&pool, &*member);
    let assigning = join4(
        assignment::give_back(pool, member),
        assignment::take_over(pool, member),
        assignment::place(pool, member),
        follow_pattern(pool, member),
    );
    let ended = async {
        while let changed = member.inbox.changed.notified()
            && !member.inbox.with(|queues| queues.has_ended())
        {
            changed.await;
        }
    };
    // The end comes first, so that no partition is added to a closed inbox.
    select(ended.boxed(), join(assigning, commit_regularly(pool, member)).boxed()).await;
}

async fn follow_pattern(pool: &Arc<Pool>, member: &Membership) {
    while member.plan.pattern.is_some() {
        pool.runtime.sleep(TOPICS_CHECKED_EVERY).await;
        // After an error, the next round asks again.
        if let Ok(topics) = wanted_topics(pool, &member.plan).await {
            member.set_topics(topics);
        }
    }
}

/// Stops reading, commits what is processed, and leaves the group, all within `deadline`.
pub(super) async fn leave(
    pool: &Arc<Pool>,
    member: &Membership,
    deadline: Duration,
    awaits_marks: bool,
) -> Result<(), AdminError> {
    let (inbox, begun) = (&member.inbox, now());
    let left = || deadline.saturating_sub(now() - begun);
    let settled = async {
        while let changed = inbox.changed.notified()
            && awaits_marks
            && !inbox.with(|queues| queues.is_settled())
        {
            changed.await;
        }
    };
    // The commit and the last heartbeat need some of the time.
    let _ = pool.runtime.timeout(deadline - (deadline / 4).min(Duration::from_secs(2)), settled).await;
    let committing = commit_processed(pool, member, |_| true, left() / 2);
    let committed = pool.runtime.timeout(left(), committing).await;
    member.leave();
    let _ = pool.runtime.timeout(left(), member.left()).await;
    committed.unwrap_or(Err(AdminError::OutcomeUnknown))
}
