//! The collector, and the check.

use std::cell::RefCell;
use std::time::Duration;

use ringlog_reactor::{sleep, wall_clock_ms};

use super::*;
use crate::check::check;
use crate::collector::collect;
use crate::homes;
use crate::journals::JournalWriter;
use crate::names::{self, PointName};
use crate::point::{LogRow, Point, Row, Share};

const KEEP_MS: i64 = 25_000;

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

async fn collected(objects: &Objects) -> Result<usize, crate::bucket::Error> {
    collect(objects, (HOME, &[]), KEEP_MS, &|| true).await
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
        assert!(collect(&objects, (HOME, &[]), KEEP_MS, &|| false).await.is_err());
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
