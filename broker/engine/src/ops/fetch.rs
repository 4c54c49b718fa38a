//! Fetch: reads batches once. The reply can wait until there are enough bytes.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlog_broker_base::limits::{FETCH_BYTES, FETCH_MAX_WAIT};
use ringlog_broker_base::net::outbox::{Outbox, Reservation};
use ringlog_reactor::{now, timeout};
use ringlog_storage::{Partition, ReadBatches};

use super::partitions::{AllowedPartition, Reader};
use super::permissions::to;
use super::read::{ReadFailure, read_for};
use crate::shard::state::Shard;

/// The arguments of a fetch.
pub struct Fetch {
    offset: i64,
    min_bytes: usize,
    max_bytes: usize,
    wait: Duration,
}

/// The result of a fetch.
pub struct Fetched {
    /// The batches. The first one may begin before the requested offset.
    pub batches: Vec<Bytes>,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
    /// Reserved room in the outbox, until the batches are added.
    _room: Option<Reservation>,
}

impl Fetch {
    /// Reads from `offset` on: at most `max_bytes`, unless a single batch is larger, and at least `min_bytes`
    /// if they arrive within `wait`. The broker's own limits apply too.
    pub fn new(offset: i64, min_bytes: u32, max_bytes: u32, wait: Duration) -> Fetch {
        let max_bytes = (max_bytes as usize).clamp(1, FETCH_BYTES);
        let min_bytes = (min_bytes as usize).min(max_bytes);
        Fetch { offset, min_bytes, max_bytes, wait: wait.min(FETCH_MAX_WAIT) }
    }
}

/// Reads from memory. `None` if the batches are not in memory, or there are too few bytes.
pub fn try_fetch(shard: &Shard, partition: &AllowedPartition<to::Consume>, args: &Fetch) -> Option<Fetched> {
    let partition = partition.log();
    let read = partition.try_read_tail(args.offset, args.max_bytes)?;
    (read.bytes >= args.min_bytes).then(|| fetched(shard, partition, read, None))
}

/// Waits until there are enough bytes or the time has passed, and then reads.
pub async fn fetch(
    shard: &Shard,
    reader: &Reader,
    args: &Fetch,
    outbox: &Rc<Outbox>,
) -> Result<Fetched, ReadFailure> {
    let fetched = wait_and_read(shard, &reader.partition, args, outbox).await;
    reader.check_again(shard)?;
    fetched
}

async fn wait_and_read(
    shard: &Shard,
    partition: &AllowedPartition<to::Consume>,
    args: &Fetch,
    outbox: &Rc<Outbox>,
) -> Result<Fetched, ReadFailure> {
    let until = now() + args.wait;
    loop {
        let changed = partition.log().changed();
        // Room is reserved only while there are bytes to read, not while waiting for records.
        let (found, room) = read_for(outbox, shard, partition, (args.offset, args.max_bytes), false).await?;
        let left = until - now();
        if found.bytes >= args.min_bytes || left.is_zero() {
            return Ok(fetched(shard, partition.log(), found, Some(room)));
        }
        drop((found, room));
        // The result does not matter: the loop reads once more in both cases.
        let _changed_or_elapsed = timeout(left, changed).await;
    }
}

fn fetched(shard: &Shard, partition: &Partition, read: ReadBatches, room: Option<Reservation>) -> Fetched {
    shard.meters().read(partition.id().topic, read.bytes);
    Fetched {
        batches: read.batches,
        start_offset: partition.start_offset(),
        high_watermark: partition.high_watermark(),
        _room: room,
    }
}
