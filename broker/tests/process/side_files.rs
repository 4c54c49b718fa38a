//! `ringlog side-file`: the records of a side file can be listed, printed and produced again.

use std::fs;
use std::path::{Path, PathBuf};

use ringlog_protocol::batch::{BatchBuilder, Header, Marker, ProducerStamp};
use ringlog_reactor::CoreConfig;
use ringlog_storage::{
    PartitionConfig, PartitionId, PartitionSpec, SIDE_FILES, StoreConfig, prepare_generation, recover,
};
use serde_json::Value;

use super::check::check;
use super::helpers::{Broker, Ran, folder, ringlog, run};

const PARTITION: PartitionId = PartitionId { topic: 7, partition: 1 };

/// Puts a side file of partition 1 of `orders` into a data directory. Its values are `first`, `second`,
/// `committed`, `aborted` and `open`; the last three belong to transactions.
fn keep_aside(data: &Path) -> PathBuf {
    keep_aside_from(data, PARTITION)
}

fn keep_aside_from(data: &Path, id: PartitionId) -> PathBuf {
    let other = folder();
    let kept = ringlog_reactor::run(CoreConfig::default(), async {
        let spec =
            PartitionSpec { id, topic_name: "orders".into(), config: PartitionConfig::default().into() };
        let config = StoreConfig { journal_file_bytes: 1 << 20, ..StoreConfig::new(other.path(), 0, 1) };
        prepare_generation(other.path(), 1).await.unwrap();
        let store = recover(config, vec![spec]).await.unwrap().0.activate().await.unwrap();
        let partition = store.partition(id).unwrap();
        let batches = [("first", None), ("second", None), ("committed", Some(1)), ("aborted", Some(2))];
        for (value, producer) in batches.into_iter().chain([("open", Some(3))]) {
            let mut builder = BatchBuilder::new(1 << 20);
            if let Some(id) = producer {
                builder.set_producer(Some(ProducerStamp { id, epoch: 0, sequence: 0 }));
                builder.set_transactional();
            }
            let (time, headers) = (4_000_000_000_000, [Header::new("h", b"\xff")]);
            builder.push(time, Some(b"k"), Some(value.as_bytes()), headers).unwrap();
            store.append(&partition, &builder.finish_plain()).unwrap();
        }
        for (producer_id, is_commit) in [(1, true), (2, false)] {
            let marker = Marker {
                producer_id,
                producer_epoch: 0,
                coordinator_epoch: 0,
                is_commit,
                first_offset: None,
            };
            store.append_marker(&partition, marker, 0).unwrap();
        }
        store.keep_aside(&partition, 0).await.unwrap().unwrap()
    });
    let (from, dir) = (kept.unwrap().path, data.join(SIDE_FILES));
    let to = dir.join(from.file_name().unwrap());
    fs::create_dir(dir).and_then(|()| fs::copy(&from, &to)).unwrap();
    to
}

fn list(data: &Path, flags: &[&str]) -> Ran {
    run(ringlog().args(["side-file", "list", "--data"]).arg(data).args(flags))
}

fn print(file: &Path, flags: &[&str]) -> Ran {
    run(ringlog().args(["side-file", "print"]).arg(file).args(flags))
}

#[test]
fn the_records_of_a_side_file_are_produced_again_while_the_broker_runs() {
    let data = folder();
    list(data.path(), &[]).code(2);
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 2);
    assert_eq!(list(data.path(), &["--json"]).ok().text().trim(), "[]");
    let file = keep_aside(data.path());
    let listed: Value = serde_json::from_str(list(data.path(), &["--json"]).ok().text()).unwrap();
    assert_eq!((&listed[0]["topic"], &listed[0]["end_offset"]), (&"orders".into(), &7.into()));
    assert_eq!(listed[0]["file"].as_str(), file.to_str());
    assert!(list(data.path(), &[]).ok().text().contains("0 to 6"));
    assert_eq!(print(&file, &[]).ok().text(), "first\nsecond\ncommitted\naborted\nopen\n");
    assert_eq!(print(&file, &["--from", "1", "--committed"]).ok().text(), "second\ncommitted\n");
    // The commit has offset 5, and the abort 6.
    assert_eq!(print(&file, &["--from", "5", "--committed"]).ok().text(), "committed\n");
    assert_eq!(print(&file, &["--from", "6"]).ok().text(), "aborted\nopen\n");

    let printed = print(&file, &["--committed", "--format", "json"]).ok();
    assert_eq!(printed.text().lines().count(), 3);
    broker.run_with_input(&["produce", "orders", "--format", "json"], printed.text());
    assert_eq!(broker.run(&["consume", "orders", "--until-end", "--format", "json"]).text(), printed.text());
    broker.stop_by("TERM");
    assert!(check(data.path(), &[]).ok().text().contains("ringlog side-file print"));
}

