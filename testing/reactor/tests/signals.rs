//! Signals go to a whole process, and the threads of the test harness would receive them. So this test runs
//! without the harness.

use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use ringlog_reactor::signal;

fn main() {
    each_signal_ends_one_wait();
    println!("test each_signal_ends_one_wait ... ok");
}

fn each_signal_ends_one_wait() {
    signal::block_termination().expect("blocking a signal is allowed");
    let (sender, came) = mpsc::channel();
    thread::spawn(move || {
        while sender.send(signal::wait_for_termination().expect("the wait ends by a signal")).is_ok() {}
    });
    assert!(came.recv_timeout(Duration::from_millis(5)).is_err(), "none came yet");
    let us = std::process::id().to_string();
    for (name, number) in [("TERM", 15), ("INT", 2), ("HUP", 1)] {
        if is_ignored(number) {
            continue;
        }
        Command::new("kill").args([&format!("-{name}"), &us]).status().expect("kill(1) is there");
        let signal = came.recv_timeout(Duration::from_secs(10)).expect("the signal is seen");
        assert_eq!((signal.name(), signal.exit_code()), (format!("SIG{name}").as_str(), 128 + number));
    }
}

/// Whether this process ignores a signal, as it does under nohup(1) or in the background of a script.
fn is_ignored(signal: u8) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux has it");
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).expect("it is there");
    u64::from_str_radix(mask.trim(), 16).expect("a number in hex") >> (signal - 1) & 1 != 0
}
