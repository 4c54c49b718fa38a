//! A node that sends heartbeats but cannot do its work gives up its partitions, is reported as sick, and
//! recovers by itself.

use ringlog_client::Record;
use ringlog_reactor_sim::{Bottleneck, DiskHang};

use super::followed::Writer;
use super::*;

/// The longest time without an acknowledgement.
const LONGEST_GAP: Duration = Duration::from_secs(5);

impl Machines {
    /// The faults that the nodes report.
    pub(super) async fn faults(&self) -> Vec<(u32, String)> {
        let health = self.client().await.admin().health().await.unwrap();
        health.symptoms.into_iter().filter(|one| one.is_fault).map(|one| (one.node, one.cause)).collect()
    }

    /// Creates `orders`, and lets the leader of the quorum lead it, or another node. Returns that node.
    async fn begin_led_by(&self, leads_quorum: bool) -> u32 {
        self.begin_in_sync().await;
        let mut nodes = self.voters().await.to_vec();
        nodes.rotate_left(usize::from(!leads_quorum));
        self.reassign(nodes.clone()).await;
        self.wait_for_leader(nodes[0]).await;
        nodes[0]
    }

    async fn writer(&self) -> Writer {
        let producer = self.client().await.producer("orders").build().await.unwrap();
        Writer::start(producer, PAUSE, |_| Record::new(vec![7; 3000]))
    }

    async fn leader_epoch(&self) -> i32 {
        self.client().await.admin().cluster(Some("orders")).await.unwrap().partitions[0].leader_epoch
    }
}

/// The leader of the partition is sick for a minute. Others take over once, and it leads again afterwards.
async fn be_sick(machines: &Machines, leads_quorum: bool, cause: &str, set_sick: impl Fn(u32, bool)) {
    let node = machines.begin_led_by(leads_quorum).await;
    let (writer, epoch) = (machines.writer().await, machines.leader_epoch().await);
    // Nodes that have just joined are not blamed.
    sleep(Duration::from_secs(6)).await;
    set_sick(node, true);
    machines.avoid(node);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(machines.faults().await, [(node, cause.to_owned())]);
    assert_eq!(machines.leader_epoch().await, epoch + 1, "the partition has gone back and forth");
    set_sick(node, false);
    machines.wait_until_sound("orders").await;
    machines.wait_for_leader(node).await;
    machines.running.borrow_mut().push(node);
    let health = machines.client().await.admin().health().await.unwrap();
    assert!(health.symptoms.iter().all(|one| !one.is_fault && one.cause != "side_files"), "{health:?}");
    let (count, gap) = writer.end().await;
    println!("{cause}, leads the quorum: {leads_quorum}: {gap:?} without an acknowledgement");
    assert!(gap <= LONGEST_GAP, "{gap:?}");
    assert_eq!(machines.open().await.high_watermark().await, count as i64);
}

async fn with_a_hung_disk(machines: &Machines, leads_quorum: bool) {
    be_sick(machines, leads_quorum, "disk_hangs", |node, is_sick| match is_sick {
        true => machines.hosts[&node].hang_disk(if leads_quorum { DiskHang::Writes } else { DiskHang::All }),
        false => machines.hosts[&node].release_disk(),
    })
    .await;
}

fn set_wrong_mtu(machines: &Machines, node: u32, is_wrong: bool) {
    let bottleneck = is_wrong.then_some(Bottleneck::LargestPacket(1400));
    all_but(node).for_each(|other| machines.network.set_bottleneck(ip_of(node), ip_of(other), bottleneck));
}

async fn with_a_wrong_mtu(machines: &Machines, leads_quorum: bool) {
    let set_sick = |node, is_sick| set_wrong_mtu(machines, node, is_sick);
    be_sick(machines, leads_quorum, "followers_unreached", set_sick).await;
}

#[test]
fn a_node_whose_disk_hangs_steps_aside_and_comes_back() {
    for leads_quorum in [false, true] {
        run(2, &["sick node steps aside"], async |machines| with_a_hung_disk(machines, leads_quorum).await);
    }
}

#[test]
fn a_leader_whose_large_packets_are_lost_hands_over_until_they_arrive() {
    for leads_quorum in [false, true] {
        run(2, &["unreached leader hands over"], async |machines| {
            with_a_wrong_mtu(machines, leads_quorum).await
        });
    }
}

/// Node 1 connects to the others, but its own port is closed to them.
#[test]
fn a_leader_that_cannot_be_called_hands_over() {
    run(2, &["unreached leader hands over"], async |machines| {
        machines.begin_in_sync().await;
        machines.reassign(vec![1, 2, 3]).await;
        machines.kill(1);
        let mut config = config_of(1, begin_of(1));
        config.cluster.as_mut().unwrap().listen = SocketAddr::new(ip_of(1), 7999).into();
        machines.start_as(1, config);
        machines.wait_for_second_start(1).await;
        machines.wait_for_leader(1).await;
        let begun = now();
        let producer = machines.client().await.producer("orders").build().await.unwrap();
        producer.send(Record::new("x")).await.unwrap().await.unwrap();
        assert!(now() - begun < Duration::from_secs(15), "{:?}", now() - begun);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(machines.faults().await, [(1, "followers_unreached".to_owned())]);
    });
}

