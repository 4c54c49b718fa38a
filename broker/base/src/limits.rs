//! All limits of the broker. Every buffer and queue has a limit that is known at the start.
//!
//! When a client reaches a limit, the broker stops reading that client's socket. It never drops data
//! silently, and one client never holds up another.

use std::time::Duration;

use ringlog_protocol::limits::{MAX_BATCH_BYTES, MAX_DECOMPRESSED_BYTES, MAX_FRAME_BYTES};
use ringlog_replication::quorum::election::ELECTION_TIMEOUT;

/// Client connections of a node, if its limit of open files is high enough. Further clients are refused with
/// `Overloaded`.
pub const MAX_CONNECTIONS: usize = 20_000;

/// With more shards, the limits of connections grow in proportion, because a client connects to each shard
/// that it uses.
pub const SHARDS_FOR_MAX_CONNECTIONS: usize = 8;

/// Scales a limit of connections for a node with this many shards.
pub const fn connections_for(limit: usize, shards: usize) -> usize {
    if shards > SHARDS_FOR_MAX_CONNECTIONS { limit * shards / SHARDS_FOR_MAX_CONNECTIONS } else { limit }
}

/// The connections that clients of gateways must leave free for inner clients, for each pair of cores. They
/// cover both ends of a connection within the node, and connections to and from some other nodes.
pub const INNER_CONNECTIONS_KEPT: usize = 8;

/// Listeners with a name, besides the first one of each protocol.
pub const MAX_NAMED_LISTENERS: usize = 16;

/// How long a node with named listeners waits for a new cluster to reach the feature level that can store
/// their addresses.
pub const LISTENERS_STORED_WITHIN: Duration = Duration::from_secs(15);

/// The most handshakes at a time, when a node has reached its limit of connections.
pub const MAX_HANDSHAKES: usize = 1_024;

/// Handshakes may also use up to this many descriptors that are reserved for connections but unused, for
/// example after the node's start.
pub const MAX_FURTHER_HANDSHAKES: usize = 10_000;

/// A client whose address has too many connections gets this much time to receive the refusal.
pub const REFUSED_WITHIN: Duration = Duration::from_secs(1);

/// Bytes that may wait to be sent on one connection. Above this, the broker reads no more of its requests.
pub const OUTBOX_BYTES: usize = 1 << 20;

/// Memory of one shard for long replies that wait to be sent.
pub const REPLY_BYTES: usize = 32 << 20;

/// Replies up to this length count only towards [`OUTBOX_BYTES`].
pub const SHORT_REPLY_BYTES: usize = 4 << 10;

/// The most bytes of one gather send. Each send must complete within [`STALLED_AFTER`], so a client has to
/// read at least 8 KiB a second.
pub const SEND_BYTES: usize = 256 << 10;

/// The broker disconnects a client that reads nothing for this long, or takes longer than this to send a
/// frame.
pub const STALLED_AFTER: Duration = Duration::from_secs(30);

/// Time limit for a client to send its `Hello`.
pub const HANDSHAKE_WITHIN: Duration = Duration::from_secs(10);

/// The most bytes that are encrypted at a time. More would block the core for longer than a durable produce
/// takes, and they stay in memory while a client reads slowly.
pub const ENCRYPTED_BYTES: usize = 64 << 10;

/// The most threads for handshakes of TLS and for authentication.
pub const HANDSHAKE_WORKERS: usize = 4;

/// How often the files with certificates and other secrets are read again.
pub const SECRETS_READ_EVERY: Duration = Duration::from_secs(10);

/// How often the keys of an issuer are fetched again from its URL. After an error, the interval is
/// [`SECRETS_READ_EVERY`].
pub const KEYS_FETCHED_EVERY: Duration = Duration::from_secs(300);

/// Tokens with unknown keys cause at most one fetch in this time.
pub const KEYS_ASKED_EVERY: Duration = Duration::from_secs(3);

/// How long a token with an unknown key waits for the keys. After five seconds, clients report a time-out.
pub const KEYS_AWAITED_FOR: Duration = Duration::from_secs(4);

/// Time limit for one request to an issuer.
pub const ISSUER_ANSWERS_WITHIN: Duration = Duration::from_secs(10);

/// The longest answer of an issuer.
pub const MAX_ISSUER_BYTES: u64 = 1 << 20;

/// A failed authentication is answered after this time, as in Kafka.
pub const FAILED_LOGIN_PAUSE: Duration = Duration::from_millis(100);

/// After this many failed authentications of an address, each further one waits a second longer.
pub const QUICK_FAILURES: u64 = 5;

/// The longest pause after a failed authentication. After five seconds, clients would report a time-out and
/// not the failure.
pub const MAX_LOGIN_PAUSE: Duration = Duration::from_secs(4);

/// One machine may try one password of one user in this time.
pub const GUESS_EVERY: Duration = Duration::from_millis(500);

/// A machine may try this many passwords in a burst, before `GUESS_EVERY` applies.
pub const QUICK_GUESSES: u32 = 10;

/// The most pairs of a machine and a user whose wrong passwords are counted.
pub const MAX_GUESSED_USERS: usize = 10_000;

/// The failed authentications of an address are forgotten after this time without a failure.
pub const FAILURES_KEPT_FOR: Duration = Duration::from_secs(60);

/// The most addresses whose failed authentications are counted. Further ones get the longest pause.
pub const MAX_FAILING_ADDRESSES: usize = 1_000;

/// With authentication, another machine may have this many connections unless a setting says otherwise.
pub const MAX_CONNECTIONS_PER_ADDRESS: usize = 1_000;

/// The most bytes of all users, ACLs and quotas: about 7,000 users, or 25,000 ACLs. A snapshot of the
/// metadata is one batch, and has 100,000 partitions too.
pub const MAX_ACCESS_BYTES: usize = 4 << 20;

