//! Removes a follower from the in-sync set after milliseconds, if acknowledgements wait only for it.
//!
//! Safety does not depend on any time here: a member leaves by the same proposal as after [`MAX_LAG_MS`].
//!
//! Invariants:
//! - A follower has stalled only if it lacks records that enough other members have: `min_in_sync`, and at
//!   least two. So a stall never makes the set too small, and never leaves a record on one disk.
//! - A follower that has stalled is not awaited again before its [`Probation`] ends, unless the set is too
//!   small without it.

use ringlog_reactor::marks::{mutant, reached};

use super::{Follower, Leader, MAX_LAG_MS, NEAR_MS};
use crate::lag::Lag;
use crate::messages::Ends;

/// A follower has stalled when it is so many times as late as usual.
const TIMES_USUAL: u64 = 10;
/// After its first stall, a follower must keep up for so many milliseconds. Each further stall doubles that.
const FIRST_CALM_MS: u64 = 1_000;
const LONGEST_CALM_MS: u64 = 8_000;
/// A follower is awaited again after so many milliseconds, also if it has never kept up for long. Otherwise a
/// busy machine could cost a partition one replica for ever.
pub const LONGEST_PROBATION_MS: u64 = 30_000;
/// After so many milliseconds without a stall, the next one counts as the first.
const FORGIVEN_MS: u64 = 60_000;

/// How long a node usually takes to store a batch and to report that. It follows the median, so a few stalls
/// hardly change it. A distant node, or one under full load, gets more time.
#[derive(Debug, Clone, Copy)]
pub struct UsualDelay {
    ms: u64,
}

impl UsualDelay {
    /// Starts with the first delay of a node.
    pub fn new(ms: u64) -> UsualDelay {
        UsualDelay { ms }
    }

    /// Adds a further delay.
    pub fn add(&mut self, ms: u64) {
        let step = self.ms / 8 + 1;
        self.ms = ms.clamp(self.ms.saturating_sub(step), self.ms + step);
    }

    /// For how many milliseconds acknowledgements may wait for this node alone.
    pub fn limit_ms(self, least_ms: u64) -> u64 {
        (TIMES_USUAL * self.ms).max(least_ms).min(MAX_LAG_MS)
    }
}

/// How a follower compares with the others.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// For how long it has lacked records that enough members have.
    behind: Lag,
    /// The longest of that since the last check.
    worst_ms: u64,
    pub(super) probation: Probation,
}

/// The time after a stall in which a follower must show that it keeps up.
#[derive(Debug, Default)]
pub(super) struct Probation {
    /// `None`: the follower has not stalled since it last joined.
    began_ms: Option<u64>,
    /// When it was last late.
    late_at_ms: u64,
    /// For how long it must not be late.
    calm_ms: u64,
}

impl Probation {
    fn begin(&mut self, now_ms: u64) {
        if !self.has_begun() {
            let is_forgiven = now_ms - self.late_at_ms > FORGIVEN_MS;
            let doubled = if is_forgiven { 0 } else { 2 * self.calm_ms };
            (self.began_ms, self.calm_ms) = (Some(now_ms), doubled.clamp(FIRST_CALM_MS, LONGEST_CALM_MS));
        }
        self.late_at_ms = now_ms;
    }

    /// The follower is a member again.
    pub(super) fn end(&mut self) {
        self.began_ms = None;
    }

    pub(super) fn has_begun(&self) -> bool {
        self.began_ms.is_some()
    }

    fn is_overdue(&self, now_ms: u64) -> bool {
        self.began_ms.is_some_and(|began| now_ms - began > LONGEST_PROBATION_MS)
    }

    fn lasts(&self, now_ms: u64) -> bool {
        self.has_begun() && !self.is_overdue(now_ms) && now_ms - self.late_at_ms < self.calm_ms
    }
}

impl Leader {
    /// Compares the followers with each other. Call it after each event, if stalls are to be found. Returns
    /// whether acknowledgements wait for a follower that they could do without: see [`Leader::next_stall_ms`].
    pub fn compare_followers(&mut self, now_ms: u64) -> bool {
        let Some(enough) = self.end_of_enough() else { return false };
        for Follower { ends, stalls, .. } in &mut self.followers {
            stalls.worst_ms = stalls.worst_ms.max(stalls.behind.ms(now_ms));
            stalls.behind.reported(ends.at(self.level), enough, now_ms);
        }
        self.holding_up(enough, now_ms).next().is_some()
    }

