//! Decides from the progress of a core whether its disk hangs, or is slow.
//!
//! Producers wait for synced writes (the fsyncs of commits), so those count first. Other operations, such as
//! the fsync of many segments, may take long on a healthy disk. They count only when appends wait for them,
//! or after a much longer time.

use std::time::Duration;

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::{DISK_HANGS_AFTER, DISK_SLOW_AFTER, DISK_SLOW_FOR, OPERATION_HANGS_AFTER};
use ringlog_replication::notice::Symptom;

/// The disk of a core at one moment. The times do not include pauses of the core.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskProgress {
    /// The time of the sample.
    pub at: Duration,
    /// The age of the oldest synced write that has not ended.
    pub synced_write: Duration,
    /// The age of the oldest file operation that has not ended.
    pub operation: Duration,
    /// The commits since the start.
    pub commits: u64,
    /// How often an append has found no room since the start.
    pub delayed_appends: u64,
    /// The batches that were appended for a direct write since the start.
    pub direct_writes: u64,
    /// How often the journal has taken over from direct writes since the start.
    pub ended_direct_writes: u64,
}

/// What is remembered about the disk of a core.
#[derive(Default)]
pub struct DiskWatch {
    last: DiskProgress,
    /// Since when appends wait for room or for a direct write, without any commit.
    blocked_since: Option<Duration>,
    slow_at: Option<Duration>,
}

impl DiskWatch {
    /// Takes the next sample.
    pub fn judge(&mut self, now: DiskProgress) -> Option<Symptom> {
        let last = std::mem::replace(&mut self.last, now);
        self.blocked_since.take_if(|_| now.commits != last.commits);
        // Before its synced write, a direct write may have to create, flush or sync its segment.
        let is_direct_write_open =
            now.direct_writes != last.direct_writes && now.ended_direct_writes == last.ended_direct_writes;
        if now.delayed_appends != last.delayed_appends || is_direct_write_open {
            self.blocked_since.get_or_insert(now.at);
        }
        if now.synced_write >= DISK_SLOW_AFTER {
            self.slow_at = Some(now.at);
        }
        let blocked = self.blocked_since.map(|since| now.operation.min(now.at - since)).unwrap_or_default();
        let hangs = |what: &str, age: Duration| {
            let words = format!("its disk hangs: {what} has not ended for {} s", age.as_secs());
            Some(Cause::DiskHangs.symptom(words))
        };
        if now.synced_write >= DISK_HANGS_AFTER {
            return hangs("a synced write", now.synced_write);
        }
        if blocked >= DISK_HANGS_AFTER || now.operation >= OPERATION_HANGS_AFTER {
            return hangs("an operation on a file", now.operation);
        }
        self.slow_at.filter(|at| now.at - *at < DISK_SLOW_FOR)?;
        let words = format!("its disk is slow: a synced write took over {} ms", DISK_SLOW_AFTER.as_millis());
        Some(Cause::DiskSlow.symptom(words))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The causes of the symptoms for one sample per second. A sample has the ages of the oldest synced write
    /// and of the oldest file operation, the commits, and the delayed appends.
    fn causes(samples: &[(u64, u64, u64, u64)]) -> Vec<String> {
        let mut watch = DiskWatch::default();
        let judge = |(at, &(synced_write, operation, commits, delayed_appends))| {
            let [at, synced_write, operation] = [at, synced_write, operation].map(Duration::from_secs);
            let symptom = watch.judge(DiskProgress {
                at,
                synced_write,
                operation,
                commits,
                delayed_appends,
                ..DiskProgress::default()
            });
            symptom.map(|symptom| symptom.cause).unwrap_or_default()
        };
        (0..).zip(samples).map(judge).collect()
    }

    #[test]
    fn a_synced_write_is_slow_and_then_hangs() {
        let samples = [(0, 0, 1, 0), (1, 1, 1, 0), (2, 2, 1, 0), (3, 3, 1, 0), (0, 0, 2, 0)];
        assert_eq!(causes(&samples), ["", "disk_slow", "disk_slow", "disk_hangs", "disk_slow"]);
    }

    #[test]
    fn a_long_fsync_counts_only_while_appends_wait_for_it() {
        let with_commits: Vec<_> = (0..31).map(|second| (0, second, second, second)).collect();
        assert_eq!(causes(&with_commits).iter().position(|cause| cause == "disk_hangs"), Some(30));
        let blocked = [(0, 4, 1, 0), (0, 5, 2, 1), (0, 6, 2, 1), (0, 7, 2, 1), (0, 8, 2, 1), (0, 0, 3, 1)];
        assert_eq!(causes(&blocked), ["", "", "", "", "disk_hangs", ""]);
    }

    #[test]
    fn a_long_fsync_counts_while_a_direct_write_waits_for_it() {
        let hangs_after = |ended_direct_writes| {
            let mut watch = DiskWatch::default();
            (0..31).map(Duration::from_secs).position(|at| {
                let idle = DiskProgress { at, operation: at, ..DiskProgress::default() };
                watch.judge(DiskProgress { direct_writes: 1, ended_direct_writes, ..idle }).is_some()
            })
        };
        assert_eq!((hangs_after(0), hangs_after(1)), (Some(3), Some(30)));
    }
}
