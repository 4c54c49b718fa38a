//! Reads the records of a queue: once for the machine, and again for each delivery.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::FutureExt;
use ringlog_broker_base::limits::{DELIVERY_BYTES, MAX_CHECK_STEPS, WHOLE_JOB_BATCH_BYTES};
use ringlog_broker_base::metadata::group_config::GroupConfig;
use ringlog_protocol::batch::excerpt::IndexedBatch;
use ringlog_protocol::batch::{BatchHeader, Compression};
use ringlog_protocol::limits::MAX_BATCH_BYTES;
use ringlog_queue::{Found, Piece};
use ringlog_reactor::marks::mutant;
use ringlog_reactor::random_u64;
use ringlog_storage::{AbortedTransaction, Partition, ReadBatches, ReadError};

use crate::ops::partitions::readable_end;
use crate::ops::record_checks::on_worker;

/// The log of a queue.
pub(super) struct Records {
    log: Rc<Partition>,
    has_key_order: bool,
    is_committed: bool,
    /// The seed for the hashes of keys, so that a producer cannot choose keys that block each other.
    seed: u64,
    /// The batch that workers take their records from. The batch is a copy, because a slice would pin log
    /// memory.
    current: RefCell<Option<Rc<IndexedBatch>>>,
}

/// What the machine must know about a batch.
pub(super) enum Scanned {
    /// The batch has no records for workers.
    Nothing,
    /// The batch has a record at each offset, and their keys do not matter.
    Full,
    Indexed(Rc<IndexedBatch>),
}

pub(super) fn header_of(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).expect("the storage returns whole batches")
}

impl Records {
    pub fn new(log: &Rc<Partition>, config: &GroupConfig) -> Records {
        let (has_key_order, is_committed) = (config.has_key_order, config.reads_committed);
        Records {
            log: Rc::clone(log),
            has_key_order,
            is_committed,
            seed: random_u64(),
            current: RefCell::default(),
        }
    }

    pub fn log(&self) -> &Rc<Partition> {
        &self.log
    }

    /// The offset after the last record that workers may get.
    pub fn end(&self) -> i64 {
        readable_end(&self.log, self.is_committed)
    }

    /// Frees the memory that only a busy queue needs.
    pub fn rest(&self) {
        self.current.take();
    }

    /// Reads the batches from the first of these offsets on. Batches after the last offset may be left out.
    pub async fn batches(&self, offsets: Range<i64>) -> Result<Vec<Bytes>, ReadError> {
        Ok(self.batches_and_aborted(offsets).await?.0)
    }

    /// Returns the batches, and also their aborted transactions, if workers get only committed records.
    pub async fn batches_and_aborted(
        &self,
        offsets: Range<i64>,
    ) -> Result<(Vec<Bytes>, Vec<AbortedTransaction>), ReadError> {
        let most = if offsets.end - offsets.start > 1 { DELIVERY_BYTES } else { 1 };
        let mut found = ReadBatches::default();
        if offsets.start < self.log.start_offset()
            || self.log.try_read_into(&mut found, offsets.clone(), most).is_none()
        {
            found = self.log.read(offsets.start, most).await?;
        }
        let aborted = if self.is_committed { self.log.aborted_in(offsets.start, &found) } else { Vec::new() };
        Ok((found.batches, aborted))
    }

    pub async fn scan(
        &self,
        header: &BatchHeader,
        batch: Bytes,
        aborted: &[AbortedTransaction],
    ) -> Result<Scanned, ReadError> {
        let is_left_out = aborted.iter().any(|one| one.has(header)) && !mutant("aborted-delivered");
        Ok(match header.record_count {
            count if count == 0 || header.is_control() || is_left_out => Scanned::Nothing,
            count if count - 1 == header.last_offset_delta && !self.has_key_order => Scanned::Full,
            _ => Scanned::Indexed(self.indexed(header, batch).await?),
        })
    }

    /// The records of a batch from this offset on, for the machine.
    pub fn found<'a>(&'a self, batch: &'a IndexedBatch, from: i64) -> impl Iterator<Item = Found> + 'a {
        let hash = |key: &[u8]| {
            let mut hasher = DefaultHasher::new();
            (self.seed, key).hash(&mut hasher);
            hasher.finish()
        };
        batch
            .records_from(from)
            .map(move |one| Found { offset: one.offset(batch.header()), key: one.key.map(hash) })
    }

    /// The record at an offset, if the log has one for workers there.
    pub async fn find(&self, offset: i64) -> Result<Option<Found>, ReadError> {
        let is_in_log = || (self.log.start_offset()..self.end()).contains(&offset);
        if !is_in_log() {
            return Ok(None);
        }
        let (batches, aborted) = match self.batches_and_aborted(offset..offset + 1).await {
            Err(_) if !is_in_log() => return Ok(None),
            read => read?,
        };
        let Some(batch) = batches.into_iter().next() else { return Ok(None) };
        Ok(match self.scan(&header_of(&batch), batch, &aborted).await? {
            Scanned::Nothing => None,
            Scanned::Full => Some(Found { offset, key: None }),
            Scanned::Indexed(batch) => {
                self.found(&batch, offset).next().filter(|found| found.offset == offset)
            }
        })
    }

