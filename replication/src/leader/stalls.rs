//! Removes a follower from the in-sync set after milliseconds, if acknowledgements wait only for it.
//!
//! Safety does not depend on any time here: a member leaves by the same proposal as after a long lag.
//!
//! Invariants:
//! - A follower has stalled only if it lacks records that enough other members have: the minimum, and at
//!   least two. So a stall never makes the set too small, and never leaves a record on one disk.
//! - A follower that has stalled is not awaited again before its probation ends, unless the set is too
//!   small without it.
//!
//! Tested by `a_stalled_follower_leaves_only_if_enough_others_have_the_records` and
//! `each_stall_doubles_the_time_that_a_follower_must_keep_up`.

use ringlog_reactor::marks::reached;

use super::{Follower, Leader, NEAR_MS};

use crate::messages::Ends;

impl Leader {
    /// Compares the followers with each other. Call it after each event, to detect stalls. Returns whether
    /// acknowledgements wait for a follower that they do not need: see [`Leader::next_stall_ms`].
    pub fn compare_followers(&mut self, now_ms: u64) -> bool {
        let Some(enough) = self.end_of_enough() else { return false };
        for Follower { ends, stalls, .. } in &mut self.followers {
            stalls.worst_ms = stalls.worst_ms.max(stalls.lag.ms(now_ms));
            stalls.lag.reported(ends.at(self.level), enough, now_ms);
        }
        self.holding_up(enough, now_ms).next().is_some()
    }

    /// In how many milliseconds a follower will have stalled, if nothing happens. `limit_ms` returns for how
    /// long acknowledgements may wait for a node alone.
    pub fn next_stall_ms(&self, now_ms: u64, limit_ms: impl Fn(u32) -> u64) -> Option<u64> {
        let left = |one: &Follower| limit_ms(one.node).saturating_sub(one.stalls.lag.ms(now_ms));
        self.holding_up(self.end_of_enough()?, now_ms).map(left).min()
    }

    /// Stops waiting for the followers that have stalled. To remove a member, the caller must send the
    /// proposal that the next [`Leader::review`] returns. Call this before each review. Returns the nodes of
    /// the stalled followers.
    pub fn remove_stalled(&mut self, now_ms: u64, limit_ms: impl Fn(u32) -> u64) -> Vec<u32> {
        let Some(enough) = self.end_of_enough() else { return Vec::new() };
        let has_stalled = |one: &&Follower| one.stalls.lag.ms(now_ms) >= limit_ms(one.node);
        let stalled = Vec::from_iter(self.holding_up(enough, now_ms).filter(has_stalled).map(|one| one.node));
        for Follower { node, stalls, .. } in &mut self.followers {
            let worst_ms = std::mem::take(&mut stalls.worst_ms).max(stalls.lag.ms(now_ms));
            let is_late_again = stalls.probation.has_begun() && worst_ms > limit_ms(*node) / 2;
            if stalled.contains(node) || is_late_again {
                stalls.probation.begin(now_ms);
            }
        }
        if stalled.is_empty() {
            return stalled;
        }
        reached("stalled follower removed");
        let mut members = self.in_sync.members().to_vec();
        if members.extract_if(.., |member| stalled.contains(&member.node)).count() > 0 {
            self.in_sync.propose(members);
        }
        // The high watermark stops waiting for replicas that were only about to join.
        self.in_sync_changed();
        stalled
    }

    /// How long a follower has taken for the records that it reports now, for its usual delay. `None` if it
    /// has lacked none, or is still catching up.
    pub fn delay_ms(&self, node: u32, now_ms: u64) -> Option<u64> {
        let lag = &self.followers.iter().find(|one| one.node == node)?.lag;
        Some(lag.ms(now_ms)).filter(|ms| !lag.is_none() && (*ms <= NEAR_MS || self.is_member(node)))
    }

    /// Whether the partition has more followers than an acknowledgement needs.
    pub fn could_spare_follower(&self) -> bool {
        self.followers.len() > self.followers_needed()
    }

    fn followers_needed(&self) -> usize {
        self.in_sync.minimum().replicas().max(2) - 1
    }

    /// Whether a follower is on probation after a stall, so that the high watermark must not wait for it yet.
    pub(super) fn is_on_probation(&self, follower: &Follower, now_ms: u64) -> bool {
        follower.stalls.probation.lasts(now_ms) && !self.in_sync.is_too_small()
    }

    /// The end of the records that enough members have. `None` if no follower could be spared.
    fn end_of_enough(&self) -> Option<i64> {
        if !self.could_spare_follower() {
            return None;
        }
        let needed = self.followers_needed();
        let members = self.followers.iter().filter(|one| self.is_member(one.node));
        let ends = members.filter_map(|one| Some((one.node, one.counted(one.awaited?).at(self.level))));
        let is_enough = |end: &i64| {
            let having = ends.clone().filter(|(_, other)| other >= end).map(|(node, _)| node);
            having.clone().count() >= needed && self.in_sync.minimum().is_met(having.chain([self.node]))
        };
        Some(
            ends.clone()
                .map(|(_, end)| end)
                .filter(is_enough)
                .max()
                .unwrap_or(i64::MIN)
                .min(self.own.at(self.level)),
        )
    }

    /// The followers for which the records up to `enough` wait, and which may be removed now. One that has
    /// never reported may still be attaching to a new leader.
    fn holding_up(&self, enough: i64, now_ms: u64) -> impl Iterator<Item = &Follower> {
        let may_remove = enough > self.high_watermark() && !self.in_sync.is_pending();
        self.followers.iter().filter(move |one| {
            let lacks_them = one.ends != Ends::UNKNOWN && one.ends.at(self.level) < enough;
            may_remove && lacks_them && one.awaited.is_some() && !one.stalls.probation.is_overdue(now_ms)
        })
    }
}
