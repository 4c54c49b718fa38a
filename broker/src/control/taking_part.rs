//! Whether this node asks the cluster for partitions to lead.

use ringlog_reactor::{now, sleep};
use ringlog_replication::cluster::command::Command;

use super::quorum::Quorum;
use crate::limits::{DISK_KNOWN_WITHIN, PEER_BEAT_EVERY};

impl Quorum {
    /// Registers this node, and lets it lead when it has applied that.
    pub(super) async fn stay_registered(&self) {
        if !self.register().await {
            return;
        }
        let (node, generation) = (self.me().node, self.parts.info.generation);
        assert!(self.is_registered.get(), "only an accepted start asks to lead");
        let mut was_active = false;
        while !self.is_retired.get() {
            if !self.is_current() {
                return self.replaced("it was removed, or another process has its number");
            }
            let known = self.cluster().nodes.get(&node).map(|node| (node.is_fenced, node.is_disk_full));
            let is_full = !self.full_shards.borrow().is_empty();
            match known {
                Some((true, _)) => {
                    if was_active {
                        tracing::warn!(
                            "the other nodes did not hear this one for a while; it takes part again"
                        );
                    }
                    self.propose(Command::Unfence { node, generation }).await;
                }
                // After a start, the disk may still be full, and the storage learns that later.
                Some((_, true)) if !is_full && now() - self.started_at < DISK_KNOWN_WITHIN => {}
                Some((_, was_full)) if was_full != is_full => {
                    self.propose(Command::DiskFull { node, generation, is_full }).await;
                }
                _ => was_active = true,
            }
            sleep(PEER_BEAT_EVERY).await;
        }
    }
}
