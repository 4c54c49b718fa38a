//! Restores the partitions that a shard leads, and the offsets of the groups that it coordinates.
//!
//! A log takes the old segments as its first branches, has empty batches at their offsets, and imports only
//! the journals. A compacted log, a schedule and a topic from another store import all their batches.
//!
//! Invariant: the next leader can continue at any offset, because each step checks the end of the log. Tested
//! by `a_restore_goes_on_whichever_nodes_and_calls_fail`.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::iter;
use ringlog_broker_base::limits::{REMOTE_LOOKS_EVERY, REMOTE_RETRY_AFTER, RESTORED_AT_ONCE};
use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::metadata::topic_config::partition_config;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_broker_engine::coordinators::groups::coordinator::GroupCoordinator;
use ringlog_broker_engine::coordinators::registry::Coordinators;
use ringlog_broker_engine::coordinators::topic_id::uuid_of;
use ringlog_broker_engine::ops::import::{ImportError, Importer};
use ringlog_broker_engine::ops::owners::{led, logs_on, named};
use ringlog_broker_engine::queues::snapshots;
use ringlog_kafka::group_log::Committed;
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, partition_of};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::mutant;
use ringlog_reactor::{sleep, wall_clock_ms, yield_now};
use ringlog_remote::bucket::Error;
use ringlog_remote::check::survey;
use ringlog_remote::journals::JournalWalk;
use ringlog_remote::limits::{MAX_FINDINGS, READ_AT_ONCE};
use ringlog_remote::objects::Objects;
use ringlog_remote::pack::{Batch, Block, read_blocks};
use ringlog_remote::point::{LogRow, Point, Row};
use ringlog_remote::segments::Walk;
use ringlog_storage::{PartitionId, RemotePart};

use super::entries::Restore;
use super::preparation::unfinished;
use super::registry::{Imported, Remote, Work};

/// Why a log is not restored in this round.
enum Failure {
    /// A temporary failure: the next round may succeed.
    Passing(String),
    /// An object is missing or corrupt.
    Lasting(String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Missing(_) | Error::Damaged(..) => Failure::Lasting(error.to_string()),
            Error::Replaced | Error::Taken(_) | Error::Unavailable(_) => Failure::Passing(error.to_string()),
        }
    }
}

impl From<ImportError> for Failure {
    fn from(error: ImportError) -> Failure {
        match error {
            ImportError::Invalid(why) => Failure::Lasting(format!("a batch cannot be imported: {why}")),
            ImportError::NotNow(error) => Failure::Passing(error.to_string()),
        }
    }
}

/// A log that is being restored.
struct Log<'a> {
    importer: Importer,
    row: &'a LogRow,
    /// The log takes the old segments as branches.
    is_by_reference: Cell<bool>,
}

/// One attempt at all the work that the shard has left.
struct Round<'a> {
    remote: &'a Remote,
    restore: &'a Restore,
    objects: &'a Objects,
    point: &'a Point,
    /// The unfinished topics, by their ids at the point.
    topics: BTreeMap<u64, Arc<Topic>>,
}

/// Imports the records and offsets of a prepared restore. Runs until it is dropped.
pub async fn run(remote: Rc<Remote>, restore: Restore) {
    remote.imported.replace(Imported { point_ms: restore.point.2, ..Imported::default() });
    let objects = remote.open(&restore.address);
    let point = loop {
        let read = Point::read(&objects, &restore.listed()).await;
        remote.note(Work::Import, &read);
        match read {
            Ok(point) => break point,
            Err(error @ (Error::Missing(_) | Error::Damaged(..))) => {
                remote.imported.borrow_mut().obstacles = vec![error.to_string()]
            }
            Err(_) => {}
        }
        sleep(REMOTE_RETRY_AFTER).await;
    };
    loop {
        let round = Round {
            remote: &remote,
            restore: &restore,
            objects: &objects,
            point: &point,
            topics: unfinished(&remote.shard),
        };
        // The offsets come first, because no group can be described until they are committed.
        let offsets = round.offsets().await;
        let mut failures = round.partitions().await;
        failures.extend(offsets.err().map(|why| (None, Failure::Passing(why))));
        let mut passing = Ok(());
        let mut obstacles = Vec::new();
        for (id, failure) in &failures {
            let place = id.and_then(|id| {
                Some(format!("partition {} of topic `{}`: ", id.label(), round.topics.get(&id.topic)?.name))
            });
            match failure {
                Failure::Passing(why) => passing = Err(format!("{}{why}", place.unwrap_or_default())),
                Failure::Lasting(why) => obstacles.push(format!("{}{why}", place.unwrap_or_default())),
            }
        }
        obstacles.truncate(MAX_FINDINGS);
        remote.note(Work::Import, &passing);
        remote.imported.borrow_mut().obstacles = obstacles;
        sleep(if failures.is_empty() { REMOTE_LOOKS_EVERY / 10 } else { REMOTE_RETRY_AFTER }).await;
    }
}

