//! Commands report that they wait, and continue when the brokers are back.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use super::cluster::Cluster;
use super::helpers::{Broker, Running, folder, patiently};

/// Starts a command whose standard error goes to a file.
fn spawn_logged(command: &Command, log: &Path) -> Running {
    drop(File::create(log).expect("a file"));
    Running::spawn(&mut super::streams::redirected(command, &format!("2>{}", log.display())))
}

fn wait_for_words(log: &Path, words: &str) {
    let said = || std::fs::read_to_string(log).expect("it was created");
    let found = patiently(|pause| {
        sleep(pause);
        said().contains(words).then_some(())
    });
    assert!(found.is_some(), "{}", said());
}

#[test]
fn a_member_goes_on_when_its_offsets_cannot_be_committed() {
    let (data, logs) = (folder(), folder());
    let (broker, log) = (Broker::start(data.path()), logs.path().join("member"));
    broker.create_topic("orders", 1);
    let consume = ["consume", "orders", "--group", "billing"];
    let mut member = spawn_logged(&broker.ringlog(&consume), &log);
    let lines = member.lines();
    // The member commits each second, so the broker may stop after the commit of a record.
    let has_failed = (0..10).find_map(|_| {
        broker.run_with_input(&["produce", "orders"], "before\n");
        assert_eq!(lines.recv().expect("the member runs"), "before");
        broker.signal("STOP");
        sleep(Duration::from_secs(4));
        broker.signal("CONT");
        std::fs::read_to_string(&log).ok().filter(|said| said.contains("cannot be committed now"))
    });
    assert!(has_failed.is_some());
    broker.run_with_input(&["produce", "orders"], "after\n");
    assert_eq!(lines.recv().expect("the member runs"), "after");
    wait_for_words(&log, "committed again");
}

#[test]
fn a_command_that_moves_partitions_names_the_node_that_it_waits_for() {
    let (mut cluster, logs) = (Cluster::start(), folder());
    let log = logs.path().join("empty");
    cluster.allow_moves_to_full_disks();
    cluster.run(&["topic", "create", "t", "--replicas", "2", "--set", "min.insync.replicas=2"]);
    cluster.run(&["cluster", "reassign", "t", "--to", "1,2"]);
    // The move ends only when two of the remaining replicas are in sync.
    drop(cluster.brokers[1].take());
    cluster.wait_until("degraded");
    let emptying = spawn_logged(&cluster.ringlog(&["cluster", "empty", "1"]), &log);
    wait_for_words(&log, "waiting for 1 partition: node 2 is offline");
    cluster.brokers[1] = Some(Running::spawn(&mut cluster.serve(2)));
    emptying.finish().ok();
}
