//! Runs a broker's storage several times on one simulated disk. Each run can end at any await. Then the next
//! start must have everything that was acknowledged.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::{Notify, fs, now, sleep, spawn, timeout};
use ringlog_reactor_sim::{SimDisk, Simulation};
use ringlog_storage::{AppendError, Appended, EpochStart, Partition, PartitionId, Store, StoreStats};

use super::{Broker, Started, append_owned, batch, in_memory, owned, patched, read_all, spec};

pub const PARTITIONS: u32 = 5;
/// The partition whose topic is acknowledged in memory.
pub const IN_MEMORY: u32 = 1;
/// The partition with retention, if it is switched on.
pub const RETAINED: u32 = 2;
/// Some batches are larger than this, and some are smaller.
pub const DIRECT_WRITE_BYTES: usize = 24 << 10;
const DATA: &str = "/data";
/// The error number of Linux.
pub const EIO: i32 = 5;

/// A random generator (xorshift64).
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    /// A seed for another generator.
    pub fn seed(&mut self) -> u64 {
        self.below(1 << 40) | 1
    }
}

/// Faults in addition to the ends of the runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// Writes and syncs fail sometimes.
    pub io_errors: bool,
    /// Old segments are removed.
    pub retention: bool,
}

/// A batch's partition and base offset.
type Key = (u32, i64);

/// What clients know: the acknowledged batches, and those that were sent without a result.
#[derive(Default)]
pub struct World {
    pub acked: BTreeMap<Key, Bytes>,
    pub asked: BTreeMap<Key, Bytes>,
    pub made: u64,
    pub seen: Seen,
    /// How far the stores have reported direct writes as durable in this run.
    reported: BTreeMap<PartitionId, i64>,
    /// The partitions of this run whose topics have ack level `disk`, after the start.
    watched: Vec<Weak<Partition>>,
    /// The largest high watermark of each of them. A crash must not remove records below it.
    watermarks: BTreeMap<u32, i64>,
    /// The run ends after this many more acknowledgements. A crash directly after one is most likely to
    /// expose a wrong acknowledgement.
    acks_left: Option<u64>,
    /// The run ends after the high watermarks have moved this many times.
    moves_left: Option<u64>,
    /// The run ends after this many commits that overlapped the previous commit. Their frames can survive a
    /// crash in any order.
    overlaps_left: Option<u64>,
    running: Weak<Started>,
    over: Notify,
}

/// How often rare states were reached in all runs.
#[derive(Default, Debug)]
pub struct Seen {
    pub stats: StoreStats,
    pub replayed: u64,
    pub segment_commits: u64,
    pub torn: u64,
    pub extra: u64,
}

impl Seen {
    pub fn add(&mut self, stats: StoreStats) {
        let sum = &mut self.stats;
        sum.rolls += stats.rolls;
        sum.recycles += stats.recycles;
        sum.checkpoints += stats.checkpoints;
        sum.evictions += stats.evictions;
        sum.cold_reads += stats.cold_reads;
        sum.index_rebuilds += stats.index_rebuilds;
        sum.refused_full += stats.refused_full;
        sum.direct_writes += stats.direct_writes;
        sum.segment_commits += stats.segment_commits;
        sum.put_back += stats.put_back;
        sum.overlapped_commits += stats.overlapped_commits;
    }
}

pub fn sim_broker() -> Broker {
    let mut broker = Broker::new(Path::new(DATA), PARTITIONS);
    broker.journal_file_bytes = 96 << 10;
    broker.tail_bytes = 2 << 20;
    broker.direct_write_bytes = DIRECT_WRITE_BYTES;
    broker.specs[IN_MEMORY as usize] = spec(IN_MEMORY, in_memory());
    broker
}

pub async fn make_data_folder() {
    fs::create_dir_all(DATA).await.expect("a folder");
    fs::sync_dir("/").await.expect("synced");
}

