//! Moves the records of a schedule log to the log of records when they are due. [`Schedule`] has the rules.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::limits::{
    DELIVERY_BYTES, DISK_RETRY_AFTER, MIRROR_FETCH_WAIT, PEER_RETRY_AFTER, QUEUE_TICK_WITHIN_MS,
};
use ringlog_protocol::batch::excerpt::IndexedBatch;
use ringlog_protocol::batch::{BatchBuilder, Compression, Header, Record, RecordIter, records_section};
use ringlog_protocol::headers::{DELIVER_AT, SCHEDULED};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_queue::{Move, Progress, Schedule, Target, Waiting};
use ringlog_reactor::marks::{reached, shortened};
use ringlog_reactor::{random_u64, sleep, timeout, wall_clock_ms, yield_now};
use ringlog_storage::{Partition, ReadError};

use super::error::QueueError;
use super::records::header_of;
use crate::ops::append::{acknowledged, append_scheduled};
use crate::ops::error::ErrorKind;
use crate::shard::state::Shard;

/// The most records of one move.
const MOVED_TOGETHER: usize = 2_000;

/// A record that is later than this gets the present time as its timestamp. Retention could otherwise remove
/// it at once.
const LATE_MS: i64 = 60_000;

/// From this size on, the stragglers (old records that are not due yet) of a schedule log are moved.
const LONG_BYTES: u64 = 64 << 20;
const LONG_BYTES_IN_TESTS: u64 = 16 << 10;

pub struct Scheduler {
    shard: Rc<Shard>,
    log: Rc<Partition>,
    records: Rc<Partition>,
    machine: RefCell<Schedule>,
    /// This scheduler's part of [`Shard::scheduled`].
    counted: Cell<usize>,
    /// The start of the log at the source of a mirror, for the progress that was last copied.
    copied_start: Cell<i64>,
    /// How often a mirror has changed the progress, and how many of these changes are committed.
    copies: Cell<(u64, u64)>,
}

fn due_header<'a>(record: &Record<'a>) -> Option<Header<'a>> {
    record.headers.into_iter().filter(|header| header.key == DELIVER_AT.as_bytes()).last()
}

/// The due time of a record. One without a valid header is due at once.
fn due_ms(record: &Record<'_>) -> i64 {
    due_header(record).and_then(|header| str::from_utf8(header.value?).ok()?.parse().ok()).unwrap_or(0)
}

impl Scheduler {
    pub fn new(
        shard: &Rc<Shard>,
        log: Rc<Partition>,
        records: &Rc<Partition>,
        machine: Schedule,
    ) -> Scheduler {
        let (shard, records) = (Rc::clone(shard), Rc::clone(records));
        Scheduler {
            shard,
            log,
            records,
            machine: RefCell::new(machine),
            counted: Default::default(),
            copied_start: Default::default(),
            copies: Default::default(),
        }
    }

    pub fn waiting(&self) -> usize {
        self.counted.get()
    }

    /// The encoded progress for the state log, for a leader in this epoch.
    pub fn progress(&self, epoch: i32) -> Vec<u8> {
        self.machine.borrow().progress().encode(epoch)
    }

    /// Adopts the progress that the source of a mirror had when its log began at `start`. Both logs must
    /// already have the records that the source has moved.
    pub fn copy(&self, progress: Progress, start: i64) {
        if !self.is_copy() {
            return;
        }
        if *self.machine.borrow().progress() != progress {
            self.machine.replace(Schedule::new(progress, |_| i64::MAX));
            self.copies.update(|(made, saved)| (made + 1, saved));
        }
        self.copied_start.set(start);
    }

    /// Whether the progress that was last copied is committed.
    pub fn has_saved_copy(&self) -> bool {
        let (made, saved) = self.copies.get();
        made == saved
    }

    /// Whether a mirror writes to the partition. Its source delivers the records then.
    fn is_copy(&self) -> bool {
        self.log.config().is_imported || self.records.config().is_imported
    }

