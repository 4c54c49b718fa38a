//! How many more nodes the cluster can lose, whichever they are, and what limits that.

use ringlog_reactor::boxed;
use ringlog_replication::cluster::state::{Cluster, Partition, PartitionId};
use ringlog_replication::quorum::voter::NodeId;

use crate::quorum::Quorum;

/// How many nodes may fail, and a message that names the part of the cluster that limits this.
pub type Survival = (u32, String);

impl Quorum {
    /// How many more nodes may fail while the quorum has a majority and all partitions take records.
    #[boxed]
    pub async fn survival(&self) -> Survival {
        let mut least = of_voters(&self.cluster());
        self.walk(|cluster, id, partition| {
            let storing = || partition.isr.iter().copied().filter(|node| !cluster.nodes[node].is_disk_full);
            let minimum = cluster.minimum(id, partition);
            let spare = storing().count().saturating_sub(minimum.replicas()) as u32;
            if spare < least.0 {
                least = (spare, about(cluster, id, partition, storing().count()));
            }
            if !cluster.can_commit(cluster.settings(id), &partition.replicas) && minimum.racks() > 1 {
                let name = &cluster.topics[&id.topic].name;
                least = (0, format!("topic `{name}` refuses records: its replicas are in fewer racks than its min.insync.racks"));
            }
            if let Some(spare) = minimum.spare_for_racks(storing()).filter(|spare| (*spare as u32) < least.0)
            {
                let name = &cluster.topics[&id.topic].name;
                let racks = minimum.racks();
                least = (
                    spare as u32,
                    format!(
                        "partition {} of topic `{name}` needs replicas in sync in {racks} racks",
                        id.index
                    ),
                );
            }
        })
        .await;
        least
    }

    /// Whether the other nodes have a quorum and all records of this one. This node's metadata may be
    /// outdated, so only the nodes count that it knows to be running.
    #[boxed]
    pub async fn is_replaceable(&self) -> bool {
        let me = self.me().node;
        let mut is_needed = false;
        let health = &self.parts.replicas.health;
        let runs = |node: &NodeId| {
            *node != me && (self.hears(*node) || health.is_reporting(*node)) && !health.is_down(*node)
        };
        self.walk(|_, _, partition| {
            is_needed |= partition.replicas.contains(&me) && !partition.isr.iter().any(runs);
        })
        .await;
        !is_needed && self.has_majority_without_me()
    }
}

fn of_voters(cluster: &Cluster) -> Survival {
    let all = cluster.voters.len();
    let running = cluster.voters.iter().filter(|voter| cluster.is_active(voter.node)).count();
    let limit = match all {
        _ if running < all => format!("{running} of {all} voters run"),
        1 => "there is one voter; three nodes get three".to_owned(),
        ..5 => format!("there are {all} voters; five nodes get five"),
        _ => format!("there are {all} voters"),
    };
    (running.saturating_sub(cluster.voters.majority()) as u32, limit)
}

/// Describes the partition that limits the survival. `storing` counts the in-sync replicas that have space.
fn about(cluster: &Cluster, id: PartitionId, partition: &Partition, storing: usize) -> String {
    let name = &cluster.topics[&id.topic].name;
    let needed = cluster.settings(id).min_insync;
    let all = partition.replicas.len();
    if storing < all {
        let space = if storing < partition.isr.len() { " and with space" } else { "" };
        return format!(
            "partition {} of topic `{name}` has {storing} of {all} replicas in sync{space}, and needs {needed}",
            id.index
        );
    }
    let advice = if all < cluster.nodes.len() {
        "`ringlog cluster reassign` adds replicas"
    } else {
        "that is its min.insync.replicas"
    };
    format!(
        "topic `{name}` has {all} replica{}, and needs {needed} in sync; {advice}",
        if all == 1 { "" } else { "s" }
    )
}
