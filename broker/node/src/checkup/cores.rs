//! Asks each core for its symptoms. A core that does not answer is a symptom too: only the first core sends
//! the heartbeats that count.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::{CORE_SICK_AFTER, SIDE_FILES_COUNTED_EVERY, checkup_every};
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::{Instant, Task, fs, now, sleep, spawn};
use ringlog_replication::notice::Symptom;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_storage::Health;

use super::disk::{DiskProgress, DiskWatch};

/// What the cores have answered.
pub struct Cores {
    all: Vec<Rc<Examined>>,
    _asking: Vec<Task<()>>,
}

/// The last answer of a core.
#[derive(Default)]
struct Examined {
    /// Since when the next answer is awaited.
    asked_at: Cell<Option<Instant>>,
    symptoms: RefCell<Vec<Symptom>>,
    unreached: RefCell<BTreeSet<NodeId>>,
    doubtful_cuts: Cell<u64>,
}

/// What a core reports about itself.
struct Answer {
    disk: DiskProgress,
    symptoms: Vec<Symptom>,
    unreached: BTreeSet<NodeId>,
    doubtful_cuts: u64,
}

impl Cores {
    /// Asks all cores regularly, until the result is dropped.
    pub fn examine(home: &Rc<Shard>) -> Cores {
        let all: Vec<Rc<Examined>> = (0..home.cores().count()).map(|_| Rc::default()).collect();
        let ask =
            |(core, examined): (u32, &Rc<Examined>)| spawn(ask(Rc::clone(home), core, Rc::clone(examined)));
        let counting = home.replicas().map(|_| spawn(count_side_files(Rc::clone(home), all.clone())));
        Cores { _asking: (0..).zip(&all).map(ask).chain(counting).collect(), all }
    }

    /// The symptoms of all cores.
    pub fn symptoms(&self, home: &Shard) -> Vec<Symptom> {
        let mut symptoms = Vec::new();
        for (core, examined) in self.all.iter().enumerate() {
            symptoms.extend(examined.symptoms.borrow().iter().cloned());
            let silence = examined.asked_at.get().map(|at| home.health().attention.since(at));
            if let Some(silence) = silence.filter(|silence| *silence >= CORE_SICK_AFTER) {
                let words = format!("core {core} has not answered for {} s", silence.as_secs());
                symptoms.push(Cause::CoreHangs.symptom(words));
            }
        }
        if let Some(count @ 1..) = home.health().side_files.get() {
            symptoms.push(Cause::SideFiles.symptom(format!(
                "it has {count} side file{} with records that may have been acknowledged; see `ringlog side-file list --help`",
                if count == 1 { "" } else { "s" }
            )));
        }
        symptoms
    }

    /// The followers that leaders of this node do not reach, each with a core of such a leader.
    pub fn unreached(&self) -> BTreeMap<NodeId, u32> {
        let mut all = BTreeMap::new();
        for (core, examined) in (0..).zip(&self.all) {
            all.extend(examined.unreached.borrow().iter().map(|node| (*node, core)));
        }
        all
    }
}

async fn ask(home: Rc<Shard>, core: u32, examined: Rc<Examined>) {
    let mut disk = DiskWatch::default();
    loop {
        examined.asked_at.set(Some(now()));
        let Some(mut answer) = home.cores().call(core, answer).await else { return };
        examined.asked_at.set(None);
        answer.symptoms.extend(disk.judge(answer.disk));
        examined.symptoms.replace(answer.symptoms);
        examined.unreached.replace(answer.unreached);
        examined.doubtful_cuts.set(answer.doubtful_cuts);
        sleep(checkup_every(home.replicas().is_some())).await;
    }
}

/// Runs on the core that is examined.
async fn answer(shard: Rc<Shard>) -> Answer {
    let (attention, oldest, stats) =
        (&shard.health().attention, fs::oldest_in_flight(), shard.store().stats());
    let age = |began: Option<Instant>| began.map(|at| attention.since(at)).unwrap_or_default();
    let disk = DiskProgress {
        at: attention.elapsed(),
        synced_write: age(oldest.synced_write),
        operation: age(oldest.operation),
        commits: stats.commits,
        delayed_appends: stats.refused_full,
        direct_writes: stats.direct_writes,
        ended_direct_writes: stats.segment_commits + stats.put_back,
    };
    let mut symptoms = Vec::from_iter(shard.replicas().and_then(|replicas| replicas.divergence()));
    if let Health::Failed(mut reason) = shard.store().health() {
        // A write may have failed before the storage has looked for its directory.
        if shard.replicas().is_some() && !shard.store().has_directory().await {
            "the data directory was removed or moved away".clone_into(&mut reason);
        }
        symptoms.push(
            Cause::StorageFailed
                .symptom(format!("the storage of core {} has failed: {reason}", shard.index())),
        );
    }
    let of_replicas =
        shard.replicas().map(|replicas| (replicas.unreached(), replicas.changes().doubtful_cuts));
    let (unreached, doubtful_cuts) = of_replicas.unwrap_or_default();
    Answer { disk, symptoms, unreached, doubtful_cuts }
}

/// Counts the side files after each new one, and regularly while there are some, because an operator removes
/// them without the broker.
async fn count_side_files(home: Rc<Shard>, cores: Vec<Rc<Examined>>) {
    let cuts = || cores.iter().map(|core| core.doubtful_cuts.get()).sum::<u64>();
    loop {
        let (known_cuts, counted_at) = (cuts(), now());
        let count = home.store().side_files().await.ok();
        home.health().side_files.set(count);
        while cuts() == known_cuts && (count == Some(0) || now() - counted_at < SIDE_FILES_COUNTED_EVERY) {
            sleep(checkup_every(true)).await;
        }
    }
}
