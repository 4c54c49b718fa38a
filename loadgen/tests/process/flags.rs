//! The flags that the load generator shares with `ringlog`, and the files that it reads.

use std::process::Command;

use super::helpers::Broker;

#[test]
fn it_logs_in() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, "a-long-password\n").expect("it can be written");
    let password = file.path().to_str().expect("it is text");
    let broker = Broker::start_with(&["--admin-password-file", password]);
    let run = "end-to-end --records 10 --warm-up 0";
    assert_eq!(broker.loadgen(run).finish().code, 1);
    let ran = broker.loadgen(&format!("--user admin {run} --password-file {password}")).finish();
    assert!(ran.result.is_some_and(|result| result.complete), "{}", ran.stderr);
}

#[test]
fn an_endless_result_is_refused() {
    let ran = Command::new(env!("CARGO_BIN_EXE_ringlog-loadgen")).args(["report", "/dev/zero"]).output();
    assert!(String::from_utf8_lossy(&ran.expect("it runs").stderr).contains("it has more than"));
}
