//! `ringlog topic`.

use serde_json::Value;

use super::helpers::{Broker, folder, run, run_with_input};

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("--json prints JSON")
}

#[test]
fn a_topic_is_created_listed_described_and_deleted() {
    let data = folder();
    let broker = Broker::start(data.path());
    let create = ["topic", "create", "orders", "--partitions", "3", "--set", "ack=memory", "--json"];
    let created = json(broker.run(&create).text());
    assert_eq!((&created["name"], &created["partitions"]), (&"orders".into(), &3.into()));
    assert_eq!(created["config"]["ack"], "memory");

    let listed = json(broker.run(&["topic", "list", "--json"]).text());
    assert_eq!(listed[0]["name"], "orders");
    assert!(broker.run(&["topic", "list"]).text().contains("orders"));

    broker.run_with_input(&["produce", "orders", "--partition", "1"], "a\nb\n");
    let described = json(broker.run(&["topic", "describe", "orders", "--json"]).text());
    let ends: Vec<i64> = (0..3)
        .map(|at| described["partition_offsets"][at]["end_offset"].as_i64().expect("an offset"))
        .collect();
    assert_eq!(ends, [0, 2, 0]);
    assert!(broker.run(&["topic", "describe", "orders"]).text().contains("ack = memory"));

    broker.run(&["topic", "delete", "orders"]);
    assert_eq!(json(broker.run(&["topic", "list", "--json"]).text()), Value::Array(vec![]));
}

#[test]
fn a_wrong_setting_adds_no_partitions() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 2);
    run(&mut broker.ringlog(&["topic", "alter", "orders", "--partitions", "3", "--set", "retention=1d"]))
        .code(1);
    assert_eq!(json(broker.run(&["topic", "list", "--json"]).text())[0]["partitions"], 2);
}

#[test]
fn changed_settings_hold_at_once_and_after_a_restart() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 2);
    let set = ["topic", "alter", "orders", "--set", "max.message.bytes=1024", "--set", "retention.ms=-1"];
    assert!(broker.run(&set).stderr.contains("changed orders"));
    let is_refused = |broker: &Broker| {
        let long = format!("{}\n", "x".repeat(2_000));
        let refused = run_with_input(&mut broker.ringlog(&["produce", "orders"]), long.as_bytes()).code(1);
        assert!(refused.stderr.contains("1024"), "{}", refused.stderr);
    };
    is_refused(&broker);
    broker.kill();

    let broker = Broker::start(data.path());
    is_refused(&broker);
    broker.run(&["topic", "alter", "orders", "--unset", "max.message.bytes"]);
    broker.run_with_input(&["produce", "orders"], format!("{}\n", "x".repeat(2_000)));
    let described = json(broker.run(&["topic", "describe", "orders", "--json"]).text());
    assert_eq!(described["config"], serde_json::json!({ "retention.ms": "-1" }));
    for (setting, words) in [
        ("ack=memory", "another topic"),
        ("retention=1", "retention.ms"),
        ("replication.factor=2", "reassign"),
    ] {
        let refused = run(&mut broker.ringlog(&["topic", "alter", "orders", "--set", setting])).code(1);
        assert!(refused.stderr.contains(words), "{setting}: {}", refused.stderr);
    }
    run(&mut broker.ringlog(&["topic", "alter", "orders"])).code(2);
}

#[test]
fn a_topic_gets_more_partitions_and_never_fewer() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 2);
    broker.run(&["topic", "alter", "orders", "--partitions", "5", "--set", "retention.ms=-1"]);
    let described = json(broker.run(&["topic", "describe", "orders", "--json"]).text());
    assert_eq!(described["partitions"], 5);
    assert_eq!(described["config"]["retention.ms"], "-1");
    for partitions in ["5", "3"] {
        let alter = ["topic", "alter", "orders", "--partitions", partitions];
        let refused = run(&mut broker.ringlog(&alter)).code(1);
        assert!(refused.stderr.contains("has 5 partitions already"), "{}", refused.stderr);
    }
}

