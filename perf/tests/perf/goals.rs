//! Runs the benchmark on a small input. It must work and print every goal.

use std::process::Command;

use ringlog_processes::{folder, folder_on_disk};
use ringlog_reactor::probe;
use tempfile::TempDir;

/// The run starts dozens of brokers, so its folder is in memory if possible. fio needs O_DIRECT, which tmpfs
/// has since Linux 6.6.
fn folder_with_direct_io() -> TempDir {
    let folder = folder();
    if probe::direct_io(folder.path()).is_ok_and(|direct| direct.works) { folder } else { folder_on_disk() }
}

#[test]
fn a_tiny_run_prints_every_goal() {
    let folder = folder_with_direct_io();
    let results = folder.path().join("results.jsonl");
    let output = Command::new(env!("CARGO_BIN_EXE_ringlog-perf"))
        .args(["goals", "--tiny"])
        .arg("--dir")
        .arg(folder.path())
        .arg("--results")
        .arg(&results)
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}{}", String::from_utf8_lossy(&output.stderr));
    let has_ring = probe::ring().is_good();
    for goal in (1..=12).chain(16..=22).chain(has_ring.then_some(23)).chain(24..=29) {
        let row = format!("\n{goal:>4}  ");
        assert!(printed.contains(&row), "no goal {goal} in\n{printed}");
    }
    assert!(printed.contains("32 producers"), "{printed}");
    let line: serde_json::Value =
        serde_json::from_str(std::fs::read_to_string(results).unwrap().trim()).unwrap();
    assert!(line["machine"]["kernel"].is_string());
    assert_eq!(line["outcomes"].as_array().unwrap().len(), 33 + usize::from(has_ring));
}

#[test]
fn invalid_options_are_refused_before_any_measurement() {
    for (arguments, named) in [
        (["goals", "--goal", "13"], "13"),
        (["goals", "--wait", "busy"], "spin"),
        (["goals", "--rounds", "0"], "0"),
        (["goals", "--results", "/no/such/folder/results.jsonl"], "/no/such/folder"),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_ringlog-perf")).args(arguments).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && said.contains(named), "{arguments:?}: {said}");
    }
}
