//! All limits of the wire protocol. Sizes are in bytes.

/// Bytes of a frame header.
pub const HEADER_BYTES: usize = 16;
/// The length of a body is counted in words of this size.
pub const WORD_BYTES: usize = 8;
/// The largest frame, with its header. A longer one is refused after its first four bytes.
pub const MAX_FRAME_BYTES: usize = (16 << 20) + (64 << 10);
/// The largest record batch, with its header. A topic can have a lower limit.
pub const MAX_BATCH_BYTES: usize = 8 << 20;
/// The largest record batch of a topic without a limit of its own (Kafka's `message.max.bytes`, rounded).
pub const DEFAULT_MAX_BATCH_BYTES: usize = 1 << 20;
/// The largest records section after decompression, for readers and for the check in the broker. A few
/// hundred bytes of zstd can become gigabytes. A topic can have a lower limit.
pub const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;
/// The most memory that the records of one batch may take in a reader, in addition to the batch itself. A
/// record counts as [`UNPACKED_RECORD_BYTES`]. A header counts as [`UNPACKED_HEADER_BYTES`] plus
/// [`UNPACKED_NAME_FACTOR`] times its name. The broker refuses a batch over this limit, so that readers never
/// get one.
pub const MAX_UNPACKED_BYTES: usize = 256 << 20;
/// The memory that is counted for one record.
pub const UNPACKED_RECORD_BYTES: usize = 160;
/// The memory that is counted for one header of a record, without its name.
pub const UNPACKED_HEADER_BYTES: usize = 64;
/// The memory that is counted for each byte of a header's name. A byte that is not UTF-8 becomes a
/// replacement character of three bytes.
pub const UNPACKED_NAME_FACTOR: usize = 3;
/// The longest topic name (Kafka's rule).
pub const MAX_TOPIC_NAME: usize = 249;
/// The most partitions a topic can have.
pub const MAX_PARTITIONS_PER_TOPIC: u32 = 10_000;
/// How many batches of an idempotent producer a broker remembers for each partition. It recognises these when
/// they are sent again, so a producer has at most this many in flight.
pub const REMEMBERED_BATCHES: usize = 5;
/// The most subscriptions of one connection. A client with more uses another connection.
pub const MAX_SUBSCRIPTIONS: usize = 4_096;
/// The most records of one `Jobs`.
pub const MAX_JOBS: u32 = 10_000;

/// The allowed durations of a worker's lock on a record, in milliseconds.
pub const LOCK_MS: std::ops::RangeInclusive<u64> = 1_000..=12 * 60 * 60 * 1_000;

/// The most bytes of a worker's reason for rejecting a record. A longer one is shortened.
pub const MAX_REASON_BYTES: usize = 1024;

/// The largest `Hello` or `Welcome` frame, with its header. This limits the memory for clients before their
/// handshake.
pub const MAX_HANDSHAKE_BYTES: usize = 4096;

/// The largest message of SASL authentication.
pub const MAX_LOGIN_BYTES: usize = 64 << 10;
/// The largest body whose length fits in the header's `body_words`: 65,534 words.
pub const MAX_BODY_BYTES: usize = 0xFFFE * 8;
/// The largest body of a reply with a list (metadata). It fills the whole frame, without a payload.
pub const MAX_LONG_BODY_BYTES: usize = MAX_FRAME_BYTES - HEADER_BYTES;
/// The largest body of a request with one topic name. This is far more than a valid name needs, so that a
/// name that is too long gets an error and the connection stays open.
pub const MAX_TOPIC_BODY_BYTES: usize = 4096;
/// The largest body of a request that creates a topic, with its configuration.
pub const MAX_CREATE_BODY_BYTES: usize = 64 << 10;
/// The largest body of an error.
pub const MAX_ERROR_BODY_BYTES: usize = 2048;
/// The longest error message. A longer one is shortened at a character boundary.
pub const MAX_ERROR_MESSAGE: usize = 1024;

// The largest batch, with any body before it, fits in a frame.
const _: () = assert!(HEADER_BYTES + MAX_BATCH_BYTES + MAX_BODY_BYTES <= MAX_FRAME_BYTES);
const _: () = assert!(DEFAULT_MAX_BATCH_BYTES <= MAX_BATCH_BYTES);
// An uncompressed batch never takes too much memory in a reader: the smallest record has seven bytes, the
// smallest header two.
const _: () = assert!(MAX_BATCH_BYTES / 7 * UNPACKED_RECORD_BYTES <= MAX_UNPACKED_BYTES);
const _: () = assert!(MAX_BATCH_BYTES / 2 * UNPACKED_HEADER_BYTES <= MAX_UNPACKED_BYTES);
const _: () = assert!(MAX_BATCH_BYTES <= MAX_DECOMPRESSED_BYTES);
// The `length` of a frame header is a `u32`, that of a batch an `i32`.
const _: () = assert!(MAX_FRAME_BYTES <= u32::MAX as usize && MAX_BATCH_BYTES <= i32::MAX as usize);
// Each of these bodies needs less than 64 bytes besides the limited field.
const _: () = assert!(MAX_TOPIC_NAME + 64 <= MAX_TOPIC_BODY_BYTES);
const _: () = assert!(MAX_ERROR_MESSAGE + 64 <= MAX_ERROR_BODY_BYTES);
const _: () = assert!(MAX_CREATE_BODY_BYTES <= MAX_BODY_BYTES && MAX_BODY_BYTES < MAX_LONG_BODY_BYTES);