/// A topic can be deleted even if an operator has already removed its files.
#[test]
fn a_topic_whose_files_are_gone_is_deleted() {
    let data = folder();
    let broker = Broker::start(data.path());
    for name in ["whole", "half"] {
        broker.create_topic(name, 2);
        broker.run_with_input(&["produce", name], "a\nb\n");
    }
    // A stop writes segments, and a partition with a segment has a directory.
    assert_eq!(broker.stop_by("TERM").0, Some(0));
    let broker = Broker::start(data.path());
    let topics = data.path().join("topics");
    let folder_of = |name: &str| {
        let found = std::fs::read_dir(&topics).expect("it is there").flatten();
        let named = |entry: &std::fs::DirEntry| entry.file_name().to_string_lossy().starts_with(name);
        found.map(|entry| (named(&entry), entry.path())).find(|(named, _)| *named).expect("it is there").1
    };
    std::fs::remove_dir_all(folder_of("whole@")).expect("it can be removed");
    let partition = std::fs::read_dir(folder_of("half@")).expect("it is there").flatten().next();
    std::fs::remove_dir_all(partition.expect("it has partitions").path()).expect("it can be removed");
    broker.run(&["topic", "delete", "whole"]);
    broker.run(&["topic", "delete", "half"]);
    assert_eq!(json(broker.run(&["topic", "list", "--json"]).text()), Value::Array(vec![]));
    broker.create_topic("whole", 2);
    broker.run_with_input(&["produce", "whole"], "c\n");
    let (code, said) = broker.stop_by("TERM");
    assert_eq!(code, Some(0), "{said}");
    let broker = Broker::start(data.path());
    assert_eq!(broker.run(&["consume", "whole", "--until-end"]).text(), "c\n");
}

#[test]
fn topics_outlive_their_broker() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("kept", 2);
    broker.create_topic("dropped", 1);
    broker.run(&["topic", "delete", "dropped"]);
    broker.kill();

    let broker = Broker::start(data.path());
    let listed = broker.run(&["topic", "list"]);
    assert!(listed.text().contains("kept") && !listed.text().contains("dropped"), "{}", listed.text());
}

#[test]
fn a_topic_that_is_there_already_is_not_created_again() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 1);
    let again = run(&mut broker.ringlog(&["topic", "create", "orders"])).code(1);
    assert!(again.stderr.contains("orders"), "{}", again.stderr);
}

#[test]
fn names_that_could_not_be_folders_are_refused() {
    let data = folder();
    let broker = Broker::start(data.path());
    let long = "x".repeat(250);
    for name in ["", ".", "..", "a/b", "a b", "a\u{7}b", "é", long.as_str()] {
        run(&mut broker.ringlog(&["topic", "create", "--", name])).code(1);
    }
    assert_eq!(broker.run(&["topic", "list", "--json"]).text().trim(), "[]");
}

#[test]
fn counts_and_settings_that_make_no_sense_are_refused() {
    let data = folder();
    let broker = Broker::start(data.path());
    for flags in
        [["--partitions", "0"], ["--partitions", "10001"], ["--set", "colour=red"], ["--set", "ack=maybe"]]
    {
        let refused = run(&mut broker.ringlog(&["topic", "create", "orders", flags[0], flags[1]])).code(1);
        assert!(!refused.stderr.is_empty());
    }
    run(&mut broker.ringlog(&["topic", "create", "orders", "--set", "novalue"])).code(2);
}

#[test]
fn a_topic_that_is_not_there_is_named() {
    let data = folder();
    let broker = Broker::start(data.path());
    for arguments in [
        &["topic", "describe", "nowhere"][..],
        &["topic", "delete", "nowhere"],
        &["topic", "alter", "nowhere", "--unset", "retention.ms"],
        &["produce", "nowhere"],
        &["consume", "nowhere"],
        &["consume", "nowhere", "--until-end"],
    ] {
        let failed = run(&mut broker.ringlog(arguments)).code(1);
        assert!(failed.stderr.contains("nowhere"), "{arguments:?} said: {}", failed.stderr);
    }
}

#[test]
fn a_broker_that_is_not_there_is_named() {
    let failed = run(super::helpers::ringlog().args(["topic", "list", "--broker", "127.0.0.1:1"])).code(1);
    assert!(failed.stderr.contains("127.0.0.1:1"), "{}", failed.stderr);
}
