//! Changes a replica while its partition has no leader. The object store is its source then.
//!
//! Invariant: the replica gets only committed batches, with their own leader epochs. So it is at each moment
//! like a follower that catches up, and any later leader can compare logs with it. Tested by
//! `the_old_leader_can_return_while_a_replica_is_filled_from_the_store`.

use std::rc::Rc;

use ringlog_reactor::boxed;
use ringlog_replication::quorum::voter::Offset;
use ringlog_storage::{AppendError, CutError, Health, Partition, PartitionId};

use super::replicas::Replicas;
use super::role::{Replica, Role, cluster_id};

/// A replica that attaches to no leader while this value exists.
pub struct Leaderless {
    replicas: Rc<Replicas>,
    replica: Rc<Replica>,
}

impl Leaderless {
    /// # Errors
    /// If the partition has a leader, or other work changes the replica.
    pub fn new(replicas: &Rc<Replicas>, id: PartitionId) -> Result<Leaderless, String> {
        replicas.take_due_role(id);
        let replica = replicas.roles.replica(id).ok_or("the node has no such replica yet")?;
        check(replicas, &replica)?;
        if replica.is_shortening.replace(true) {
            return Err("the replica is being cut".to_owned());
        }
        Ok(Leaderless { replicas: Rc::clone(replicas), replica })
    }

    /// The log of the replica.
    ///
    /// # Errors
    /// If the partition has got a leader.
    pub fn log(&self) -> Result<&Rc<Partition>, String> {
        check(&self.replicas, &self.replica).map(|()| &self.replica.partition)
    }

    /// Removes the records from `to` on, after they are in a side file.
    ///
    /// # Errors
    /// If the partition has got a leader, or the disk fails.
    #[boxed]
    pub async fn cut(&self, to: Offset) -> Result<(), String> {
        let kept = self.replicas.before_cut(&self.replica, to, None).await;
        kept.map_err(|error| error.to_string())?;
        let log = self.log()?;
        let is_inside = matches!(log.check_boundary(to).await, Err(CutError::InsideBatch { .. }));
        if is_inside || log.may_be_compacted_after(to) {
            // Compaction may have replaced records with ones that are cut. A cut cannot undo it.
            return self.reset(0).await;
        }
        self.replicas.store.cut(self.log()?, to, true).await.map_err(|error| error.to_string())
    }

    /// Empties the log, and lets it begin at an offset.
    ///
    /// # Errors
    /// As [`Leaderless::cut`].
    #[boxed]
    pub async fn reset(&self, at: Offset) -> Result<(), String> {
        self.replicas.reset_durably(self.log()?, at).await.map_err(|error| error.to_string())
    }

    /// Appends a batch that an earlier leader has committed.
    ///
    /// # Errors
    /// As [`Leaderless::cut`], and if the batch does not continue the log.
    #[boxed]
    pub async fn append(&self, batch: &[u8]) -> Result<(), String> {
        let store = &self.replicas.store;
        loop {
            let room = store.room();
            let log = self.log()?;
            let appended = store.append_replica(log, batch);
            store.request_commit();
            match appended {
                Ok(_) => {
                    store.advance_high_watermark(log, log.log_end());
                    return Ok(());
                }
                Err(AppendError::Full) if store.health() != Health::DiskFull => room.await,
                Err(error) => return Err(error.to_string()),
            }
        }
    }
}

impl Drop for Leaderless {
    fn drop(&mut self) {
        let Leaderless { replicas, replica } = self;
        replica.is_shortening.set(false);
        if matches!(&*replica.role.borrow(), Role::Follows(_)) {
            // The role may have begun before the last cut. A new one reads the log again, and attaches.
            replicas.end_role(replica);
            replicas.roles.add_due(cluster_id(replica.partition.id()));
        }
    }
}

fn check(replicas: &Replicas, replica: &Replica) -> Result<(), String> {
    let cluster = replicas.cluster();
    let known = cluster.partitions.get(&cluster_id(replica.partition.id()));
    if known.is_some_and(|known| known.leader.is_none()) && matches!(&*replica.role.borrow(), Role::Idle) {
        Ok(())
    } else {
        Err("the partition has got a leader, or was deleted".to_owned())
    }
}
