//! All limits of the storage crate. Sizes are in bytes.

use std::time::Duration;

pub use crate::files::blocks::{BLOCK_BYTES, round_up, round_up_position};
use crate::format::{envelope, frame};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
pub use ringlog_protocol::limits::REMEMBERED_BATCHES;

/// The largest generation. The generation is the leader epoch of batches on a node without replicas, and a
/// batch has 31 bits for it.
pub const MAX_GENERATION: u64 = i32::MAX as u64;

/// The size of one chunk of log memory, which contains several frames. A larger batch gets its own chunk.
pub const CHUNK_BYTES: usize = 1 << 20;
/// The bytes of a frame without its entries and padding.
pub const FRAME_OVERHEAD: usize = frame::HEADER_BYTES + frame::END_BYTES;
/// The longest frame: one batch of the largest size.
pub const MAX_FRAME_BYTES: usize = round_up(FRAME_OVERHEAD + envelope::ENVELOPE_BYTES + MAX_BATCH_BYTES);
/// The most frames that are written at the same time. They become durable in order.
pub const MAX_COMMITS_IN_FLIGHT: usize = 2;
/// How long entries may stay in the open frame if no client waits for them. It limits what a crash can remove
/// from a topic that is acknowledged in memory.
pub const DEFERRED_COMMIT_DELAY: Duration = Duration::from_millis(5);
/// An open frame of this size is committed even if no client waits.
pub const DEFERRED_COMMIT_BYTES: usize = 64 << 10;
/// The number of sealed frames that may wait to be written. With more, appends are refused.
pub const MAX_QUEUED_FRAMES: usize = 16;

/// A high watermark is written this long after it has changed, together with all others.
pub const WATERMARK_DELAY: Duration = Duration::from_millis(200);
/// The number of high watermarks that are encoded before the task yields to other tasks.
pub const WATERMARKS_AT_ONCE: usize = 512;

/// The pause before the next try on a full disk.
pub const DISK_FULL_PAUSE: Duration = Duration::from_secs(1);
/// Batches of at least this size are written directly into their segment, because the journal would write
/// them twice. While such writes are in progress, smaller batches of the partition are written directly too.
pub const DEFAULT_DIRECT_WRITE_BYTES: usize = 256 << 10;
/// Small batches that are written directly are collected in runs of this size.
pub const RUN_BYTES: usize = 64 << 10;
/// One direct write ends at the first run that reaches this size.
pub const DIRECT_WRITE_STEP_BYTES: usize = 1 << 20;
/// The number of direct writes of a partition at the same time.
pub const DIRECT_WRITES_IN_FLIGHT: usize = 8;
/// The limits of the space that is allocated at once for a segment with direct writes. Within these limits,
/// each allocation doubles the file. A write into allocated space does not change the file's length, but each
/// allocation waits for the writes before it.
pub const MIN_ALLOCATE_BYTES: u64 = 16 << 20;
/// See [`MIN_ALLOCATE_BYTES`].
pub const MAX_ALLOCATE_BYTES: u64 = 256 << 20;
/// A checkpoint is made after this many bytes of direct writes, because the next start reads again everything
/// since the last checkpoint.
pub const DIRECT_WRITE_CHECKPOINT_BYTES: u64 = 512 << 20;

/// Default size of one journal file.
pub const DEFAULT_JOURNAL_FILE_BYTES: u64 = 32 << 20;
/// The smallest journal file: a header, and a frame with a few small batches.
pub const MIN_JOURNAL_FILE_BYTES: u64 = 4 * BLOCK_BYTES as u64;
/// The largest journal file. Recovery has one complete file in memory.
pub const MAX_JOURNAL_FILE_BYTES: u64 = 256 << 20;
/// Default number of journal files of a shard.
pub const DEFAULT_JOURNAL_FILES: u32 = 4;
/// The largest number of journal files of a shard.
pub const MAX_JOURNAL_FILES: u32 = 64;
/// The room in a journal that [`Store::keep_room_for`](crate::Store::keep_room_for) keeps: enough for some
/// hundred commits. In a journal with small files, it is at most an eighth of one.
pub const KEPT_JOURNAL_BYTES: usize = 1 << 20;

