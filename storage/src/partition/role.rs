//! The roles of a node for a partition.

/// The role of a node for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The node leads, and there are no replicas: its own log alone decides what may be read.
    LeadsAlone {
        /// The leader epoch of new batches. It is larger after every start. After a crash, offsets of batches
        /// that were not durable are used again, and the epoch distinguishes the old batches from the new
        /// ones.
        leader_epoch: i32,
    },
    /// The node leads, and other nodes follow. The replicas also decide what may be read: see
    /// [`Store::advance_high_watermark`](crate::Store::advance_high_watermark).
    Leads {
        /// The leader epoch of new batches, from its election.
        leader_epoch: i32,
    },
    /// The node accepts only the leader's batches, with
    /// [`Store::append_replica`](crate::Store::append_replica).
    Follows,
}

impl Role {
    /// The leader epoch of new batches from producers; `None` on a follower.
    pub fn leader_epoch(self) -> Option<i32> {
        match self {
            Role::LeadsAlone { leader_epoch } | Role::Leads { leader_epoch } => Some(leader_epoch),
            Role::Follows => None,
        }
    }
}
