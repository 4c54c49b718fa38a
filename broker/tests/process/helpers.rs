//! Starts the binary, gives it input and collects its output. It ends all processes it started.

use std::net::{SocketAddr, TcpListener};
use std::ops::Deref;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use ringlog_processes::{BrokerProcess, take_signals};
pub use ringlog_processes::{
    PATIENCE, Ran, Running, folder, folder_on_disk, next_of, patiently, run, run_with_input,
};

/// A free port that no other test gets. The kernel gives ports from 32,768 on to any socket, also directly
/// after they were free, so these are lower. Two runs of the tests at a time begin at different ports.
pub fn free_port() -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id() % 24 * 500;
    let next = || 20_000 + ((first + TAKEN.fetch_add(1, Ordering::Relaxed)) % 12_000) as u16;
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    std::iter::repeat_with(next).take(12_000).find(is_free).expect("a free port")
}

/// A free port on the loopback address.
pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// The binary under test, without environment variables that affect it.
pub fn ringlog() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlog"));
    command.env_remove("RINGLOG_BROKER").env_remove("RINGLOG_LOG").stdin(Stdio::null());
    command.env_remove("RINGLOG_LISTEN");
    // Commands do not wait for a broker, because a test knows whether its broker runs.
    command.env("RINGLOG_CONNECT_TIMEOUT", "0");
    // Brokers of several tests run at the same time.
    command
        .env("RINGLOG_KAFKA_LISTEN", "none")
        .env("RINGLOG_ADMIN_LISTEN", "127.0.0.1:0")
        .env_remove("RINGLOG_ADMIN");
    command
}

/// A running broker, and the commands that use it. The broker is killed when this is dropped.
pub struct Broker(BrokerProcess);

impl Deref for Broker {
    type Target = BrokerProcess;

    fn deref(&self) -> &BrokerProcess {
        &self.0
    }
}

impl Broker {
    /// Starts a broker on a free port, with this data directory.
    pub fn start(data: &Path) -> Broker {
        Broker::start_with(data, &["--cores", "2"])
    }

    /// Starts a broker with more flags.
    pub fn start_with(data: &Path, flags: &[&str]) -> Broker {
        let mut command = ringlog();
        command.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(data).args(flags);
        Broker::spawn(&mut command)
    }

    /// Starts a broker at the address of an earlier one.
    pub fn start_again(data: &Path, address: SocketAddr) -> Broker {
        let mut command = ringlog();
        command.args(["serve", "--cores", "2", "--listen", &address.to_string(), "--data"]).arg(data);
        Broker::spawn(&mut command)
    }

    /// Starts a broker with this command line.
    pub fn spawn(command: &mut Command) -> Broker {
        take_signals();
        Broker(BrokerProcess::start(command).unwrap_or_else(|error| panic!("{error}")))
    }

    /// A command line for a client of this broker.
    pub fn ringlog(&self, arguments: &[&str]) -> Command {
        let mut command = ringlog();
        command.env("RINGLOG_BROKER", self.address.to_string()).args(arguments);
        command
    }

    /// Runs a client command, which must succeed.
    pub fn run(&self, arguments: &[&str]) -> Ran {
        run(&mut self.ringlog(arguments)).ok()
    }

    /// Runs a client command with input, which must succeed.
    pub fn run_with_input(&self, arguments: &[&str], input: impl AsRef<[u8]>) -> Ran {
        run_with_input(&mut self.ringlog(arguments), input.as_ref()).ok()
    }

    /// Creates a topic.
    pub fn create_topic(&self, name: &str, partitions: u32) {
        self.run(&["topic", "create", name, "--partitions", &partitions.to_string()]);
    }

    /// Kills the broker with SIGKILL, so that it can write nothing more.
    pub fn kill(self) {
        drop(self);
    }

    /// Stops the broker with a signal. Returns its exit code and its last log lines.
    pub fn stop_by(self, signal: &str) -> (Option<i32>, String) {
        self.0.stop_by(signal)
    }
}

/// Different lines of text, some of them unusual.
pub fn many_lines(count: usize) -> String {
    (0..count).map(|n| format!("key-{}:line {n} {}\n", n % 997, "x".repeat(n % 61))).collect()
}
