//! The producer of a batch. An idempotent producer numbers its records, so that a broker recognizes a batch
//! that is sent again (KIP-98).

/// The producer of a batch, and the batch's sequence number in the partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerStamp {
    /// The producer's id; not negative.
    pub id: i64,
    /// The producer's epoch; not negative. It grows when the producer restarts its sequence numbers.
    pub epoch: i16,
    /// The number of the batch's first record; not negative.
    pub sequence: i32,
}

impl ProducerStamp {
    /// The sequence number after a batch with this many records. It wraps from `i32::MAX` to 0.
    pub fn sequence_after(&self, records: i32) -> i32 {
        (i64::from(self.sequence) + i64::from(records)) as i32 & i32::MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, BatchHeader, HEADER_BYTES, restamp, verify_crc};

    #[test]
    fn a_batch_has_the_stamp_that_it_was_given_last() {
        let first = ProducerStamp { id: 7, epoch: 0, sequence: 41 };
        let mut builder = BatchBuilder::new(1000);
        builder.push(5, None, Some(b"value"), []).unwrap();
        builder.set_producer(Some(first));
        let batch = builder.finish_plain();
        assert_eq!(BatchHeader::parse(&batch).unwrap().producer(), Some(first));

        let second = ProducerStamp { epoch: 1, sequence: 0, ..first };
        let again = restamp(&batch, second);
        let header = BatchHeader::parse(&again).unwrap();
        assert_eq!(header.producer(), Some(second));
        verify_crc(&header, &again).unwrap();
        assert_eq!(again[HEADER_BYTES..], batch[HEADER_BYTES..]);
    }

    #[test]
    fn after_the_largest_number_comes_0() {
        let last = ProducerStamp { id: 7, epoch: 0, sequence: i32::MAX };
        assert_eq!((last.sequence_after(1), last.sequence_after(3)), (0, 2));
        assert_eq!(ProducerStamp { sequence: 4, ..last }.sequence_after(3), 7);
    }
}
