//! The part of a log that the object store has, and the trait for reading it.

use std::ops::Range;
use std::pin::Pin;

use ringlog_reactor::wall_clock_ms;
use serde::{Deserialize, Serialize};

use crate::error::ReadError;
use crate::limits::MAX_BRANCHES;
use crate::types::{PartitionId, ReadBatches};

/// One history of a log, with a folder of its own in the object store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Branch {
    /// The id of the cluster's folder in the object store.
    pub home: u64,
    /// The id that the topic had in that cluster.
    pub topic: u64,
    /// The epoch of the leader that began the branch. An earlier release has that of the last unclean
    /// election, or 0.
    pub epoch: i32,
    /// When the branch began, in Unix milliseconds. An earlier release has 0, except for a compacted copy.
    pub copied_ms: i64,
    /// The first offset that is read from the branch. The branch ends where the next branch begins.
    pub base: i64,
}

impl Branch {
    /// A branch with a folder that no upload has used, for a leader of this epoch.
    pub fn renewed(self, epoch: i32) -> Branch {
        Branch { epoch, copied_ms: wall_clock_ms().max(self.copied_ms + 1), ..self }
    }
}

/// The part of a log that the object store has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemotePart {
    /// The start of the whole log.
    pub start: i64,
    /// The object store has all offsets from `start` up to this one.
    pub end: i64,
    /// The offsets before this one come from a restore, and only the object store has their records.
    pub restored_end: i64,
    /// The bytes of the remote segments.
    pub bytes: u64,
    /// The oldest time from which retention counts the age of a remote segment, in Unix milliseconds.
    pub oldest_ms: i64,
    /// No record that only the object store has is newer than this, in Unix milliseconds.
    pub newest_ms: i64,
    /// The branches of the log, oldest first. Uploads go to the last one.
    pub branches: Vec<Branch>,
}

impl RemotePart {
    /// Creates an empty remote part. The log begins at the base of the branch.
    pub fn new(branch: Branch) -> RemotePart {
        let (start, branches) = (branch.base, vec![branch]);
        let (oldest_ms, newest_ms) = (i64::MAX, i64::MIN);
        RemotePart { start, end: start, restored_end: 0, bytes: 0, oldest_ms, newest_ms, branches }
    }

    /// Whether the fields are consistent. The value may come from a file, another node or the object store.
    pub fn is_sane(&self) -> bool {
        let offsets = self.branches.iter().map(|branch| branch.base).chain([self.end]);
        self.branches.first().is_some_and(|first| (0..=self.start).contains(&first.base))
            && self.branches.len() <= MAX_BRANCHES
            && offsets.is_sorted()
            && self.start <= self.end
            && (0..=self.end).contains(&self.restored_end)
    }

    /// The branch that uploads go to.
    pub fn last_branch(&self) -> Branch {
        *self.branches.last().expect("a part has a branch")
    }

    /// Each branch that has offsets of the log, and those offsets.
    pub fn spans(&self) -> impl Iterator<Item = (Branch, Range<i64>)> + '_ {
        let ends = self.branches.iter().skip(1).map(|next| next.base).chain([self.end]);
        let all =
            self.branches.iter().zip(ends).map(|(branch, end)| (*branch, branch.base.max(self.start)..end));
        all.filter(|(_, offsets)| !offsets.is_empty())
    }

    /// Ends the last branch and adds `branch`, so that uploads go there. Returns false if there would be too
    /// many branches.
    pub fn fork(&mut self, branch: Branch) -> bool {
        let mut branches = Vec::from_iter(self.spans().map(|(kept, _)| kept));
        branches.push(Branch { base: self.end, ..branch });
        let has_room = branches.len() <= MAX_BRANCHES;
        if has_room {
            self.branches = branches;
        }
        has_room
    }

    /// Moves the start of the log forward to `start`, which may be after the end. The start never moves back.
    pub fn begin_at(&mut self, start: i64) {
        if start <= self.start {
            return;
        }
        // Estimate the remaining bytes. The leader corrects the number when it lists the segments.
        let share = (self.end - start).max(0) as f64 / (self.end - self.start).max(1) as f64;
        (self.start, self.end, self.bytes) = (start, self.end.max(start), (self.bytes as f64 * share) as u64);
        let unused = self.branches.partition_point(|branch| branch.base <= start) - 1;
        self.branches.drain(..unused);
        if self.start == self.end {
            (self.oldest_ms, self.newest_ms) = (i64::MAX, i64::MIN);
        }
    }

    /// Removes the offsets from `end` on from the remote part, because the log may get other records there.
    pub(crate) fn end_at(&mut self, end: i64) {
        if end < self.end {
            (self.start, self.end) = (self.start.min(end), end);
            self.restored_end = self.restored_end.min(end);
            self.branches.iter_mut().for_each(|branch| branch.base = branch.base.min(end));
        }
    }
}

/// A read from the object store. The future may be dropped at any time; what it has begun to load is kept.
pub type RemoteRead<T> = Pin<Box<dyn Future<Output = Result<T, ReadError>>>>;

/// Reads the records that only the object store has.
pub trait RemoteReader {
    /// Reads batches from the first of these offsets on, up to `max_bytes`. Returns at least one batch.
    fn read(
        &self,
        id: PartitionId,
        part: RemotePart,
        offsets: Range<i64>,
        max_bytes: usize,
    ) -> RemoteRead<ReadBatches>;

    /// The first batch before `until` with a timestamp of at least `time_ms`: its first offset in the log,
    /// and its largest timestamp.
    fn find_time(
        &self,
        id: PartitionId,
        part: RemotePart,
        until: i64,
        time_ms: i64,
    ) -> RemoteRead<Option<(i64, i64)>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn branch(epoch: i32) -> Branch {
        Branch { home: 1, topic: 2, epoch, copied_ms: 0, base: 0 }
    }

    #[test]
    fn each_offset_belongs_to_the_branch_that_was_the_last_one_when_it_was_uploaded() {
        let spans = |part: &RemotePart| {
            assert!(part.is_sane(), "{part:?}");
            Vec::from_iter(part.spans().map(|(branch, offsets)| (branch.epoch, offsets)))
        };
        let mut part = RemotePart { end: 100, bytes: 1000, ..RemotePart::new(branch(0)) };
        part.end_at(70);
        assert!(part.fork(branch(3)) && part.fork(branch(4)));
        part.end = 90;
        assert_eq!(spans(&part), [(0, 0..70), (4, 70..90)]);
        part.begin_at(72);
        assert_eq!((spans(&part), part.branches.len(), part.bytes), (vec![(4, 72..90)], 1, 200));
        part.begin_at(95);
        assert_eq!((spans(&part), part.end, part.bytes), (vec![], 95, 0));
        part.end_at(10);
        assert_eq!((spans(&part), part.start), (vec![], 10));
    }
}
