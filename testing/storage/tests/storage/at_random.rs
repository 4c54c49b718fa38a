//! Corrupts files at random, and then runs the checker and a start. Both must find the same corruption.
//! Everything else must be served, no record may be served at a wrong offset, and no corrupt file may be
//! deleted.
//!
//! `scripts/faults/damage-loop` runs any number of cycles. Add a seed that failed to `PAST`.

use std::path::Path;

use crate::common::folders::id;
use crate::common::random_damage::{FileDamage, Random, damage, files_of, is_kept};
use crate::common::{Broker, Model, Started, on_ring};
use ringlog_storage::check::{CheckReport, CheckedPartition, Finding, Known, Weight, check};
use ringlog_storage::{Partition, ReadError};

const PARTITIONS: u32 = 3;
/// Seeds that have found a bug.
const PAST: [u64; 1] = [52];

#[test]
fn the_checker_and_a_start_report_the_same_random_damage() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    let cycles = number("RINGLOG_DAMAGE_CYCLES").unwrap_or(ringlog_depth::pick(8, 30));
    let seed = number("RINGLOG_DAMAGE_SEED").unwrap_or(1);
    let seeds = PAST.into_iter().chain(seed..seed + cycles);
    let damaged = seeds.filter(|seed| one_cycle(*seed)).count();
    assert!(damaged as u64 > cycles / 4, "damage was found in {damaged} of {cycles} cycles only");
}

/// Runs one cycle. Returns true if any corruption was found.
fn one_cycle(seed: u64) -> bool {
    println!("RINGLOG_DAMAGE_SEED={seed}");
    let dir = tempfile::tempdir().expect("a folder");
    let mut random = Random::new(seed);
    let (mut broker, model) = lives(dir.path(), &mut random);
    let files = files_of(dir.path());
    let damages: Vec<FileDamage> =
        (0..1 + random.below(3)).filter_map(|_| damage(&files, &mut random)).collect();
    println!("{damages:#?}");
    let report = on_ring(async {
        let known =
            Known { previous: broker.previous, partitions: broker.specs.clone(), deleted: Vec::new() };
        check(dir.path(), &known, &mut |_| ()).await.expect("it can be checked")
    });
    println!("{:#?}", report.findings);
    // Later corruption can overwrite earlier corruption.
    let is_named = |damaged: &&FileDamage| {
        let mut named = report.findings.iter().filter(|finding| finding.weight != Weight::Harmless);
        // One of two copies is corrupt, and the other one is valid.
        let is_spare = |finding: &&Finding| finding.outcome.starts_with("nothing is lost");
        named.any(|finding| finding.path == damaged.path && !is_spare(&finding))
            && is_kept(dir.path(), damaged)
    };
    let to_keep: Vec<&FileDamage> = damages.iter().filter(is_named).collect();
    on_ring(async {
        let started = broker.start(1 + random.below(2) as u32).await;
        compare(&report, &started);
        for checked in &report.partitions {
            serve(&report, checked, &started, &model, &damages).await;
        }
    });
    for damaged in to_keep {
        assert!(is_kept(dir.path(), damaged), "{damaged:?} is gone");
    }
    !report.is_sound()
}

/// Some runs of a broker, which end in different ways.
fn lives(dir: &Path, random: &mut Random) -> (Broker, Model) {
    let mut broker = Broker::new(dir, PARTITIONS);
    broker.direct_write_bytes = 16 << 10;
    let mut model = Model::default();
    for _ in 0..1 + random.below(3) {
        on_ring(async {
            let started = broker.start(1 + random.below(2) as u32).await;
            for _ in 0..5 + random.below(40) {
                let partition = random.below(PARTITIONS as usize) as u32;
                let bytes = if random.one_in(4) { 30_000 } else { 5_000 };
                model.append(&started, partition, 30 + random.below(bytes)).await;
            }
            if random.one_in(2) {
                started.shutdown().await;
            }
        });
    }
    (broker, model)
}

/// Checks that the start found the corruption that the checker had predicted.
fn compare(report: &CheckReport, started: &Started) {
    let mut reported: Vec<_> = report.partitions.iter().filter(|checked| checked.quarantined).collect();
    reported.sort_by_key(|checked| checked.id);
    let mut quarantined: Vec<_> =
        started.summaries.iter().flat_map(|summary| summary.quarantined.clone()).collect();
    quarantined.sort();
    assert_eq!(reported.iter().map(|checked| checked.id).collect::<Vec<_>>(), quarantined);
    let at_start = report.findings.iter().any(|finding| finding.weight == Weight::AtStart);
    let named = started
        .summaries
        .iter()
        .any(|summary| !summary.damage.is_empty() || !summary.spare_copies.is_empty());
    assert_eq!(at_start, named, "{:?}", started.summaries);
    let kept = started.summaries.iter().any(|summary| summary.journal_damaged);
    assert!(!kept || named, "journals are kept for a reason that is named");
}

/// Reads a partition to its end. Exactly the offsets that the checker has reported must be unreadable.
async fn serve(
    report: &CheckReport,
    checked: &CheckedPartition,
    started: &Started,
    model: &Model,
    damages: &[FileDamage],
) {
    let number = checked.id.partition;
    assert_eq!(checked.id, id(number));
    let acked = model.batches.get(&number).map_or(&[][..], Vec::as_slice);
    let (_, partition) = started.partition(number);
    if checked.end_offset < 3 * acked.len() as i64 {
        let journal_hit = damages.iter().any(|damaged| damaged.path.starts_with(journals(damaged)));
        assert!(checked.quarantined || journal_hit, "partition {number} ends at {}", checked.end_offset);
    }
    assert_eq!(partition.log_end(), checked.end_offset);
    let mut records = 0;
    let mut offset = checked.start_offset;
    while offset < checked.end_offset {
        match next_batch(&partition, offset).await {
            Ok(batch) => {
                assert_eq!(batch, acked[offset as usize / 3], "partition {number} at offset {offset}");
                (offset, records) = (offset + 3, records + 3);
            }
            Err(error) => {
                let reported = report.findings.iter().filter(|finding| finding.partition == Some(checked.id));
                let mut lost = reported.filter_map(|finding| finding.offsets.clone());
                let lost = lost.find(|lost| lost.contains(&offset));
                offset = lost.unwrap_or_else(|| panic!("partition {number}: {error} was not reported")).end;
            }
        }
    }
    assert_eq!(
        records, checked.records,
        "partition {number} serves another number of records than was reported"
    );
}

async fn next_batch(partition: &Partition, offset: i64) -> Result<bytes::Bytes, ReadError> {
    partition.read(offset, 1).await.map(|read| read.batches[0].clone())
}

/// The journal folder with the corrupt file. If it is not in a journal, a path that does not match.
fn journals(damaged: &FileDamage) -> &Path {
    let in_journals = |path: &&Path| path.file_name().is_some_and(|name| name == "journal");
    damaged.path.ancestors().find(in_journals).unwrap_or(Path::new("/none"))
}