/// The names, settings and queues of all groups together. That is about 20,000 queues. They count for
/// [`MAX_ACCESS_BYTES`], because they are in the same snapshot.
pub const MAX_GROUP_ENTRY_BYTES: usize = MAX_ACCESS_BYTES / 2;

/// The most queues of one group. A change of a group must fit into one packet, which lists the queues twice.
pub const MAX_QUEUES_OF_GROUP: usize = 1_000;

/// If the queues of a core have more records in memory, their windows shrink. That is about 64 MiB.
pub const MAX_OPEN_RECORDS: usize = 400_000;

/// The window of a queue while its core is above `MAX_OPEN_RECORDS`, and the most records that the queue may
/// delay then.
pub const LEAST_WINDOW: usize = 100;

/// The most records that wait for their due time on one core. Each takes about 30 bytes.
pub const MAX_SCHEDULED_RECORDS: usize = 1_000_000;

/// The most bytes that the broker adds to a scheduled record.
pub const SCHEDULE_MARK_BYTES: usize = 1 << 10;

/// The most bytes of one user, ACL or quota.
pub const MAX_ACCESS_ENTRY_BYTES: usize = 2 << 10;

/// This many changes of users, ACLs and quotas form one command, which must fit into a packet between nodes.
pub const ACCESS_CHANGES_TOGETHER: usize = 400;

/// The most audit records of a core that wait to be written. Further ones are only counted.
pub const MAX_AUDIT_RECORDS: usize = 1_000;

/// Repetitions of an authentication or a refusal within this time are one audit record.
pub const AUDIT_REPEATED_FOR: Duration = Duration::from_secs(10);

/// A client may use the quota for this much time in one burst. At the same interval, a waiting request checks
/// whether its quota has changed, or its client has gone.
pub const QUOTA_WINDOW: Duration = Duration::from_secs(1);

/// The log warns this many days before a certificate expires, or in the last quarter of its lifetime if that
/// is shorter.
pub const CERTIFICATE_WARNING_DAYS: i64 = 30;

/// Memory that each connection may use to reassemble frames without a permit. Larger frames need a permit
/// from [`REASSEMBLY_BYTES`].
pub const REASSEMBLY_FREE_BYTES: usize = 64 << 10;

/// Another large frame often follows the first one. The broker receives this many bytes to find out, and then
/// receives the rest straight into the frame's own memory.
pub const PEEK_BYTES: usize = 4096;

/// Memory of one shard for the reassembly of large frames.
pub const REASSEMBLY_BYTES: usize = 64 << 20;

/// Memory of one shard for large frames and long replies that the process may keep after use.
pub const FREED_BYTES: usize = 4 << 20;

/// The most steps of a record check on a shard's thread, about ten nanoseconds each. Each record is a step,
/// and each header of a record.
pub const MAX_CHECK_STEPS: usize = 16_384;

/// The most bytes of a compressed batch that is checked on a shard's thread, and the most that it has after
/// decompression. That takes as long as [`MAX_CHECK_STEPS`].
pub const SHARD_CHECK_BYTES: (usize, usize) = (64 << 10, 128 << 10);

/// The most bytes that a shard decompresses in one turn. A few compressed bytes can expand to many.
pub const TURN_CHECK_BYTES: usize = 1 << 20;

/// Checks of larger batches start in the queue for long checks.
pub const QUICK_BATCH_BYTES: usize = 1 << 20;

/// The most bytes that a short check decompresses: a few milliseconds with the slowest codec.
pub const QUICK_CHECK_BYTES: usize = 4 << 20;

/// Threads for short checks: one for every two CPUs, but at most this many.
pub const QUICK_CHECKERS: usize = MAX_SHARDS / 2;

/// Threads for long checks. Each may need as much memory as the largest batch has after decompression.
pub const LONG_CHECKERS: usize = 2;

/// Requests of a client of Kafka that wait for their replies, unless they are produces that were taken in
/// place.
pub const MAX_KAFKA_REQUESTS: usize = 64;
/// Produce requests of one session that wait for their acknowledgement.
pub const MAX_PENDING_ACKS: usize = 8_192;

/// Requests of one session that wait in the background, for records or for the disk.
pub const MAX_PARKED_REQUESTS: usize = 64;

/// Open partitions of one session.
pub const MAX_HANDLES: usize = 16_384;

/// Subscriptions of one session.
pub const MAX_SUBSCRIPTIONS: usize = ringlog_protocol::limits::MAX_SUBSCRIPTIONS;

/// The most bytes of one push to a subscriber; a single larger batch is still sent whole.
pub const DELIVERY_BYTES: usize = 256 << 10;

/// A worker of a queue gets a batch up to this size whole, also for one of its records.
pub const WHOLE_JOB_BATCH_BYTES: usize = 4 << 10;

/// The delayed records of a queue in one partition.
pub const MAX_DELAYED_RECORDS: usize = 100_000;

/// A queue with locks or delays reads the clock at least this often, because the wall clock may jump.
pub const QUEUE_TICK_WITHIN_MS: u64 = 10_000;

/// A queue looks at most this often for records that have expired or are too many.
pub const SHED_EVERY: Duration = Duration::from_millis(10);
/// The most times that a dead letter is appended to the topic of its record.
pub const MAX_REDRIVE_COPIES: u32 = 3;

/// A state log restarts with a snapshot when it exceeds twice the snapshot's size by this many bytes.
pub const QUEUE_LOG_BYTES: usize = 64 << 10;

/// The dead letters of a queue in one partition that are stored at a time. Each may need its whole batch.
pub const DEAD_LETTERS_TOGETHER: usize = 8;

/// The most bytes of one fetch reply; a single larger batch is still sent whole.
pub const FETCH_BYTES: usize = 4 << 20;

