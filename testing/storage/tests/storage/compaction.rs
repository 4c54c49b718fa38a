//! Compaction in the simulator, with crashes at any await: of each key the newest record stays, and a deleted
//! key does not come back.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::batch::{
    BatchBuilder, BatchHeader, Marker, ProducerStamp, RecordIter, records_section,
};
use ringlog_reactor::{Notify, sleep, wall_clock_ms};
use ringlog_reactor_sim::Simulation;
use ringlog_storage::{AppendError, CompactionRules, Partition, PartitionConfig};

use crate::common::lives::{Rng, first, make_data_folder, sim_broker, start};
use crate::common::{Broker, append_with_room, read_all, spec, tiny, wait_for};

const EIO: i32 = 5;

/// An offset, a key, and perhaps a value.
type Written = (i64, String, Option<String>);

fn compacted() -> PartitionConfig {
    let rules = CompactionRules { min_new_ratio: 0.2, keep_deletes_ms: 4_000, ..CompactionRules::default() };
    PartitionConfig { segment_bytes: 16 << 10, compaction: Some(rules), ..tiny() }
}

async fn read(partition: &Partition) -> Vec<Written> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    let mut all = Vec::new();
    for batch in read_all(partition, 100_000).await.expect("nothing is damaged") {
        let header = BatchHeader::parse(&batch).expect("a batch");
        if !header.is_control() {
            let records = RecordIter::new(&header, records_section(&batch)).map(|one| one.expect("a record"));
            all.extend(
                records.map(|one| (one.offset(&header), text(one.key.expect("a key")), one.value.map(text))),
            );
        }
    }
    all
}

fn batch_of(records: &[(String, Option<String>)]) -> Bytes {
    let mut builder = BatchBuilder::new(1 << 20);
    for (key, value) in records {
        let value = value.as_deref().map(str::as_bytes);
        builder.push(wall_clock_ms(), Some(key.as_bytes()), value, []).expect("it fits");
    }
    builder.finish_plain()
}

#[derive(Default)]
struct Model {
    /// What was appended at each offset.
    written: BTreeMap<i64, (String, Option<String>)>,
    /// All records before this offset were acknowledged.
    acked_end: i64,
}

impl Model {
    fn check(&self, found: &[Written]) {
        for (offset, key, value) in found {
            assert_eq!(self.written.get(offset), Some(&(key.clone(), value.clone())), "at offset {offset}");
        }
        let newest: BTreeMap<&str, i64> = self.written.iter().map(|(at, (key, _))| (&**key, *at)).collect();
        let there: BTreeSet<i64> = found.iter().map(|(offset, ..)| *offset).collect();
        for (key, newest) in newest.into_iter().filter(|(_, newest)| *newest < self.acked_end) {
            let is_deleted = self.written[&newest].1.is_none();
            assert!(there.contains(&newest) || is_deleted, "{key} has lost its value at offset {newest}");
            let old = found.iter().find(|(offset, known, _)| known == key && *offset < newest);
            assert!(there.contains(&newest) || old.is_none(), "{key} has come back: {old:?}");
        }
    }
}

/// Writes records with few keys forever, after it has checked those of earlier lives.
async fn write_for_ever(broker: &RefCell<Broker>, model: Rc<RefCell<Model>>, seed: u64) {
    let mut rng = Rng(seed * 0x9e37_79b9 + 1);
    let started = start(broker, 1).await;
    let (store, partition) = started.partition(0);
    model.borrow_mut().written.split_off(&partition.log_end());
    loop {
        let found = read(&partition).await;
        model.borrow().check(&found);
        for _ in 0..40 {
            let records = (0..1 + rng.below(5)).map(|_| {
                let value = (rng.below(8) > 0).then(|| "v".repeat(rng.below(900) as usize));
                (format!("key {}", rng.below(30)), value)
            });
            let records: Vec<_> = records.collect();
            let appended = append_with_room(&store, &partition, &batch_of(&records)).await;
            model.borrow_mut().written.extend((appended.base_offset..).zip(records));
            wait_for(&store, &partition, appended).await;
            model.borrow_mut().acked_end = appended.last_offset + 1;
        }
        sleep(Duration::from_millis(200 + rng.below(2_000))).await;
    }
}

