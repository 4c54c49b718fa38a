//! Many partitions: what happens to a node costs steps for the node, and not for each partition.

use super::*;

const PARTITIONS: u32 = 1_000;

/// How often the leader of the metadata quorum appends to its log while one of three nodes is killed and
/// returns.
fn appends_at_a_return(set_up: impl FnOnce(&Simulation)) -> u64 {
    let simulation = Simulation::new(1);
    set_up(&simulation);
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
    simulation.reached()["batch of the metadata log"]
}

#[test]
fn a_node_with_a_thousand_partitions_returns_with_a_few_commits() {
    let appends = appends_at_a_return(|_| {});
    assert!(appends < 60, "{appends} batches");
}

#[cfg(feature = "mutants")]
#[test]
fn a_change_for_each_partition_is_found() {
    let appends = appends_at_a_return(|it| it.set_mutant(Some("isr-change-for-each-partition")));
    assert!(appends > u64::from(PARTITIONS), "{appends} batches");
}