/// The longest time that a fetch may wait for records.
pub const FETCH_MAX_WAIT: Duration = Duration::from_secs(60);

/// Messages a shard's mailbox holds.
pub const MAILBOX_MESSAGES: usize = 1_024;

/// Bytes of requests that one connection may have on their way to other cores.
pub const FORWARD_BYTES: usize = 1 << 20;

/// The largest batch of Kafka's clients that is copied, to go to another core together with other batches.
pub const PASSED_BATCH_BYTES: usize = 128 << 10;

/// Partitions of all topics together. One with a state log counts twice.
pub const MAX_PARTITIONS: usize = 100_000;

/// Replicas of one partition.
pub const MAX_REPLICAS: u32 = 5;
/// The longest name of a rack or of a machine.
pub const MAX_PLACE_BYTES: usize = 255;
/// The most brokers that share a machine by `--share`.
pub const MAX_SHARES: u16 = 64;

/// Shards of one node: the upper eight bits of a handle name the shard.
pub const MAX_SHARDS: usize = 256;

/// The slowest rate at which a client may send a large frame, or read a long reply, while others wait for
/// memory. It applies after [`SLOW_CLIENT_GRACE`].
pub const SLOWEST_BYTES_PER_SECOND: usize = 1 << 20;

/// The time before [`SLOWEST_BYTES_PER_SECOND`] applies, which allows for round trips.
pub const SLOW_CLIENT_GRACE: Duration = Duration::from_secs(1);

/// While a client waits for memory, how often the broker looks for clients that are too slow.
pub const SLOW_CLIENT_CHECK_EVERY: Duration = Duration::from_millis(50);

/// Slices in one gather send. The kernel's limit is 1024 (IOV_MAX).
pub const MAX_SEND_SLICES: usize = 1000;

/// Bytes of topic names in a metadata request that waits for memory.
pub const MAX_WAITING_NAMES_BYTES: usize = 4 << 10;

/// Changes to topics that wait for their turn.
pub const MAX_WAITING_CHANGES: usize = 64;

/// At the start, how long the broker waits for a port that is still in use.
pub const PORT_FREE_WITHIN: Duration = Duration::from_secs(1);

/// How often the broker retries a port that is still in use.
pub const PORT_TRIED_EVERY: Duration = Duration::from_millis(10);

/// At the stop, how long the broker waits until its replies are sent.
pub const DRAIN_WITHIN: Duration = Duration::from_secs(2);

/// How often a node sends a heartbeat to the other nodes.
pub const PEER_BEAT_EVERY: Duration = Duration::from_millis(250);

/// A connection to another node is closed when nothing was received for this long, or when a send takes
/// longer.
pub const PEER_SILENT_AFTER: Duration = Duration::from_secs(3);

/// The time for connecting to another node, with the handshake.
pub const PEER_CONNECT_WITHIN: Duration = Duration::from_secs(1);

/// A node founds a cluster only after this many times [`PEER_BEAT_EVERY`] in which no member of an existing
/// cluster has connected. That covers an attempt to connect that began before this node listened, and
/// attempts at other addresses.
pub const ROUNDS_BEFORE_FOUNDING: u32 = 8;
const _: () = assert!(
    ROUNDS_BEFORE_FOUNDING as u128 * PEER_BEAT_EVERY.as_millis() >= 2 * PEER_CONNECT_WITHIN.as_millis()
);

/// How long an answer to a new node waits for the address of a name. The new node waits one second.
pub const NAME_FOUND_WITHIN: Duration = Duration::from_millis(150);

/// The pause before the next attempt to connect to another node, or to attach to a leader.
pub const PEER_RETRY_AFTER: Duration = Duration::from_millis(100);

/// How long a new topic waits for nodes that are only starting.
pub const NODES_START_WITHIN: Duration = Duration::from_secs(3);

/// Connections of other nodes that are not introduced yet.
pub const MAX_PEER_HANDSHAKES: usize = 64;

/// How often a start that waits for other nodes checks whether a signal asks it to end.
pub const SIGNAL_CHECKED_EVERY: Duration = Duration::from_millis(50);

/// How often a broker writes a heartbeat into a data directory that several machines can mount.
pub const FOLDER_HEARTBEAT_EVERY: Duration = Duration::from_secs(1);
/// After this many missed heartbeats, another broker may take over the data directory.
pub const FOLDER_HEARTBEATS_MISSED: u32 = 5;

/// How often a node logs that it waits for other nodes.
pub const SAY_WAITING_EVERY: Duration = Duration::from_secs(10);

/// How long a change of the cluster's metadata may take. After that, its outcome is unknown.
pub const DECIDED_WITHIN: Duration = Duration::from_secs(10);

/// How often the state machine of the metadata quorum learns that time has passed.
pub const QUORUM_TICK: Duration = Duration::from_millis(100);