impl<'a> Round<'a> {
    /// The partitions that this shard leads and has not reported: their ids at the point, and their new ones.
    fn left(&self) -> Vec<(PartitionId, PartitionId)> {
        let imported = self.remote.imported.borrow();
        let is_left = |id: &PartitionId| {
            imported.partitions.get(&id.topic).is_none_or(|done| !done.contains(&id.partition))
        };
        let of_topic = |(old, topic): (&u64, &Arc<Topic>)| {
            let ids = logs_on(&self.remote.shard, &topic.name).into_iter().filter(is_left);
            Vec::from_iter(ids.map(|id| (PartitionId { topic: *old, ..id }, id)))
        };
        self.topics.iter().flat_map(of_topic).collect()
    }

    /// The logs of a partition by their old ids. `None`: this node does not lead all of them yet.
    fn logs_of(
        &self,
        row: &'a Row,
        id: PartitionId,
        was_compacted: bool,
    ) -> Option<Vec<(PartitionId, Log<'a>)>> {
        let shard = &self.remote.shard;
        let log = |(old, row): (PartitionId, &'a LogRow)| {
            let log = led(ByBroker, shard, PartitionId { topic: id.topic, ..old })
                .ok()
                .filter(|log| log.config().is_restoring)?;
            let stays_remote = log.config().is_copied && log.config().compaction.is_none() && !was_compacted;
            let is_by_reference =
                stays_remote && old.is_records() && !self.restore.is_foreign && row.part.start < row.part.end;
            Some((
                old,
                Log { importer: Importer::new(shard, log), row, is_by_reference: is_by_reference.into() },
            ))
        };
        row.logs().map(log).collect()
    }

    /// Restores the partitions that are left. Returns the failures, each with the old id of its log.
    async fn partitions(&self) -> Vec<(Option<PartitionId>, Failure)> {
        let is_compacted = |topic: &&ringlog_remote::point::Topic| {
            partition_config(&topic.config).is_ok_and(|config| config.compaction.is_some())
        };
        let compacted: BTreeSet<_> =
            self.point.topics.iter().filter(is_compacted).map(|topic| topic.id).collect_cold();
        let mut logs = BTreeMap::new();
        let mut rows = Vec::new();
        let mut complete = Vec::new();
        for (old, id) in self.left() {
            match self.point.row(old) {
                Some(row) => {
                    let found = self.logs_of(row, id, compacted.contains(&old.topic));
                    rows.extend(found.is_some().then_some((row, id)));
                    logs.extend(found.into_iter().flatten());
                }
                None => complete.push(id),
            }
        }
        let mut failures = self.records(&logs).await;
        let failed: BTreeSet<_> = failures.iter().map(|(id, _)| id.map(PartitionId::records)).collect_cold();
        rows.retain(|(row, _)| !failed.contains(&None) && !failed.contains(&Some(row.id())));
        match self.finish(&rows, &logs).await {
            Ok(finished) => complete.extend(finished),
            Err(why) => failures.push((None, Failure::Passing(why))),
        }
        let mut imported = self.remote.imported.borrow_mut();
        complete
            .into_iter()
            .for_each(|id| _ = imported.partitions.entry(id.topic).or_default().insert(id.partition));
        failures
    }

    /// Checks that the store has the old segments that a log is about to take as branches.
    async fn check(&self, old: PartitionId, log: &Log<'a>) -> Result<(), Failure> {
        if !log.is_by_reference.get() || log.has_branches() {
            return Ok(());
        }
        let found = survey(self.objects, old, log.row, self.restore.point.2, false).await?;
        if let Some(fault) = found.faults.first().filter(|_| !self.restore.takes_gaps) {
            return Err(Failure::Lasting(format!("{fault}; --partial restores the topic without it")));
        }
        // A branch does not say which of two histories it means.
        log.is_by_reference.set(found.mixed.is_none());
        Ok(())
    }

