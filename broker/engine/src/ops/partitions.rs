//! Partitions as handlers see them: with the proof of a permission, and no direct access to their records.

use std::cell::Ref;
use std::rc::Rc;
use std::sync::Arc;

use ringlog_broker_base::metadata::topic::Topic;
use ringlog_broker_base::security::caller::Caller;
use ringlog_broker_control::inside::Inside;
use ringlog_storage::{AbortedTransaction, Partition, PartitionConfig, PartitionId, ReadBatches};

use super::access::{Allowed, Denied, PartitionPermissions};
use super::error::ErrorKind;
use super::last_resort::LastResort;
use super::owners;
use super::permissions::{Action, to};
use super::topics::{self, FindError};
use crate::shard::state::Shard;

/// A partition that this core leads, or follows for a reader in its rack. Its records are reached only
/// through operations.
#[derive(Clone)]
pub struct LedPartition(Rc<Partition>);

/// A partition with which a client may do the action `A`.
pub type AllowedPartition<A> = Allowed<A, LedPartition>;

/// The core that owns a partition, and the partition's id.
pub type Located<A> = (u32, Allowed<A, PartitionId>);

macro_rules! facts {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        $(#[inline]
        pub fn $name(&self, $($argument: $type),*) -> $result {
            self.0.$name($($argument),*)
        })*
    };
}

impl LedPartition {
    facts! {
        id() -> PartitionId;
        topic_name() -> &Rc<str>;
        config() -> Ref<'_, PartitionConfig>;
        leader_epoch() -> i32;
        start_offset() -> i64;
        last_stable_offset() -> i64;
        high_watermark() -> i64;
        log_end() -> i64;
        is_remote(offset: i64) -> bool;
        aborted_in(from: i64, read: &ReadBatches) -> Vec<AbortedTransaction>;
    }

    /// The offset after the last record that a client may read.
    #[inline]
    pub fn readable_end(&self, is_committed: bool) -> i64 {
        readable_end(&self.0, is_committed)
    }

    /// The high watermark without the markers of transactions that follow the last record.
    pub async fn records_end(&self) -> i64 {
        self.0.records_end().await
    }

    pub fn is_quarantined(&self) -> bool {
        self.0.quarantined().is_some()
    }

    #[inline]
    pub(crate) fn log(&self) -> &Rc<Partition> {
        &self.0
    }
}

/// The offset after the last record that a client may read.
#[inline]
pub(crate) fn readable_end(partition: &Partition, is_committed: bool) -> i64 {
    if is_committed { partition.last_stable_offset() } else { partition.high_watermark() }
}

/// Finds a partition by the name of its topic.
pub fn locate<A>(shard: &Shard, topic: Allowed<A, &str>, partition: i32) -> Result<Located<A>, ErrorKind> {
    owners::locate(shard, *topic, partition).map(|(core, id)| (core, topic.for_part(id)))
}

/// Finds a partition of a topic that is known already.
pub fn place<A>(shard: &Shard, topic: Allowed<A, &Topic>, partition: i32) -> Result<Located<A>, ErrorKind> {
    owners::place(shard, *topic, partition).map(|(core, id)| (core, topic.for_part(id)))
}

/// The partition, if this core has it and its node leads it.
pub fn led<A>(shard: &Shard, id: Allowed<A, PartitionId>) -> Result<AllowedPartition<A>, ErrorKind> {
    readable(shard, id, false)
}

/// As [`led`], for a reader. With `is_last_resort`, it succeeds even if another node may be the leader.
pub fn readable<A>(
    shard: &Shard,
    id: Allowed<A, PartitionId>,
    is_last_resort: bool,
) -> Result<AllowedPartition<A>, ErrorKind> {
    match owners::readable(shard, *id, || is_last_resort)? {
        // Clients try again after this error.
        log if log.config().is_restoring => Err(ErrorKind::NotLeader),
        log => Ok(id.for_part(LedPartition(log))),
    }
}

/// A partition that this core follows, and the epoch of its leader, if a consumer with a rack may read it
/// here.
pub fn followed(
    shard: &Shard,
    id: Allowed<to::Consume, PartitionId>,
) -> Option<(AllowedPartition<to::Consume>, i32)> {
    let (log, epoch) = shard.replicas()?.followed(*id)?;
    Some((id.for_part(LedPartition(log)), epoch))
}

