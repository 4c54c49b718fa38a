//! Converts a position, such as a time or an end of the log, to an offset.

use ringlog_protocol::codec::first_since;
use ringlog_protocol::limits::MAX_DECOMPRESSED_BYTES;
use ringlog_protocol::messages::Position;
use ringlog_reactor::boxed;
use ringlog_storage::{Partition, ReadError};

use super::partitions::AllowedPartition;
use super::permissions::to;
use super::read::ReadFailure;
use super::record_checks::on_worker;
use crate::shard::state::Shard;

/// A position as an offset, and the range of the partition.
pub struct Resolved {
    pub offset: i64,
    /// For a time: the timestamp of the batch at `offset`, if there is one.
    pub timestamp: Option<i64>,
    /// The first offset that may be read.
    pub start_offset: i64,
    /// The offset after the last record that may be read.
    pub high_watermark: i64,
}

/// Finds the first record with this timestamp or a later one: its offset and its timestamp.
#[boxed]
pub(crate) async fn first_record_since(
    partition: &Partition,
    time_ms: i64,
) -> Result<Option<(i64, i64)>, ReadError> {
    let Some((mut from, _)) = partition.offset_for_time(time_ms).await? else { return Ok(None) };
    loop {
        let read = partition.read(from, 1).await?;
        let Some(batch) = read.batches.into_iter().next() else { return Ok(None) };
        let limit = MAX_DECOMPRESSED_BYTES;
        let found = on_worker(batch, move |batch| first_since(batch, from, time_ms, limit)).await;
        match found.map_err(|reason| ReadError::Corrupt { offset: from, reason })? {
            // The matching records of this batch are before the start offset of the log.
            None => from = read.next_offset,
            found => return Ok(found),
        }
    }
}

/// Finds the record with the highest timestamp: its offset and its timestamp.
#[boxed]
pub(crate) async fn newest_record(partition: &Partition) -> Result<Option<(i64, i64)>, ReadError> {
    let Some(mut newest) = first_record_since(partition, 0).await? else { return Ok(None) };
    // The earliest time that is known to be later than all records.
    let mut none_since = None;
    let mut step = 1_i64;
    loop {
        let Some(after) = newest.1.checked_add(1) else { return Ok(Some(newest)) };
        let time = match none_since {
            None => newest.1.saturating_add(step),
            Some(end) if end <= after => return Ok(Some(newest)),
            Some(end) => after + (end - after) / 2,
        };
        match first_record_since(partition, time).await? {
            Some(found) => (newest, step) = (found, step.saturating_mul(2)),
            None => none_since = Some(time),
        }
    }
}

/// Finds the offset for a position. An offset is returned unchanged, even if it is out of range. The search
/// for a time may read from the disk.
#[boxed]
pub async fn resolve(
    shard: &Shard,
    partition: &AllowedPartition<to::DescribeTopic>,
    at: Position,
) -> Result<Resolved, ReadFailure> {
    let partition = partition.log();
    shard.end_known(partition).await;
    resolve_here(shard, partition, at).await
}

/// As [`resolve`], when the end of the partition is known.
pub(super) async fn resolve_here(
    shard: &Shard,
    partition: &Partition,
    at: Position,
) -> Result<Resolved, ReadFailure> {
    let offset_for_time = async |ms| {
        partition.offset_for_time(ms).await.map_err(|error| ReadFailure::of(shard, partition, error))
    };
    let (offset, timestamp) = match at {
        Position::Begin => (partition.start_offset(), None),
        Position::End => (partition.high_watermark(), None),
        Position::Offset(offset) => (offset, None),
        Position::Time(ms) => match offset_for_time(ms).await? {
            Some((offset, timestamp)) => (offset, Some(timestamp)),
            None => (partition.high_watermark(), None),
        },
    };
    let (start_offset, high_watermark) = (partition.start_offset(), partition.high_watermark());
    Ok(Resolved { offset, timestamp, start_offset, high_watermark })
}
