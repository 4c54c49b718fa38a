//! The log with the state of a coordinator, or with that of the queues of a partition. For a coordinator, the
//! last record with a key counts.
//!
//! Invariants:
//! - A coordinator appends only while its node leads the log in the epoch in which it has read it.
//! - The log begins with a snapshot of the whole state when it is much longer than one.
//! - A record that this version does not know stays in the log: a later version may have written it, and may
//!   come back. A later record with the same key replaces it, as any other.
//!
//! Tested by `a_long_log_of_groups_begins_again_with_a_snapshot`, `a_known_record_replaces_an_unknown_one`
//! and `a_snapshot_has_the_newest_records_that_this_version_does_not_know`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_base::limits::END_KNOWN_WITHIN;
use ringlog_broker_control::inside::ByBroker;
use ringlog_protocol::Ack;
use ringlog_protocol::batch::{BatchBuilder, BatchHeader, Record, RecordIter, records_section};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Notified, Notify, boxed, oneshot, timeout, wall_clock_ms};
use ringlog_storage::{Partition, PartitionId};

use super::append::{StoredLater, append_own};
use super::error::ErrorKind;
use super::owners::led;
use super::produce::{Batch, Checks, Produce, ProduceError, Produced, produce_anywhere};
use crate::shard::acks::AckSink;
use crate::shard::state::Shard;

/// The most bytes of one read.
const READ_BYTES: usize = 1 << 20;
/// The most bytes of records in one batch.
pub const BATCH_BYTES: usize = 256 << 10;

/// If a log has more bytes of unknown records than this, it is not shortened. It may be a user's topic from
/// an early version that has the name of such a log.
const UNKNOWN_BYTES: usize = 1 << 20;

/// A key and its value. A tombstone (no value) deletes the key.
pub type StateRecord = (Vec<u8>, Option<Vec<u8>>);

/// Records that are in the log. Until they are durable, or this is dropped, no snapshot is written.
pub struct Appended<'a> {
    log: &'a StateLog,
    batches: Vec<StoredLater>,
    bytes: usize,
}

/// The log with the state of a coordinator.
pub struct StateLog {
    shard: Rc<Shard>,
    log: Rc<Partition>,
    /// The epoch in which this node leads the log.
    epoch: i32,
    /// Writes that are not durable yet.
    writes: Cell<usize>,
    /// This channel is closed when the last call of [`StateLog::write`] has returned.
    last_write: Cell<Option<oneshot::Receiver<()>>>,
    /// A snapshot is being written, so other writes wait.
    is_in_snapshot: Cell<bool>,
    /// Bytes of the last snapshot, and bytes that were written since.
    written: Cell<(usize, usize)>,
    /// Where the last snapshot begins.
    snapshot_at: Cell<i64>,
    changed: Notify,
    unknown: RefCell<Unknown>,
}

/// The newest records with keys that this version does not know.
#[derive(Default)]
struct Unknown {
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

impl StateLog {
    /// A log that this node leads now.
    pub fn new(shard: &Rc<Shard>, log: Rc<Partition>) -> StateLog {
        StateLog {
            shard: Rc::clone(shard),
            epoch: log.leader_epoch(),
            log,
            writes: Cell::new(0),
            last_write: Cell::new(None),
            is_in_snapshot: Cell::new(false),
            written: Cell::new((0, 0)),
            snapshot_at: Cell::new(0),
            changed: Notify::new(),
            unknown: RefCell::default(),
        }
    }

    /// The shard of the coordinator.
    pub fn shard(&self) -> &Rc<Shard> {
        &self.shard
    }

    /// The partition that has the log.
    pub fn id(&self) -> PartitionId {
        self.log.id()
    }

    /// The leader epoch of the coordinator.
    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    /// Whether this node still leads the log in the same epoch.
    pub fn is_current(&self) -> bool {
        // A failback ends the role for a moment, also on a node that is alone.
        led(ByBroker, &self.shard, self.log.id()).is_ok()
            && self.log.role().leader_epoch() == Some(self.epoch)
    }

