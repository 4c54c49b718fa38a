//! The first nodes lose their disks, and start with a command line that lacks the nodes that came later.

use ringlog_broker::config::SecurityConfig;
use ringlog_broker_base::metadata::quorum_file::QuorumFile;

use super::*;
use crate::security::write_secrets;

const CALLED_BACK: &str = "emptied node called back a member";
const WARNED: &str = "called node warns that it cannot join";

impl Machines {
    /// Node 1 has only itself in its list, and the others join it.
    fn start_grown(&self, node: u32, has_tls: bool) {
        let first = vec![peer_address(1).into()];
        let mut config = config_of(node, if node == 1 { Begin::With(first) } else { Begin::Join(first) });
        if has_tls {
            let (peer_cert, peer_ca) = (Some("/keys/node".into()), Some("/keys/nodes".into()));
            config.security = SecurityConfig { peer_cert, peer_ca, ..SecurityConfig::default() };
        }
        self.hosts[&node].start(move || async move {
            if has_tls {
                write_secrets(&ip_of(node).to_string()).await;
            }
            serve(config, 1, |_| {}, std::future::pending()).await.unwrap();
        });
        self.running.borrow_mut().push(node);
    }

    /// Grows a cluster from one node to three, stores a record, and takes the disk of node 1.
    async fn grow_and_lose_first_disk(&self, has_tls: bool) {
        (1..=NODES).for_each(|node| self.start_grown(node, has_tls));
        self.create("orders", 1, "2").await;
        self.wait_until_sound("orders").await;
        self.open().await.produce_each(0..1, "old").await;
        self.empty(1);
    }

    fn empty(&self, node: u32) {
        self.kill(node);
        self.hosts[&node].replace_disk(SimDisk::new(u64::from(node) + 100));
    }

    async fn assert_first_node_is_back(&self) {
        assert_eq!(described_to(&mut connect(1).await, None).await.nodes.len(), NODES as usize);
        self.wait_until_sound("orders").await;
        self.kill(2);
        self.open().await.produce_each(1..2, "new").await;
    }
}

async fn return_emptied(machines: &Machines, has_tls: bool) {
    machines.grow_and_lose_first_disk(has_tls).await;
    // The machine is off, so the attempts of the others wait for their time-out.
    machines.cut_off(1, true);
    sleep(Duration::from_millis(random_u64() % 6_000)).await;
    machines.cut_off(1, false);
    machines.start_grown(1, has_tls);
    machines.assert_first_node_is_back().await;
}

#[test]
fn an_emptied_first_node_joins_the_nodes_that_came_later() {
    for has_tls in [false, true] {
        run(3, &[CALLED_BACK], async |machines| return_emptied(machines, has_tls).await);
    }
}

#[test]
fn an_emptied_node_whose_join_names_a_lost_node_joins_the_members_that_call_it() {
    run(3, &["joining node called back a member"], async |machines| {
        machines.begin_in_sync().await;
        machines.open().await.produce_each(0..1, "old").await;
        let only_first = || Begin::Join(vec![peer_address(1).into()]);
        machines.start_with(LATER, only_first());
        machines.wait_until("orders", |described| runs(described, LATER)).await;
        machines.reassign(vec![2, 3, LATER]).await;
        machines.kill(1);
        machines.wait_until("orders", |described| !runs(described, 1)).await;
        machines.change(&ChangeCluster::Remove { node: 1 }).await;
        machines.wait_until_sound_with("orders", &[2, 3, LATER]).await;
        machines.empty(LATER);
        machines.wait_until("orders", |described| !runs(described, LATER)).await;
        machines.start_with(LATER, only_first());
        machines.wait_until("orders", |described| described.partitions[0].in_sync.len() == 3).await;
        machines.reassign(vec![LATER, 2]).await;
        assert_eq!(machines.open().await.read(1).await.len(), 1);
    });
}

#[cfg(feature = "mutants")]
#[test]
fn a_second_cluster_is_found() {
    assert!(finds("founds-without-listening", async |machines| return_emptied(machines, false).await));
}