/// Appends batches to random partitions, one after another. Records each batch before it is sent, and when it
/// is acknowledged. Ends early if the store fails.
pub async fn produce(
    started: Rc<Started>,
    world: Rc<RefCell<World>>,
    mut rng: Rng,
    rounds: u32,
    faults: Faults,
) {
    for _ in 0..rounds {
        let number = rng.below(PARTITIONS.into()) as u32;
        let (store, partition) = started.partition(number);
        let bytes = match rng.below(8) {
            0 => 20 + rng.below(100_000),
            1 => 30_000 + rng.below(30_000),
            2 => DIRECT_WRITE_BYTES as u64 - 300 + rng.below(300),
            _ => rng.below(3000),
        };
        let batch = {
            let mut world = world.borrow_mut();
            world.made += 1;
            batch(world.made, bytes as usize)
        };
        let Some(appended) = append(&store, &partition, &batch, rng.below(2) == 0).await else { return };
        let stored = patched(&batch, appended.base_offset, partition.leader_epoch());
        world.borrow_mut().asked.insert((number, appended.base_offset), stored);
        if faults.retention && rng.below(16) == 0 {
            sleep(Duration::from_millis(rng.below(20_000))).await;
        }
        if rng.below(3) == 0 {
            continue;
        }
        if !wait(&store, &partition, appended, &world).await {
            return;
        }
        note_acked(&world, number, appended.last_offset);
    }
}

/// Appends when there is room. `None` after the store has failed.
async fn append(store: &Store, partition: &Rc<Partition>, batch: &[u8], copied: bool) -> Option<Appended> {
    let mut memory = owned(batch);
    loop {
        let room = store.room();
        let appended = match copied {
            true => store.append(partition, batch),
            false => append_owned(store, partition, &mut memory),
        };
        match appended {
            Ok(appended) => return Some(appended),
            Err(AppendError::Full | AppendError::DiskFull) => {
                timeout(REPORTED_WITHIN, room).await.expect("there is room again in time");
            }
            Err(AppendError::Failed(_)) => return None,
            Err(error) => panic!("append failed: {error}"),
        }
    }
}

/// In virtual time. A commit takes much less.
const REPORTED_WITHIN: Duration = Duration::from_secs(60);

/// Waits until the batch is durable and the store has reported it. False if the store fails before.
async fn wait(store: &Store, partition: &Partition, appended: Appended, world: &RefCell<World>) -> bool {
    let until = now() + REPORTED_WITHIN;
    loop {
        // The report for this partition may go to the task of another producer.
        match timeout(Duration::from_millis(1), store.advanced()).await {
            Ok(Ok(advanced)) => {
                let reported = advanced.iter().map(|partition| (partition.id(), partition.durable_end()));
                world.borrow_mut().reported.extend(reported);
            }
            Ok(Err(_)) => return false,
            Err(_) => assert!(now() < until, "it is reported"),
        }
        let is_reported =
            world.borrow().reported.get(&partition.id()).is_some_and(|end| *end > appended.last_offset);
        if is_reported {
            return true;
        }
    }
}

/// Records the high watermarks. It is called after every poll, because a run can end after any poll.
fn note_watermarks(world: &RefCell<World>) {
    let World { watched, watermarks, moves_left, overlaps_left, running, over, .. } =
        &mut *world.borrow_mut();
    if let (Some(left), Some(started)) = (*overlaps_left, running.upgrade())
        && started.stores.iter().any(|store| store.stats().overlapped_commits >= left)
    {
        over.notify_all();
    }
    for partition in watched.iter().filter_map(Weak::upgrade) {
        let noted = watermarks.entry(partition.id().partition).or_default();
        let before = std::mem::replace(noted, partition.high_watermark().max(*noted));
        if let Some(left) = moves_left.as_mut().filter(|_| *noted > before) {
            *left = left.saturating_sub(1);
            if *left == 0 {
                over.notify_all();
            }
        }
    }
}

/// All offsets up to an acknowledged one are acknowledged, because commits follow the order of the appends.
pub fn note_acked(world: &RefCell<World>, partition: u32, last_offset: i64) {
    let World { acked, asked, acks_left, over, .. } = &mut *world.borrow_mut();
    let ready: Vec<Key> =
        asked.range((partition, 0)..=(partition, last_offset)).map(|(key, _)| *key).collect();
    acked.extend(ready.iter().filter_map(|key| Some((*key, asked.remove(key)?))));
    if let Some(left) = acks_left {
        *left = left.saturating_sub(ready.len() as u64);
        if *left == 0 {
            over.notify_all();
        }
    }
}

