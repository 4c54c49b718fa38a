//! Protects the records that a follower has and its leader lacks.
//!
//! By the rules of replication, such records were never acknowledged. But a node may have been started with a
//! snapshot of its disk, and then it has forgotten what it has acknowledged. A follower learns the high
//! watermark only after the producer, so that does not show all such records.
//!
//! Invariant: a log is shortened only if its leader has been in sync, without a restart, since before the
//! removed records were written, or after those are in a side file. Tested by
//! `a_snapshot_of_a_running_node_costs_no_acknowledged_record` and
//! `an_ordinary_failover_leaves_no_side_file`.

use std::rc::Rc;

use ringlog_broker_base::health::Cause;
use ringlog_reactor::marks::{mutant, reached};
use ringlog_reactor::spawn;
use ringlog_replication::notice::Symptom;
use ringlog_replication::quorum::voter::{Epoch, Offset};
use ringlog_storage::{CutError, PartitionId};

use super::metadata_log::METADATA_PARTITION;
use super::replicas::Replicas;
use super::role::Replica;
use super::session::Session;

impl Replicas {
    /// Notes the leader epoch in which this replica is in sync. `None`: it is not in sync.
    pub(super) fn note_in_sync(&self, replica: &Replica, epoch: Option<Epoch>) {
        let since = epoch.map(|epoch| self.in_sync_since(replica).unwrap_or(epoch));
        replica.in_sync_since.set(since.map(|epoch| (epoch, self.liveness.unseen_starts())));
    }

    /// The leader epoch since which this process has been in sync. Without contact to the metadata quorum, it
    /// may have been removed from the in-sync set. It learns of that later, unless a node that was restored
    /// from a snapshot has forgotten the removal.
    pub(super) fn in_sync_since(&self, replica: &Replica) -> Option<Epoch> {
        let (epoch, unseen_starts) = replica.in_sync_since.get()?;
        (unseen_starts == self.liveness.unseen_starts() || mutant("cut-off-leader-vouches")).then_some(epoch)
    }

    /// Called when a session begins. Notes if the other node has restarted while this one had no contact.
    pub(super) fn note_start(&self, session: &Session) {
        let is_known =
            self.registered_start(session.peer).is_none_or(|start| start.is(session.history.present()));
        if !is_known && self.cores.own() == 0 {
            self.liveness.note_unknown_start();
        }
    }

    /// How often this node has met a new start of another node while it had no contact.
    pub fn unseen_starts(&self) -> u32 {
        self.liveness.unseen_starts()
    }

    /// Takes the count of unseen starts from shard 0, because only that shard meets all voters.
    pub fn set_unseen_starts(&self, count: u32) {
        self.liveness.raise_unseen_starts(count);
    }

    /// Call this before the records from `from` on are removed. `vouched` is the epoch since which the leader
    /// has been in sync, if it has reported one.
    ///
    /// # Errors
    /// If the records need a side file, and it cannot be written now.
    pub(super) async fn before_cut(
        &self,
        replica: &Replica,
        from: Offset,
        vouched: Option<Epoch>,
    ) -> Result<(), CutError> {
        let first = replica
            .partition
            .epochs()
            .iter()
            .rfind(|epoch| epoch.first_offset <= from)
            .map(|at| at.leader_epoch);
        if vouched.zip(first).is_some_and(|(since, first)| since <= first) {
            return Ok(());
        }
        self.keep_aside(replica, from).await
    }

    async fn keep_aside(&self, replica: &Replica, from: Offset) -> Result<(), CutError> {
        let log = &replica.partition;
        let kept = self.store.keep_aside(log, from).await?;
        if from < log.disk_start() && log.remote_version() > 0 {
            reached("doubtful records are only in the object store");
            tracing::error!(
                "the leader of {} may lack records from offset {from} to {} that are not on this disk, and so in no side file; until the restore points from before the election expire, `ringlog restore --topic {topic} --as {topic}-saved --partial --at TIME` brings them back",
                self.name_of(log.id()),
                log.disk_start(),
                topic = log.topic_name()
            );
        }
        let Some(kept) = kept else { return Ok(()) };
        reached("doubtful records kept aside");
        self.changes.borrow_mut().doubtful_cuts += 1;
        tracing::error!(
            "the leader of {} lacks {} records from offset {} on that may have been acknowledged; they are kept: `ringlog side-file print {}`",
            self.name_of(replica.partition.id()),
            kept.records,
            kept.first_offset,
            kept.path.display()
        );
        Ok(())
    }

    /// The leader lacks acknowledged records from `from` on, so the replica does not follow. The records are
    /// also copied into a side file, because a move or retention may remove the log later. Each call tries
    /// that again, until it works.
    pub(super) fn diverge(self: &Rc<Self>, replica: &Rc<Replica>, from: Offset) {
        let id = replica.partition.id();
        self.watchlist.watch(replica);
        let is_kept = *self.diverged.borrow_mut().entry(id).or_insert_with(|| {
            reached("follower keeps acknowledged records");
            tracing::error!(partition = %id, "the leader lacks records that were acknowledged here; this replica keeps them, and does not follow it");
            false
        });
        if is_kept {
            return;
        }
        replica.is_shortening.set(true);
        let this = Rc::clone(self);
        let replica = Rc::clone(replica);
        spawn(async move {
            let is_kept = this.keep_aside(&replica, from).await.is_ok();
            this.diverged.borrow_mut().insert(id, is_kept);
            replica.is_shortening.set(false);
            this.watchlist.watch(&replica);
        })
        .detach();
    }

    /// The symptom of the replicas that refuse to follow.
    pub fn divergence(&self) -> Option<Symptom> {
        let mut diverged = self.diverged.borrow_mut();
        diverged.retain(|id, _| self.roles.replica(*id).is_some_and(|replica| !replica.is_leader()));
        let (id, _) = diverged.first_key_value()?;
        let advice = match *id {
            METADATA_PARTITION => {
                "it does not join, and may have records of all topics that the cluster lacks: keep its data directory"
            }
            _ if diverged.values().all(|is_kept| *is_kept) => {
                "it does not follow, and has copied them into a side file"
            }
            _ => {
                "it does not follow, and has no side file with them yet: keep its data directory, and check its space"
            }
        };
        Some(Cause::Diverged.symptom(format!(
            "it has acknowledged records of {} that the leader lacks; {advice}; see \"Restored disks\" in docs/cluster.md",
            self.name_of(*id)
        )))
    }

    fn name_of(&self, id: PartitionId) -> String {
        match self.cluster().topics.get(&id.topic) {
            _ if id == METADATA_PARTITION => "the metadata log".to_owned(),
            Some(topic) => format!("partition {} of topic `{}`", id.label(), topic.name),
            None => format!("partition {id}"),
        }
    }
}
