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
