//! Three real brokers that are one cluster.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use tempfile::TempDir;

use super::helpers::{
    Broker, PATIENCE, Ran, Running, folder, many_lines, patiently, ringlog, run, run_with_input,
};

pub fn free_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| super::helpers::free_address()).collect()
}

pub struct Cluster {
    pub data: TempDir,
    /// Where the brokers listen for each other.
    pub nodes: Vec<String>,
    /// Where the brokers listen for clients.
    pub clients: Vec<String>,
    /// The admin ports of the brokers.
    pub admins: Vec<String>,
    /// The running brokers. A broker is killed when it is dropped.
    pub brokers: Vec<Option<Running>>,
    /// The file with the password of `admin`, if the cluster requires authentication.
    password: Option<String>,
    /// Further flags of all brokers.
    flags: &'static [&'static str],
}

impl Cluster {
    pub fn start() -> Cluster {
        Cluster::start_with_password(None)
    }

    pub fn start_with_password(file: Option<&str>) -> Cluster {
        Cluster::start_with(file, &[])
    }

    pub fn start_with(file: Option<&str>, flags: &'static [&'static str]) -> Cluster {
        Cluster::start_in(folder(), file, flags)
    }

    /// The data directories are `1`, `2` and `3` in `data`.
    pub fn start_in(data: TempDir, file: Option<&str>, flags: &'static [&'static str]) -> Cluster {
        let password = file.map(str::to_owned);
        let mut addresses = free_addresses(9);
        let admins = addresses.split_off(6);
        let clients = addresses.split_off(3);
        let mut cluster =
            Cluster { data, nodes: addresses, clients, admins, brokers: Vec::new(), password, flags };
        for node in 1..=3 {
            let broker = Running::spawn(&mut cluster.serve(node));
            cluster.brokers.push(Some(broker));
        }
        cluster.wait_until("healthy");
        cluster
    }

    pub fn serve(&self, node: usize) -> Command {
        let data = self.data.path().join(node.to_string());
        let mut command = serve(&data, &node.to_string(), &self.nodes.join(","), &self.clients[node - 1]);
        command.env("RINGLOG_ADMIN_LISTEN", &self.admins[node - 1]).args(self.flags);
        command.args(self.password.iter().flat_map(|file| ["--admin-password-file", file]));
        command
    }

    pub fn ringlog(&self, arguments: &[&str]) -> Command {
        let mut command = ringlog();
        command.env("RINGLOG_BROKER", self.clients.join(",")).args(arguments);
        command.envs(
            self.password
                .iter()
                .flat_map(|file| [("RINGLOG_USER", "admin"), ("RINGLOG_PASSWORD_FILE", file)]),
        );
        command
    }

    pub fn run(&self, arguments: &[&str]) -> Ran {
        run(&mut self.ringlog(arguments)).ok()
    }

    /// The disk that the tests run on can be above the default of `move.disk.percent`.
    pub fn allow_moves_to_full_disks(&self) {
        self.run(&["cluster", "set", "move.disk.percent=100"]);
    }

    /// The leader of the first partition of a topic.
    pub fn leader_of(&self, topic: &str) -> usize {
        let described = self.run(&["topic", "describe", topic, "--json"]);
        let leader = described.text().split("\"leader\": ").nth(1);
        leader.and_then(|rest| rest[..1].parse().ok()).expect("the partition has a leader")
    }

    pub fn wait_until(&self, state: &str) {
        const LOOK: Duration = Duration::from_millis(200);
        let mut last = String::new();
        for _ in 0..PATIENCE.as_millis() / LOOK.as_millis() {
            let status = run(&mut self.ringlog(&["cluster", "status", "--json"]));
            if status.text().contains(&format!("\"state\": \"{state}\""))
                && status.text().contains("\"node\": 3")
            {
                return;
            }
            last = status.text().to_owned() + &status.stderr;
            thread::sleep(LOOK);
        }
        panic!("the cluster is not {state}: {last}");
    }
}

const ANY: &str = "127.0.0.1:0";

pub fn serve(data: &Path, node: &str, nodes: &str, listen: &str) -> Command {
    let mut command = ringlog();
    let flags = ["--cores", "1", "--node", node, "--cluster", nodes, "--listen", listen, "--data"];
    command.arg("serve").args(flags).arg(data);
    command
}

