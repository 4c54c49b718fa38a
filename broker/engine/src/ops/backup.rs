//! What operations ask of the object store. `broker/offsite` implements it, and comes after this crate.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use ringlog_broker_base::metadata::topic::Topic;

/// The object store of the cluster. Only on the controller's shard.
pub trait Backup {
    /// Makes a restore point with all that is on stable storage now. It gives up after a few seconds, and
    /// does nothing if the cluster writes to no store.
    fn make_last_point(self: Rc<Self>) -> LocalBoxFuture<'static, ()>;

    /// The number of a topic's offsets that only the store has. `None`: a leader has not reported.
    fn remote_only<'a>(&'a self, topic: &'a Topic) -> LocalBoxFuture<'a, Option<u64>>;
}

/// The service of a shard that has its [`Backup`].
pub struct BackupService(pub Rc<dyn Backup>);
