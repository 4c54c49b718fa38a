//! Nodes that name their racks and machines.

use ringlog_broker::config::NodeConfig;
use ringlog_broker::node::serve_with;

use super::*;

impl Machines {
    /// Starts a node with a rack and a machine.
    pub(super) fn start_in(&self, node: u32, (rack, machine): (&str, &str)) {
        let mut config = NodeConfig::from(config_of(node, begin_of(node)));
        (config.rack, config.machine) = (rack.to_owned(), machine.to_owned());
        self.hosts[&node].start(move || async move {
            let stopped = serve_with(config, shards_of(node), |_| {}, std::future::pending()).await;
            panic!("node {node} stopped: {stopped:?}");
        });
        self.running.borrow_mut().push(node);
    }

    /// Starts four nodes with these racks and machines, and waits until all have joined.
    pub(super) async fn start_at(&self, places: [(&str, &str); 4]) {
        (1..).zip(places).for_each(|(node, place)| self.start_in(node, place));
        let admin = self.client().await.admin();
        let all_run =
            |nodes: Vec<ringlog_client::ClusterNode>| nodes.iter().filter(|one| one.is_running).count() == 4;
        while !admin.cluster(None).await.is_ok_and(|known| all_run(known.nodes)) {
            sleep(PAUSE).await;
        }
    }
}

pub(super) const TWO_IN_ONE_RACK: [(&str, &str); 4] = [("a", ""), ("a", ""), ("b", ""), ("c", "")];

/// Nodes 1 and 2 fail together, and are a majority of the first voters.
async fn lose_the_first_two(machines: &Machines, places: [(&str, &str); 4]) {
    machines.start_at(places).await;
    machines.create("orders", 8, "2").await;
    let is_spread = |known: &DescribeClusterReply| known.voters.len() == 3 && known.voters.contains(&LATER);
    let spreading = timeout(Duration::from_secs(20), machines.wait_until("orders", is_spread));
    spreading.await.expect("node 4 gets a vote");
    for partition in 0..8 {
        assert_eq!(machines.open_one(partition).await.produce("before").await, 0);
    }
    machines.wait_until("orders", |known| known.partitions.iter().all(|one| one.in_sync.len() == 3)).await;
    [1, 2].into_iter().for_each(|node| machines.kill(node));
    let go_on = async {
        for partition in 0..8 {
            let mut open = machines.open_one(partition).await;
            assert_eq!(open.produce("after").await, 1);
            assert_eq!(open.read(2).await.len(), 2);
        }
    };
    timeout(Duration::from_secs(30), go_on).await.expect("all partitions take records");
}

#[test]
fn a_cluster_goes_on_without_a_rack() {
    let test = async |machines: &Machines| {
        lose_the_first_two(machines, TWO_IN_ONE_RACK).await;
    };
    run(3, &[], test);
}

#[test]
fn a_cluster_goes_on_without_a_machine_that_has_two_nodes() {
    let test = async |machines: &Machines| {
        lose_the_first_two(machines, [("", "x"), ("", "x"), ("", "y"), ("", "z")]).await;
    };
    run(3, &[], test);
}

async fn lose_both_racks_in_turn(machines: &Machines) {
    machines.start_at(TWO_IN_ONE_RACK).await;
    machines.raise_level().await;
    let admin = machines.client().await.admin();
    let refused = admin.create_topic("wide").config("min.insync.racks", "4").send().await.unwrap_err();
    assert!(refused.to_string().contains("min.insync.racks"), "{refused}");
    admin
        .create_topic("orders")
        .config("min.insync.racks", "2")
        .config("retention.ms", "-1")
        .send()
        .await
        .unwrap();
    machines.reassign(vec![1, 2, 3]).await;
    machines.wait_until("orders", |known| known.voters.contains(&LATER) && known.voters.len() == 3).await;
    machines.wait_for_leader(1).await;
    let mut open = machines.open().await;
    assert_eq!(open.produce("in two racks").await, 0);
    let needs = admin.restart_together(&[3]).await.unwrap();
    assert_eq!((needs.alone, admin.restart_together(&[2]).await.unwrap().alone), (1, 0));

    machines.kill(3);
    sleep(Duration::from_secs(8)).await;
    assert_eq!(open.refusal("in one rack").await, ErrorCode::NotEnoughReplicas);
    [1, 2].into_iter().for_each(|node| machines.kill(node));
    machines.start_in(3, TWO_IN_ONE_RACK[2]);
    timeout(Duration::from_secs(30), machines.wait_for_leader(3))
        .await
        .expect("it has all that was acknowledged");
    machines.start_in(1, TWO_IN_ONE_RACK[0]);
    machines.wait_until("orders", |known| known.partitions[0].in_sync.len() == 2).await;
    assert_eq!(machines.open().await.produce("in two racks again").await, 1);
}

