//! Splits a batch that the broker has refused as too large. That happens when a topic's limit is lowered
//! while a producer has batches for the earlier one.
//!
//! A part that is refused is split again. If the whole is in the log already, the broker accepts no part: the
//! first one has its sequence number but fewer records, and the others have old numbers.
//!
//! Invariant: the parts have the records, the sequence numbers and the wanted offsets of the whole, in its
//! order. So the broker sees no gap. Tested by `batches_are_split_if_the_limit_of_their_topic_is_lowered`.

use std::borrow::Cow;

use bytes::Bytes;
use ringlog_protocol::batch::{
    BatchBuilder, BatchHeader, Compression, HEADER_BYTES, ProducerStamp, RecordIter, records_section,
};
use ringlog_protocol::codec::{compress, decompress};

/// Splits an encoded batch, and returns each part with its record count. `part_bytes` gets the uncompressed
/// size of the batch, and returns the limit for a part with several records. `None` if a codec fails.
pub(super) fn split(batch: &[u8], part_bytes: impl FnOnce(usize) -> usize) -> Option<Vec<(u32, Bytes)>> {
    let header = BatchHeader::parse(batch).ok()?;
    let codec = header.compression()?;
    let section = match codec {
        Compression::None => Cow::Borrowed(records_section(batch)),
        _ => Cow::Owned(decompress(codec, records_section(batch), i32::MAX as usize).ok()?),
    };
    let most_bytes = part_bytes(HEADER_BYTES + section.len());
    let (mut parts, mut before) = (Vec::new(), 0);
    let mut finish = |mut part: BatchBuilder| {
        let records = part.record_count();
        let stamp = |whole: ProducerStamp| ProducerStamp { sequence: whole.sequence_after(before), ..whole };
        part.set_producer(header.producer().map(stamp));
        part.set_base_offset(header.base_offset.wrapping_add(before.into()));
        if header.is_transactional() {
            part.set_transactional();
        }
        parts.push((records as u32, part.finish(codec, |section| compress(codec, section)).ok()?));
        before += records;
        Some(())
    };
    let new_part = || BatchBuilder::new(i32::MAX as usize);
    let mut part = new_part();
    for record in RecordIter::new(&header, &section) {
        let record = record.ok()?;
        let (time, key, value) = (record.timestamp_ms(&header), record.key, record.value);
        if !part.is_empty() && part.len_with(time, key, value, record.headers) > most_bytes {
            finish(std::mem::replace(&mut part, new_part()))?;
        }
        part.push(time, key, value, record.headers).ok()?;
    }
    finish(part)?;
    Some(parts)
}
