//! Runs followers on one simulated disk: they append a leader's batches, and their logs are cut and reset.
//! Replicas are removed and created again, and each run can end at any await. Each log is compared with a
//! model.
//!
//! Changes of a log become durable in their order. So after a start, the log must have the state after one of
//! the changes, and not after an earlier one than the last change that is known to be durable.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use ringlog_protocol::batch::BatchHeader;
use ringlog_reactor::{Notify, fs, sleep, spawn};
use ringlog_reactor_sim::{SimDisk, Simulation};
use ringlog_storage::{AppendError, Partition, PartitionId, PartitionSpec, Store};

use super::lives::{Rng, check_epochs, first, sim_broker, start};
use super::{Broker, Started, batch, patched, wait_for};

const PARTITIONS: u32 = 3;

/// A change of a log.
#[derive(Clone)]
enum Done {
    /// The state after a start.
    Found {
        start: i64,
        batches: Vec<Bytes>,
    },
    Appended(Bytes),
    Cut(i64),
    Reset(i64),
}

/// The model of a partition.
struct Replica {
    done: Vec<Done>,
    /// How many changes are known to be durable.
    known: usize,
    epoch: i32,
    made: u64,
    is_hosted: bool,
    partition: Weak<Partition>,
}

fn header(batch: &Bytes) -> BatchHeader {
    BatchHeader::parse(batch).expect("a batch")
}

impl Replica {
    fn new() -> Replica {
        let done = vec![Done::Found { start: 0, batches: Vec::new() }];
        Replica { done, known: 1, epoch: 1, made: 0, is_hosted: true, partition: Weak::new() }
    }

    /// The log after the first `count` changes: its start, and its batches with the change that added them.
    fn log(&self, count: usize) -> (i64, Vec<(usize, Bytes)>) {
        let (mut start, mut log) = (0, Vec::new());
        for (at, done) in self.done[..count].iter().enumerate() {
            match done {
                Done::Found { start: found, batches } => {
                    (start, log) = (*found, batches.iter().map(|batch| (at, batch.clone())).collect());
                }
                Done::Appended(batch) => log.push((at, batch.clone())),
                Done::Cut(to) => log.retain(|(_, batch)| header(batch).base_offset < *to),
                Done::Reset(at) => (start, log) = (*at, Vec::new()),
            }
        }
        (start, log)
    }

    fn now(&self) -> (i64, Vec<Bytes>) {
        let (start, log) = self.log(self.done.len());
        (start, log.into_iter().map(|(_, batch)| batch).collect())
    }

    /// Updates how many changes are durable.
    fn look(&mut self) {
        let Some(partition) = self.partition.upgrade() else { return };
        let end = partition.durable_end();
        // The newest changes come first, because this runs after every poll.
        for (at, done) in self.done.iter().enumerate().skip(self.known).rev() {
            match done {
                Done::Appended(batch) if header(batch).next_offset() <= end => {
                    self.known = at + 1;
                    return;
                }
                Done::Appended(_) => {}
                // The log before a cut may be gone, so its end proves nothing.
                _ => return,
            }
        }
    }

    fn settle(&mut self, partition: &Rc<Partition>, found: Vec<Bytes>) {
        let start = partition.start_offset();
        let is_found = |count: usize| {
            let (model_start, log) = self.log(count);
            model_start == start && log.iter().map(|(_, batch)| batch).eq(&found)
        };
        let count = (self.known..=self.done.len()).rev().find(|count| is_found(*count));
        let offsets: Vec<_> = found.iter().map(|batch| header(batch).base_offset).collect();
        let _ = count.unwrap_or_else(|| panic!("{partition:?} was never so: {offsets:?}"));
        *self = Replica {
            done: vec![Done::Found { start, batches: found }],
            known: 1,
            partition: Rc::downgrade(partition),
            ..Replica { epoch: self.epoch + 1, made: self.made, ..Replica::new() }
        };
    }
}

type World = Rc<RefCell<Vec<Replica>>>;

/// The run ends soon after this many more cuts.
struct Cuts {
    left: Cell<u64>,
    over: Notify,
}

