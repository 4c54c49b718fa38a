//! Makes a batch with some records of another one. A worker of a queue then receives only its own records.

use std::ops::Range;

use bytes::Bytes;

use super::compact::{open, seal};
use super::header::{BatchHeader, COMPRESSION_BITS};
use super::record::{Record, take_record};

/// The uncompressed records of a batch, and where each begins.
#[derive(Debug)]
pub struct IndexedBatch {
    header: BatchHeader,
    section: Vec<u8>,
    /// The offset delta of each record, and its position in `section`.
    starts: Vec<(i32, u32)>,
}

impl IndexedBatch {
    /// Decompresses a batch, and finds its records.
    ///
    /// # Errors
    /// If the records cannot be read.
    pub fn new(batch: &[u8]) -> Result<IndexedBatch, String> {
        let (header, section) = open(batch)?;
        let (mut starts, mut rest) = (Vec::<(i32, u32)>::new(), &section[..]);
        while !rest.is_empty() {
            let position = (section.len() - rest.len()) as u32;
            let possible = starts.last().map_or(-1, |(delta, _)| *delta)..header.last_offset_delta;
            let delta = take_record(&mut rest).map(|record| record.offset_delta);
            let delta = delta.filter(|delta| possible.contains(&delta.saturating_sub(1)));
            starts.push((delta.ok_or_else(|| format!("record {} is malformed", starts.len()))?, position));
        }
        Ok(IndexedBatch { header, section: section.into_owned(), starts })
    }

    /// The header of the whole batch.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The memory that this batch uses, in bytes.
    pub fn bytes(&self) -> usize {
        self.section.len() + size_of_val(&self.starts[..])
    }

    /// The records from this offset on.
    pub fn records_from(&self, offset: i64) -> impl Iterator<Item = Record<'_>> {
        let mut rest = &self.section[self.position(self.index_of(offset))..];
        std::iter::from_fn(move || take_record(&mut rest))
    }

    /// An uncompressed batch with the records at these offsets, which are in ascending order. As after a
    /// compaction, it has the first and the last offset of the whole batch.
    pub fn excerpt(&self, offsets: impl Iterator<Item = Range<i64>>) -> Bytes {
        let (mut section, mut record_count) = (Vec::new(), 0);
        for Range { start, end } in offsets {
            let (first, after) = (self.index_of(start), self.index_of(end));
            section.extend_from_slice(&self.section[self.position(first)..self.position(after)]);
            record_count += (after - first) as i32;
        }
        let attributes = self.header.attributes & !COMPRESSION_BITS;
        seal(BatchHeader { attributes, record_count, ..self.header }, &section)
    }

    /// The index of the first record with this offset or a later one.
    fn index_of(&self, offset: i64) -> usize {
        let delta = offset.saturating_sub(self.header.base_offset);
        self.starts.partition_point(|(other, _)| i64::from(*other) < delta)
    }

    fn position(&self, index: usize) -> usize {
        self.starts.get(index).map_or(self.section.len(), |(_, position)| *position as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, Compression, RecordIter, records_section, verify_crc};
    use crate::codec::compress;

    fn batch(codec: Compression) -> Bytes {
        let mut builder = BatchBuilder::new(1 << 20);
        builder.set_base_offset(100);
        (0..10).for_each(|n| _ = builder.push(1_000 + i64::from(n), None, Some(&[n; 50]), []).unwrap());
        builder.finish(codec, |section| compress(codec, section)).unwrap()
    }

    #[test]
    fn an_excerpt_keeps_the_offsets_timestamps_and_values_of_its_records() {
        for codec in [Compression::None, Compression::Zstd] {
            let excerpt =
                IndexedBatch::new(&batch(codec)).unwrap().excerpt([90..102, 105..106, 109..120].into_iter());
            let header = BatchHeader::parse(&excerpt).unwrap();
            verify_crc(&header, &excerpt).unwrap();
            let records = RecordIter::new(&header, records_section(&excerpt)).map(Result::unwrap);
            let found =
                records.map(|one| (one.offset(&header), one.timestamp_ms(&header), one.value.unwrap()[0]));
            assert_eq!(
                Vec::from_iter(found),
                [(100, 1_000, 0), (101, 1_001, 1), (105, 1_005, 5), (109, 1_009, 9)]
            );
        }
    }

    #[test]
    fn a_batch_with_any_wrong_byte_is_refused_or_gives_valid_excerpts() {
        let good = batch(Compression::None);
        for (at, byte) in (0..good.len()).flat_map(|at| [0, 1, 0x7f, 0xff].map(|byte| (at, byte))) {
            let mut bad = good.to_vec();
            bad[at] = byte;
            let Ok(indexed) = IndexedBatch::new(&bad) else { continue };
            let excerpt = indexed.excerpt(std::iter::once(103..107));
            let header = BatchHeader::parse(&excerpt).unwrap();
            assert!(
                RecordIter::new(&header, records_section(&excerpt)).all(|one| one.is_ok()),
                "{at} {byte}"
            );
        }
    }
}
