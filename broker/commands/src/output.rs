//! Buffered standard output for data. The buffer is written when it is full, and before the command waits for
//! something.
//!
//! Human-readable text is escaped here, as [`ringlog_reactor::say`] escapes messages.

use std::env;
use std::fmt::Display;
use std::future::{Future, poll_fn};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use ringlog_client::{block_on, block_on_timeout};
use ringlog_reactor::escape;
use ringlog_reactor::stdio::Stdout;
use serde::Serialize;

use crate::failure::Failure;

/// Large enough for about a thousand records, so that system calls cost little.
const BUFFER_BYTES: usize = 128 << 10;

/// Colours are used on terminals, unless `NO_COLOR` is set.
pub fn is_coloured(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// The items as one text, with `separator` between them.
pub fn joined(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// A number with its noun, such as "1 member" or "2 members".
pub fn counted(count: usize, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// The width of a column with this title and these cells.
pub fn column_width<'a>(title: &str, cells: impl Iterator<Item = &'a str>) -> usize {
    cells.map(str::len).fold(title.len(), usize::max)
}

/// Buffered standard output.
pub struct Output {
    out: Buffer,
    /// After a failed write, bytes can be missing although the buffer is empty: long texts bypass it.
    has_failed: bool,
}

type Buffer = BufWriter<Stdout>;

impl Output {
    /// Opens standard output. Call it before any change that cannot be undone, because it fails if standard
    /// output is closed.
    pub fn open() -> Result<Output, Failure> {
        let out = Stdout::open().map_err(|error| Failure::output(&error))?;
        Ok(Output { out: BufWriter::with_capacity(BUFFER_BYTES, out), has_failed: false })
    }

    /// Writes with `print`. The bytes may stay in the buffer.
    pub fn write(&mut self, print: impl FnOnce(&mut Buffer) -> io::Result<()>) -> Result<(), Failure> {
        let printed = print(&mut self.out);
        self.has_failed |= printed.is_err();
        printed.map_err(|error| Failure::output(&error))
    }

    /// Writes out the buffer.
    pub fn flush(&mut self) -> Result<(), Failure> {
        self.out.flush().map_err(|error| Failure::output(&error))
    }

    /// Whether standard output has taken all bytes so far.
    pub fn is_complete(&self) -> bool {
        self.out.buffer().is_empty() && !self.has_failed
    }

    /// Prints a human-readable text, with its special characters escaped.
    pub fn print(&mut self, print: impl FnOnce(&mut Vec<u8>) -> io::Result<()>) -> Result<(), Failure> {
        let mut text = Vec::new();
        print(&mut text).map_err(Failure::said)?;
        self.print_escaped(&text)
    }

    fn print_escaped(&mut self, text: &[u8]) -> Result<(), Failure> {
        self.print_raw(|out| out.write_all(escape::lines(&String::from_utf8_lossy(text)).as_bytes()))
    }

    /// Prints this program's own text, which may contain control sequences for the terminal.
    pub fn print_raw(&mut self, print: impl FnOnce(&mut Buffer) -> io::Result<()>) -> Result<(), Failure> {
        self.write(print)?;
        self.flush()
    }

    /// Writes one value as JSON, for users and programs.
    pub fn write_json(&mut self, value: &impl Serialize) -> Result<(), Failure> {
        self.write_json_text(serde_json::to_string_pretty(value))
    }

    fn write_json_text(&mut self, text: serde_json::Result<String>) -> Result<(), Failure> {
        let text = text.map_err(Failure::said)?;
        self.print_raw(|out| writeln!(out, "{}", escape::json(&text)))
    }

    /// Writes a table whose columns line up. Special characters in a cell are escaped.
    pub fn write_table<const N: usize>(
        &mut self,
        head: [&str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) -> Result<(), Failure> {
        self.write_rows(&head, &mut rows.map(Vec::from))
    }

    /// Has no type parameter, so all tables share its code.
    #[inline(never)]
    fn write_rows(
        &mut self,
        head: &[&str],
        rows: &mut dyn Iterator<Item = Vec<String>>,
    ) -> Result<(), Failure> {
        let escaped =
            |row: Vec<String>| Vec::from_iter(row.iter().map(|cell| escape::one_line(cell).into_owned()));
        let titles = Vec::from_iter(head.iter().map(|title| (*title).to_owned()));
        let rows: Vec<_> = [titles].into_iter().chain(rows.map(escaped)).collect();
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
        let widths: Vec<usize> = (0..head.len()).map(width).collect();
        for row in &rows {
            let line: String =
                row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}  ")).collect();
            self.write(|out| writeln!(out, "{}", line.trim_end()))?;
        }
        self.flush()
    }

    /// Waits for `future`. If it is not ready at once, the buffer is written first, so that the reader sees
    /// all records up to now.
    pub fn wait_for<F: Future>(&mut self, future: F) -> Result<F::Output, Failure> {
        block_on(self.flush_while_pending(future))
    }

    /// Like [`Output::wait_for`], but for at most `timeout`. `None` if the time has passed.
    pub fn wait_at_most<F: Future>(
        &mut self,
        timeout: Option<Duration>,
        future: F,
    ) -> Result<Option<F::Output>, Failure> {
        match timeout {
            Some(timeout) => block_on_timeout(timeout, self.flush_while_pending(future)).transpose(),
            None => self.wait_for(future).map(Some),
        }
    }

    async fn flush_while_pending<F: Future>(&mut self, future: F) -> Result<F::Output, Failure> {
        let mut future = pin!(future);
        poll_fn(|context| match future.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => match self.flush() {
                Ok(()) => Poll::Pending,
                Err(failure) => Poll::Ready(Err(failure)),
            },
        })
        .await
    }
}