/// Crashes several times with each seed. Returns how many runs have compacted anything. If `syncs_fail` is
/// set, every other life ends when a sync fails after segments were merged, but the power does not fail then.
fn crash_and_compact(seeds: Range<u64>, syncs_fail: bool, prepare: impl Fn(&Simulation)) -> usize {
    let mut compactions = 0;
    for seed in ringlog_depth::sample(seeds) {
        let mut broker = sim_broker();
        broker.specs = vec![spec(0, compacted())];
        let (broker, model) = (Rc::new(RefCell::new(broker)), Rc::new(RefCell::new(Model::default())));
        let mut disk = Simulation::new(seed).disk();
        Simulation::with_disk(seed, disk.clone()).run(make_data_folder());
        for life in 0..5 {
            let simulation = Simulation::with_disk(seed * 5 + life, disk);
            prepare(&simulation);
            let (broker, model) = (Rc::clone(&broker), Rc::clone(&model));
            let lived = async move { write_for_ever(&broker, model, seed * 5 + life).await };
            // A crash directly after a merge of segments is most likely to expose a missing fsync.
            let (ends_early, mut failing) = (life % 2 == 0, syncs_fail);
            let compacted = Notify::new();
            let ended = compacted.notified();
            disk = simulation.disk();
            let watch = || {
                if ends_early && simulation.reached().contains_key("segments merged") {
                    if std::mem::take(&mut failing) {
                        disk.fail_next_sync(EIO);
                    } else if !disk.has_sync_to_fail() {
                        compacted.notify_all();
                    }
                }
            };
            simulation.run_watched(4_000 + 613 * seed, watch, first(ended, lived));
            compactions += usize::from(simulation.reached().contains_key("partition compacted"));
            if !(syncs_fail && ends_early) {
                simulation.crash();
            }
        }
    }
    compactions
}

#[test]
fn the_newest_record_of_each_key_survives_crashes_at_any_await() {
    let compactions = crash_and_compact(0..8, false, |_| ());
    assert!(compactions > ringlog_depth::pick(2, 16), "only {compactions} lives have compacted anything");
}

#[test]
fn merged_segments_do_not_come_back_after_a_failed_sync() {
    let compactions = crash_and_compact(0..20, true, |_| ());
    assert!(compactions > ringlog_depth::pick(4, 40), "only {compactions} lives have compacted anything");
}

#[cfg(feature = "mutants")]
#[test]
fn a_compaction_without_a_sync_is_found() {
    let prepare = |simulation: &Simulation| simulation.set_mutant(Some("compacted-unsynced"));
    let search = || ringlog_depth::in_full(|| crash_and_compact(0..50, false, prepare));
    assert!(std::panic::catch_unwind(search).is_err());
}

