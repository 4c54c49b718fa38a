//! `ringlog produce`: where records go, its last line, and its exit code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use ringlog_protocol::partitioner::partition_for_key;

use super::helpers::{Broker, Running, folder, many_lines, patiently, run, run_with_input};

#[test]
fn a_hundred_thousand_lines_with_keys_come_back_in_order_where_kafka_would_put_them() {
    const LINES: usize = 100_000;
    const PARTITIONS: u32 = 4;
    let data = folder();
    let input = data.path().join("input.txt");
    fs::write(&input, many_lines(LINES)).expect("a file can be written");
    let broker = Broker::start(&data.path().join("data"));
    broker.create_topic("lines", PARTITIONS);

    let file = input.to_str().expect("a temporary path is text");
    let produced =
        broker.run(&["produce", "lines", "--file", file, "--key-sep", ":", "--header", "from=test"]);
    assert_eq!(produced.last_words(), format!("acked {LINES} of {LINES} records"));

    let mut expected: BTreeMap<u32, String> = BTreeMap::new();
    for line in many_lines(LINES).lines() {
        let (key, _) = line.split_once(':').expect("each line has a key");
        let partition = partition_for_key(key.as_bytes(), PARTITIONS);
        *expected.entry(partition).or_default() += &format!("{line} from=test\n");
    }
    for (partition, expected) in expected {
        let partition = partition.to_string();
        let format = "%k:%v %h\\n";
        let consume = ["consume", "lines", "--partition", &partition, "--until-end", "--format", format];
        let got = broker.run(&consume).stdout;
        assert_eq!(
            crc32c::crc32c(&got),
            crc32c::crc32c(expected.as_bytes()),
            "digests of partition {partition}"
        );
        assert!(got == expected.as_bytes(), "partition {partition} differs");
    }
}

#[test]
fn an_import_that_is_killed_again_and_again_goes_on_without_a_double_and_without_a_gap() {
    let line_count: usize = ringlog_depth::pick(100_000, 300_000);
    let data = folder();
    let input = data.path().join("input.txt");
    fs::write(&input, many_lines(line_count)).expect("a file can be written");
    let mut broker = Broker::start(&data.path().join("data"));
    broker.create_topic("lines", 3);
    let file = input.to_str().expect("a temporary path is text");
    let import = ["produce", "lines", "--name", "import", "--resume", file, "--batch-bytes", "4k"];
    for round in 0..6 {
        let running = Running::spawn(&mut broker.ringlog(&import));
        thread::sleep(Duration::from_millis(100 + 60 * round));
        if round % 2 == 1 {
            let address = broker.address;
            broker.kill();
            broker = Broker::start_again(&data.path().join("data"), address);
        }
        running.signal_if_alive("KILL");
    }
    broker.run(&import).ok();
    let again = broker.run(&import);
    assert_eq!(again.last_words(), "acked 0 of 0 records", "everything is there");

    let got = broker.run(&["consume", "lines", "--until-end"]);
    let mut found: Vec<&str> = got.text().lines().collect();
    let expected = many_lines(line_count);
    let mut expected: Vec<&str> = expected.lines().collect();
    found.sort_unstable();
    expected.sort_unstable();
    assert!(found == expected, "{} lines instead of {}", found.len(), expected.len());
}

#[test]
fn an_import_notices_another_file() {
    let data = folder();
    let broker = Broker::start(&data.path().join("data"));
    broker.create_topic("t", 2);
    let path = data.path().join("lines");
    let import = |lines: &str| {
        fs::write(&path, lines).expect("a file can be written");
        let file = path.to_str().expect("a temporary path is text");
        run(&mut broker.ringlog(&["produce", "t", "--name", "daily", "--resume", file]))
    };
    let (monday, tuesday) = (many_lines(1_000), many_lines(3_000));
    import(&monday).ok();
    for (lines, why) in
        [(&tuesday[monday.len()..], "differs from its record"), (&many_lines(2)[..], "has fewer")]
    {
        let refused = import(lines).code(1);
        assert!(refused.last_words().contains(why), "{}", refused.stderr);
    }
    assert_eq!(import(&tuesday).ok().last_words(), "acked 2000 of 2000 records", "the file has grown");
    assert_eq!(broker.run(&["consume", "t", "--until-end"]).text().lines().count(), 3_000);
}

#[test]
fn an_import_notices_another_file_with_the_same_last_line() {
    let data = folder();
    let broker = Broker::start(&data.path().join("data"));
    broker.create_topic("t", 1);
    let path = data.path().join("lines");
    let import = |lines: &str| {
        fs::write(&path, lines).expect("a file can be written");
        let file = path.to_str().expect("a temporary path is text");
        run(&mut broker.ringlog(&["produce", "t", "--linger", "1s", "--name", "daily", "--resume", file]))
    };
    import("a\nb\nEND\n").ok();
    assert!(import("c\nd\nEND\n").code(1).last_words().contains("differs from its record"));
}