/// The most partitions that move to other nodes at the same time when a node is emptied.
pub const MAX_MOVES: usize = 1_000;
/// No further move to a node begins while this many bytes are being moved to it.
pub const MOVING_BYTES: u64 = 10 << 30;
/// With more partitions than this, plans are computed on another thread, and not on the core.
pub const PLANNED_ON_CORE: usize = 1_000;
/// How long a node has to answer a request about its disk, its mirrors or the object store.
pub const NODE_REQUEST_WITHIN: Duration = Duration::from_secs(3);
/// The earlier name of [`NODE_REQUEST_WITHIN`].
#[deprecated = "use `NODE_REQUEST_WITHIN`"]
pub const INQUIRY_WITHIN: Duration = NODE_REQUEST_WITHIN;
/// For how long the reports of the disks are used for further moves.
pub const USAGE_KNOWN_FOR: Duration = Duration::from_secs(5);
/// How often a shard notes the ends of its logs, for their load.
pub const LOAD_SAMPLED_EVERY: Duration = Duration::from_secs(10);
/// The load is a mean over at most this time.
pub const LOAD_MEAN_OVER: Duration = Duration::from_secs(300);
/// How often `balance.auto` checks the balance of the cluster.
pub const AUTO_BALANCE_EVERY: Duration = Duration::from_secs(600);
/// For how long `balance.auto` leaves a partition where a balance has put it.
pub const MOVED_STAYS_FOR: Duration = Duration::from_secs(3_600);
/// The longest time for which batches wait for a planned election.
pub const HELD_BACK_FOR: Duration = Duration::from_millis(250);
/// For how long a follower with readers gets each high watermark at once. It asks again after a third of it.
pub const READERS_NOTED_FOR: Duration = Duration::from_secs(9);
/// The most mirrors of a cluster. Each shard has connections for each of them.
pub const MAX_MIRRORS: usize = 32;
/// The changed keys of the cluster's settings that a core remembers. A reader that has missed more compares
/// all its entries.
pub const MAX_CHANGED_KEYS: usize = 256;
/// The most bytes of a key of the cluster's settings that an error shows.
pub const MAX_SHOWN_KEY_BYTES: usize = 300;

/// How often a shard looks for logs to upload, and for partitions to restore.
pub const REMOTE_LOOKS_EVERY: Duration = Duration::from_secs(1);
/// The pause after the object store has failed.
pub const REMOTE_RETRY_AFTER: Duration = Duration::from_secs(3);
/// The uploads of a node at the same time, or one for each shard if those are more.
pub const UPLOADS_AT_ONCE: u32 = 4;
/// A log gets a remote segment after this time, however small it is. Until then, the journals have its
/// records.
pub const UPLOAD_AFTER: Duration = Duration::from_secs(24 * 60 * 60);
/// The segments of a log are listed for retention at most this often.
pub const REMOTE_RETENTION_EVERY: Duration = Duration::from_secs(30);
/// A compacted log is uploaded again when its copy in the object store exceeds twice its size by this much.
pub const COMPACTED_COPY_BYTES: u64 = 16 << 20;
/// A log whose backlog (bytes in no remote segment and no journal) exceeds this is uploaded only as segments.
pub const MAX_JOURNALED_BYTES: u64 = 128 << 20;
/// The longest time for which a restore point holds the commits of transactions back.
pub const COMMITS_HELD_FOR: Duration = Duration::from_millis(500);
/// How long a restore point waits for the journals of the shards.
pub const SHARES_WITHIN: Duration = Duration::from_secs(600);
/// How long the deletion of a topic, or the stop of a node, waits for its last restore point.
pub const LAST_POINT_WITHIN: Duration = Duration::from_secs(10);
/// How long `ringlog remote point` waits for a point that is in progress, before it begins its own.
pub const OTHER_POINT_AWAITED: Duration = Duration::from_secs(2);
/// How often a request begins a point, if others end it.
pub const POINT_ATTEMPTS: u32 = 5;
/// A replaced cluster says at least this often that it still runs.
pub const SIGN_EVERY: Duration = Duration::from_secs(60);
/// For this long after its last sign, nothing of a replaced cluster is deleted.
pub const SIGN_COUNTS_FOR: Duration = Duration::from_secs(24 * 60 * 60);
/// A request to take a store over continues the wait of one that came at most this much earlier.
pub const WATCH_ASKED_WITHIN: Duration = Duration::from_secs(5);
/// The logs that a shard restores from segments at the same time.
pub const RESTORED_AT_ONCE: usize = 4;
/// How often a Kafka fetch checks whether the object store has answered.
pub const REMOTE_READ_CHECKED_EVERY: Duration = Duration::from_millis(4);
/// The longest name of a mirror, and of its file of properties.
pub const MAX_MIRROR_NAME_BYTES: usize = 64;
/// The most promotions and failbacks whose offsets a cluster keeps.
pub const MAX_MIRROR_EVENTS: usize = 64;
/// The most bytes of these offsets: about 30,000 partitions. They are in the snapshot of the metadata.
pub const MAX_MIRROR_HISTORY_BYTES: usize = 512 << 10;
/// The most problems of one kind that a mirror reports. A pattern can match thousands of topics.
pub const MAX_MIRROR_PROBLEMS: usize = 20;
/// How often a mirror looks for new topics, settings, ACLs and offsets of groups at its source.
pub const MIRROR_LOOKS_EVERY: Duration = Duration::from_secs(5);
/// How often a mirror polls its source during a promotion, and after an error.
pub const MIRROR_RETRY_AFTER: Duration = Duration::from_secs(1);
/// How long a fetch of a mirror waits for records, and how often a shard checks which partitions it leads.
pub const MIRROR_FETCH_WAIT: Duration = Duration::from_millis(500);
/// The most bytes of a mirror's fetch, and of one partition in it.
pub const MIRROR_FETCH_BYTES: (usize, usize) = (8 << 20, 2 << 20);
/// A mirror asks for this many groups without a wait between them.
pub const MIRRORED_GROUPS_AT_ONCE: usize = 100;
/// A mirror stores an unchanged offset again after this time, so that it does not expire here.
pub const COPIED_OFFSET_RENEWED_AFTER_MS: i64 = 60 * 60 * 1000;
/// The longest reply of a source.
pub const MAX_SOURCE_REPLY_BYTES: usize = 128 << 20;
/// How long a source has to accept a connection and its authentication, and to answer a request.
pub const SOURCE_WITHIN: (Duration, Duration) = (Duration::from_secs(8), Duration::from_secs(30));
/// A promotion waits until the source has had no new record for this long.
pub const SOURCE_QUIET_FOR: Duration = Duration::from_secs(3);
/// A mirror's source has lost records if its log is shorter than the copy for longer than this. A new leader
/// of the source needs a moment to learn its log end.
pub const SOURCE_SHORT_FOR: Duration = Duration::from_secs(30);
/// The most offsets that a mirror fills at once, because the source has no records for them.
pub const MAX_FILLED_OFFSETS: i64 = 1 << 44;
/// The most bytes of the ACLs that one mirror copies.
pub const MAX_MIRRORED_ACL_BYTES: usize = 512 << 10;
/// How often a reader that waits at a follower checks that the follower is still in sync.
pub const FOLLOWER_CHECKED_EVERY: Duration = Duration::from_secs(1);

