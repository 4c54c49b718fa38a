//! The leader of the quorum makes the voters follow the size of the cluster.

use ringlog_reactor::now;
use ringlog_replication::cluster::command::Command;
use ringlog_replication::cluster::state::Node;
use ringlog_replication::packet::Decision;
use ringlog_replication::quorum::membership::VoterChange;
use ringlog_replication::quorum::voter::{NodeId, Voter, Voters};

use super::quorum::Quorum;

impl Quorum {
    pub(super) fn change_voters(&self) {
        let Some(voters) = self.better_voters() else { return };
        if self.is_changing_voters.replace(true) {
            return;
        }
        self.run(async move |quorum| {
            let nodes: Vec<NodeId> = voters.iter().map(|voter| voter.node).collect();
            match quorum.decide(&Command::Voters(voters)).await {
                Decision::Applied(_) => tracing::info!(?nodes, "the metadata quorum has new voters"),
                // The new voter does not have the log yet, or another voter is silent.
                refused => tracing::debug!(?nodes, ?refused, "the voters cannot change now"),
            }
            quorum.is_changing_voters.set(false);
        });
    }

    /// A voter that has lost its disk has lost its vote. It is removed first, and its new disk votes later.
    /// An even number of voters tolerates no more failures than one less, so another node is added then. A
    /// cluster that began with one node gets three voters when it has three nodes.
    fn better_voters(&self) -> Option<Voters> {
        let machine = self.machine.borrow();
        let (voters, cluster) = (machine.voters(), self.cluster());
        let has_new_disk =
            |voter: &Voter| cluster.nodes.get(&voter.node).is_some_and(|node| node.info.data != voter.data);
        if let Some(lost) = voters.iter().find(has_new_disk) {
            return Some(voters.without(lost));
        }
        let is_free = |node: &NodeId, known: &Node| {
            !known.is_fenced && !known.is_avoided() && !voters.contains_node(*node)
        };
        let free = cluster.nodes.iter().filter(|(node, known)| is_free(node, known));
        let mut free = free.map(|(node, known)| Voter { node: *node, data: known.info.data });
        if voters.len() == 1 {
            // Two voters are worse than one, so both of the new ones must be ready.
            let now = now() - self.started_at;
            let mut ready = free.filter(|voter| machine.change_voters(now, VoterChange::Add(*voter)).is_ok());
            return ready.next().filter(|_| ready.next().is_some()).map(|voter| voters.with(voter));
        }
        free.next().filter(|_| voters.len() % 2 == 0).map(|voter| voters.with(voter))
    }
}
