//! Mutants of the storage.

use crate::mutant::{Finder, Mutant, mutant};

/// From the journal down to the disk.
pub const MUTANTS: &[Mutant] = &[
    // The journal.
    mutant("ack-before-sync", "a commit does not wait for stable storage", "1 acked"),
    mutant("failed-write-acked", "a failed commit is handled like a successful one", "1 acked")
        .found_by(Finder::Storage),
    mutant("acked-out-of-order", "a frame is acknowledged before the previous frame is durable", "1 acked")
        .found_by(Finder::Storage),
    mutant(
        "watermark-before-frame-before",
        "the high watermark includes a frame although the previous frame is not durable",
        "4 no loss",
    )
    .found_by(Finder::Storage),
    mutant("rewrite-acked-block", "a frame begins in the last block of the previous frame", "1 acked"),
    mutant(
        "drop-journal-before-checkpoint",
        "journal files are used again before the checkpoint is durable",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "journal-freed-too-far",
        "a checkpoint frees journal entries that became durable while it was written",
        "1 acked",
    ),
    mutant(
        "checkpoint-skips-a-frame",
        "a checkpoint includes one frame that is not in the segments yet",
        "1 acked",
    ),
    mutant(
        "flushed-taken-for-clean",
        "the next checkpoint ignores entries that were appended during a flush",
        "1 acked",
    ),
    mutant("checkpoint-says-clean", "every checkpoint says that the journal need not be read", "1 acked"),
    mutant("checkpoint-copy-unwritten", "only one copy of a checkpoint is written", "6 recovery")
        .found_by(Finder::Storage),
    mutant("older-checkpoint-preferred", "of two copies of a checkpoint the older one is used", "6 recovery")
        .found_by(Finder::Storage),
    mutant(
        "lost-end-ignored",
        "recovery does not use the segments to detect that the end of the journal is lost",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "retry-after-failed-sync",
        "a failed sync is tried again, and success of the second one is trusted",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "journaled-batch-too-long",
        "the journal takes a batch one byte longer than a frame",
        "7 liveness",
    )
    .found_by(Finder::Storage),
    mutant("stopped-before-committed", "a normal stop does not wait for commits", "1 acked"),
    // Direct writes.
    mutant(
        "segment-commit-before-sync",
        "a segment commit record is written before its part of the segment is synced",
        "1 acked",
    ),
    mutant(
        "direct-write-before-flush-is-synced",
        "a direct write begins before the flushed entries are synced",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "advance-unreported",
        "only the first advance of a partition's durable end is reported",
        "7 liveness",
    )
    .found_by(Finder::Storage),
    mutant(
        "put-back-loses-one",
        "one of the batches that are moved back into the journal is lost",
        "1 acked",
    ),
    // Log memory and reads.
    mutant("read-past-high-watermark", "a reader gets records that are not durable yet", "4 no loss")
        .found_by(Finder::Storage),
    mutant(
        "cache-past-high-watermark",
        "a read from a segment returns direct writes that are not committed yet",
        "4 no loss",
    )
    .found_by(Finder::Storage),
    mutant(
        "read-crc-unchecked",
        "the checksum of batches that are read from a segment is not checked",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "entry-identity-unchecked",
        "entries that are read may belong to another partition or be out of order",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "index-times-not-raised",
        "the lookup of a timestamp ignores records from before the restart",
        "5 order",
    )
    .found_by(Finder::Storage),
    mutant("trust-index", "an index file is used even if it is wrong or too old", "4 no loss")
        .found_by(Finder::Storage),
    // Segments.
    mutant("sync-races-write", "a segment is synced while a write to it is in flight", "1 acked")
        .found_by(Finder::Storage),
    mutant("sealed-unsynced", "a full segment is sealed without a sync", "1 acked"),
    mutant("segment-entry-unsynced", "a new segment's folder is not synced", "1 acked"),
    mutant("partition-folder-unsynced", "a new partition's folders are not synced", "1 acked"),
    mutant(
        "start-offset-not-durable",
        "retention removes files before a checkpoint has the new start offset",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "out-of-descriptors-taken-for-synced",
        "a folder that could not be opened for a sync is treated as synced",
        "1 acked",
    ),
    mutant(
        "quiet-partitions-unflushed",
        "entries that are only in the journal are not flushed after some time",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "future-times-believed",
        "a segment with a timestamp in the future is kept until that time",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "age-unlearned",
        "a segment from before a start takes records that are much newer",
        "10 retention",
    )
    .found_by(Finder::Storage),
    mutant(
        "replay-in-one-segment",
        "recovery replays all records into one segment, whatever their age",
        "10 retention",
    )
    .found_by(Finder::Storage),
    mutant(
        "retention-flushes-first",
        "retention flushes before it removes files, but a full disk has no space for the flush",
        "7 liveness",
    )
    .found_by(Finder::Storage),
    mutant("refusal-unreported", "a client that waits for a refused large batch gets no reply", "7 liveness")
        .found_by(Finder::Storage),
    mutant(
        "acked-early-then-refused",
        "a batch that was acknowledged in memory is removed because the disk is full",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant("retention-ignores-size", "retention removes segments below the configured size", "10 retention"),
    mutant("retention-ignores-time", "retention removes records before the configured time", "10 retention"),
    mutant(
        "wall-clock-believed",
        "a wall clock that is ahead for some seconds makes records old enough to be removed",
        "10 retention",
    )
    .found_by(Finder::Storage),
    mutant(
        "retention-forgets-journal",
        "with `retention.bytes`, small records stay in the journal until a checkpoint",
        "10 retention",
    )
    .found_by(Finder::Storage),
    // Recovery.
    mutant(
        "unreadable-taken-for-damage",
        "a file that cannot be opened at one start is quarantined",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "missing-folder-is-damage",
        "a start goes on without a folder whose disk is not mounted",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant("quarantine-for-ever", "a quarantine does not end when a missing file is back", "1 acked")
        .found_by(Finder::Storage),
    mutant("window-ignored", "recovery assumes that every frame except the last was durable", "6 recovery")
        .found_by(Finder::Storage),
    mutant("other-journals-unread", "recovery reads a shard's own journal only", "1 acked"),
    mutant("old-frames-taken", "recovery uses frames of older generations in recycled files", "6 recovery"),
    mutant("torn-tail-skipped", "recovery continues after a torn frame", "6 recovery")
        .found_by(Finder::Storage),
    mutant(
        "cut-mid-log",
        "recovery cuts the journal at a damaged frame although durable frames follow",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "replay-crc-unchecked",
        "recovery replays batches without a check of their checksum",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant("segment-commits-ignored", "recovery ignores segment commit records", "1 acked"),
    mutant(
        "replayed-unsynced",
        "the new generation begins before the replayed records are synced",
        "1 acked",
    ),
    mutant(
        "taken-over-unsynced",
        "old journal files are moved to the new generation without a sync of their folders",
        "1 acked",
    ),
    mutant(
        "quarantine-forgotten",
        "a start forgets which partitions an earlier one found damaged",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant("quarantined-cleaned", "a start moves segments of a damaged partition away", "6 recovery")
        .found_by(Finder::Storage),
    // What replicas need.
    mutant("cut-unjournaled", "a log is cut in memory and in its files, but not in the journal", "12 epochs")
        .found_by(Finder::Storage),
    mutant(
        "watermark-forgotten-in-crash",
        "a replica starts with the high watermark of its checkpoint",
        "1 acked",
    )
    .found_by(Finder::Storage),
    mutant(
        "stale-watermark-restored",
        "a high watermark from before a cut is used after a crash",
        "4 no loss",
    )
    .found_by(Finder::Storage),
    mutant(
        "torn-frames-resumed",
        "a start that goes on with the old journal leaves its torn tail",
        "6 recovery",
    )
    .found_by(Finder::Storage),
    mutant(
        "orderly-stop-forgotten",
        "a start after an orderly stop counts as one after a crash",
        "6 recovery",
    )
    .found_by(Finder::Broker),
    mutant("old-stop-believed", "an orderly stop counts although a later start has crashed", "4 no loss")
        .found_by(Finder::Broker),
    mutant(
        "stop-hides-crash",
        "an orderly stop counts although the cluster missed the crash before it",
        "4 no loss",
    )
    .found_by(Finder::Broker),
    mutant("cut-before-durable", "files are set aside before the cut record is durable", "1 acked")
        .found_by(Finder::Storage),
    mutant(
        "cut-freed-early",
        "a checkpoint is written after the cut record, but before the files are cut",
        "12 epochs",
    )
    .found_by(Finder::Storage),
    mutant("cut-in-place", "a log that was cut continues in the segment that was cut", "1 acked")
        .found_by(Finder::Storage),
    mutant("cut-replays-superseded", "a start replays records that a later cut has removed", "12 epochs")
        .found_by(Finder::Storage),
    mutant(
        "reset-forgotten",
        "a replica that was reset gets its old batches again after a start",
        "2 offset",
    )
    .found_by(Finder::Storage),
    mutant("stale-suffix-served", "reads can return the removed end of a segment that was cut", "3 reads")
        .found_by(Finder::Storage),
    mutant(
        "epochs-from-checkpoint-only",
        "a start does not learn leader epochs from the records that it replays",
        "12 epochs",
    )
    .found_by(Finder::Storage),
    mutant(
        "retention-past-hw",
        "retention of a leader removes records that are not committed",
        "10 retention",
    )
    .found_by(Finder::Storage),
    mutant(
        "follower-retains-by-itself",
        "retention of a follower removes records that its leader keeps",
        "10 retention",
    )
    .found_by(Finder::Storage),
    // Files.
    mutant("no-directory-sync", "folders are never synced", "1 acked"),
    mutant("replace-in-place", "metadata and checkpoints are overwritten in place", "1 acked"),
    mutant("replace-unsynced", "a new file replaces the old one before its bytes are synced", "1 acked"),
    mutant("short-write-taken-for-whole", "the rest of a short write is not written", "1 acked"),
];
