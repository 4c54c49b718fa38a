//! Keeps the partitions in a member's inbox equal to its assignment. This work runs whether or not the
//! application waits for a record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ringlog_protocol::messages::Position;

use super::backoff::Backoff;
use super::commits::{commit_processed, committed};
use super::group_starts::{commit_beginnings, warn_of_no_start};
use super::pool::Pool;
use super::subscription::Source;
use crate::consumer::event::TopicPartition;
use crate::consumer::inbox::Queues;
use crate::group::membership::{Membership, is_lasting};
use crate::limits::{LASTING_ERROR_PAUSE, NEXT_LEADER_WITHIN, STARTS_COMMITTED_WITHIN, TOPIC_KNOWN_WITHIN};
use crate::platform::cold::ColdCollect;
use crate::platform::now;

/// Gives revoked partitions back when the application is done with them, after their last commit.
pub(super) async fn give_back(pool: &Arc<Pool>, member: &Membership) {
    loop {
        let changed = member.inbox.changed.notified();
        let (free, has_others) = member.inbox.with(|queues| queues.free(now()));
        if free.is_empty() {
            // The wait for marks has a time limit, so check again after a second.
            if has_others {
                let _ = pool.runtime.timeout(Duration::from_secs(1), changed).await;
            } else {
                changed.await;
            }
            continue;
        }
        let is_free = |id| free.binary_search(&id).is_ok();
        if let Err(error) = commit_processed(pool, member, &is_free, NEXT_LEADER_WITHIN).await {
            let group = &member.plan.group;
            tracing::warn!(group, %error, "partitions go to other members, which begin at the last commit");
        }
        member.inbox.with(|queues| queues.give_back(&free));
        member.inbox.changed.notify_all();
        member.changed();
    }
}

/// Adds new partitions to the inbox.
pub(super) async fn take_over(pool: &Arc<Pool>, member: &Membership) {
    loop {
        let changed = member.inbox.changed.notified();
        if member.missing().is_empty() {
            changed.await;
            continue;
        }
        // The group names topics by their ids.
        let topics = pool.current_metadata(Some(member.topics())).await.unwrap_or_default();
        let names: BTreeMap<u64, Arc<str>> =
            topics.into_iter().map(|topic| (topic.id, topic.name.into())).collect_cold();
        let mut lacks_some = false;
        for one in member.missing() {
            // The partition of an earlier topic with this name is given back first.
            let is_new =
                |topic: &&Arc<str>| member.inbox.with(|queues| queues.find(topic, one.partition).is_err());
            let Some(topic) = names.get(&one.topic_id).filter(is_new) else {
                lacks_some = true;
                continue;
            };
            let (inbox, name) =
                (Arc::clone(&member.inbox), TopicPartition::new(Arc::clone(topic), one.partition));
            Source { inbox, name, topic_id: one.topic_id, reset: member.plan.reset }.read(pool, None);
        }
        member.inbox.with(Queues::announce);
        if lacks_some {
            pool.runtime.sleep(TOPIC_KNOWN_WITHIN).await;
        }
    }
}

/// Finds where new and rewound partitions begin.
pub(super) async fn place(pool: &Arc<Pool>, member: &Membership) {
    let mut backoff = Backoff::default();
    loop {
        let changed = member.inbox.changed.notified();
        let unplaced = member.inbox.with(|queues| queues.unplaced());
        if unplaced.is_empty() {
            changed.await;
            continue;
        }
        // The request does not wait for an open transaction with offsets, because the partitions may change
        // meanwhile.
        match committed(pool, member, unplaced.iter().map(|(_, name)| name), Duration::ZERO).await {
            Ok(offsets) => {
                backoff.reset();
                // The member committed the ends when it joined, so a partition without an offset is new.
                let is_new = member.plan.from == Position::End;
                let first = if is_new { Position::Begin } else { member.plan.from };
                let new = unplaced.iter().filter(|(_, name)| is_new && !offsets.contains_key(name));
                let topics: BTreeSet<String> = new.map(|(_, name)| name.topic.to_string()).collect_cold();
                if !topics.is_empty() {
                    let committing = commit_beginnings(pool, member, Vec::from_iter(topics));
                    // After a failure, this member still reads from the beginning.
                    match pool.runtime.timeout(STARTS_COMMITTED_WITHIN, committing).await {
                        Ok(Ok(())) => {}
                        Ok(Err(error)) => warn_of_no_start(member, &error),
                        Err(_) => warn_of_no_start(member, &"no broker has answered in time"),
                    }
                }
                member.inbox.with(|queues| {
                    for (round, name) in unplaced {
                        let offset = offsets.get(&name).copied();
                        queues.place(round, offset.map_or(first, Position::Offset), offset.is_some());
                    }
                });
            }
            Err(error) if is_lasting(&error) => {
                member.inbox.with(|queues| queues.refused(error));
                pool.runtime.sleep(LASTING_ERROR_PAUSE).await;
            }
            Err(_) => pool.runtime.sleep(backoff.next_pause()).await,
        }
    }
}
