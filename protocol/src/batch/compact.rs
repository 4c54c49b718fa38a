//! Removes records from batches, for compaction. Offsets, timestamps, keys, values and headers stay.
//!
//! A batch in which a tombstone remains gets a *delete horizon*: the time after which that record may be
//! removed, too. It takes the place of the base timestamp (KIP-534).

use std::borrow::Cow;

use bytes::{BufMut, Bytes, BytesMut};

use super::builder::put_record;
use super::header::{
    ATTRIBUTES, BatchHeader, CRC, Compression, DELETE_HORIZON_BIT, HEADER_BYTES, LENGTH_FROM, NO_TIMESTAMP,
    TRANSACTIONAL_BIT, crc_of, records_section,
};
use super::record::{Record, RecordIter};
use crate::codec;
use crate::limits::MAX_DECOMPRESSED_BYTES;

/// The rules for the records of a batch.
pub struct Compaction<'a> {
    /// Whether a newer record with the same key follows one with this key and offset.
    pub is_replaced: &'a dyn Fn(&[u8], i64) -> bool,
    /// The time now, in Unix milliseconds.
    pub now_ms: i64,
    /// How long tombstones stay after their first compaction, in milliseconds.
    pub keep_deletes_ms: i64,
    /// Whether tombstones stay even after that time, because a replica may not have them yet.
    pub keeps_deletes: bool,
}

/// Calls `see` with the key and the offset of each record that has a key.
///
/// # Errors
/// If the records cannot be read.
pub fn keys(batch: &[u8], mut see: impl FnMut(&[u8], i64)) -> Result<(), String> {
    let (header, section) = open(batch)?;
    for record in RecordIter::new(&header, &section) {
        let record = record.map_err(|error| error.to_string())?;
        if let Some(key) = record.key {
            see(key, record.offset(&header));
        }
    }
    Ok(())
}

/// The indexes of the first records without a key, at most `most`. A compacted topic refuses such records.
///
/// # Errors
/// If the records cannot be read.
pub fn without_key(batch: &[u8], most: usize) -> Result<Vec<i32>, String> {
    let (header, section) = open(batch)?;
    let records = (0..).zip(RecordIter::new(&header, &section));
    let keyless = records.filter(|(_, record)| record.as_ref().is_ok_and(|record| record.key.is_none()));
    Ok(keyless.take(most).map(|(index, _)| index).collect())
}

/// Compacts a batch whose records are committed. `None` if no record is left. The result does not belong to a
/// transaction any more.
///
/// # Errors
/// If the records cannot be read.
pub fn compact(batch: &[u8], rules: &Compaction<'_>) -> Result<Option<Bytes>, String> {
    let (header, section) = open(batch)?;
    let horizon = header.has_delete_horizon().then_some(header.base_timestamp);
    let deletes_go = !rules.keeps_deletes && horizon.is_some_and(|horizon| horizon < rules.now_ms);
    let mut kept: Vec<Record<'_>> = Vec::new();
    for record in RecordIter::new(&header, &section) {
        let record = record.map_err(|error| error.to_string())?;
        // Records without a key are from before the topic was compacted. Nothing replaces them.
        let is_replaced = record.key.is_some_and(|key| (rules.is_replaced)(key, record.offset(&header)));
        let has_expired = record.value.is_none() && deletes_go;
        if !is_replaced && !has_expired {
            kept.push(record);
        }
    }
    let needs_horizon = horizon.is_none() && kept.iter().any(|record| record.value.is_none());
    match kept.len() {
        0 => return Ok(None),
        left if left == header.record_count as usize && !needs_horizon && !header.is_transactional() => {
            return Ok(Some(Bytes::copy_from_slice(batch)));
        }
        _ => {}
    }
    let newest = kept.iter().map(|record| record.timestamp_ms(&header)).max();
    let max_timestamp = newest.unwrap_or(header.max_timestamp);
    let mut compacted = BatchHeader { record_count: kept.len() as i32, max_timestamp, ..header };
    compacted.attributes &= !TRANSACTIONAL_BIT;
    if needs_horizon {
        compacted.attributes |= DELETE_HORIZON_BIT;
        compacted.base_timestamp = rules.now_ms.saturating_add(rules.keep_deletes_ms);
    }
    // The timestamps of the records are relative to the base timestamp, which may have changed.
    let shift = header.base_timestamp.wrapping_sub(compacted.base_timestamp);
    let mut records = BytesMut::new();
    for record in &kept {
        let times = (record.timestamp_delta.wrapping_add(shift), record.offset_delta);
        put_record(&mut records, times, record.key, record.value, record.headers);
    }
    pack(compacted, &records).map(Some)
}

/// A batch with this header and these records, which are not compressed yet.
///
/// # Errors
/// If the codec fails.
pub(super) fn pack(header: BatchHeader, records: &[u8]) -> Result<Bytes, String> {
    Ok(match header.compression().unwrap_or_default() {
        Compression::None => seal(header, records),
        codec => seal(header, &codec::compress(codec, records).map_err(|error| error.to_string())?),
    })
}

/// A batch without records that replaces removed batches, so that the log has no gap.
pub fn empty(base_offset: i64, next_offset: i64, leader_epoch: i32) -> Bytes {
    emptied(&BatchHeader {
        base_offset,
        batch_length: 0,
        leader_epoch,
        crc: 0,
        attributes: 0,
        last_offset_delta: i32::try_from(next_offset - base_offset - 1).expect("a segment has fewer offsets"),
        base_timestamp: NO_TIMESTAMP,
        max_timestamp: NO_TIMESTAMP,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        record_count: 0,
    })
}