#[test]
fn the_side_file_of_a_schedule_has_the_number_of_its_partition() {
    let data = folder();
    let _broker = Broker::start(data.path());
    let file = keep_aside_from(data.path(), PARTITION.schedule_log());
    assert!(list(data.path(), &[]).ok().text().contains(" 1-schedule "));
    let listed: Value = serde_json::from_str(list(data.path(), &["--json"]).ok().text()).unwrap();
    let printed = print(&file, &["--format", "json"]).ok();
    let first: Value = serde_json::from_str(printed.text().lines().next().unwrap()).unwrap();
    assert_eq!([&listed[0]["partition"], &first["partition"]], [1, 1]);
}

#[test]
fn a_corrupt_or_truncated_side_file_prints_what_can_be_read_and_says_so() {
    let data = folder();
    let file = keep_aside(data.path());
    let whole = fs::read(&file).unwrap();
    let at = |text: &str| whole.windows(text.len()).position(|bytes| bytes == text.as_bytes()).unwrap();
    let flipped = |at: usize| [&whole[..at], &[!whole[at]], &whole[at + 1..]].concat();
    for (bytes, expected, said) in [
        (flipped(at("second")), "first\ncommitted\naborted\nopen\n", "offsets 1 to 1 "),
        (flipped(at("RLEP")), "second\ncommitted\naborted\nopen\n", "offsets 0 to 0 "),
        (whole[..at("committed")].to_vec(), "first\nsecond\n", "offsets 2 to 6 "),
        (flipped(at("orders")), "first\nsecond\ncommitted\naborted\nopen\n", "the header"),
        (Vec::new(), "", "the header"),
    ] {
        fs::write(&file, bytes).unwrap();
        let printed = print(&file, &[]).code(1);
        assert_eq!(printed.text(), expected);
        assert!(printed.last_words().contains(said), "{}", printed.last_words());
    }
    list(data.path(), &[]).code(1);
    print(&data.path().join("absent"), &[]).code(2);
}

#[test]
fn the_documented_command_appends_a_large_record_and_can_be_repeated() {
    let (data, saved) = (folder(), folder());
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 2);
    let page = include_str!("../../../docs/operating.md");
    let row = page.lines().find(|line| line.starts_with("| append them again")).unwrap();
    let command = row.rsplit_once("ringlog ").unwrap().1.trim_end_matches(['`', ' ', '|']);
    let produce = |values: &[&str]| {
        let line = |value| format!("{{\"partition\":1,\"value\":\"{value}\"}}\n");
        fs::write(saved.path().join("saved.jsonl"), values.iter().map(line).collect::<String>()).unwrap();
        run(broker.ringlog(&Vec::from_iter(command.split(' '))).current_dir(saved.path()))
    };
    let (large, too_large) = ("x".repeat(3 << 20), "y".repeat(9 << 20));
    assert!(produce(&["first", &large, &too_large, "last"]).code(1).stderr.contains("line 3 failed"));
    for _ in 0..2 {
        produce(&["first", &large, "last"]).ok();
    }
    let read = broker.run(&["consume", "orders", "--until-end"]);
    assert_eq!(Vec::from_iter(read.text().lines().map(str::len)), [5, large.len(), 4]);
}
