//! Collects what a plan needs from the nodes, and computes large plans on another thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use ringlog_broker_base::limits::{PLANNED_ON_CORE, USAGE_KNOWN_FOR};
use ringlog_reactor::cold::ColdCollect;
use ringlog_reactor::marks::{reached, shortened};
use ringlog_reactor::{Workers, boxed, now};
use ringlog_replication::cluster::placement::{self, Disk, Move, Usage};
use ringlog_replication::cluster::state::Cluster;
use ringlog_replication::quorum::voter::NodeId;
use ringlog_replication::report::{NodeRequest, NodeUsage};

use crate::quorum::Quorum;

static PLANNER: Workers = Workers::new("plan", 1);

impl Quorum {
    /// Computes something from the state of the cluster. The state may have changed when this returns.
    pub async fn plan<T: Send + 'static>(&self, work: impl FnOnce(&Cluster) -> T + Send + 'static) -> T {
        if self.cluster().partitions.len() <= shortened(PLANNED_ON_CORE, PLANNED_ON_CORE / 10) {
            return work(&self.cluster());
        }
        reached("plan made beside the core");
        let mut copy = Cluster::default();
        self.walk(|cluster, id, partition| {
            copy.topics.entry(id.topic).or_insert_with(|| cluster.topics[&id.topic].clone());
            copy.partitions.insert(id, partition.clone());
        })
        .await;
        (copy.nodes, copy.settings) = (self.cluster().nodes.clone(), self.cluster().settings.clone());
        PLANNER.run(move || work(&copy)).await.expect("a thread can be started, and a plan does not panic")
    }

    /// Plans moves. A move is left out if its partition has got other nodes meanwhile.
    pub(crate) async fn plan_moves<E: Send + 'static>(
        &self,
        work: impl FnOnce(&Cluster) -> Result<Vec<Move>, E> + Send + 'static,
    ) -> Result<Vec<Move>, E> {
        let with_origins = |cluster: &Cluster| {
            let with_origin = |one: Move| (Vec::from_iter(cluster.partitions[&one.partition].target()), one);
            Ok(Vec::from_iter(work(cluster)?.into_iter().map(with_origin)))
        };
        let planned = self.plan(with_origins).await?;
        let cluster = self.cluster();
        let is_current = |(origin, one): &(Vec<NodeId>, Move)| {
            cluster
                .partitions
                .get(&one.partition)
                .is_some_and(|known| known.target().eq(origin.iter().copied()))
        };
        Ok(planned.into_iter().filter(is_current).map(|(_, one)| one).collect())
    }

    /// What the nodes have reported a moment ago.
    pub(crate) async fn usage(&self) -> Arc<Usage> {
        let known = self.last_plans.usage.borrow().clone().filter(|(_, at)| now() - *at < USAGE_KNOWN_FOR);
        match known {
            Some((usage, _)) => usage,
            None => self.fresh_usage().await,
        }
    }

    /// Asks all nodes, and decides what a balance that begins now evens out.
    #[boxed]
    pub async fn fresh_usage(&self) -> Arc<Usage> {
        let nodes = Vec::from_iter(self.cluster().nodes.keys().copied());
        let ask =
            async |node| Some((node, self.parts.replicas.send_node_request(node, NodeRequest::Usage).await?));
        let answers = join_all(nodes.into_iter().map(ask)).await;
        let weigh = |cluster: &Cluster| {
            let decoded = |(node, answer): (NodeId, Vec<u8>)| Some((node, NodeUsage::decode(&answer).ok()?));
            let mut usage = combine(answers.into_iter().flatten().filter_map(decoded));
            placement::weigh(cluster, &mut usage);
            Arc::new(usage)
        };
        let usage = self.plan(weigh).await;
        self.last_plans.usage.replace(Some((Arc::clone(&usage), now())));
        usage
    }
}

/// Combines the reports of the nodes. A replica that is not in sync reports less, so the largest report
/// counts. Reads add up.
fn combine(reports: impl Iterator<Item = (NodeId, NodeUsage)>) -> Usage {
    let mut usage = Usage::default();
    for (node, NodeUsage { disk, replicas }) in reports {
        for replica in &replicas {
            let weight = usage.weights.entry(replica.partition).or_default();
            (weight.bytes, weight.written) =
                (weight.bytes.max(replica.bytes), weight.written.max(replica.written));
            weight.read = weight.read.saturating_add(replica.read);
        }
        let held: BTreeMap<_, _> =
            replicas.iter().map(|replica| (replica.partition, replica.bytes)).collect_cold();
        usage
            .disks
            .extend(disk.map(|(used, free)| (node, Disk { size: used.saturating_add(free), used, held })));
    }
    usage
}