#[test]
fn the_log_becomes_shorter_and_aborted_records_go() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_data_folder().await;
        let mut broker = sim_broker();
        broker.specs = vec![spec(0, compacted())];
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        let mut builder = BatchBuilder::new(1 << 20);
        builder.push(1, Some(b"key"), Some(b"replaced"), []).expect("it fits");
        builder.set_producer(Some(ProducerStamp { id: 8, epoch: 0, sequence: 3 }));
        append_with_room(&store, &partition, &builder.finish_plain()).await;
        for (round, is_commit) in (0..800).zip([true, false].into_iter().cycle()) {
            let mut builder = BatchBuilder::new(1 << 20);
            let value = format!("{is_commit} {round} {}", "x".repeat(500));
            builder.push(1, Some(b"key"), Some(value.as_bytes()), []).expect("it fits");
            builder.set_producer(Some(ProducerStamp { id: 7, epoch: 0, sequence: round }));
            builder.set_transactional();
            append_with_room(&store, &partition, &builder.finish_plain()).await;
            let marker = Marker {
                producer_id: 7,
                producer_epoch: 0,
                coordinator_epoch: 0,
                is_commit,
                first_offset: None,
            };
            loop {
                let room = store.room();
                match store.append_marker(&partition, marker, 1) {
                    Err(AppendError::Full) => room.await,
                    appended => {
                        appended.expect("it is appended");
                        break;
                    }
                }
            }
        }
        store.sync().await.expect("it is stored");
        let before = partition.stored_bytes();
        sleep(Duration::from_secs(60)).await;
        assert!(partition.stored_bytes() < before * 2 / 3, "{} of {before} bytes", partition.stored_bytes());
        let found = read(&partition).await.len();
        assert!(found < 400, "{found} records are read, also those that are still in memory");
        started.shutdown().await;

        let started = broker.start(2).await;
        let partition = started.partition(0).1;
        let left = read(&partition).await;
        let first = left.first().expect("records are left");
        assert!(first.2.as_deref().is_some_and(|value| value.starts_with("true")), "{first:?}");
        assert_eq!(partition.aborted_transactions(0, 1600).len(), 400, "their markers are still there");

        // A replica learns which batch of producer 8 was the last, and can begin within removed ones.
        let batches = partition.read_for_replica(0, 1).await.expect("nothing is damaged").batches;
        let header = BatchHeader::parse(&batches[0]).expect("a batch");
        assert_eq!((header.producer_id, header.base_sequence, header.record_count), (8, 3, 0));
        let batches = partition.read_for_replica(2, 1).await.expect("nothing is damaged").batches;
        let header = BatchHeader::parse(&batches[0]).expect("a batch");
        assert_eq!((header.base_offset, header.record_count), (2, 0));
        started.shutdown().await;
    });
    assert!(simulation.reached().contains_key("empty batch divided for a replica"));
}

#[test]
fn a_deletion_stays_while_a_replica_may_need_it() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_data_folder().await;
        let mut broker = sim_broker();
        broker.specs = vec![spec(0, compacted())];
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        let fill = async || {
            for _ in 0..100 {
                let records = [("other".to_owned(), Some("x".repeat(900)))];
                append_with_room(&store, &partition, &batch_of(&records)).await;
            }
            store.sync().await.expect("they are stored");
            sleep(Duration::from_secs(60)).await;
        };
        let deleted = [("key".to_owned(), Some("value".to_owned())), ("key".to_owned(), None)];
        append_with_room(&store, &partition, &batch_of(&deleted)).await;
        let has_deletion = async || read(&partition).await.contains(&(1, "key".to_owned(), None));
        partition.keep_deletes(true);
        for _ in 0..4 {
            fill().await;
            assert!(has_deletion().await, "a replica may need it");
        }
        partition.keep_deletes(false);
        // The last records are compacted when others have followed them.
        fill().await;
        fill().await;
        assert!(!has_deletion().await, "it is too old");
        started.shutdown().await;
    });
}

#[test]
fn a_damaged_segment_and_those_after_it_stay_as_they_are() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_data_folder().await;
        let mut broker = sim_broker();
        broker.specs = vec![spec(0, PartitionConfig { compaction: None, ..compacted() })];
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        for number in 0..200 {
            let records = [(format!("key {}", number % 7), Some("x".repeat(900)))];
            append_with_room(&store, &partition, &batch_of(&records)).await;
        }
        started.shutdown().await;
        let segments = || {
            let files = simulation.disk().files();
            files.into_iter().filter(|(path, _)| path.extension().is_some_and(|kind| kind == "log"))
        };
        let before: Vec<_> = segments().collect();
        assert!(before.len() > 5, "{before:?}");
        assert!(simulation.disk().flip_bit(&before[2].0, 9_000, 3));

        broker.specs = vec![spec(0, compacted())];
        let started = broker.start(2).await;
        sleep(Duration::from_secs(60)).await;
        let partition = started.partition(0).1;
        assert_eq!(partition.log_end(), 200);
        let begin = partition.read(0, 1).await.expect("what is before the damage can be read");
        assert_eq!(begin.batches.len(), 1);
        started.shutdown().await;
        assert!(segments().eq(before), "a segment was changed or removed");
    });
    assert!(!simulation.reached().contains_key("partition compacted"));
}

