//! What a shard knows about the object store. Without one, nothing here runs.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::ops::owners::{led, logs_on, not_created};
use ringlog_broker_engine::shard::state::Shard;
use ringlog_protocol::messages::RemoteCheck;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::{Instant, Notify, now, random_u64};
use ringlog_remote::address::Address;
use ringlog_remote::bucket::Error;
use ringlog_remote::homes;
use ringlog_remote::objects::{Objects, Usage};
use ringlog_remote::reader::Reader;
use ringlog_storage::{Branch, Partition, PartitionId, RemotePart};
use serde::{Deserialize, Serialize};

use super::entries::{Definition, Entry, LastPoint, Mode};

/// The state of a shard.
pub struct Remote {
    pub(super) shard: Rc<Shard>,
    pub(super) link: RefCell<Option<Rc<Link>>>,
    /// What this shard has done for the restore in progress.
    pub(super) imported: RefCell<Imported>,
    /// The last check that this node was asked for. Only on shard 0.
    pub(super) check: RefCell<Option<RemoteCheck>>,
    /// The store that this node was asked to take over. Only on shard 0.
    pub(super) watch: RefCell<Option<Watch>>,
    errors: RefCell<BTreeMap<Work, String>>,
}

/// A store in which another cluster may still write.
pub(super) struct Watch {
    pub address: Address,
    /// The names that change if it does.
    pub names: Vec<String>,
    /// When the store has been silent for long enough.
    pub until: Instant,
    pub asked_at: Instant,
}

/// The signs of the clusters that this one has replaced, and since when they have been the same.
pub(super) struct Signs {
    pub names: Vec<String>,
    pub since: Instant,
    /// An earlier listing had other signs. Those of the first listing may be old.
    pub have_changed: bool,
}

/// A kind of work that can fail for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Upload,
    Retention,
    Read,
    Point,
    Collection,
    Others,
    Move,
    Preparation,
    Import,
    Recovery,
}

/// The connection of a shard to the store of its cluster.
pub(super) struct Link {
    pub shard: Rc<Shard>,
    pub definition: RefCell<Definition>,
    pub objects: Rc<Objects>,
    pub reader: Reader,
    /// The logs that this shard leads, and that have work left.
    leaderships: RefCell<BTreeMap<PartitionId, Rc<Leadership>>>,
    /// When the store was last found to belong to this cluster.
    checked_at: Cell<Option<Instant>>,
    /// Another cluster has taken the store over.
    pub is_replaced: Cell<bool>,
    /// `None`: the signs were not listed yet.
    pub signs: RefCell<Option<Signs>>,
    /// The number of points that have noted the ends of logs, and have not read the records yet.
    pub journals_in_progress: Cell<u32>,
    pub journal_written: Notify,
    pub topics: RefCell<BTreeMap<u64, TopicReport>>,
}

/// A log, for as long as this node leads it in one epoch.
pub(super) struct Leadership {
    pub log: Rc<Partition>,
    pub epoch: i32,
    /// The last cut of the log. A failback cuts a log without a new epoch.
    last_cut: u64,
    /// Identifies the blocks of this leadership in the journals.
    pub writer: u64,
    /// Since when the log has had records that are in no segment.
    pub waiting_since: Cell<Instant>,
    pub due_since: Cell<Option<Instant>>,
    /// A task uploads the log, or lists its segments.
    pub is_busy: Cell<bool>,
    /// When the log's segments were last listed for retention, and the version of its remote part after that.
    pub listed: Cell<Option<(Instant, u32)>>,
    /// The first point with a journal of the log that is still needed, and the offsets that the journals have
    /// from that point on.
    pub journaled: RefCell<Option<(u64, Range<i64>)>>,
}

/// The partitions of a topic that a shard leads.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReport {
    pub partitions: u32,
    pub remote_bytes: u64,
    pub waiting_bytes: u64,
    /// The offsets that only the store has.
    pub remote_only: u64,
    /// For how long the oldest upload has been due.
    pub due_ms: u64,
}

