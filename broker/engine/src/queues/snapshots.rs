//! The states of queues and schedules in a restore point. They are the records of a state log.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::ByBroker;
use ringlog_queue::{Progress, Schedule, Target, Unreadable, Update};
use ringlog_reactor::boxed;
use ringlog_storage::PartitionId;

use super::registry::Queues;
use super::restoring::SCHEDULE;
use crate::ops::owners::led;
use crate::ops::state_log::{StateLog, StateRecord};
use crate::shard::state::Shard;

impl Queues {
    /// The states of the queues of each partition, and the epoch in which this node leads it.
    #[boxed]
    pub async fn states(&self, _: ByBroker) -> BTreeMap<PartitionId, (i32, Vec<StateRecord>)> {
        let (mut all, mut turn) = (BTreeMap::new(), Turn::default());
        for partition in self.running() {
            let log = partition.state_log();
            if log.is_current() {
                all.insert(log.id().records(), (log.epoch(), partition.queue_records()));
            }
            turn.step().await;
        }
        all
    }

    /// The progress of the schedule of a partition.
    pub fn schedule_state(&self, _: ByBroker, id: PartitionId) -> Option<StateRecord> {
        self.loaded(id)?.schedule_record()
    }
}

/// Writes the state log of a restored partition. `ends` are the ends of its log of records and of its
/// schedule log. New records get the later offsets, so the state for those offsets is dropped.
pub async fn restore<'a>(
    _: ByBroker,
    shard: &Rc<Shard>,
    id: PartitionId,
    state: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ends: (i64, i64),
) -> Result<(), String> {
    let mut state = state.peekable();
    if state.peek().is_none() {
        return Ok(());
    }
    let log = StateLog::new(shard, led(ByBroker, shard, id.state_log()).map_err(|error| error.to_string())?);
    let within_logs = |(key, value): (&[u8], &[u8])| {
        let value = if key == SCHEDULE {
            let valid_end = |target| if target == Target::Records { ends.0 } else { ends.1 };
            Schedule::new(Progress::decode(value)?.0, valid_end).progress().encode(log.epoch())
        } else {
            let (mut update, _) = Update::decode(value)?;
            update.start = update.start.min(ends.0);
            update.spans.iter_mut().for_each(|(offsets, _)| offsets.end = offsets.end.min(ends.0));
            update.spans.retain(|(offsets, _)| !offsets.is_empty());
            update.encode(log.epoch())
        };
        Ok::<_, Unreadable>((key.to_vec(), Some(value)))
    };
    let records = state
        .map(within_logs)
        .collect::<Result<_, _>>()
        .map_err(|why| format!("the state of a queue: {why}"))?;
    log.write(records).await.map_err(|error| error.to_string())
}
