//! The bytes and the names of the objects.

use std::sync::Arc;

use ringlog_storage::AbortedTransaction;

use super::*;
use crate::names::{self, Name, PointName, SegmentName};
use crate::pack::{Footer, read_blocks};
use crate::point::{self, Blob, LogRow, Point, Row, Share};

const ABORTED: AbortedTransaction =
    AbortedTransaction { producer: 9, first_offset: 11, marker: 20, later_from: 0 };

fn example_pack() -> Vec<u8> {
    let simulation = Simulation::new(1);
    simulation.run(async { packed(LOG, 10..13, 3).await.finish(vec![ABORTED]).await.unwrap().concat() })
}

fn example_names() -> [String; 6] {
    let folder = Folder { home: HOME, log: LOG.schedule_log(), branch: (4, 0) };
    [
        SegmentName { folder, offsets: 10..13, newest_ms: 1_700_000_000_000, uploaded_ms: 1_700_000_000_009 }
            .to_string(),
        PointName { home: HOME, number: 12, time_ms: 1_700_000_060_000, is_exact: true }.to_string(),
        names::journal(HOME, 12, 0xdef, 1),
        names::share(HOME, 12, 0xdef),
        names::ended(HOME),
        names::sign(HOME, 0xdef),
    ]
}

fn example_point() -> Point {
    let records =
        LogRow { part: part(LOG, 2..13), end: 15, first_point: 11, writer: 5, producers: Blob(vec![1]) };
    let state = vec![(Blob(vec![2]), Blob(vec![3]))];
    let row = Row { topic: 7, partition: 3, epoch: 4, is_complete: true, schedule: None, records, state };
    let topic = point::Topic {
        id: 7,
        name: "orders".into(),
        partitions: 4,
        config: Default::default(),
        is_copied: true,
        is_exact: false,
    };
    let offsets = [("billing".to_owned(), vec![(7, 3, 14, String::new())])].into();
    Point {
        topics: vec![topic],
        share: Share { rows: vec![row], offsets, coordinators: Vec::new() },
        ..Point::default()
    }
}

const PAGE: &str = include_str!("../../../docs/on_disk.md");

#[test]
fn the_names_and_the_json_of_a_point_are_as_documented() {
    for name in example_names() {
        assert!(PAGE.contains(&format!("{name}\n")) && Name::parse(&name).is_some(), "{name}");
    }
    let documented =
        PAGE.split_once("```json restore point\n").and_then(|(_, rest)| rest.split_once("```")).unwrap().0;
    let documented: serde_json::Value = serde_json::from_str(documented).unwrap();
    assert_eq!(documented, serde_json::to_value((point::FORMAT_VERSION, example_point())).unwrap());
}

#[test]
fn the_footer_of_a_pack_is_encoded_as_documented() {
    let documented =
        PAGE.split_once("```text footer of a pack\n").and_then(|(_, rest)| rest.split_once("```")).unwrap().0;
    let digits = documented.lines().flat_map(|line| line.split("  ").next()).flat_map(str::split_whitespace);
    let documented = Vec::from_iter(digits.map(|byte| u8::from_str_radix(byte, 16).unwrap()));
    let pack = example_pack();
    let footer = Footer::decode(&pack, pack.len() as u64).unwrap();
    assert_eq!(
        format!("{:02x?}", &pack[footer.blocks[1].bytes.end as usize..]),
        format!("{documented:02x?}")
    );
    assert_eq!(footer.aborted, Arc::new(vec![ABORTED]));
}

#[test]
fn a_changed_byte_anywhere_in_a_pack_is_found() {
    let pack = example_pack();
    run_and_find(&["footer-unchecked"], async |bucket, objects| {
        let read = async |content: Vec<u8>| {
            bucket.set("pack", Some(content.clone().into()));
            read_blocks(
                &objects,
                "pack",
                Footer::read(&objects, "pack", content.len() as u64).await?.blocks,
                false,
            )
            .await
        };
        assert_eq!(read(pack.clone()).await.unwrap().concat()[2].1, batch(12, 3));
        for at in 0..pack.len() {
            let mut changed = pack.clone();
            changed[at] ^= 4;
            assert!(read(changed).await.is_err() && read(pack[..at].to_vec()).await.is_err(), "byte {at}");
        }
    });
}

#[test]
fn objects_of_a_later_format_are_refused_with_their_version() {
    let mut pack = example_pack();
    let at = pack.len() - 12;
    pack[at] = 2;
    assert!(Footer::decode(&pack, pack.len() as u64).unwrap_err().contains("format version 2"));
    assert!(Point::decode(&gzip(br#"[2,{"rows":true}]"#)).unwrap_err().contains("format version 2"));
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    std::io::Write::write_all(&mut out, text).unwrap();
    out.finish().unwrap()
}

/// Corrects the checksums, so that the fuzzer reaches the fields that they cover.
#[test]
fn fuzz_pack() {
    ringlog_fuzz::Target::new("pack").seeds([example_pack()]).run(|bytes| {
        let mut pack = bytes.to_vec();
        if let Some(from) =
            Footer::length(&pack).ok().and_then(|length| pack.len().checked_sub(length as usize))
        {
            let at = pack.len() - 8;
            let crc = crc32c::crc32c(&pack[from..at]);
            pack[at..at + 4].copy_from_slice(&crc.to_le_bytes());
        }
        let footer = Footer::decode(&pack, pack.len() as u64)?;
        let pack = Bytes::from(pack);
        assert!(pack.ends_with(&footer.encode()));
        for mut block in footer.blocks {
            let content = pack.slice(block.bytes.start as usize..block.bytes.end as usize);
            block.crc = crc32c::crc32c(&content);
            block.batches(&content)?;
        }
        Ok(())
    });
}

#[test]
fn fuzz_point() {
    let seed = serde_json::to_vec(&(point::FORMAT_VERSION, example_point())).unwrap();
    // The tables of gzip take most of the allowed memory.
    ringlog_fuzz::Target::new("point").allowing(1 << 20, 64).seeds([seed]).run(|bytes| {
        assert!(Point::decode(bytes).is_err() || bytes.starts_with(&[0x1f]));
        let point = Point::decode(&gzip(bytes))?;
        point.share.rows.iter().for_each(|row| {
            assert!(row.records.part.spans().all(|(_, offsets)| offsets.end <= row.records.end))
        });
        assert_eq!(Point::decode(&point::encode(&point)).map(|again| again.share), Ok(point.share));
        Ok(())
    });
}

#[test]
fn fuzz_object_name() {
    ringlog_fuzz::Target::new("object_name").seeds(example_names().map(String::into_bytes)).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        match Name::parse(&text).ok_or("unknown")? {
            Name::Segment(name) => assert_eq!(name.to_string(), text),
            Name::Point(name) => assert_eq!(name.to_string(), text),
            _ => {}
        }
        Ok(())
    });
}