#[test]
fn a_record_is_acknowledged_only_in_enough_racks_and_each_of_them_can_go_on() {
    run(3, &[], lose_both_racks_in_turn);
}

#[test]
fn a_topic_that_has_lost_a_rack_is_named_and_holds_no_balance_up() {
    run(1, &[], async |machines| {
        machines.start_at(TWO_IN_ONE_RACK).await;
        machines.raise_level().await;
        let admin = machines.client().await.admin();
        admin.create_topic("orders").partitions(8).config("min.insync.racks", "3").send().await.unwrap();
        machines.kill(3);
        machines.start_in(3, ("a", ""));
        while !admin.health().await.is_ok_and(|health| health.limit.contains("`orders` refuses records")) {
            sleep(PAUSE).await;
        }
        machines.change(&ChangeCluster::Balance).await;
    });
}

#[test]
fn leaders_are_in_the_racks_that_their_topic_names() {
    run(1, &[], async |machines| {
        machines.start_at(TWO_IN_ONE_RACK).await;
        machines.raise_level().await;
        let admin = machines.client().await.admin();
        let created =
            admin.create_topic("orders").partitions(6).config("leader.racks", "b").send().await.unwrap();
        assert!(created.partitions.iter().all(|one| one.leader == 3), "{created:?}");
        admin.alter_topic("orders", [("leader.racks".to_owned(), Some("c".to_owned()))]).await.unwrap();
        machines.change(&ChangeCluster::Balance).await;
        machines.wait_until("orders", |known| known.partitions.iter().all(|one| one.leader == LATER)).await;
    });
}

#[test]
fn a_node_at_a_third_site_votes_and_stores_no_topics() {
    run(2, &[], async |machines| {
        machines.start_at([("", ""); 4]).await;
        machines.raise_level().await;
        let admin = machines.client().await.admin();
        let set = async |key: &str, value: &str| {
            admin.alter_cluster([(key.to_owned(), Some(value.to_owned()))]).await
        };
        assert!(set("voters", "1,4").await.unwrap_err().to_string().contains("3 or 5"));
        set("replicas.none", "4").await.unwrap();
        set("voters", "2, 3, 4").await.unwrap();
        machines.create("orders", 8, "2").await;
        machines.wait_until_sound_with("orders", &[2, 3, LATER]).await;
        assert_eq!(admin.change_cluster(ringlog_client::ChangeCluster::Balance).await, Ok(0));
        assert_eq!(admin.cluster(None).await.unwrap().nodes[3].replicas, 0);
        let onto_it = ringlog_client::ChangeCluster::Reassign {
            topic: "orders".into(),
            partition: 0,
            nodes: vec![LATER, 1, 2],
        };
        assert!(admin.change_cluster(onto_it).await.unwrap_err().to_string().contains("replicas.none"));
        machines.kill(LATER);
        machines.wait_until("orders", |known| !runs(known, LATER)).await;
        let removed = admin.change_cluster(ringlog_client::ChangeCluster::Remove { node: LATER }).await;
        assert!(removed.unwrap_err().to_string().contains("setting voters"));
    });
}

#[test]
fn a_node_that_stays_offline_is_emptied_if_the_operator_wants_that() {
    run(1, &[], async |machines| {
        machines.start_at([("", ""); 4]).await;
        machines.raise_level().await;
        machines.create("orders", 8, "2").await;
        machines.kill(2);
        sleep(Duration::from_secs(40)).await;
        let admin = machines.client().await.admin();
        assert!(admin.cluster(None).await.unwrap().nodes[1].replicas > 0);
        admin.alter_cluster([("replace.after".to_owned(), Some("20s".to_owned()))]).await.unwrap();
        machines.wait_until("orders", |known| known.nodes[1].replicas == 0).await;
    });
}
