//! Lets only one shard at a time create folders, because the shards share the folders of topics.
//! [`partition_folders`](crate::flush::partition_folders) has the reason.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ringlog_reactor::sleep;

/// How often a shard checks whether another shard has finished. Creating the folders takes one sync for each
/// topic.
const LOOK_AGAIN: Duration = Duration::from_millis(1);

/// The permission to create partition folders. All shards of a node share one.
#[derive(Debug, Clone, Default)]
pub struct FolderTurn(Arc<AtomicBool>);

impl FolderTurn {
    pub(crate) async fn take(&self) -> Turn<'_> {
        while self.0.swap(true, Ordering::Acquire) {
            sleep(LOOK_AGAIN).await;
        }
        Turn(self)
    }
}

pub(crate) struct Turn<'a>(&'a FolderTurn);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.0.store(false, Ordering::Release);
    }
}