/// Reads everything repeatedly, and compares it with the sent batches. If the topic is acknowledged from
/// disk, every record that was read is durable.
async fn consume(started: Rc<Started>, world: Rc<RefCell<World>>, number: u32) {
    let (_, partition) = started.partition(number);
    loop {
        // With the size of a cold read, a read can reach the data that is being written.
        match read_all(&partition, 1 << 20).await {
            Ok(read) => {
                compare(&world.borrow(), number, &read);
                let last = read.last().map(|batch| BatchHeader::parse(batch).expect("a batch").last_offset());
                if let Some(last) = last.filter(|_| number != IN_MEMORY) {
                    note_acked(&world, number, last);
                }
            }
            // Retention has removed the records before the read.
            Err(ringlog_storage::ReadError::OutOfRange { .. }) if number == RETAINED => {}
            Err(error) => panic!("partition {number}: {error}"),
        }
        let changed = partition.changed();
        changed.await;
        sleep(Duration::from_millis(2)).await;
    }
}

/// Checks that every batch that was read was sent, and has the right offset.
pub fn compare(world: &World, number: u32, read: &[Bytes]) {
    for batch in read {
        let key = (number, BatchHeader::parse(batch).expect("a batch").base_offset);
        let expected = world.acked.get(&key).or_else(|| world.asked.get(&key));
        assert_eq!(Some(batch), expected, "partition {number} offset {}", key.1);
    }
}

/// Checks a start: all acknowledged batches must be in the log, and all others must have been sent. Now all
/// of them are durable.
pub async fn settle(started: &Started, world: &RefCell<World>) {
    for number in 0..PARTITIONS {
        let (_, partition) = started.partition(number);
        look_up(&partition, world, number).await;
        let read = read_all(&partition, 40_000).await.expect("nothing is damaged");
        let mut world = world.borrow_mut();
        let watermark = world.watermarks.get(&number).copied().unwrap_or_default();
        let end = partition.high_watermark();
        assert!(end >= watermark, "partition {number} ends at {end}, and was readable up to {watermark}");
        compare(&world, number, &read);
        check_epochs(&partition, &read);
        let acked = world.acked.range((number, partition.start_offset())..=(number, i64::MAX)).count();
        assert!(read.len() >= acked, "partition {number}: {} of {acked} acked", read.len());
        world.seen.extra += (read.len() - acked) as u64;
        world.acked.retain(|key, _| key.0 != number);
        let keyed = read.into_iter().map(|batch| {
            let base_offset = BatchHeader::parse(&batch).expect("a batch").base_offset;
            ((number, base_offset), batch)
        });
        world.acked.extend(keyed);
    }
    let mut world = world.borrow_mut();
    world.asked.clear();
    world.reported.clear();
    let durable = (0..PARTITIONS).filter(|number| *number != IN_MEMORY);
    world.watched = durable.map(|number| Rc::downgrade(&started.partition(number).1)).collect();
}

/// Checks that the leader epochs of the partition are those of its batches, from the start offset on.
pub fn check_epochs(partition: &Partition, batches: &[Bytes]) {
    let mut expected: Vec<EpochStart> = Vec::new();
    for batch in batches {
        let BatchHeader { leader_epoch, base_offset, .. } = BatchHeader::parse(batch).expect("a batch");
        if expected.last().is_none_or(|last| last.leader_epoch < leader_epoch) {
            expected.push(EpochStart { leader_epoch, first_offset: base_offset });
        }
    }
    let start = partition.start_offset();
    let (before, mut found): (Vec<_>, Vec<_>) =
        partition.epochs().into_iter().partition(|epoch| epoch.first_offset < start);
    // The epoch of the first batch may have begun before the start offset.
    if let Some(last) = before.last().filter(|_| found.first().is_none_or(|first| first.first_offset > start))
    {
        found.insert(0, EpochStart { first_offset: start, ..*last });
    }
    assert_eq!(found, expected, "{partition:?}");
}