#[test]
fn what_was_acknowledged_is_there_after_a_leader_was_killed() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t", "--replicas", "3", "--set", "min.insync.replicas=2"]);
    let (first, second) = (many_lines(2_000), many_lines(3_000));
    run_with_input(&mut cluster.ringlog(&["produce", "t"]), first.as_bytes()).ok();
    let leader = cluster.leader_of("t");
    drop(cluster.brokers[leader - 1].take());
    run_with_input(&mut cluster.ringlog(&["produce", "t"]), second.as_bytes()).ok();
    let got = cluster.run(&["consume", "t", "--until-end"]);
    assert!(got.text() == first + &second, "each record is there once, in order");
    cluster.wait_until("degraded");
    let data = cluster.data.path().join(leader.to_string());
    let refused = run(ringlog().args(["topic", "delete", "t", "--data"]).arg(data)).code(1);
    assert!(refused.last_words().contains("belongs to a cluster"), "{}", refused.stderr);
    cluster.brokers[leader - 1] = Some(Running::spawn(&mut cluster.serve(leader)));
    cluster.wait_until("healthy");
}

#[test]
fn all_records_are_read_from_a_leader_that_is_alone() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t", "--replicas", "3"]);
    let lines = many_lines(500);
    run_with_input(&mut cluster.ringlog(&["produce", "t"]), lines.as_bytes()).ok();
    let leader = cluster.leader_of("t");
    for node in (1..=3).filter(|node| *node != leader) {
        drop(cluster.brokers[node - 1].take());
    }
    assert!(cluster.run(&["consume", "t", "--until-end"]).text() == lines);
}

#[test]
fn a_group_is_described_although_a_partition_has_no_leader() {
    let mut cluster = Cluster::start();
    for (topic, replicas) in [("alone", "1"), ("copied", "3")] {
        cluster.run(&["topic", "create", topic, "--replicas", replicas]);
        run_with_input(&mut cluster.ringlog(&["produce", topic]), b"a\nb\n").ok();
        cluster.run(&["group", "reset-offsets", "billing", "--topic", topic, "--to", "1"]);
    }
    let leader = cluster.leader_of("alone");
    drop(cluster.brokers[leader - 1].take());
    let has_both = |_| {
        let described = run(&mut cluster.ringlog(&["group", "describe", "billing", "--json"]));
        let described: serde_json::Value = serde_json::from_str(described.text()).ok()?;
        let of = |at: usize, field: &str| described["partitions"][at][field].as_i64();
        ((of(0, "committed"), of(0, "lag"), of(1, "lag")) == (Some(1), None, Some(1))).then_some(())
    };
    assert!(super::helpers::patiently(has_both).is_some());
}

#[test]
fn an_operator_is_told_what_can_be_done() {
    let cluster = Cluster::start();
    cluster.allow_moves_to_full_disks();
    cluster.run(&["topic", "create", "t", "--partitions", "4"]);
    run_with_input(&mut cluster.ringlog(&["produce", "t"]), b"a\nb\n").ok();
    cluster.run(&["cluster", "drain", "2"]);
    let status = cluster.run(&["cluster", "status"]);
    assert!(status.text().contains("2  drained"), "{}", status.text());
    cluster.run(&["cluster", "drain", "2", "--undo"]);
    cluster.run(&["cluster", "reassign", "t", "--to", "3,1"]);
    let described = cluster.run(&["topic", "describe", "t"]);
    assert!(described.text().contains("replication.factor = 2"), "{}", described.text());
    cluster.run(&["cluster", "balance"]);
    for (arguments, words) in [
        (&["drain", "9"][..], "no node with this number"),
        (&["remove", "1"], "ringlog cluster empty 1"),
        (&["reassign", "t", "--to", "1,1"], "different, known nodes"),
        (&["reassign", "t", "--partition", "4", "--to", "1,2"], "no partition 4"),
        (&["reassign", "u", "--to", "1,2"], "no topic `u`"),
        (&["elect", "t", "--partition", "0"], "has a leader"),
    ] {
        let refused = run(cluster.ringlog(&["cluster"]).args(arguments)).code(1);
        assert!(refused.last_words().contains(words), "{arguments:?}: {}", refused.stderr);
    }
    cluster.run(&["topic", "create", "everywhere", "--replicas", "3"]);
    let refused = run(&mut cluster.ringlog(&["cluster", "empty", "1"])).code(1);
    assert!(refused.last_words().contains("start one more node"), "{}", refused.stderr);
    assert_eq!(cluster.run(&["consume", "t", "--until-end"]).text().len(), 4);
}

#[test]
fn the_health_check_names_the_lost_disks_of_a_majority() {
    let mut cluster = Cluster::start();
    cluster.brokers.clear();
    for node in ["2", "3"] {
        std::fs::remove_dir_all(cluster.data.path().join(node)).expect("it can be removed");
    }
    let _brokers = [1, 2, 3].map(|node| Running::spawn(&mut cluster.serve(node)));
    let said = patiently(|pause| {
        thread::sleep(pause);
        let health = run(ringlog().args(["health", "--admin", &cluster.admins[0]]));
        health.stderr.contains("ringlog cluster recover").then_some(health.stderr)
    });
    assert!(said.is_some_and(|said| said.contains("node 2 runs, and the disk with its vote is lost")));
}

