//! How `produce` and `consume` end early: by a signal, without a broker, or without a reader. No record is
//! lost, and the outcome of every record is printed.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::sync::mpsc::Receiver;
use std::thread;
use std::time::{Duration, Instant};

use rustix::io::ioctl_fionread;

use super::helpers::{Broker, PATIENCE, Running, folder, patiently, run, run_with_input};

#[test]
fn a_signal_sends_and_awaits_what_was_read() {
    let data = folder();
    let broker = Broker::start(data.path());
    for (signal, code) in [("TERM", 143), ("INT", 130), ("HUP", 129)] {
        broker.create_topic(signal, 1);
        let produce = ["produce", signal, "--linger", "60s"];
        let mut producer = Running::spawn(broker.ringlog(&produce).stdin(Stdio::piped()));
        let mut input = producer.child.stdin.take().expect("it is piped");
        // An incomplete line is not a record.
        input.write_all(b"one\ntwo\nthr").expect("it reads");
        // An earlier signal would leave lines out. The records linger, so only the pipe shows any progress.
        let is_read = || ioctl_fionread(&input).expect("it is a pipe") == 0;
        patiently(|_| is_read().then_some(())).expect("it reads");
        thread::sleep(Duration::from_secs(1));
        producer.signal(signal);
        let ran = producer.finish().code(code);
        assert!(ran.stderr.contains(&format!("stopped by SIG{signal}")), "{}", ran.stderr);
        assert_eq!(ran.last_words(), "acked 2 of 2 records");
        assert_eq!(broker.run(&["consume", signal, "--until-end"]).text(), "one\ntwo\n");
        drop(input);
    }
}

#[test]
fn a_signal_ends_a_reader_with_what_it_has_read() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    broker.run_with_input(&["produce", "t"], "one\ntwo\n");
    for (signal, code) in [("TERM", 143), ("INT", 130), ("HUP", 129)] {
        let mut reader = Running::spawn(&mut broker.ringlog(&["consume", "t"]));
        let lines = reader.lines();
        for expected in ["one", "two"] {
            assert_eq!(lines.recv_timeout(PATIENCE).as_deref(), Ok(expected));
        }
        reader.signal(signal);
        let status = reader.child.wait().expect("it can be waited for");
        // A service manager treats this as a normal stop.
        assert_eq!(status.signal(), Some(code - 128), "{status}");
    }
}

#[test]
fn the_end_of_the_input_ends_a_linger() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let begun = Instant::now();
    broker.run_with_input(&["produce", "t", "--linger", "60s"], "one\n");
    assert!(begun.elapsed() < Duration::from_secs(50), "{:?}", begun.elapsed());
}

#[test]
fn a_reader_of_acks_that_goes_away_leaves_no_line_out() {
    const LINES: usize = 50_000;
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let produce = ["produce", "t", "--print-acks", "--batch-bytes", "4k"];
    let mut producer = Running::spawn(broker.ringlog(&produce).stdin(Stdio::piped()));
    let mut input = producer.child.stdin.take().expect("it is piped");
    let feeder = thread::spawn(move || {
        for n in 0..LINES {
            writeln!(input, "{n}").expect("it reads to the end");
        }
    });
    let mut first = String::new();
    let acks = producer.child.stdout.take().expect("it is piped");
    BufReader::new(acks).read_line(&mut first).expect("an ack comes");
    assert_eq!(first, "0 0\n");
    let ran = producer.finish().code(0);
    feeder.join().expect("every line was taken");
    assert_eq!(ran.last_words(), format!("acked {LINES} of {LINES} records"));
}

#[test]
fn an_idle_reader_notices_that_nothing_reads_it() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let mut reader = Running::spawn(&mut broker.ringlog(&["consume", "t"]));
    drop(reader.child.stdout.take());
    reader.finish().code(0);
}

/// Kills the broker under `ringlog produce`, which gets the numbers below `lines`, after 1,000 acks. Returns
/// the producer, and its later acks.
fn kill_under_a_producer(broker: Broker, flags: &[&str], lines: usize) -> (Running, Receiver<String>) {
    let produce = [&["produce", "t", "--print-acks", "--batch-bytes", "4k"], flags].concat();
    let mut producer = Running::spawn(broker.ringlog(&produce).stdin(Stdio::piped()));
    let mut input = producer.child.stdin.take().expect("it is piped");
    // A producer that fails does not read the rest.
    thread::spawn(move || (0..lines).all(|n| writeln!(input, "{n}").is_ok()));
    let acks = producer.lines();
    for _ in 0..1000 {
        acks.recv_timeout(PATIENCE).expect("acks come");
    }
    broker.kill();
    (producer, acks)
}

#[test]
fn a_producer_goes_on_when_its_broker_is_back_after_a_crash() {
    const LINES: usize = 300_000;
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let address = broker.address;
    let (producer, _acks) = kill_under_a_producer(broker, &[], LINES);
    let broker = Broker::start_again(data.path(), address);
    let ran = producer.finish().code(0);
    assert!(ran.stderr.contains(&format!("connection to {address} lost")), "{}", ran.stderr);
    assert_eq!(ran.last_words(), format!("acked {LINES} of {LINES} records"));
    let log = broker.run(&["consume", "t", "--until-end"]);
    let wrong = log.text().lines().enumerate().find(|(n, line)| n.to_string() != **line);
    assert_eq!((wrong, log.text().lines().count()), (None, LINES), "each line is there once, in order");
}