#[test]
fn an_emptied_first_node_joins_wherever_its_start_is_killed_or_stands_still() {
    run(6, &[CALLED_BACK], async |machines| {
        machines.grow_and_lose_first_disk(false).await;
        for _ in 0..3 {
            machines.start_grown(1, false);
            sleep(Duration::from_millis(random_u64() % 400)).await;
            machines.kill(1);
        }
        machines.start_grown(1, false);
        sleep(Duration::from_millis(random_u64() % 100)).await;
        machines.hosts[&1].pause(Duration::from_secs(5));
        machines.assert_first_node_is_back().await;
    });
}

/// All nodes start again, as after a power failure, and the recovery of the members takes long.
async fn return_with_slow_members(machines: &Machines) {
    machines.grow_and_lose_first_disk(false).await;
    machines.kill_all();
    for node in 2..=NODES {
        machines.hosts[&node].slow_disk(Duration::from_secs(1));
        machines.start_grown(node, false);
    }
    sleep(Duration::from_secs(1)).await;
    machines.start_grown(1, false);
    sleep(Duration::from_secs(4)).await;
    (2..=NODES).for_each(|node| machines.hosts[&node].slow_disk(Duration::ZERO));
    machines.assert_first_node_is_back().await;
}

#[test]
fn an_emptied_first_node_joins_members_that_still_recover() {
    run(2, &["joined without a vote"], return_with_slow_members);
}

#[test]
fn a_node_that_is_called_and_cannot_call_back_founds_nothing() {
    run(1, &[WARNED], async |machines| {
        machines.start_grown(1, false);
        let from = Voter { node: 2, data: 2 };
        let hello =
            Packet::Hello(Hello { version: VERSION, cluster: 7, from, generation: 1, to: 1, shard: 0 });
        for _ in 0..30 {
            if let Ok(socket) = TcpStream::connect(peer_address(1)).await {
                socket.send(vec![hello.encode(0).into()]).await.unwrap();
            }
            sleep(5 * PAUSE).await;
        }
        assert!(timeout(PAUSE, connect(1)).await.is_err());
        connect(1).await;
    });
}

/// The cluster has lost its majority then, and needs `ringlog cluster recover`.
#[test]
fn all_emptied_first_nodes_wait_with_the_node_that_has_the_data() {
    run(2, &[CALLED_BACK], async |machines| {
        machines.begin().await;
        machines.start(LATER);
        machines.wait_until("orders", |described| described.nodes.len() == 4).await;
        (1..=NODES).for_each(|node| machines.empty(node));
        machines.start_all();
        sleep(Duration::from_secs(10)).await;
        let mut clusters = Vec::new();
        for node in 1..=LATER {
            machines.kill(node);
            let load = async { QuorumFile::load(&config().data_dir).await.unwrap().unwrap().founding };
            clusters.push(machines.run_on(node, load).await.expect("it has a cluster").0);
        }
        assert_eq!(clusters, [clusters[3]; 4]);
    });
}

#[test]
fn a_cluster_that_was_founded_while_the_members_were_cut_off_is_reported() {
    run(1, &["members of another cluster keep calling"], async |machines| {
        machines.grow_and_lose_first_disk(false).await;
        machines.cut_off(1, true);
        machines.start_grown(1, false);
        connect(1).await;
        machines.cut_off(1, false);
        sleep(Duration::from_secs(5)).await;
    });
}

#[test]
fn new_nodes_are_a_cluster_within_four_seconds() {
    run(3, &[], async |machines| {
        let begun = now();
        machines.begin().await;
        assert!(now() - begun < Duration::from_secs(4), "{:?}", now() - begun);
    });
}

#[test]
fn a_normal_start_logs_no_warning_about_a_call() {
    for seed in ringlog_depth::sample(0..8) {
        let simulation = Simulation::new(seed);
        simulation.run(Machines::new(&simulation, seed).begin());
        assert!(!simulation.reached().contains_key(WARNED), "seed {seed}");
    }
}
