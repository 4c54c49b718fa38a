//! Batches whose producers leave fields of the header to the broker.

use bytes::BytesMut;
use ringlog_protocol::batch::{BatchHeader, crc_of, verify_crc};

use super::admin::offset_of;
use super::*;
use crate::timestamps::batch_at;

fn with_header(batch: &Bytes, change: impl Fn(&mut BatchHeader)) -> Bytes {
    let (mut batch, mut header) = (BytesMut::from(&batch[..]), BatchHeader::parse(batch).unwrap());
    change(&mut header);
    header.write(batch.first_chunk_mut().unwrap());
    header.crc = crc_of(&batch);
    header.write(batch.first_chunk_mut().unwrap());
    batch.freeze()
}

/// Sarama did not set the largest timestamp before version 1.45.1.
#[test]
fn a_batch_without_its_largest_timestamp_is_stored_with_it() {
    run(2, async |_node, mut client| {
        let codecs =
            [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
        for (round, codec) in (1..).zip(codecs) {
            let times = [10 * round, 10 * round + 5, 10 * round + 2];
            for stated in [-1, 0, i64::MAX] {
                let batch =
                    with_header(&batch_at(&times, 100, codec), |header| header.max_timestamp = stated);
                let stored = client.produce_one(0, batch).await;
                assert_eq!(stored.error_code, 0, "{codec:?} {stated}: {stored:?}");
            }
        }
        let (_, records) = client.fetch(1, &[0]).await.remove(0);
        for (place, batch) in split_batches(&records).enumerate() {
            let (header, batch) = batch.unwrap();
            verify_crc(&header, batch).unwrap();
            assert_eq!(header.max_timestamp, 10 * (1 + place as i64 / 3) + 5);
        }
        assert_eq!(offset_of(&mut client, 25).await, (0, 10, 25), "a search by time finds it");
    });
}

#[test]
fn a_damaged_header_is_no_reason_to_give_up() {
    run(1, async |_node, mut client| {
        let good = batch_of(&["a"]);
        // The attributes, and the largest timestamp.
        for at in [21, 22, 35] {
            let mut damaged = good.to_vec();
            damaged[at] ^= 0x80;
            let stored = client.produce_one(0, damaged.into()).await;
            assert_eq!(stored.error_code, Code::CorruptMessage.code(), "byte {at}: {stored:?}");
        }
        let control = with_header(&good, |header| header.attributes |= 0x20);
        let stored = client.produce_one(0, control).await;
        assert_eq!(stored.error_code, Code::InvalidRecord.code(), "only brokers write control records");
    });
}
