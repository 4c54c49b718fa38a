//! The storage of one shard, as the broker uses it.
//!
//! After a failure nothing is acknowledged or checkpointed any more. Reads still work.

pub(crate) mod activate;
pub(crate) mod cut;
pub(crate) mod health;
pub(crate) mod inner;
pub(crate) mod keep_aside;
mod presence;
mod remote;
pub(crate) mod shutdown;

use std::ops::Bound;
use std::rc::Rc;

use bytes::BytesMut;
use ringlog_protocol::TopicName;
use ringlog_protocol::batch::{BatchError, BatchHeader, Marker, check_for_produce};
use ringlog_reactor::Latencies;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Notified, boxed, fs, yield_now};

use crate::config::PartitionSpec;
use crate::error::{AppendError, StoreError, StoreFailure};
use crate::files::folders::absent_is_fine;
use crate::files::parallel::in_parallel;
use crate::flush::direct_write;
use crate::format::checkpoint::PartitionPoint;
use crate::format::envelope::ENVELOPE_BYTES;
use crate::limits::{BLOCK_BYTES, KEPT_JOURNAL_BYTES, SYNCS_IN_FLIGHT};
use crate::partition::producers::{ProducedBatch, SequenceError};
use crate::partition::{Partition, Role, TailEntry};
use crate::stats::{StoreStats, add, count};
use crate::store::health::Health;
use crate::store::inner::Inner;
use crate::types::{Appended, CommitSeq, PartitionId};

/// The storage of one shard. Clones refer to the same store.
#[derive(Clone)]
pub struct Store {
    pub(crate) inner: Rc<Inner>,
}

impl Store {
    /// The leader epoch of partitions that this node leads alone. It increases at every start.
    pub fn leader_epoch(&self) -> i32 {
        self.inner.shared.leader_epoch
    }

    /// A partition of this shard.
    pub fn partition(&self, id: PartitionId) -> Option<Rc<Partition>> {
        self.inner.partitions.borrow().get(&id).cloned()
    }

    /// The partition with the next id after `before`, or the first one. Use it to iterate across awaits.
    pub fn partition_after(&self, before: Option<PartitionId>) -> Option<Rc<Partition>> {
        let from = before.map_or(Bound::Unbounded, Bound::Excluded);
        self.inner.partitions.borrow().range((from, Bound::Unbounded)).next().map(|(_, next)| Rc::clone(next))
    }

    /// All partitions of this shard, sorted by id.
    pub fn partitions(&self) -> Vec<Rc<Partition>> {
        self.inner.partitions.borrow().values().cloned().collect()
    }

    /// Creates a partition. Its folder is created with its first segment. The folder of its topic must exist:
    /// see [`make_topic`](crate::make_topic). If this node had the partition before, call [`Store::reset`]
    /// next. If the partition was deleted recently, it accepts no appends before the reset.
    pub fn create_partition(&self, spec: PartitionSpec) -> Result<Rc<Partition>, StoreError> {
        TopicName::check(&spec.topic_name)?;
        let id = spec.id;
        let mut partitions = self.inner.partitions.borrow_mut();
        if partitions.contains_key(&id) {
            return Err(StoreError::Exists(id));
        }
        let partition = Partition::new(spec, &PartitionPoint::new(id), &[], self.inner.shared.clone());
        let partition = Rc::new(partition);
        if self.inner.flusher.departed.borrow().contains_key(&id) {
            partition
                .refuse_appends("the journal has an earlier partition with this id: reset the new one first");
        }
        partitions.insert(id, Rc::clone(&partition));
        Ok(partition)
    }

