//! `ringlog consume --queue`, and `ringlog group` for queues.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::Stdio;

use super::check::check;
use super::helpers::{Broker, Running, folder, next_of, run};

const WORKER: [&str; 4] = ["consume", "orders", "--queue", "mails"];

fn with<'a>(flags: &[&'a str]) -> Vec<&'a str> {
    [&WORKER, flags].concat()
}

fn filled(data: &std::path::Path, partitions: u32, input: &str) -> Broker {
    let broker = Broker::start(data);
    broker.create_topic("orders", partitions);
    broker.run_with_input(&["produce", "orders"], input);
    broker
}

#[test]
fn printed_jobs_stay_done_after_a_kill_of_the_broker() {
    let data = folder();
    let broker = filled(data.path(), 3, &String::from_iter((0..3000).map(|number| format!("{number}\n"))));
    let first = broker.run(&with(&["--count", "1234"]));
    broker.kill();
    assert!(check(data.path(), &[]).ok().text().contains("3,000"));

    let broker = Broker::start(data.path());
    let rest = broker.run(&with(&["--until-end"]));
    let lines = Vec::from_iter(first.text().lines().chain(rest.text().lines()));
    assert_eq!(
        (first.text().lines().count(), lines.len(), BTreeSet::from_iter(lines).len()),
        (1234, 3000, 3000)
    );
    assert!(broker.run(&["group", "list"]).text().contains("mails  Queue"));
    assert!(
        broker.run(&["group", "describe", "mails"]).text().starts_with("mails: a queue, 0 workers\nTOPIC ")
    );
    assert!(
        run(&mut broker.ringlog(&["group", "describe", "mail"]))
            .code(1)
            .stderr
            .contains("did you mean `mails`")
    );
    broker.run(&["group", "delete", "mails"]);
    assert_eq!(broker.run(&["group", "list", "--json"]).text(), "[]\n");
}

#[test]
fn jobs_are_not_acknowledged_if_the_output_is_full() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\nb\n");
    let mut worker = broker.ringlog(&with(&["--until-end"]));
    let ended = worker.stdout(File::create("/dev/full").unwrap()).stderr(Stdio::null()).status();
    assert_eq!(ended.unwrap().code(), Some(1));
    assert_eq!(broker.run(&with(&["--until-end"])).text(), "a\nb\n");
}

#[test]
fn a_program_gets_each_job_as_input_and_its_exit_code_settles_it() {
    let (data, scripts) = (folder(), folder());
    let broker = filled(data.path(), 1, "$(exit 3); 'good'\nlater\nbad\n");
    broker.create_topic("dead", 1);
    broker.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.topic.name=dead"]);
    let script = scripts.path().join("job.sh");
    let text = r#"read -r job; echo "$1 $job $RINGLOG_JOB_OFFSET $RINGLOG_JOB_DELIVERIES"
        case "$job$RINGLOG_JOB_DELIVERIES" in later1) exit 75;; later2) kill $$;; bad1) exit 9;; esac"#;
    fs::write(&script, text).unwrap();

    let missing = run(&mut broker.ringlog(&with(&["--run", "./missing"]))).code(1);
    assert!(missing.stderr.contains("cannot run `./missing`"), "{}", missing.stderr);
    let flags = [
        "--until-end",
        "--retry-delay",
        "10ms",
        "-j",
        "2",
        "--run",
        "sh",
        "--",
        script.to_str().unwrap(),
        "got",
    ];
    let ran = broker.run(&with(&flags));
    let expected =
        ["got $(exit 3); 'good' 0 1", "got bad 2 1", "got later 1 1", "got later 1 2", "got later 1 3"];
    assert_eq!(BTreeSet::from_iter(ran.text().lines()), expected.into());
    let letter = broker.run(&["consume", "dead", "--until-end", "--format", "%v %h"]);
    assert!(
        letter.text().starts_with("bad ") && letter.text().contains("message=exit code 9"),
        "{}",
        letter.text()
    );
}

#[test]
fn a_signal_lets_the_running_job_finish() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\nb\n");
    let mut worker = Running::spawn(&mut broker.ringlog(&with(&["--run", "sh", "--", "-c", "cat; sleep 2"])));
    let printed = worker.lines();
    assert_eq!(next_of(&printed, || "no job".to_owned()).unwrap(), "a");
    worker.signal("TERM");
    worker.finish().code(143);
    let seen = String::from_iter(printed.iter().map(|line| line + "\n"));
    assert_eq!(seen + broker.run(&with(&["--until-end"])).text(), "b\n");
}

