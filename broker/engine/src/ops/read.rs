//! Reads batches, for clients of all protocols.

use std::ops::Range;
use std::rc::Rc;

use futures_util::FutureExt;
use ringlog_broker_base::net::outbox::{Outbox, Reservation};
use ringlog_broker_control::inside::Inside;
use ringlog_reactor::marks::reached;
use ringlog_storage::{Partition, ReadBatches, ReadError, Role};

use super::access::Denied;
use super::error::{ErrorKind, HasKind};
use super::partitions::AllowedPartition;
use super::permissions::to;
use crate::shard::state::Shard;

/// Why a client cannot read.
#[derive(Debug, thiserror::Error)]
pub enum ReadFailure {
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The ACLs have changed while the client waited.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// Another node leads the partition. This node's replica may lag, or be removed.
    #[error("this node does not lead the partition any more; read at its new leader")]
    NotLeader,
}

impl HasKind for ReadFailure {
    fn kind(&self) -> ErrorKind {
        match self {
            ReadFailure::Read(error) => error.kind(),
            ReadFailure::Denied(denied) => denied.kind(),
            ReadFailure::NotLeader => ErrorKind::NotLeader,
        }
    }
}

impl ReadFailure {
    /// The error for a client that cannot read. After corruption, another replica leads soon if one is in
    /// sync.
    pub(super) fn of(shard: &Shard, partition: &Partition, error: ReadError) -> ReadFailure {
        match shard.replicas() {
            Some(replicas) if matches!(error, ReadError::Corrupt { .. }) && replicas.gives_up(partition) => {
                reached("reader sent away from a damaged log");
                ReadFailure::NotLeader
            }
            // A consumer would reset its offset, but only the leader knows whether the offset is wrong.
            Some(_) if partition.role() == Role::Follows => ReadFailure::NotLeader,
            _ => error.into(),
        }
    }
}

/// Reads from an offset on, about `most` bytes. If `is_committed`, only up to the first open transaction.
pub async fn read(
    shard: &Shard,
    partition: &AllowedPartition<to::Consume>,
    (from, most): (i64, usize),
    is_committed: bool,
) -> Result<ReadBatches, ReadFailure> {
    let partition = partition.log();
    let read = match is_committed {
        true => partition.read_committed(from, most).await,
        false => partition.read(from, most).await,
    };
    read.map_err(|error| ReadFailure::of(shard, partition, error))
}

/// As [`read`], with room for the batches in an outbox.
///
/// Invariant: a read that waits for the object store has no room reserved. Such reads could fill the
/// outbox, and stop the whole connection. Tested by
/// `readers_that_wait_for_the_store_delay_no_other_request_of_their_connection`.
pub(super) async fn read_for(
    outbox: &Rc<Outbox>,
    shard: &Shard,
    partition: &AllowedPartition<to::Consume>,
    (from, most): (i64, usize),
    is_committed: bool,
) -> Result<(ReadBatches, Reservation), ReadFailure> {
    let mut room = Some(outbox.reserve(most).await);
    room.take_if(|_| partition.log().is_remote(from));
    let found = read(shard, partition, (from, most), is_committed).await?;
    match room {
        Some(room) => Ok((found, room)),
        None => Ok((found, outbox.reserve(most).await)),
    }
}

/// Reads from an offset that only the object store has. `None`: the batches are still being loaded.
pub fn try_read_remote(
    shard: &Shard,
    partition: &AllowedPartition<to::Consume>,
    wanted: (i64, usize),
) -> Option<Result<ReadBatches, ReadFailure>> {
    read(shard, partition, wanted, false).now_or_never()
}

/// Adds the batches with these offsets to `found`, about `most` bytes. `None`: they are not in memory.
#[inline]
pub fn try_read_into(
    partition: &AllowedPartition<to::Consume>,
    found: &mut ReadBatches,
    offsets: Range<i64>,
    most: usize,
) -> Option<()> {
    partition.log().try_read_into(found, offsets, most)
}