    /// Commits the progress that was last copied, and removes the records that the source has removed.
    async fn save_copy(&self, save: impl AsyncFn() -> Result<(), ErrorKind>) -> Result<(), QueueError> {
        let (start, (seen, _)) = (self.copied_start.get(), self.copies.get());
        if !self.has_saved_copy() {
            save().await?;
            self.copies.update(|(made, _)| (made, seen));
        }
        if self.log.start_offset() < start {
            self.log.advance_start(start);
        }
        sleep(MIRROR_FETCH_WAIT / 2).await;
        Ok(())
    }

    fn log_of(&self, target: Target) -> &Rc<Partition> {
        if target == Target::Records { &self.records } else { &self.log }
    }

    /// Runs until it is dropped. `save` commits the progress.
    pub async fn run(&self, epoch: i32, save: impl AsyncFn() -> Result<(), ErrorKind>) {
        let (mut is_saved, mut trouble) = (true, String::new());
        loop {
            let Err(error) = self.step(epoch, &save, &mut is_saved).await else { continue };
            if !error.is_passing() && std::mem::replace(&mut trouble, error.to_string()) != trouble {
                let (topic, partition) = (self.records.topic_name(), self.records.id().partition);
                tracing::warn!(%topic, partition, %error, "scheduled records cannot be delivered now; they wait");
            }
            sleep(if error.is_passing() { PEER_RETRY_AFTER } else { DISK_RETRY_AFTER }).await;
        }
    }

    /// Moves one batch, or waits until there may be one.
    async fn step(
        &self,
        epoch: i32,
        save: impl AsyncFn() -> Result<(), ErrorKind>,
        is_saved: &mut bool,
    ) -> Result<(), QueueError> {
        if self.is_copy() || !self.has_saved_copy() {
            return self.save_copy(save).await;
        }
        let open = self.machine.borrow().open_move();
        if let Some(open) = open {
            let is_committed = self.is_in_log(open).await?;
            self.machine.borrow_mut().end(is_committed);
            *is_saved = false;
        }
        let grown = self.log.changed();
        self.scan().await?;
        if let Some((target, batch)) = self.begin_move().await? {
            *is_saved = false;
            save().await?;
            acknowledged(append_scheduled(&self.shard, self.log_of(target), &batch, epoch).await?).await?;
            self.machine.borrow_mut().end(true);
            return Ok(());
        }
        if !*is_saved {
            save().await?;
            *is_saved = true;
            return Ok(());
        }
        self.log.advance_start(self.machine.borrow().start());
        let left_ms =
            self.machine.borrow().next_due_ms().map(|due_ms| due_ms.saturating_sub(wall_clock_ms()).max(0));
        match left_ms {
            // The wall clock may jump.
            Some(ms) => _ = timeout(Duration::from_millis(QUEUE_TICK_WITHIN_MS.min(ms as u64)), grown).await,
            None => grown.await,
        }
        Ok(())
    }

    /// Reads the records that were committed since the last call.
    async fn scan(&self) -> Result<(), ReadError> {
        let end = self.log.high_watermark();
        let wanted =
            || self.machine.borrow().wanted(wall_clock_ms()).map(|from| from.max(self.log.start_offset()));
        while let Some(from) = wanted().filter(|from| *from < end) {
            for batch in self.log.read(from, DELIVERY_BYTES).await?.batches {
                let header = header_of(&batch);
                let records = RecordIter::new(&header, records_section(&batch)).flatten();
                let waiting =
                    records.map(|one| Waiting { due_ms: due_ms(&one), offset: one.offset(&header) });
                self.machine.borrow_mut().scan(waiting, header.next_offset());
            }
            self.count(self.machine.borrow().waiting());
            yield_now().await;
        }
        self.count(self.machine.borrow().waiting());
        Ok(())
    }

    fn count(&self, waiting: usize) {
        self.shard.scheduled().update(|all| all + waiting - self.counted.replace(waiting));
    }

