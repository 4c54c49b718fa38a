//! The settings of the storage.

use std::path::PathBuf;
use std::rc::Rc;

use crate::files::folder_turn::FolderTurn;
use crate::limits;
use crate::types::PartitionId;

/// When a record may be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TopicAck {
    /// A record may be read when it is on stable storage.
    #[default]
    Disk,
    /// A record may be read as soon as it is in memory. A crash can remove a record that was already read.
    Memory,
}

/// Which clock sets a record's timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TimestampType {
    /// The producer's clock.
    #[default]
    CreateTime,
    /// The broker's clock, at the append.
    LogAppendTime,
}

/// The parts of each record that must begin with a schema id. The broker checks that before an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SchemaDemand {
    /// Each key that is not null must begin with a schema id.
    pub keys: bool,
    /// Each value that is not null must begin with a schema id.
    pub values: bool,
}

impl SchemaDemand {
    /// Whether any part must have an id.
    #[inline]
    pub fn is_on(self) -> bool {
        self.keys | self.values
    }
}

/// When the records of a partition are compacted.
#[derive(Debug, Clone, PartialEq)]
pub struct CompactionRules {
    /// The share of the sealed segments, from 0 to 1, that must be uncompacted before compaction runs.
    pub min_new_ratio: f64,
    /// The minimum age of a record before it is compacted, in milliseconds.
    pub min_lag_ms: i64,
    /// After this time, in milliseconds, records are compacted even if few are new.
    pub max_lag_ms: i64,
    /// How long a segment takes new records, in milliseconds. Only sealed segments are compacted.
    pub segment_ms: i64,
    /// How long a tombstone stays after its first compaction, in milliseconds.
    pub keep_deletes_ms: i64,
}

impl Eq for CompactionRules {}

impl Default for CompactionRules {
    fn default() -> CompactionRules {
        let day_ms = 24 * 60 * 60 * 1000;
        CompactionRules {
            min_new_ratio: 0.5,
            min_lag_ms: 0,
            max_lag_ms: i64::MAX,
            segment_ms: 7 * day_ms,
            keep_deletes_ms: day_ms,
        }
    }
}

/// A partition's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionConfig {
    /// When a record may be read.
    pub ack: TopicAck,
    /// The size, in bytes, at which a segment is sealed. It is limited to
    /// [`MIN_SEGMENT_BYTES`](limits::MIN_SEGMENT_BYTES)..=[`MAX_SEGMENT_BYTES`](limits::MAX_SEGMENT_BYTES).
    pub segment_bytes: u64,
    /// The largest batch, in bytes with its header.
    pub max_batch_bytes: u32,
    /// The largest size, in bytes, of the decompressed records of a batch.
    pub max_decompressed_bytes: u32,
    /// Whether keys and values must begin with a schema id.
    pub schema_demand: SchemaDemand,
    /// Which clock sets the timestamps.
    pub timestamp_type: TimestampType,
    /// How much earlier than the broker's clock a producer's timestamp may be, in milliseconds.
    pub timestamp_before_max_ms: u64,
    /// How much later than the broker's clock a producer's timestamp may be, in milliseconds. With
    /// [`NOT_SET`](PartitionConfig::NOT_SET), there is a limit only for clients of Kafka.
    pub timestamp_after_max_ms: u64,
    /// The oldest segment is removed when the segments after it have at least this many bytes; `None`: no
    /// limit.
    pub retention_bytes: Option<u64>,
    /// A segment is removed when all its records are older than this, by their own timestamps; `None`: no
    /// limit.
    pub retention_ms: Option<u64>,
    /// The groups whose queues retention waits for: see
    /// [`Partition::hold_from`](crate::Partition::hold_from).
    pub retention_queues: Vec<String>,
    /// A segment is removed as soon as these queues have finished all its records.
    pub retention_consumed: bool,
    /// With compaction, only the newest record of each key is kept. `None`: no compaction.
    pub compaction: Option<CompactionRules>,
    /// The batches come from another cluster, with their offsets, and not from producers.
    pub is_imported: bool,
    /// If the cluster has an object store, the log is copied there.
    pub is_copied: bool,
    /// The uploads of the log are paused.
    pub is_copy_paused: bool,
    /// As `retention_bytes`, but it removes only local copies of segments that the object store has. The
    /// start offset of the log does not change.
    pub local_retention_bytes: Option<u64>,
    /// As `retention_ms`, but it removes only local copies of segments that the object store has.
    pub local_retention_ms: Option<u64>,
    /// The log is being restored, and clients cannot use it yet.
    pub is_restoring: bool,
    /// Other nodes have replicas of the partitions. Each partition then begins in the role
    /// [`Follows`](crate::Role::Follows), with the last high watermark that was stored.
    pub is_replicated: bool,
}

impl PartitionConfig {
    /// The value of [`timestamp_after_max_ms`](PartitionConfig::timestamp_after_max_ms) if the topic has
    /// none.
    pub const NOT_SET: u64 = u64::MAX;

    /// The limit of [`timestamp_after_max_ms`](PartitionConfig::timestamp_after_max_ms) for clients of Kafka:
    /// an hour by default, since Kafka 4.0 (KIP-1030).
    pub fn timestamp_after_max_ms_for_kafka(&self) -> u64 {
        const HOUR: u64 = 60 * 60 * 1000;
        if self.timestamp_after_max_ms == PartitionConfig::NOT_SET {
            HOUR
        } else {
            self.timestamp_after_max_ms
        }
    }
}