/// An administrator restores the data directory from a backup.
#[test]
fn a_node_with_an_old_copy_of_its_folder_ends_and_says_why() {
    let mut cluster = Cluster::start();
    cluster.run(&["topic", "create", "t"]);
    drop(cluster.brokers[2].take());
    let folder_of = |name: &str| cluster.data.path().join(name);
    let (now, backup) = (folder_of("3"), folder_of("backup"));
    run(Command::new("cp").arg("-r").args([&now, &backup])).ok();
    Broker::spawn(&mut cluster.serve(3)).kill();
    std::fs::rename(&now, folder_of("newest")).expect("it can be moved");
    std::fs::rename(&backup, &now).expect("it can be moved");
    let refused = run(&mut cluster.serve(3)).code(1);
    assert!(refused.last_words().contains("old copy; start with an empty one"), "{}", refused.stderr);
    assert!(!refused.stderr.contains("ready: "), "{}", refused.stderr);
    std::fs::remove_dir_all(&now).expect("it can be removed");
    cluster.brokers[2] = Some(Running::spawn(&mut cluster.serve(3)));
    cluster.wait_until("healthy");
    // A node that waits for a majority can be stopped.
    cluster.brokers.clear();
    let waiting = Running::spawn(&mut cluster.serve(1));
    thread::sleep(Duration::from_secs(1));
    waiting.signal("TERM");
    let stopped = waiting.finish().code(1);
    assert!(stopped.last_words().contains("before the other nodes"), "{}", stopped.stderr);
}

#[test]
fn settings_that_make_no_cluster_are_refused_with_what_to_do() {
    let data = folder();
    let nodes = free_addresses(3);
    let list = nodes.join(",");
    for (node, nodes, words) in [
        ("4", &list, "no node 4"),
        ("1", &nodes[..2].join(","), "1, 3 or 5 nodes"),
        ("1", &[&nodes[0], &nodes[0], &nodes[1]].map(String::as_str).join(","), "twice"),
    ] {
        let refused = run(&mut serve(data.path(), node, nodes, ANY)).code(2);
        assert!(refused.last_words().contains(words), "{}", refused.stderr);
    }
    // The other nodes do not run, so this one waits, until a signal ends it.
    let waiting = Running::spawn(&mut serve(data.path(), "1", &list, ANY));
    thread::sleep(Duration::from_secs(1));
    waiting.signal("TERM");
    let stopped = waiting.finish().code(1);
    assert!(stopped.last_words().contains("before the other nodes"), "{}", stopped.stderr);
    let other = run(&mut serve(data.path(), "2", &list, ANY)).code(1);
    assert!(other.last_words().contains("belongs to node 1"), "{}", other.stderr);
    let serve_alone = |folder: &Path| {
        let mut serve = ringlog();
        serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(folder);
        serve
    };
    let alone = run(&mut serve_alone(data.path())).code(1);
    assert!(alone.last_words().contains("--cluster"), "{}", alone.stderr);
    // A broker that was alone can begin a cluster, and not join one.
    let used = folder();
    let broker = Running::spawn(&mut serve_alone(used.path()));
    thread::sleep(Duration::from_secs(1));
    broker.signal("TERM");
    broker.finish().code(0);
    let other = run(&mut serve(used.path(), "2", &list, ANY)).code(1);
    assert!(other.last_words().contains("with --node 1"), "{}", other.stderr);
    let mut join = serve_alone(used.path());
    join.args(["--node", "2", "--join", &nodes[0], "--peer-listen", &nodes[1]]);
    let joined = run(&mut join).code(1);
    assert!(joined.last_words().contains("use --cluster instead of --join"), "{}", joined.stderr);
}

#[test]
fn nodes_with_different_lists_say_so() {
    let data = folder();
    let nodes = free_addresses(4);
    let one = Running::spawn(&mut serve(&data.path().join("1"), "1", &nodes[..3].join(","), ANY));
    let other = [&nodes[0], &nodes[1], &nodes[3]].map(String::as_str).join(",");
    let two = Running::spawn(&mut serve(&data.path().join("2"), "2", &other, ANY));
    // Both nodes keep waiting, because either may be the wrong one.
    thread::sleep(Duration::from_secs(2));
    for broker in [one, two] {
        broker.signal("TERM");
        let ran = broker.finish().code(1);
        assert!(ran.stderr.contains("use the same list on all nodes"), "{}", ran.stderr);
    }
}
