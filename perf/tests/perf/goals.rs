//! Runs the benchmark on a small input. It must work and print every goal.

use std::process::Command;

#[test]
fn a_tiny_run_prints_every_goal() {
    let folder = tempfile::tempdir().unwrap();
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
    let has_ring = ringlog_reactor::probe::ring().is_good();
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
