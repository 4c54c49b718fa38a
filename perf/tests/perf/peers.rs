//! Runs the comparison on a small input, with Ringlog alone, and draws its charts.

use std::fs::read_to_string;
use std::path::Path;
use std::process::{Command, Output};

const SHORT: &str = "peers --rounds 1 --seconds 1 --class memory --results results.jsonl";
const CHARTS: &str = "charts --class memory --results results.jsonl --out .";

fn perf(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlog-perf"));
    command.args(arguments.split(' ')).current_dir(folder).output().expect("the program runs")
}

/// What a successful command prints.
fn printed(folder: &Path, arguments: &str) -> String {
    let output = perf(folder, arguments);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr));
    said.into_owned()
}

/// The error of a command that fails.
fn error(folder: &Path, arguments: &str) -> String {
    let output = perf(folder, arguments);
    assert!(!output.status.success());
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn ringlog_alone_is_measured() {
    let folder = ringlog_processes::folder();
    let said = printed(folder.path(), &format!("{SHORT} --case one"));
    assert!(said.contains("1 producer, one at a time") && said.contains("not measured: no Aeron"), "{said}");
    let lines = read_to_string(folder.path().join("results.jsonl")).expect("a results file");
    assert!(lines.contains("Ringlog (polling)"), "{lines}");
    for line in lines.lines() {
        let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
        assert!(line["runs"][0]["per_second"].as_f64().expect("a rate") > 0.0);
    }
    assert!(error(folder.path(), CHARTS).contains("--case eight,rate,loads"));
}

#[test]
fn a_subscriber_is_measured() {
    let folder = ringlog_processes::folder();
    let said = printed(folder.path(), &format!("{SHORT} --case subscriber --rate 100"));
    assert!(said.contains("publish to subscriber, 100/s"), "{said}");
}

#[test]
fn the_open_loops_are_drawn() {
    let folder = ringlog_processes::folder();
    printed(folder.path(), &format!("{SHORT} --case rate,loads --rate 100 --loads 200"));
    printed(folder.path(), CHARTS);
    for (chart, label) in [("latency-by-percentile.svg", ">99.9 %<"), ("latency-by-load.svg", ">200<")] {
        let svg = read_to_string(folder.path().join(chart)).expect("a chart");
        assert!(svg.contains(label) && svg.contains(">Ringlog (default)<") && !svg.contains("NaN"), "{svg}");
    }
}

#[test]
fn an_open_loop_without_a_rate_says_what_to_do() {
    let folder = ringlog_processes::folder();
    assert!(error(folder.path(), &format!("{SHORT} --case rate")).contains("--rate"));
}
