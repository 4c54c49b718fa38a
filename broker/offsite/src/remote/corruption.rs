//! The copy of a log that has a corrupt batch on the disk. The copy goes on if a journal in the store has
//! that batch. Otherwise it ends there, because a log has no gaps.
//!
//! Tested by `a_corrupt_batch_is_read_from_the_store_and_the_backup_goes_on`.

use std::ops::Range;

use bytes::Bytes;
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::reached;
use ringlog_remote::bucket::Error;
use ringlog_remote::pack::Batch;
use ringlog_storage::{Partition, ReadError};

use super::filling::epoch_at;
use super::registry::Link;
use super::stored_log;

/// A topic, a partition, and the rest of a sentence about its corruption.
pub(super) type Quarantined = (u64, u32, String);

/// Reads about `most` bytes from the store, in place of a block of the log whose read has failed with
/// `error`.
pub async fn read_instead(
    link: &Link,
    log: &Partition,
    offsets: Range<i64>,
    most: usize,
    error: ReadError,
) -> Result<(Vec<Bytes>, i64), ReadError> {
    let ReadError::Corrupt { offset: corrupt, .. } = error else { return Err(error) };
    // Compaction may have changed the records that are in segments.
    if log.remote_part().is_none_or(|part| offsets.start < part.end) {
        return Err(error);
    }
    let read = match read_stored(link, log, offsets.clone()).await {
        Err(Error::Unavailable(why)) => return Err(ReadError::Unavailable(why)),
        read => read.unwrap_or_default(),
    };
    let mut batches = Vec::new();
    let mut bytes = 0;
    let mut next = offsets.start;
    for (header, batch) in read {
        // After an unclean election, the point may have other records than the log.
        let is_same = epoch_at(log, next) == Some(header.leader_epoch);
        if !is_same || bytes > 0 && bytes + batch.len() > most {
            break;
        }
        bytes += batch.len();
        next = header.next_offset();
        batches.push(batch);
    }
    if batches.is_empty() {
        log.set_copyable_end(corrupt);
        return Err(error);
    }
    reached("corrupt batch taken from a journal");
    Ok((batches, next))
}

/// The first batches with these offsets. Empty if the last point lacks the first one.
async fn read_stored(link: &Link, log: &Partition, offsets: Range<i64>) -> Result<Vec<Batch>, Error> {
    let found = stored_log::find(link, log.id(), i32::MAX).await?;
    match found.iter().find(|stored| stored.id == log.id() && stored.part.start <= offsets.start) {
        Some(stored) => {
            stored.batches(&link.objects, offsets.start..offsets.end.min(stored.end())).read().await
        }
        None => Ok(Vec::new()),
    }
}

/// The logs that this shard leads, and whose copy cannot go on.
pub(super) async fn of_shard(shard: &Shard) -> Vec<Quarantined> {
    let mut found = Vec::new();
    let mut turn = Turn::default();
    let mut last = None;
    while let Some(log) = shard.store().partition_after(last) {
        let id = log.id();
        last = Some(id);
        if (log.has_lost_records() || log.copyable_end().is_some())
            && shard.replicas().is_none_or(|all| all.led(id).is_some())
        {
            let end = log
                .copyable_end()
                .map_or("stays as in the last point".to_owned(), |end| format!("ends at offset {end}"));
            let reason = log.quarantined().unwrap_or_default();
            found.push((
                id.topic,
                id.records().partition,
                format!("is corrupt on the disk ({reason}), so its backup {end}"),
            ));
        }
        turn.step().await;
    }
    found
}
