//! The commands, the metrics and the console for an object store in a directory, with real brokers.

use serde_json::Value;

use super::helpers::{Broker, folder, many_lines, patiently, run};
use super::web::started;

fn refusal(broker: &Broker, code: i32, arguments: &[&str]) -> String {
    run(&mut broker.ringlog(arguments)).code(code).stderr
}

fn make_point(broker: &Broker) {
    patiently(|_| {
        run(&mut broker.ringlog(&["remote", "point"])).stderr.contains("made an exact").then_some(())
    })
    .expect("an exact point");
}

/// Creates the topic `events`, and waits until only the store has its first records. Returns all of them.
pub(super) fn fill_tiered(broker: &Broker) -> String {
    let (lines, settings) =
        (many_lines(5000), ["--set", "segment.bytes=16k", "--set", "local.retention.ms=1"]);
    broker.run(&[&["topic", "create", "events", "--partitions", "1"], &settings[..]].concat());
    broker.run_with_input(&["produce", "events"], &lines);
    patiently(|wait| {
        std::thread::sleep(10 * wait);
        let status: Value = serde_json::from_str(broker.run(&["remote", "status", "--json"]).text()).unwrap();
        status["topics"]
            .as_array()?
            .iter()
            .any(|one| one["remote_only_offsets"].as_u64() > Some(40))
            .then_some(())
    })
    .expect("it uploads");
    lines
}

#[test]
fn a_broker_is_drilled_replaced_and_restored_by_the_commands() {
    let (store, (web, old, _old)) = (folder(), started(1, &[]));
    let url = format!("file://{}/", store.path().display());
    old.run(&["remote", "set", &url]);
    let lines = fill_tiered(&old);
    let first = old.run(&["consume", "events", "--group", "billing", "--count", "40"]).text().to_owned();
    make_point(&old);
    assert!(old.run(&["remote", "check", "--read"]).text().contains("are whole"));
    assert!(old.run(&["restore", "--list"]).text().contains("Z  exact    cluster "));
    web.until("/metrics", |page| page.text().contains("ringlog_remote_"));
    web.until("/console/nodes", |page| page.text().contains(url.trim_end_matches('/')));

    old.run(&["restore", "--topic", "events", "--as", "copy", "--at", "now"]);
    assert_eq!(old.run(&["consume", "copy", "--until-end"]).text(), lines);
    assert!(
        refusal(&old, 2, &["restore", "--topic", "events", "--at", "2999-01-01T10:00"])
            .contains("in the future")
    );
    let plain = [
        "topic",
        "create",
        "plain",
        "--set",
        "remote.storage.enable=false",
        "--set",
        "local.retention.ms=1h",
    ];
    assert!(old.run(&plain).stderr.contains("`local.retention.ms` has no effect with"));

    let ((_, drill, _drill), (_, new, _new)) = (started(1, &[]), started(1, &[]));
    assert!(drill.run(&["restore", "--from", &url, "--drill"]).stderr.contains("the drill has worked"));
    assert_eq!(drill.run(&["consume", "events", "--until-end"]).text(), lines);
    new.run(&["restore", "--from", &url, "--now"]);
    assert_eq!(first + new.run(&["consume", "events", "--group", "billing", "--until-end"]).text(), lines);
    assert!(refusal(&old, 1, &["remote", "point"]).contains("another cluster was restored"));
    assert!(
        run(&mut old.ringlog(&["remote", "status"])).code(1).text().contains("another cluster was restored")
    );
    patiently(|_| run(&mut old.ringlog(&["cluster", "status"])).text().contains("sick").then_some(()))
        .expect("a symptom");
    assert!(refusal(&old, 1, &["cluster", "status"]).contains("another cluster was restored"));
    web.until("/health/ready", |page| page.text().contains("another cluster was restored"));
}

#[test]
fn queues_go_on_after_a_restore_without_a_worker_and_their_dead_letters_are_redriven() {
    let (store, (_, old, _old), (_, new, _new)) = (folder(), started(1, &[]), started(1, &[]));
    let url = store.path().to_str().unwrap();
    let work = ["consume", "jobs", "--queue", "mails", "--until-end"];
    old.run(&["remote", "set", url]);
    ["jobs", "dead"].into_iter().for_each(|topic| old.create_topic(topic, 1));
    old.run_with_input(&["produce", "jobs"], "fails\n");
    old.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.topic.name=dead"]);
    old.run(&[&work[..], &["--run", "false"]].concat());
    old.run(&["consume", "dead", "--from", "begin", "--count", "1"]);
    make_point(&old);
    new.run(&["restore", "--from", url, "--now"]);
    make_point(&new);
    new.run(&["queue", "redrive", "mails"]);
    assert_eq!(new.run(&work).text(), "fails\n");

    new.run(&["topic", "delete", "jobs"]);
    new.create_topic("jobs", 1);
    make_point(&new);
    assert!(
        refusal(&new, 1, &["restore", "--topic", "jobs", "--as", "old"])
            .contains("2 topics have had the name")
    );
}

#[test]
fn a_second_command_follows_a_restore_that_waits_for_its_journal() {
    let (store, (_, broker, _running)) = (folder(), started(1, &[]));
    broker.run(&["remote", "set", store.path().to_str().unwrap()]);
    broker.create_topic("events", 1);
    broker.run_with_input(&["produce", "events"], "kept\n");
    make_point(&broker);
    let homes = std::fs::read_dir(store.path()).unwrap().map(|home| home.unwrap().path().join("journal"));
    let (journals, away) = (homes.into_iter().find(|path| path.exists()).unwrap(), folder());
    std::fs::rename(&journals, away.path().join("journal")).unwrap();
    let restore = ["restore", "--topic", "events", "--as", "copy"];
    assert!(refusal(&broker, 1, &restore).contains("stay closed"));
    assert!(refusal(&broker, 1, &restore).contains("restore --wait"));
    assert!(refusal(&broker, 1, &["restore", "--wait"]).contains("stay closed"));
    broker.run(&["restore", "--cancel"]);
    assert!(refusal(&broker, 1, &["restore", "--wait"]).contains("was cancelled"));
    assert!(refusal(&broker, 1, &restore).contains("stay closed"));
    std::fs::rename(away.path().join("journal"), &journals).unwrap();
    patiently(|_| {
        run(&mut broker.ringlog(&["restore", "--wait"]))
            .stderr
            .contains("restored: topic `events` with 1 record,")
            .then_some(())
    })
    .expect("it ends");
    assert_eq!(broker.run(&["consume", "copy", "--until-end"]).text(), "kept\n");
}

#[test]
fn a_reader_that_gives_up_in_an_outage_names_the_store() {
    let (store, (_, broker, _running)) = (folder(), started(1, &[]));
    let mount = store.path().join("mount");
    std::fs::create_dir(&mount).unwrap();
    broker.run(&["remote", "set", mount.to_str().unwrap()]);
    fill_tiered(&broker);
    std::fs::rename(&mount, store.path().join("away")).unwrap();
    let said = refusal(&broker, 1, &["consume", "events", "--until-end", "--timeout", "1s"]);
    assert!(said.contains("only in the object store"), "{said}");
}