    /// Begins to move the due records, or else the stragglers. Returns their batch.
    async fn begin_move(&self) -> Result<Option<(Target, Bytes)>, QueueError> {
        let now_ms = wall_clock_ms();
        let mut offsets =
            Vec::from_iter(self.machine.borrow().due(now_ms).take(MOVED_TOGETHER).map(|due| due.offset));
        let target = if offsets.is_empty() { Target::Schedule } else { Target::Records };
        if offsets.is_empty() && self.log.stored_bytes() > shortened(LONG_BYTES, LONG_BYTES_IN_TESTS) {
            offsets.extend(self.machine.borrow().stragglers().take(MOVED_TOGETHER));
        }
        if offsets.is_empty() {
            return Ok(None);
        }
        if target == Target::Schedule {
            reached("stragglers of a schedule moved");
        }
        let open = Move { id: random_u64(), target, from: self.log_of(target).log_end() };
        let (batch, records) = self.batch_of(open, offsets, now_ms).await?;
        self.machine.borrow_mut().begin(open, records, now_ms);
        Ok(Some((target, batch)))
    }

    /// A batch with the records at the first of these offsets, and those records.
    async fn batch_of(
        &self,
        open: Move,
        offsets: Vec<i64>,
        now_ms: i64,
    ) -> Result<(Bytes, Vec<Waiting>), QueueError> {
        let (id, most) = (mark_of(open), DELIVERY_BYTES.min(self.records.config().max_batch_bytes as usize));
        let (mut builder, mut moved) = (BatchBuilder::new(MAX_BATCH_BYTES), Vec::new());
        let mut current: Option<IndexedBatch> = None;
        for offset in offsets {
            let has_it =
                |one: &IndexedBatch| (one.header().base_offset..one.header().next_offset()).contains(&offset);
            let batch = match current.take().filter(has_it) {
                Some(batch) => current.insert(batch),
                None => current.insert(self.read(offset).await?),
            };
            let record = batch.records_from(offset).next().expect("a schedule log is not compacted");
            let due_ms = due_ms(&record);
            let timestamp =
                if due_ms < now_ms - LATE_MS || open.target == Target::Schedule { now_ms } else { due_ms };
            // Of the schedule headers, keep only the last due time. The id of this move replaces older ids.
            let is_own =
                |header: &Header<'_>| ![DELIVER_AT, SCHEDULED].map(str::as_bytes).contains(&header.key);
            let own = record.headers.into_iter().filter(is_own);
            let headers = own.chain(due_header(&record)).chain([Header::new(SCHEDULED, id.as_bytes())]);
            if !moved.is_empty()
                && builder.len_with(timestamp, record.key, record.value, headers.clone()) > most
            {
                break;
            }
            builder
                .push(timestamp, record.key, record.value, headers)
                .map_err(|_| ErrorKind::BatchTooLarge)?;
            moved.push(Waiting { due_ms, offset });
        }
        Ok((builder.finish_plain(), moved))
    }

    async fn read(&self, offset: i64) -> Result<IndexedBatch, ReadError> {
        yield_now().await;
        let read = self.log.read(offset, 1).await?;
        IndexedBatch::new(&read.batches[0]).map_err(|reason| ReadError::Corrupt { offset, reason })
    }

    /// Whether the batch of a move is in its log. It is on stable storage then.
    async fn is_in_log(&self, open: Move) -> Result<bool, QueueError> {
        reached("open move of a schedule searched");
        let (log, id) = (self.log_of(open.target), mark_of(open));
        let (mut next, end) = (open.from, log.log_end());
        while self.shard.committed(log).durable_end.min(log.high_watermark()) < end {
            let _ = timeout(PEER_RETRY_AFTER, log.changed()).await;
        }
        while next.max(log.start_offset()) < end {
            let read = log.read(next.max(log.start_offset()), DELIVERY_BYTES).await?;
            let is_moved = |batch: &Bytes| {
                let header = header_of(batch);
                let is_plain = header.compression() == Some(Compression::None);
                let first =
                    is_plain.then(|| RecordIter::new(&header, records_section(batch)).next()).flatten();
                first
                    .into_iter()
                    .flatten()
                    .flat_map(|one| one.headers)
                    .any(|one| one == Header::new(SCHEDULED, id.as_bytes()))
            };
            if read.batches.iter().any(is_moved) {
                return Ok(true);
            }
            next = read.next_offset;
            yield_now().await;
        }
        Ok(false)
    }
}

/// The value of the header that the records of a move get.
fn mark_of(open: Move) -> String {
    format!("{:016x}", open.id)
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.count(0);
    }
}