impl Default for PartitionConfig {
    fn default() -> PartitionConfig {
        PartitionConfig {
            ack: TopicAck::Disk,
            segment_bytes: limits::DEFAULT_SEGMENT_BYTES,
            max_batch_bytes: ringlog_protocol::limits::DEFAULT_MAX_BATCH_BYTES as u32,
            max_decompressed_bytes: ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES as u32,
            schema_demand: SchemaDemand::default(),
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX as u64,
            timestamp_after_max_ms: PartitionConfig::NOT_SET,
            retention_bytes: None,
            retention_ms: None,
            retention_queues: Vec::new(),
            retention_consumed: false,
            compaction: None,
            is_imported: false,
            is_copied: false,
            is_copy_paused: false,
            local_retention_bytes: None,
            local_retention_ms: None,
            is_restoring: false,
            is_replicated: false,
        }
    }
}

/// A partition, as the metadata describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionSpec {
    /// The partition's id.
    pub id: PartitionId,
    /// The name of the partition's topic, which is a part of the folder's name.
    pub topic_name: Rc<str>,
    /// The partition's settings, which all partitions of a topic share.
    pub config: Rc<PartitionConfig>,
}

/// The previous generation, as the metadata names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PreviousGeneration {
    /// The previous generation's number.
    pub generation: u64,
    /// How many shards the generation had. Each shard wrote a journal.
    pub shards: u32,
}

/// The settings of one shard's storage.
#[derive(Debug, Clone)]
pub struct StoreConfig {
    /// The data directory. The caller holds its lock.
    pub data_dir: PathBuf,
    /// This shard's number.
    pub shard: u32,
    /// The number of the new generation: larger than all before it, and at most
    /// [`MAX_GENERATION`](limits::MAX_GENERATION).
    pub generation: u64,
    /// The generation whose journals are replayed; `None` at the first start.
    pub previous: Option<PreviousGeneration>,
    /// Bytes of one journal file. It is kept within the bounds of [`limits`], and rounded up to whole blocks.
    pub journal_file_bytes: u64,
    /// The largest number of journal files.
    pub journal_files: u32,
    /// The limit of log memory, in bytes. Log memory has the unflushed entries, and the newest ones for
    /// readers.
    pub tail_bytes: u64,
    /// Log memory grows above [`MAX_UNFLUSHED_BYTES`](limits::MAX_UNFLUSHED_BYTES) only after readers have
    /// had to read from the disk. The first use of a page is a page fault, which makes appends slower.
    pub grows_on_demand: bool,
    /// A batch of this size, in bytes, or more is written directly into its segment.
    pub direct_write_bytes: usize,
    /// The largest number of file descriptors of the shard's storage, without those of the journal files. At
    /// least [`MIN_OPEN_FILES`](limits::MIN_OPEN_FILES) are used.
    pub open_files: usize,
    /// The lock for creating partition folders. All shards of a node share it.
    pub folder_turn: FolderTurn,
}

impl StoreConfig {
    /// The defaults for one shard.
    pub fn new(data_dir: impl Into<PathBuf>, shard: u32, generation: u64) -> StoreConfig {
        StoreConfig {
            data_dir: data_dir.into(),
            shard,
            generation,
            previous: None,
            journal_file_bytes: limits::DEFAULT_JOURNAL_FILE_BYTES,
            journal_files: limits::DEFAULT_JOURNAL_FILES,
            tail_bytes: limits::DEFAULT_TAIL_BYTES,
            grows_on_demand: false,
            direct_write_bytes: limits::DEFAULT_DIRECT_WRITE_BYTES,
            open_files: limits::DEFAULT_OPEN_FILES,
            folder_turn: FolderTurn::default(),
        }
    }

    /// The leader epoch of partitions that this node leads alone: the generation.
    pub fn leader_epoch(&self) -> i32 {
        i32::try_from(self.generation)
            .expect("the metadata file has no generation beyond the largest leader epoch")
    }

    /// The log memory to use after readers have read `cold_bytes` from segments. The next pause of a reader
    /// may be twice as long.
    pub(crate) fn log_memory_after(&self, cold_bytes: u64) -> u64 {
        let needed = limits::MAX_UNFLUSHED_BYTES.saturating_add(cold_bytes.saturating_mul(2));
        if self.grows_on_demand { self.tail_bytes.min(needed) } else { self.tail_bytes }
    }

    /// The same settings, with every number within its bounds.
    pub(crate) fn bounded(mut self) -> StoreConfig {
        let bytes =
            self.journal_file_bytes.clamp(limits::MIN_JOURNAL_FILE_BYTES, limits::MAX_JOURNAL_FILE_BYTES);
        self.journal_file_bytes = limits::round_up_position(bytes);
        self.journal_files = self.journal_files.clamp(1, limits::MAX_JOURNAL_FILES);
        self.tail_bytes = self.tail_bytes.max(limits::MIN_TAIL_BYTES);
        self.open_files = self.open_files.max(limits::MIN_OPEN_FILES);
        self
    }
}
