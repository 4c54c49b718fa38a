//! Commits the start offsets of a group that reads from the end.
//!
//! Invariant: such a member has committed an offset for each partition of its topics before the application
//! gets it. So that start holds for whichever member reads the partition, and after a rewind. Tested by
//! `a_new_group_gets_every_record_that_is_acknowledged_after_its_build`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt, stream};
use ringlog_protocol::messages::{
    GroupAction, GroupOffset, ListOffsetsReply, MemberRequest, Position, TopicMetadata,
};

use super::commits;
use super::coordinators::ask_group;
use super::offsets::{self, Sought};
use super::pool::Pool;
use crate::consumer::event::TopicPartition;
use crate::error::{AdminError, ErrorCode};
use crate::group::membership::Membership;
use crate::limits::{NEXT_LEADER_WITHIN, OFFSETS_ASKED_AT_ONCE};
use crate::platform::cold::{ColdCollect, ColdSort};
use crate::platform::now;

/// Commits the end of each partition in which the group has no offset. Topics and partitions that came after
/// the group's start are left out, because all their records are new.
pub(super) async fn commit_ends(
    pool: &Arc<Pool>,
    member: &Membership,
    topics: &[TopicMetadata],
) -> Result<(), AdminError> {
    // Newest topic first: after an interruption, the remaining topics must not look newer than the group.
    let mut topics = Vec::from_iter(topics);
    topics.sort_cold_by_key(|topic| Reverse(topic.id));
    let mut found = Vec::new();
    for topic in topics {
        found.push((topic, without_offset(pool, member, partitions_of(topic)).await?));
    }
    let named: BTreeSet<_> = member.plan.topics.iter().collect_cold();
    let is_matched = |topic: &TopicMetadata| !named.contains(&topic.name);
    let begun = found.iter().filter(|(topic, new)| is_matched(topic) && new.len() < topic.partitions.len());
    let newest_begun = begun.map(|(topic, _)| topic.id).max();
    for (topic, new) in found {
        let is_later = match new.first().map(|first| first.partition as usize) {
            None => continue,
            // The first member has begun in the newest topic of the pattern, and the ids of topics only grow.
            Some(0) => is_matched(topic) && newest_begun.is_some_and(|begun| begun < topic.id),
            // The group has begun in all earlier partitions.
            Some(first) => first + new.len() == topic.partitions.len(),
        };
        if !is_later {
            let skipped = commit_starts(pool, member, topic.id, new, Position::End).await?;
            log_skipped(member, &topic.name, skipped);
        }
    }
    Ok(())
}

/// Logs the skipped records. Skipping is expected in a new group, but is worth a warning in a group that had
/// members before.
fn log_skipped(member: &Membership, topic: &str, skipped: i64) {
    let (group, (_, epoch)) = (&member.plan.group, member.id());
    match skipped {
        0 => {}
        _ if epoch == 1 => {
            tracing::info!(group, topic, skipped, "the new group starts at the end of the topic")
        }
        _ => tracing::warn!(
            group,
            topic,
            skipped,
            "the group has no offsets in the topic, and starts at its end"
        ),
    }
}

/// Warns that the start offsets were not committed. The member continues, but the next member may start at
/// other offsets.
pub(super) fn warn_of_no_start(member: &Membership, error: &dyn std::fmt::Display) {
    let group = &member.plan.group;
    tracing::warn!(group, %error, "the start of the group is not committed, so a member that joins before the first commit may skip records");
}

/// Commits the beginning of each partition in which the group has no offset. These topics or partitions came
/// after the member had joined. Without an offset, the next member to join would commit their ends.
pub(super) async fn commit_beginnings(
    pool: &Arc<Pool>,
    member: &Membership,
    topics: Vec<String>,
) -> Result<(), AdminError> {
    // An earlier broker would replace the commit of a member that already reads one of the partitions.
    if !pool.current().await?.has_members() {
        return Ok(());
    }
    let begin = |topic: TopicMetadata| async move {
        let new = without_offset(pool, member, partitions_of(&topic)).await?;
        commit_starts(pool, member, topic.id, new, Position::Begin).await.map(drop)
    };
    // A topic without a leader does not hold up the others.
    let topics = stream::iter(pool.current_metadata(Some(topics)).await?);
    let results: Vec<_> = topics.map(begin).buffer_unordered(OFFSETS_ASKED_AT_ONCE).collect().await;
    results.into_iter().collect()
}

