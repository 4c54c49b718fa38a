//! How long a follower has lacked records that its leader has.
//!
//! Under load a follower is always one round trip behind, and that is not lag. So lag is a time, not a number
//! of records. It is approximately the age of the oldest record that the follower lacks.

/// The lag of one follower. Times are milliseconds of a monotonic clock. The default value has no lag.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// Since when the follower has lacked records. `None`: it lacks nothing.
    since_ms: Option<u64>,
    /// The end of the log at some moment, and that moment. A follower that reaches this end lacks no record
    /// that is older. The mark moves only when the follower has reached it. If it moved with each report, the
    /// follower would never reach it.
    mark: (i64, u64),
}

impl Lag {
    /// The lag of a follower that has not reported yet.
    pub(crate) fn unknown(log_end: i64, now_ms: u64) -> Lag {
        Lag { since_ms: Some(now_ms), mark: (log_end, now_ms) }
    }

    /// The leader has appended up to `log_end`, and the follower does not have that yet.
    pub(crate) fn appended(&mut self, log_end: i64, now_ms: u64) {
        if self.since_ms.is_none() {
            *self = Lag::unknown(log_end, now_ms);
        }
    }

    /// The follower has reported that its log ends at `end`.
    pub(crate) fn reported(&mut self, end: i64, log_end: i64, now_ms: u64) {
        let (mark_end, marked_at_ms) = self.mark;
        if end >= log_end {
            self.since_ms = None;
        } else if self.since_ms.is_none() || end >= mark_end {
            let since_ms = if self.since_ms.is_none() { now_ms } else { marked_at_ms };
            *self = Lag { since_ms: Some(since_ms), mark: (log_end, now_ms) };
        }
    }

    /// Whether the follower lacks nothing.
    pub(crate) fn is_none(&self) -> bool {
        self.since_ms.is_none()
    }

    /// How long the follower has lacked records.
    pub(crate) fn ms(&self, now_ms: u64) -> u64 {
        self.since_ms.map_or(0, |since| now_ms.saturating_sub(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_one_round_trip_behind_does_not_lag() {
        let mut lag = Lag::unknown(0, 0);
        lag.reported(0, 0, 0);
        for now_ms in 1..10_000 {
            let log_end = i64::try_from(now_ms).expect("small");
            lag.appended(log_end, now_ms);
            lag.reported(log_end - 5, log_end, now_ms);
            assert!(lag.ms(now_ms) <= 15, "{} ms at {now_ms}", lag.ms(now_ms));
        }
    }

    #[test]
    fn a_follower_at_half_the_speed_lags_more_and_more() {
        let mut lag = Lag::unknown(0, 0);
        for now_ms in 1..10_000 {
            let log_end = i64::try_from(now_ms).expect("small");
            lag.reported(log_end / 2, log_end, now_ms);
        }
        assert!(lag.ms(10_000) > 4_000, "{} ms", lag.ms(10_000));
    }

    #[test]
    fn a_follower_does_not_lag_in_a_quiet_partition() {
        let mut lag = Lag::unknown(7, 0);
        lag.reported(7, 7, 10);
        assert_eq!(lag.ms(60_000), 0);
        lag.appended(8, 60_000);
        assert_eq!(lag.ms(60_003), 3);
    }
}
