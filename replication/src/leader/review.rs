//! Changes the in-sync set of a partition. A partition can have several logs, each with its own [`Leader`]
//! and its own high watermark. They have one leader epoch and one in-sync set, so one election serves all.
//!
//! The caller gives each event of the metadata to all logs of a partition at once.
//!
//! Invariants:
//! - A replica leaves the set if one log wants that. It joins if all logs want that, for the same
//!   incarnation.
//! - All logs have the same set and the same pending proposal. So each waits for every replica that may be
//!   elected.

use ringlog_reactor::marks::mutant;

use super::{Follower, Leader, Leadership, MAX_SILENCE_MS};
use crate::isr::{Member, Proposal};
use crate::messages::{Level, Log};

impl Leader {
    /// Starts to lead another log of the same partition, also in the middle of a leadership.
    pub fn beside(&self, log: &Log<'_>, level: Level, now_ms: u64) -> Leader {
        let leadership = Leadership {
            node: self.node,
            leader_epoch: self.leader_epoch,
            level,
            minimum: self.in_sync.minimum().clone(),
            followers: self.followers.iter().map(|follower| follower.node).collect(),
            in_sync: self.in_sync.committed().clone(),
        };
        let mut further = Leader::new(leadership, log, now_ms);
        further.in_sync.clone_from(&self.in_sync);
        further.in_sync_changed();
        further
    }

    /// [`review_logs`] for a partition with one log.
    pub fn review(&mut self, now_ms: u64, heard_at_ms: impl Fn(u32) -> u64) -> Option<Proposal> {
        review_logs(&mut [self], now_ms, heard_at_ms)
    }

    /// Whether this log wants a member to leave, or another replica to join.
    fn wants_change(&self, follower: &Follower, now_ms: u64, is_silent: bool) -> bool {
        if self.is_member(follower.node) {
            is_silent || self.must_leave(follower, now_ms)
        } else {
            !is_silent && self.may_join(follower, now_ms) && !self.is_on_probation(follower, now_ms)
        }
    }
}

/// Checks which replicas are in sync in all logs of a partition. Call this about every 100 ms while one of
/// the logs is not [settled](Leader::is_settled). Returns the proposal to send to the metadata quorum.
/// `heard_at_ms` returns when a node last sent anything, for any partition.
///
/// # Panics
/// If there is no log, or if the logs have not received the same metadata events.
pub fn review_logs(
    logs: &mut [&mut Leader],
    now_ms: u64,
    heard_at_ms: impl Fn(u32) -> u64,
) -> Option<Proposal> {
    let is_alike =
        |log: &&mut Leader| log.leader_epoch == logs[0].leader_epoch && log.in_sync.is_like(&logs[0].in_sync);
    assert!(logs[1..].iter().all(is_alike), "the logs of a partition have one in-sync set");
    if !logs[0].in_sync.is_pending() {
        let is_silent = |node| now_ms.saturating_sub(heard_at_ms(node)) > MAX_SILENCE_MS;
        if let Some(members) = next_members(logs, now_ms, is_silent) {
            logs.iter_mut().for_each(|log| log.in_sync.propose(members.clone()));
        }
        for log in logs.iter_mut() {
            log.in_sync_changed();
            log.wait_for_the_near(now_ms, is_silent);
        }
    }
    let first = &mut *logs[0];
    first.in_sync.due(first.leader_epoch, now_ms)
}

/// [`Leader::remove_stalled`] for a partition with several logs. Only one log removes members at a time. If
/// two logs each removed a different follower, the set could become too small.
pub fn remove_stalled_from_logs(
    logs: &mut [&mut Leader],
    now_ms: u64,
    limit_ms: impl Fn(u32) -> u64,
) -> Vec<u32> {
    let mut stalled = Vec::new();
    for at in 0..logs.len() {
        stalled.extend(logs[at].remove_stalled(now_ms, &limit_ms));
        if logs[at].in_sync.is_pending() {
            let proposed = logs[at].in_sync.clone();
            for other in logs.iter_mut().filter(|log| !log.in_sync.is_pending()) {
                other.in_sync.clone_from(&proposed);
            }
        }
    }
    stalled
}

/// The in-sync set that the logs want, if it differs from the committed one.
fn next_members(logs: &[&mut Leader], now_ms: u64, is_silent: impl Fn(u32) -> bool) -> Option<Vec<Member>> {
    let first = &*logs[0];
    let changes = |member: &Member| {
        let is_member = first.is_member(member.node);
        let is_silent = is_silent(member.node);
        let mut wishes = logs.iter().map(|log| {
            // A log can still have the reports of an earlier start, which may have lost its disk since.
            let is_meant =
                |one: &&Follower| if is_member { one.node == member.node } else { one.member() == *member };
            log.followers.iter().find(is_meant).is_some_and(|one| log.wants_change(one, now_ms, is_silent))
        });
        if is_member || mutant("in-sync-by-one-log") {
            wishes.any(|wish| wish)
        } else {
            wishes.all(|wish| wish)
        }
    };
    let changed: Vec<Member> = first.followers.iter().map(Follower::member).filter(changes).collect();
    let stays = |member: &&Member| changed.iter().all(|change| change.node != member.node);
    let joins = |member: &&Member| !first.is_member(member.node);
    let members = first.in_sync.members().iter().filter(stays).chain(changed.iter().filter(joins));
    (!changed.is_empty()).then(|| members.copied().collect())
}