impl TopicReport {
    /// Adds the partitions of another shard.
    pub fn add(&mut self, other: &TopicReport) {
        self.partitions += other.partitions;
        self.remote_bytes += other.remote_bytes;
        self.waiting_bytes += other.waiting_bytes;
        self.remote_only += other.remote_only;
        self.due_ms = self.due_ms.max(other.due_ms);
    }
}

/// What a shard has done for a restore.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Imported {
    /// The time of the restore's point.
    pub point_ms: i64,
    /// The complete partitions, by the new ids of their topics.
    pub partitions: BTreeMap<u64, BTreeSet<u32>>,
    /// The logs of groups that have the offsets.
    pub groups: BTreeSet<u32>,
    /// Messages about what is missing or corrupt.
    pub obstacles: Vec<String>,
}

/// The state that a shard reports.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The reports of the topics, by topic id.
    pub topics: BTreeMap<u64, TopicReport>,
    pub problems: Vec<String>,
    pub imported: Imported,
}

/// What the metrics need of a shard of a cluster that has a store.
#[derive(Clone, Debug)]
pub struct Figures {
    pub topics: BTreeMap<u64, TopicReport>,
    pub problems: Vec<String>,
    pub usage: Usage,
    /// The times of the newest point and of the newest exact one, or else since when one is due. `None`: the
    /// cluster makes no points.
    pub points_ms: Option<[i64; 2]>,
    pub point_every_ms: u64,
}

impl Remote {
    pub fn new(shard: &Rc<Shard>) -> Rc<Remote> {
        Rc::new(Remote {
            shard: Rc::clone(shard),
            link: Default::default(),
            imported: Default::default(),
            check: Default::default(),
            watch: Default::default(),
            errors: Default::default(),
        })
    }

    /// The link to a store that the cluster writes to.
    pub(super) fn active(&self) -> Option<Rc<Link>> {
        self.link
            .borrow()
            .clone()
            .filter(|link| link.definition.borrow().mode == Mode::Active && link.is_current())
    }

    /// Whether another cluster has taken this one's store over. Only shard 0 looks for that regularly.
    pub fn is_replaced(&self) -> bool {
        self.active().is_some_and(|link| link.is_replaced.get())
    }

    /// Opens any store, with the keys of this node.
    pub(super) fn open(&self, address: &Address) -> Rc<Objects> {
        Objects::open(address, self.shard.security().node().config.remote_credentials_file())
    }

    /// Notes whether some work fails now, and logs a new cause.
    pub(super) fn note<T>(&self, work: Work, outcome: &Result<T, impl ToString>) {
        let Err(error) = outcome else {
            if self.errors.borrow_mut().remove(&work).is_some() {
                tracing::info!(?work, "the object store works again");
            }
            return;
        };
        let what = match work {
            Work::Upload => "segments are not uploaded",
            Work::Retention => "retention cannot list the segments",
            Work::Read => "consumers cannot read an object, see `ringlog remote check`",
            Work::Point => "there is no new restore point",
            Work::Collection => "old objects are not deleted",
            Work::Recovery => {
                "this cluster was recovered from one node, and lacks records that the store has"
            }
            Work::Others => "another cluster uses the store",
            Work::Move => "the store has moved, and is not complete",
            Work::Preparation | Work::Import => "the restore does not go on",
        };
        let message = format!("{what}: {}", error.to_string());
        // The numbers in a cause change with each attempt.
        let kind = |message: &String| message.replace(|letter: char| letter.is_ascii_digit(), "");
        if self.errors.borrow_mut().insert(work, message.clone()).as_ref().map(kind) != Some(kind(&message)) {
            tracing::warn!("{message}");
        }
    }

    /// Forgets the error of some work that this shard does not do now.
    pub(super) fn forget(&self, work: Work) {
        self.errors.borrow_mut().remove(&work);
    }

    /// Forgets the errors of all other work.
    pub(super) fn forget_all_but(&self, kept: &[Work]) {
        self.errors.borrow_mut().retain(|work, _| kept.contains(work));
    }

