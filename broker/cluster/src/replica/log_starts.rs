//! Lets the log of a follower begin where that of its leader does.
//!
//! A log can only begin at an offset that is in its segments. Records that a client has deleted may still be
//! in memory, so those are flushed first. Otherwise near readers and the next leader would serve them again.

use std::rc::Rc;

use ringlog_reactor::spawn;
use ringlog_storage::{Partition, PartitionId};

use super::replicas::Replicas;
use super::role::Role;

impl Replicas {
    /// The leader begins later than this follower.
    #[cold]
    pub(super) fn follow_start(self: &Rc<Self>, partition: &Partition, start: i64) {
        partition.advance_start(start);
        if partition.flushed_end() < start {
            let mut due = self.due_starts.borrow_mut();
            if due.is_none() {
                spawn(Rc::clone(self).store_starts()).detach();
            }
            due.get_or_insert_default().insert(partition.id());
        }
    }

    /// One checkpoint serves all logs that are due. After an error, the leader's next packet asks again.
    async fn store_starts(self: Rc<Self>) {
        let start_of = |id: PartitionId| {
            let replica = self.replica(id)?;
            let Role::Follows(follows) = &*replica.role.borrow() else { return None };
            Some((Rc::clone(&replica.partition), follows.follower.start()))
        };
        while let Some(due) = self.due_starts.replace(Some([].into())).filter(|due| !due.is_empty()) {
            if self.store.delete_records(&Vec::from_iter(due.into_iter().filter_map(start_of))).await.is_err()
            {
                break;
            }
        }
        self.due_starts.take();
    }
}
