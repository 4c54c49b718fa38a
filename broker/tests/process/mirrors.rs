//! The commands, the metrics and the console for mirrors, with two real brokers.

use serde_json::Value;

use super::helpers::{Broker, folder, free_address, many_lines, patiently, run, run_with_input};
use super::web::{Web, started};

#[test]
fn a_single_broker_mirrors_another_one_across_a_restart_and_is_promoted() {
    let (kafka, data) = (free_address(), folder());
    let (_, source, _data) = started(1, &["--kafka-listen", &kafka]);
    let (lines, copy) = (many_lines(100), Broker::start(data.path()));
    source.run_with_input(&["produce", "t"], &lines);
    let first = source.run(&["consume", "t", "--group", "billing", "--count", "40"]).text().to_owned();
    copy.run(&["mirror", "create", "old", "--from", &format!("PLAINTEXT://{kafka}"), "--topics", "none"]);
    assert!(copy.run(&["mirror", "status"]).text().contains("no topic matches `none`"));
    copy.run(&["mirror", "alter", "old", "--topics", "t, u", "--set", "retention.ms=-1"]);
    copy.kill();

    let copy = Broker::start(data.path());
    let status = || {
        serde_json::from_str::<Value>(run(&mut copy.ringlog(&["mirror", "status", "old", "--json"])).text())
            .unwrap()
    };
    patiently(|_| (status()[0]["topics"][0]["partitions"][0]["end"] == 100).then_some(()))
        .expect("it copies");
    let refused = run_with_input(&mut copy.ringlog(&["produce", "t"]), b"mine\n").code(1).stderr;
    assert!(refused.contains("mirror"), "{refused}");
    assert!(!copy.run(&["apply", "--export"]).text().contains("mirror."));
    let web = Web::of(&copy);
    web.until("/metrics", |page| {
        page.text().contains("ringlog_mirror_lag_records{mirror=\"old\",topic=\"t\"} 0")
    });
    web.until("/console/nodes", |page| {
        page.text().contains("Mirror old of") && page.text().contains("keeping up")
    });

    copy.run(&["mirror", "promote", "old"]);
    assert_eq!(first + copy.run(&["consume", "t", "--group", "billing", "--until-end"]).text(), lines);
    copy.run_with_input(&["produce", "t"], "mine\n");
    assert!(
        run(&mut copy.ringlog(&["mirror", "status", "old"])).code(1).stderr.contains("there is no mirror")
    );
}

#[test]
fn a_copy_that_has_stopped_is_seen_everywhere() {
    let kafka = free_address();
    let ((_, source, _source), (web, copy, _copy)) =
        (started(1, &["--kafka-listen", &kafka]), started(1, &[]));
    source.run_with_input(&["produce", "t"], "old\n");
    copy.run(&["mirror", "create", "old", "--from", &kafka, "--topics", ".*"]);
    assert_eq!(copy.run(&["consume", "t", "--count", "1"]).text(), "old\n");
    source.run(&["topic", "delete", "t"]);
    source.create_topic("t", 1);
    web.until("/metrics", |page| {
        page.text().contains("ringlog_mirror_partitions_stopped{mirror=\"old\",topic=\"t\"} 1")
    });
    web.until("/console", |page| page.text().contains("The mirror old has stopped in 1 partition"));
    assert!(run(&mut copy.ringlog(&["mirror", "status"])).code(1).text().contains("created again"));
    source.kill();
    assert!(copy.run(&["mirror", "promote", "old", "--now"]).stderr.contains("only some of its partitions"));
    assert_eq!(copy.run(&["consume", "t", "--until-end"]).text(), "old\n");
}

#[test]
fn a_promotion_prints_its_offsets_and_a_failback_the_records_that_it_has_set_aside() {
    let (old_kafka, new_kafka) = (free_address(), free_address());
    let (_, old, _old) = started(1, &["--kafka-listen", &old_kafka]);
    let (_, new, _new) = started(1, &["--kafka-listen", &new_kafka]);
    let has_row = |text: &str, row: &str| text.lines().any(|line| line.split_whitespace().eq(row.split(' ')));
    old.run_with_input(&["produce", "t"], "a\nb\nc\n");
    new.run(&["mirror", "create", "m", "--from", &old_kafka, "--topics", "t"]);
    new.run(&["consume", "t", "--count", "3"]);
    assert!(has_row(new.run(&["mirror", "promote", "m", "--now"]).text(), "t 0 3"));
    assert!(has_row(new.run(&["mirror", "status", "m", "--history"]).text(), "t 0 3"));
    old.run_with_input(&["produce", "t"], "lost\nlost too\n");
    new.run_with_input(&["produce", "t"], "d\n");

    let back = old.run(&["mirror", "create", "back", "--from", &new_kafka, "--topics", "t", "--failback"]);
    assert!(has_row(back.text(), "t 0 3 2 records are in a side file"), "{}", back.text());
    assert_eq!(old.run(&["consume", "t", "--count", "4"]).text(), "a\nb\nc\nd\n");
    let history: Value =
        serde_json::from_str(old.run(&["mirror", "status", "--history", "--json"]).text()).unwrap();
    assert_eq!(history[0]["event"], "failback");
    assert_eq!(history[0]["topics"][0]["partitions"][0]["offset"], 3);
}
