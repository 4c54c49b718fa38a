//! The standard streams of the process: descriptors 0, 1 and 2, in any state.
//!
//! Invariants:
//! - Nothing here panics, even if a stream is closed, full, or not read.
//! - Standard output is for data: every byte is written, or the caller gets an error. In the same way, only a
//!   real end of file ends standard input. (`std::io` treats a closed or wrongly opened descriptor as
//!   `/dev/null`.)
//! - Standard error is for messages: if it cannot be written, lines are dropped and counted. Nothing waits
//!   for it longer than [`ERROR_WITHIN`], and [`log_line`] does not wait at all.
//!
//! Tested by `a_log_that_is_full_or_closed_does_not_concern_a_broker`,
//! `a_command_that_cannot_print_its_result_fails_and_says_so`, `input_that_cannot_be_read_is_no_empty_input`
//! and `a_log_that_is_stuck_holds_up_neither_requests_nor_the_stop`.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Mutex;
use std::time::Duration;

use crate::lines::{LineQueue, unpoisoned};
use crate::{sys, threads};

/// The longest wait for standard error, so that a stopped terminal or an unread pipe cannot block the
/// process.
pub const ERROR_WITHIN: Duration = Duration::from_secs(2);

const INPUT: i32 = 0;
const OUTPUT: i32 = 1;
const ERROR: i32 = 2;

/// Lines for standard error.
static ERROR_LINES: LineQueue = LineQueue::new();
/// The first failure of [`print_line`].
static OUTPUT_FAILURE: Mutex<Option<io::Error>> = Mutex::new(None);

/// Standard output without a buffer. [`Stdout::open`] fails if it was closed at the start of the process.
#[derive(Debug)]
pub struct Stdout(());

impl Stdout {
    /// Opens standard output.
    ///
    /// # Errors
    /// If it was closed at the start of the process.
    pub fn open() -> io::Result<Stdout> {
        open_at_start(OUTPUT).map(|()| Stdout(()))
    }
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        patiently(OUTPUT, libc::POLLOUT, || sys::write(OUTPUT, bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Standard input without a buffer. [`Stdin::open`] fails if it was closed at the start of the process.
#[derive(Debug)]
pub struct Stdin(());

impl Stdin {
    /// Opens standard input.
    ///
    /// # Errors
    /// If it was closed at the start of the process.
    pub fn open() -> io::Result<Stdin> {
        open_at_start(INPUT).map(|()| Stdin(()))
    }
}

impl Read for Stdin {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        patiently(INPUT, libc::POLLIN, || sys::read(INPUT, buffer))
    }
}

fn open_at_start(stream: i32) -> io::Result<()> {
    if sys::was_closed_at_start(stream) {
        return Err(io::Error::other("it is closed"));
    }
    Ok(())
}

/// Repeats a call until the stream is ready. Another process may have made the stream non-blocking, because
/// this flag belongs to the open file and not to the descriptor.
fn patiently(
    stream: i32,
    event: libc::c_short,
    mut call: impl FnMut() -> io::Result<usize>,
) -> io::Result<usize> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => sys::wait_until_ready(stream, event)?,
            done => return done,
        }
    }
}

/// Blocks the thread until the reader of standard output has closed it: the other end of a pipe or socket, or
/// a terminal. If it is a file, this never returns.
///
/// # Errors
/// The errors of poll(2).
pub fn wait_until_output_closes() -> io::Result<()> {
    sys::wait_until_ready(OUTPUT, 0)
}

/// Queues a line, with its line feed, for standard error. It never waits, so it can be used on a core's
/// thread. If the queue is full, the line is dropped and counted.
pub fn log_line(line: &[u8]) {
    ERROR_LINES.push(line, start_writer);
}

/// Waits until all lines of earlier [`log_line`] calls are written or dropped, for at most [`ERROR_WITHIN`].
pub fn flush_error() {
    ERROR_LINES.wait_until_settled(ERROR_WITHIN);
}

/// Writes a line to standard error, after the waiting log lines. Waits for at most [`ERROR_WITHIN`]; then the
/// line is lost. Special characters are [escaped](crate::escape::lines). See [`say!`](crate::say).
pub fn say(words: fmt::Arguments<'_>) {
    log_line(crate::escape::lines(&format!("{words}\n")).as_bytes());
    flush_error();
}

/// Like `eprintln!`, but never panics or blocks for long.
#[macro_export]
macro_rules! say {
    ($($words:tt)*) => { $crate::stdio::say(format_args!($($words)*)) };
}

/// Writes a line to standard output. After the first failure, which [`output_failure`] returns, all lines are
/// dropped. See [`print_line!`](crate::print_line).
pub fn print_line(words: fmt::Arguments<'_>) {
    let mut failure = unpoisoned(OUTPUT_FAILURE.lock());
    if failure.is_none() {
        let line = format!("{words}\n");
        *failure = Stdout::open().and_then(|mut output| output.write_all(line.as_bytes())).err();
    }
}

/// Like `println!`, but never panics. Call [`output_failure`](crate::stdio::output_failure) at the end of the
/// program.
#[macro_export]
macro_rules! print_line {
    ($($words:tt)*) => { $crate::stdio::print_line(format_args!($($words)*)) };
}

/// Why a line of [`print_line()`] was not written. A reader that closes its end early (`… | head -1`) is not
/// a failure.
pub fn output_failure() -> Option<io::Error> {
    let failure = unpoisoned(OUTPUT_FAILURE.lock()).take();
    failure.filter(|error| error.kind() != io::ErrorKind::BrokenPipe)
}

fn start_writer() -> io::Result<()> {
    // All signals are blocked, so that this thread never handles a signal meant for the threads that wait for
    // it.
    sys::with_signals_blocked(|| {
        threads::start("stderr", || {
            ERROR_LINES.write_all(|bytes| patiently(ERROR, libc::POLLOUT, || sys::write(ERROR, bytes)))
        })
    })
}