#[test]
fn a_worker_that_was_paused_does_not_begin_a_job_that_another_one_has_done() {
    let data = folder();
    let broker = filled(data.path(), 1, "first\n");
    broker.run(&["group", "alter", "mails", "--set", "share.record.lock.duration.ms=1s"]);
    let mut paused = Running::spawn(&mut broker.ringlog(&WORKER));
    let printed = paused.lines();
    let next = || next_of(&printed, || "no job".to_owned()).unwrap();
    assert_eq!(next(), "first");
    paused.signal("STOP");
    broker.run_with_input(&["produce", "orders"], "second\n");
    assert!(broker.run(&with(&["--until-end"])).text().contains("second"));
    paused.signal("CONT");
    broker.run_with_input(&["produce", "orders"], "third\n");
    assert_eq!(next(), "third");
}

#[test]
fn a_broken_script_ends_its_worker_and_kills_no_record() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\nb\n");
    let broken =
        run(&mut broker.ringlog(&with(&["--until-end", "--run", "sh", "--", "-c", "no-such-command"])));
    assert!(broken.code(1).stderr.contains("cannot run one of its commands"));
    let signaled = r#"[ "$RINGLOG_JOB_DELIVERIES" -gt 2 ] || exit 141; cat"#;
    let ran =
        broker.run(&with(&["--until-end", "--retry-delay", "1ms", "--run", "sh", "--", "-c", signaled]));
    assert_eq!(BTreeSet::from_iter(ran.text().lines()), ["a", "b"].into());
}

#[test]
fn a_queue_is_reset_and_keeps_its_settings() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\nb\nc\n");
    broker.run(&["group", "alter", "mails", "--set", "share.delivery.count.limit=77"]);
    broker.run(&with(&["--until-end"]));
    broker.run(&["group", "reset-offsets", "mails", "--topic", "orders", "--to", "1"]);
    broker.kill();
    let broker = Broker::start(data.path());
    assert_eq!(broker.run(&with(&["--until-end"])).text(), "b\nc\n");
    assert!(broker.run(&["group", "describe", "mails"]).text().contains("77"));
}

#[test]
fn a_consumer_group_gets_no_settings_of_a_queue() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\n");
    broker.run(&["consume", "orders", "--group", "readers", "--until-end"]);
    let refused = run(&mut broker.ringlog(&["group", "alter", "readers", "--set", "order=key"])).code(1);
    assert!(refused.stderr.contains("is a consumer group"), "{}", refused.stderr);
}

#[test]
fn dead_letters_are_listed_redriven_and_discarded_once() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\nb\nc\n");
    broker.create_topic("dead", 1);
    broker.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.topic.name=dead"]);
    broker.run(&with(&["--until-end", "--run", "false"]));
    broker.run(&["consume", "dead", "--from", "begin", "--count", "3"]);
    let listed = |flags: &[&str]| {
        let printed = broker.run(&[&["queue", "dead", "mails", "--json"], flags].concat());
        serde_json::from_str::<Vec<serde_json::Value>>(printed.text()).unwrap().len()
    };
    broker.run(&["queue", "redrive", "mails", "--dry-run"]);
    assert_eq!(listed(&[]), 3);
    broker.run(&["queue", "discard", "mails", "--count", "1"]);
    for expected in ["b\nc\n", ""] {
        broker.run(&["queue", "redrive", "mails", "--rate", "1000/s"]);
        assert_eq!(broker.run(&with(&["--until-end"])).text(), expected);
    }
    assert_eq!((listed(&[]), listed(&["--all"])), (0, 3));
    broker.run(&["queue", "redrive", "mails", "--record", "orders:0:0"]);
    assert_eq!(broker.run(&with(&["--until-end"])).text(), "a\n");
    assert_eq!(broker.run(&["consume", "orders", "--until-end"]).text(), "a\nb\nc\n", "nothing was copied");
}

#[test]
fn scheduled_records_survive_a_kill_and_appear_when_they_are_due() {
    let data = folder();
    let broker = filled(data.path(), 1, "now\n");
    broker.run_with_input(&["produce", "orders", "--deliver-at", "2100-01-01T00:00:00Z"], "far\n");
    broker.run_with_input(&["produce", "orders", "--deliver-at", "+1s"], "soon\n");
    broker.kill();
    let broker = Broker::start(data.path());
    assert_eq!(broker.run(&with(&["--count", "2"])).text(), "now\nsoon\n");
    broker.kill();
    let broker = Broker::start(data.path());
    broker.run_with_input(&["produce", "orders", "--deliver-at", "+1s"], "last\n");
    assert_eq!(broker.run(&with(&["--count", "1"])).text(), "last\n");
}

