//! `ringlog consume --group` and `ringlog group`.

use std::collections::BTreeSet;

use super::helpers::{Broker, Running, folder, run};
use super::streams::redirected;

fn consume(broker: &Broker, more: &[&str]) -> Running {
    let always = ["consume", "orders", "--group", "billing", "--format", "%p %v\\n"];
    Running::spawn(&mut broker.ringlog(&[&always[..], more].concat()))
}

fn described(broker: &Broker) -> serde_json::Value {
    serde_json::from_str(broker.run(&["group", "describe", "billing", "--json"]).text()).expect("JSON")
}

fn numbers(range: std::ops::Range<u32>) -> String {
    range.map(|number| format!("{number}={number}\n")).collect()
}

#[test]
fn members_share_the_records_and_go_on_where_the_group_has_stopped() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 8);
    let (mut first, mut second) = (consume(&broker, &[]), consume(&broker, &[]));
    let lines = [first.lines(), second.lines()];
    // Each member has half of the partitions when the rebalance is complete.
    let halves = super::helpers::patiently(|_| {
        let found = broker.ringlog(&["group", "describe", "billing", "--json"]).output().expect("it runs");
        let found: serde_json::Value = serde_json::from_slice(&found.stdout).ok()?;
        (found["members"] == 2 && found["state"] == "Stable").then_some(())
    });
    assert!(halves.is_some(), "{:?}", described(&broker));
    broker.run_with_input(&["produce", "orders", "--key-sep", "="], numbers(0..400));
    let mut partitions = [BTreeSet::new(), BTreeSet::new()];
    let mut seen = BTreeSet::new();
    while seen.len() < 400 {
        for (lines, partitions) in lines.iter().zip(&mut partitions) {
            for line in lines.try_iter() {
                let (partition, value) = line.split_once(' ').expect("two words");
                partitions.insert(partition.to_owned());
                assert!(seen.insert(value.to_owned()), "{value} came twice");
            }
        }
    }
    assert_eq!(partitions.iter().map(BTreeSet::len).collect::<Vec<_>>(), [4, 4]);
    assert!(partitions[0].is_disjoint(&partitions[1]));
    for member in [first, second] {
        member.signal("TERM");
        member.finish().code(143);
    }

    let lags = |described: &serde_json::Value| {
        let partitions = described["partitions"].as_array().expect("a list").clone();
        partitions.iter().map(|partition| partition["lag"].as_i64().expect("a number")).sum::<i64>()
    };
    let found = described(&broker);
    assert_eq!((found["state"].as_str(), lags(&found)), (Some("Empty"), 0), "{found}");
    broker.run_with_input(&["produce", "orders", "--key-sep", "="], numbers(400..450));
    assert_eq!(lags(&described(&broker)), 50);
    let rest = consume(&broker, &["--count", "50"]).finish().ok();
    assert_eq!(rest.text().lines().count(), 50);
    assert!(rest.text().lines().all(|line| line.split_once(' ').expect("two words").1 >= "400"));

    broker.run(&["group", "reset-offsets", "billing", "--topic", "orders", "--to", "begin"]);
    assert_eq!(lags(&described(&broker)), 450);
    broker.kill();
    let broker = Broker::start(data.path());
    assert_eq!(lags(&described(&broker)), 450, "it is on stable storage");
    assert!(broker.run(&["group", "list"]).text().contains("billing  Empty"));
    broker.run(&["group", "delete", "billing"]);
    assert!(!broker.run(&["group", "list"]).text().contains("billing"));
}

#[test]
fn what_a_group_cannot_do_is_an_error_with_a_way_out() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 2);
    let refused = |arguments: &[&str]| run(&mut broker.ringlog(arguments)).code(1).stderr;
    assert!(refused(&["consume", "nowhere", "--group", "billing"]).contains("there is no topic"));
    assert!(refused(&["group", "describe", "unknown"]).contains("ringlog group list"));
    let mut member = consume(&broker, &[]);
    broker.run_with_input(&["produce", "orders"], "a\n");
    assert!(member.lines().recv().is_ok());
    let reset = ["group", "reset-offsets", "billing", "--topic", "orders", "--to", "begin"];
    assert!(refused(&reset).contains("members"), "{}", refused(&reset));
    assert!(refused(&["group", "delete", "billing"]).contains("stop them first"));
    let wrong = ["consume", "orders", "--group", "billing", "--partition", "1"];
    run(&mut broker.ringlog(&wrong)).code(2);
}

#[test]
fn a_record_that_cannot_be_printed_is_not_committed() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 1);
    // The record is longer than the buffer of the output.
    broker.run_with_input(&["produce", "orders"], "x".repeat(200_000));
    let arguments = ["consume", "orders", "--group", "billing", "--count", "1", "--timeout", "60s"];
    run(&mut redirected(&broker.ringlog(&arguments), ">/dev/full")).code(1);
    assert_eq!(broker.run(&arguments).text().len(), 200_001);
}

#[test]
fn the_name_of_a_group_does_not_command_the_terminal() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 1);
    broker.run(&["group", "reset-offsets", "a\x1b[2J", "--topic", "orders", "--to", "begin"]);
    for arguments in [["group", "list"].as_slice(), &["group", "describe", "a\x1b[2J"]] {
        assert!(broker.run(arguments).text().contains(r"a\u{1b}[2J"), "{arguments:?}");
    }
}
