//! Starts the binary, gives it input and collects its output. It ends all processes it started.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Once};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGHUP, SIGINT};
use tempfile::TempDir;

/// Far above the normal time of any step, so that only a hang reaches it.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A free port that no other test gets. The kernel gives ports from 32,768 on to any socket, also directly
/// after they were free, so these are lower. Two runs of the tests at a time begin at different ones.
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

/// Calls `look` repeatedly, each time with a short limit, until it returns something or the time is up. If
/// the whole machine is paused, only one call fails and not the whole wait.
pub fn patiently<T>(mut look: impl FnMut(Duration) -> Option<T>) -> Option<T> {
    const LOOK: Duration = Duration::from_millis(20);
    (0..PATIENCE.as_millis() / LOOK.as_millis()).find_map(|_| look(LOOK))
}

/// The next message; `None` if all senders are dropped.
///
/// # Panics If no message comes, with this text.
pub fn next_of<T>(messages: &Receiver<T>, otherwise: impl FnOnce() -> String) -> Option<T> {
    let next = patiently(|wait| match messages.recv_timeout(wait) {
        Ok(message) => Some(Some(message)),
        Err(RecvTimeoutError::Disconnected) => Some(None),
        Err(RecvTimeoutError::Timeout) => None,
    });
    next.unwrap_or_else(|| panic!("{}", otherwise()))
}

/// The binary under test, without environment variables that affect it.
pub fn ringlog() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlog"));
    command.env_remove("RINGLOG_BROKER").env_remove("RINGLOG_LOG").stdin(Stdio::null());
    command.env_remove("RINGLOG_LISTEN");
    // A test knows whether its broker runs.
    command.env("RINGLOG_CONNECT_TIMEOUT", "0");
    // Brokers of several tests run at the same time.
    command
        .env("RINGLOG_KAFKA_LISTEN", "none")
        .env("RINGLOG_ADMIN_LISTEN", "127.0.0.1:0")
        .env_remove("RINGLOG_ADMIN");
    command
}

/// The exit code of a process, as in a shell: 128 plus its number if a signal has ended it.
pub fn code_of(status: ExitStatus) -> Option<i32> {
    status.code().or(status.signal().map(|signal| 128 + signal))
}

/// A folder that is removed after the test.
pub fn folder() -> TempDir {
    tempfile::tempdir().expect("a temporary folder can be made")
}

/// The exit code and output of a finished process.
pub struct Ran {
    pub code: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: String,
}

impl Ran {
    /// Standard output, which must be text.
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.stdout).expect("this output is text")
    }

    /// The last line on standard error.
    pub fn last_words(&self) -> &str {
        self.stderr.lines().last().unwrap_or_default()
    }

    /// Fails the test unless the exit code is 0.
    pub fn ok(self) -> Ran {
        assert_eq!(self.code, Some(0), "it said: {}", self.stderr);
        self
    }

    /// Fails the test unless the process ended with this exit code.
    pub fn code(self, code: i32) -> Ran {
        assert_eq!(self.code, Some(code), "it said: {}", self.stderr);
        self
    }
}

impl From<Output> for Ran {
    fn from(output: Output) -> Ran {
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        Ran { code: code_of(output.status), stdout: output.stdout, stderr }
    }
}

/// Runs a command until it ends.
pub fn run(command: &mut Command) -> Ran {
    Running::spawn(command).finish()
}

/// Runs a command with this standard input until it ends.
pub fn run_with_input(command: &mut Command, input: &[u8]) -> Ran {
    let mut running = Running::spawn(command.stdin(Stdio::piped()));
    let mut stdin = running.child.stdin.take().expect("it is piped");
    let input = input.to_vec();
    let feeder = thread::spawn(move || {
        // The process may end before it has read everything. The test decides whether that is right.
        let _ = stdin.write_all(&input);
    });
    let ran = running.finish();
    feeder.join().expect("writing does not panic");
    ran
}

/// The programs of the tests begin with the usual effect of signals. A shell ignores SIGINT for what runs in
/// its background, and nohup(1) ignores SIGHUP. The programs would leave that so.
fn take_signals() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let flag = || Arc::new(AtomicBool::new(true));
        let taken = signal_hook::flag::register_conditional_shutdown(SIGINT, 130, flag());
        taken.and_then(|_| signal_hook::flag::register(SIGHUP, flag())).expect("signals can be handled");
    });
}

/// A running process, which is killed when this is dropped.
pub struct Running {
    pub child: Child,
}