    /// Deletes a partition and its files. Readers get an error. The caller first makes the deletion durable
    /// in the metadata, so that recovery ignores the partition's entries in the journal.
    pub async fn delete_partition(&self, id: PartitionId) -> Result<(), StoreError> {
        let removed = self.inner.partitions.borrow_mut().remove(&id);
        let partition = removed.ok_or(StoreError::Unknown(id))?;
        let newest = self.inner.committer.journal.borrow().newest();
        self.inner.flusher.departed.borrow_mut().insert(id, newest);
        if partition.is_written_directly() {
            reached("partition deleted during a direct write");
        }
        partition.delete();
        self.inner.flusher.dirty.borrow_mut().remove(&id);
        self.inner.shared.producers.borrow_mut().forget_partition(id);
        // Direct writes that wait for room must notice the deletion, and end.
        self.inner.committer.room.notify_all();
        self.inner.committer.committed.notify_all();
        partition.activity().left().await;
        partition.forget_segments();
        // The files are closed at the end of this turn.
        yield_now().await;
        let dir = partition.dir();
        let removed = self.inner.shared.descriptors.with_one(|| fs::remove_dir_all(&dir)).await;
        absent_is_fine(removed).map_err(StoreError::io("removing", &dir))
    }

    /// Refuses all appends to these partitions, and ends their readers with an error, until
    /// [`Store::delete_partitions`] deletes them.
    pub fn close_partitions(&self, ids: impl Iterator<Item = PartitionId>) {
        ids.filter_map(|id| self.partition(id)).for_each(|partition| partition.delete());
    }

    /// Deletes partitions, several at a time: see [`Store::delete_partition`]. Unknown partitions are
    /// ignored.
    pub async fn delete_partitions(&self, ids: impl Iterator<Item = PartitionId>) -> Result<(), StoreError> {
        let there: Vec<_> = ids.filter(|id| self.partition(*id).is_some()).collect();
        in_parallel(SYNCS_IN_FLIGHT, there.iter(), |id| {
            let store = self.clone();
            async move { store.delete_partition(id).await }
        })
        .await
    }

    /// Appends a batch to a partition's log. It does not wait: [`Appended::commit`] is the commit that makes
    /// the batch durable. If the topic is acknowledged in memory, the commit is deferred: see
    /// [`Store::request_commit`].
    ///
    /// The header is checked, and the CRC is checked during the copy into log memory. The batch gets its base
    /// offset and leader epoch. After [`AppendError::Full`], wait for a [`Store::room`] that was called
    /// before the append.
    ///
    /// The records are not checked. For batches of clients, call [`Store::check`] first.
    pub fn append(&self, partition: &Rc<Partition>, batch: &[u8]) -> Result<Appended, AppendError> {
        let header = self.check(partition, batch)?;
        self.append_checked(partition, batch, &header)
    }

    /// Like [`Store::append_checked`], for a batch in its own memory, after [`ENVELOPE_BYTES`]
    /// reserved bytes. A large batch is not copied if the memory is aligned by [`ringlog_reactor::aligned`]
    /// and has room up to the end of a block. Then the memory is taken.
    pub fn append_owned(
        &self,
        partition: &Rc<Partition>,
        memory: &mut BytesMut,
        header: &BatchHeader,
    ) -> Result<Appended, AppendError> {
        let bytes = memory.len() - ENVELOPE_BYTES;
        if bytes < self.inner.config.direct_write_bytes || !direct_write::is_writable_in_place(memory) {
            return self.append_checked(partition, &memory[ENVELOPE_BYTES..], header);
        }
        self.inner.append_direct_owned(partition, memory, header)?;
        // A batch of this size is not a transaction marker, so its header is enough.
        partition.note_transaction(header, &[]);
        Ok(self.appended(partition, header, bytes, None))
    }

    /// Appends a batch of the partition's leader. Its offsets, its leader epoch and all other bytes are
    /// unchanged. It may be any complete batch, also a compacted one, or one of a transaction or with control
    /// records. The CRC is checked during the copy into log memory. It does not wait: see [`Store::append`].
    ///
    /// # Errors
    /// [`AppendError::Gap`] if the batch's base offset is not the log end, [`AppendError::StaleEpoch`] if its
    /// leader epoch is lower than that of the last batch, [`AppendError::NotFollower`] while this node leads,
    /// and the errors of [`Store::append`]. After an error, nothing was appended.
    pub fn append_replica(&self, partition: &Rc<Partition>, batch: &[u8]) -> Result<Appended, AppendError> {
        self.append_of_any_size(partition, batch, &self.check_replica(partition, batch)?)
    }