/// The smallest number of descriptors of a shard's storage. One would be enough, but with a few more,
/// operations can run at the same time.
pub const MIN_OPEN_FILES: usize = 4;
/// Default number of descriptors of a shard's storage.
pub const DEFAULT_OPEN_FILES: usize = 256;

/// Default limit of log memory: the unflushed entries, and the newest ones for readers.
pub const DEFAULT_TAIL_BYTES: u64 = 128 << 20;
/// The most log memory with unflushed entries. Further memory only serves readers. So more log memory neither
/// slows a shutdown, nor increases what a crash loses with ack level `memory`.
pub const MAX_UNFLUSHED_BYTES: u64 = DEFAULT_TAIL_BYTES;
/// The smallest limit of log memory: one open chunk, and one that is flushed.
pub const MIN_TAIL_BYTES: u64 = 2 * CHUNK_BYTES as u64;

/// Default size at which a segment is sealed and the next begins.
pub const DEFAULT_SEGMENT_BYTES: u64 = 1 << 30;
/// The smallest size at which a segment may be sealed.
pub const MIN_SEGMENT_BYTES: u64 = 4 * BLOCK_BYTES as u64;
/// The largest size at which a segment may be sealed. Positions in an index have 32 bits, and one batch may
/// cross the limit.
pub const MAX_SEGMENT_BYTES: u64 = 2 << 30;

/// One write of a flush ends at the first entry that reaches this size. A commit's sync also waits for the
/// data that a flush has just written: with 1 MiB, commits were delayed by 2 ms.
pub const FLUSH_WRITE_BYTES: usize = 256 << 10;
/// A partition with this many unflushed bytes is flushed before the next checkpoint.
pub const EAGER_FLUSH_BYTES: usize = 1 << 20;
/// The number of partitions that a checkpoint flushes at the same time when the journal is nearly full.
pub const FLUSHES_IN_FLIGHT: usize = 4;
/// The number of segments that a checkpoint creates or syncs at the same time.
pub const SYNCS_IN_FLIGHT: usize = 16;
/// A stop flushes this many partitions at most. With more, the next start replays the journal.
pub const FLUSHED_AT_STOP: usize = 200;
/// The reserve of a shard for a full disk, in addition to the space for two checkpoints. Removing old
/// segments may need a new segment and a folder or two.
pub const RESERVE_BYTES: u64 = 128 << 10;
/// How much of the reserve is freed at once.
pub const RESERVE_STEP_BYTES: u64 = 64 << 10;
/// `retention.ms` divided by this number gives the *grain*: how long a segment accepts new records, and how
/// long records may stay unflushed.
pub const RETENTION_GRAINS: i64 = 10;
/// The shortest grain (see `RETENTION_GRAINS`), in milliseconds.
pub const MIN_RETENTION_GRAIN_MS: i64 = 10_000;
/// The time until a partition is checked again, if some of its records could not be removed yet.
pub const RETENTION_RETRY_MS: i64 = 1_000;
/// The number of partitions that a round of retention handles before it releases the flush lock.
pub const RETENTION_AT_ONCE: usize = 64;
/// With `retention.bytes`, a segment is not larger than that setting, because the last segment is never
/// removed. But that limit is never lower than this many bytes.
pub const MIN_RETENTION_SEGMENT_BYTES: u64 = 1 << 20;
/// The size of one read when a file is scanned, for frame headers or to rebuild an index.
pub const SCAN_READ_BYTES: usize = 1 << 20;

/// The number of idempotent producers that a shard remembers. A producer counts once for each partition that
/// it writes to.
pub const MAX_PRODUCERS: usize = 1 << 16;
/// A producer is forgotten when it has not written for this time (Kafka's `producer.id.expiration.ms`).
pub const PRODUCER_EXPIRES_AFTER_MS: i64 = 24 * 60 * 60 * 1000;
/// A named producer, which may resume after a crash, is forgotten when it has not written for this time.
pub const NAMED_PRODUCER_EXPIRES_AFTER_MS: i64 = 7 * PRODUCER_EXPIRES_AFTER_MS;

/// The size of one read of compaction, and the most that compaction then writes at once. Commits wait for
/// both.
pub const COMPACTION_BYTES: usize = 128 << 10;

