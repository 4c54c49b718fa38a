//! Corrects batches whose producers leave some fields to the broker, as Kafka does (`LogValidator`).
//!
//! Sarama states the largest timestamp only since version 1.45.1. Other producers give all records the same
//! offset delta, or set bits of the attributes that have got a meaning later.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};

use super::builder::put_record;
use super::check::{check_for_produce, verify_crc};
use super::compact::pack;
use super::header::{BatchHeader, Compression, PRODUCER_BITS, records_section, stamp};
use super::record::take_record;
use crate::codec;

/// A copy of a batch in which the largest timestamp and the offset deltas are computed from the records, and
/// the attributes keep only the bits that a producer chooses.
/// `limit` is the most bytes that the batch may have after decompression.
///
/// # Errors
/// If the batch is invalid for other reasons.
pub fn correct(batch: &[u8], limit: usize) -> Result<Bytes, String> {
    let stated = BatchHeader::parse(batch).map_err(|error| error.to_string())?;
    verify_crc(&stated, batch).map_err(|error| error.to_string())?;
    let mut header = BatchHeader { attributes: stated.attributes & PRODUCER_BITS, ..stated };
    let section = match header.compression().ok_or("unknown compression")? {
        Compression::None => Cow::Borrowed(records_section(batch)),
        codec => {
            let section = codec::decompress(codec, records_section(batch), limit);
            Cow::Owned(section.map_err(|error| error.to_string())?)
        }
    };
    let (mut rest, mut largest, mut is_counted) = (&*section, None, true);
    for place in 0..header.record_count {
        let record = take_record(&mut rest).ok_or("a record is malformed")?;
        largest = largest.max(Some(record.timestamp_ms(&header)));
        is_counted &= record.offset_delta == place;
    }
    header.max_timestamp = largest.ok_or("there are no records")?;
    let corrected = match is_counted {
        true => {
            let mut copy = BytesMut::from(batch);
            stamp(&mut copy, &header);
            copy.freeze()
        }
        false => count(header, &section)?,
    };
    check_for_produce(&corrected).map_err(|error| error.to_string())?;
    Ok(corrected)
}

/// Writes the records again, with offset deltas from 0 on.
fn count(header: BatchHeader, mut rest: &[u8]) -> Result<Bytes, String> {
    let mut records = BytesMut::with_capacity(rest.len());
    for place in 0..header.record_count {
        let record = take_record(&mut rest).expect("it was read before");
        let deltas = (record.timestamp_delta, place);
        put_record(&mut records, deltas, record.key, record.value, record.headers);
    }
    if !rest.is_empty() {
        return Err("bytes follow the last record".to_owned());
    }
    pack(header, &records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, RecordIter, crc_of};

    const TIMES: [i64; 3] = [1_000, 3_000, 2_000];

    /// A batch whose header is changed, with the right checksum.
    fn batch_with(codec: Compression, change: impl Fn(&mut BatchHeader)) -> Bytes {
        let mut builder = BatchBuilder::new(1 << 20);
        for time in TIMES {
            builder.push(time, Some(b"key"), Some(&[b'v'; 300]), []).expect("it fits");
        }
        let mut batch = BytesMut::from(
            &builder.finish(codec, |section| codec::compress(codec, section)).expect("packed")[..],
        );
        let mut header = BatchHeader::parse(&batch).expect("a batch");
        assert_eq!(header.compression(), Some(codec));
        change(&mut header);
        header.write(batch.first_chunk_mut().expect("a header"));
        header.crc = crc_of(&batch);
        header.write(batch.first_chunk_mut().expect("a header"));
        batch.freeze()
    }

    fn codecs() -> [Compression; 5] {
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd]
    }

    /// The offset delta and the timestamp of each record.
    fn records_of(batch: &[u8]) -> Vec<(i32, i64)> {
        let header = check_for_produce(batch).expect("it may be produced");
        verify_crc(&header, batch).expect("its checksum is right");
        assert_eq!(header.max_timestamp, 3_000);
        let section = codec::decompress(header.compression().unwrap(), records_section(batch), 1 << 20);
        let section = section.expect("it can be unpacked");
        let records = RecordIter::new(&header, &section).map(|record| record.expect("a good record"));
        records.map(|record| (record.offset_delta, record.timestamp_ms(&header))).collect()
    }

    #[test]
    fn fields_that_follow_from_the_records_are_set() {
        for codec in codecs() {
            let changes: [fn(&mut BatchHeader); 7] = [
                |_| {},
                |header| header.max_timestamp = -1,
                |header| header.max_timestamp = i64::MAX,
                // An unused bit, one for a delete horizon, and one for the broker's time.
                |header| header.attributes |= 0x80,
                |header| header.attributes |= 0x40,
                |header| header.attributes |= 0x08,
                |header| (header.attributes, header.max_timestamp) = (header.attributes | 0x08, 5),
            ];
            for change in changes {
                let corrected = correct(&batch_with(codec, change), 1 << 20).expect("it can be corrected");
                assert_eq!(records_of(&corrected), [(0, 1_000), (1, 3_000), (2, 2_000)]);
            }
        }
    }

    #[test]
    fn records_that_all_have_the_first_offset_get_their_own() {
        for codec in codecs() {
            let plain = batch_with(Compression::None, |_| {});
            let (header, mut rest) = (BatchHeader::parse(&plain).unwrap(), records_section(&plain));
            let mut same = BytesMut::new();
            while !rest.is_empty() {
                let record = take_record(&mut rest).unwrap();
                put_record(&mut same, (record.timestamp_delta, 0), record.key, record.value, record.headers);
            }
            let batch = pack(BatchHeader { attributes: codec as i16, ..header }, &same).unwrap();
            let corrected = correct(&batch, 1 << 20).expect("it can be corrected");
            assert_eq!(records_of(&corrected), [(0, 1_000), (1, 3_000), (2, 2_000)]);
        }
    }

    #[test]
    fn what_kafka_refuses_stays_wrong() {
        let refused = |change: fn(&mut BatchHeader)| correct(&batch_with(Compression::Gzip, change), 1 << 20);
        assert!(refused(|header| header.attributes |= 0x20).is_err(), "control records");
        assert!(refused(|header| header.attributes |= 0x07).is_err(), "an unknown codec");
        assert!(refused(|header| header.last_offset_delta = 3).is_err(), "a gap");
        assert!(refused(|header| header.producer_id = 7).is_err(), "no sequence number");
        let mut damaged = batch_with(Compression::None, |_| {}).to_vec();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(correct(&damaged, 1 << 20).is_err());
        assert!(correct(&batch_with(Compression::Gzip, |_| {}), 100).is_err(), "it is too large");
    }
}