    pub(super) fn report(&self) -> Report {
        Report {
            topics: self.link.borrow().as_ref().map(|link| link.topics.borrow().clone()).unwrap_or_default(),
            problems: self.errors.borrow().values().cloned().collect(),
            imported: self.imported.borrow().clone(),
        }
    }

    /// Counts the offsets of a topic that only the store has. [`Remote::report`] is up to a second old.
    pub(super) fn count(&self, topic: u64) -> Report {
        let mut sum = TopicReport::default();
        let name =
            self.shard.topics().borrow().iter().find(|one| one.id == topic).map(|one| one.name.clone());
        let ids = name.into_iter().flat_map(|name| logs_on(&self.shard, &name));
        for log in ids.filter_map(|id| led(ByBroker, &self.shard, id).ok()) {
            sum.partitions += 1;
            sum.remote_only += (log.local_start() - log.start_offset()) as u64;
        }
        let mut report = Report::default();
        report.topics.insert(topic, sum);
        report
    }

    /// The figures for the metrics. `None` without a store.
    pub fn figures(&self) -> Option<Figures> {
        let link = self.link.borrow().clone()?;
        // If the entry is unreadable, the figures show that a point is overdue.
        let last = LastPoint::of(&self.shard).ok().flatten().unwrap_or_default();
        let definition = link.definition.borrow();
        Some(Figures {
            topics: link.topics.borrow().clone(),
            problems: self.errors.borrow().values().cloned().collect(),
            usage: link.objects.usage(),
            points_ms: (definition.mode == Mode::Active)
                .then_some([last.written_ms, last.exact_ms].map(|ms| ms.unwrap_or(definition.since_ms))),
            point_every_ms: definition.point_ms,
        })
    }
}

impl Link {
    pub fn new(remote: &Remote, definition: Definition) -> Rc<Link> {
        let objects = remote.open(&definition.address);
        let shard = Rc::clone(&remote.shard);
        let definition = definition.into();
        let reader = Reader::new(&objects);
        Rc::new(Link {
            shard,
            definition,
            objects,
            reader,
            leaderships: Default::default(),
            checked_at: Default::default(),
            is_replaced: Default::default(),
            signs: Default::default(),
            journals_in_progress: Default::default(),
            journal_written: Default::default(),
            topics: Default::default(),
        })
    }

    pub fn home(&self) -> u64 {
        self.definition.borrow().home
    }

    /// Whether this is the link for this definition, which may have other times and rates.
    pub fn is_for(&self, other: &Definition) -> bool {
        let own = self.definition.borrow();
        (&own.address, own.home, own.mode) == (&other.address, other.home, other.mode)
    }

    /// Whether the settings still name this store. They change a moment before the link does.
    pub fn is_current(&self) -> bool {
        !self.shard.is_stopping()
            && matches!(Definition::shared(&self.shard), Ok(Some(definition)) if self.is_for(&definition))
    }

    /// Checks that the cluster may write to its home now.
    pub async fn check_own(&self) -> Result<(), Error> {
        if self.definition.borrow().cluster != self.shard.node().cluster {
            let why = "this cluster was recovered from one node, and may lack records that the store has; `ringlog remote set` goes on from these";
            return Err(Error::Taken(why.to_owned()));
        }
        let announced = || LastPoint::announced(&self.shard);
        let checked = homes::check_own(&self.objects, self.home(), announced).await;
        self.checked_at.set(checked.is_ok().then(now));
        if !matches!(checked, Err(Error::Unavailable(_))) {
            self.is_replaced.set(checked == Err(Error::Replaced));
        }
        checked
    }

    /// As [`Link::check_own`], but skipped if that check has succeeded since about the last point.
    pub async fn check_lately(&self) -> Result<(), Error> {
        let every = Duration::from_millis(self.definition.borrow().point_ms.min(60_000));
        if self.checked_at.get().is_some_and(|at| at.elapsed() < every) {
            Ok(())
        } else {
            self.check_own().await
        }
    }

