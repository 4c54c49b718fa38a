//! One partition: its offsets, its newest entries in memory, and its segments.
//!
//! Invariants:
//! - `start <= durable_end <= log_end`, `start <= flushed_end <= log_end`, `start <= high watermark <=
//!   log_end`.
//! - The high watermark never decreases, unless the log is cut below it. With ack level `disk` it follows
//!   `durable_end`, and with ack level `memory` `log_end`. If there are replicas, it is also limited by what
//!   all of them have.
//! - `flushed_end <= durable_end`, except during direct writes. A direct write is durable when its segment
//!   commit record is durable.
//! - `synced <= flushed_end`: a checkpoint names only what is synced.
//! - The tail has at least all entries from `flushed_end` on, and the segments have all from `start` to
//!   `flushed_end`. So a reader finds every offset in one of them, whenever the tail is evicted.
//! - An offset that was acknowledged is never given to another batch. A partition that has lost acknowledged
//!   data accepts no more batches.

pub(crate) mod agenda;
mod compact;
pub(crate) mod compactable;
mod cut;
mod direct_write;
pub(crate) mod epochs;
mod flush;
pub(crate) mod indices;
mod isolation;
pub(crate) mod lazy_notify;
pub(crate) mod producers;
mod read;
mod readers;
mod remote;
pub(crate) mod remote_state;
mod replica;
mod retain;
mod role;
mod runs;
mod tail;
pub(crate) mod transactions;
mod unread;

use std::cell::{Cell, Ref, RefCell};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Notified, Notify};

pub(crate) use cut::CutSegments;
pub use role::Role;
pub(crate) use tail::{ChunkId, RECOVERED_CHUNK, TailEntry};

use crate::config::{PartitionConfig, PartitionSpec, StoreConfig, TopicAck};
use crate::error::AppendError;
use crate::files::descriptors::Descriptors;
use crate::files::folder_turn::FolderTurn;
use crate::files::pace::Pace;
use crate::files::permits::Activity;
use crate::format::checkpoint::PartitionPoint;
use crate::format::envelope::ENVELOPE_BYTES;
use crate::format::identity::ActiveSegment;
use crate::limits::{MAX_SEGMENT_BYTES, MIN_RETENTION_SEGMENT_BYTES, MIN_SEGMENT_BYTES};
use crate::partition::agenda::{Agenda, NEVER};
use crate::partition::compactable::Compactable;
use crate::partition::epochs::Epochs;
use crate::partition::indices::{Index, Indices};
use crate::partition::lazy_notify::LazyNotify;
use crate::partition::producers::Producers;
use crate::partition::transactions::Transactions;
use crate::segment::cache::ReadCache;
use crate::segment::{Segment, SegmentContext};
use crate::stats::{Counters, count};
use crate::types::{Appended, PartitionId};
use readers::Readers;
use remote_state::{Remote, SharedRemote};
use runs::Runs;
use tail::Tail;

/// The state that all partitions of a shard share.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) cache: Rc<ReadCache>,
    pub(crate) counters: Rc<Counters>,
    pub(crate) pace: Rc<Pace>,
    pub(crate) descriptors: Rc<Descriptors>,
    pub(crate) agenda: Rc<Agenda>,
    pub(crate) folder_turn: FolderTurn,
    pub(crate) data_dir: Rc<Path>,
    pub(crate) indices: Indices,
    pub(crate) leader_epoch: i32,
    pub(crate) producers: Rc<RefCell<Producers>>,
    pub(crate) compactable: Rc<Compactable>,
    pub(crate) remote: Rc<SharedRemote>,
}

impl Shared {
    /// The shared state of one shard.
    pub(crate) fn new(config: &StoreConfig) -> Shared {
        Shared {
            folder_turn: config.folder_turn.clone(),
            data_dir: config.data_dir.as_path().into(),
            cache: Rc::new(ReadCache::new()),
            counters: Rc::new(Counters::default()),
            pace: Rc::default(),
            agenda: Rc::default(),
            indices: Indices::default(),
            leader_epoch: config.leader_epoch(),
            descriptors: Descriptors::new(config.open_files),
            producers: Rc::default(),
            compactable: Rc::default(),
            remote: Rc::default(),
        }
    }
}