    /// Resolves when a write has ended, or [`StateLog::notify`] was called.
    pub fn changed(&self) -> Notified {
        self.changed.notified()
    }

    /// Resolves when the log has changed, or is deleted.
    pub fn log_changed(&self) -> Notified {
        self.log.changed()
    }

    /// Wakes the tasks that wait for a change.
    pub fn notify(&self) {
        self.changed.notify_all();
    }

    /// Reads the whole log. Records of the last leader that are not committed yet will be, so this waits for
    /// them. `see` returns whether it knows a record.
    ///
    /// # Errors
    /// If the log cannot be read now.
    pub async fn read(&self, mut see: impl FnMut(&Record<'_>) -> bool) -> Result<(), ErrorKind> {
        let end = self.log.log_end();
        let committed = async {
            loop {
                let changed = self.log.changed();
                if self.log.high_watermark() >= end {
                    return;
                }
                changed.await;
            }
        };
        timeout(END_KNOWN_WITHIN, committed).await.map_err(|_| ErrorKind::CoordinatorNotAvailable)?;
        let mut next = self.log.start_offset();
        while next < end {
            let read = self.log.read(next, READ_BYTES).await.map_err(|error| {
                tracing::error!(%error, log = %self.log.id(), "the state of a coordinator cannot be read");
                ErrorKind::CoordinatorNotAvailable
            })?;
            for batch in &read.batches {
                let header = BatchHeader::parse(batch).expect("the storage returns whole batches");
                for record in RecordIter::new(&header, records_section(batch)).flatten() {
                    let is_known = see(&record);
                    self.unknown.borrow_mut().read(&record, is_known);
                }
            }
            self.note_written(read.bytes);
            next = read.next_offset;
        }
        if self.unknown.borrow().bytes > 0 {
            tracing::warn!(log = %self.log.id(), "the log of a coordinator has records that this version does not know; they stay there");
        }
        reached("state of a coordinator read from its log");
        Ok(())
    }

    fn note_written(&self, bytes: usize) {
        let (snapshot, later) = self.written.get();
        self.written.set((snapshot, later + bytes));
    }

    /// Writes records, and waits until they are durable. Such writes return in the order of the log, so their
    /// callers change the state in that order.
    #[boxed]
    pub async fn write(&self, records: Vec<StateRecord>) -> Result<(), ErrorKind> {
        let appended = self.append(records).await?;
        let (_until_return, returned) = oneshot::channel();
        if let Some(earlier) = self.last_write.replace(Some(returned)) {
            earlier.await;
        }
        appended.durable().await.map(drop)
    }

    /// Appends records. They become durable later.
    pub async fn append(&self, records: Vec<StateRecord>) -> Result<Appended<'_>, ErrorKind> {
        while self.is_in_snapshot.get() {
            self.changed.notified().await;
        }
        let keys = records.iter().map(|(key, _)| key);
        let replaced: Vec<_> =
            keys.filter(|key| self.unknown.borrow().records.contains_key(*key)).cloned().collect();
        let appended = self.append_now(records).await?;
        replaced.iter().for_each(|key| self.unknown.borrow_mut().note(key, None));
        Ok(appended)
    }

    /// Whether a batch may be appended in place, while `own` such batches are not durable yet. Other writers
    /// change the state only when their task runs, so a later batch in place would overtake them.
    pub fn takes_in_place(&self, own: usize) -> bool {
        let is_alone = self.writes.get() == own || mutant("in-place-commit-beside-writes");
        is_alone && !self.is_in_snapshot.get() && self.unknown.borrow().bytes == 0 && self.is_current()
    }