fn partitions_of(topic: &TopicMetadata) -> Vec<TopicPartition> {
    let name: Arc<str> = topic.name.as_str().into();
    (0..topic.partitions.len() as u32).map(|at| TopicPartition::new(Arc::clone(&name), at)).collect()
}

/// Commits a position in these partitions of one topic. Returns how many offsets of their logs are before it.
async fn commit_starts(
    pool: &Arc<Pool>,
    member: &Membership,
    topic_id: u64,
    new: Vec<TopicPartition>,
    position: Position,
) -> Result<i64, AdminError> {
    let look_up = |name: TopicPartition| async move {
        let at = Sought { position, is_committed: member.plan.reading.committed };
        let (_, found) = offsets::find(pool, &name.topic, name.partition, at, NEXT_LEADER_WITHIN).await?;
        Ok::<_, AdminError>((name, found))
    };
    let mut starts: Vec<(TopicPartition, ListOffsetsReply)> =
        stream::iter(new.clone()).map(look_up).buffered(OFFSETS_ASKED_AT_ONCE).try_collect().await?;
    // Another member may have committed earlier starts meanwhile. Only newer brokers check that themselves.
    let new: BTreeSet<_> = without_offset(pool, member, new).await?.into_iter().collect_cold();
    starts.retain(|(name, _)| new.contains(name));
    let on_wire = |(name, found): &(TopicPartition, ListOffsetsReply)| GroupOffset {
        topic: name.topic.to_string(),
        partition: name.partition,
        offset: found.offset,
    };
    if !starts.is_empty() {
        commit_first(pool, member, topic_id, starts.iter().map(on_wire).collect()).await?;
    }
    Ok(starts.iter().map(|(_, found)| found.offset - found.start_offset).sum())
}

/// Stores those of the offsets whose partitions have none.
async fn commit_first(
    pool: &Arc<Pool>,
    member: &Membership,
    topic_id: u64,
    offsets: Vec<GroupOffset>,
) -> Result<(), AdminError> {
    let until = now() + NEXT_LEADER_WITHIN;
    loop {
        let (id, epoch) = member.id();
        let action = GroupAction::Commit { member: id, epoch, offsets: offsets.clone() };
        let topic_ids = vec![topic_id; offsets.len()];
        let request = MemberRequest { is_first: true, topic_ids, ..member.request(action) };
        match ask_group(pool, &request, NEXT_LEADER_WITHIN, &|| true).await {
            Err(error) if error.has_code(ErrorCode::UnknownMember) && now() < until => {
                member.beat_now().await
            }
            // The member cannot read the topic either, and reports the error when it tries.
            Err(error) if error.has_code(ErrorCode::NOT_AUTHORIZED) => {
                warn_of_no_start(member, &error);
                return Ok(());
            }
            stored => return stored.map(drop),
        }
    }
}

/// Returns the given partitions that have no offset. Returns none if members keep committing: then the group
/// has begun in this topic long ago.
async fn without_offset(
    pool: &Arc<Pool>,
    member: &Membership,
    mut partitions: Vec<TopicPartition>,
) -> Result<Vec<TopicPartition>, AdminError> {
    match commits::committed(pool, member, partitions.iter(), NEXT_LEADER_WITHIN).await {
        Err(error) if error.has_code(ErrorCode::UnstableOffsets) => partitions.clear(),
        committed => {
            let committed = committed?;
            partitions.retain(|name| !committed.contains_key(name));
        }
    }
    Ok(partitions)
}