    /// Appends a batch of another cluster, as the leader. It gets this leader's epoch, because replicas
    /// compare their logs by the epochs. All else is as in [`Store::append_replica`].
    ///
    /// # Errors
    /// [`AppendError::Gap`] if the batch's base offset is not the log end, and the errors of
    /// [`Store::append`].
    pub fn append_imported(&self, partition: &Rc<Partition>, batch: &[u8]) -> Result<Appended, AppendError> {
        let (mut header, leader_epoch) = (self.check_whole(partition, batch)?, partition.epoch_to_append()?);
        if header.base_offset != partition.log_end() {
            return Err(AppendError::Gap { log_end: partition.log_end(), found: header.base_offset });
        }
        header.leader_epoch = leader_epoch;
        self.append_of_any_size(partition, batch, &header)
    }

    fn append_of_any_size(
        &self,
        partition: &Rc<Partition>,
        batch: &[u8],
        header: &BatchHeader,
    ) -> Result<Appended, AppendError> {
        if batch.len() > self.inner.committer.journal.borrow().max_batch_bytes() {
            // The journal of the log that the batch comes from may accept longer batches.
            self.inner.append_direct_copy(partition, batch, header)?;
            partition.note_transaction(header, batch);
            return Ok(self.appended(partition, header, batch.len(), None));
        }
        self.append_checked(partition, batch, header)
    }

    /// The first half of [`Store::append_replica`], without the CRC, for a batch in its own memory. Pass the
    /// result to [`Store::append_owned`] before the next await.
    pub fn check_replica(&self, partition: &Partition, batch: &[u8]) -> Result<BatchHeader, AppendError> {
        let header = self.check_whole(partition, batch)?;
        partition.check_follows(&header)?;
        Ok(header)
    }

    fn check_whole(&self, partition: &Partition, batch: &[u8]) -> Result<BatchHeader, AppendError> {
        if self.inner.closing.get() {
            return Err(AppendError::ShuttingDown);
        }
        self.inner.check_appendable(partition)?;
        let header = BatchHeader::parse(batch)?;
        let (have, need) = (batch.len(), header.total_len());
        if have > need {
            return Err(BatchError::Trailing(have - need).into());
        }
        if have < need {
            return Err(BatchError::Truncated { have, need }.into());
        }
        Ok(header)
    }

    /// Records that all in-sync replicas have a partition's log up to `end`, in memory or on stable storage,
    /// as the topic requires. The high watermark moves as far as this node has the log, now and later, and
    /// never decreases. [`Store::advanced`] then reports the partition, and the new high watermark is stored
    /// a moment later. It has no effect if there are no replicas.
    pub fn advance_high_watermark(&self, partition: &Rc<Partition>, end: i64) {
        self.inner.watermarks.note(partition);
        if partition.replicated(end) {
            self.inner.committer.note_advanced(partition);
            self.inner.committer.committed.notify_all();
        }
    }

    /// Adds a partition to the next result of [`Store::advanced`], although nothing has changed here.
    pub fn report(&self, partition: &Rc<Partition>) {
        self.inner.committer.note_advanced(partition);
        self.inner.committer.committed.notify_all();
    }

    /// Waits until everything that was appended so far is on stable storage.
    #[boxed]
    pub async fn sync(&self) -> Result<(), StoreFailure> {
        let newest = self.inner.committer.journal.borrow().newest();
        while self.durable() < newest {
            self.request_commit();
            self.committed(self.durable()).await?;
        }
        Ok(())
    }

    /// Checks the header, and sets the offsets that the batch gets if it is appended next. Pass the result to
    /// [`Store::append_checked`] or [`Store::append_owned`] before the next await.
    pub fn check(&self, partition: &Rc<Partition>, batch: &[u8]) -> Result<BatchHeader, AppendError> {
        self.check_up_to(partition, batch, partition.config().max_batch_bytes as usize)
    }

    /// As [`Store::check`], with a size limit other than the topic's.
    #[inline]
    pub fn check_up_to(
        &self,
        partition: &Rc<Partition>,
        batch: &[u8],
        mut limit: usize,
    ) -> Result<BatchHeader, AppendError> {
        let inner = &*self.inner;
        if inner.closing.get() {
            return Err(AppendError::ShuttingDown);
        }
        inner.check_appendable(partition)?;

        if batch.len() < inner.config.direct_write_bytes {
            limit = limit.min(inner.committer.journal.borrow().max_batch_bytes());
        }
        if batch.len() > limit {
            return Err(AppendError::TooLarge { bytes: batch.len(), limit });
        }
        let mut header = check_for_produce(batch)?;
        header.base_offset = partition.log_end();
        header.leader_epoch = partition.epoch_to_append()?;
        match header.base_offset.checked_add(i64::from(header.record_count)) {
            Some(_) => Ok(header),
            None => Err(AppendError::OffsetsExhausted),
        }
    }

