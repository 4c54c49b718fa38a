//! The sizes and times of the work with an object store.

use std::time::Duration;

/// The most bytes of batches in a segment or a journal, unless one batch is larger. It is one PUT, because a
/// multipart upload that breaks leaves parts that no listing shows.
pub const MAX_PACK_BYTES: usize = 32 << 20;
/// A block has about this many bytes. It is the smallest read, and has a checksum of its own.
pub const BLOCK_BYTES: usize = 256 << 10;
/// The bytes at the end of a pack that are read for its footer. A longer footer needs a second request.
pub const FOOTER_READ_BYTES: u64 = 16 << 10;
/// The most bytes of one read.
pub const MAX_RANGE_BYTES: usize = 8 << 20;
/// The most bytes of batches that a shard keeps for readers.
pub const MAX_CACHED_BYTES: usize = 64 << 20;
/// Batches that no reader has wanted for this long make room for others.
pub const CACHED_IDLE: Duration = Duration::from_secs(5);
/// After a failed read, further readers get its error for this long. Then the store is asked again.
pub const FAILURE_KEPT: Duration = Duration::from_secs(1);
/// An object that a consumer could not read counts as a problem for this long.
pub const FAULT_SHOWN: Duration = Duration::from_secs(15 * 60);
/// Reads of consumers that have failed for this long count as a problem, until none has failed for six times
/// as long.
pub const READS_FAIL_FOR: Duration = Duration::from_secs(10);
/// The most footers, and the most listings, that a shard keeps.
pub const MAX_CACHED_INDEXES: usize = 1024;
/// The most names in a listing that searches for one segment.
pub const NEAR_NAMES: usize = 32;
/// The most names in other listings. S3 sends this many in one answer.
pub const PAGE_NAMES: usize = 1000;
/// The names that the collector has in memory at once.
pub const MANY_NAMES: usize = 100_000;
/// A call must end within this time, and one more second for each [`SLOWEST_BYTES_A_SECOND`].
pub const CALL_WITHIN: Duration = Duration::from_secs(15);
/// The slowest transfer rate that a call may have: see [`CALL_WITHIN`].
pub const SLOWEST_BYTES_A_SECOND: u64 = 256 << 10;
/// The most bytes of a restore point after decompression.
pub const MAX_POINT_BYTES: u64 = 1 << 30;
/// The search for a topic reads evenly spaced points with about this many bytes, and at most this many.
pub const POINTS_SEARCHED: (u64, usize) = (32 << 20, 1500);
/// The points that this search reads at once, and the logs whose segments a restore lists at once.
pub const READ_AT_ONCE: usize = 16;
/// How often an operator's request repeats a read that has failed.
pub const READ_REPEATS: u32 = 2;
/// The most threads of a broker that wait for the store.
pub const MAX_THREADS: usize = 128;
/// The file with the keys is read again after this time.
pub const KEYS_READ_EVERY: Duration = Duration::from_secs(5);
/// The most faults that a check names, and the most unknown objects.
pub const MAX_FINDINGS: usize = 100;