impl Running {
    /// Starts a process with its output connected to pipes.
    pub fn spawn(command: &mut Command) -> Running {
        take_signals();
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        Running { child: child.expect("the binary starts") }
    }

    /// Waits until the process ends. A process that does not end fails the test.
    pub fn finish(mut self) -> Ran {
        let stdout = drain(self.child.stdout.take());
        let stderr = drain(self.child.stderr.take());
        let status = patiently(|wait| {
            let status = self.child.try_wait().expect("a child can be waited for");
            if status.is_none() {
                thread::sleep(wait / 4);
            }
            status
        });
        if status.is_none() {
            let _ = self.child.kill();
        }
        let stdout = stdout.join().expect("reading does not panic");
        let stderr = String::from_utf8_lossy(&stderr.join().expect("reading does not panic")).into_owned();
        let status = status.unwrap_or_else(|| panic!("it did not end; it said: {stderr}"));
        Ran { code: code_of(status), stdout, stderr }
    }

    /// Sends a signal, by name.
    pub fn signal(&self, name: &str) {
        let status = Command::new("sh").arg("-c").arg(format!("kill -{name} {}", self.child.id())).status();
        assert!(status.expect("a shell runs").success());
    }

    /// Sends a signal to a process that may have ended.
    pub fn signal_if_alive(&self, name: &str) {
        let kill = format!("kill -{name} {} 2>/dev/null; true", self.child.id());
        Command::new("sh").arg("-c").arg(kill).status().expect("a shell runs");
    }

    /// The lines of its standard output, as they arrive.
    pub fn lines(&mut self) -> Receiver<String> {
        follow(self.child.stdout.take().expect("standard output is piped and not taken yet"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn drain(stream: Option<impl Read + Send + 'static>) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut stream) = stream {
            stream.read_to_end(&mut bytes).expect("a pipe can be read");
        }
        bytes
    })
}

fn follow(stream: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, receiver) = channel();
    thread::spawn(move || {
        for line in BufReader::new(stream).lines() {
            // The receiver is dropped. The lines are still read, so that a full pipe does not block the
            // process.
            let _ = sender.send(line.expect("output is text"));
        }
    });
    receiver
}

/// A running broker, which is killed when this is dropped.
pub struct Broker {
    running: Running,
    log: Receiver<String>,
    pub address: SocketAddr,
    /// The log line that says the broker is ready.
    pub ready: String,
    /// The lines before it.
    pub said: String,
}

impl Broker {
    /// Starts a broker on a free port, with this data folder.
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
        let mut running = Running::spawn(command);
        let log = follow(running.child.stderr.take().expect("standard error is piped"));
        let mut said = String::new();
        let ready = loop {
            match next_of(&log, || format!("the broker is not ready; it said: {said}")) {
                Some(line) if line.contains("ready: ") => break line,
                Some(line) => said = said + &line + "\n",
                None => panic!("the broker has ended; it said: {said}"),
            }
        };
        let address = ready.split("listening on ").nth(1).and_then(|rest| rest.split(',').next());
        let address = address.and_then(|address| address.parse().ok());
        Broker { running, log, address: address.expect("the ready line has the address"), ready, said }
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
    pub fn kill(mut self) {
        self.running.child.kill().expect("a child can be killed");
        self.running.child.wait().expect("a child can be waited for");
    }

    /// Sends a signal, by name.
    pub fn signal(&self, name: &str) {
        self.running.signal(name);
    }

    /// Stops the broker with a signal. Returns its exit code and its last log lines.
    pub fn stop_by(mut self, signal: &str) -> (Option<i32>, String) {
        self.running.signal(signal);
        let mut said = String::new();
        // Standard error ends together with the process.
        while let Some(line) = next_of(&self.log, || format!("it does not stop; it said: {said}")) {
            said = said + &line + "\n";
        }
        (code_of(self.running.child.wait().expect("a child can be waited for")), said)
    }

    /// The resident memory of the process, in bytes.
    pub fn resident_bytes(&self) -> u64 {
        let path = format!("/proc/{}/status", self.running.child.id());
        let status = std::fs::read_to_string(path).expect("it is running");
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("a process has a size");
        let kib: u64 = line.split_whitespace().nth(1).and_then(|kib| kib.parse().ok()).expect("a number");
        kib << 10
    }
}

/// Different lines of text, some of them unusual.
pub fn many_lines(count: usize) -> String {
    (0..count).map(|n| format!("key-{}:line {n} {}\n", n % 997, "x".repeat(n % 61))).collect()
}