    /// Finds a batch of an idempotent producer that was appended before and is sent again. `None` if it is
    /// the producer's next batch, which may be appended.
    ///
    /// # Errors
    /// When the batch is neither the next batch nor one in the log.
    pub fn find_duplicate(
        &self,
        partition: &Partition,
        header: &BatchHeader,
    ) -> Result<Option<Appended>, SequenceError> {
        let Some(stamp) = header.producer() else { return Ok(None) };
        let found = self.inner.shared.producers.borrow().check(partition.id(), stamp)?;
        if found
            .is_some_and(|found| found.last_offset - found.base_offset != i64::from(header.last_offset_delta))
        {
            return Err(SequenceError::Reused(stamp.sequence));
        }
        Ok(found.map(|ProducedBatch { base_offset, last_offset, .. }| Appended {
            base_offset,
            last_offset,
            commit: None,
        }))
    }

    /// Appends a batch whose header comes from [`Store::check`].
    pub fn append_checked(
        &self,
        partition: &Rc<Partition>,
        batch: &[u8],
        header: &BatchHeader,
    ) -> Result<Appended, AppendError> {
        let inner = &self.inner;
        if inner.is_direct_write(partition, batch.len()) {
            inner.append_direct_copy(partition, batch, header)?;
            partition.note_transaction(header, batch);
            return Ok(self.appended(partition, header, batch.len(), None));
        }
        inner.make_room(partition, ENVELOPE_BYTES + batch.len())?;
        let journaled = inner.committer.journal.borrow_mut().append_batch(partition, batch, header)?;
        if !partition.has_unflushed() {
            inner.flusher.note_dirty(partition);
        }
        let entry = TailEntry {
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
            chunk: journaled.chunk,
            bytes: journaled.entry,
        };
        partition.push(entry, header.leader_epoch);
        partition.note_transaction(header, batch);
        if journaled.wakes_committer {
            inner.committer.wake.notify_all();
            self.checkpoint_if_grown();
        }
        Ok(self.appended(partition, header, batch.len(), Some(journaled.sequence)))
    }

    /// Appends the marker that ends a transaction, and sets the transaction's first offset in it. It does not
    /// wait: see [`Store::append`].
    pub fn append_marker(
        &self,
        partition: &Rc<Partition>,
        marker: Marker,
        timestamp_ms: i64,
    ) -> Result<Appended, AppendError> {
        if self.inner.closing.get() {
            return Err(AppendError::ShuttingDown);
        }
        self.inner.check_appendable(partition)?;
        let first_offset = partition.transaction_of(marker.producer_id);
        let batch = Marker { first_offset, ..marker }.encode(timestamp_ms);
        let mut header = BatchHeader::parse(&batch)?;
        (header.base_offset, header.leader_epoch) = (partition.log_end(), partition.epoch_to_append()?);
        self.append_checked(partition, &batch, &header)
    }

    /// Requests a checkpoint when log memory has grown by half of what may be unflushed. An early checkpoint
    /// keeps appends from waiting.
    fn checkpoint_if_grown(&self) {
        let inner = &self.inner;
        if inner.committer.journal.borrow_mut().memory().has_grown_by_half() {
            inner.flusher.request_checkpoint();
        }
    }

    #[inline]
    fn appended(
        &self,
        partition: &Partition,
        header: &BatchHeader,
        bytes: usize,
        commit: Option<CommitSeq>,
    ) -> Appended {
        let is_forgotten = partition.role() == Role::Follows && mutant("producers-lost-at-failover");
        if header.producer_id >= 0 && !is_forgotten {
            let shared = &self.inner.shared;
            shared.producers.borrow_mut().remember_appended(partition.id(), header, shared.agenda.wall_ms());
        }
        let counters = &self.inner.shared.counters;
        count(&counters.appends);
        add(&counters.appended_bytes, bytes as u64);
        Appended { base_offset: header.base_offset, last_offset: header.last_offset(), commit }
    }

