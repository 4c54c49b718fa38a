//! Programs that were written for an earlier version of the client library, compiled with the one of today.

use std::env;
use std::process::Command;
use std::time::Duration;

use super::super::helpers::{Broker, Running, folder, run};

type Ended = Result<(), Box<dyn std::error::Error>>;

macro_rules! programs {
    ($($name:ident)*) => {
        $(mod $name {
            include!(concat!("../../../../compat/programs/", stringify!($name), ".rs"));

            pub fn run() -> super::Ended {
                main()
            }
        })*

        /// All programs, by name.
        const PROGRAMS: &[(&str, fn() -> Ended)] = &[$((stringify!($name), $name::run)),*];
    };
}

programs! { publish replay subscribe types }

mod broker {
    include!("../../../../compat/programs/broker.rs");
}

/// The name of the program that this process is to run.
const PROGRAM: &str = "RINGLOG_TEST_PROGRAM";

/// A program in a process of its own, which runs only one test. Its first argument is the address of a
/// broker; the test runner takes it for a name that no test has.
fn program(name: &str, broker: &Broker) -> Command {
    let mut command = Command::new(env::current_exe().expect("this program has a path"));
    let this_test = "compat::programs::runs_the_program_of_its_environment";
    command.arg(broker.address.to_string()).args([this_test, "--exact", "--nocapture"]).env(PROGRAM, name);
    command
}

#[test]
fn runs_the_program_of_its_environment() -> Ended {
    let wanted = env::var(PROGRAM).ok();
    let found = PROGRAMS.iter().find(|(name, _)| Some(*name) == wanted.as_deref());
    found.map_or(Ok(()), |(_, run)| run())
}

#[test]
fn programs_for_earlier_versions_compile_and_work() {
    let data = folder();
    let broker = Broker::start(data.path());
    broker.create_topic("greetings", 1);
    let printed = |name: &str, line: &str| {
        let ran = run(&mut program(name, &broker)).ok();
        assert!(
            ran.text().lines().any(|printed| printed.ends_with(line)),
            "{line} is not in: {}",
            ran.text()
        );
    };
    printed("publish", "partition 0, offset 2");
    printed("replay", "3 records, 39 bytes");
    printed("types", "all types are as they were");
    let mut subscriber = Running::spawn(&mut program("subscribe", &broker));
    let lines = subscriber.lines();
    // The subscriber reads only what is sent after it has begun.
    let is_greeted =
        || lines.recv_timeout(Duration::from_millis(200)).is_ok_and(|line| line.contains("Hello, "));
    let greeted = (0..200).any(|_| {
        run(&mut program("publish", &broker)).ok();
        is_greeted()
    });
    assert!(greeted, "the subscriber has printed nothing");
}
