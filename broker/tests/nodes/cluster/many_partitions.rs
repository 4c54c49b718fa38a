//! Many partitions: the cost of a node's failure or return grows with the nodes, and not with the partitions.

use super::*;

const PARTITIONS: u32 = 1_000;

/// The mark of each append to the metadata log.
const APPENDS: &str = "batch of the metadata log";
/// The mark of each step of a fence after which other tasks run.
const STEPS: &str = "command about a node applied in steps";

/// How often a mark is reached while one of three nodes is killed and returns.
fn at_a_return(mark: &str) -> u64 {
    let simulation = Simulation::new(1);
    let machines = Machines::new(&simulation, 1);
    simulation.run(async {
        machines.start_all();
        machines.create("orders", PARTITIONS, "2").await;
        machines.wait_until_sound("orders").await;
        machines.kill(2);
        machines.wait_until("orders", |described| described.nodes[1].leads == 0).await;
        assert_eq!(machines.open().await.produce("while one node is away").await, 0);
        machines.start(2);
        machines.wait_until_sound("orders").await;
    });
    for host in machines.hosts.values() {
        assert_eq!(host.panicked(), None);
    }
    simulation.reached().get(mark).copied().unwrap_or(0)
}

#[test]
fn a_node_with_a_thousand_partitions_returns_with_a_few_commits() {
    let appends = at_a_return(APPENDS);
    assert!(appends < 60, "{appends} batches");
}

/// At least the quorums of the two other nodes apply the fence, the registration and the unfence.
#[test]
fn a_fence_is_applied_in_steps_of_a_hundred_partitions() {
    assert!(at_a_return(STEPS) >= 2 * 3 * u64::from(PARTITIONS / 100 - 1));
}
