//! What the node and its admin port may reach, and the protocols may not.
//!
//! A crate can use these items only if it depends on this crate, and `scripts/tidy` forbids that to the
//! protocols. So their handlers reach logs, replicas and the quorum only through operations, which check
//! permissions.

use std::rc::Rc;

use ringlog_broker_cluster::replica::replicas::Replicas;
use ringlog_storage::Store;

use crate::controller::Controller;
use crate::decider::Decider;
use crate::quorum::Quorum;

/// The parts of a shard.
pub trait Inside {
    /// This core's journal and partitions.
    fn store(&self) -> &Store;
    /// The replicas of this shard. `None`: the node belongs to no cluster.
    fn replicas(&self) -> Option<&Rc<Replicas>>;
    /// The metadata quorum, if this node belongs to a cluster. Only on the controller's shard.
    fn quorum(&self) -> Option<&Rc<Quorum>>;
    /// The controller. A call on another shard than the controller's panics.
    fn controller(&self) -> &Controller;

    /// Who decides about topics and users. A call panics as with [`Inside::controller`].
    fn decider(&self) -> Decider<'_> {
        self.quorum().map_or_else(|| Decider::Alone(self.controller()), |quorum| Decider::Cluster(quorum))
    }
}

/// An argument that shows that the broker itself calls, and not a handler for a client.
#[derive(Clone, Copy)]
pub struct ByBroker;
