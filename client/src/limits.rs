//! Every limit and default of the client, in one place. Sizes are in bytes.

use std::time::Duration;

use ringlog_protocol::limits::{
    DEFAULT_MAX_BATCH_BYTES, MAX_SUBSCRIPTIONS, REMEMBERED_BATCHES, UNPACKED_HEADER_BYTES,
    UNPACKED_RECORD_BYTES,
};

use crate::record::{ConsumedRecord, Header};

/// The most producers and consumers of one client.
pub(crate) const MAX_ENDPOINTS: usize = 1024;
/// The longest client id, in bytes; the `Hello` message has a limit of its own.
pub(crate) const MAX_CLIENT_ID_BYTES: usize = 256;
/// The longest name of a rack, in bytes.
pub(crate) const MAX_RACK_BYTES: usize = 256;
/// How often a consumer with a rack asks the leader where to read. After a failed read from a follower, the
/// consumer avoids followers for the same time.
pub(crate) const NEAREST_ASKED_EVERY: Duration = Duration::from_secs(30);
/// How long a follower has to accept a consumer, and to reach the end that its leader has named.
pub(crate) const FOLLOWER_READY_WITHIN: Duration = Duration::from_secs(1);
/// The longest name of a group, an instance or a transaction, in bytes: the longest string of Kafka's
/// formats.
pub(crate) const MAX_NAME_BYTES: usize = i16::MAX as usize;
/// The largest file with certificates, a password or a token.
#[cfg(feature = "tls")]
pub(crate) const MAX_CREDENTIAL_FILE_BYTES: usize = 4 << 20;
/// The most commands that wait for the driver; further callers wait until there is room.
pub(crate) const COMMAND_QUEUE: usize = 256;

/// How often a thread of the application polls the driver in a row, before it leaves the rest to the
/// background thread.
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) const CALLER_ROUNDS: usize = 4;
/// How often the background thread polls a driver in a row, before it serves its other clients.
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) const THREAD_ROUNDS: usize = 16;
/// An application spins if it calls `Client::poll` again within this time.
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) const SPINS_WITHIN: Duration = Duration::from_micros(2);
/// A background thread with much to do wakes the application after this time.
#[cfg(all(target_os = "linux", not(ringlog_portable)))]
pub(crate) const WAKES_HELD_FOR: Duration = Duration::from_micros(200);

/// The most partitions of one connection, for producers and consumers together. For more partitions of a
/// shard the client makes another connection.
pub(crate) const PARTITIONS_PER_CONNECTION: usize = MAX_SUBSCRIPTIONS;

/// How large a batch grows before it is closed. By default, the broker writes a batch of at least half this
/// size directly to its segment, and not to the journal.
pub(crate) const DEFAULT_BATCH_BYTES: usize = 512 << 10;
/// The memory with which a new batch may start, however many partitions share the producer's budget. It is
/// also the batch size with compression or without acks.
pub(crate) const MODEST_BATCH_BYTES: usize = 64 << 10;
/// Refusals do not make later batches smaller than this, the lowest limit of a topic.
pub(crate) const LEAST_BATCH_BYTES: usize = 1 << 10;
/// The largest record that the application's thread sends itself. A larger one would hold up its other tasks.
pub(crate) const SENT_AT_ONCE_BYTES: usize = 16 << 10;
/// The most bytes that a producer's unacknowledged records may take.
pub(crate) const DEFAULT_BUFFER_BYTES: usize = 32 << 20;
/// The most batches of one partition in flight.
pub(crate) const DEFAULT_MAX_IN_FLIGHT: usize = 5;
/// The limit of [`DEFAULT_MAX_IN_FLIGHT`] for a producer with acks: the broker remembers this many batches.
pub(crate) const MAX_NUMBERED_IN_FLIGHT: usize = REMEMBERED_BATCHES;
/// The time from admission to a record's result (Kafka's `delivery.timeout.ms`).
pub(crate) const DEFAULT_DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the records of a producer that was dropped without `close` are still sent.
pub(crate) const DROP_GRACE: Duration = Duration::from_secs(5);
/// A producer logs at most one failed batch in this time.
pub(crate) const FAILURE_LOGGED_EVERY: Duration = Duration::from_secs(10);

/// The most bytes that a consumer receives before the application takes them.
pub(crate) const DEFAULT_PREFETCH_BYTES: usize = 1 << 20;
/// The smallest share of the prefetch limit for one partition.
pub(crate) const MIN_PARTITION_CREDIT: usize = 16 << 10;
/// The largest share. A credit is a `u32` on the wire, and sums of credits must not overflow it.
pub(crate) const MAX_PARTITION_CREDIT: usize = 1 << 30;

