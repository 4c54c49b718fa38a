//! The collector, and the check.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::FutureExt;
use ringlog_reactor::{sleep, wall_clock_ms};
use ringlog_storage::RemoteReader;

use super::*;
use crate::check::{check, survey};
use crate::collector::{Collector, Keep};
use crate::homes;
use crate::journals::JournalWriter;
use crate::names::{self, PointName};
use crate::point::{LogRow, Point, Row, Share};
use crate::reader::Reader;
use crate::segments::{LATEST, Walk};

const KEEP: Keep = Keep { ms: 25_000, points: 2 };

fn row(log: PartitionId, part: RemotePart, first_point: u64) -> Row {
    let records = LogRow { end: part.end, part, first_point, writer: 1, producers: Default::default() };
    Row {
        topic: log.topic,
        partition: log.partition,
        epoch: 0,
        is_complete: true,
        records,
        schedule: None,
        state: Vec::new(),
    }
}

/// Writes a point, and lets ten seconds pass.
async fn point(
    objects: &Objects,
    number: u64,
    rows: Vec<Row>,
    (is_exact, lacks_rows): (bool, bool),
) -> String {
    let name = PointName { home: HOME, number, time_ms: wall_clock_ms(), is_exact };
    Point { share: Share { rows, ..Share::default() }, lacks_rows, ..Point::default() }
        .write(objects, name)
        .await
        .unwrap();
    sleep(Duration::from_secs(10)).await;
    name.to_string()
}

async fn journal(objects: &Rc<Objects>, number: u64, offset: i64) -> String {
    let mut writer = JournalWriter::new(objects, HOME, number, 1);
    writer.add(LOG, 1, vec![batch(offset, 1)]).await.unwrap();
    writer.flush().await.map(|()| names::journal(HOME, number, 1, 1)).unwrap()
}

fn collector(objects: &Objects) -> Collector<'_> {
    let next_point = &|| async {}.boxed_local();
    Collector { objects, home: HOME, adopted: &[], keep: KEEP, may_delete: &|| true, next_point }
}

async fn collected(objects: &Objects) -> Result<usize, crate::bucket::Error> {
    collector(objects).collect().await
}

#[test]
fn the_collector_deletes_what_no_kept_point_needs_and_nothing_else() {
    let mutants = ["collect-young", "collect-shared-branch"];
    run_and_find(&mutants, async |bucket, objects| {
        let [deleted, source, restored, new] = [8, 9, 10, 11].map(|topic| PartitionId { topic, ..LOG });
        let folder = |log, copied_ms| Folder { branch: (0, copied_ms), ..Folder::of(branch(log), log) };
        let upload = async |folder, offsets| segment(&objects, folder, offsets, 1).await;
        let mut gone = vec![
            upload(folder(LOG, 0), 0..10).await,
            upload(folder(deleted, 0), 0..10).await,
            journal(&objects, 1, 29).await,
        ];
        // The oldest kept point needs the first of these, and a restored topic the third. The last one is a
        // compacted copy that is not complete.
        for (folder, offsets) in [
            (folder(LOG, 0), 10..20),
            (folder(LOG, 0), 20..30),
            (folder(source, 0), 0..10),
            (folder(LOG, 5), 20..25),
        ] {
            upload(folder, offsets).await;
        }
        bucket.set(&format!("{}/logs/notes.txt", names::home(HOME)), Some("mine".into()));
        bucket.set(&names::share(HOME, 1, 1), Some("".into()));
        gone.extend([
            names::share(HOME, 1, 1),
            point(
                &objects,
                1,
                vec![row(LOG, part(LOG, 0..20), 1), row(deleted, part(deleted, 0..10), 1)],
                (true, false),
            )
            .await,
        ]);
        journal(&objects, 2, 30).await;
        for (number, start) in [(3, 10), (4, 20), (5, 20), (6, 20)] {
            let mut rows =
                vec![row(LOG, part(LOG, start..30), 2), row(restored, part(source, 0..10), number)];
            rows[0].records.end = 31;
            point(&objects, number, rows, (true, false)).await;
        }
        upload(folder(new, 0), 0..10).await;
        let mut left = bucket.names();
        left.retain(|name| !gone.contains(name));
        assert!(Collector { may_delete: &|| false, ..collector(&objects) }.collect().await.is_err());
        assert_eq!((collected(&objects).await, bucket.names()), (Ok(gone.len()), left));
        for listed in homes::points(&objects, &[HOME]).await.unwrap() {
            let findings = RefCell::default();
            check(&objects, &listed, true, &findings).await.unwrap();
            assert_eq!((findings.borrow().fault_count, findings.borrow().unknown.len()), (0, 1));
        }
    });
}

