//! Finds the offset of a position: of a time, of an end, or of the newest record.

use ringlog_reactor::boxed;
use ringlog_storage::ReadError;

use super::offsets::{first_record_since, newest_record};
use super::partitions::AllowedPartition;
use super::permissions::to;
use super::read::ReadFailure;
use crate::shard::state::Shard;

/// A position whose offset a client wants.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// The first record with this timestamp or a later one, in Unix milliseconds.
    Time(i64),
    /// The first offset that may be read.
    Start,
    /// The first offset that is not read from an object store.
    LocalStart,
    /// The last offset in a segment of the object store.
    LastRemote,
    /// The offset after the last record that may be read.
    End,
    /// The record with the highest timestamp.
    Newest,
}

/// The offset of a position.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// The offset; -1 if there is no such record.
    pub offset: i64,
    /// The timestamp of the record, if the position is that of a record; otherwise -1.
    pub timestamp: i64,
    /// The epoch of the leader, or the found epoch.
    pub leader_epoch: i32,
}

/// No offset, or no timestamp.
const NONE: i64 = -1;
const NOWHERE: Position = Position { offset: NONE, timestamp: NONE, leader_epoch: -1 };

/// Finds a position. If `is_committed`, the end is that of the records whose transactions have ended. `None`:
/// the end is not known yet.
#[boxed]
pub async fn seek(
    shard: &Shard,
    partition: &AllowedPartition<to::DescribeTopic>,
    at: Target,
    is_committed: bool,
) -> Result<Option<Position>, ReadFailure> {
    let partition = partition.log();
    let is_end_known = matches!(at, Target::Start | Target::LocalStart | Target::LastRemote)
        || shard.end_known(partition).await;
    let leader_epoch = partition.leader_epoch();
    let position = |offset| Position { offset, timestamp: NONE, leader_epoch };
    let end = if is_committed { partition.last_stable_offset() } else { partition.high_watermark() };
    let record = |found: Result<Option<(i64, i64)>, ReadError>| match found {
        Ok(Some((offset, timestamp))) if offset < end => Ok(Some(Position { timestamp, ..position(offset) })),
        Ok(_) => Ok(is_end_known.then_some(NOWHERE)),
        Err(error) => Err(ReadFailure::of(shard, partition, error)),
    };
    Ok(match at {
        Target::Start => Some(position(partition.start_offset())),
        Target::LocalStart => Some(position(partition.local_start())),
        Target::LastRemote => Some(
            partition
                .remote_part()
                .filter(|part| part.start < part.end)
                .map_or(NOWHERE, |part| position(part.end - 1)),
        ),
        Target::End => is_end_known.then(|| position(end)),

        Target::Time(ms) => record(first_record_since(partition, ms).await)?,
        Target::Newest => record(newest_record(partition).await)?,
    })
}

/// The last epoch in the log that is not after `epoch`, and the offset where the next one begins. A leader
/// that has written nothing is not in the log, so the asked epoch may be returned without a batch.
#[boxed]
pub async fn end_of_epoch(
    shard: &Shard,
    partition: &AllowedPartition<to::FindEndOfEpoch>,
    epoch: i32,
) -> Position {
    let partition = partition.log();
    shard.end_known(partition).await;
    if !(0..=partition.leader_epoch()).contains(&epoch) {
        return NOWHERE;
    }
    let epochs = partition.epochs();
    let later = epochs.iter().find(|start| start.leader_epoch > epoch);
    // A consumer may have read further than this leader knows to be committed.
    let offset = later.map_or(partition.log_end(), |later| later.first_offset);
    let found = epochs.iter().rfind(|start| start.leader_epoch <= epoch);
    let leader_epoch = match found {
        Some(found) if epoch != partition.leader_epoch() => found.leader_epoch,
        _ => epoch,
    };
    Position { offset, timestamp: NONE, leader_epoch }
}
