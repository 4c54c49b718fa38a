//! Hands the partitions of this node over when its records do not reach their followers, and probes those
//! followers until they are reachable again.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlog_broker_base::health::Cause;
use ringlog_broker_base::limits::PROBE_EVERY;
use ringlog_broker_control::inside::Inside;
use ringlog_broker_control::quorum::Quorum;
use ringlog_broker_engine::shard::state::Shard;
use ringlog_reactor::marks::reached;
use ringlog_reactor::{Task, sleep, spawn};
use ringlog_replication::notice::{Severity, Symptom};
use ringlog_replication::quorum::voter::NodeId;

use super::probation::Probation;

/// The followers that were not reached.
#[derive(Default)]
pub struct Link {
    /// For each unreached follower, a task that ends when the follower is reached again.
    probing: BTreeMap<NodeId, Task<()>>,
}

impl Link {
    /// `unreached` has the followers that a core does not reach now, each with that core.
    pub fn check(
        &mut self,
        home: &Rc<Shard>,
        quorum: &Quorum,
        mut unreached: BTreeMap<NodeId, u32>,
        probation: &mut Probation,
    ) -> Option<Symptom> {
        // A follower with a symptom of its own explains the lag.
        unreached.retain(|node, _| home.health().severity_of(*node) < Some(Severity::Weak));
        if !unreached.is_empty() && probation.may_hand_over() {
            reached("unreached leader hands over");
            quorum.hand_over();
            self.probing.extend(
                unreached.into_iter().map(|(node, core)| (node, spawn(probe(Rc::clone(home), core, node)))),
            );
        }
        self.probing.retain(|_, probing| !probing.is_finished());
        let nodes: Vec<String> = self.probing.keys().map(NodeId::to_string).collect();
        (!nodes.is_empty()).then(|| {
            Cause::FollowersUnreached.symptom(format!(
                "its records do not reach node {}, so it leaves its partitions to others; check the MTU and the speed of its network",
                nodes.join(" and ")
            ))
        })
    }
}

/// Ends when a core reaches a node, or that node is fenced or has started again: then it has no session to
/// test. A node of an earlier release answers no probe, so it is tried again with records.
async fn probe(home: Rc<Shard>, core: u32, node: NodeId) {
    let start = || {
        let cluster = home.replicas()?.cluster();
        cluster.nodes.get(&node).filter(|known| !known.is_fenced).map(|known| known.info.generation)
    };
    let reaches = async move |shard: Rc<Shard>| Some(shard.replicas()?.reaches(node).await);
    let first = start();
    loop {
        sleep(PROBE_EVERY).await;
        if start() != first
            || !home.health().is_reporting(node)
            || home.cores().call(core, reaches).await.flatten() != Some(false)
        {
            return;
        }
    }
}
