//! A broker in a process of its own.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::{env, fs, io};

use crate::running::{Running, code_of, follow};
use crate::waiting::{next_of, patiently};

/// The command for a broker that listens only on one free port, unless further flags say otherwise. Of the
/// user's variables, only `RINGLOG_IO` applies to it.
pub fn serve(binary: &Path, data: &Path) -> Command {
    let mut command = Command::new(binary);
    for (name, _) in env::vars_os() {
        if name.to_string_lossy().starts_with("RINGLOG_") && name != "RINGLOG_IO" {
            command.env_remove(name);
        }
    }
    command.args(["serve", "--data"]).arg(data).stdin(Stdio::null());
    command.env("RINGLOG_LISTEN", "127.0.0.1:0");
    command.env("RINGLOG_KAFKA_LISTEN", "none").env("RINGLOG_ADMIN_LISTEN", "none");
    command
}

/// A running broker, which is killed when this is dropped.
pub struct BrokerProcess {
    /// The process.
    pub running: Running,
    log: Receiver<String>,
    /// Where the broker listens for clients.
    pub address: SocketAddr,
    /// The log line that says that the broker is ready.
    pub ready: String,
    /// The log lines before the `ready` line.
    pub said: String,
}

impl BrokerProcess {
    /// Runs a command line of `ringlog serve`, and waits until the broker is ready.
    ///
    /// # Errors
    /// If the broker ends or hangs before it is ready. The error has its log.
    pub fn start(command: &mut Command) -> io::Result<BrokerProcess> {
        let mut running = Running { child: command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()? };
        let log = follow(running.child.stderr.take().expect("standard error is piped"));
        let mut said = String::new();
        let ready = loop {
            let next = patiently(|wait| match log.recv_timeout(wait) {
                Err(RecvTimeoutError::Timeout) => None,
                next => Some(next),
            });
            match next {
                Some(Ok(line)) if line.contains("ready: ") => break line,
                Some(Ok(line)) => said = said + &line + "\n",
                Some(Err(_)) => {
                    return Err(io::Error::other(format!("the broker has ended; it said: {said}")));
                }
                None => return Err(io::Error::other(format!("the broker is not ready; it said: {said}"))),
            }
        };
        let address = ready.split("listening on ").nth(1).and_then(|rest| rest.split(',').next());
        let address = address.and_then(|address| address.parse().ok());
        let address = address.ok_or_else(|| io::Error::other(format!("no address in the line: {ready}")))?;
        Ok(BrokerProcess { running, log, address, ready, said })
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
        let status = fs::read_to_string(path).expect("it is running");
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("a process has a size");
        let kib: u64 = line.split_whitespace().nth(1).and_then(|kib| kib.parse().ok()).expect("a number");
        kib << 10
    }
}