    /// Whether this node leads a log that is copied now. Its remote part is ready for uploads then.
    pub fn prepare(&self, log: &Partition) -> bool {
        let config = log.config();
        let is_copied = config.is_copied && !config.is_restoring;
        drop(config);
        if !is_copied || log.has_lost_records() || !self.leads(log) {
            return false;
        }
        let definition = self.definition.borrow();
        let unclean_epoch = self
            .shard
            .replicas()
            .and_then(|all| Some(all.cluster().partitions.get(&cluster_id(log.id()))?.unclean_epoch));
        let first = Branch {
            home: definition.home,
            topic: log.id().topic,
            epoch: 0,
            copied_ms: 0,
            base: log.disk_start(),
        };
        // Restore points may name the folder of an earlier copy of this log, so each beginning has a new one.
        let own = || if mutant("copy-into-old-folder") { first } else { first.renewed(log.leader_epoch()) };
        let last = log.remote_part().map(|part| part.last_branch());
        match last.filter(|last| last.home == first.home || definition.adopted.contains(&last.home)) {
            _ if definition.mode != Mode::Active => return last.is_some(),
            Some(last)
                if (last.home, last.topic) == (first.home, first.topic)
                    && Some(last.epoch) >= unclean_epoch =>
            {
                return true;
            }
            Some(_) => {
                reached("branch in the object store");
                let mut has_room = false;
                log.change_remote_part(|part| has_room = part.fork(own()));
                if !has_room {
                    return false;
                }
            }
            None => log.set_remote_part(Some(RemotePart::new(own()))),
        }
        self.announce(log);
        true
    }

    fn leads(&self, log: &Partition) -> bool {
        self.shard.replicas().is_none_or(|replicas| replicas.watermarks(log).is_some())
    }

    /// Sends a changed remote part to the followers.
    pub fn announce(&self, log: &Partition) {
        self.shard.replicas().inspect(|replicas| replicas.announce(log));
    }

    /// The state of a log that this node leads.
    pub fn leadership(&self, log: &Rc<Partition>) -> Rc<Leadership> {
        let mut all = self.leaderships.borrow_mut();
        let known = all.get(&log.id()).filter(|known| known.is_for(log));
        known.cloned().unwrap_or_else(|| {
            let epoch = log.leader_epoch();
            let writer = random_u64();
            let waiting_since = now().into();
            let new = Leadership {
                log: Rc::clone(log),
                epoch,
                last_cut: log.last_cut(),
                writer,
                waiting_since,
                due_since: Default::default(),
                is_busy: Default::default(),
                listed: Default::default(),
                journaled: Default::default(),
            };
            Rc::clone(all.entry(log.id()).insert_entry(Rc::new(new)).get())
        })
    }

    /// Forgets the logs that this node does not lead any more, or that are not copied any more.
    pub fn forget_ended(&self) {
        let goes_on = |one: &Leadership| {
            one.log.remote_part().is_some() && !one.log.is_deleted() && self.leads(&one.log)
        };
        self.leaderships.borrow_mut().retain(|_, one| goes_on(one));
    }
}

impl Leadership {
    /// Whether this node still leads the log in this epoch.
    pub fn is_current(&self, shard: &Shard) -> bool {
        led(ByBroker, shard, self.log.id()).is_ok_and(|log| self.is_for(&log))
    }

    fn is_for(&self, log: &Rc<Partition>) -> bool {
        Rc::ptr_eq(log, &self.log) && log.leader_epoch() == self.epoch && log.last_cut() == self.last_cut
    }
}

/// The offset up to which a log that this node leads is on the disks of all in-sync replicas. With
/// `ack=memory`, records that may be read can still be lost.
pub(super) fn durable_end(shard: &Shard, log: &Partition) -> i64 {
    shard.committed(log).durable_end.min(log.high_watermark()).min(log.copyable_end().unwrap_or(i64::MAX))
}

/// All topics of the cluster.
pub(super) fn all_topics(shard: &Shard) -> Vec<Arc<Topic>> {
    let created = Vec::from_iter(shard.topics().borrow().iter().cloned());
    [created, not_created(shard, |_| true)].concat()
}
