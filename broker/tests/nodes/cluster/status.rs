//! The status that a cluster reports is true at each moment.

use super::*;

/// The answer of the first node that answers, as clients with a list of all nodes get it. Their lists begin
/// with different nodes.
async fn describe() -> Option<DescribeClusterReply> {
    let first = random_u64() as u32 % NODES;
    for node in (0..NODES).map(|turn| 1 + (first + turn) % NODES) {
        let ask = async {
            let mut client = WireClient::try_connect(client_address(node)).await?;
            client.try_ask(Kind::DescribeCluster, 0, &DescribeCluster { topic: None }).await.ok()
        };
        if let Ok(Some((_, described))) = timeout(Duration::from_secs(2), ask).await {
            return Some(described);
        }
    }
    None
}

fn is_healthy(described: &DescribeClusterReply) -> bool {
    let joined = |voter: &u32| described.nodes.iter().any(|known| known.node == *voter);
    described.controller > 0
        && described.voters.iter().all(joined)
        && described.nodes.iter().all(|known| known.is_running && known.out_of_sync == 0)
}

/// The nodes begin to answer one after the other, and some of their links are slow.
async fn start_and_stay_healthy(machines: &Machines) {
    for node in 1..=NODES {
        machines.start(node);
        for other in all_but(node) {
            let delay = Duration::from_micros(random_u64() % 40_000);
            let (from, to) = (ip_of(node), ip_of(other));
            machines.network.set_delay_between(from, to, delay, Duration::ZERO);
        }
    }
    while !describe().await.is_some_and(|described| is_healthy(&described)) {
        sleep(Duration::from_micros(random_u64() % 5_000)).await;
    }
    let since = now();
    while now() - since < Duration::from_secs(3) {
        let described = describe().await.expect("a node answers");
        assert!(is_healthy(&described), "after {:?}: {described:?}", now() - since);
        sleep(Duration::from_micros(random_u64() % 5_000)).await;
    }
}

#[test]
fn a_new_cluster_that_is_healthy_stays_so() {
    run(40, &[], start_and_stay_healthy);
}

#[test]
fn without_a_majority_only_the_nodes_that_are_heard_are_running() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        machines.kill(2);
        machines.kill(3);
        sleep(Duration::from_secs(4)).await;
        let mut client = connect(1).await;
        let begun = now();
        let described = described_to(&mut client, None).await;
        let running: Vec<_> = described.nodes.iter().map(|known| known.is_running).collect();
        assert_eq!((described.controller, running), (0, vec![true, false, false]));
        assert!(now() - begun < Duration::from_secs(1), "the answer took {:?}", now() - begun);
    });
}

#[test]
fn the_first_node_leads_soon_after_a_move() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        for first in [3, 1, 2] {
            let nodes = vec![first, 1 + first % NODES, 1 + (first + 1) % NODES];
            let change = ChangeCluster::Reassign { topic: "orders".into(), partition: 0, nodes };
            machines.change(&change).await;
            let begun = now();
            machines.wait_for_leader(first).await;
            assert!(now() - begun < Duration::from_secs(2), "node {first} leads after {:?}", now() - begun);
        }
    });
}

/// For a status, a node asks the leader of the quorum how far the log is committed.
#[test]
fn a_status_that_waits_for_a_distant_leader_sends_no_client_away() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        let [distant, node, near] = machines.voters().await;
        machines.reassign(vec![node, near]).await;
        machines.wait_for_leader(node).await;
        sleep(Duration::from_secs(1)).await;
        machines.network.set_delay_between(
            ip_of(distant),
            ip_of(node),
            Duration::from_millis(700),
            Duration::ZERO,
        );
        let mut open = machines.open().await;
        let _asking = ringlog_reactor::spawn(async move {
            loop {
                described_to(&mut connect(node).await, None).await;
            }
        });
        for offset in 0..100 {
            assert_eq!(open.produce("x").await, offset);
            sleep(Duration::from_millis(50)).await;
        }
    });
}