    /// Brings all these logs to the ends of their rows.
    async fn records(&self, logs: &BTreeMap<PartitionId, Log<'a>>) -> Vec<(Option<PartitionId>, Failure)> {
        let checks =
            iter(logs).map(async |(id, log)| self.check(*id, log).await.err().map(|failure| (*id, failure)));
        let mut failed: BTreeMap<_, _> =
            checks.buffer_unordered(READ_AT_ONCE).filter_map(async |one| one).collect().await;
        let sound = Vec::from_iter(logs.iter().filter(|(id, _)| !failed.contains_key(id)));
        // All remote parts come first, so that a follower stores them with one checkpoint.
        sound.iter().for_each(|(_, log)| log.take_branches());
        let segments = iter(sound).map(async |(id, log)| {
            log.import_segments(self.objects, *id, self.restore).await.err().map(|failure| (*id, failure))
        });
        let unimported: Vec<_> = segments.buffer_unordered(RESTORED_AT_ONCE).collect().await;
        failed.extend(unimported.into_iter().flatten());
        let walked = async {
            let wanted = logs
                .iter()
                .filter(|(id, log)| !failed.contains_key(id) && log.importer.log.log_end() < log.row.end);
            let mut walk = JournalWalk::new(
                self.objects,
                self.restore.listed().name,
                wanted.map(|(id, log)| (*id, log.row)),
            )
            .await?;
            while let Some((name, groups)) = walk.next().await? {
                for blocks in groups {
                    self.import_blocks(&name, blocks, logs, &mut failed).await?;
                }
            }
            walk.missing().for_each(|(id, error)| _ = failed.entry(id).or_insert(error.into()));
            Ok::<_, Error>(())
        };
        let of_all = walked.await.err().map(|error| (None, error.into()));
        failed.into_iter().map(|(id, failure)| (Some(id), failure)).chain(of_all).collect()
    }

    async fn import_blocks(
        &self,
        journal: &str,
        blocks: Vec<Block>,
        logs: &BTreeMap<PartitionId, Log<'a>>,
        failed: &mut BTreeMap<PartitionId, Failure>,
    ) -> Result<(), Error> {
        let ids = Vec::from_iter(blocks.iter().map(|block| block.log));
        match read_blocks(self.objects, journal, blocks, false).await {
            Err(error @ Error::Unavailable(_)) => return Err(error),
            Err(error) => ids.into_iter().for_each(|id| _ = failed.entry(id).or_insert(error.clone().into())),
            Ok(read) => {
                for (id, batches) in ids.into_iter().zip(read) {
                    if !failed.contains_key(&id) {
                        failed.extend(
                            logs[&id]
                                .import(batches, logs[&id].row.end)
                                .await
                                .err()
                                .map(|failure| (id, failure)),
                        );
                    }
                }
            }
        }
        Ok(())
    }

    /// Aborts the transactions that were open at the point, and writes the states of the queues. Returns the
    /// complete partitions.
    async fn finish(
        &self,
        rows: &[(&Row, PartitionId)],
        logs: &BTreeMap<PartitionId, Log<'a>>,
    ) -> Result<Vec<PartitionId>, String> {
        let shard = &self.remote.shard;
        let mut starts = Vec::new();
        let mut complete = Vec::new();
        for (row, id) in rows {
            let own = Vec::from_iter(row.logs().map(|(old, _)| &logs[&old]));
            if !mutant("restore-leaves-open") {
                own[0].importer.abort_open_transactions().map_err(|error| error.to_string())?;
            }
            shard.store().request_commit();
            if own.iter().all(|log| log.importer.is_committed() && log.importer.admit().is_ok()) {
                let ends = (row.records.end, row.schedule.as_ref().map_or(0, |log| log.end));
                let state = row.state.iter().map(|(key, value)| (&key.0[..], &value.0[..]));
                snapshots::restore(ByBroker, shard, *id, state, ends).await?;
                let later = own.iter().filter(|log| log.importer.log.start_offset() < log.row.part.start);
                starts.extend(later.map(|log| (Rc::clone(&log.importer.log), log.row.part.start)));
                complete.push(*id);
            }
            yield_now().await;
        }
        if !starts.is_empty() {
            shard.store().delete_records(&starts).await.map_err(|error| error.to_string())?;
        }
        shard.store().store_remote_parts().await.map(|()| complete).map_err(|error| error.to_string())
    }

