//! Members of groups join, run their tasks, and leave.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join4, select};
use ringlog_protocol::internal_topics::is_internal;
use ringlog_protocol::messages::{Position, TopicMetadata};

use super::commits::{commit_processed, commit_regularly};
use super::pool::Pool;
use super::{assignment, group_starts, heartbeats};
use crate::consumer::plan::MemberPlan;
use crate::error::AdminError;
use crate::group::membership::{Joined, Membership};
use crate::limits::TOPICS_CHECKED_EVERY;
use crate::platform::cold::ColdSort;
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
    if member.plan.from == Position::End {
        group_starts::commit_ends(pool, &member, &found?).await?;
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
    topics.sort_cold_by(Ord::cmp);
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
    // `ended` is polled first, so that no partition is added to a closed inbox.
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
pub(crate) async fn leave(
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
    let committing = commit_processed(pool, member, &|_| true, left() / 2);
    let committed = pool.runtime.timeout(left(), committing).await;
    member.leave();
    let _ = pool.runtime.timeout(left(), member.left()).await;
    committed.unwrap_or(Err(AdminError::OutcomeUnknown))
}
