//! The signals that ask a process to end.
//!
//! Waiting for them needs a thread but no descriptor, so it works even if no descriptor is left.

use std::io;
use std::process::Command;

use crate::sys;

/// A signal that asks the process to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signal(i32);

impl Signal {
    /// The exit code of a process that this signal ended, as in a shell.
    pub fn exit_code(self) -> u8 {
        u8::try_from(128 + self.0).unwrap_or(u8::MAX)
    }

    /// Ends this process by the signal, so that its parent sees what it would see without a handler: service
    /// managers and shells treat that as a normal stop. Process 1 of a container cannot end like this, and
    /// exits with [`exit_code`](Signal::exit_code).
    pub fn end_process(self) -> ! {
        crate::stdio::flush_error();
        sys::die_of(self.0);
        std::process::exit(self.exit_code().into())
    }

    /// The signal's name.
    pub fn name(self) -> &'static str {
        match self.0 {
            libc::SIGTERM => "SIGTERM",
            libc::SIGINT => "SIGINT",
            libc::SIGHUP => "SIGHUP",
            _ => "a signal",
        }
    }
}

/// SIGTERM, and also SIGINT and SIGHUP unless they are ignored. nohup(1) ignores SIGHUP, and a script ignores
/// SIGINT for a command that it starts with `&`, because Ctrl-C is for the command in the foreground.
fn termination() -> &'static [i32] {
    const ALL: [i32; 4] = [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGTERM];
    match (sys::is_ignored(libc::SIGINT), sys::is_ignored(libc::SIGHUP)) {
        (false, false) => &ALL[..3],
        (false, true) => &ALL[..2],
        (true, false) => &ALL[2..],
        (true, true) => &ALL[1..2],
    }
}

/// Blocks SIGTERM, SIGINT and SIGHUP in this thread and in all threads it starts later, so that only
/// [`wait_for_termination`] receives them. Call it first in `main`. If SIGINT or SIGHUP was ignored at the
/// start, it stays ignored.
///
/// # Errors
/// The errors of pthread_sigmask(3).
pub fn block_termination() -> io::Result<()> {
    sys::block_signals(termination()).map(drop)
}

/// Unblocks the signals of [`block_termination`] in a child process, which would otherwise inherit the mask.
pub fn unblock_in(command: &mut Command) {
    sys::unblock_signals_in(command);
}

/// Blocks the calling thread, which must not be a core's, until one of these signals arrives. Each call takes
/// one signal.
///
/// # Errors
/// The errors of sigwaitinfo(2).
pub fn wait_for_termination() -> io::Result<Signal> {
    sys::wait_for_signal(termination()).map(Signal)
}

/// Whether one of these signals has arrived, and [`wait_for_termination`] would return at once.
pub fn is_termination_pending() -> bool {
    sys::is_pending(termination())
}

/// Ignores two signals by which a write can end or stop the whole process. SIGXFSZ comes at the limit of a
/// file's size; the write then fails with `EFBIG`. SIGTTOU comes if a background process writes to its
/// terminal; the write then succeeds. Call it early in `main`. Rust's runtime already ignores SIGPIPE.
pub fn outlive_writes() {
    sys::ignore(libc::SIGXFSZ);
    sys::ignore(libc::SIGTTOU);
}