#[test]
fn more_partitions_come_with_a_warning_for_a_queue_in_key_order() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\n");
    broker.run(&with(&["--until-end"]));
    let warns =
        |count| broker.run(&["topic", "alter", "orders", "--partitions", count]).stderr.contains("`mails`");
    assert!(!warns("2"));
    broker.run(&["group", "alter", "mails", "--set", "order=key"]);
    assert!(warns("3"));
}

#[test]
fn a_redrive_repeats_no_record_of_a_later_topic_and_none_twice() {
    let data = folder();
    let broker = filled(data.path(), 1, "old\n");
    broker.create_topic("dead", 1);
    broker.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.topic.name=dead"]);
    broker.run(&with(&["--until-end", "--run", "false"]));
    broker.run(&["queue", "redrive", "mails", "--record", "orders:0:0"]);
    broker.run(&with(&["--until-end", "--run", "false"]));
    broker.run(&["topic", "delete", "orders"]);
    broker.create_topic("orders", 1);
    broker.run_with_input(&["produce", "orders"], "new\nwaits\n");
    broker.run(&with(&["--count", "1"]));
    let refused = |args: &[&str]| run(&mut broker.ringlog(args)).code(1).stderr;
    assert!(refused(&["queue", "discard", "mails", "--record", "orders:0:1"]).contains("is not dead"));
    assert!(refused(&["queue", "redrive", "mails"]).contains("was deleted"));
    broker.run(&["queue", "redrive", "mails", "--gone", "copy"]);
    assert_eq!(broker.run(&with(&["--until-end"])).text(), "waits\nold\n");
}

#[test]
fn a_name_that_is_probably_a_mistake_is_pointed_out() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\n");
    let changed = broker.run(&["topic", "alter", "orders", "--set", "retention.queues=mials"]);
    assert!(changed.stderr.contains("there is no queue `mials`"), "{}", changed.stderr);
    let refused = run(&mut broker.ringlog(&["consume", "orders", "--queue", "mails\r"])).code(2);
    assert!(refused.stderr.contains("space"), "{}", refused.stderr);
}

#[test]
fn a_record_that_is_scheduled_again_has_only_its_new_due_time() {
    let data = folder();
    let broker = filled(data.path(), 1, "");
    let flags = ["produce", "orders", "--header", "deliver-at=stale", "--deliver-at", "2020-01-01T00:00:00Z"];
    broker.run_with_input(&flags, "a\n");
    let headers = broker.run(&["consume", "orders", "--from", "begin", "--count", "1", "--format", "%h"]);
    assert!(headers.text().contains("deliver-at=1577836800000"), "{}", headers.text());
    assert!(!headers.text().contains("stale"), "{}", headers.text());
}

#[test]
fn a_dead_letter_without_a_value_is_not_given_up_by_a_copy() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\n");
    broker.create_topic("dead", 1);
    broker.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.topic.name=dead"]);
    broker.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.copy.record.enable=false"]);
    broker.run(&with(&["--until-end", "--run", "false"]));
    broker.run(&["consume", "dead", "--from", "begin", "--count", "1"]);
    broker.run(&["topic", "delete", "orders"]);
    broker.create_topic("orders", 1);
    let refused = run(&mut broker.ringlog(&["queue", "redrive", "mails", "--gone", "copy"])).code(1);
    assert!(refused.stderr.contains("its dead letter has no value"), "{}", refused.stderr);
    assert!(broker.run(&["queue", "dead", "mails"]).text().contains("orders"));
}

#[test]
fn a_worker_says_what_keeps_it_from_the_end() {
    let data = folder();
    let broker = filled(data.path(), 1, "a\n");
    broker.run(&["group", "alter", "mails", "--set", "errors.deadletterqueue.topic.name=missing"]);
    let waited = run(&mut broker.ringlog(&with(&["--until-end", "--timeout", "3s", "--run", "false"])));
    assert!(
        waited.stderr.contains("ringlog: waiting: ") && waited.stderr.contains("missing"),
        "{}",
        waited.stderr
    );
}
