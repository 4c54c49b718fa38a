//! What the leader of the quorum remembers between its plans. The next leader begins without it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use ringlog_broker_base::limits::MOVED_STAYS_FOR;
use ringlog_reactor::{Instant, now};
use ringlog_replication::cluster::placement::Usage;
use ringlog_replication::cluster::state::PartitionId;

/// What this node remembers between plans.
#[derive(Default)]
pub struct LastPlans {
    /// The last reports of the nodes, and their time.
    pub(crate) usage: RefCell<Option<(Arc<Usage>, Instant)>>,
    /// When this node has last begun to move each partition for a balance.
    moved_at: RefCell<BTreeMap<PartitionId, Instant>>,
}

impl LastPlans {
    pub(crate) fn note_moved(&self, partitions: impl Iterator<Item = PartitionId>) {
        let mut moved_at = self.moved_at.borrow_mut();
        moved_at.retain(|_, at| now() - *at < MOVED_STAYS_FOR);
        moved_at.extend(partitions.map(|id| (id, now())));
    }

    /// The partitions that a balance has moved in the last hour.
    pub(crate) fn just_moved(&self) -> impl Iterator<Item = PartitionId> {
        self.note_moved(std::iter::empty());
        Vec::from_iter(self.moved_at.borrow().keys().copied()).into_iter()
    }
}