    /// Appends a batch without waiting. `None`: that is not possible. Otherwise `sink` is notified later, and
    /// must call [`StateLog::ended`]. The caller has just asked [`StateLog::takes_in_place`].
    pub fn append_in_place(
        &self,
        batch: &[u8],
        sink: &Rc<impl AckSink + 'static>,
        ticket: u64,
    ) -> Option<()> {
        assert_eq!(self.log.leader_epoch(), self.epoch, "the coordinator has read the log in this epoch");
        assert!(!self.is_in_snapshot.get(), "the snapshot would not have this batch");
        let args = Produce {
            ack: Ack::Disk,
            batch: Batch::Received(batch),
            verdict: None,
            may_begin: false,
            is_conditional: false,
            checks: Checks::default(),
        };
        match produce_anywhere(&self.shard, &self.log, args, sink, ticket).ok()? {
            Produced::NoRoom(_) | Produced::Unchecked(_) => return None,
            Produced::WhenCommitted => {}
            Produced::Acked { .. } | Produced::Unasked => unreachable!("the batch is not durable yet"),
        }
        self.writes.set(self.writes.get() + 1);
        Some(())
    }

    /// Notes that a write has ended, and that `bytes` of its bytes are durable.
    pub fn ended(&self, bytes: usize) {
        self.note_written(bytes);
        self.writes.set(self.writes.get().checked_sub(1).expect("each write ends once"));
        self.notify();
    }

    async fn append_now(&self, records: Vec<StateRecord>) -> Result<Appended<'_>, ErrorKind> {
        self.writes.set(self.writes.get() + 1);
        let mut appended = Appended { log: self, batches: Vec::new(), bytes: 0 };
        // If another node has led the log since, this coordinator's state is stale.
        if !self.is_current() {
            return Err(ErrorKind::NotCoordinator);
        }
        let mut batches = Vec::new();
        let mut builder = BatchBuilder::new(MAX_BATCH_BYTES);
        for (key, value) in records {
            let bytes = key.len() + value.as_ref().map_or(0, Vec::len);
            if !builder.is_empty() && builder.len() + bytes > BATCH_BYTES {
                batches.push(builder.finish_plain());
            }
            let pushed = builder.push(wall_clock_ms(), Some(&key), value.as_deref(), []);
            // The record is too large for a batch: the subscriptions of a group's members are too long.
            pushed.map_err(|_| ErrorKind::Internal)?;
        }
        if !builder.is_empty() {
            batches.push(builder.finish_plain());
        }
        appended.bytes = batches.iter().map(Bytes::len).sum();
        for batch in &batches {
            assert_eq!(self.log.leader_epoch(), self.epoch, "`append` refuses a batch in a later epoch");
            let new = append_own(&self.shard, &self.log, batch).await;
            appended.batches.push(new.map_err(|error| not_stored(&error))?);
        }
        Ok(appended)
    }

    /// Writes a snapshot of the whole state, and starts the log there. That happens when the bytes written
    /// since the last snapshot exceed twice its size plus `most`.
    pub async fn shorten(&self, most: usize, state: impl FnOnce() -> Vec<StateRecord>) {
        let (snapshot, later) = self.written.get();
        // A snapshot would have to contain all unknown records.
        let keeps_all = self.unknown.borrow().bytes > UNKNOWN_BYTES;
        if later > most + 2 * snapshot && !keeps_all && !self.is_in_snapshot.replace(true) {
            // A write that is not durable yet could otherwise come before an older value.
            while self.writes.get() > 0 {
                self.changed.notified().await;
            }
            let stored = async {
                let records = self.unknown.borrow().after(state());
                let snapshot = self.append_now(records).await?;
                let bytes = snapshot.bytes;
                Ok::<_, ErrorKind>((snapshot.durable().await?, bytes))
            };
            match stored.await {
                Ok((first, bytes)) => {
                    reached("state of a coordinator written as a snapshot");
                    self.written.set((bytes, 0));
                    self.snapshot_at.set(first);
                }
                // After a failure, the next snapshot waits until the log has grown again.
                Err(_) => self.written.set((snapshot, 0)),
            }
            self.is_in_snapshot.set(false);
            self.notify();
        }
        if self.log.start_offset() < self.snapshot_at.get() {
            self.log.advance_start(self.snapshot_at.get());
        }
    }
}

