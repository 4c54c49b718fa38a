//! The machines of a cluster get other addresses, are replaced, or all end at the same time.

use std::rc::Rc;
use std::time::Duration;

use ringlog_client::ChangeCluster;
use ringlog_reactor::{marks, now, sleep};

use crate::history::Node;
use crate::machines::Scenario;
use crate::members::{Members, all_started, end, start, start_all};
use crate::random::Rng;
use crate::workloads::connect;
use crate::workloads::pulse::Pulse;

/// If all brokers run, an operator's change is made within this time.
const CHANGED_WITHIN: Duration = Duration::from_secs(60);

/// The brokers get other addresses, all at the same time or one after the other.
pub async fn new_addresses(members: &mut Members, rng: &mut Rng) -> Result<(), String> {
    let nodes = members.all().to_vec();
    if rng.once_in(2) {
        end_all(&nodes, rng).await?;
        for node in &nodes {
            members.change_port(node);
        }
        marks::reached("all brokers with new addresses");
        return all_started(start_all(&nodes, rng)).await;
    }
    let pulse = Pulse::begin(&nodes[0].context).await?;
    for node in nodes.iter().take(rng.within(1..nodes.len() as u64 + 1) as usize) {
        end(node, rng).await?;
        let moved = members.move_disk(node);
        start(&moved, rng).await?;
        members.healed().await?;
        pulse.settle().await;
        marks::reached("broker with a new address");
    }
    pulse.end().await
}

/// New machines join the cluster and replace some of the first ones, or all. Then all brokers end.
pub async fn new_machines(members: &mut Members, rng: &mut Rng) -> Result<(), String> {
    let mut old = members.all().to_vec();
    old.truncate(rng.within(1..old.len() as u64 + 1) as usize);
    let pulse = Pulse::begin(&old[0].context).await?;
    for (number, node) in (0..).zip(&old) {
        let new = members.add(old[0].plan.nodes.len() as Node + number);
        start(&new, rng).await?;
        members.healed().await?;
        remove(members, node, rng).await?;
        members.healed().await?;
        marks::reached("machine replaced");
    }
    pulse.end().await?;
    blackout(members, rng).await
}

/// Decommissions a broker: moves all replicas away from it, ends it, and removes it.
async fn remove(members: &mut Members, node: &Scenario, rng: &mut Rng) -> Result<(), String> {
    let number = node.node + 1;
    change(node, &ChangeCluster::Empty { node: number }).await?;
    end(node, rng).await?;
    members.remove(node);
    change(node, &ChangeCluster::Remove { node: number }).await
}

/// Changes the cluster, and repeats the request after an error, as an operator does.
async fn change(node: &Scenario, change: &ChangeCluster) -> Result<(), String> {
    let client = connect(&node.context.addresses()).await;
    let until = now() + CHANGED_WITHIN;
    loop {
        let changed = client.admin().change_cluster(change.clone()).await;
        match changed {
            Ok(0) => return Ok(()),
            _ if now() > until => return Err(format!("{change:?} is not made: {changed:?}")),
            _ => sleep(Duration::from_millis(200)).await,
        }
    }
}

/// All brokers end at about the same time, and start again in any order.
pub async fn blackout(members: &Members, rng: &mut Rng) -> Result<(), String> {
    end_all(members.all(), rng).await?;
    marks::reached("all brokers ended");
    all_started(start_all(members.all(), rng)).await
}

async fn end_all(nodes: &[Rc<Scenario>], rng: &mut Rng) -> Result<(), String> {
    for node in nodes {
        end(node, rng).await?;
        sleep(Duration::from_millis(rng.any_magnitude(1..2_000))).await;
    }
    Ok(())
}