#[test]
fn a_broker_that_dies_leaves_a_prefix_of_the_input() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let address = broker.address;
    let (producer, acks) = kill_under_a_producer(broker, &["--delivery-timeout", "2s"], usize::MAX);
    let ran = producer.finish().code(1);
    let acked = 1000 + acks.iter().filter(|line| line.starts_with("0 ")).count();
    assert!(ran.last_words().starts_with(&format!("acked {acked}, refused 0, unknown ")), "{}", ran.stderr);
    let broker = Broker::start_again(data.path(), address);
    let log = broker.run(&["consume", "t", "--until-end"]);
    assert!(log.text().lines().count() >= acked, "what was acknowledged is there");
    let wrong = log.text().lines().enumerate().find(|(n, line)| n.to_string() != **line);
    assert_eq!(wrong, None, "the log is a prefix of the input");
}

#[test]
fn a_reader_says_that_its_broker_is_gone_and_gives_up_in_time() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let input: String = (0..400_000).map(|n| format!("{n}\n")).collect();
    broker.run_with_input(&["produce", "t"], input);
    let address = broker.address.to_string();
    let consume = ["consume", "t", "--until-end", "--timeout", "1s"];
    let mut reader = Running::spawn(&mut broker.ringlog(&consume));
    let mut first = [0; 2];
    let mut records = reader.child.stdout.take().expect("it is piped");
    std::io::Read::read_exact(&mut records, &mut first).expect("records come");
    broker.kill();
    let drain = thread::spawn(move || std::io::copy(&mut records, &mut std::io::sink()));
    let ran = reader.finish().code(1);
    drain.join().expect("reading does not panic").expect("a pipe can be read");
    let lost =
        ran.stderr.lines().filter(|line| line.contains(&format!("connection to {address} lost"))).count();
    assert_eq!(lost, 1, "{}", ran.stderr);
    assert!(ran.last_words().contains("no record arrived within 1s"), "{}", ran.stderr);
}

#[test]
fn until_end_of_an_offset_after_the_end_there_is_nothing_to_print() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    broker.run_with_input(&["produce", "t"], "x\n");
    let consume = ["consume", "t", "--from", "99", "--until-end"];
    // Scripts poll all partitions from one offset, and some partitions are shorter.
    let nothing = run(&mut broker.ringlog(&consume)).ok();
    assert!(
        nothing.stdout.is_empty() && nothing.stderr.contains("no records from there on"),
        "{}",
        nothing.stderr
    );
    let reset = broker.run(&[&consume[..], &["--reset", "earliest"]].concat());
    assert_eq!(reset.text(), "x\n");
    run(&mut broker.ringlog(&[&consume[..], &["--reset", "latest"]].concat())).code(2);
}

#[test]
fn a_consumer_and_a_description_do_not_take_one_topic_for_another_of_its_name() {
    takes_no_topic_for_another(false);
}

#[test]
fn a_consumer_does_not_go_on_in_another_data_folder() {
    takes_no_topic_for_another(true);
}

/// A consumer is away while its topic is created again: after a deletion, or in a new data directory.
fn takes_no_topic_for_another(is_folder_new: bool) {
    let (data, new) = (folder(), folder());
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    broker.run_with_input(&["produce", "t"], "old\n");
    let address = broker.address;
    let mut reader = Running::spawn(&mut broker.ringlog(&["consume", "t"]));
    let lines = reader.lines();
    assert_eq!(lines.recv_timeout(PATIENCE).as_deref(), Ok("old"));
    reader.signal("STOP");
    broker.stop_by("TERM");
    let data = if is_folder_new { new } else { data };
    let broker = Broker::start_again(data.path(), address);
    if !is_folder_new {
        broker.run(&["topic", "delete", "t"]);
    }
    broker.create_topic("t", 1);
    broker.run_with_input(&["produce", "t"], "new 1\nnew 2\n");
    reader.signal("CONT");
    let ran = reader.finish().code(1);
    assert!(ran.stderr.contains("topic `t` was deleted and created again"), "{}", ran.stderr);
    assert_eq!(lines.iter().next(), None, "nothing of the new topic");
    let failed = run_with_input(&mut broker.ringlog(&["produce", "gone"]), b"x\n").code(1);
    assert!(failed.stderr.contains("there is no topic `gone`"), "{}", failed.stderr);
}

#[test]
fn several_brokers_may_be_named_and_the_first_that_answers_is_used() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("t", 1);
    let both = format!("127.0.0.1:1,{}", broker.address);
    let listed = run(super::helpers::ringlog().args(["topic", "list", "--broker", &both])).code(0);
    assert!(listed.text().contains("t "), "{}", listed.text());
    run(super::helpers::ringlog().env("RINGLOG_BROKER", &both).args(["topic", "list"])).code(0);
    let unknown =
        run(super::helpers::ringlog().args(["topic", "list", "--broker", "host.invalid:1"])).code(1);
    assert!(unknown.stderr.contains("the host of `host.invalid:1` is not known"), "{}", unknown.stderr);
}
