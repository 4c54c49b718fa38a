//! Clusters that grow and shrink: the voters and the internal topics follow, and full nodes are avoided.

use ringlog_client::{Admin, AdminError};
use ringlog_protocol::internal_topics::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};

use super::*;

const MACHINES: u32 = 6;

/// Runs a test with six machines.
fn run_large(test: &dyn Test<Machines>) {
    for seed in ringlog_depth::seeds(0..2) {
        let simulation = Simulation::new(seed);
        let mut machines = Machines::new(&simulation, seed);
        for node in LATER + 1..=MACHINES {
            let disk = SimDisk::new(seed + u64::from(node));
            machines.hosts.insert(node, simulation.host(&format!("node {node}"), ip_of(node), disk));
        }
        let ended = simulation.run(timeout(Duration::from_secs(200), test.run(&machines)));
        for (node, host) in &machines.hosts {
            assert_eq!(host.panicked(), None, "seed {seed}, node {node}");
        }
        assert!(ended.is_ok(), "seed {seed} does not end");
    }
}

impl Machines {
    /// Founds a cluster with this many nodes. A group and a transactional id are used at once.
    async fn found(&self, nodes: u32) -> Client {
        let first: Vec<NodeAddress> = (1..=nodes).map(|node| peer_address(node).into()).collect();
        (1..=nodes).for_each(|node| self.start_with(node, Begin::With(first.clone())));
        self.create_on("orders", 1, ("1", "1")).await;
        self.wait_for_nodes(nodes as usize).await;
        let client = client_at(1).await;
        commit(&client.admin(), "first", 7).await;
        client.transaction("first").build().await.unwrap();
        client
    }

    fn join(&self, node: u32) {
        let others = self.running.borrow().iter().map(|node| peer_address(*node).into()).collect();
        self.start_with(node, Begin::Join(others));
    }

    async fn wait_for_nodes(&self, count: usize) {
        self.wait_until("orders", |found| found.nodes.iter().filter(|node| node.is_running).count() == count)
            .await;
    }

    /// Waits until there are `size` voters, and the internal topics have `size` in-sync replicas, of which
    /// they need a majority.
    async fn wait_for_size(&self, size: usize) {
        for topic in [GROUPS_TOPIC, TRANSACTIONS_TOPIC] {
            self.wait_until(topic, |found| {
                let mut all = found.partitions.iter();
                found.voters.len() == size
                    && all.all(|one| one.replicas.len() == size && one.in_sync.len() == size)
            })
            .await;
            let node = self.running.borrow()[0];
            let (admin, majority) = (client_at(node).await.admin(), (size / 2 + 1).to_string());
            let wanted = ("min.insync.replicas".to_owned(), majority);
            while !admin.topic(topic).await.unwrap().config.contains(&wanted) {
                sleep(PAUSE).await;
            }
        }
    }

    /// Decommissions a node, with only one request to remove it.
    async fn take_out(&self, node: u32) {
        self.change(&ChangeCluster::Empty { node }).await;
        self.kill(node);
        self.wait_until("orders", |found| found.controller > 0 && !runs(found, node)).await;
        let remove = ChangeCluster::Remove { node };
        self.connect().await.ask::<_, ChangeClusterReply>(Kind::ChangeCluster, 0, &remove).await;
    }
}

async fn commit(admin: &Admin, group: &str, offset: i64) {
    admin.set_group_offsets(group, [(("orders".to_owned(), 0), offset)]).await.unwrap();
}

/// The first group has its offset, and groups and transactions on all partitions of their topics work.
async fn use_coordinators(client: &Client) {
    let offsets = client.admin().group("first").await.unwrap().offsets;
    assert_eq!(offsets.into_values().collect::<Vec<_>>(), [7]);
    for name in ('a'..='p').map(String::from) {
        commit(&client.admin(), &name, 1).await;
        client.transaction(&name).build().await.unwrap();
    }
}

async fn grow_to_five_and_lose_two(machines: &Machines) {
    machines.found(1).await;
    (2..=3).for_each(|node| machines.join(node));
    machines.wait_for_size(3).await;
    machines.join(4);
    sleep(Duration::from_secs(10)).await;
    machines.wait_for_size(3).await;
    machines.join(5);
    machines.wait_for_size(5).await;
    machines.kill(1);
    machines.kill(2 + random_u64() as u32 % 3);
    use_coordinators(&client_at(5).await).await;
}

#[test]
fn a_cluster_that_has_grown_to_five_survives_the_loss_of_two() {
    run_large(&grow_to_five_and_lose_two);
}

#[test]
fn a_cluster_that_began_with_five_survives_the_loss_of_two() {
    run_large(&async |machines: &Machines| {
        machines.found(5).await;
        let found = described_to(&mut connect(1).await, Some(GROUPS_TOPIC)).await;
        assert!(found.partitions.iter().all(|known| known.in_sync.len() == 5), "{found:?}");
        machines.kill(1);
        machines.kill(2 + random_u64() as u32 % 3);
        use_coordinators(&client_at(5).await).await;
    });
}