    /// Commits the offsets of the groups whose logs this shard leads.
    async fn offsets(&self) -> Result<(), String> {
        let shard = &self.remote.shard;
        let (Some(all), Some(topic)) =
            (shard.service::<Coordinators<GroupCoordinator>>(), named(shard, GROUPS_TOPIC))
        else {
            return Ok(());
        };
        let committed = |(old, partition, offset, metadata): &ringlog_remote::point::Offset| {
            let (topic, row) =
                (self.topics.get(old)?, self.point.row(PartitionId { topic: *old, partition: *partition }));
            // Cap the offset at the restored end, because new records get the offsets after it.
            let offset = row.map_or(0, |row| row.records.end).min(*offset);
            let metadata = metadata.clone();
            let committed_ms = wall_clock_ms();
            let committed =
                Committed { topic: uuid_of(topic.id), offset, leader_epoch: -1, metadata, committed_ms };
            Some(((topic.name.clone(), *partition as i32), Some(committed)))
        };
        for log in logs_on(shard, GROUPS_TOPIC) {
            if self.remote.imported.borrow().groups.contains(&log.partition) {
                continue;
            }
            for (name, offsets) in self
                .point
                .share
                .offsets
                .iter()
                .filter(|(name, _)| partition_of(name, topic.partitions) == log.partition)
            {
                let offsets = Vec::from_iter(offsets.iter().filter_map(committed));
                if !offsets.is_empty() {
                    let commit = async { all.at(log).await?.commit(ByBroker, name, offsets).await };
                    commit.await.map_err(|error| format!("the offsets of group `{name}`: {error}"))?;
                }
            }
            if let Ok(coordinator) = all.at(log).await {
                coordinator.note_restored(ByBroker, self.topics.values().map(|one| one.id).collect_cold());
            }
            self.remote.imported.borrow_mut().groups.insert(log.partition);
        }
        Ok(())
    }
}

impl Log<'_> {
    fn has_branches(&self) -> bool {
        self.importer.log.remote_part().is_some_and(|part| part.restored_end >= self.row.part.end)
    }

    fn take_branches(&self) {
        let Importer { shard, log, .. } = &self.importer;
        if self.is_by_reference.get() {
            if !self.has_branches() {
                let part = &self.row.part;
                log.set_remote_part(Some(RemotePart {
                    restored_end: part.end,
                    newest_ms: i64::MAX,
                    ..part.clone()
                }));
            }
            log.learn_producers(&self.row.producers.0);
            shard.replicas().inspect(|replicas| replicas.announce(log));
        }
    }

    /// Brings the log to the end of the segments of its row.
    async fn import_segments(
        &self,
        objects: &Objects,
        old: PartitionId,
        restore: &Restore,
    ) -> Result<(), Failure> {
        let Log { importer, row, .. } = self;
        let log = &self.importer.log;
        let from = if self.is_by_reference.get() { i64::MAX } else { log.log_end() };
        let mut walk = Walk::new(objects, old, &row.part, from).as_of(restore.point.2);
        while let Some(found) = walk.next().await? {
            for blocks in found.ranges(objects).await? {
                let read = read_blocks(objects, &found.segment.name.to_string(), blocks, false).await?;
                self.import(read.concat(), found.offsets.end).await?;
            }
        }
        // Without segments, the first batch of a journal may begin before the start of the log.
        if self.is_by_reference.get() || row.part.end == row.end {
            importer.fill(log.log_end(), row.part.end, &|| true).await?;
        }
        Ok(())
    }

    /// Appends those of these batches that begin before `end`, and that the log lacks.
    async fn import(&self, batches: Vec<Batch>, end: i64) -> Result<(), Failure> {
        let importer = &self.importer;
        let log = &self.importer.log;
        for (header, batch) in batches.iter().filter(|(header, _)| header.base_offset < end) {
            if header.next_offset() <= log.log_end() {
                continue;
            }
            if header.base_offset < log.log_end() && header.record_count == 0 {
                importer.fill(log.log_end(), header.next_offset(), &|| true).await?;
                continue;
            }
            if header.base_offset <= self.row.part.start {
                importer.fill(log.log_end(), header.base_offset, &|| true).await?;
            }
            importer.append(header, batch, &|| true).await?;
        }
        yield_now().await;
        Ok(())
    }
}