    /// In how many milliseconds a follower will have stalled, if nothing happens. `limit_ms` returns for how
    /// long acknowledgements may wait for a node alone.
    pub fn next_stall_ms(&self, now_ms: u64, limit_ms: impl Fn(u32) -> u64) -> Option<u64> {
        let left = |one: &Follower| limit_ms(one.node).saturating_sub(one.stalls.behind.ms(now_ms));
        self.holding_up(self.end_of_enough()?, now_ms).map(left).min()
    }

    /// Stops waiting for the followers that have stalled. For members, that needs the proposal which the next
    /// [`Leader::review`] returns. Call this before each review.
    pub fn remove_stalled(&mut self, now_ms: u64, limit_ms: impl Fn(u32) -> u64) {
        let Some(enough) = self.end_of_enough() else { return };
        let has_stalled = |one: &&Follower| one.stalls.behind.ms(now_ms) >= limit_ms(one.node);
        let stalled = Vec::from_iter(self.holding_up(enough, now_ms).filter(has_stalled).map(|one| one.node));
        for Follower { node, stalls, .. } in &mut self.followers {
            let worst_ms = std::mem::take(&mut stalls.worst_ms).max(stalls.behind.ms(now_ms));
            let is_late_again = stalls.probation.has_begun() && worst_ms > limit_ms(*node) / 2;
            if stalled.contains(node) || is_late_again {
                stalls.probation.begin(now_ms);
            }
        }
        if stalled.is_empty() {
            return;
        }
        reached("stalled follower removed");
        let mut members = self.in_sync.members().to_vec();
        if members.extract_if(.., |member| stalled.contains(&member.node)).count() > 0 {
            self.in_sync.propose(members);
        }
        // The high watermark stops waiting for replicas that were only about to join.
        self.in_sync_changed();
        if mutant("stalled-member-passed-over") {
            self.followers
                .iter_mut()
                .filter(|one| stalled.contains(&one.node))
                .for_each(|one| one.awaited = None);
            self.advance();
        }
    }

    /// How long a follower has taken for the records that it reports now, for its [`UsualDelay`]. `None` if it
    /// has lacked none, or is still catching up.
    pub fn delay_ms(&self, node: u32, now_ms: u64) -> Option<u64> {
        let lag = &self.followers.iter().find(|one| one.node == node)?.lag;
        Some(lag.ms(now_ms)).filter(|ms| !lag.is_none() && (*ms <= NEAR_MS || self.is_member(node)))
    }

    /// Whether a follower may not be awaited yet.
    pub(super) fn is_on_probation(&self, follower: &Follower, now_ms: u64) -> bool {
        follower.stalls.probation.lasts(now_ms)
            && !self.in_sync.is_too_small()
            && !mutant("stalled-follower-flaps")
    }

    /// The end of the records that enough members have. `None` if no follower could be spared.
    fn end_of_enough(&self) -> Option<i64> {
        let needed = self.in_sync.min_in_sync().max(2) - 1;
        if self.followers.len() <= needed {
            return None;
        }
        let members = self.followers.iter().filter(|one| self.is_member(one.node));
        let ends = members.filter_map(|one| Some(one.counted(one.awaited?).at(self.level)));
        let is_enough = |end: &i64| ends.clone().filter(|other| other >= end).count() >= needed;
        Some(ends.clone().filter(is_enough).max().unwrap_or(i64::MIN).min(self.own.at(self.level)))
    }

    /// The followers for which the records up to `enough` wait, and which may be removed now. One that has
    /// never reported may still be attaching to a new leader.
    fn holding_up(&self, enough: i64, now_ms: u64) -> impl Iterator<Item = &Follower> {
        let may_remove = enough > self.high_watermark() && !self.in_sync.is_pending();
        self.followers.iter().filter(move |one| {
            let is_behind = one.ends != Ends::UNKNOWN && one.ends.at(self.level) < enough;
            may_remove && is_behind && one.awaited.is_some() && !one.stalls.probation.is_overdue(now_ms)
        })
    }
}
