//! The mirrors of a shard. Without any, nothing here runs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::cores::HOME_SHARD;
use ringlog_broker_base::limits::MAX_MIRROR_PROBLEMS;
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_engine::ops::backup::BackupService;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_replication::cluster::settings::SettingChanges;
use ringlog_storage::PartitionId;

use super::copy::Copy;
use super::definition::Mirror;
use super::progress::{GroupProgress, Progress};
use super::schedule::ScheduleCopy;
use super::tombstones;

/// The mirrors of a shard.
pub struct Mirrors {
    pub(super) shard: Rc<Shard>,
    pub(super) runs: RefCell<Vec<Rc<Run>>>,
}

/// What a mirror copies besides records.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Topics,
    Settings,
    Acls,
    Groups,
    Cuts,
}

/// One revision of a mirror, on one shard.
pub(super) struct Run {
    pub shard: Rc<Shard>,
    pub mirror: Mirror,
    /// The partitions that the shard leads, each with the copy of its records.
    pub partitions: RefCell<BTreeMap<PartitionId, Rc<ScheduleCopy>>>,
    pub groups: RefCell<GroupProgress>,
    /// The replicas that a failback has cut: the id of the topic, and the number of the partition.
    pub cut: RefCell<Vec<(u64, u32)>>,
    pub waits_for: RefCell<String>,
    problems: RefCell<BTreeMap<Part, Vec<String>>>,
    pub has_ended: Cell<bool>,
}

impl Mirrors {
    pub fn new(shard: &Rc<Shard>) -> Rc<Mirrors> {
        Rc::new(Mirrors { shard: Rc::clone(shard), runs: RefCell::default() })
    }

    /// The progress of each mirror on this shard.
    pub fn progress(&self) -> Vec<Progress> {
        let of_run = |run: &Rc<Run>| Progress {
            mirror: run.mirror.name.clone(),
            revision: run.mirror.revision,
            node: self.shard.node().number,
            partitions: run.partitions.borrow().values().map(|copy| copy.progress()).collect(),
            groups: run.groups.borrow().clone(),
            cut: Some(run.cut.borrow().clone()),
            problems: run.problems(),
            waits_for: run.waits_for.borrow().clone(),
        };
        self.runs.borrow().iter().map(of_run).collect()
    }
}

impl Run {
    pub fn new(shard: &Rc<Shard>, mirror: Mirror) -> Rc<Run> {
        Rc::new(Run {
            shard: Rc::clone(shard),
            mirror,
            partitions: Default::default(),
            groups: Default::default(),
            cut: Default::default(),
            waits_for: Default::default(),
            problems: Default::default(),
            has_ended: Default::default(),
        })
    }

    pub fn is_current(&self) -> bool {
        !self.has_ended.get() && !self.shard.is_stopping()
    }

    /// Whether the settings still have this revision. They change a moment before the run ends.
    pub fn is_in_settings(&self) -> bool {
        self.mirror.is_in_settings(&self.shard)
    }

    /// Makes changes of the settings, unless this revision was replaced.
    pub async fn change(&self, changes: SettingChanges) -> Result<(), String> {
        let is_made = self.mirror.change(&self.shard, changes).await.map_err(|error| error.to_string())?;
        if is_made { Ok(()) } else { Err(String::new()) }
    }

    /// Makes a restore point, if the cluster has an object store. Only on the controller's shard.
    pub async fn make_point(&self) {
        if let Some(backup) = self.shard.service::<BackupService>() {
            Rc::clone(&backup.0).make_last_point().await;
        }
    }

    pub fn copies(&self) -> Vec<Rc<Copy>> {
        self.partitions.borrow().values().map(|one| Rc::clone(&one.records)).collect()
    }

    /// All topics of the mirror.
    pub fn topics(&self) -> Vec<Arc<Topic>> {
        self.mirror.topics(&self.shard)
    }

    fn problems(&self) -> Vec<String> {
        let mut all = Vec::from_iter(self.problems.borrow().values().flatten().cloned());
        if self.shard.index() == HOME_SHARD {
            all.extend(tombstones::problems(&self.shard, &self.mirror.name));
        }
        all
    }

    /// Replaces the problems of a part, and logs the new ones.
    pub fn note(&self, part: Part, mut problems: Vec<String>) {
        if problems.len() > MAX_MIRROR_PROBLEMS {
            let more = problems.drain(MAX_MIRROR_PROBLEMS..).count();
            problems.push(format!("and {more} more problems"));
        }
        let mut all = self.problems.borrow_mut();
        let known = all.entry(part).or_default();
        problems
            .iter()
            .filter(|one| !known.contains(one))
            .for_each(|new| tracing::warn!(mirror = self.mirror.name, "{new}"));
        *known = problems;
    }
}