#[test]
fn a_slow_disk_is_a_hint_and_changes_the_leader_at_most_once() {
    run(1, &[], async |machines| {
        let node = machines.begin_led_by(true).await;
        let (writer, epoch) = (machines.writer().await, machines.leader_epoch().await);
        machines.hosts[&node].slow_disk(Duration::from_secs(1));
        sleep(Duration::from_secs(150)).await;
        let health = machines.client().await.admin().health().await.unwrap();
        assert!(
            health.symptoms.iter().any(|one| (one.node, &*one.cause) == (node, "disk_slow")),
            "{health:?}"
        );
        assert!(machines.leader_epoch().await <= epoch + 1);
        writer.end().await;
    });
}

/// No node can do better than the others, so none gives its partitions up.
#[test]
fn when_all_disks_hang_the_cluster_goes_on_afterwards() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        let writer = machines.writer().await;
        (1..=NODES).for_each(|node| machines.hosts[&node].hang_disk(DiskHang::Writes));
        sleep(Duration::from_secs(20)).await;
        (1..=NODES).for_each(|node| machines.hosts[&node].release_disk());
        sleep(Duration::from_secs(10)).await;
        let (_, gap) = writer.end().await;
        assert!(gap <= Duration::from_secs(20) + LONGEST_GAP, "{gap:?}");
        machines.wait_until_sound("orders").await;
    });
}

async fn without_inodes(machines: &Machines) {
    machines.begin_in_sync().await;
    machines.hosts[&3].disk().set_no_inodes(true);
    machines.create("more", 3, "2").await;
    sleep(Duration::from_secs(2)).await;
    let client = machines.client().await;
    let described = client.admin().cluster(Some("more")).await.unwrap();
    assert!(described.partitions.iter().all(|known| known.leader != 3), "{described:?}");
    assert_eq!(machines.faults().await, [(3, "replica_missing".to_owned())]);
    let producer = client.producer("more").build().await.unwrap();
    for partition in 0..3 {
        producer.send(Record::new("x").partition(partition)).await.unwrap().await.unwrap();
    }
    machines.hosts[&3].disk().set_no_inodes(false);
    machines.wait_until("more", |described| described.nodes[2].leads > 0).await;
    machines.wait_until_sound("more").await;
    assert_eq!(machines.faults().await, []);
}

#[test]
fn a_node_that_cannot_create_its_replicas_leads_nothing_until_it_can() {
    run(2, &[], without_inodes);
}

#[test]
fn a_node_without_space_leads_nothing_as_soon_as_another_has_some() {
    run(2, &[], async |machines| {
        machines.begin_in_sync().await;
        let client = machines.client().await;
        (1..=NODES).for_each(|node| machines.hosts[&node].disk().set_no_inodes(true));
        client.admin().create_topic("more").partitions(3).send().await.unwrap();
        sleep(Duration::from_secs(11)).await;
        all_but(3).for_each(|node| machines.hosts[&node].disk().set_no_inodes(false));
        sleep(Duration::from_secs(4)).await;
        let described = client.admin().cluster(Some("more")).await.unwrap();
        assert!(described.partitions.iter().all(|known| known.leader != 3), "{described:?}");
    });
}

/// Removes the data directory of node 1. Returns the error with which the node may end.
async fn remove_directory(machines: &Machines, replicas: Vec<u32>) -> Rc<RefCell<String>> {
    let reason = machines.start_to_fail(1, config_of(1, begin_of(1)), 2);
    all_but(1).for_each(|node| machines.start(node));
    machines.create("orders", 1, "1").await;
    machines.reassign(replicas).await;
    machines.wait_for_leader(1).await;
    // An operator has added space since the start.
    machines.hosts[&1].disk().set_total_bytes(2 << 40);
    sleep(Duration::from_secs(12)).await;
    machines.hosts[&1].disk().remove_all(&config().data_dir);
    sleep(Duration::from_secs(3)).await;
    assert_eq!(machines.faults().await, [(1, "storage_failed".to_owned())]);
    reason
}

async fn with_a_removed_directory(machines: &Machines) {
    let reason = remove_directory(machines, vec![1, 2, 3]).await;
    assert_eq!(machines.open().await.produce("at another leader").await, 0);
    machines.hosts[&1].ended().await;
    assert!(reason.borrow().contains("start the broker again"), "{reason:?}");
    machines.start(1);
    machines.wait_for_leader(1).await;
    assert_eq!(machines.open().await.high_watermark().await, 1);
}