#[test]
fn the_collector_deletes_nothing_while_it_cannot_know_what_is_needed() {
    for cause in ["a damaged point", "no exact point", "a partition without a row"] {
        run(None, async |bucket, objects| {
            segment(&objects, Folder::of(branch(LOG), LOG), 0..10, 1).await;
            for number in 1..=6 {
                let kind = (number == 1 || cause != "no exact point", cause == "a partition without a row");
                let name = point(&objects, number, Vec::new(), kind).await;
                if number == 5 && cause == "a damaged point" {
                    bucket.set(&name, Some("?".into()));
                }
            }
            let before = bucket.names();
            assert_eq!(
                (collected(&objects).await.is_err(), bucket.names()),
                (cause == "a damaged point", before)
            );
        });
    }
}

#[test]
fn the_check_names_gaps_and_finds_damage_when_it_reads() {
    run(None, async |bucket, objects| {
        let name = segment(&objects, Folder::of(branch(LOG), LOG), 10..20, 1).await;
        bucket.set(&name, bucket.content(&name).map(|content| [b"?", &content[1..]].concat().into()));
        let mut row = row(LOG, part(LOG, 0..20), 1);
        row.records.end = 22;
        journal(&objects, 1, 20).await;
        point(&objects, 1, vec![row], (true, false)).await;
        for (reads, expected) in
            [(false, &["0 to 9 is missing", "21 to 21 in "][..]), (true, &["0 to 9", "checksum", "21 to 21"])]
        {
            let findings = RefCell::default();
            check(&objects, &homes::points(&objects, &[HOME]).await.unwrap()[0], reads, &findings)
                .await
                .unwrap();
            let faults = findings.into_inner().faults;
            assert!(
                faults.len() == expected.len()
                    && faults.iter().zip(expected).all(|(fault, expected)| fault.contains(expected)),
                "{faults:?}"
            );
        }
    });
}

#[test]
fn no_jump_of_a_clock_deletes_a_point_or_a_new_segment() {
    run(None, async |bucket, objects| {
        for number in 1..=3 {
            bucket.set_clock_skew(number as i64 * 100 * KEEP.ms);
            point(&objects, number, Vec::new(), (true, false)).await;
        }
        assert_eq!(collected(&objects).await, Ok(0));

        // The first segment of a new topic looks older than all points.
        point(&objects, 4, Vec::new(), (true, false)).await;
        point(&objects, 5, Vec::new(), (true, false)).await;
        bucket.set_clock_skew(0);
        let name = segment(&objects, Folder::of(branch(LOG), LOG), 0..10, 1).await;
        let with_row = || point(&objects, 6, vec![row(LOG, part(LOG, 0..10), 6)], (true, false));
        let next_point = &|| with_row().map(drop).boxed_local();
        assert_eq!(Collector { next_point, ..collector(&objects) }.collect().await, Ok(1));
        assert!(bucket.content(&name).is_some());
    });
}

#[test]
fn the_check_names_two_histories_in_a_folder_and_each_point_keeps_its_own() {
    run(None, async |_, objects| {
        let folder = Folder::of(branch(LOG), LOG);
        let log = row(LOG, part(LOG, 0..20), 1).records;
        let mixed = async || survey(&objects, LOG, &log, LATEST, false).await.unwrap().mixed;
        for offsets in [0..10, 5..20] {
            segment(&objects, folder, offsets, 1).await;
        }
        assert_eq!(mixed().await, None, "two leaders have uploaded the same batches");
        let before_ms = wall_clock_ms();
        sleep(Duration::from_secs(1)).await;
        let later = segment(&objects, folder, 0..20, 2).await;
        assert_eq!(mixed().await, Some(0..10));
        let restored = RemotePart { restored_end: 20, ..log.part.clone() };
        for (part, time_ms, is_later) in
            [(&log.part, before_ms, false), (&log.part, wall_clock_ms(), true), (&restored, LATEST, false)]
        {
            let found = Walk::new(&objects, LOG, part, 0).as_of(time_ms).next().await.unwrap().unwrap();
            assert_eq!(found.segment.name.to_string() == later, is_later);
        }
        let read = Reader::new(&objects).read(LOG, restored, 3..20, 1).await.unwrap();
        assert_eq!(read.bytes, batch(3, 1).len());
    });
}