#[test]
fn new_records_wait_and_old_ones_expire_if_the_topic_says_so() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_data_folder().await;
        let mut broker = sim_broker();
        let min_lag_ms = 600_000;
        let compaction = compacted().compaction.map(|rules| CompactionRules { min_lag_ms, ..rules });
        let config = PartitionConfig { compaction, retention_ms: Some(3_600_000), ..compacted() };
        broker.specs = vec![spec(0, config)];
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        for _ in 0..200 {
            let records = [("key".to_owned(), Some("x".repeat(900)))];
            append_with_room(&store, &partition, &batch_of(&records)).await;
        }
        sleep(Duration::from_secs(500)).await;
        assert_eq!(read(&partition).await.len(), 200, "they are too new for compaction");
        sleep(Duration::from_secs(500)).await;
        assert!(read(&partition).await.len() < 100, "they are not compacted");
        assert_eq!(partition.start_offset(), 0);
        sleep(Duration::from_secs(4_000)).await;
        assert_eq!(
            (read(&partition).await.len(), partition.start_offset()),
            (0, 200),
            "they are not expired"
        );
        started.shutdown().await;
    });
}

#[test]
fn more_keys_than_fit_in_one_pass_are_compacted_in_several() {
    const KEYS: usize = 1_100_000;
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_data_folder().await;
        let mut broker = sim_broker();
        let config = PartitionConfig { segment_bytes: 4 << 20, ..PartitionConfig::default() };
        broker.specs = vec![spec(0, config.clone())];
        let started = broker.start(1).await;
        let (store, partition) = started.partition(0);
        // The last keys are written twice, and then others, so that the segment is sealed.
        let keys = (0..KEYS).chain(KEYS - 1000..KEYS).chain(KEYS..KEYS + 200_000);
        let keys: Vec<usize> = keys.collect();
        for keys in keys.chunks(10_000) {
            let records: Vec<_> = keys.iter().map(|key| (key.to_string(), Some(String::new()))).collect();
            append_with_room(&store, &partition, &batch_of(&records)).await;
        }
        let compaction = Some(CompactionRules { min_new_ratio: 0.0, ..CompactionRules::default() });
        partition.set_config(Rc::new(PartitionConfig { compaction, ..config }));
        sleep(Duration::from_secs(60)).await;
        started.shutdown().await;

        let partition = broker.start(2).await.partition(0).1;
        assert_eq!(read(&partition).await.len(), KEYS + 200_000);
    });
    assert!(simulation.reached().contains_key("compaction in several passes"));
}

#[test]
fn a_segment_that_is_not_full_is_compacted_in_time_too() {
    let simulation = Simulation::new(1);
    simulation.run(async {
        make_data_folder().await;
        let mut broker = sim_broker();
        let rules = CompactionRules { segment_ms: 60_000, max_lag_ms: 60_000, ..CompactionRules::default() };
        broker.specs =
            vec![spec(0, PartitionConfig { compaction: Some(rules), ..PartitionConfig::default() })];
        let mut end = 0;
        for life in 1..4 {
            let started = broker.start(life).await;
            let (store, partition) = started.partition(0);
            for value in 0..10 {
                let records = [("key".to_owned(), Some(value.to_string()))];
                append_with_room(&store, &partition, &batch_of(&records)).await;
            }
            end += 10;
            store.sync().await.expect("they are stored");
            assert!(read(&partition).await.len() >= 10, "none is gone at once");
            if life == 2 {
                // The next start finds out how old the records are.
                started.shutdown().await;
                continue;
            }
            sleep(Duration::from_secs(120)).await;
            assert_eq!(read(&partition).await, [(end - 1, "key".to_owned(), Some("9".to_owned()))]);
            started.shutdown().await;
        }
    });
    assert!(simulation.reached().contains_key("last segment sealed for compaction"));
}
