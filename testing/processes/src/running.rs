//! Runs a program, gives it input and collects its output. Failures are panics, as tests need them.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Once};
use std::thread;

use signal_hook::consts::{SIGHUP, SIGINT};

use crate::waiting::patiently;

/// The exit code of a process, as in a shell: 128 plus its number if a signal has ended it.
pub(crate) fn code_of(status: ExitStatus) -> Option<i32> {
    status.code().or(status.signal().map(|signal| 128 + signal))
}

/// The exit code and output of a finished process.
pub struct Ran {
    /// The exit code, as in a shell.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: Vec<u8>,
    /// Standard error.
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

/// Makes the programs that tests start begin with the default signal actions. A shell ignores SIGINT for
/// background jobs, and nohup(1) ignores SIGHUP. The programs would inherit that.
pub fn take_signals() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let flag = || Arc::new(AtomicBool::new(true));
        let taken = signal_hook::flag::register_conditional_shutdown(SIGINT, 130, flag());
        taken.and_then(|_| signal_hook::flag::register(SIGHUP, flag())).expect("signals can be handled");
    });
}

/// A running process, which is killed when this is dropped.
pub struct Running {
    /// The process.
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
        let status = patiently(|_| self.child.try_wait().expect("a child can be waited for"));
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

    /// Kills the process with SIGKILL, if it still runs, and waits for its end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// The lines of the process's standard output, as they arrive.
    pub fn lines(&mut self) -> Receiver<String> {
        follow(self.child.stdout.take().expect("standard output is piped and not taken yet"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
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

/// The lines of a stream, as they arrive.
pub(crate) fn follow(stream: impl Read + Send + 'static) -> Receiver<String> {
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
