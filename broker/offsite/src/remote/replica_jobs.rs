//! Compares a replica with what the store has of its partition, or fills it from there. The shard of the
//! replica does that in the background, and `elections` asks it until the job has ended.

use std::cell::RefCell;
use std::rc::Rc;

use ringlog_broker_base::limits::REMOTE_LOOKS_EVERY;
use ringlog_broker_base::metadata::topic::owner;
use ringlog_broker_cluster::replica::leaderless::Leaderless;
use ringlog_broker_cluster::replica::role::cluster_id;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::ops::owners::named;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{sleep, spawn, wall_clock_ms};
use ringlog_storage::{Partition, PartitionId, RemotePart};
use serde::{Deserialize, Serialize};

use super::filling::{common_end, fill};
use super::messages::time;
use super::registry::{Link, Remote};
use super::stored_log::{self, StoredLog};

/// How often the work is tried while the replica does not grow.
const TRIES: u32 = 3;

/// What the shard of a replica is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Job {
    topic: u64,
    partition: u32,
    /// The leader epoch of the partition, so that no later election gets the outcome of this job.
    epoch: i32,
    step: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    Compare,
    Copy,
    /// The replica was elected. Its node logs what it lacks.
    Log,
}

/// The outcome of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Outcome {
    pub notes: Vec<String>,
    /// The time of the point and whether it is exact, if the replica lacked records.
    pub point: Option<(i64, bool)>,
}

/// How far a job is.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Progress {
    Running,
    Ended(Outcome),
    Failed(String),
}

/// The jobs of a shard, until their outcomes are fetched.
#[derive(Default)]
pub struct ReplicaJobs(RefCell<Vec<(Job, Progress)>>);

impl Job {
    pub fn new(shard: &Shard, topic: &str, partition: u32, step: Step) -> Option<Job> {
        let id = PartitionId { topic: named(shard, topic)?.id, partition };
        let epoch = shard.replicas()?.cluster().partitions.get(&cluster_id(id))?.leader_epoch;
        id.is_records().then_some(Job { topic: id.topic, partition, epoch, step })
    }

    fn id(&self) -> PartitionId {
        PartitionId { topic: self.topic, partition: self.partition }
    }
}

/// Begins a job, or reports on it. `None`: this shard does not own the partition, or there is no outcome.
pub(super) fn handle(remote: &Remote, job: Job) -> Option<Progress> {
    let shard = &remote.shard;
    if owner(job.topic, job.partition, shard.cores().count()) != shard.index() {
        return None;
    }
    let Some((link, log)) = remote.link.borrow().clone().zip(shard.store().partition(job.id())) else {
        return Some(Progress::Failed("it has no such replica, or knows no object store".to_owned()));
    };
    if job.step == Step::Log {
        spawn(log_lack(link, log, job.epoch)).detach();
        return None;
    }
    let all = shard.service::<ReplicaJobs>()?;
    let mut jobs = all.0.borrow_mut();
    jobs.retain(|(known, _)| known.id() != job.id() || known.epoch == job.epoch);
    match jobs.iter().position(|(known, _)| *known == job) {
        Some(at) if matches!(jobs[at].1, Progress::Running) => {}
        Some(at) => return Some(jobs.remove(at).1),
        None => {
            jobs.push((job, Progress::Running));
            spawn(run(Rc::clone(&all), link, log, job)).detach();
        }
    }
    Some(Progress::Running)
}

async fn run(jobs: Rc<ReplicaJobs>, link: Rc<Link>, log: Rc<Partition>, job: Job) {
    let mut tries = 0;
    let ended = loop {
        let end = log.log_end();
        let outcome = work(&link, &log, job.step == Step::Copy).await;
        tries = if log.log_end() > end { 1 } else { tries + 1 };
        match outcome {
            Ok(outcome) => break Progress::Ended(outcome),
            Err(why) if tries == TRIES => break Progress::Failed(why),
            Err(_) => sleep(REMOTE_LOOKS_EVERY).await,
        }
    };
    if let Some((_, known)) = jobs.0.borrow_mut().iter_mut().find(|(known, _)| *known == job) {
        *known = ended;
    }
}

