//! Nodes find each other again, however they joined the cluster and whatever their addresses are now.

use ringlog_client::Record;

use super::*;

/// No command line lists the voters that joined later.
#[test]
fn a_cluster_that_has_grown_from_one_node_comes_back_after_all_have_stopped() {
    run(3, &["node joined an existing cluster"], async |machines| {
        let first = vec![peer_address(1).into()];
        let start = |node| {
            let begin = if node == 1 { Begin::With(first.clone()) } else { Begin::Join(first.clone()) };
            machines.start_with(node, begin);
        };
        (1..=NODES).for_each(start);
        machines.create("orders", 1, "2").await;
        machines.wait_until_sound("orders").await;
        assert_eq!(machines.open().await.produce("before").await, 0);
        machines.kill_all();
        // The majority starts without node 1, which the others name with `--join`.
        (2..=NODES).for_each(start);
        assert_eq!(machines.open().await.produce("after").await, 1);
        start(1);
        machines.wait_until_sound("orders").await;
    });
}

/// As in a container platform: a name exists only while its machine runs, and has another address each time.
#[test]
fn names_are_looked_up_at_each_connect() {
    run(3, &[], async |machines| {
        let name = |node: u32| NodeAddress::new(&format!("node-{node}"), 7172);
        let start = |node: u32, machine: u32| {
            machines.network.set_name(&format!("node-{node}"), Some(ip_of(machine)));
            let config = config_of(machine, Begin::With((1..=NODES).map(name).collect()));
            let cluster =
                config.cluster.clone().map(|cluster| ClusterConfig { node, listen: name(node), ..cluster });
            machines.start_as(machine, BrokerConfig { cluster, ..config });
        };
        (1..=NODES).for_each(|node| start(node, node));
        machines.create("orders", 1, "2").await;
        machines.wait_until_sound("orders").await;
        assert_eq!(machines.open().await.produce("before").await, 0);
        // One machine is lost, and its name with it. The others start again without it.
        machines.kill_all();
        machines.network.set_name("node-3", None);
        (1..NODES).for_each(|node| start(node, node));
        assert_eq!(machines.open().await.produce("without it").await, 1);
        // Its disk comes back in another machine.
        machines.hosts[&LATER].replace_disk(machines.hosts[&NODES].disk());
        start(NODES, LATER);
        machines.wait_until_sound("orders").await;
    });
}

/// Moves the nodes in this order, each to the machine that the previous one has left. The other nodes have a
/// moved node's old address in their command lines, so it announces its new one.
async fn move_all(machines: &Machines, order: impl IntoIterator<Item = u32>, pause: Duration) {
    let mut at: BTreeMap<u32, u32> = (1..=NODES).map(|node| (node, node)).collect();
    let mut free = LATER;
    for node in order {
        let last = at.insert(node, free).expect("it runs");
        machines.kill(last);
        machines.hosts[&free].replace_disk(machines.hosts[&last].disk());
        let nodes = at.values().map(|machine| peer_address(*machine).into()).collect();
        machines.start_as(free, config_on(free, node, Begin::With(nodes)));
        let is_there = |described: &DescribeClusterReply| {
            let mut nodes = described.nodes.iter();
            nodes.any(|known| (known.node, known.generation, known.is_running) == (node, 2, true))
        };
        machines.wait_until("orders", is_there).await;
        machines.wait_until_sound("orders").await;
        sleep(pause).await;
        free = last;
    }
}

async fn move_each_node(machines: &Machines) {
    machines.begin_in_sync().await;
    move_all(machines, (1..=NODES).rev(), Duration::ZERO).await;
    machines.create("later", 1, "3").await;
}

#[test]
fn nodes_that_move_one_after_the_other_are_found() {
    run(3, &[], move_each_node);
}

/// The client's only configured address has no broker any more.
#[test]
fn a_client_finds_nodes_that_have_all_moved_while_it_used_one() {
    run(3, &[], async |machines| {
        machines.begin_in_sync().await;
        let leader = machines.open().await.leader;
        let client = client_at(leader).await;
        let producer = client.producer("orders").build().await.unwrap();
        let sent = async || producer.send(Record::new("a")).await.unwrap().await.unwrap().offset;
        assert_eq!(sent().await, 0);
        move_all(machines, all_but(leader).chain([leader]), Duration::from_secs(70)).await;
        assert_eq!(client.admin().topics().await.unwrap().len(), 1);
        assert_eq!(sent().await, 1);
    });
}