/// What is known about the folder of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Folder {
    /// The folder may exist. If it does, an earlier start has created it.
    Unknown,
    /// This process has created the folder, and has not synced it yet. No sync of it has failed.
    Made,
    /// The folder exists on stable storage.
    Durable,
}

/// Why a partition accepts no more batches.
#[derive(Debug, Clone)]
struct Quarantine {
    reason: String,
    /// Acknowledged data was lost, so offsets could be given twice. This quarantine stays after a restart.
    lasting: bool,
    /// See [`PartitionPoint::lacks_end`].
    lacks_end: bool,
    /// See [`Partition::copyable_end`].
    copyable_end: Option<i64>,
}

/// The offsets at which the parts of the log begin and end.
struct Ends {
    start: Cell<i64>,
    flushed_end: Cell<i64>,
    durable_end: Cell<i64>,
    log_end: Cell<i64>,
    high_watermark: Cell<i64>,
    /// The end of the log that all in-sync replicas have; `i64::MAX` without replicas.
    replicated_end: Cell<i64>,
    /// Batches before this offset may have been acknowledged before they were durable.
    acked_early_end: Cell<i64>,
    /// The batches from this offset on were removed because the disk is full, and their producers do not know
    /// it yet.
    refused_from: Cell<Option<i64>>,
}

impl Ends {
    fn at(point: &PartitionPoint, is_replicated: bool) -> Ends {
        Ends {
            start: Cell::new(point.start_offset),
            flushed_end: Cell::new(point.next_offset),
            durable_end: Cell::new(point.next_offset),
            log_end: Cell::new(point.next_offset),
            high_watermark: Cell::new(if is_replicated { point.high_watermark } else { point.next_offset }),
            replicated_end: Cell::new(if is_replicated { point.high_watermark } else { i64::MAX }),
            acked_early_end: Cell::new(0),
            refused_from: Cell::new(None),
        }
    }
}

/// The folder of a partition, and its segments.
struct FolderState {
    folder: Cell<Folder>,
    segments: RefCell<Vec<Rc<Segment>>>,
    /// Base offsets of the open sealed segments. The one that was used last is at the back.
    open_sealed: RefCell<VecDeque<i64>>,
    synced: Cell<(i64, Option<ActiveSegment>)>,
    /// The active segment has unsynced writes.
    unsynced: Cell<bool>,
    /// No checkpoint or journal that a start may read names a segment before this one.
    named_from: Cell<i64>,
}

/// The state of retention and compaction for one partition.
struct Upkeep {
    /// The offset up to which the log was compacted since the broker started.
    compacted_end: Cell<i64>,
    /// Compaction removes no tombstones.
    keeps_deletes: Cell<bool>,
    /// The queues that retention waits for have finished all records before this offset.
    held_from: Cell<i64>,
    /// The time at which retention checks the partition.
    retention_due: Cell<i64>,
    /// The leader's start offset, if it is flushed here but not synced yet. Retention then syncs the log,
    /// because nothing else syncs an idle log.
    unsynced_start: Cell<Option<i64>>,
    /// The time since which there are unflushed entries, in Unix milliseconds. It is as exact as the interval
    /// of retention, and has no meaning without such entries.
    unflushed_since: Cell<i64>,
}

