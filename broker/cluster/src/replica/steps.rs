//! Work on the state of the cluster that grows with its partitions. It is done in steps, between which the
//! core sends its heartbeats and serves its clients.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{spawn, yield_now};
use ringlog_replication::cluster::command::{Change, Command, Refusal};
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId};
use ringlog_replication::cluster::sweep::{Sweep, Swept};

use super::turn::Turn;

/// Applies a committed entry. Other tasks see the state before it or after it, and must not change it.
///
/// # Errors
/// The refusal of the command.
pub async fn apply(cluster: &RefCell<Cluster>, command: &Command) -> Result<Vec<Change>, Refusal> {
    let Some(mut sweep) = Sweep::of(command) else {
        return cluster.borrow_mut().apply(command);
    };
    let Swept { changes, replaced } = loop {
        let Some(swept) = sweep.step(&mut cluster.borrow_mut())? else {
            reached("command about a node applied in steps");
            yield_now().await;
            continue;
        };
        break swept;
    };
    free(replaced);
    Ok(changes)
}

/// Frees partitions in the background.
pub fn free(partitions: BTreeMap<PartitionId, Partition>) {
    spawn(async move {
        let mut turn = Turn::default();
        for partition in partitions {
            drop(partition);
            turn.step().await;
        }
    })
    .detach();
}

/// Visits all partitions. The cluster may change meanwhile.
pub async fn walk(cluster: &RefCell<Cluster>, mut visit: impl FnMut(&Cluster, PartitionId, &Partition)) {
    let mut from = Bound::Unbounded;
    loop {
        {
            let cluster = cluster.borrow();
            let next = cluster.partitions.range((from, Bound::Unbounded)).take(Turn::STEPS as usize);
            let Some((last, _)) = next.inspect(|(id, known)| visit(&cluster, **id, known)).last() else {
                return;
            };
            from = Bound::Excluded(*last);
        }
        yield_now().await;
    }
}