/// A node that stops waits this long after its fence and its resignation, so that all nodes learn of it.
pub const HEARD_WITHIN: Duration = Duration::from_millis(10);

/// Within this time after a refusal, a producer has received it, and sends the refused batch again.
pub const SENT_AGAIN_WITHIN: Duration = Duration::from_secs(3);

/// A node that stops waits at most this long for the commit of its batches. All new batches wait meanwhile,
/// so one slow replica must not make it longer.
pub const HANDED_OVER_WITHIN: Duration = Duration::from_millis(40);
/// How often a stopping node checks whether its batches are committed.
pub const HAND_OVER_CHECKED_EVERY: Duration = Duration::from_millis(1);
/// Clients that write to a node find the next leaders within this time after its fence.
pub const CLIENTS_MOVE_WITHIN: Duration = Duration::from_secs(1);

/// How often the leader of the metadata quorum checks whether the feature level can rise.
pub const LEVEL_CHECKED_EVERY: Duration = Duration::from_secs(1);
/// How long a request waits for the feature level of a cluster that is being founded. Together with
/// [`DECIDED_WITHIN`], it is below the 30 s that clients wait for a reply.
pub const FIRST_RISE_WITHIN: Duration = Duration::from_secs(15);
/// How long all nodes must know the next feature level before the cluster gets it. Until then, each of them
/// can go back to the earlier release.
pub const LEVEL_RISES_AFTER: Duration = Duration::from_secs(60 * 60);
/// `LEVEL_RISES_AFTER` for tests with short limits: a simulated hour takes too long.
#[doc(hidden)]
pub const LEVEL_RISES_AFTER_IN_TESTS: Duration = Duration::from_secs(60);

/// How often partitions go back to their preferred leaders.
pub const BALANCE_EVERY: Duration = Duration::from_secs(30);

/// How often the leader of the metadata quorum looks for moves that have ended. The first node then leads.
pub const MOVES_CHECKED_EVERY: Duration = Duration::from_millis(500);

/// The most partitions that return to their preferred leaders at the same time. The limit exists because
/// their clients have to find the new leaders.
pub const ELECTED_TOGETHER: usize = 1_000;

/// How long a disk is full before other nodes take over the partitions that this one leads. Their producers
/// wait for that.
pub const DISK_FULL_FOR: Duration = Duration::from_secs(1);

/// How long the leader of the quorum waits for room in its journal before it resigns. On a slow disk, the
/// checkpoint that makes room takes several seconds, and so would an election.
pub const JOURNAL_FULL_FOR: Duration = Duration::from_secs(15);

/// How often a node notes the size of its file system, by which it would recognise an unmount.
pub const DISK_MEASURED_EVERY: Duration = Duration::from_secs(10);

/// After a start, how long it can take until the storage learns that the disk is still full.
pub const DISK_KNOWN_WITHIN: Duration = Duration::from_secs(10);

/// The pause after a failed write of the metadata of a cluster.
pub const DISK_RETRY_AFTER: Duration = Duration::from_secs(1);

/// The metadata log restarts with a snapshot when it exceeds twice the snapshot's size by this many bytes.
pub const SNAPSHOT_AFTER_BYTES: usize = 2 << 10;

/// A coordinator's log restarts with a snapshot when it exceeds twice the snapshot's size by this many bytes.
pub const COORDINATOR_LOG_BYTES: usize = 1 << 20;

/// How long a node with a new data directory waits until the last one with its number is fenced.
pub const NUMBER_FREE_WITHIN: Duration = Duration::from_secs(10);

/// A node that is silent for this long is fenced: it leads no partition.
pub const FENCED_AFTER: Duration = Duration::from_millis(1_500);

/// A node that still sends is also fenced if it has reported for this long that it has no contact with a
/// leader of the quorum. It reports that only after the election time-out.
pub const LEADER_HEARD_WITHIN: Duration = Duration::from_secs(1);

/// A leader that may have been replaced refuses its readers for this long. They ask the other nodes for a
/// newer leader.
pub const READ_ELSEWHERE_FOR: Duration = Duration::from_secs(3);

/// A reader that has found no newer leader may then read for this long, before it has to ask again.
pub const READ_HERE_FOR: Duration = Duration::from_secs(10);
/// How long a leader waits before it removes a silent node from its in-sync sets. If the whole node is lost,
/// the metadata quorum removes it from all sets with one entry before that.
pub const FENCED_FIRST_WITHIN: Duration = Duration::from_secs(1);

/// The most bytes of one read of the metadata log.
pub const METADATA_READ_BYTES: usize = 1 << 20;

/// Waiting proposals are appended to the metadata log as one batch, until the batch has this many bytes.
pub const METADATA_BATCH_BYTES: usize = 64 << 10;

/// A longer batch of the metadata log is decoded on another thread.
pub const LONG_METADATA_BATCH_BYTES: usize = 4 * METADATA_BATCH_BYTES;

/// A shard has at most this many proposals that wait for their decisions.
pub const PROPOSED_TOGETHER: usize = 1_000;

/// This many entries of the metadata log are applied together. Other tasks run in between.
pub const APPLIED_TOGETHER: usize = 500;

/// The most bytes of batches in one packet to a follower; a single larger batch is still sent whole.
pub const FEED_BYTES: usize = 256 << 10;

