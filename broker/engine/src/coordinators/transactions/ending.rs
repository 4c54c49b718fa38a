//! Ends transactions in the partitions of a core.

use std::rc::Rc;

use ringlog_broker_control::inside::ByBroker;
use ringlog_protocol::batch::Marker;
use ringlog_storage::PartitionId;

use crate::coordinators::groups::coordinator::GroupCoordinator;
use crate::coordinators::registry::Coordinators;
use crate::ops::append::{acknowledged, append_marker};
use crate::ops::error::{ErrorKind, HasKind};
use crate::ops::owners::led;

/// Ends a transaction in a partition of this core. Returns when that is on stable storage.
pub(crate) async fn end_in_partition(
    groups: Rc<Coordinators<GroupCoordinator>>,
    partition: PartitionId,
    marker: Marker,
) -> Result<(), ErrorKind> {
    let shard = groups.shard();
    if groups.has(partition) {
        // The offsets that the transaction commits become visible, or are forgotten.
        return groups.at(partition).await?.end_transaction(&marker).await;
    }
    let partition = led(ByBroker, shard, partition)?;
    let ended = async { acknowledged(append_marker(shard, &partition, || Ok(marker)).await?).await };
    ended.await.map(drop).map_err(|error| error.kind())
}
