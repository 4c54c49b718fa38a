//! Mutants of uploads, restore points, restores and the collector.

use crate::mutant::{Finder, Mutant, mutant};

const fn of_nodes(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    mutant(name, what, breaks).found_by(Finder::Broker)
}

const fn of_store(name: &'static str, what: &'static str, breaks: &'static str) -> Mutant {
    mutant(name, what, breaks).found_by(Finder::Remote)
}

const KEPT: &str = "T1 kept";
const COMMITTED: &str = "T2 committed";
const READS: &str = "T3 same reads";
const POINTS: &str = "T5 points";
const COLLECTOR: &str = "T6 collector";
const OUTAGE: &str = "T7 outage";

/// In the order of the invariants.
pub const MUTANTS: &[Mutant] = &[
    of_nodes("end-before-put", "the remote end moves before the upload", KEPT),
    of_nodes("local-past-remote", "local retention removes what is not uploaded", KEPT),
    of_nodes(
        "follower-takes-local-start",
        "a follower takes the start on the disk for that of the log",
        KEPT,
    ),
    of_nodes("reset-before-remote-part", "a follower resets its log before it stores the remote part", KEPT),
    of_nodes(
        "old-record-takes-remote",
        "a segment with old timestamps expires the newer ones before it",
        KEPT,
    ),
    of_nodes("upload-from-memory", "records are uploaded before they are on the disks", COMMITTED),
    of_nodes("branch-ignored", "all offsets are read from the first branch", COMMITTED),
    of_nodes("cut-keeps-remote-end", "a leader keeps a remote end after the end of its log", COMMITTED),
    of_store("old-copy-uploads", "an old copy of a cluster writes to its home", COMMITTED),
    of_nodes("aborted-from-local", "remote batches get the aborted transactions of the disk", READS),
    of_nodes("upload-past-undecided", "a segment has records of an open transaction", READS),
    of_store("footer-unchecked", "the checksum of a footer is not compared", READS),
    of_store("missing-is-out-of-range", "a missing segment resets its consumers", READS),
    of_nodes(
        "reset-without-producers",
        "a new replica lacks the producers of remote batches",
        "T4 producers",
    ),
    of_nodes("point-without-pause", "transactions commit while a point notes the ends", POINTS),
    of_nodes("offsets-after-data", "a point notes the offsets of groups after the ends", POINTS),
    of_nodes("point-before-journal", "a row names a journal that was not written", POINTS),
    of_nodes("compaction-before-upload", "compaction removes records that are not uploaded", POINTS),
    of_nodes("segment-after-point", "a restore reads segments that were uploaded after its point", POINTS),
    of_nodes("copy-after-point", "a compacted copy replaces the segments of earlier points", POINTS),
    of_nodes("restore-leaves-open", "a restore does not abort open transactions", POINTS),
    of_store("collect-by-newest", "the collector keeps only what the newest point needs", COLLECTOR),
    of_store("collect-young", "the collector deletes objects that no point knows yet", COLLECTOR),
    of_store(
        "collect-shared-branch",
        "the collector deletes the old segments of a restored topic",
        COLLECTOR,
    ),
    of_store("deleted-topic-stays", "the segments of a deleted topic stay forever", COLLECTOR),
    of_nodes("fetch-waits-for-store", "a fetch of many partitions waits for a remote one", OUTAGE),
    of_nodes("remote-read-holds-room", "readers that wait for the store fill their connection", OUTAGE),
    of_nodes("job-locked-in-outage", "the lock of a job runs out while the store hangs", OUTAGE),
    of_nodes("shared-permits", "reads from the store take the permits of reads from the disk", OUTAGE),
    of_nodes("remote-damage-quarantines", "a damaged object quarantines the log on the disk", OUTAGE),
    of_store("put-without-deadline", "a call that never returns is awaited forever", OUTAGE),
];