async fn replace_and_shrink(machines: &Machines) {
    machines.found(5).await;
    machines.join(6);
    machines.wait_for_nodes(6).await;
    machines.take_out(1).await;
    machines.wait_for_size(5).await;
    // The second of the next two nodes is lost before its replicas are moved away.
    machines.take_out(2).await;
    machines.kill(3);
    machines.take_out(3).await;
    machines.wait_for_size(3).await;
    use_coordinators(&client_at(6).await).await;
    machines.take_out(4).await;
    machines.change(&ChangeCluster::Empty { node: 5 }).await;
    use_coordinators(&client_at(6).await).await;
}

#[test]
fn a_cluster_of_five_gets_a_new_machine_and_shrinks() {
    run_large(&replace_and_shrink);
}

#[test]
fn internal_topics_keep_three_replicas_while_a_node_for_them_is_offline() {
    run_large(&async |machines: &Machines| {
        let admin = machines.found(3).await.admin();
        machines.join(4);
        machines.wait_for_nodes(4).await;
        machines.kill(4);
        machines.wait_for_nodes(3).await;
        let refused = admin.change_cluster(ringlog_client::ChangeCluster::Empty { node: 3 }).await;
        assert!(
            matches!(&refused, Err(AdminError::Refused(why)) if why.message.contains("`__")),
            "{refused:?}"
        );
    });
}

#[test]
fn a_minimum_that_an_operator_has_set_stays() {
    run_large(&async |machines: &Machines| {
        let admin = machines.found(3).await.admin();
        let (key, value) = ("min.insync.replicas".to_owned(), "1".to_owned());
        admin.alter_topic(GROUPS_TOPIC, [(key.clone(), Some(value.clone()))]).await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert!(admin.topic(GROUPS_TOPIC).await.unwrap().config.contains(&(key, value)));
    });
}

/// The removal of one voter is not committed when the removal of the next one arrives.
async fn remove_two_at_once(machines: &Machines) {
    machines.found(5).await;
    for node in [4, 5] {
        machines.change(&ChangeCluster::Empty { node }).await;
    }
    [4, 5].into_iter().for_each(|node| machines.kill(node));
    machines.wait_until("orders", |found| found.controller > 0 && !runs(found, 4) && !runs(found, 5)).await;
    (1..=NODES).for_each(|node| slow_down(&machines.hosts[&node].disk(), PAUSE / 2));
    let remove = async |node| {
        let remove = ChangeCluster::Remove { node };
        connect(1).await.try_ask::<_, ChangeClusterReply>(Kind::ChangeCluster, 0, &remove).await.map(drop)
    };
    for removal in [spawn(remove(4)), spawn(remove(5))] {
        assert_eq!(removal.await, Ok(()));
    }
    machines.wait_until_sound("orders").await;
}

#[test]
fn a_removal_waits_for_the_last_change_of_the_voters() {
    run_large(&remove_two_at_once);
}

async fn fill_the_target(machines: &Machines) {
    machines.begin_in_sync().await;
    machines.join(4);
    machines.wait_for_nodes(4).await;
    let mut open = machines.open().await;
    open.produce_each(0..100, &"y".repeat(100_000)).await;
    // Node 4 is the only target, and gets full while it copies.
    machines.leave(4, 4 << 20);
    let empty = ChangeCluster::Empty { node: 1 };
    connect(2).await.ask::<_, ChangeClusterReply>(Kind::ChangeCluster, 0, &empty).await;
    machines.wait_until("orders", |found| found.nodes[3].is_disk_full).await;
    machines.join(5);
    machines.wait_for_nodes(5).await;
    machines.change(&empty).await;
    let orders = described_to(&mut connect(2).await, Some("orders")).await;
    assert!(!orders.partitions[0].replicas.contains(&1));
}

#[test]
fn a_move_whose_target_gets_full_goes_to_another_node() {
    run_large(&fill_the_target);
}

#[test]
fn a_node_that_was_away_follows_a_leader_of_the_quorum_that_has_joined_meanwhile() {
    run_large(&async |machines: &Machines| {
        machines.begin_in_sync().await;
        machines.join(4);
        machines.wait_for_nodes(4).await;
        machines.avoid(4);
        machines.cut_off(4, true);
        [5, 6].into_iter().for_each(|node| machines.join(node));
        machines.wait_until("orders", |found| found.voters.len() == 5 && !runs(found, 4)).await;
        // Only nodes 5 and 6 have the newest entry then.
        machines.kill(3);
        machines.create_on("newest", 1, ("1", "1")).await;
        [1, 2].into_iter().for_each(|node| machines.kill(node));
        machines.start(3);
        machines.wait_until("orders", |found| found.controller > 4).await;
        [1, 2].into_iter().for_each(|node| machines.start(node));
        machines.cut_off(4, false);
        machines.wait_for_nodes(6).await;
    });
}