    /// Reserves room in the journal for this partition, so that it accepts small batches on a full disk until
    /// that room is used. Only one partition of a store has such room. All state logs share a second one.
    pub fn keep_room_for(&self, partition: &Partition) {
        let file_bytes = self.inner.config.journal_file_bytes as usize;
        let bytes = KEPT_JOURNAL_BYTES.min(file_bytes / 8) / BLOCK_BYTES * BLOCK_BYTES;
        self.inner.committer.journal.borrow_mut().keep_room(partition.id(), bytes, file_bytes);
    }

    /// Requests a commit of everything that was appended so far. Without it, a topic that is acknowledged in
    /// memory is committed a few milliseconds later, together with later batches.
    pub fn request_commit(&self) {
        self.inner.committer.request_commit();
    }

    /// Resolves when an append may succeed after [`AppendError::Full`] or [`AppendError::DiskFull`]. Call it
    /// before the append.
    pub fn room(&self) -> Notified {
        self.inner.committer.room.notified()
    }

    /// Resolves all futures of [`Store::room`].
    pub fn end_waits_for_room(&self) {
        self.inner.committer.room.notify_all();
    }

    /// The last commit on stable storage.
    pub fn durable(&self) -> CommitSeq {
        self.inner.committer.journal.borrow().durable()
    }

    /// Waits until batches have become durable, may be read, or were refused (see
    /// [`Partition::take_refused`]). Returns their partitions. After the store has failed, and everything
    /// durable was reported, it always fails.
    pub async fn advanced(&self) -> Result<Vec<Rc<Partition>>, StoreFailure> {
        let committer = &self.inner.committer;
        loop {
            let committed = committer.committed.notified();
            let advanced = committer.take_advanced();
            if !advanced.is_empty() {
                return Ok(advanced);
            }
            self.inner.health.check()?;
            committed.await;
        }
    }

    /// Waits until commits after `after` are on stable storage, and returns the last one. After the store has
    /// failed, it always fails.
    pub async fn committed(&self, after: CommitSeq) -> Result<CommitSeq, StoreFailure> {
        loop {
            let committed = self.inner.committer.committed.notified();
            let durable = self.durable();
            if durable > after {
                return Ok(durable);
            }
            if let Some(failure) = self.inner.health.failure() {
                return Err(failure);
            }
            committed.await;
        }
    }

    /// The age, in milliseconds, of an event at the wall clock time `noted_ms`. A jump of the wall clock
    /// increases no age for an hour. An event that was recorded while the clock was wrong keeps its true age.
    pub fn age_ms(&self, noted_ms: i64) -> i64 {
        let clock = self.inner.shared.agenda.clock();
        clock.now_ms().saturating_sub(clock.convert(noted_ms))
    }

    /// Whether appends are accepted.
    pub fn health(&self) -> Health {
        self.inner.health.now()
    }

    /// How long the writes of commits have taken.
    pub fn commit_latencies(&self) -> Latencies {
        *self.inner.shared.counters.commit_latencies.borrow()
    }

    /// The part of the journal that waits for a checkpoint, from 0 to 1. At 1, appends wait.
    pub fn journal_used(&self) -> f64 {
        let config = &self.inner.config;
        let size = config.journal_file_bytes * u64::from(config.journal_files);
        (self.inner.committer.files.used_bytes() as f64 / size as f64).min(1.0)
    }

    /// The limit of log memory, in bytes.
    pub fn log_memory_limit(&self) -> u64 {
        self.inner.config.tail_bytes
    }

    /// How many bytes a long background task should read or write at a time: `most`, or fewer while producers
    /// are writing, so that commits are not delayed much.
    pub fn step_bytes(&self, most: usize) -> usize {
        self.inner.shared.pace.step(most)
    }

    /// The counters since the start.
    pub fn stats(&self) -> StoreStats {
        let tail_bytes = self.inner.committer.journal.borrow_mut().memory().bytes();
        self.inner.shared.counters.tail_bytes.set(tail_bytes);
        self.inner.shared.counters.snapshot()
    }
}
