//! Gives the schedule of a partition to a mirror in another cluster, on the core that leads the partition.

use ringlog_broker_control::inside::ByBroker;
use ringlog_kafka::schedules::SourceSchedule;
use ringlog_queue::Progress;
use ringlog_reactor::boxed;

use super::error::QueueError;
use super::registry::Queues;
use crate::ops::error::ErrorKind;
use crate::ops::owners::{has_schedule, led};
use crate::ops::partitions::AllowedPartition;
use crate::ops::permissions::to;

/// The progress of a schedule, and about `most_bytes` of its log from an offset on. `None`: it has no log.
#[boxed]
pub async fn read(
    queues: &Queues,
    partition: &AllowedPartition<to::Consume>,
    from: i64,
    most_bytes: usize,
) -> Result<Option<SourceSchedule>, QueueError> {
    let (shard, id, epoch) = (queues.shard(), partition.id(), partition.leader_epoch());
    if !has_schedule(shard, id) {
        return Ok(None);
    }
    let (log, state) = (led(ByBroker, shard, id.schedule_log())?, queues.partition(id).await?);
    // No await may come between reading the progress and reading the start: the progress must cover all
    // records before the start.
    state.check_running()?;
    let progress =
        state.scheduler().map_or_else(|| Progress::default().encode(epoch), |one| one.progress(epoch));
    let (start, ends) = (log.start_offset(), (partition.log_end(), log.log_end()));
    let from = from.max(start);
    let batches = match most_bytes > 0 && from < log.high_watermark() {
        true => log.read(from, most_bytes).await?.batches.concat(),
        false => Vec::new(),
    };
    if led(ByBroker, shard, id)?.leader_epoch() != epoch {
        return Err(ErrorKind::NotLeader.into());
    }
    let range = (start, log.high_watermark());
    Ok(Some(SourceSchedule { range, ends, progress: progress.into(), batches: batches.into() }))
}