impl Cuts {
    fn note(&self) {
        self.left.set(self.left.get().saturating_sub(1));
        if self.left.get() == 0 {
            self.over.notify_all();
        }
    }
}

fn id(number: u32) -> PartitionId {
    PartitionId { topic: 7, partition: number }
}

/// All batches up to the log end.
async fn read_log(partition: &Partition) -> Vec<Bytes> {
    let mut offset = partition.start_offset();
    let mut all = Vec::new();
    while offset < partition.log_end() {
        let read = partition.read_for_replica(offset, 100_000).await.expect("nothing is damaged");
        assert!(read.next_offset > offset, "{partition:?}: nothing is read at {offset}");
        offset = read.next_offset;
        all.extend(read.batches);
    }
    all
}

/// Changes one partition for a while. Ends early if the store fails.
async fn work(
    world: World,
    broker: Rc<RefCell<Broker>>,
    cuts: Rc<Cuts>,
    store: Store,
    number: u32,
    seed: u64,
) {
    let mut rng = Rng(seed);
    for _ in 0..60 {
        let partition = store.partition(id(number)).expect("it is there");
        match rng.below(20) {
            0..2 => {
                cut(&world, &store, &partition, number, &mut rng).await;
                cuts.note();
            }
            2 if rng.below(2) == 0 => {
                let at = rng.below(200) as i64;
                store.reset(&partition, at).await.expect("it follows");
                world.borrow_mut()[number as usize].done.push(Done::Reset(at));
            }
            3 if rng.below(4) == 0 => go_and_come_back(&world, &broker, &store, number, &mut rng).await,
            4..6 => {
                let read = read_log(&partition).await;
                assert!(
                    read == world.borrow()[number as usize].now().1,
                    "{partition:?}: other batches are read"
                );
            }
            6 => sleep(Duration::from_micros(rng.below(2000))).await,
            7 => world.borrow_mut()[number as usize].epoch += 1,
            _ => append(&world, &store, &partition, number, &mut rng).await,
        }
    }
}

async fn append(world: &World, store: &Store, partition: &Rc<Partition>, number: u32, rng: &mut Rng) {
    let bytes = match rng.below(6) {
        0 => 20_000 + rng.below(20_000),
        _ => rng.below(4000),
    };
    let next = {
        let replica = &mut world.borrow_mut()[number as usize];
        replica.made += 1;
        patched(&batch(replica.made, bytes as usize), partition.log_end(), replica.epoch)
    };
    loop {
        let room = store.room();
        match store.append_replica(partition, &next) {
            Ok(_) => break world.borrow_mut()[number as usize].done.push(Done::Appended(next)),
            Err(AppendError::Full) => room.await,
            Err(error) => panic!("append failed: {error}"),
        }
    }
    if rng.below(3) == 0 {
        sleep(Duration::from_micros(rng.below(300))).await;
    }
    if rng.below(4) == 0 {
        store.advance_high_watermark(partition, partition.durable_end());
    }
}

async fn cut(world: &World, store: &Store, partition: &Rc<Partition>, number: u32, rng: &mut Rng) {
    let (_, log) = world.borrow()[number as usize].now();
    let Some(batch) = log.get(rng.below(log.len() as u64 + 1) as usize) else { return };
    let to = header(batch).base_offset;
    let is_unclean = to < partition.high_watermark();
    store.cut(partition, to, is_unclean).await.expect("it follows");
    let replica = &mut world.borrow_mut()[number as usize];
    replica.done.push(Done::Cut(to));
    replica.epoch += 1;
}

/// The replica is moved to another node and back, within one generation.
async fn go_and_come_back(
    world: &World,
    broker: &RefCell<Broker>,
    store: &Store,
    number: u32,
    rng: &mut Rng,
) {
    let spec = store.partition(id(number)).expect("it is there").spec();
    // First the metadata durably removes the replica from the node.
    broker.borrow_mut().specs.retain(|spec| spec.id != id(number));
    world.borrow_mut()[number as usize] = Replica { is_hosted: false, ..Replica::new() };
    store.delete_partition(id(number)).await.expect("deleted");
    make(world, broker, store, spec, rng.below(100) as i64).await;
}

