//! Brings a replica to the end of what the store has, before an unclean election. The partition has no leader
//! meanwhile, so no producer gets one of these offsets. Nothing is written to the store.
//!
//! Invariants:
//! - Each step begins at the end of the log, so the work can be repeated after any failure.
//! - A record leaves the replica only if the store has it, retention has removed it, or it is in a side file
//!   or among the kept files of a corrupt log.
//!
//! Tested by `an_archive_with_one_replica_goes_on_from_the_end_of_the_store`.

use std::rc::Rc;

use ringlog_broker_cluster::replica::leaderless::Leaderless;
use ringlog_protocol::batch::compact::empty;
use ringlog_reactor::marks::reached;
use ringlog_reactor::yield_now;
use ringlog_remote::bucket::Error;
use ringlog_remote::objects::Objects;
use ringlog_storage::{Partition, RemotePart, Store};

use super::stored_log::StoredLog;

/// The leader epoch of the record at an offset, if the log knows it.
pub fn epoch_at(log: &Partition, offset: i64) -> Option<i32> {
    log.epochs().iter().rfind(|start| start.first_offset <= offset).map(|start| start.leader_epoch)
}

/// The first offset whose batch in the store has an epoch of this topic. A restore has brought the earlier
/// ones.
fn first_own(stored: &StoredLog) -> i64 {
    stored.part.start.max(stored.part.restored_end)
}

/// The offset up to which a replica has the records of the store. `None`: the replica must stay as it is,
/// because it has later records.
pub async fn common_end(
    objects: &Objects,
    stored: &StoredLog,
    log: &Partition,
) -> Result<Option<i64>, Error> {
    let end = log.log_end().min(stored.end());
    if log.quarantined().is_some() {
        return Ok((end < stored.end()).then_some(0));
    }
    // The records below the high watermark are the same, unless an unclean election has replaced them. The
    // last of them shows that.
    let from = (log.high_watermark().min(end) - 1).max(log.disk_start()).max(first_own(stored));
    let mut batches = stored.batches(objects, from..end);
    loop {
        let read = batches.read().await?;
        if read.is_empty() {
            return Ok((log.log_end() <= stored.end()).then_some(end));
        }
        for (header, _) in read {
            match epoch_at(log, header.base_offset.max(from)).filter(|own| *own != header.leader_epoch) {
                None => {}
                Some(own) if own > stored.epoch => return Ok(None),
                Some(_) if header.base_offset <= from => return Ok(Some(log.disk_start())),
                Some(_) => return Ok(Some(header.base_offset)),
            }
        }
    }
}

/// Gives a replica the records from its [`common_end`] on.
pub async fn fill(
    store: &Store,
    objects: &Objects,
    replica: &Leaderless,
    stored: &StoredLog,
    common_end: i64,
) -> Result<(), String> {
    let log = replica.log()?;
    if common_end < log.log_end() && log.quarantined().is_none() {
        reached("replica differs from the store");
        replica.cut(common_end).await?;
    }
    let reset_at = new_start(stored, log);
    let mut part = stored.part.clone();
    if reset_at.unwrap_or(log.disk_start()) > part.start {
        part = RemotePart { newest_ms: i64::MAX, ..part };
    }
    replica.log()?.follow_remote_part(part.clone());
    let mut batches = stored.batches(objects, reset_at.unwrap_or(log.log_end())..stored.end());
    let mut read = batches.read().await.map_err(|error| error.to_string())?;
    if let Some(at) = reset_at {
        // The first batch may begin before the start of the log.
        replica.reset(read.first().map_or(at, |(first, _)| at.min(first.base_offset))).await?;
        replica.log()?.follow_remote_part(part);
    }
    log.learn_producers(&stored.row.producers.0);
    while !read.is_empty() {
        for (header, batch) in read {
            // Compaction replaces several batches with one empty batch, and the replica may have some of
            // them.
            let is_begun = header.record_count == 0 && header.base_offset < log.log_end();
            let rest = is_begun.then(|| empty(log.log_end(), header.next_offset(), header.leader_epoch));
            replica.append(&rest.unwrap_or(batch)).await?;
        }
        yield_now().await;
        read = batches.read().await.map_err(|error| error.to_string())?;
    }
    // This also waits until the batches are on stable storage.
    let start = [(Rc::clone(replica.log()?), stored.part.start)];
    store.delete_records(&start).await.map_err(|error| error.to_string())?;
    store.store_remote_parts().await.map_err(|error| error.to_string())
}

/// The offset at which a replica begins again, if it cannot or need not go on from its end.
fn new_start(stored: &StoredLog, log: &Partition) -> Option<i64> {
    let config = log.config();
    let part = &stored.part;
    let is_useless = log.quarantined().is_some() || log.log_end() <= first_own(stored);
    // As in a restore, compacted logs and schedules must be whole on the disk.
    if config.compaction.is_some() || !stored.id.is_records() {
        return is_useless.then_some(part.start);
    }
    // An archive may be larger than the disk. Without local retention, the records on the disk stay there.
    let is_tiered = config.local_retention_ms.or(config.local_retention_bytes).is_some();
    let skips_segments = log.log_end() < part.end && (is_tiered || log.log_end() == log.disk_start());
    (is_useless || skips_segments).then_some(part.end)
}
