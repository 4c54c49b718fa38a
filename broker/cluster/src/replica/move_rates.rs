//! Shares the setting `move.rate` of each node among those that send to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlog_broker_base::limits::MOVES_CHECKED_EVERY;
use ringlog_broker_base::security::buckets::Bucket;
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::now;
use ringlog_replication::quorum::voter::NodeId;

use super::replicas::Replicas;
use super::steps;

impl Replicas {
    /// The buckets for what this node sends to all nodes, and for its share of what `to` receives.
    pub(super) async fn buckets_towards(&self, to: NodeId) -> Vec<Arc<Bucket>> {
        let rate = |node| self.cluster().settings.move_rate(node).map(|rate| rate as f64);
        let share = match rate(to) {
            Some(rate) => Some(rate / self.senders_to(to).await as f64),
            None => None,
        };
        let limits = [(None, rate(self.identity.me.node)), (Some(to), share)].into_iter();
        limits.filter_map(|(key, rate)| Some(self.security.move_buckets.by_key(key, rate?))).collect()
    }

    /// How many nodes lead partitions that a node lacks. The count is shared by all sessions of this shard.
    async fn senders_to(&self, to: NodeId) -> usize {
        if self.senders.borrow().1.is_none_or(|at| now() - at >= MOVES_CHECKED_EVERY) {
            self.senders.borrow_mut().1 = Some(now());
            let mut leaders = BTreeMap::<NodeId, BTreeSet<NodeId>>::new();
            steps::walk(&self.cluster, |_, _, known| {
                for lacking in known.replicas.iter().filter(|node| !known.isr.contains(node)) {
                    leaders.entry(*lacking).or_default().extend(known.leader);
                }
            })
            .await;
            self.senders.borrow_mut().0 =
                leaders.into_iter().map(|(node, all)| (node, all.len())).collect_cold();
        }
        self.senders.borrow().0.get(&to).copied().unwrap_or(0).max(1)
    }
}