/// A partition of this shard.
pub struct Partition {
    id: PartitionId,
    topic_name: Rc<str>,
    config: RefCell<Rc<PartitionConfig>>,
    ends: Ends,
    files: FolderState,
    upkeep: Upkeep,
    remote: Remote,
    role: Cell<Role>,
    /// The leader epochs of the whole log.
    epochs: RefCell<Epochs>,
    /// The last leader epoch, or -1 if none is known.
    last_epoch: Cell<i32>,
    /// The sequence number of the frame with the last cut record.
    last_cut: Cell<u64>,
    /// Entries were flushed since the broker started.
    grown: Cell<bool>,
    /// The entries in memory come from recovery. They are in the old journal, and it is not known whether
    /// they are on stable storage there.
    is_replayed: Cell<bool>,
    tail: RefCell<Tail>,
    /// Why the partition is quarantined, if it is. Boxed, because most partitions are not.
    quarantine: RefCell<Option<Box<Quarantine>>>,
    /// The partition's transactions. Boxed, because most partitions have none.
    transactions: RefCell<Option<Box<Transactions>>>,
    runs: RefCell<Runs>,
    /// Notifies the task that writes the runs.
    runs_wake: LazyNotify,
    activity: Rc<Activity>,
    readers: Readers,
    shared: Shared,
    /// The last chunk of log memory with an entry of the partition.
    last_chunk: Cell<ChunkId>,
    /// The last frame with an entry of the partition, and the partition's index in that frame's list.
    frame_slot: Cell<(u64, usize)>,
    /// The partition is in the queue of partitions to flush.
    pub(crate) flush_queued: Cell<bool>,
    /// The partition is in the next result of [`Store::advanced`](crate::Store::advanced).
    pub(crate) advance_noted: Cell<bool>,
    /// The partition is in the next write of the high watermarks.
    pub(crate) watermark_noted: Cell<bool>,
    /// The partition's index among the partitions of the shard.
    index: Index,
}

impl Partition {
    /// Creates a partition from its entry in a checkpoint. A new partition has an empty entry. `sealed` has
    /// the base offset and the length in bytes of the other segments, in order.
    pub(crate) fn new(
        spec: PartitionSpec,
        point: &PartitionPoint,
        sealed: &[(i64, u64)],
        shared: Shared,
    ) -> Partition {
        let PartitionSpec { id, topic_name, config } = spec;
        let is_replicated = config.is_replicated;
        let has_segments = point.active.is_some() || !sealed.is_empty();
        let leads_alone = Role::LeadsAlone { leader_epoch: shared.leader_epoch };
        let partition = Partition {
            id,
            topic_name,
            config: RefCell::new(config),
            ends: Ends::at(point, is_replicated),
            files: FolderState {
                folder: Cell::new(if has_segments { Folder::Durable } else { Folder::Unknown }),
                segments: RefCell::default(),
                open_sealed: RefCell::default(),
                synced: Cell::new((point.next_offset, point.active)),
                unsynced: Cell::new(false),
                named_from: Cell::new(point.active.map_or(0, |active| active.base_offset)),
            },
            upkeep: Upkeep {
                compacted_end: Cell::new(0),
                held_from: Cell::new(0),
                // Until the cluster's metadata is known, a replica may be behind.
                keeps_deletes: Cell::new(is_replicated),
                retention_due: Cell::new(NEVER),
                unsynced_start: Cell::new(None),
                unflushed_since: Cell::new(0),
            },
            remote: Remote::new(point.remote.clone()),
            role: Cell::new(if is_replicated { Role::Follows } else { leads_alone }),
            epochs: RefCell::new(point.epochs.clone()),
            last_epoch: Cell::new(point.epochs.last().unwrap_or(-1)),
            last_cut: Cell::new(0),
            grown: Cell::new(false),
            is_replayed: Cell::new(false),
            tail: RefCell::default(),
            quarantine: RefCell::new(point.quarantined.then(|| {
                Box::new(Quarantine {
                    copyable_end: None,
                    reason: "damage was found at an earlier start".to_owned(),
                    lasting: true,
                    lacks_end: point.lacks_end,
                })
            })),
            transactions: RefCell::new(
                (!point.transactions.is_empty()).then(|| Box::new(point.transactions.clone())),
            ),
            runs: RefCell::default(),
            runs_wake: LazyNotify::default(),
            activity: Rc::default(),
            readers: Readers::default(),
            index: shared.indices.take(),
            shared,
            last_chunk: Cell::new(0),
            frame_slot: Cell::new((0, 0)),
            flush_queued: Cell::new(false),
            advance_noted: Cell::new(false),
            watermark_noted: Cell::new(false),
        };
        *partition.files.segments.borrow_mut() = partition.known_segments(point, sealed);
        // A reset in the journal may have moved the start offset past the end of the remote part.
        partition.set_disk_start(point.start_offset);
        partition.check();
        partition
    }