#[test]
fn of_two_that_expect_the_same_offset_one_is_refused() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("leader", 1);
    let claim = ["produce", "leader", "--partition", "0", "--expect-offset", "0"];
    assert_eq!(broker.run_with_input(&claim, "a\nb\n").last_words(), "acked 2 of 2 records");
    let refused = run_with_input(&mut broker.ringlog(&claim), b"c\n").code(1);
    assert!(refused.stderr.contains("the log ends at offset 2, and not at 0"), "{}", refused.stderr);
}

#[test]
fn bytes_are_kept_as_they_are() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("bytes", 1);
    let input = b"\xff\x00\r\n\nno line feed at the end";
    broker.run_with_input(&["produce", "bytes"], input);
    let got = broker.run(&["consume", "bytes", "--until-end"]).stdout;
    assert_eq!(got, [&input[..], b"\n"].concat());
}

#[test]
fn every_codec_and_every_ack_level_gives_the_same_records_back() {
    let data = folder();
    let broker = Broker::start(data.path());
    let input = many_lines(2_000);
    for (flag, values) in
        [("--compression", &["none", "gzip", "snappy", "lz4", "zstd"][..]), ("--ack", &["memory", "disk"])]
    {
        for value in values {
            broker.create_topic(value, 1);
            broker.run_with_input(
                &["produce", value, flag, value, "--batch-bytes", "8k", "--linger", "1ms"],
                &input,
            );
            // With the ack level `memory`, the last records may be readable only a moment later.
            let got = broker.run(&["consume", value, "--count", "2000"]);
            assert!(got.text() == input, "{flag} {value}");
        }
    }
}

#[test]
fn no_ack_is_wanted_and_the_records_come_all_the_same() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("unacked", 1);
    let input = many_lines(500);
    broker.run_with_input(&["produce", "unacked", "--ack", "none"], &input);
    // Without acks it is not known when the records arrive, so this waits until all are there.
    let got = broker.run(&["consume", "unacked", "--count", "500"]);
    assert!(got.text() == input);
}

#[test]
fn records_without_a_key_are_spread_and_all_there() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("spread", 4);
    let produce = ["produce", "spread", "--batch-bytes", "4k"];
    let mut producer = Running::spawn(broker.ringlog(&produce).stdin(Stdio::piped()));
    let mut input = producer.child.stdin.take().expect("it is piped");
    let mut expected = many_lines(20_000);
    input.write_all(expected.as_bytes()).expect("it reads");
    // The producer uses a partition when it is connected to it, so all of them get records in time.
    let all_have_some =
        || !broker.run(&["topic", "describe", "spread", "--json"]).text().contains("\"end_offset\": 0");
    let is_spread = patiently(|_| {
        input.write_all(b"one more\n").expect("it reads");
        expected += "one more\n";
        all_have_some().then_some(())
    });
    assert!(is_spread.is_some(), "a partition is empty");
    drop(input);
    producer.finish().ok();
    let got = broker.run(&["consume", "spread", "--until-end"]);
    let sorted = |text: &str| text.lines().map(str::to_owned).collect::<BTreeSet<_>>();
    assert_eq!(got.text().lines().count(), expected.lines().count());
    assert!(sorted(got.text()) == sorted(&expected));
}

#[test]
fn no_input_is_no_records_and_no_failure() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("empty", 1);
    assert_eq!(broker.run(&["produce", "empty"]).last_words(), "acked 0 of 0 records");
}

#[test]
fn each_line_has_its_place_printed() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("places", 2);
    let first = broker.run_with_input(&["produce", "places", "--partition", "1", "--print-acks"], "a\nb\n");
    assert_eq!(first.text(), "1 0\n1 1\n");
    let second = broker.run_with_input(&["produce", "places", "--partition", "1", "--print-acks"], "c\n");
    assert_eq!(second.text(), "1 2\n");
}

#[test]
fn a_line_that_is_too_large_is_refused_and_counted() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.run(&["topic", "create", "small", "--set", "max.message.bytes=1024"]);
    let input = format!("fits\n{}\n", "x".repeat(5_000));
    let produce = ["produce", "small", "--print-acks"];
    let produced = run_with_input(&mut broker.ringlog(&produce), input.as_bytes()).code(1);
    assert_eq!(produced.text(), "0 0\n- refused\n");
    assert_eq!(produced.last_words(), "acked 1, refused 1, unknown 0, not sent 0 of 2 records");
    assert!(produced.stderr.contains("line 2 failed"), "{}", produced.stderr);
    assert_eq!(broker.run(&["consume", "small", "--until-end"]).text(), "fits\n");
}

#[test]
fn a_partition_that_does_not_exist_is_refused() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("few", 2);
    let produce = ["produce", "few", "--partition", "2"];
    let produced = run_with_input(&mut broker.ringlog(&produce), b"a\n").code(1);
    assert!(produced.last_words().starts_with("acked 0, refused 1"), "{}", produced.stderr);
    run(&mut broker.ringlog(&["consume", "few", "--partition", "2"])).code(1);
    run(&mut broker.ringlog(&["consume", "few", "--partition", "2", "--until-end"])).code(1);
}

#[test]
fn an_input_file_that_is_not_there_is_named() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("orders", 1);
    let failed = run(&mut broker.ringlog(&["produce", "orders", "--file", "/not/here.txt"])).code(1);
    assert!(failed.stderr.contains("/not/here.txt"), "{}", failed.stderr);
}
