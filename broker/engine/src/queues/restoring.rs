//! Reads the state log of a partition, for a new leader.

use std::collections::BTreeMap;

use ringlog_protocol::batch::Record;
use ringlog_queue::{Progress, Restored, Unreadable, Update};
use ringlog_storage::Partition;

use crate::ops::error::ErrorKind;
use crate::ops::state_log::StateLog;

/// The key of the schedule's records in the state log. Those of queues have eight bytes.
pub(super) const SCHEDULE: &[u8] = b"due";

/// The id under which the state log has the copied start of a queue, as the start of an empty update. No
/// queue has that id, so an earlier release drops the record.
pub(super) fn id_of_copied(queue: u64) -> u64 {
    !queue
}

/// The state of each queue by its id, and that of the schedule with the epoch of its leader.
pub(super) type States = (BTreeMap<u64, Restored>, Option<(Progress, i32)>);

/// Reads the whole state log. `log` has the records.
pub(super) async fn read_states(
    state_log: &StateLog,
    log: &Partition,
) -> Result<Result<States, Unreadable>, ErrorKind> {
    let ((mut states, mut progress), mut result) = (States::default(), Ok(()));
    let mut apply = |key: &[u8], value: &[u8]| {
        if key == SCHEDULE {
            progress = Some(Progress::decode(value)?);
            return Ok(());
        }
        let (update, epoch) = Update::decode(value)?;
        let id = u64::from_le_bytes(key.try_into().map_err(|_| Unreadable::Malformed)?);
        states.entry(id).or_insert_with(|| Restored::at(0)).apply(&update, end_of(epoch, log));
        Ok(())
    };
    let see = |record: &Record<'_>| {
        result =
            result.and_then(|()| apply(record.key.unwrap_or_default(), record.value.unwrap_or_default()));
        true
    };
    state_log.read(see).await?;
    Ok(result.map(|()| (states, progress)))
}

/// The offset up to which a log has the records that it had in an epoch. With `ack=memory`, or in an unclean
/// election, records that are done can be lost, and others then get their offsets.
pub(super) fn end_of(epoch: i32, log: &Partition) -> i64 {
    log.epochs()
        .iter()
        .find(|start| start.leader_epoch > epoch)
        .map_or(log.log_end(), |later| later.first_offset)
}
