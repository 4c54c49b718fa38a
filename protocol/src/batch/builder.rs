//! Writes record batches into one growing buffer, without an allocation for each record.
//!
//! Invariant: the buffer is empty, or has room for the header followed by whole records. It is never longer
//! than the builder's limit.

use std::convert::Infallible;

use bytes::{BufMut, Bytes, BytesMut};

use super::header::{
    ATTRIBUTES, BatchHeader, CONTROL_BIT, Compression, HEADER_BYTES, LENGTH_FROM, TRANSACTIONAL_BIT, crc_of,
};
use super::producer::ProducerStamp;
use super::record::Header;
use super::varint::{len_i32, len_i64, put_i32, put_i64};
use crate::limits::MAX_BATCH_BYTES;

/// Why a record was not added. The builder is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PushError {
    /// The record does not fit. Finish the batch, and add the record to the next one.
    #[error("the batch is full")]
    Full,
    /// The record does not fit into an empty batch either.
    #[error("a record that makes a batch of {bytes} bytes is over the limit of {limit} bytes")]
    RecordTooLarge {
        /// The size of a batch with only this record.
        bytes: usize,
        /// The builder's limit.
        limit: usize,
    },
}

/// Builds one batch after another.
#[derive(Debug)]
pub struct BatchBuilder {
    buf: BytesMut,
    max_bytes: usize,
    records: i32,
    base_timestamp: i64,
    max_timestamp: i64,
    producer: Option<ProducerStamp>,
    /// The attributes other than the compression.
    kind: i16,
    base_offset: i64,
}

impl BatchBuilder {
    /// Creates a builder for batches of at most `max_bytes`, with header and before compression. The highest
    /// limit is [`MAX_BATCH_BYTES`].
    pub fn new(max_bytes: usize) -> BatchBuilder {
        BatchBuilder {
            buf: BytesMut::new(),
            max_bytes: max_bytes.min(MAX_BATCH_BYTES),
            records: 0,
            base_timestamp: 0,
            max_timestamp: 0,
            producer: None,
            kind: 0,
            base_offset: 0,
        }
    }

    /// Allocates `bytes` for the first batch, so that the buffer does not have to grow up to that size.
    pub fn with_room(mut self, bytes: usize) -> BatchBuilder {
        self.buf.reserve(bytes.min(self.max_bytes));
        self
    }

    /// Sets the idempotent producer whose stamp the next batches get.
    pub fn set_producer(&mut self, producer: Option<ProducerStamp>) {
        self.producer = producer;
    }

    /// Sets the expected base offset of the next batch. The broker writes the right one in any case.
    pub fn set_base_offset(&mut self, offset: i64) {
        self.base_offset = offset;
    }

    /// Marks the next batches as a part of their producer's transaction.
    pub fn set_transactional(&mut self) {
        self.kind = TRANSACTIONAL_BIT;
    }

    /// Marks the next batches as control batches, which end their producer's transaction.
    pub(super) fn set_control(&mut self) {
        self.kind = TRANSACTIONAL_BIT | CONTROL_BIT;
    }