/// A partition that one client uses for many requests. While the ACLs stay the same, the check of a request
/// is one comparison.
pub struct OpenPartition {
    partition: LedPartition,
    permissions: PartitionPermissions,
    /// The epoch of the leader, if it was opened at a follower.
    followed: Option<i32>,
}

impl OpenPartition {
    pub fn partition(&self) -> &LedPartition {
        &self.partition
    }

    /// Finds a partition that this shard leads.
    pub fn find(
        shard: &Shard,
        topic: Allowed<to::DescribeTopic, &str>,
        partition: u32,
        last_resort: &LastResort,
    ) -> Result<OpenPartition, FindError> {
        let (topic, log) = topics::find(shard, *topic, partition, last_resort)?;
        Ok(OpenPartition {
            partition: LedPartition(log),
            permissions: PartitionPermissions::new(topic),
            followed: None,
        })
    }

    /// Finds a partition that this core leads, or that a consumer may read at this follower.
    pub fn find_near(
        shard: &Shard,
        topic: Allowed<to::DescribeTopic, &str>,
        partition: u32,
        last_resort: &LastResort,
    ) -> Result<OpenPartition, FindError> {
        let at_follower = || {
            let topic = owners::named(shard, *topic)?;
            let (log, epoch) = shard.replicas()?.followed(PartitionId { topic: topic.id, partition })?;
            Some(OpenPartition {
                partition: LedPartition(log),
                permissions: PartitionPermissions::new(topic),
                followed: Some(epoch),
            })
        };
        at_follower().map_or_else(|| OpenPartition::find(shard, topic, partition, last_resort), Ok)
    }

    /// Checks one request of the client.
    pub fn check<A: Action>(&self, shard: &Shard, caller: &Caller) -> Result<AllowedPartition<A>, Denied> {
        Ok(self.permissions.check::<A>(shard, caller)?.for_part(self.partition.clone()))
    }

    /// Checks a request that waits for records.
    pub fn reader(&self, shard: &Shard, caller: &Arc<Caller>) -> Result<Reader, Denied> {
        let partition = self.check(shard, caller)?;
        Ok(Reader {
            partition,
            permissions: self.permissions.clone(),
            caller: Arc::clone(caller),
            followed: self.followed,
        })
    }
}

/// A client that waits for records. It may lose its permission meanwhile.
pub struct Reader {
    pub(super) partition: AllowedPartition<to::Consume>,
    permissions: PartitionPermissions,
    caller: Arc<Caller>,
    /// The epoch of the leader, if the client reads at a follower.
    followed: Option<i32>,
}

impl Reader {
    /// Creates a reader of a partition that this core leads.
    pub fn of(
        shard: &Shard,
        caller: &Arc<Caller>,
        id: Allowed<to::Consume, PartitionId>,
    ) -> Result<Reader, ErrorKind> {
        let topic = shard.topics().borrow().find(id.topic).cloned().ok_or(ErrorKind::UnknownTopic)?;
        Ok(Reader {
            partition: led(shard, id)?,
            permissions: PartitionPermissions::new(topic),
            caller: Arc::clone(caller),
            followed: None,
        })
    }

    pub(crate) fn log(&self) -> &Rc<Partition> {
        self.partition.log()
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Whether the client reads at a follower.
    #[inline]
    pub(crate) fn is_near(&self) -> bool {
        self.followed.is_some()
    }

    /// Whether the client's follower is now out of sync, or has a new leader that may have cut its log.
    #[inline]
    pub(crate) fn must_leave(&self, shard: &Shard) -> bool {
        let epoch_now = || shard.replicas()?.followed(self.partition.id()).map(|(_, epoch)| epoch);
        self.is_near() && epoch_now() != self.followed
    }

    /// Checks that the client may still read.
    #[inline]
    pub(crate) fn check_again(&self, shard: &Shard) -> Result<(), Denied> {
        self.permissions.check::<to::Consume>(shard, &self.caller).map(drop)
    }
}