    /// Whether compaction has removed all records of these pieces from their batches.
    pub async fn are_all_removed(&self, pieces: &[Piece], batches: &[Bytes]) -> bool {
        if self.log.config().compaction.is_none() {
            return false;
        }
        for batch in batches {
            let header = header_of(batch);
            let has_wanted = |one: Rc<IndexedBatch>| {
                within(pieces, header.base_offset..header.next_offset()).any(|wanted| {
                    self.found(&one, wanted.start).next().is_some_and(|found| found.offset < wanted.end)
                })
            };
            let is_full = header.record_count - 1 == header.last_offset_delta;
            if is_full
                || header.record_count > 0
                    && self.indexed(&header, batch.clone()).await.ok().is_none_or(has_wanted)
            {
                return false;
            }
        }
        true
    }

    /// The records of a batch, decompressed.
    pub async fn indexed(&self, header: &BatchHeader, batch: Bytes) -> Result<Rc<IndexedBatch>, ReadError> {
        if let Some(current) = self.current_with(header.base_offset) {
            return Ok(current);
        }
        let is_quick = header.compression() == Some(Compression::None)
            && header.record_count as usize <= MAX_CHECK_STEPS
            && batch.len() <= 4 * DELIVERY_BYTES;
        let indexed =
            if is_quick { IndexedBatch::new(&batch) } else { on_worker(batch, IndexedBatch::new).await };
        let indexed =
            Rc::new(indexed.map_err(|reason| ReadError::Corrupt { offset: header.base_offset, reason })?);
        self.current.replace(Some(Rc::clone(&indexed)).filter(|one| one.bytes() <= 2 * MAX_BATCH_BYTES));
        Ok(indexed)
    }

    fn current_with(&self, offset: i64) -> Option<Rc<IndexedBatch>> {
        let has_it =
            |one: &Rc<IndexedBatch>| (one.header().base_offset..one.header().next_offset()).contains(&offset);
        self.current.borrow().clone().filter(has_it)
    }

    /// Reads batches with the records of the first pieces, about [`DELIVERY_BYTES`]. Also returns the offset
    /// up to which they cover the pieces. The batches end at a record that is still being loaded from the
    /// object store, so there may be none.
    pub async fn read(&self, pieces: &[Piece]) -> Result<(Vec<Bytes>, i64), ReadError> {
        let (mut batches, mut bytes, mut end) = (Vec::new(), 0, 0);
        let mut ahead = Vec::<Bytes>::new().into_iter();
        while let Some(wanted) = within(pieces, end..i64::MAX).next().filter(|_| bytes < DELIVERY_BYTES) {
            // A small excerpt needs no read. The excerpt of a compressed batch may be larger than any batch.
            let excerpt = self.current_with(wanted.start).filter(|one| one.bytes() <= MAX_BATCH_BYTES);
            let batch = match excerpt {
                Some(current) => excerpt_of(&current, pieces),
                None => {
                    let has_wanted = |batch: &Bytes| header_of(batch).next_offset() > wanted.start;
                    let batch = match ahead.find(has_wanted) {
                        Some(batch) => batch,
                        None => {
                            if self.is_loading(&wanted) {
                                break;
                            }
                            ahead = self.batches(wanted).await?.into_iter();
                            ahead.next().expect("the log has a batch for each offset that was read")
                        }
                    };
                    self.shortened(batch, pieces).await?
                }
            };
            (bytes, end) = (bytes + batch.len(), header_of(&batch).next_offset());
            batches.push(batch);
        }
        Ok((batches, end))
    }

    /// Whether [`Records::batches`] would wait for the object store. If so, this requests the batches from
    /// the store.
    pub fn is_loading(&self, offsets: &Range<i64>) -> bool {
        self.log.is_remote(offsets.start) && self.batches(offsets.clone()).now_or_never().is_none()
    }

    /// A batch, or an excerpt if the pieces have less than a quarter of its records.
    async fn shortened(&self, batch: Bytes, pieces: &[Piece]) -> Result<Bytes, ReadError> {
        let header = header_of(&batch);
        let wanted: i64 =
            within(pieces, header.base_offset..header.next_offset()).map(|one| one.end - one.start).sum();
        if batch.len() <= WHOLE_JOB_BATCH_BYTES || 4 * wanted >= i64::from(header.record_count) {
            return Ok(batch);
        }
        let excerpt = excerpt_of(&*self.indexed(&header, batch.clone()).await?, pieces);
        Ok(if excerpt.len() < batch.len() { excerpt } else { batch })
    }
}

fn excerpt_of(batch: &IndexedBatch, pieces: &[Piece]) -> Bytes {
    batch.excerpt(within(pieces, batch.header().base_offset..batch.header().next_offset()))
}

/// The offsets of the pieces that are in a range.
fn within(pieces: &[Piece], Range { start, end }: Range<i64>) -> impl Iterator<Item = Range<i64>> {
    let from_there = &pieces[pieces.partition_point(|piece| piece.offsets.end <= start)..];
    let before_end = from_there.iter().take_while(move |piece| piece.offsets.start < end);
    before_end.map(move |piece| piece.offsets.start.max(start)..piece.offsets.end.min(end))
}