/// A batch without its records. It still has its offsets, and the sequence numbers of its producer.
pub fn emptied(header: &BatchHeader) -> Bytes {
    let (base_timestamp, max_timestamp) = (NO_TIMESTAMP, NO_TIMESTAMP);
    seal(BatchHeader { attributes: 0, base_timestamp, max_timestamp, record_count: 0, ..*header }, &[])
}

/// The header of a batch, and its records section without compression.
///
/// # Errors
/// If the batch cannot be read.
pub fn open(batch: &[u8]) -> Result<(BatchHeader, Cow<'_, [u8]>), String> {
    let header = BatchHeader::parse(batch).map_err(|error| error.to_string())?;
    let section = records_section(batch);
    let section = match header.compression() {
        // An empty batch has no records to decompress.
        _ if header.record_count == 0 => Cow::default(),
        Some(Compression::None) => section.into(),
        Some(codec) => codec::decompress(codec, section, MAX_DECOMPRESSED_BYTES)
            .map_err(|error| error.to_string())?
            .into(),
        None => return Err(format!("unknown compression in attributes {:#06x}", header.attributes)),
    };
    Ok((header, section))
}

pub(super) fn seal(header: BatchHeader, section: &[u8]) -> Bytes {
    let mut batch = BytesMut::with_capacity(HEADER_BYTES + section.len());
    batch.put_bytes(0, HEADER_BYTES);
    batch.put_slice(section);
    let header = BatchHeader { batch_length: (batch.len() - LENGTH_FROM) as i32, ..header };
    header.write(batch.first_chunk_mut().expect("it begins with a header"));
    let crc = crc_of(&batch);
    batch[CRC..ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    batch.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, Header, ProducerStamp, patch, verify_crc};

    fn batch_of(records: &[(&str, Option<&str>)], codec: Compression) -> Vec<u8> {
        let mut builder = BatchBuilder::new(1 << 20);
        builder.set_producer(Some(ProducerStamp { id: 7, epoch: 0, sequence: 3 }));
        builder.set_transactional();
        for (at, (key, value)) in records.iter().enumerate() {
            let headers = [Header::new("h", b"x")];
            let value = value.map(str::as_bytes);
            builder.push(1000 + at as i64, Some(key.as_bytes()), value, headers).expect("it fits");
        }
        let mut batch =
            builder.finish(codec, |section| codec::compress(codec, section)).expect("packed").to_vec();
        patch(&mut batch, 50, 2);
        batch
    }

    /// The offset, the timestamp, the key and the value of each record.
    fn read(batch: &[u8]) -> Vec<(i64, i64, String, Option<String>)> {
        let (header, section) = open(batch).expect("it can be read");
        verify_crc(&header, batch).expect("its checksum is right");
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
        let records = RecordIter::new(&header, &section).map(|record| record.expect("a good record"));
        let records = records.map(|record| {
            let time = record.timestamp_ms(&header);
            assert_eq!(record.headers.count(), 1);
            (record.offset(&header), time, text(record.key.expect("a key")), record.value.map(text))
        });
        records.collect()
    }

    #[test]
    fn what_is_left_keeps_its_offset_and_its_time() {
        let long = "v".repeat(1000);
        for codec in
            [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd]
        {
            let batch = batch_of(&[("a", Some(&long)), ("b", Some(&long)), ("c", None)], codec);
            let keeps_deletes = false;
            let rules =
                |is_replaced, now_ms| Compaction { is_replaced, now_ms, keep_deletes_ms: 100, keeps_deletes };
            let compacted = compact(&batch, &rules(&|key, _| key == b"a", 5000)).expect("it can be read");
            let compacted = compacted.expect("two records are left");
            let left = [(51, 1001, "b".to_owned(), Some(long.clone())), (52, 1002, "c".to_owned(), None)];
            assert_eq!(read(&compacted), left);
            let header = BatchHeader::parse(&compacted).expect("a batch");
            assert_eq!((header.base_offset, header.next_offset(), header.leader_epoch), (50, 53, 2));
            assert!(header.has_delete_horizon() && !header.is_transactional());
            assert_eq!(header.max_timestamp, 1002);
            assert_eq!(header.compression(), Some(codec));

            let unchanged = compact(&compacted, &rules(&|_, _| false, 5100)).expect("it can be read");
            assert_eq!(unchanged.as_deref(), Some(&compacted[..]), "the horizon has not passed");
            let later = compact(&compacted, &rules(&|_, _| false, 5101)).expect("it can be read");
            assert_eq!(read(&later.expect("one record is left")), left[..1]);
            assert_eq!(compact(&compacted, &rules(&|_, _| true, 0)), Ok(None));
        }
    }

    #[test]
    fn an_empty_batch_has_the_offsets_of_those_that_were_removed() {
        let batch = empty(10, 25, 3);
        let header = BatchHeader::parse(&batch).expect("a batch");
        assert_eq!((header.base_offset, header.next_offset(), header.leader_epoch), (10, 25, 3));
        assert_eq!(verify_crc(&header, &batch), Ok(()));
        assert_eq!(read(&batch), []);
        let is_replaced = &|_: &[u8], _| false;
        let rules = Compaction { is_replaced, now_ms: 0, keep_deletes_ms: 0, keeps_deletes: false };
        assert_eq!(compact(&batch, &rules), Ok(None));
    }
}