/// By how much all partitions of a consumer together may exceed its prefetch limit. Beyond that they take
/// turns, which costs a round trip for each turn.
pub(crate) const SPARE_PREFETCH_BYTES: usize = 8 << 20;
/// The credit of one such turn, and how long the others wait for its first push.
pub(crate) const TURN_BYTES: usize = 256 << 10;
pub(crate) const TURN_WITHIN: Duration = Duration::from_millis(200);
/// How long a task may take records before it lets other tasks run, and how many it takes at most without
/// reading the clock.
pub(crate) const YIELD_AFTER: Duration = Duration::from_micros(500);
pub(crate) const MAX_RECORDS_UNTIMED: u32 = 128;
/// How many offsets of partitions are looked up at the same time.
pub(crate) const OFFSETS_ASKED_AT_ONCE: usize = 64;
/// If the end of a partition cannot be looked up, a consumer starts this far in the past. This time is longer
/// than the default delivery time-out, so that it covers what producers have kept during the outage.
pub(crate) const UNKNOWN_END_COVERS: Duration = Duration::from_secs(300);

/// How often a member of a group commits what is processed.
pub(crate) const DEFAULT_COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// How long new partitions of a member wait for the commit of their starts.
pub(crate) const STARTS_COMMITTED_WITHIN: Duration = Duration::from_secs(2);
/// How long a revoked partition waits for the marks of its records.
pub(crate) const MARKS_AWAITED_FOR: Duration = Duration::from_secs(10);
/// How long a member waits before it retries a partition or a heartbeat after an error that the application
/// gets.
pub(crate) const LASTING_ERROR_PAUSE: Duration = Duration::from_secs(2);
/// How long a member takes at most to commit and leave in `close`.
pub(crate) const MEMBER_CLOSED_WITHIN: Duration = Duration::from_secs(10);

/// How long connecting and the handshake may take, per address.
pub(crate) const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request may wait for its reply before the connection is closed.
pub(crate) const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// After this time without received data, the client sends a ping.
pub(crate) const KEEPALIVE: Duration = Duration::from_secs(10);
/// The time until a ping in a cluster, where another broker may lead instead of one that does not answer.
pub(crate) const QUIET_AFTER: Duration = Duration::from_secs(1);
/// How often the client checks for brokers that do not answer.
pub(crate) const SILENCE_CHECKED_EVERY: Duration = Duration::from_millis(250);
/// When a broker has sent nothing for this time although it owes an answer, the client asks the others who
/// leads. In about this time a cluster replaces a leader that sends no heartbeats.
pub(crate) const SILENT_AFTER: Duration = Duration::from_secs(2);
/// If a broker has not answered after this time, the client tries the next one too.
pub(crate) const NEXT_BROKER_AFTER: Duration = Duration::from_millis(500);
/// How long a node that did not lead, or did not answer, is the last one that is asked who leads.
pub(crate) const DISTRUSTED_FOR: Duration = Duration::from_secs(3);
/// How often the client asks for the addresses of all nodes, in a cluster.
pub(crate) const NODES_ASKED_EVERY: Duration = Duration::from_secs(60);
/// How long a request waits for the next leader of its partition, or of the metadata quorum.
pub(crate) const NEXT_LEADER_WITHIN: Duration = Duration::from_secs(10);
/// How long a commit, a transaction or a named producer waits for its broker (Kafka's `max.block.ms`).
pub(crate) const COORDINATOR_WITHIN: Duration = Duration::from_secs(60);
/// How long the client looks for a node with the newest state of the cluster, if another one has answered.
pub(crate) const CURRENT_FOUND_WITHIN: Duration = Duration::from_millis(2_500);
/// How long the node with the newest state gets admin requests before the client checks its state again.
pub(crate) const CURRENT_FOR: Duration = Duration::from_secs(1);

/// How often a client looks for partitions that were added to its topics.
pub(crate) const TOPICS_CHECKED_EVERY: Duration = Duration::from_secs(10);

/// In a cluster, every node knows a new topic after this time.
pub(crate) const TOPIC_KNOWN_WITHIN: Duration = Duration::from_secs(1);

/// The first pause after a failed attempt; it doubles up to `BACKOFF_MAX`, with jitter.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The longest pause between two attempts.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_millis(400);

const _: () = assert!(DEFAULT_BATCH_BYTES <= DEFAULT_MAX_BATCH_BYTES);
const _: () = assert!(DEFAULT_BUFFER_BYTES >= DEFAULT_BATCH_BYTES * DEFAULT_MAX_IN_FLIGHT);
// The memory that the broker allows for each record is enough for these types.
const _: () = assert!(size_of::<ConsumedRecord>() <= UNPACKED_RECORD_BYTES);
const _: () = assert!(size_of::<Header>() <= UNPACKED_HEADER_BYTES);
const _: () = assert!(DEFAULT_PREFETCH_BYTES >= MIN_PARTITION_CREDIT);
const _: () = assert!(QUIET_AFTER.as_millis() < SILENT_AFTER.as_millis());
const _: () = assert!(BACKOFF_MIN.as_millis() < BACKOFF_MAX.as_millis());

/// The default for a batch of scheduled records. The broker reads a batch again for each due time in it.
pub(crate) const SCHEDULED_BATCH_BYTES: usize = 16 << 10;

/// A worker asks for no more jobs while the jobs that wait for the application have this many bytes.
pub(crate) const PREFETCHED_JOB_BYTES: usize = 32 << 20;

/// As [`PREFETCHED_JOB_BYTES`], for a worker inside a broker. One client of that broker can have many.
pub(crate) const STEERED_JOB_BYTES: usize = 1 << 20;
