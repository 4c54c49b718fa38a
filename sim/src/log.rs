//! Adds the log lines of the brokers, and what the clients saw, to the events of a run.

use std::io;

use ringlog_reactor::marks;
use tracing_subscriber::EnvFilter;

/// From now on, each log line that matches `filter` becomes an event of the machine that wrote it.
pub fn add_to_events(filter: &str) {
    let lines = tracing_subscriber::fmt().with_env_filter(EnvFilter::new(filter));
    lines.without_time().with_ansi(false).with_writer(|| Events).init();
}

struct Events;

impl io::Write for Events {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        marks::note(String::from_utf8_lossy(line).trim());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