impl Unknown {
    /// Appends the unknown records to the `known` records of a snapshot.
    fn after(&self, mut known: Vec<StateRecord>) -> Vec<StateRecord> {
        known.extend(self.records.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
        known
    }

    fn read(&mut self, record: &Record<'_>, is_known: bool) {
        self.note(record.key.unwrap_or_default(), record.value.filter(|_| !is_known));
    }

    fn note(&mut self, key: &[u8], value: Option<&[u8]>) {
        if self.bytes > UNKNOWN_BYTES {
            return;
        }
        let before = match value {
            Some(value) => {
                self.bytes += key.len() + value.len();
                self.records.insert(key.to_vec(), value.to_vec())
            }
            None => self.records.remove(key),
        };
        self.bytes -= before.map_or(0, |value| key.len() + value.len());
        if self.bytes > UNKNOWN_BYTES {
            // The log is not shortened any more, so the unknown records need not stay in memory.
            self.records.clear();
        }
    }
}

impl Appended<'_> {
    /// Whether the records went into the journal of the core just now. Then everything that goes there later
    /// is durable only after them.
    pub fn is_in_journal(&self) -> bool {
        // A refusal is known at once.
        self.batches.iter().all(StoredLater::is_empty) && !self.log.log.is_written_directly()
    }

    /// Waits until the records are durable. Returns the offset of the first one.
    pub async fn durable(mut self) -> Result<i64, ErrorKind> {
        let mut first = None;
        for batch in std::mem::take(&mut self.batches) {
            let stored = batch.recv().await.ok_or(ErrorKind::NotCoordinator)?;
            let stored = stored.map_err(|error| not_stored(&error.into()))?;
            first = first.or(Some(stored.base_offset));
        }
        self.log.note_written(self.bytes);
        Ok(first.unwrap_or(0))
    }
}

fn not_stored(error: &ProduceError) -> ErrorKind {
    tracing::debug!(%error, "the state of a coordinator cannot be stored");
    ErrorKind::CoordinatorNotAvailable
}

impl Drop for Appended<'_> {
    fn drop(&mut self) {
        self.log.ended(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(unknown: &mut Unknown, key: &[u8], value: Option<&[u8]>) {
        let mut builder = BatchBuilder::new(usize::MAX);
        builder.push(0, Some(key), value, []).unwrap();
        let batch = builder.finish_plain();
        let header = BatchHeader::parse(&batch).unwrap();
        let mut records = RecordIter::new(&header, records_section(&batch));
        unknown.read(&records.next().unwrap().unwrap(), value == Some(b"known"));
    }

    #[test]
    fn a_snapshot_has_the_newest_records_that_this_version_does_not_know() {
        let mut unknown = Unknown::default();
        for (key, value) in [("a", Some("1")), ("b", Some("2")), ("a", Some("3")), ("b", None), ("c", None)] {
            note(&mut unknown, key.as_bytes(), value.map(str::as_bytes));
        }
        let known = (b"known".to_vec(), None);
        assert_eq!(unknown.after(vec![known.clone()]), [known, (b"a".to_vec(), Some(b"3".to_vec()))]);
        assert_eq!(unknown.bytes, 2);
    }

    #[test]
    fn a_known_record_replaces_an_unknown_one() {
        let mut unknown = Unknown::default();
        note(&mut unknown, b"a", Some(b"of a later version"));
        note(&mut unknown, b"a", Some(b"known"));
        assert_eq!((unknown.after(Vec::new()), unknown.bytes), (Vec::new(), 0));
    }

    #[test]
    fn a_log_with_too_many_unknown_records_is_not_shortened() {
        let mut unknown = Unknown::default();
        for key in ["a", "b", "c"] {
            note(&mut unknown, key.as_bytes(), Some(&vec![0; UNKNOWN_BYTES / 2]));
        }
        assert!(unknown.bytes > UNKNOWN_BYTES && unknown.records.is_empty());
    }
}