/// The bytes of backlogs that one connection may have sent without a report. A batch of a producer can wait
/// for them.
pub const CATCH_UP_BYTES: usize = 1 << 20;
/// The window of `CATCH_UP_BYTES` grows by this much for each millisecond of the round trip, so that a
/// distant node gets 100 MB a second.
pub const CATCH_UP_BYTES_PER_MS: usize = 100 << 10;
/// The most packets in the window of `CATCH_UP_BYTES`. Each report is compared with all of them.
pub const CATCH_UP_PACKETS: usize = 256;
/// A packet leaves the catch-up window after this time, even if the follower has not reported it.
pub const CATCH_UP_REPORTED_WITHIN: Duration = Duration::from_secs(1);

/// How long a request for the end of a log waits for a new leader.
pub const END_KNOWN_WITHIN: Duration = Duration::from_secs(3);

/// The time that followers get to attach to the new leader of an idle partition, per replica of the shard.
pub const ATTACHED_EACH_WITHIN: Duration = Duration::from_micros(300);

/// For how long acknowledgements wait for one follower alone, by default. A leader needs a commit of the
/// metadata log to remove it, so a much shorter time would gain nothing.
pub const DEFAULT_REPLICA_STALL: Duration = Duration::from_millis(20);

/// How often a leader checks which replicas are in sync.
pub const IN_SYNC_CHECK_EVERY: Duration = Duration::from_millis(100);

/// The largest request with which a client of Kafka's protocol produces, as in Kafka.
pub const MAX_PRODUCE_BYTES: usize = 100 << 20;

/// The most records of a refused batch that the reply names.
pub const MAX_NAMED_RECORDS: usize = 1_000;

/// Partitions in the fetch sessions of one core.
pub const MAX_SESSION_PARTITIONS: usize = 500_000;

/// Consumer groups of one log. A group with one offset needs about two kilobytes.
pub const MAX_GROUPS: usize = 10_000;
/// The number of transactional ids that one log has.
pub const MAX_TRANSACTIONS: usize = 100_000;
/// The longest time for a transaction, in milliseconds (Kafka's `transaction.max.timeout.ms`).
pub const MAX_TRANSACTION_MS: i32 = 15 * 60 * 1000;

/// Members of one consumer group.
pub const MAX_MEMBERS: usize = 10_000;

/// The names of the topics that a member of a consumer group wants, in bytes. They are one record.
pub const MAX_SUBSCRIPTION_BYTES: usize = 1 << 20;

/// The memory of the members of all share groups whose coordinator is on one core.
pub const MAX_SHARE_MEMBERS_BYTES: usize = 32 << 20;

/// A member of a share group gets at least this many partitions of a topic, or all.
pub const SHARED_PARTITIONS: usize = 64;

/// The orders of a share session that wait for its workers on one core.
pub const SESSION_ORDERS: usize = 16;

/// The most bytes of the subscriptions of all members of a group that assigns its partitions itself. One
/// member gets them in one reply, and the log has them in one record.
pub const MAX_WISHES_BYTES: usize = 4 << 20;

/// The memory of a regular expression for the names of topics, after it is compiled.
pub const MAX_PATTERN_BYTES: usize = 1 << 20;

/// The longest text that a client may keep with a committed offset, as in Kafka.
pub const MAX_METADATA_BYTES: usize = 4096;

/// How long the offsets of a group without members are kept, in milliseconds. Kafka's default: seven days.
pub const OFFSETS_KEPT_MS: i64 = 7 * 24 * 60 * 60 * 1000;

const _: () = assert!(REASSEMBLY_BYTES >= 2 * MAX_FRAME_BYTES, "two largest frames must fit");
const _: () = assert!(MAX_BATCH_BYTES < MAX_FRAME_BYTES, "a frame carries a whole batch");
const _: () = assert!(QUICK_CHECK_BYTES <= MAX_DECOMPRESSED_BYTES);
const _: () = assert!(REPLY_BYTES >= MAX_FRAME_BYTES, "the longest reply fits");
const _: () = assert!(SEND_BYTES <= OUTBOX_BYTES);
const _: () = assert!(FENCED_AFTER.as_millis() > ELECTION_TIMEOUT.as_millis());
const _: () = assert!(MAX_HANDLES < 1 << 24, "a handle keeps 24 bits for the slot");

// The health of a node. The times do not include pauses of the core that measures them.

