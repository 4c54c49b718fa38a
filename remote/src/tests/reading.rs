//! Consumers read remote segments.

use std::time::Duration;

use futures_util::future::join_all;
use ringlog_reactor::{sleep, timeout};
use ringlog_storage::{ReadError, RemoteReader};

use super::*;
use crate::limits::{BLOCK_BYTES, FAILURE_KEPT};
use crate::names::identity;
use crate::reader::Reader;
use crate::simulated::Behaviour;

/// Reads to the end, and tries again while the store is unavailable.
async fn read_all(
    reader: &Reader,
    log: PartitionId,
    part: &RemotePart,
    value_bytes: usize,
) -> Result<(), ReadError> {
    let mut next = part.start;
    while next < part.end {
        match reader.read(log, part.clone(), next..part.end, 1 << 20).await {
            Err(ReadError::Unavailable(_)) => sleep(Duration::from_millis(300)).await,
            read => {
                for found in read?.batches {
                    assert!(found == batch(next, value_bytes), "offset {next}");
                    next += 1;
                }
            }
        }
    }
    Ok(())
}

#[test]
fn many_readers_get_their_records_and_little_else_is_fetched() {
    run(None, async |bucket, objects| {
        let logs = Vec::from_iter((0..100).map(|partition| PartitionId { partition, ..LOG }));
        for (log, from) in logs.iter().flat_map(|log| [(*log, 0), (*log, 10)]) {
            segment(&objects, Folder::of(branch(log), log), from..from + 10, 100_000).await;
        }
        let read = async |reader: &Reader, logs: &[PartitionId]| {
            join_all(
                logs.iter()
                    .map(async |log| read_all(reader, *log, &part(*log, 0..20), 100_000).await.unwrap()),
            )
            .await
        };
        read(&Reader::new(&objects), &logs).await;
        assert!(bucket.used().1 < 100 * 20 * 105_000, "{} bytes", bucket.used().1);
        bucket.set_behaviour(Behaviour::Faulty);
        read(&Reader::new(&objects), &logs[..20]).await;
    });
}

#[test]
fn a_reader_with_small_reads_gets_large_ranges() {
    run(None, async |bucket, objects| {
        segment(&objects, Folder::of(branch(LOG), LOG), 0..100, 130_000).await;
        let reader = Reader::new(&objects);
        let calls = bucket.used().0;
        let mut next = 0;
        while next < 100 {
            next = reader
                .read(LOG, part(LOG, 0..100), next..100, BLOCK_BYTES + 9_000)
                .await
                .unwrap()
                .next_offset;
        }
        assert!(bucket.used().0 - calls < 10, "{} calls", bucket.used().0 - calls);
    });
}

#[test]
fn the_footer_of_the_next_segment_is_read_ahead_and_only_once() {
    let marks = run(None, async |bucket, objects| {
        for offsets in [0..240, 240..480] {
            segment(&objects, Folder::of(branch(LOG), LOG), offsets, 130_000).await;
        }
        let calls = bucket.used().0;
        read_all(&Reader::new(&objects), LOG, &part(LOG, 0..480), 130_000).await.unwrap();
        assert_eq!(bucket.used().0 - calls, 1 + 2 + 5 + 4, "a listing, the footers, and the ranges of each");
    });
    assert!(marks.contains(&"next footer read ahead"));
}

#[test]
fn more_readers_than_the_cache_holds_take_turns() {
    let marks = run(None, async |_, objects| {
        let logs = Vec::from_iter((0..400).map(|partition| PartitionId { partition, ..LOG }));
        for log in &logs {
            segment(&objects, Folder::of(branch(*log), *log), 0..2, 10).await;
        }
        let reader = Reader::new(&objects);
        join_all(logs.iter().map(async |log| read_all(&reader, *log, &part(*log, 0..2), 10).await.unwrap()))
            .await;
    });
    assert!(marks.contains(&"remote reader waits for room"));
}

#[test]
fn a_missing_or_damaged_segment_is_named_and_the_others_are_read() {
    run(None, async |bucket, objects| {
        let folder = Folder::of(branch(LOG), LOG);
        let reader = Reader::new(&objects);
        let mut names = Vec::new();
        for offsets in [0..10, 10..20, 20..30, 30..40] {
            names.push(segment(&objects, folder, offsets, 10).await);
        }
        let gone = bucket.content(&names[1]);
        let mut damaged = bucket.content(&names[2]).unwrap().to_vec();
        damaged[70] ^= 1;
        bucket.set(&names[1], None);
        bucket.set(&names[2], Some(damaged.into()));
        let without_mount = reader.read(LOG, part(LOG, 0..40), 10..40, 1).await;
        assert!(
            matches!(without_mount, Err(ReadError::Unavailable(_))),
            "the store lacks the name of the cluster too"
        );
        bucket.set(&identity(HOME), Some("cluster".into()));
        sleep(FAILURE_KEPT).await;
        let error = async |offsets| match read_all(&reader, LOG, &part(LOG, offsets), 10).await {
            Err(ReadError::Corrupt { reason, .. }) => reason,
            other => panic!("{other:?}"),
        };
        assert!(error(0..40).await.contains("offsets 10 to 19 is missing"));
        assert!(error(20..40).await.contains(&names[2]));
        read_all(&reader, LOG, &part(LOG, 30..40), 10).await.unwrap();
        bucket.set(&names[1], gone);
        sleep(Duration::from_secs(2)).await;
        read_all(&reader, LOG, &part(LOG, 0..20), 10).await.expect("it was put back");
    });
}

#[test]
fn of_segments_that_overlap_the_later_upload_counts_also_for_a_time() {
    run(None, async |bucket, objects| {
        let folder = Folder::of(branch(LOG), LOG);
        let reader = Reader::new(&objects);
        bucket.set(&identity(HOME), Some("cluster".into()));
        segment(&objects, folder, 0..10, 10).await;
        segment(&objects, folder, 10..30, 99).await;
        for offsets in [10..15, 15..40] {
            segment(&objects, folder, offsets, 10).await;
        }
        read_all(&reader, LOG, &part(LOG, 3..40), 10).await.unwrap();
        for (time_ms, found) in [(-5, Some((3, 3))), (17, Some((17, 17))), (35, None)] {
            assert_eq!(reader.find_time(LOG, part(LOG, 3..40), 35, time_ms).await, Ok(found));
        }
    });
}

#[test]
fn reads_that_keep_failing_are_a_fault_until_one_works() {
    run(None, async |bucket, objects| {
        segment(&objects, Folder::of(branch(LOG), LOG), 0..10, 10).await;
        let reader = Reader::new(&objects);
        let all = part(LOG, 0..10);
        bucket.set_behaviour(Behaviour::Down);
        for (seconds, is_fault) in [(3, false), (10, true)] {
            assert!(timeout(Duration::from_secs(seconds), read_all(&reader, LOG, &all, 10)).await.is_err());
            assert_eq!(reader.fault().is_some(), is_fault);
        }
        bucket.set_behaviour(Behaviour::Sound);
        read_all(&reader, LOG, &all, 10).await.unwrap();
        assert_eq!(reader.fault(), None);
    });
}