/// Lets one write or sync fail at a random time.
async fn fail_once(disk: SimDisk, mut rng: Rng) {
    sleep(Duration::from_micros(1 << rng.below(16))).await;
    match rng.below(2) {
        0 => disk.fail_next_write(EIO),
        _ => disk.fail_next_sync(EIO),
    }
}

/// Reads backwards at several offsets. Then each read needs the index, because no read was directly before
/// it.
pub async fn look_up(partition: &Partition, world: &RefCell<World>, number: u32) {
    let start = partition.start_offset();
    let acked: Vec<(i64, Bytes)> = {
        let world = world.borrow();
        let of_partition = world.acked.range((number, start)..=(number, i64::MAX));
        of_partition.map(|(key, batch)| (key.1, batch.clone())).collect()
    };
    for (offset, batch) in acked.iter().rev().step_by(acked.len() / 6 + 1) {
        let read = partition.read(*offset, 1).await.expect("nothing is damaged");
        assert_eq!(read.batches.first(), Some(batch), "partition {number} offset {offset}");
    }
}

/// Removes a fault that was not used, so that the next run does not get it.
fn spend_failures(disk: &SimDisk) {
    Simulation::with_disk(0, disk.clone())
        .run(async { while fs::replace("/scratch", b"written and synced").await.is_err() {} });
}

/// One run of the broker. It ends with an orderly shutdown if it is not killed before.
async fn live(run: &Run, seed: u64, stats: &Cell<StoreStats>) {
    let mut rng = Rng(seed);
    make_data_folder().await;
    // `start` uses a copy of the settings, so that a kill during the start does not change them.
    let shards = [1, 1, 2, 3][rng.below(4) as usize];
    let started = start(&run.broker, shards).await;
    for summary in &started.summaries {
        assert!(summary.damage.is_empty(), "{:?}", summary.damage);
        assert!(summary.spare_copies.is_empty(), "{:?}", summary.spare_copies);
        let seen = &mut run.world.borrow_mut().seen;
        seen.replayed += summary.replayed_batches;
        seen.segment_commits += summary.segment_commits;
        seen.torn += u64::from(summary.torn_tail_bytes > 0);
    }
    settle(&started, &run.world).await;
    let started = Rc::new(started);
    run.world.borrow_mut().running = Rc::downgrade(&started);
    let failing = run.faults.io_errors.then(|| spawn(fail_once(run.disk.clone(), Rng(rng.seed()))));
    let readers: Vec<_> = (0..PARTITIONS)
        .map(|number| spawn(consume(Rc::clone(&started), Rc::clone(&run.world), number)))
        .collect();
    // With many producers there are often two commits in progress.
    let count = [4, 12, 48][rng.below(3) as usize];
    let producers: Vec<_> = (0..count)
        .map(|_| {
            let (started, world) = (Rc::clone(&started), Rc::clone(&run.world));
            spawn(produce(started, world, Rng(rng.seed()), 240 / count, run.faults))
        })
        .collect();
    for producer in producers {
        producer.await;
        stats.set(started.stores[0].stats());
    }
    drop(readers);
    let mut in_order = true;
    for store in &started.stores {
        let ended = store.shutdown().await;
        assert!(ended.is_ok() || run.faults.io_errors, "an orderly end: {ended:?}");
        in_order &= ended.is_ok();
    }
    if in_order {
        // Everything is durable now, also batches whose results were not awaited.
        (0..PARTITIONS).for_each(|number| note_acked(&run.world, number, i64::MAX));
    }
    drop(failing);
}

/// Waits for the first of two futures.
pub async fn first(one: impl Future<Output = ()>, other: impl Future<Output = ()>) {
    let (mut one, mut other) = (pin!(one), pin!(other));
    poll_fn(|context| match one.as_mut().poll(context) {
        Poll::Ready(()) => Poll::Ready(()),
        Poll::Pending => other.as_mut().poll(context),
    })
    .await;
}

/// Starts the broker. The new generation is recorded at the moment when it would be durable.
pub async fn start(broker: &RefCell<Broker>, shards: u32) -> Started {
    let mut copy = broker.borrow().clone();
    let starting = copy.start_noting(shards, |previous| broker.borrow_mut().previous = Some(previous));
    starting.await
}

