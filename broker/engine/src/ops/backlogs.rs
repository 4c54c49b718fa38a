//! Finds the backlogs of readers, on whichever nodes lead their partitions. Any core may call this.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::cores::Cores;
use ringlog_broker_base::limits::MAX_BACKLOGS;
use ringlog_broker_base::metadata::topic::owner;
use ringlog_broker_cluster::replica::backlogs::measure;
use ringlog_broker_cluster::replica::role::{cluster_id, stored_id};
use ringlog_broker_cluster::replica::turn::Turn;
use ringlog_broker_control::inside::{ByBroker, Inside};
use ringlog_reactor::cold::ColdCollect;
use ringlog_replication::backlog::{Backlog, Reader};
use ringlog_storage::PartitionId;

use crate::shard::state::Shard;

/// The backlogs of these readers by partition and offset, for the partitions whose leader answers. `None`:
/// the node is stopping.
pub async fn find(
    _: ByBroker,
    cores: &Cores,
    readers: impl Iterator<Item = Reader>,
) -> Option<BTreeMap<(PartitionId, i64), Backlog>> {
    let (mut by_core, mut all) = (BTreeMap::<u32, Vec<Reader>>::new(), BTreeMap::new());
    for reader in readers {
        by_core
            .entry(owner(reader.partition.topic, reader.partition.index, cores.count()))
            .or_default()
            .push(reader);
    }
    for (core, readers) in by_core {
        for some in readers.chunks(MAX_BACKLOGS) {
            let asked = some.to_vec();
            let found = cores.call(core, move |shard| find_here(shard, asked)).await?;
            all.extend(
                some.iter()
                    .zip(found)
                    .filter_map(|(one, found)| Some(((stored_id(one.partition), one.offset), found?))),
            );
        }
    }
    Some(all)
}

/// The high watermarks of those partitions whose leader answers.
pub async fn ends(
    _: ByBroker,
    shard: &Shard,
    partitions: impl Iterator<Item = PartitionId>,
) -> BTreeMap<PartitionId, i64> {
    let readers = partitions.map(|id| Reader { partition: cluster_id(id), offset: i64::MAX, known: None });
    let found = find(ByBroker, shard.cores(), readers).await.unwrap_or_default();
    found.into_iter().map(|((id, _), backlog)| (id, backlog.high_watermark)).collect_cold()
}

/// Runs on the core that owns the partitions of these readers.
async fn find_here(shard: Rc<Shard>, readers: Vec<Reader>) -> Vec<Option<Backlog>> {
    if let Some(replicas) = shard.replicas() {
        return replicas.backlogs(&readers).await;
    }
    let (mut all, mut turn) = (Vec::new(), Turn::default());
    for reader in readers {
        all.push(match shard.store().partition(stored_id(reader.partition)) {
            Some(partition) => Some(measure(&partition, reader).await),
            None => None,
        });
        turn.step().await;
    }
    all
}