    /// Checks the invariants at the head of this file. It is called after each change, except after single
    /// appends.
    fn check(&self) {
        let (start, end) = (self.ends.start.get(), self.ends.log_end.get());
        let (durable, flushed) = (self.ends.durable_end.get(), self.ends.flushed_end.get());
        let (readable, synced) = (self.ends.high_watermark.get(), self.files.synced.get().0);
        assert!(start <= durable && durable <= end, "{self:?}: the durable end is outside the log");
        assert!(start <= flushed && flushed <= end, "{self:?}: the flushed end is outside the log");
        assert!(start <= readable && readable <= end, "{self:?}: the high watermark is outside the log");
        assert!(synced <= flushed, "{self:?}: more is synced than flushed");
    }

    /// Creates a partition that is only read: none of its files is opened for writing.
    pub(crate) fn read_only(
        spec: PartitionSpec,
        point: &PartitionPoint,
        sealed: &[(i64, u64)],
        shared: Shared,
    ) -> Partition {
        let partition = Partition::new(spec, point, sealed, shared);
        partition.files.segments.borrow().iter().for_each(|segment| segment.set_read_only());
        partition
    }

    fn known_segments(&self, point: &PartitionPoint, sealed: &[(i64, u64)]) -> Vec<Rc<Segment>> {
        // If the log was cut, the next segment may not exist yet.
        let sealed_end = point.active.map_or(point.next_offset, |active| active.base_offset);
        let ends = sealed.iter().skip(1).map(|(base, _)| *base).chain([sealed_end]);
        let sealed = sealed.iter().zip(ends).map(|((base, bytes), end)| (*base, *bytes, end, true));
        let active = point.active.map(|active| (active.base_offset, active.bytes, point.next_offset, false));
        let all = sealed.chain(active);
        all.map(|(base, bytes, end, is_sealed)| {
            Rc::new(Segment::existing(self.segment_context(), base, bytes, end, is_sealed))
        })
        .collect()
    }

    fn segment_context(&self) -> SegmentContext {
        SegmentContext {
            id: self.id,
            dir: self.dir(),
            activity: Rc::clone(&self.activity),
            counters: Rc::clone(&self.shared.counters),
            descriptors: Rc::clone(&self.shared.descriptors),
            pace: Rc::clone(&self.shared.pace),
            is_prepared: false,
        }
    }

    /// The id of the partition.
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// The name of its topic.
    pub fn topic_name(&self) -> &Rc<str> {
        &self.topic_name
    }

    /// The partition's name, id and settings.
    pub fn spec(&self) -> PartitionSpec {
        let (topic_name, config) = (Rc::clone(&self.topic_name), Rc::clone(&self.config.borrow()));
        PartitionSpec { id: self.id, topic_name, config }
    }