#[test]
fn a_node_without_its_directory_steps_aside_and_starts_again() {
    run(2, &["data directory gone"], with_a_removed_directory);
}

#[test]
fn a_node_with_the_only_replica_waits_for_its_directory() {
    run(1, &[], async |machines| {
        remove_directory(machines, vec![1]).await;
        sleep(Duration::from_secs(100)).await;
        assert!(machines.hosts[&1].is_running());
    });
}

#[test]
fn a_node_whose_disk_was_unmounted_does_not_start_on_the_disk_below() {
    run(1, &[], async |machines| {
        remove_directory(machines, vec![1, 2, 3]).await;
        machines.hosts[&1].disk().set_total_bytes(20 << 30);
        sleep(Duration::from_secs(100)).await;
        assert!(machines.hosts[&1].is_running());
    });
}

/// The node learns of no change of the cluster after its directory has gone.
#[test]
fn a_node_waits_for_its_directory_if_the_other_replica_fails_meanwhile() {
    run(1, &[], async |machines| {
        machines.start(LATER);
        remove_directory(machines, vec![1, LATER]).await;
        machines.kill(LATER);
        sleep(Duration::from_secs(100)).await;
        assert!(machines.hosts[&1].is_running());
    });
}

/// A node of an earlier release sends no symptoms.
#[cfg(feature = "mutants")]
#[test]
fn the_health_of_a_node_that_reports_nothing_is_unknown() {
    run(1, &[], async |machines| {
        machines.hosts[&3].set_mutant(Some("notices-unknown"));
        machines.begin_in_sync().await;
        sleep(Duration::from_secs(2)).await;
        let health = client_at(1).await.admin().health().await.unwrap();
        let symptoms: Vec<_> = health.symptoms.iter().map(|one| (one.node, &*one.cause)).collect();
        assert_eq!(symptoms, [(3, "unknown")]);
    });
}

#[cfg(feature = "mutants")]
#[test]
fn a_leader_is_well_again_although_its_followers_answer_no_probe() {
    run(1, &["unreached leader hands over"], async |machines| {
        let node = machines.begin_led_by(false).await;
        all_but(node).for_each(|other| machines.hosts[&other].set_mutant(Some("notices-unknown")));
        let writer = machines.writer().await;
        sleep(Duration::from_secs(6)).await;
        set_wrong_mtu(machines, node, true);
        sleep(Duration::from_secs(10)).await;
        set_wrong_mtu(machines, node, false);
        sleep(Duration::from_secs(60)).await;
        let health = client_at(node).await.admin().health().await.unwrap();
        assert!(health.symptoms.iter().all(|one| !one.is_fault), "{health:?}");
        writer.end().await;
    });
}

/// All nodes are paused at the same time, as virtual machines on one overloaded host.
async fn with_common_pauses(machines: &Machines) {
    machines.begin_in_sync().await;
    let (voters, epoch) = (machines.voters().await, machines.leader_epoch().await);
    for _ in 0..10 {
        (1..=NODES).for_each(|node| machines.hosts[&node].pause(Duration::from_millis(2_500)));
        sleep(Duration::from_secs(4)).await;
    }
    assert_eq!((machines.voters().await, machines.leader_epoch().await), (voters, epoch));
}

#[test]
fn a_node_that_has_stood_still_does_not_blame_the_others() {
    run(2, &["own pause not counted"], with_common_pauses);
}

#[test]
fn the_health_says_how_many_nodes_may_fail() {
    run(1, &[], async |machines| {
        let survival = async || {
            let health = machines.client().await.admin().health().await.unwrap();
            (health.survives, health.limit)
        };
        machines.begin_in_sync().await;
        assert_eq!(survival().await, (Some(1), "there are 3 voters; five nodes get five".to_owned()));
        machines.create_on("single", 1, ("1", "1")).await;
        let (survives, limit) = survival().await;
        assert!(survives == Some(0) && limit.starts_with("topic `single` has 1 replica"), "{limit}");
        machines.kill(3);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(survival().await, (Some(0), "2 of 3 voters run".to_owned()));
        machines.kill(2);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(survival().await.0, None);
    });
}

#[test]
fn a_cluster_with_full_disks_is_not_healthy_and_survives_no_loss() {
    run(1, &[], async |machines| {
        machines.begin_in_sync().await;
        let mut open = machines.open().await;
        let leader = open.leader;
        machines.leave(leader, 5 << 20);
        open.fill().await;
        sleep(Duration::from_secs(2)).await;
        let health = machines.client().await.admin().health().await.unwrap();
        assert_eq!(machines.faults().await, [(leader, "disk_full".to_owned())]);
        assert_eq!(health.survives, Some(0), "{health:?}");
    });
}
