//! Import: the leader appends batches of another cluster, with their offsets and its own epoch.
//!
//! Invariants:
//! - Only this file writes to an imported topic, and it writes to no other.
//! - A batch is appended only if its records can be read, and its transaction can be stored in a checkpoint.
//!   The leader at the source has already checked sequence numbers, times and sizes.
//!
//! Tested by `a_mirror_has_the_batches_of_its_source_and_refuses_producers`.

use std::rc::Rc;

use bytes::Bytes;
use ringlog_broker_cluster::replica::leading::NotAdmitted;
use ringlog_broker_control::inside::Inside;
use ringlog_protocol::Ack;
use ringlog_protocol::batch::{BatchHeader, Marker, compact, verify_crc};
use ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES;
use ringlog_reactor::wall_clock_ms;
use ringlog_storage::{AppendError, Partition};

use super::produce::{ProduceError, admit, replicate};
use super::record_checks::{Check, Unreadable, check_here, check_on_worker, on_worker};
use crate::shard::state::Shard;

/// The most offsets that one empty batch can cover.
const FILLED_AT_ONCE: i64 = i32::MAX as i64;

/// Why a batch was not imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The batch will never be accepted.
    #[error("{0}")]
    Invalid(String),
    /// The batch may be accepted later.
    #[error(transparent)]
    NotNow(#[from] ProduceError),
}

/// An imported partition, for as long as this node leads it in one epoch.
pub struct Importer {
    pub shard: Rc<Shard>,
    pub log: Rc<Partition>,
    epoch: i32,
}

impl Importer {
    pub fn new(shard: &Rc<Shard>, log: Rc<Partition>) -> Importer {
        Importer { shard: Rc::clone(shard), epoch: log.leader_epoch(), log }
    }

    /// Whether this is the log that the node leads now.
    pub fn is_for(&self, led: &Rc<Partition>) -> bool {
        Rc::ptr_eq(&self.log, led) && self.epoch == led.leader_epoch()
    }

    /// Whether the whole log is on the disks of all in-sync replicas.
    pub fn is_committed(&self) -> bool {
        self.shard.committed(&self.log).durable_end >= self.log.log_end()
    }

    /// Whether a batch would be accepted now.
    pub fn admit(&self) -> Result<(), ProduceError> {
        admit(&self.shard, &self.log)?;
        let is_current = self.log.leader_epoch() == self.epoch && self.log.config().is_imported;
        if is_current { Ok(()) } else { Err(NotAdmitted::NotLeader.into()) }
    }

    /// Appends a batch that begins at the end of the log, unless `is_wanted` returns false at that moment. It
    /// does not wait for the commit.
    pub async fn append(
        &self,
        header: &BatchHeader,
        batch: &Bytes,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), ImportError> {
        self.check(header, batch).await?;
        // Compaction keeps an empty batch for its producer's sequence number. That batch must not begin a
        // transaction.
        let emptied = (header.record_count == 0).then(|| compact::emptied(header));
        self.store(emptied.as_ref().unwrap_or(batch), is_wanted).await?;
        if self.log.id().is_records() {
            self.shard.meters().appended(self.log.id().topic, header.record_count as u64, batch.len());
        }
        Ok(())
    }

    /// Fills the offsets from the end of the log up to `until` with empty batches, because logs have no gaps.
    pub async fn fill(
        &self,
        mut from: i64,
        until: i64,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<(), ImportError> {
        while from < until {
            let next = until.min(from.saturating_add(FILLED_AT_ONCE));
            self.store(&compact::empty(from, next, self.epoch), is_wanted).await?;
            from = next;
        }
        Ok(())
    }

    async fn store(&self, batch: &[u8], is_wanted: &dyn Fn() -> bool) -> Result<(), ProduceError> {
        let Importer { shard, log, .. } = self;
        loop {
            let room = shard.store().room();
            self.admit().and(if is_wanted() { Ok(()) } else { Err(ProduceError::Stopping) })?;
            match shard.store().append_imported(log, batch) {
                Err(AppendError::Full) => room.await,
                appended => {
                    replicate(shard, log, &appended?, Ack::Disk);
                    return Ok(());
                }
            }
        }
    }

    async fn check(&self, header: &BatchHeader, batch: &Bytes) -> Result<(), ImportError> {
        let invalid = |why: &str| Err(ImportError::Invalid(why.to_owned()));
        let first_offset = Marker::read(header, batch).and_then(|marker| marker.first_offset);
        if header.is_transactional() && header.producer().is_none()
            || first_offset.is_some_and(|first| !(0..header.base_offset).contains(&first))
        {
            return invalid("its transaction is impossible");
        }
        let is_marker_gone = header.is_control() && header.record_count == 0;
        if is_marker_gone && self.log.transaction_of(header.producer_id).is_some() {
            return invalid("compaction has removed the end of a transaction before it was copied");
        }
        let read = if header.record_count - 1 == header.last_offset_delta {
            let check = Check {
                topic: self.log.id().topic,
                limit: MAX_DECOMPRESSED_BYTES as u32,
                schema_demand: Default::default(),
            };
            match check_here(&self.shard, header, batch, check) {
                Some(verdict) => verdict.map(drop),
                None => check_on_worker(&self.shard, batch.clone(), check).await.1.map(drop),
            }
        } else {
            verify_crc(header, batch).map_err(|error| ProduceError::from(Unreadable::from(error)))?;
            return on_worker(batch.clone(), |batch| compact::keys(batch, |_, _| {}))
                .await
                .or_else(|why| invalid(&why));
        };
        match read {
            Err(Unreadable::Records(error)) => invalid(&error.to_string()),
            other => Ok(other.map_err(ProduceError::from)?),
        }
    }

    /// Aborts the transactions that are open at the end of an import. Readers of committed records would wait
    /// for them forever.
    pub fn abort_open_transactions(&self) -> Result<(), ProduceError> {
        let Importer { shard, log, .. } = self;
        for producer_id in log.open_transactions() {
            self.admit()?;
            let producer_epoch = log.producer(producer_id).map_or(0, |(epoch, _)| epoch);
            let marker = Marker {
                producer_id,
                producer_epoch,
                coordinator_epoch: 0,
                is_commit: false,
                first_offset: None,
            };
            replicate(shard, log, &shard.store().append_marker(log, marker, wall_clock_ms())?, Ack::Disk);
            shard.store().request_commit();
        }
        Ok(())
    }
}
