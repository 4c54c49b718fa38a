//! Notices that the data directory is gone. Writes to its open files still succeed, but the next start would
//! not find them.

use std::time::Duration;

use ringlog_reactor::marks::reached;
use ringlog_reactor::{fs, sleep};

use super::Store;
use crate::files::layout;

const LOOKED_FOR_EVERY: Duration = Duration::from_secs(1);

impl Store {
    /// Whether the directories of this shard's journal and of the topics still exist at their paths.
    pub async fn has_directory(&self) -> bool {
        let is_there = async |path| fs::exists(path).await.unwrap_or(false);
        is_there(self.inner.dir.clone()).await
            && is_there(layout::topics_dir(&self.inner.config.data_dir)).await
    }

    /// Waits until the directory of this shard's journal, or that of the topics, was removed or moved away.
    /// The storage has failed then.
    pub async fn directory_gone(&self) {
        let topics = layout::topics_dir(&self.inner.config.data_dir);
        // The directory of the topics is created with the first topic.
        let mut watched = [(&self.inner.dir, true), (&topics, false)];
        loop {
            for (path, was_there) in &mut watched {
                match fs::exists(&path).await {
                    Ok(false) if *was_there => {
                        reached("data directory gone");
                        return self.inner.health.fail(format!(
                            "the data directory was removed or moved away: {} is missing",
                            path.display()
                        ));
                    }
                    Ok(is_there) => *was_there = is_there,
                    Err(_) => {}
                }
            }
            sleep(LOOKED_FOR_EVERY).await;
        }
    }
}
