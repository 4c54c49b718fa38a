//! Decides when a node of a cluster starts again after its data directory was removed or moved away.
//!
//! Invariant: it starts with an empty directory only if other nodes have all its partitions. The cluster
//! refuses the earlier directory after that, and it may only have been moved. Tested by
//! `a_node_with_the_only_replica_waits_for_its_directory`.

use std::path::Path;
use std::pin::pin;

use ringlog_broker_base::limits::{DIRECTORY_AWAITED_FOR, DISK_MEASURED_EVERY, DISK_RETRY_AFTER};
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::quorum::Quorum;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::{fs, sleep, timeout};

/// Waits until the data directory is missing, and then until a restart is safe: the directory is back, or the
/// node can get everything from the other nodes.
pub(crate) async fn needs_start(home: &Shard, quorum: &Quorum, data_dir: &Path) {
    let (mut size, mut gone) = (size_of_disk(data_dir), pin!(home.store().directory_gone()));
    while timeout(DISK_MEASURED_EVERY, &mut gone).await.is_err() {
        // The size is measured again, because an operator may add space.
        let measured = size_of_disk(data_dir);
        if home.store().has_directory().await {
            size = measured;
        }
    }
    tracing::warn!(
        "this node starts again when its data directory is back, or after {} s with an empty one if other nodes have all its partitions",
        DIRECTORY_AWAITED_FOR.as_secs()
    );
    for tries in 0.. {
        let is_late = DISK_RETRY_AFTER * tries >= DIRECTORY_AWAITED_FOR;
        if home.store().has_directory().await
            || is_late
                && is_empty(data_dir).await
                && size_of_disk(data_dir) == size
                && quorum.is_replaceable().await
        {
            return tracing::warn!("this node starts again");
        }
        sleep(DISK_RETRY_AFTER).await;
    }
}

/// The size of the file system on which the directory is, or would be made. It changes with an unmount, after
/// which the node must not fill the disk below.
fn size_of_disk(data_dir: &Path) -> Option<u64> {
    let places = data_dir.ancestors().chain([Path::new(".")]);
    places.filter_map(|place| fs::space(place).ok()).map(|space| space.total_bytes).next()
}

async fn is_empty(data_dir: &Path) -> bool {
    match fs::read_dir(data_dir).await {
        Ok(entries) => entries.iter().all(|entry| entry.name == "lost+found"),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}