/// While producers write, cold reads and compaction move this many bytes at a time, for each
/// [`STEP_FOR_COMMIT_OF`] that a commit takes.
pub const SMALLEST_STEP_BYTES: usize = 64 << 10;
/// See [`SMALLEST_STEP_BYTES`].
pub const STEP_FOR_COMMIT_OF: Duration = Duration::from_micros(200);

/// The size of one cold read (a read from a segment), unless a single batch is larger.
pub const COLD_READ_BYTES: usize = 1 << 20;
/// The most cold reads that a shard has in flight at the same time.
pub const MAX_COLD_READS: usize = 16;
/// The size of a shard's cache of cold reads. The next read at the same offset then needs no disk access.
pub const READ_CACHE_BYTES: usize = 32 << 20;
/// The largest number of slices in the result of a read. One system call can send them all (`IOV_MAX` is
/// 1024).
pub const MAX_READ_SLICES: usize = 1000;
/// The number of sealed segments that a partition keeps open, with their indexes in memory.
pub const OPEN_SEALED_SEGMENTS: usize = 2;
/// The index has at most one entry for this many bytes of log.
pub const INDEX_INTERVAL_BYTES: u64 = 64 << 10;
/// The largest number of index entries of a segment. A file with more is refused.
pub const MAX_INDEX_ENTRIES: usize = (MAX_SEGMENT_POSITION / INDEX_INTERVAL_BYTES) as usize + 1;
/// The largest number of partitions in a checkpoint. A file with more is refused.
pub const MAX_CHECKPOINT_PARTITIONS: usize = 1 << 20;

/// The number of leader epochs that a partition remembers. If a replica differs from its leader at an older
/// epoch, it is cut to its high watermark, which is always correct. A member of the in-sync set never needs
/// that.
pub const MAX_EPOCHS: usize = 64;

/// The memory of a shard's storage with the default settings: log memory, cold reads, the read cache and the
/// flush buffers.
pub const DEFAULT_MEMORY_BYTES: usize = DEFAULT_TAIL_BYTES as usize
    + MAX_COLD_READS * COLD_READ_BYTES
    + READ_CACHE_BYTES
    // One write ends at the first entry that reaches the limit.
    + FLUSHES_IN_FLIGHT * (FLUSH_WRITE_BYTES + DEFAULT_DIRECT_WRITE_BYTES)
    + MAX_FRAME_BYTES;

/// The largest length of a segment: the limit, and one batch of the largest size with its envelope.
pub const MAX_SEGMENT_POSITION: u64 = MAX_SEGMENT_BYTES + MAX_FRAME_BYTES as u64;

const _: () = assert!(CHUNK_BYTES.is_multiple_of(BLOCK_BYTES));
const _: () = assert!(SMALLEST_STEP_BYTES.is_multiple_of(BLOCK_BYTES));
// A default journal file has room for a frame with any valid batch.
const _: () = assert!(BLOCK_BYTES + MAX_FRAME_BYTES <= DEFAULT_JOURNAL_FILE_BYTES as usize);
const _: () = assert!(MAX_JOURNAL_FILE_BYTES <= u32::MAX as u64);
// Log memory has room for the entries that are unflushed when a checkpoint begins, and for those that arrive
// during it.
const _: () = assert!(2 * DEFAULT_JOURNAL_FILE_BYTES <= DEFAULT_TAIL_BYTES);
// One partition is flushed before it alone fills log memory.
const _: () = assert!(EAGER_FLUSH_BYTES <= DEFAULT_TAIL_BYTES as usize);
const _: () = assert!(MAX_SEGMENT_POSITION <= u32::MAX as u64);
const _: () = assert!(MAX_READ_SLICES <= 1024);
const _: () = assert!(DEFAULT_MEMORY_BYTES <= 256 << 20);

/// The most branches of a log in an object store. Each unclean election and each restore adds one.
pub const MAX_BRANCHES: usize = 1024;
/// How long a request for the end of a log waits for the object store, if the last records are only there.
pub const REMOTE_END_WITHIN: Duration = Duration::from_secs(1);
/// How long a read waits for the copy of a corrupt batch, because it may delay other requests of its
/// connection. The load goes on, and the reader asks again.
pub const REMOTE_COPY_WITHIN: Duration = Duration::from_secs(1);
