//! The marker at the end of a transaction: a batch with one control record (KIP-98). Consumers do not see it.
//!
//! The marker also has the first offset of the transaction, in a header of its record. So the marker alone
//! shows which records it commits or aborts.

use bytes::{Buf, Bytes};

use super::builder::BatchBuilder;
use super::header::{BatchHeader, records_section};
use super::producer::ProducerStamp;
use super::record::{Header, RecordIter};
use crate::limits::MAX_BATCH_BYTES;

/// The version of the key and of the value.
const VERSION: i16 = 0;
const ABORT: i16 = 0;
const COMMIT: i16 = 1;
/// The header with the first offset.
const FIRST_OFFSET: &str = "first-offset";

/// The end of a transaction in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// The producer of the transaction.
    pub producer_id: i64,
    /// The epoch that the producer has from now on.
    pub producer_epoch: i16,
    /// The leader epoch of the coordinator.
    pub coordinator_epoch: i32,
    /// The transaction's records are committed, and not aborted.
    pub is_commit: bool,
    /// The offset of the transaction's first record in the partition, if it has one there.
    pub first_offset: Option<i64>,
}

impl Marker {
    /// The batch for the log.
    pub fn encode(&self, timestamp_ms: i64) -> Bytes {
        let kind = if self.is_commit { COMMIT } else { ABORT };
        let key = [VERSION.to_be_bytes(), kind.to_be_bytes()].concat();
        let value = [&VERSION.to_be_bytes()[..], &self.coordinator_epoch.to_be_bytes()].concat();
        let first = self.first_offset.map(i64::to_be_bytes);
        let headers = first.as_ref().map(|first| Header::new(FIRST_OFFSET, first));
        let mut builder = BatchBuilder::new(MAX_BATCH_BYTES);
        let stamp = ProducerStamp { id: self.producer_id, epoch: self.producer_epoch, sequence: -1 };
        builder.set_producer(Some(stamp));
        builder.set_control();
        builder.push(timestamp_ms, Some(&key), Some(&value), headers).expect("a marker is short");
        builder.finish_plain()
    }

    /// Reads the marker in a batch. `None` if the batch has none.
    pub fn read(header: &BatchHeader, batch: &[u8]) -> Option<Marker> {
        if !header.is_control() || !header.is_transactional() {
            return None;
        }
        let record = RecordIter::new(header, records_section(batch)).next()?.ok()?;
        let (mut key, mut value) = (record.key?, record.value?);
        let _version = key.try_get_i16().ok()?;
        let is_commit = match key.try_get_i16().ok()? {
            ABORT => false,
            COMMIT => true,
            _ => return None,
        };
        let _version = value.try_get_i16().ok()?;
        let first = record.headers.into_iter().find(|header| header.key == FIRST_OFFSET.as_bytes());
        let first = first.and_then(|header| header.value?.try_into().ok()).map(i64::from_be_bytes);
        Some(Marker {
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            coordinator_epoch: value.try_get_i32().ok()?,
            is_commit,
            first_offset: first.filter(|first| (0..header.base_offset).contains(first)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::patch;

    #[test]
    fn a_marker_is_read_as_it_was_written() {
        for (is_commit, first_offset) in [(true, Some(7)), (false, None)] {
            let marker =
                Marker { producer_id: 9, producer_epoch: 3, coordinator_epoch: 5, is_commit, first_offset };
            let mut batch = marker.encode(1_700_000_000_000).to_vec();
            patch(&mut batch, 10, 4);
            let header = BatchHeader::parse(&batch).expect("a batch");
            assert_eq!(Marker::read(&header, &batch), Some(marker));
            assert_eq!((header.base_sequence, header.record_count), (-1, 1));
        }
    }

    /// The key and the value that Kafka 4.3.1 writes for the commit of a coordinator with epoch 5.
    #[test]
    fn a_marker_has_kafkas_key_and_value() {
        let marker = Marker {
            producer_id: 9,
            producer_epoch: 3,
            coordinator_epoch: 5,
            is_commit: true,
            first_offset: None,
        };
        let batch = marker.encode(0);
        let header = BatchHeader::parse(&batch).expect("a batch");
        let record = RecordIter::new(&header, records_section(&batch)).next().expect("one").expect("good");
        assert_eq!(record.key, Some(&[0, 0, 0, 1][..]));
        assert_eq!(record.value, Some(&[0, 0, 0, 0, 0, 5][..]));
    }
}