async fn work(link: &Link, records: &Partition, copies: bool) -> Result<Outcome, String> {
    let (shard, objects) = (&link.shard, &link.objects);
    let replicas = shard.replicas().ok_or("it belongs to no cluster")?;
    let node = shard.node().number;
    let mut outcome = Outcome::default();
    if !records.config().is_copied {
        return Ok(outcome);
    }
    for mut stored in
        stored_log::find(link, records.id(), i32::MAX).await.map_err(|error| error.to_string())?
    {
        let log =
            shard.store().partition(stored.id).ok_or("it has not created all logs of the partition yet")?;
        if is_superseded(&stored, &log) {
            reached("point of a superseded history");
            outcome.notes.push(format!(
                "the newest restore point of partition {} is from before a failback or an election, so it may have records that were cut off, and nothing is copied; {}",
                stored.id.label(),
                advice(link, &stored, &log)
            ));
            return Ok(outcome);
        }
        let replica = copies.then(|| Leaderless::new(replicas, stored.id)).transpose()?;
        stored.add_later_segments(objects).await.map_err(|error| error.to_string())?;
        // Retention and deletions after the point stay in effect.
        stored.part.begin_at(log.start_offset().min(stored.end()));
        let common_end = common_end(objects, &stored, &log).await.map_err(|error| error.to_string())?;
        let lacked = common_end.map_or(0, |end| stored.end() - end.max(stored.part.start));
        if let Some((replica, end)) = replica.zip(common_end) {
            fill(shard.store(), objects, &replica, &stored, end).await?;
        }
        if stored.id.is_records() || lacked > 0 {
            let verb = if copies { "got" } else { "lacks" };
            outcome.notes.push(format!("{}; node {node} {verb} {lacked} of them", offsets(&stored, &log)));
        }
        if lacked > 0 && outcome.point.replace((stored.point.time_ms, stored.point.is_exact)).is_none() {
            outcome.notes.push(advice(link, &stored, &log));
        }
    }
    if outcome.notes.is_empty() {
        outcome.notes.push("no restore point in the object store has this partition".to_owned());
    }
    if outcome.point.is_some() && shard.store().partition(records.id().state_log()).is_some() {
        outcome.notes.push("only that restore has the state of the queues and of the schedule: here, records may be delivered again, and a queue that began at the end may skip the jobs that waited".to_owned());
    }
    if copies && outcome.point.is_some() {
        reached("replica filled from the store");
        tracing::warn!("before an unclean election: {}", outcome.notes.join("; "));
        outcome.notes.extend((!records.open_transactions().is_empty()).then(|| {
            "transactions are open at that end; if readers of committed records stop there, end them with Kafka's `kafka-transactions find-hanging` and `abort`".to_owned()
        }));
    }
    Ok(outcome)
}

/// Whether a replica has begun a branch after the point. Compaction begins branches, too, but cuts no record.
fn is_superseded(stored: &StoredLog, log: &Partition) -> bool {
    let order = |part: &RemotePart| (part.last_branch().epoch, part.last_branch().copied_ms);
    let is_later = |own: &RemotePart| {
        own.last_branch().home == stored.part.last_branch().home && order(own) > order(&stored.part)
    };
    log.config().compaction.is_none() && log.remote_part().is_some_and(|own| is_later(&own))
}

/// The offset at which a log got its first record of this epoch or a later one, or will get it.
pub(super) fn end_before(log: &Partition, epoch: i32) -> i64 {
    log.epochs()
        .iter()
        .find(|start| start.leader_epoch >= epoch)
        .map_or(log.log_end(), |start| start.first_offset)
}

/// Logs which records of the store the leader of this epoch has given up.
async fn log_lack(link: Rc<Link>, log: Rc<Partition>, epoch: i32) {
    if !log.config().is_copied {
        return;
    }
    let elected_ms = wall_clock_ms();
    match stored_log::find(&link, log.id(), epoch).await.as_deref() {
        Ok([stored, ..]) if end_before(&log, epoch) < stored.end() => {
            reached("elected leader lacks records of the store");
            let lacked = stored.end() - end_before(&log, epoch).max(stored.part.start);
            let (offsets, advice) = (offsets(stored, &log), advice(&link, stored, &log));
            tracing::error!(
                "after an unclean election: {offsets}; the new leader lacks {lacked} of them; {advice}"
            );
        }
        Ok(_) => {}
        Err(error) => tracing::error!(
            "after an unclean election: the object store may have records of partition {} of topic `{}` that the new leader lacks, and cannot be read: {error}; until the earlier points expire, {} brings them back",
            log.id().partition,
            log.topic_name(),
            restore_command(log.topic_name(), elected_ms),
        ),
    }
}

fn offsets(stored: &StoredLog, log: &Partition) -> String {
    format!(
        "the object store has the offsets {} to {} of partition {} of topic `{}`",
        stored.part.start,
        stored.end(),
        stored.id.label(),
        log.topic_name()
    )
}

/// The command that brings a topic back from a point, beside the present one.
pub(super) fn restore_command(topic: &str, point_ms: i64) -> String {
    format!("`ringlog restore --topic {topic} --as {topic}-saved --partial --at {}`", time(point_ms))
}

fn advice(link: &Link, stored: &StoredLog, log: &Partition) -> String {
    let until = time(stored.point.time_ms.saturating_add(link.definition.borrow().keep_ms as i64));
    let command = restore_command(log.topic_name(), stored.point.time_ms);
    format!("{command} brings back the offsets up to {}, at least until {until}", stored.row.end)
}
