//! The task that acknowledges the records of a shard, for all protocols. It starts in this crate, so that a
//! quick build optimizes it.

use std::pin::Pin;
use std::rc::Rc;

use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::{Task, spawn};

/// Spawns [`Shard::acknowledge`]. If the store fails, the task continues with `after_failure`.
pub fn spawn_acks(shard: Rc<Shard>, after_failure: Pin<Box<dyn Future<Output = ()>>>) -> Task<()> {
    spawn(async move {
        shard.acknowledge().await;
        after_failure.await;
    })
}
