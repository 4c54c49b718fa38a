//! Batches that no reader could read are refused, on every code path.

use bytes::{Bytes, BytesMut};
use ringlog_protocol::batch::{Compression, HEADER_BYTES, Header, crc_of, records_section};
use ringlog_protocol::codec::compress;

use super::*;

const CODECS: [Compression; 4] =
    [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

/// A batch with this content after its header, and this number of records in the header. Length and checksum
/// are correct.
fn batch_with(codec: Compression, content: &[u8], records: i32) -> Bytes {
    let mut batch = BytesMut::from(&batch_of(&["x"])[..HEADER_BYTES]);
    batch.extend_from_slice(content);
    let length = batch.len() as u32 - 12;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[21..23].copy_from_slice(&(codec as i16).to_be_bytes());
    batch[23..27].copy_from_slice(&(records - 1).to_be_bytes());
    batch[57..61].copy_from_slice(&records.to_be_bytes());
    let crc = crc_of(&batch);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch.freeze()
}

/// The batch with compressed records.
fn packed(codec: Compression, plain: &Bytes, records: i32) -> Bytes {
    batch_with(codec, &compress(codec, records_section(plain)).unwrap(), records)
}

/// More records than a core's thread checks itself. The last one is incomplete.
fn long_and_cut() -> (Bytes, i32) {
    let count = ringlog_broker::limits::MAX_CHECK_STEPS as i32 + 100;
    let mut builder = BatchBuilder::new(1 << 20);
    for _ in 0..count {
        builder.push(1, None, Some(b"v"), []).unwrap();
    }
    let whole = builder.finish_plain();
    let section = records_section(&whole);
    (batch_with(Compression::None, &section[..section.len() - 1], count), count)
}

fn unreadable() -> Vec<(Bytes, ErrorCode, String)> {
    let (one, two) = (batch_of(&["good"]), batch_of(&["a", "b"]));
    let invalid = |batch, says: &str| (batch, ErrorCode::InvalidBatch, says.to_owned());
    let (cut, count) = long_and_cut();
    let mut cases = vec![
        invalid(batch_with(Compression::None, b"no records", 1), "record 0 of 1"),
        invalid(batch_with(Compression::None, records_section(&one), 3), "states 3 records and has 1"),
        invalid(batch_with(Compression::None, records_section(&two), 1), "bytes follow the last"),
        invalid(cut, &format!("record {} of {count}", count - 1)),
    ];
    for codec in CODECS {
        cases.push(invalid(batch_with(codec, b"this is no gzip", 5), "cannot be unpacked"));
        cases.push(invalid(packed(codec, &one, 3), "states 3 records and has 1"));
        // With snappy, the compressed batch is too large.
        if codec != Compression::Snappy {
            let bomb = batch_with(codec, &compress(codec, &large_record(70 << 20)).unwrap(), 1);
            cases.push((bomb, ErrorCode::BatchTooLarge, "unpacks to more than".into()));
        }
    }
    let mut damaged = one.to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    cases.push((damaged.into(), ErrorCode::CorruptBatch, "CRC".into()));
    cases
}

/// A record with a value of this many zeros.
fn large_record(value_bytes: usize) -> Vec<u8> {
    let mut front = Vec::from(&b"\0\0\0\x01"[..]);
    put_length(&mut front, value_bytes);
    let mut record = Vec::new();
    put_length(&mut record, front.len() + value_bytes + 1);
    record.extend_from_slice(&front);
    record.resize(record.len() + value_bytes + 1, 0);
    record
}

/// Appends a length in the encoding of records.
fn put_length(out: &mut Vec<u8>, length: usize) {
    let mut rest = length << 1;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[test]
fn a_batch_that_nobody_could_read_is_refused_and_the_connection_goes_on() {
    let cases = unreadable();
    // The client of the first shard uses the second shard through another core.
    Simulation::new(0x0bad).run(async move {
        let (node, mut client) = start_with_topic(2, Some(0), 2).await;
        for partition in 0..2 {
            let handle = open(&mut client, partition).await;
            for (number, (batch, code, says)) in cases.iter().enumerate() {
                let refused = client.try_send_batch(handle, batch.clone()).await.unwrap_err();
                assert_eq!(refused.error_code(), *code, "case {number}: {}", refused.message);
                assert!(refused.message.contains(says), "case {number}: {}", refused.message);
                let offset = append(&mut client, handle, batch_of(&["behind it"])).await;
                assert_eq!(offset, number as i64, "nothing of it is in the log");
            }
        }
        node.stop().await;
    });
}

#[test]
fn what_a_codec_made_is_appended_in_the_order_in_which_it_was_sent() {
    let plain = batch_of(&["a", "b", "c"]);
    for seed in ringlog_depth::sample(0..20) {
        let plain = plain.clone();
        Simulation::new(seed).run(async move {
            let (node, mut client) = start_with_topic(2, Some(0), 2).await;
            for partition in 0..2 {
                let handle = open(&mut client, partition).await;
                let mut sent = BytesMut::new();
                for number in 0..40 {
                    let batch = match number % 3 {
                        0 => plain.clone(),
                        _ => packed(CODECS[number as usize % 4], &plain, 3),
                    };
                    sent.extend(produce_frame(1000 + number, handle, Ack::Memory, &batch));
                }
                client.send_raw(sent.freeze()).await.unwrap();
                for number in 0..40 {
                    let answer = client.next_frame().await;
                    assert_eq!((answer.header.kind, answer.header.request), (Kind::Produced, 1000 + number));
                    assert_eq!(answer.message::<Produced>().base_offset, i64::from(number) * 3);
                }
            }
            node.stop().await;
        });
    }
}

#[test]
fn the_topic_says_what_a_batch_may_unpack_to() {
    Simulation::new(7).run(async {
        let (node, mut client, handle) = start_with_settings(&[("max.decompressed.bytes", "2000")]).await;
        let (small, large) = (batch_of(&["x".repeat(1900).as_str()]), batch_of(&["x".repeat(2000).as_str()]));
        for codec in CODECS {
            assert!(client.try_send_batch(handle, packed(codec, &small, 1)).await.is_ok());
            let refused = client.try_send_batch(handle, packed(codec, &large, 1)).await.unwrap_err();
            assert_eq!(refused.error_code(), ErrorCode::BatchTooLarge);
            assert!(refused.message.contains("more than 2000 bytes"), "{}", refused.message);
        }
        // For an uncompressed batch, only max.message.bytes applies.
        assert!(client.try_send_batch(handle, large).await.is_ok());
        node.stop().await;
    });
}

#[test]
fn a_record_of_more_headers_than_a_cores_thread_looks_at_is_appended() {
    Simulation::new(8).run(async {
        let (node, mut client, handle) = start_and_open(1).await;
        let mut builder = BatchBuilder::new(1 << 20);
        builder.push(1, None, None, vec![Header::new("n", b"v"); 100_000]).unwrap();
        assert_eq!(append(&mut client, handle, builder.finish_plain()).await, 0);
        // A small frame that needs no reassembly.
        builder
            .push(1, None, None, vec![Header::new("", b""); ringlog_broker::limits::MAX_CHECK_STEPS])
            .unwrap();
        assert_eq!(append(&mut client, handle, builder.finish_plain()).await, 1);
        node.stop().await;
    });
}