/// How often a node examines itself. A node that is alone can only report what it finds.
pub const fn checkup_every(has_cluster: bool) -> Duration {
    if has_cluster { IN_SYNC_CHECK_EVERY } else { Duration::from_secs(1) }
}
/// A disk counts as hanging while an fsync has been in flight for this long. Two commits are in flight at a
/// time, so this is above the wait of a disk that needs a second for each.
pub const DISK_HANGS_AFTER: Duration = Duration::from_secs(3);
/// The limit for a file operation that no append waits for.
pub const OPERATION_HANGS_AFTER: Duration = Duration::from_secs(30);
/// An fsync that takes this long marks the disk as slow.
pub const DISK_SLOW_AFTER: Duration = Duration::from_millis(800);
/// How long the disk counts as slow after a slow fsync.
pub const DISK_SLOW_FOR: Duration = Duration::from_secs(30);
/// A node is sick while one of its cores has not answered for this long.
pub const CORE_SICK_AFTER: Duration = Duration::from_secs(3);
/// A node is late while it has not applied what was committed this long ago.
pub const METADATA_LATE_AFTER: Duration = Duration::from_secs(2);
/// A node that was down is unfenced when it has been healthy for this long.
pub const TAKES_PART_AFTER: Duration = Duration::from_millis(500);
/// A node that was sick gets its partitions back when it has been healthy for this long.
pub const LEADS_AGAIN_AFTER: Duration = Duration::from_secs(10);
/// If a node is sick again within this time, that is a relapse: it doubles the two waits above.
pub const RELAPSE_WITHIN: Duration = Duration::from_secs(30 * 60);
/// Relapses double the two waits at most this many times: to half a minute, and to ten minutes.
pub const MAX_RELAPSES: u32 = 6;
/// A leader that is left alone in the ISR hands over after this time, if an eligible follower is stuck.
pub const ALONE_FOR: Duration = Duration::from_millis(300);
/// A follower that lacks records is stuck when it has stored nothing of a shard for this long.
pub const STUCK_AFTER: Duration = Duration::from_secs(2);
/// A leader that is left alone hands over after this time, if an eligible follower is slow or unattached.
pub const LONG_ALONE_FOR: Duration = Duration::from_secs(10);
/// `STUCK_AFTER` and `LONG_ALONE_FOR` grow by this for each replica of the shard: all share one session.
pub const FED_EACH_WITHIN: Duration = Duration::from_micros(100);
/// A node that was fenced has all its sessions again within this time.
pub const BACK_WITHIN: Duration = PEER_SILENT_AFTER;
/// The size of the probe packet that tests the network path to a follower.
pub const PROBE_BYTES: usize = FEED_BYTES;
/// The time limit for a probe packet and its answer.
pub const PROBED_WITHIN: Duration = Duration::from_secs(1);
/// The pause between two probe packets. A lost one ends its session after [`PEER_SILENT_AFTER`].
pub const PROBE_EVERY: Duration = Duration::from_secs(5);
/// The symptoms of another node end when it has not repeated them for this long.
pub const SYMPTOMS_KEPT_FOR: Duration = Duration::from_millis(750);
/// The most symptoms of another node that are kept.
pub const MAX_SYMPTOMS: usize = 16;
/// The most bytes of the message of a symptom.
pub const MAX_SYMPTOM_BYTES: usize = 500;
/// How long a node waits for a missing data directory, before it starts again with an empty one.
pub const DIRECTORY_AWAITED_FOR: Duration = Duration::from_secs(30);
/// A node waits this long for the checksum of an entry. A leader of an earlier release does not answer.
pub const CHECKSUM_WITHIN: Duration = Duration::from_millis(500);
/// How often a node counts its side files, while it has some.
pub const SIDE_FILES_COUNTED_EVERY: Duration = Duration::from_secs(2);

// Records over HTTP.

/// The most connections that have used the API and are kept open.
pub const MAX_HTTP_CONNECTIONS: usize = 256;
/// An HTTP connection is closed if its client sends no request, or reads no byte of a reply, for this long.
pub const HTTP_IDLE_FOR: Duration = Duration::from_secs(60);
/// The most bytes of the body of a request: a record of 8 MiB in base64 fits.
pub const MAX_HTTP_BODY_BYTES: usize = 12 << 20;
/// The most bytes of all bodies whose records are not acknowledged yet. Further requests wait.
pub const MAX_HTTP_BODIES_BYTES: usize = 96 << 20;
/// A body must arrive within this time, and its records must be acknowledged within it again.
pub const HTTP_REQUEST_WITHIN: Duration = Duration::from_secs(30);
/// How long the description of a group over HTTP waits for a partition without a leader.
pub const HTTP_LEADER_WITHIN: Duration = Duration::from_secs(2);
/// The most records of a request or a reply.
pub const MAX_HTTP_RECORDS: usize = 10_000;
/// A reply gets no further record when it has this many bytes.
pub const HTTP_REPLY_BYTES: usize = 4 << 20;
/// The longest time that a request may wait for records.
pub const MAX_HTTP_WAIT: Duration = Duration::from_secs(60);
/// A read with a filter returns its matches so far after it has searched this many bytes.
pub const HTTP_SEARCH_BYTES: usize = 256 << 20;
/// The most partitions of a read. Their cursor fits into [`MAX_ADMIN_REQUEST_BYTES`].
pub const MAX_HTTP_READ_PARTITIONS: usize = 2_048;
/// The most partitions of a stream. Each of its events has a cursor.
pub const MAX_HTTP_STREAM_PARTITIONS: usize = 256;
/// The most streams at a time.
pub const MAX_HTTP_STREAMS: usize = 64;
/// A stream without records sends something this often, so that proxies keep it open.
pub const HTTP_STREAM_BEAT: Duration = Duration::from_secs(15);
/// The most jobs that workers have over HTTP at a time.
pub const MAX_HTTP_JOBS: usize = 4_096;
/// No more jobs are taken while the jobs of HTTP workers have this many bytes.
pub const MAX_HTTP_JOBS_BYTES: usize = 128 << 20;
/// How long a valid password or token is cached, and an unused inner client is kept.
pub const HTTP_USER_KEPT_FOR: Duration = Duration::from_secs(60);
/// The most authentications that are remembered, and the most inner clients that are kept.
pub const MAX_HTTP_USERS: usize = 1_024;
/// The most bytes in which a node names the user of an inner client, with all groups of a token.
pub const MAX_INNER_CLIENT_BYTES: usize = 2 * MAX_ADMIN_REQUEST_BYTES;
const _: () = assert!(
    MAX_HTTP_READ_PARTITIONS * 26 < MAX_ADMIN_REQUEST_BYTES && MAX_HTTP_STREAMS < MAX_HTTP_CONNECTIONS
);

// The schema registry. The limits of schemas are in `schemas/src/limits.rs`.

