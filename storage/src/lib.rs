//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The storage of one core: a journal for all its partitions, their segments, and recovery.
//!
//! `docs/on_disk.md` describes every byte on disk and the rules of recovery. This crate does not use the
//! network. All I/O, time and random numbers come from `ringlog_reactor`, so the crate also runs in the
//! simulator.
//!
//! # Map
//! - [`Store::append`] → `journal::frames` (one open frame) → `journal::commit` (one fsync) →
//!   [`Store::committed`].
//! - A leader's batches on a follower: [`Store::append_replica`], and then the same steps.
//! - Large batches: [`Store::append_owned`] → `partition::runs` → `flush::direct_write` (a write with fsync
//!   into the segment, then a segment commit record in the journal).
//! - [`Partition::read`] → `partition::tail` or `segment::read` through `segment::cache`.
//! - `flush::checkpoint` writes tails into segments (`partition::flush`, `segment::write`), syncs them and
//!   frees `journal::files`.
//! - [`Store::advance_high_watermark`] → `flush::watermarks` stores it a moment later.
//! - `compaction` writes sealed segments again without replaced records.
//! - [`Store::cut`] and [`Store::reset`] → `store::cut`: a record in the journal, then the files.
//! - [`Store::keep_aside`] copies what a cut will remove into a side file.
//! - [`check`](check::check) checks a data directory while no broker runs, with the survey of `recovery` and
//!   with `segment::walk`.
//! - [`OfflineStore`] reads single logs of a data directory while no broker runs.
//! - [`recover`] replays journals over segments; [`Recovered::activate`] opens the new generation's journal.
//! - `format` has the formats on disk, `files` their names and descriptors, and `limits` has all limits.
//!
//! # Invariants
//! - An acknowledged batch is in a synced journal frame, until it is in a synced segment that a checkpoint or
//!   a segment commit record covers.
//! - A block with an acknowledged byte is never rewritten in place.
//! - Corruption of acknowledged data is reported, and the partition is quarantined. Nothing is deleted.
//!
//! Tested by `acknowledged_batches_survive_kills_and_power_failures_at_any_await` and
//! `a_damaged_batch_in_the_middle_quarantines_its_partition_only`.
#![forbid(unsafe_code)]

pub mod check;
mod compaction;
mod config;
mod error;
mod files;
mod flush;
pub mod format;
mod journal;
pub mod limits;
mod offline;
mod partition;
mod recovery;
mod remote;
mod retention;
mod segment;
mod stats;
mod store;
mod types;

pub use config::{
    CompactionRules, PartitionConfig, PartitionSpec, PreviousGeneration, SchemaDemand, StoreConfig,
    TimestampType, TopicAck,
};
pub use error::{AppendError, CutError, ReadError, RecoveryError, StaleEpoch, StoreError, StoreFailure};
pub use files::folder_turn::FolderTurn;
pub use files::folders::{
    ACCEPT_LOSS, abandon_generations, check_folders, earlier_generations, keep_damaged_generation,
    last_topic_id, make_generation, make_topic, partition_has_files, prepare_generation, remove_generation,
    remove_leftover_topics, remove_partitions, remove_topic, topic_has_files,
};
pub use files::layout::{SIDE_FILES, is_side_file};
pub use flush::reserve::{Reserve, is_full, replace_copies, replace_copies_in_free_space};
pub use offline::{OfflineError, OfflineLog, OfflineStore};
pub use partition::epochs::EpochStart;
pub use partition::producers::{ActiveProducer, ProducedBatch, SequenceError};
pub use partition::transactions::AbortedTransaction;
pub use partition::{Partition, Role};
pub use recovery::{Damage, Recovered, RecoverySummary, Way, recover, recover_in};
pub use remote::{Branch, RemotePart, RemoteRead, RemoteReader};
pub use stats::StoreStats;
pub use store::Store;
pub use store::health::Health;
pub use store::keep_aside::KeptAside;
pub use types::{Appended, CommitSeq, PartitionId, ReadBatches};
