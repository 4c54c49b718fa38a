//! The commands for racks, settings and moves, with real brokers.

use serde_json::{Value, json};

use super::cluster::Cluster;
use super::helpers::{patiently, run, run_with_input};

#[test]
fn a_slow_move_shows_its_progress_and_ends_when_its_rate_is_removed() {
    let cluster = Cluster::start_with(None, &["--rack", "/eu/west 1"]);
    let text = |arguments: &[&str]| cluster.run(arguments).text().to_owned();
    let moves = || serde_json::from_str::<Value>(&text(&["cluster", "moves", "--json"])).unwrap();
    cluster.run(&["topic", "create", "t", "--replicas", "1"]);
    let records = format!("{}\n", "x".repeat(1023)).repeat(16 << 10);
    run_with_input(&mut cluster.ringlog(&["produce", "t"]), records.as_bytes()).ok();
    let refused = run(&mut cluster.ringlog(&["cluster", "set", "move.rate=0"])).code(1).stderr;
    assert!(refused.contains("more than 0"), "{refused}");
    cluster.run(&["cluster", "set", "move.rate=1KiB/s"]);
    assert_eq!(text(&["cluster", "set"]), "move.rate=1024\n");
    let status = text(&["cluster", "status"]);
    assert!(status.contains("rack /eu/west 1: nodes 1, 2, 3\nmove.rate limits copies"), "{status}");
    cluster.allow_moves_to_full_disks();

    let from = patiently(|_| Some(cluster.leader_of("t")).filter(|node| *node > 0)).expect("a node leads");
    let to = from % 3 + 1;
    std::thread::scope(|scope| {
        let replace = ["cluster", "replace", &from.to_string(), "--by", &to.to_string()].map(str::to_owned);
        let replacing = scope.spawn(|| run(cluster.ringlog(&[]).args(replace)));
        patiently(|_| (replacing.is_finished() || moves()["leaving"].get(0).is_some()).then_some(()));
        assert!(!replacing.is_finished(), "{}", replacing.join().unwrap().stderr);
        cluster.run(&["cluster", "moves", "--cancel"]);
        assert!(replacing.join().unwrap().code(1).stderr.contains("was cancelled"));
        cluster.run(&["cluster", "drain", &from.to_string(), "--undo"]);

        let moving = scope.spawn(|| cluster.run(&["cluster", "reassign", "t", "--to", &to.to_string()]));
        let one = patiently(|_| moves()["moves"].get(0).cloned()).expect("it begins");
        assert_eq!((&one["removing"], &one["adding"]), (&json!([from]), &json!([to])));
        assert!(
            (8 << 20..=one["bytes"].as_u64().unwrap()).contains(&one["bytes_left"].as_u64().unwrap()),
            "{one}"
        );
        assert!(text(&["cluster", "moves"]).contains("1 move with "));
        cluster.run(&["cluster", "set", "--unset", "move.rate"]);
        moving.join().unwrap();
    });
    assert_eq!(text(&["cluster", "moves"]), "no partition moves\n");
    assert!(text(&["cluster", "balance", "--plan"]).contains("a balance would move 0 partitions"));
}

#[test]
fn commands_take_all_nodes_of_a_machine() {
    let cluster = Cluster::start_with(None, &["--machine", "db-7"]);
    cluster.run(&["topic", "create", "t"]);
    let said = |arguments: &[&str]| cluster.run(&[&["cluster"], arguments].concat()).stderr;
    assert!(said(&["restart-plan"]).contains("whole machines in this order: db-7\n"));
    let stop = run(&mut cluster.ringlog(&["cluster", "may-stop", "--machine", "db-7"])).code(1).stderr;
    assert!(stop.contains("no majority of the voters"), "{stop}");
    assert!(
        said(&["drain", "--machine", "db-7", "--undo"]).contains("machine db-7 (nodes: 1, 2, 3) may lead")
    );
    assert!(
        run(&mut cluster.ringlog(&["cluster", "drain", "--rack", "a"]))
            .code(2)
            .stderr
            .contains("no node has the rack")
    );
}
