//! `ringlog demo`: its output, and that it removes all its files.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use super::helpers::{
    PATIENCE, Running, folder, folder_on_disk, next_of, patiently, ringlog, run, run_with_input,
};
use super::web::Web;

fn demo(dir: &Path, records: &str) -> Command {
    let mut command = ringlog();
    command.args(["demo", "--records", records, "--dir"]).arg(dir);
    command
}

fn is_empty(dir: &Path) -> bool {
    fs::read_dir(dir).expect("it is there").count() == 0
}

#[test]
fn it_publishes_text_of_the_repository_and_checks_it() {
    let dir = folder_on_disk();
    let ran = run(&mut demo(dir.path(), "5000")).ok();
    for part in [
        "5,000 records: Ringlog's own text",
        "One at a time",
        "every record was received",
        "records/s",
        "MB/s",
        "p99.9",
        "publish → subscriber",
    ] {
        assert!(ran.text().contains(part), "{part:?} is missing in\n{}", ran.text());
    }
    assert!(is_empty(dir.path()), "something was left behind");
}

#[test]
fn it_publishes_a_file_or_what_is_piped_into_it() {
    let dir = folder();
    let file = dir.path().join("lines");
    fs::write(&file, "a\nb\nc\n").expect("it can be written");
    let of_file = run(demo(dir.path(), "9").arg("--file").arg(&file)).ok();
    assert!(of_file.text().contains("3 records: the lines of "), "{}", of_file.text());
    let piped = run_with_input(&mut demo(dir.path(), "9"), b"a\nb\n").ok();
    assert!(piped.text().contains("2 records: the lines of standard input"), "{}", piped.text());
}

#[test]
fn an_interrupt_leaves_nothing_behind() {
    let dir = folder();
    let running = Running::spawn(&mut demo(dir.path(), "1000000000"));
    let begin = Instant::now();
    while is_empty(dir.path()) && begin.elapsed() < PATIENCE {
        thread::sleep(Duration::from_millis(10));
    }
    // The signal comes during publishing, because this many records take far longer.
    thread::sleep(Duration::from_millis(700));
    running.signal("INT");
    running.finish().code(130);
    assert!(is_empty(dir.path()), "something was left behind");
}

/// A live demo that has printed the address of its console, and a client for that port.
fn live(dir: &Path) -> (Running, Web) {
    let mut running =
        Running::spawn(ringlog().args(["demo", "--live", "--admin-listen", "127.0.0.1:0", "--dir"]).arg(dir));
    let lines = running.lines();
    let admin = std::iter::from_fn(|| next_of(&lines, || "no address".to_owned()))
        .find_map(|line| Some(line.trim().strip_prefix("http://")?.strip_suffix("/console")?.to_owned()));
    match admin {
        Some(admin) => (running, Web::at(&admin)),
        None => panic!("it has ended: {}", running.finish().stderr),
    }
}

#[test]
fn the_live_demo_has_traffic_lag_and_dead_letters_and_removes_its_files() {
    let dir = folder();
    let (running, web) = live(dir.path());
    for query in
        ["orders/records?filter=status=failed", "mails.dead/records?", "clicks/records?from=end&wait=10s"]
    {
        web.until(&format!("/api/v1/topics/{query}"), |reply| reply.ok()["records"][0].is_object());
    }
    let is_past_the_backlog = |group: &str| {
        let path = format!("/api/v1/groups/{group}/offsets");
        let found =
            web.until(&path, |reply| reply.status == 200 && reply.ok()["offsets"][5].is_object()).ok();
        found["offsets"].as_array().unwrap().iter().all(|one| one["offset"].as_i64() > Some(1000))
    };
    let caught_up = patiently(|wait| {
        thread::sleep(wait);
        is_past_the_backlog("shipping").then_some(())
    });
    assert!(caught_up.is_some() && !is_past_the_backlog("billing"));
    running.signal("TERM");
    running.finish().ok();
    assert!(is_empty(dir.path()), "something was left behind");
}

#[test]
fn the_brokers_of_a_killed_live_demo_end() {
    let dir = folder();
    let (running, web) = live(dir.path());
    running.signal("KILL");
    let ended = patiently(|wait| {
        thread::sleep(wait);
        TcpStream::connect(&web.admin).err()
    });
    assert!(ended.is_some(), "the first broker still listens");
}