/// A request waits this long for the end of `_schemas`, and then answers with what this node knows, or fails.
pub const REGISTRY_READ_WITHIN: Duration = Duration::from_secs(5);
/// A record of the registry must be acknowledged within this time.
pub const REGISTRY_APPEND_WITHIN: Duration = Duration::from_secs(10);
/// The registry does not retry a change after this time.
pub const REGISTRY_CHANGE_WITHIN: Duration = Duration::from_secs(20);
/// The most bytes of the body of a request: a schema of 1 MiB fits, with its quotes escaped.
pub const MAX_REGISTRY_BODY_BYTES: usize = 4 << 20;
/// The most bytes of long replies that clients have not read yet. One longer reply is still sent.
pub const MAX_REGISTRY_REPLIES_BYTES: usize = 128 << 20;
/// A core checks the permissions for this many subjects without a pause.
pub const MAX_SUBJECTS_IN_A_CHECK: usize = 128;
/// How long a user's permission for a schema is cached while records are decoded.
pub const DECODING_ALLOWED_FOR: Duration = Duration::from_secs(1);
/// The most pairs of a user and a schema whose permission is cached.
pub const MAX_DECODING_PERMISSIONS: usize = 1_024;
/// The most different schema ids in a batch for a topic that demands them.
pub const MAX_SCHEMA_IDS_IN_A_BATCH: usize = 1_000;
/// The most schema ids of topics that a core remembers as confirmed.
pub const MAX_KNOWN_SCHEMA_IDS: usize = 65_536;
/// A core logs at most one refusal for a schema id in this time.
pub const SCHEMA_REFUSAL_LOGGED_EVERY: Duration = Duration::from_secs(10);
/// The most requests about schema ids that wait for the registry. Cores wait before they send more.
pub const WAITING_SCHEMA_QUESTIONS: usize = 256;

// The console.

/// A page waits this long for the figures of a node, and twice as long for the cluster.
pub const CONSOLE_ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// How long all pages share the same cached figures.
pub const CONSOLE_FIGURES_SHARED_FOR: Duration = Duration::from_secs(1);
/// After this time a search returns its matches so far, and its next request continues the search.
pub const CONSOLE_SEARCH_STEP: Duration = Duration::from_millis(500);
/// While producers write, the searches of a node read at most this many bytes of records in memory a second.
pub const CONSOLE_SEARCH_BYTES_PER_SECOND: usize = 32 << 20;
/// A search asks the user whether to continue each time that it has read this many records.
pub const CONSOLE_SEARCH_RECORDS: i64 = 2_000_000;
/// The most partitions whose records a page reads.
pub const MAX_CONSOLE_PARTITIONS: usize = 256;
/// The newest records of each partition of the audit topic that are listed.
pub const CONSOLE_AUDIT_RECORDS: u64 = 200;
/// The overview looks for changes among this many audit records of each partition. Most of them are
/// authentications.
pub const CONSOLE_CHANGES_AMONG: u64 = 5_000;
/// How long the overview waits for the audit topic. The wait is short, because the overview is needed most
/// when the cluster is unhealthy.
pub const CONSOLE_CHANGES_WITHIN: Duration = Duration::from_secs(1);
/// The moving partitions that are listed.
pub const MAX_CONSOLE_MOVES: usize = 100;
/// The busiest clients of a node that are listed.
pub const MAX_CONSOLE_CLIENTS: usize = 2_000;
/// The longest lifetime of a session that began with the login form.
pub const CONSOLE_SESSION_FOR: Duration = Duration::from_hours(12);
/// The most sessions of one user. A further login ends the oldest one.
pub const MAX_CONSOLE_SESSIONS_OF_USER: usize = 32;
/// How often a node takes a sample for the history while no page is open.
pub const HISTORY_EVERY: Duration = Duration::from_secs(10);
/// The least time of a point of the history, and how many such points are kept.
pub const HISTORY_TIERS: [(Duration, usize); 3] =
    [(Duration::from_millis(1_900), 160), (Duration::from_secs(19), 190), (Duration::from_secs(295), 295)];
/// The most topics (the busiest ones) in one point of the history, and also the most groups.
pub const HISTORY_NAMES: usize = 200;
/// The most memory of the history.
pub const MAX_HISTORY_BYTES: usize = 8 << 20;
/// The most slots that one request asks for.
pub const MAX_HISTORY_SLOTS: usize = 10_000;
/// The most bytes of the figures of one node.
pub const MAX_FIGURES_BYTES: usize = 64 << 20;

// The admin port.

/// The most connections at a time. A new one replaces the oldest of the machine with the most.
pub const MAX_ADMIN_CONNECTIONS: usize = 64;
/// The most bytes of a request, without its body.
pub const MAX_ADMIN_REQUEST_BYTES: usize = 64 << 10;
/// The most bytes of pages that clients have not read yet. One longer page is still sent.
pub const MAX_ADMIN_PAGE_BYTES: usize = 128 << 20;
/// A connection for health checks or metrics has one request, and ends after this time, also if its client
/// has not read the reply.
pub const ADMIN_REPLY_WITHIN: Duration = Duration::from_secs(30);
/// A core that does not answer within this time is missing in the metrics, and its node is not ready.
pub const CORE_ANSWERS_WITHIN: Duration = Duration::from_secs(2);
/// A node with a core that does not answer for this time is not alive.
pub const CORE_HANGS_AFTER: Duration = Duration::from_secs(30);
/// The most consumer groups, and the most queues, with series of their own.
pub const MAX_NAMED_GROUPS: usize = 1_000;
/// The most committed offsets in one request about their lag.
pub const MAX_BACKLOGS: usize = 512;
/// Time limit for the answer of another node to a request about lag.
pub const BACKLOGS_WITHIN: Duration = Duration::from_secs(5);

/// Before a node stops, the clients of its gateways have this long to store their sessions and leave.
pub const SENT_AWAY_WITHIN: Duration = Duration::from_secs(3);

/// A deletion of records waits this long for each in-sync follower to confirm the new start, or to leave the
/// in-sync replicas.
pub const START_CONFIRMED_WITHIN: Duration = Duration::from_secs(15);