    /// Adds a record, and returns its offset delta. `headers` is iterated twice; pass `[]` for none.
    pub fn push<'h, H>(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: H,
    ) -> Result<i32, PushError>
    where
        H: IntoIterator<Item = Header<'h>> + Clone,
    {
        let size = self.record_size(timestamp_ms, key, value, headers.clone());
        let grown = self.len() + size.framed();
        if grown > self.max_bytes {
            return Err(self.refusal(grown));
        }
        if self.records == 0 {
            self.buf.reserve(grown);
            self.buf.put_bytes(0, HEADER_BYTES);
            self.base_timestamp = timestamp_ms;
            self.max_timestamp = timestamp_ms;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp_ms);
        let offset_delta = self.records;
        let times = (timestamp_ms.wrapping_sub(self.base_timestamp), offset_delta);
        write_record(&mut self.buf, size, times, key, value, headers);
        self.records += 1;
        Ok(offset_delta)
    }

    /// The size of the batch now, before compression: [`HEADER_BYTES`] without records.
    pub fn len(&self) -> usize {
        self.buf.len().max(HEADER_BYTES)
    }

    /// The size of the batch if this record is added.
    pub fn len_with<'h, H>(
        &self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: H,
    ) -> usize
    where
        H: IntoIterator<Item = Header<'h>>,
    {
        self.len() + self.record_size(timestamp_ms, key, value, headers).framed()
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// The number of records.
    pub fn record_count(&self) -> i32 {
        self.records
    }

    /// Takes the batch, uncompressed. The builder is then empty and can be used for the next one.
    ///
    /// # Panics
    /// If there are no records, because a batch cannot be empty.
    pub fn finish_plain(&mut self) -> Bytes {
        let plain: Result<Bytes, Infallible> = self.finish(Compression::None, |_| Ok(Vec::new()));
        match plain {
            Ok(batch) => batch,
            Err(never) => match never {},
        }
    }

    /// Takes the batch, with its records compressed by `compress`, which is not called for
    /// [`Compression::None`]. Records that do not get smaller are stored uncompressed, and the batch is
    /// marked as uncompressed. If `compress` fails, the batch stays in the builder.
    ///
    /// # Panics
    /// If there are no records, because a batch cannot be empty.
    pub fn finish<E>(
        &mut self,
        codec: Compression,
        compress: impl FnOnce(&[u8]) -> Result<Vec<u8>, E>,
    ) -> Result<Bytes, E> {
        assert!(self.records > 0, "a batch has at least one record");
        let compressed = match codec {
            Compression::None => None,
            _ => Some(compress(&self.buf[HEADER_BYTES..])?),
        };
        let batch = match compressed {
            Some(section) if HEADER_BYTES + section.len() < self.buf.len() => {
                let mut batch = BytesMut::with_capacity(HEADER_BYTES + section.len());
                batch.put_bytes(0, HEADER_BYTES);
                batch.put_slice(&section);
                self.buf.clear();
                self.seal(batch, codec)
            }
            _ => {
                let batch = self.buf.split();
                self.seal(batch, Compression::None)
            }
        };
        self.records = 0;
        Ok(batch)
    }

    fn seal(&self, mut batch: BytesMut, codec: Compression) -> Bytes {
        let mut header = BatchHeader {
            base_offset: self.base_offset,
            batch_length: (batch.len() - LENGTH_FROM) as i32,
            leader_epoch: -1,
            crc: 0,
            attributes: codec as i16 | self.kind,
            last_offset_delta: self.records - 1,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id: self.producer.map_or(-1, |producer| producer.id),
            producer_epoch: self.producer.map_or(-1, |producer| producer.epoch),
            base_sequence: self.producer.map_or(-1, |producer| producer.sequence),
            record_count: self.records,
        };
        let place = batch.first_chunk_mut::<HEADER_BYTES>().expect("room for the header comes first");
        header.write(place);
        header.crc = crc_of(&batch);
        batch[ATTRIBUTES - 4..ATTRIBUTES].copy_from_slice(&header.crc.to_be_bytes());
        batch.freeze()
    }

    fn refusal(&self, grown: usize) -> PushError {
        match self.records {
            0 => PushError::RecordTooLarge { bytes: grown, limit: self.max_bytes },
            _ => PushError::Full,
        }
    }

    fn record_size<'h>(
        &self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl IntoIterator<Item = Header<'h>>,
    ) -> RecordSize {
        let base = if self.records == 0 { timestamp_ms } else { self.base_timestamp };
        size_of((timestamp_ms.wrapping_sub(base), self.records), key, value, headers)
    }
}

/// Adds a record to a section. `deltas` has its timestamp and its offset, relative to those of the batch.
#[cfg(feature = "codecs")]
pub(super) fn put_record<'h, H>(
    out: &mut BytesMut,
    deltas: (i64, i32),
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: H,
) where
    H: IntoIterator<Item = Header<'h>> + Clone,
{
    let size = size_of(deltas, key, value, headers.clone());
    write_record(out, size, deltas, key, value, headers);
}

fn write_record<'h>(
    out: &mut BytesMut,
    size: RecordSize,
    (timestamp_delta, offset_delta): (i64, i32),
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl IntoIterator<Item = Header<'h>>,
) {
    put_i32(out, size.bytes as i32);
    // The attributes byte, which has no flags in this format.
    out.extend_from_slice(&[0]);
    put_i64(out, timestamp_delta);
    put_i32(out, offset_delta);
    put_nullable(out, key);
    put_nullable(out, value);
    put_i32(out, size.headers as i32);
    for header in headers {
        put_nullable(out, Some(header.key));
        put_nullable(out, header.value);
    }
}

fn size_of<'h>(
    (timestamp_delta, offset_delta): (i64, i32),
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl IntoIterator<Item = Header<'h>>,
) -> RecordSize {
    let mut count = 0;
    let mut bytes = 1 + len_i64(timestamp_delta) + len_i32(offset_delta);
    bytes += len_nullable(key) + len_nullable(value);
    for header in headers {
        count += 1;
        bytes += len_nullable(Some(header.key)) + len_nullable(header.value);
    }
    RecordSize { bytes: bytes + len_i64(count as i64), headers: count }
}

/// The size of a record without its length field.
#[derive(Clone, Copy)]
struct RecordSize {
    bytes: usize,
    headers: usize,
}

impl RecordSize {
    /// The size with the length field.
    fn framed(self) -> usize {
        len_i64(self.bytes as i64) + self.bytes
    }
}

fn len_nullable(bytes: Option<&[u8]>) -> usize {
    match bytes {
        None => len_i32(-1),
        Some(bytes) => len_i64(bytes.len() as i64) + bytes.len(),
    }
}

#[inline]
fn put_nullable(out: &mut BytesMut, bytes: Option<&[u8]>) {
    match bytes {
        None => put_i32(out, -1),
        Some(bytes) => {
            put_i64(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}
