//! What a leader remembers about the delays of a follower: the usual one, the present one, and its stalls.

use crate::lag::Lag;

/// A follower has stalled when its delay is this many times the usual one.
const TIMES_USUAL: u64 = 10;
/// After its first stall, a follower must keep up for this many milliseconds before it may rejoin. Each
/// further stall doubles this time.
const FIRST_CALM_MS: u64 = 1_000;
const LONGEST_CALM_MS: u64 = 8_000;
/// A follower is awaited again after this many milliseconds, even if it has never kept up for long. Otherwise
/// a busy machine could cost a partition one replica forever.
pub const LONGEST_PROBATION_MS: u64 = 30_000;
/// After this many milliseconds without a stall, the next one counts as the first.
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
        (TIMES_USUAL * self.ms).max(least_ms)
    }
}

/// How a follower compares with the others.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// For how long the follower has lacked records that enough members have.
    pub lag: Lag,
    /// The longest such lag since the last check.
    pub worst_ms: u64,
    pub probation: Probation,
}

/// The time after a stall in which a follower must show that it keeps up.
#[derive(Debug, Default)]
pub(super) struct Probation {
    /// When the probation began. `None`: the follower has not stalled since it last joined.
    began_ms: Option<u64>,
    /// When the follower was last late.
    late_at_ms: u64,
    /// For how long the follower must not be late.
    calm_ms: u64,
}

impl Probation {
    pub fn begin(&mut self, now_ms: u64) {
        if !self.has_begun() {
            let is_forgiven = now_ms - self.late_at_ms > FORGIVEN_MS;
            let doubled = if is_forgiven { 0 } else { 2 * self.calm_ms };
            (self.began_ms, self.calm_ms) = (Some(now_ms), doubled.clamp(FIRST_CALM_MS, LONGEST_CALM_MS));
        }
        self.late_at_ms = now_ms;
    }

    /// Ends the probation, because the follower is in the in-sync set again.
    pub fn end(&mut self) {
        self.began_ms = None;
    }

    pub fn has_begun(&self) -> bool {
        self.began_ms.is_some()
    }

    pub fn is_overdue(&self, now_ms: u64) -> bool {
        self.began_ms.is_some_and(|began| now_ms - began > LONGEST_PROBATION_MS)
    }

    pub fn lasts(&self, now_ms: u64) -> bool {
        self.has_begun() && !self.is_overdue(now_ms) && now_ms - self.late_at_ms < self.calm_ms
    }
}
