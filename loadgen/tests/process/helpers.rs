//! Starts brokers and load generators, and ends all of these processes.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use ringlog_loadgen::result::RunResult;
use ringlog_processes::{BrokerProcess, Running, broker_binary};
use tempfile::TempDir;

const LOADGEN: &str = env!("CARGO_BIN_EXE_ringlog-loadgen");

/// A broker with a new data directory; killed when it is dropped.
pub struct Broker {
    process: BrokerProcess,
    pub address: String,
    data: TempDir,
}

impl Broker {
    pub fn start() -> Broker {
        Broker::start_with(&[])
    }

    pub fn start_with(flags: &[&str]) -> Broker {
        let data = ringlog_processes::folder();
        let process = serve(data.path(), flags);
        Broker { address: process.address.to_string(), process, data }
    }

    /// Kills the broker, and starts another one with the same data directory and address.
    pub fn restart(&mut self) {
        self.process.running.kill();
        self.process = serve(self.data.path(), &["--listen", &self.address]);
    }

    pub fn signal(&self, name: &str) {
        self.process.signal(name);
    }

    /// A load generator that will use this broker.
    pub fn loadgen(&self, arguments: &str) -> Loadgen {
        Loadgen::new(&self.address, arguments)
    }
}

fn serve(data: &Path, flags: &[&str]) -> BrokerProcess {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    let binary = BINARY.get_or_init(|| broker_binary(LOADGEN.as_ref()).expect("the broker's binary"));
    let mut command = ringlog_processes::serve(binary, data);
    BrokerProcess::start(command.args(["--cores", "1"]).args(flags)).expect("the broker starts")
}

/// A run of the binary under test; killed when it is dropped.
pub struct Loadgen {
    running: Running,
    folder: TempDir,
}

/// How a run ended.
pub struct Ran {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
    pub result: Option<RunResult>,
}

impl Loadgen {
    pub fn new(address: &str, arguments: &str) -> Loadgen {
        let folder = tempfile::tempdir().expect("a folder");
        let mut command = Command::new(LOADGEN);
        command.args(arguments.split(' ')).args(["--servers", address, "--json"]);
        command.arg(folder.path().join("result.json")).env_remove("RINGLOG_BROKER").stdin(Stdio::null());
        Loadgen { running: Running::spawn(&mut command), folder }
    }

    pub fn signal(&self, name: &str) {
        self.running.signal(name);
    }

    pub fn finish(self) -> Ran {
        let ran = self.running.finish();
        let code = ran.code.expect("it has ended");
        let result = RunResult::read(&self.folder.path().join("result.json")).ok();
        Ran { code, stdout: ran.text().to_owned(), stderr: ran.stderr, result }
    }
}

impl Ran {
    /// The result of a successful run. On a busy machine the generator may be late, which is allowed here.
    pub fn good(self) -> RunResult {
        assert!([0, 3].contains(&self.code), "exit code {}: {}{}", self.code, self.stdout, self.stderr);
        let result = self.result.expect("a result was written");
        assert_eq!(self.code == 3, result.void.is_some());
        assert!(result.complete && result.reason.is_none());
        result
    }

    /// The result of a run that could not be completed.
    pub fn partial(self) -> RunResult {
        assert_eq!(self.code, 1, "{}{}", self.stdout, self.stderr);
        let result = self.result.expect("a partial result was written");
        assert!(!result.complete);
        assert!(result.reason.is_some());
        assert!(self.stdout.contains("PARTIAL"), "{}", self.stdout);
        result
    }
}

/// Sleeps long enough for a run to be in progress.
pub fn a_while() {
    thread::sleep(Duration::from_millis(1500));
}