/// Runs the broker several times on one disk.
pub struct Run {
    pub disk: SimDisk,
    pub broker: RefCell<Broker>,
    pub world: Rc<RefCell<World>>,
    pub faults: Faults,
    pub rng: Rng,
    seed: u64,
    lives: u64,
    hash: u64,
}

impl Run {
    pub fn new(seed: u64, faults: Faults) -> Run {
        let mut broker = sim_broker();
        if faults.retention {
            std::rc::Rc::make_mut(&mut broker.specs[RETAINED as usize].config).retention_bytes =
                Some(100 << 10);
        }
        let disk = SimDisk::new(seed);
        // The broker creates the topic's folder before the storage knows the topic.
        Simulation::with_disk(0, disk.clone()).run(async {
            fs::create_dir_all("/data/topics/orders@7").await.expect("a folder");
            for folder in ["/data/topics", "/data", "/"] {
                fs::sync_dir(folder).await.expect("synced");
            }
        });
        Run {
            disk,
            broker: RefCell::new(broker),
            world: Rc::default(),
            faults,
            seed,
            rng: Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1),
            lives: 0,
            hash: 0,
        }
    }

    /// The simulation for the next run.
    pub fn simulation(&mut self) -> Simulation {
        let simulation = Simulation::with_disk(self.seed ^ (self.lives << 32), self.disk.clone());
        self.lives += 1;
        simulation
    }

    /// Runs the broker once more. `prepare` can change the simulation before.
    pub fn live(&mut self, prepare: impl FnOnce(&Simulation)) {
        let simulation = self.simulation();
        prepare(&simulation);
        let rng = &mut self.rng;
        let polls = if rng.below(4) == 0 { u64::MAX } else { rng.below(6000) };
        let stats = Cell::new(StoreStats::default());
        self.broker.borrow_mut().direct_write_bytes =
            [DIRECT_WRITE_BYTES / 3, DIRECT_WRITE_BYTES, 3 * DIRECT_WRITE_BYTES][rng.below(3) as usize];
        // With many files, appends rarely wait for one, and there are often two commits in progress. With few
        // files, they are reused.
        self.broker.borrow_mut().journal_files = [3, 8][rng.below(2) as usize];
        let segment_bytes = [64 << 10, 64 << 10, 256 << 10, 1 << 20][rng.below(4) as usize];
        for spec in &mut self.broker.borrow_mut().specs {
            std::rc::Rc::make_mut(&mut spec.config).segment_bytes = segment_bytes;
        }
        let (acks, moves, overlaps) = match rng.below(8) {
            0..2 => (None, None, None),
            2 => (Some(1 + rng.below(200)), None, None),
            3..6 => (None, Some(1 + rng.below(200)), None),
            _ => (None, None, Some(1 + rng.below(20))),
        };
        let more = Duration::from_micros([0, rng.below(100)][rng.below(2) as usize]);
        let seed = rng.seed();
        let over = {
            let mut world = self.world.borrow_mut();
            (world.acks_left, world.moves_left, world.overlaps_left) = (acks, moves, overlaps);
            world.over.notified()
        };
        let end = async {
            over.await;
            sleep(more).await;
        };
        let noting = Rc::clone(&self.world);
        simulation.run_watched(polls, || note_watermarks(&noting), first(end, live(self, seed, &stats)));
        self.world.borrow_mut().seen.add(stats.get());
        self.hash ^= simulation.trace_hash().rotate_left(self.lives as u32 - 1);
        if self.faults.io_errors {
            spend_failures(&self.disk);
        }
        if self.rng.below(4) > 0 {
            self.disk.crash();
        }
    }

    /// The counted states, and the hash of all events.
    pub fn end(self) -> (Seen, u64) {
        let seen = std::mem::take(&mut self.world.borrow_mut().seen);
        (seen, self.hash)
    }
}

/// Runs the broker `lives` times without faults.
pub fn run_lives(seed: u64, lives: u32) -> (Seen, u64) {
    let mut run = Run::new(seed, Faults::default());
    (0..lives).for_each(|_| run.live(|_| ()));
    run.end()
}