/// Creates a replica that the node may have had before.
async fn make(world: &World, broker: &RefCell<Broker>, store: &Store, spec: PartitionSpec, at: i64) {
    let partition = store.create_partition(spec.clone()).expect("a new one");
    store.reset(&partition, at).await.expect("it follows");
    let first = patched(&batch(1, 10), at, 1);
    let appended = store.append_replica(&partition, &first).expect("it follows");
    wait_for(store, &partition, appended).await;
    let number = spec.id.partition as usize;
    broker.borrow_mut().specs.push(spec);
    world.borrow_mut()[number] = Replica {
        done: vec![Done::Found { start: at, batches: vec![first] }],
        made: 1,
        partition: Rc::downgrade(&partition),
        ..Replica::new()
    };
}

async fn live(world: World, broker: Rc<RefCell<Broker>>, cuts: Rc<Cuts>, seed: u64) {
    let mut rng = Rng(seed);
    let shards = 1 + rng.below(2) as u32;
    let started: Started = start(&broker, shards).await;
    for summary in &started.summaries {
        assert!(summary.damage.is_empty(), "{:?}", summary.damage);
    }
    for number in 0..PARTITIONS {
        if !world.borrow()[number as usize].is_hosted {
            let store = &started.stores[(number % shards) as usize];
            make(&world, &broker, store, super::spec(number, replicated()), 0).await;
        }
        let (_, partition) = started.partition(number);
        let found = read_log(&partition).await;
        check_epochs(&partition, &found);
        world.borrow_mut()[number as usize].settle(&partition, found);
    }
    let working: Vec<_> = (0..PARTITIONS)
        .map(|number| {
            let (store, _) = started.partition(number);
            spawn(work(Rc::clone(&world), Rc::clone(&broker), Rc::clone(&cuts), store, number, rng.seed()))
        })
        .collect();
    for work in working {
        work.await;
    }
    started.shutdown().await;
    world.borrow_mut().iter_mut().for_each(|replica| replica.known = replica.done.len());
}

fn replicated() -> ringlog_storage::PartitionConfig {
    ringlog_storage::PartitionConfig { is_replicated: true, ..super::tiny() }
}

/// Runs `count` times on one disk. Returns the rare states that were reached.
pub fn lives(seed: u64, count: u64, prepare: impl Fn(&Simulation)) -> BTreeSet<&'static str> {
    let mut reached = BTreeSet::new();
    let mut broker = sim_broker();
    broker.specs = (0..PARTITIONS).map(|number| super::spec(number, replicated())).collect();
    let broker = Rc::new(RefCell::new(broker));
    let disk = SimDisk::new(seed);
    Simulation::with_disk(0, disk.clone()).run(async {
        fs::create_dir_all("/data/topics/orders@7").await.expect("a folder");
        for folder in ["/data/topics", "/data", "/"] {
            fs::sync_dir(folder).await.expect("synced");
        }
    });
    let world: World = Rc::new(RefCell::new((0..PARTITIONS).map(|_| Replica::new()).collect()));
    let mut rng = Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    for life in 0..count {
        let simulation = Simulation::with_disk(seed ^ (life << 32), disk.clone());
        prepare(&simulation);
        let polls = if rng.below(5) == 0 { u64::MAX } else { rng.below(3000) };
        let seed = rng.seed();
        // Many bugs are visible only directly after a cut.
        let cuts = Rc::new(Cuts { left: Cell::new(1 + rng.below(12)), over: Notify::new() });
        let (over, more) = (cuts.over.notified(), Duration::from_micros(rng.below(150)));
        let end = async {
            over.await;
            sleep(more).await;
        };
        let looking = Rc::clone(&world);
        let look = || looking.borrow_mut().iter_mut().for_each(Replica::look);
        let living = live(Rc::clone(&world), Rc::clone(&broker), cuts, seed);
        simulation.run_watched(polls, look, first(end, living));
        reached.extend(simulation.reached().into_keys());
        if rng.below(4) > 0 {
            disk.crash();
        }
    }
    reached
}