    /// The settings of the partition.
    pub fn config(&self) -> Ref<'_, PartitionConfig> {
        Ref::map(self.config.borrow(), |config| &**config)
    }

    /// Changes the settings. They apply to new records, and to all segments.
    ///
    /// # Panics
    /// If `ack` or `is_replicated` changes, because the high watermark depends on them.
    pub fn set_config(&self, config: Rc<PartitionConfig>) {
        let depends = |config: &PartitionConfig| (config.ack, config.is_replicated);
        assert_eq!(depends(&config), depends(&self.config()), "{self:?}: these settings cannot change");
        self.config.replace(config);
        self.drop_unwanted_remote_part();
        // The list `retention_queues` may have changed. The task of the queues notices the change.
        self.upkeep.held_from.set(0);
        self.readers.notify_all();
        self.note_compactable();
        self.shared.agenda.schedule_soon(self.id, &self.upkeep.retention_due);
    }

    /// A small number that is unique among the shard's partitions, to be used as an index of a table. It can
    /// be used again after the partition is deleted.
    pub fn index(&self) -> usize {
        self.index.number()
    }

    /// The first offset of the log on the disk. An object store may have earlier ones.
    #[inline]
    pub fn disk_start(&self) -> i64 {
        self.ends.start.get()
    }

    /// The offset after the last record on stable storage.
    pub fn durable_end(&self) -> i64 {
        self.ends.durable_end.get()
    }

    /// The offset after the last record.
    pub fn log_end(&self) -> i64 {
        self.ends.log_end.get()
    }

    /// The offset after the last record that may be read.
    pub fn high_watermark(&self) -> i64 {
        self.ends.high_watermark.get()
    }

    /// Increases the high watermark to the end of what this node and the replicas have.
    #[inline]
    fn advance_high_watermark(&self) {
        let own_end = match self.config().ack {
            TopicAck::Disk if !mutant("read-past-high-watermark") => self.ends.durable_end.get(),
            TopicAck::Disk | TopicAck::Memory => self.ends.log_end.get(),
        };
        let to = own_end.min(self.ends.replicated_end.get());
        assert!(to <= self.ends.log_end.get(), "the high watermark is at most the log end");
        if to > self.ends.high_watermark.get() {
            self.ends.high_watermark.set(to);
            self.readers.advanced();
        }
    }

    /// Why the partition accepts no more batches; `None` if it does.
    pub fn quarantined(&self) -> Option<String> {
        self.quarantine.borrow().as_ref().map(|quarantine| quarantine.reason.clone())
    }

    /// Whether recovery has quarantined the partition. The log may then end before records that it had.
    #[inline]
    pub fn has_lost_records(&self) -> bool {
        self.quarantine.borrow().as_ref().is_some_and(|quarantine| quarantine.lasting)
    }

    /// The offset of a corrupt batch that the object store lacks. The copy of the log ends there.
    pub fn copyable_end(&self) -> Option<i64> {
        self.quarantine.borrow().as_ref()?.copyable_end
    }

    /// Sets the [`Partition::copyable_end`] of a quarantined partition, until the quarantine ends.
    pub fn set_copyable_end(&self, offset: i64) {
        if let Some(quarantine) = &mut *self.quarantine.borrow_mut() {
            quarantine.copyable_end = Some(offset);
        }
    }

    /// Whether the partition was deleted.
    pub fn is_deleted(&self) -> bool {
        self.activity.is_closed()
    }

    /// Resolves when the high watermark changes, or when the partition is deleted or quarantined, after this
    /// call. Call it first, then check the partition, and then await it.
    pub fn changed(&self) -> Notified {
        self.readers.changed()
    }

    /// As [`Partition::changed`], for a reader that wants `bytes` of batches from `offset` on. Until that
    /// many are in the log, a higher high watermark usually does not wake it.
    pub fn grown(&self, offset: i64, bytes: usize) -> Notified {
        let appended = self.bytes_in_memory(offset, self.log_end(), bytes);
        self.readers.grown(appended.map_or(0, |appended| bytes.saturating_sub(appended)))
    }

    /// Wakes all tasks that wait for a change, so that they check the partition again.
    pub fn wake_readers(&self) {
        self.readers.notify_all();
    }

    pub(crate) fn dir(&self) -> PathBuf {
        crate::files::layout::partition_dir(&self.shared.data_dir, &self.topic_name, self.id)
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(crate) fn folder(&self) -> Folder {
        self.files.folder.get()
    }

    pub(crate) fn set_folder(&self, folder: Folder) {
        self.files.folder.set(folder);
    }

    pub(crate) fn lacks_folder(&self) -> bool {
        self.files.folder.get() != Folder::Durable
    }

    #[inline]
    pub(crate) fn check_appendable(&self) -> Result<(), AppendError> {
        if self.is_deleted() {
            return Err(AppendError::Deleted);
        }
        if let Some(reason) = self.quarantined() {
            return Err(AppendError::Quarantined(reason));
        }
        match self.ends.refused_from.get() {
            Some(_) => Err(AppendError::DiskFull),
            None => Ok(()),
        }
    }

    /// Call it after an append if the batch is acknowledged before it is durable. The batch then stays in the
    /// log even if the disk is full.
    pub fn acked_early(&self, appended: &Appended) {
        self.ends.acked_early_end.set(self.ends.acked_early_end.get().max(appended.last_offset + 1));
    }

    /// The first offset of the batches that were removed from the log because the disk is full. It is
    /// returned only once: after that, new batches get the same offsets.
    pub fn take_refused(&self) -> Option<i64> {
        self.ends.refused_from.take()
    }

    /// Handles corruption that was found by a read: the partition accepts no more batches until the next
    /// start.
    fn quarantine_for_now(&self, reason: &str) {
        reached("damage found by a read");
        count(&self.shared.counters.corrupt_reads);
        // Uploads and readers come back to a corrupt batch again and again.
        if self.quarantine.borrow().as_ref().is_none_or(|known| known.reason != reason) {
            tracing::error!(partition = %self.id(), topic = %self.topic_name, reason, "the log is damaged");
        }
        self.refuse_appends(reason);
    }

    /// Refuses all appends until the next start. Reads still work.
    pub fn refuse_appends(&self, reason: &str) {
        let reason = reason.to_owned();
        self.quarantine.borrow_mut().get_or_insert_with(|| {
            Box::new(Quarantine { reason, lasting: false, lacks_end: false, copyable_end: None })
        });
        self.readers.notify_all();
    }

    /// Quarantines the partition, because acknowledged data is lost or corrupt. The quarantine remains after
    /// a restart, unless the segments are intact then and `lacks_end` is false.
    pub(crate) fn quarantine_for_good(&self, reason: &str, lacks_end: bool) {
        reached("partition quarantined");
        *self.quarantine.borrow_mut() = Some(Box::new(Quarantine {
            reason: reason.to_owned(),
            lasting: true,
            lacks_end,
            copyable_end: None,
        }));
    }

    /// Adds an entry at the log end.
    pub(crate) fn push(&self, entry: TailEntry, leader_epoch: i32) {
        assert_eq!(entry.base_offset, self.ends.log_end.get(), "a batch gets the next offset");
        if leader_epoch != self.last_epoch.get() {
            self.note_epoch(leader_epoch, entry.base_offset);
        }
        self.ends.log_end.set(entry.last_offset + 1);
        self.readers.appended(entry.bytes.len());
        self.tail.borrow_mut().push(entry);
        self.advance_high_watermark();
    }

    /// Adds an entry that recovery has read from a journal. It is durable already.
    pub(crate) fn push_recovered(&self, header: &BatchHeader, bytes: Bytes) {
        self.shared.producers.borrow_mut().remember(self.id(), header, self.shared.agenda.wall_ms());
        self.note_transaction(header, &bytes[ENVELOPE_BYTES..]);
        self.is_replayed.set(true);
        let entry = TailEntry {
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
            chunk: RECOVERED_CHUNK,
            bytes,
        };
        self.push(entry, header.leader_epoch);
        self.committed(header.next_offset());
    }

    /// Records that everything before `end` is on stable storage.
    pub(crate) fn committed(&self, end: i64) {
        assert!(
            self.ends.durable_end.get() <= end && end <= self.ends.log_end.get(),
            "commits follow appends in order"
        );
        self.ends.durable_end.set(end);
        self.advance_high_watermark();
        self.check();
    }

    /// The partition's entry in the next checkpoint.
    pub(crate) fn point(&self) -> PartitionPoint {
        let (next_offset, active) = self.files.synced.get();
        let quarantine = self.quarantine.borrow();
        let lasting = quarantine.as_ref().filter(|quarantine| quarantine.lasting);
        PartitionPoint {
            id: self.id(),
            quarantined: lasting.is_some(),
            lacks_end: lasting.is_some_and(|quarantine| quarantine.lacks_end),
            start_offset: self.ends.start.get(),
            next_offset,
            active,
            high_watermark: self.ends.high_watermark.get().min(next_offset),
            last_cut: self.last_cut.get(),
            epochs: self.epochs.borrow().up_to(next_offset),
            producers: self.shared.producers.borrow().of_partition(self.id(), next_offset).collect(),
            transactions: self.transactions_before(next_offset),
            remote: self.remote_part().map(|part| Box::new(part.clone())),
        }
    }

    /// Marks the partition as deleted. No new operation begins, and readers get an error.
    pub(crate) fn delete(&self) {
        self.activity.close();
        self.tail.borrow_mut().clear();
        self.shared.cache.forget(self.id());
        self.readers.notify_all();
        self.runs_wake.notify_all();
    }

    /// Closes the files of a deleted partition that is not used any more. This must happen before the files
    /// are removed. If a file is removed first, the last close frees its blocks, which can take long and
    /// would block this core. A read in progress may still keep a file open.
    pub(crate) fn forget_segments(&self) {
        self.files.segments.borrow_mut().clear();
    }

    pub(crate) fn runs_wake(&self) -> &Notify {
        self.runs_wake.get()
    }

    /// The offset after the last record in a segment.
    pub fn flushed_end(&self) -> i64 {
        self.ends.flushed_end.get()
    }

    /// The last segment, if there is one.
    pub(crate) fn active_segment(&self) -> Option<Rc<Segment>> {
        self.files.segments.borrow().last().cloned()
    }

    /// The tasks that use the partition's folder.
    pub(crate) fn activity(&self) -> &Rc<Activity> {
        &self.activity
    }

    pub(crate) fn unflushed_bytes(&self) -> usize {
        self.tail.borrow().unflushed_bytes()
    }

    pub(crate) fn has_unflushed(&self) -> bool {
        self.tail.borrow().has_unflushed()
    }

    pub(crate) fn has_flushed_chunk(&self, chunk: ChunkId) -> bool {
        self.tail.borrow().has_flushed_chunk(chunk)
    }

    pub(crate) fn evict_chunk(&self, chunk: ChunkId) {
        self.tail.borrow_mut().evict_chunk(chunk);
    }

    pub(crate) fn swap_last_chunk(&self, chunk: ChunkId) -> ChunkId {
        self.last_chunk.replace(chunk)
    }

    pub(crate) fn frame_slot(&self) -> (u64, usize) {
        self.frame_slot.get()
    }

    pub(crate) fn set_frame_slot(&self, sequence: u64, slot: usize) {
        self.frame_slot.set((sequence, slot));
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        let config = self.config();
        let most = self.keep_bytes().map_or(MAX_SEGMENT_BYTES, |kept| kept.max(MIN_RETENTION_SEGMENT_BYTES));
        config.segment_bytes.min(most).clamp(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES)
    }
}

impl std::fmt::Debug for Partition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Partition")
            .field("id", &self.id)
            .field("start", &self.ends.start.get())
            .field("flushed_end", &self.ends.flushed_end.get())
            .field("durable_end", &self.ends.durable_end.get())
            .field("log_end", &self.ends.log_end.get())
            .field("high_watermark", &self.ends.high_watermark.get())
            .field("synced", &self.files.synced.get().0)
            .finish_non_exhaustive()
    }
}
