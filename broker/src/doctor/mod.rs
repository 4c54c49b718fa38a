//! Checks whether this machine and this data directory can run a broker. Each line says ok, warning or fail,
//! and what to do.
//!
//! `ringlog doctor` prints all lines. `ringlog serve` makes the checks that can fail, and refuses to start
//! with the same messages. Only a problem that prevents a broker from running is a fail; other problems are
//! warnings.

mod folder;
mod hardware;
mod line;
mod machine;
mod neighbours;
mod security;
mod synced_write;

use std::fmt;
use std::io::{self, Write};
use std::path::Path;

use ringlog_broker_base::config::{BrokerConfig, NodeConfig};
use ringlog_reactor::Backend;

pub use line::{Line, Status};
pub use machine::COST_OF_EPOLL;

/// The results of all checks.
#[derive(Clone, Debug)]
pub struct Report {
    lines: Vec<Line>,
}

impl Report {
    /// The lines, in the order of the report.
    pub fn lines(&self) -> &[Line] {
        &self.lines
    }

    /// Whether no check failed.
    pub fn is_fit(&self) -> bool {
        self.lines.iter().all(|line| line.status != Status::Fail)
    }

    /// Prints the report.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub fn print(&self, out: &mut impl Write) -> io::Result<()> {
        self.lines.iter().try_for_each(|line| writeln!(out, "{line}"))
    }
}

/// The failed checks.
#[derive(Clone, Debug, thiserror::Error)]
pub struct Unfit {
    /// The lines of the failed checks.
    pub failures: Vec<Line>,
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a broker cannot run here")?;
        self.failures.iter().try_for_each(|line| write!(f, "\n{line}"))
    }
}

/// Makes all checks, and measures for two seconds how long an fsync takes in `data_dir`. It blocks the
/// calling thread, which must not be a core's, and leaves no files.
pub fn run(data_dir: &Path, io: Backend) -> Report {
    of_machine(&BrokerConfig { data_dir: data_dir.into(), io, ..BrokerConfig::default() }.into())
}

/// The checks that do not depend on listeners.
fn of_machine(config: &NodeConfig) -> Report {
    let (data_dir, io) = (&*config.broker.data_dir, config.broker.io);
    let (cpus, shards) = machine::shards(config);
    let mut lines = machine::lines(io, Some(cpus.len()).filter(|count| *count > 0));
    lines.push(shards);
    lines
        .extend(hardware::Sysfs("/sys".into()).lines(hardware::device_of(&folder::nearest(data_dir)), &cpus));
    lines.extend(folder::lines(data_dir));
    lines.extend(security::folder_line(data_dir));
    let mut report = Report { lines };
    if report.is_fit() {
        report.lines.push(synced_write::line(data_dir, io));
    }
    report
}

/// Makes all checks for a broker with these settings.
pub fn run_for(config: &BrokerConfig) -> Report {
    run_for_node(&config.clone().into())
}

/// Makes all checks for a broker with settings of later versions.
pub fn run_for_node(config: &NodeConfig) -> Report {
    let mut report = of_machine(config);
    report.lines.extend(neighbours::line(config));
    report.lines.extend([security::lines(config), security::file_lines(config)].concat());
    report
}

/// Checks who can reach a broker with these settings, and returns the warnings.
///
/// # Errors
/// If a new folder would be open to other machines.
pub fn refuse_if_open(config: &BrokerConfig) -> Result<Vec<Line>, Unfit> {
    refuse_if_node_is_open(&config.clone().into())
}

/// Checks who can reach a broker with settings of later versions, and returns the warnings.
///
/// # Errors
/// If a new folder would be open to other machines.
pub fn refuse_if_node_is_open(config: &NodeConfig) -> Result<Vec<Line>, Unfit> {
    let lines = security::lines(config).into_iter().chain(security::folder_line(&config.broker.data_dir));
    let (failures, warnings): (Vec<_>, _) =
        lines.filter(|line| line.status != Status::Ok).partition(|line| line.status == Status::Fail);
    if failures.is_empty() { Ok(warnings) } else { Err(Unfit { failures }) }
}

/// Makes only the checks that can fail, without the measurement.
///
/// # Errors
/// The failed checks, with the same messages as in [`run`].
pub fn refuse_if_unfit(data_dir: &Path, io: Backend) -> Result<(), Unfit> {
    let lines = machine::lines(io, None).into_iter().chain(folder::lines(data_dir));
    let failures: Vec<Line> = lines.filter(|line| line.status == Status::Fail).collect();
    if failures.is_empty() { Ok(()) } else { Err(Unfit { failures }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sound_machine_is_fit_and_is_measured() {
        let folder = tempfile::tempdir().unwrap();
        let report = run(&folder.path().join("not/there/yet"), BrokerConfig::default().io);
        assert!(report.is_fit(), "{report:?}");
        assert_eq!(report.lines().last().map(|line| line.what), Some(synced_write::WHAT));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "something was left behind");
    }

    #[test]
    fn a_folder_below_a_file_is_refused_with_the_doctors_words() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        std::fs::write(&file, "").unwrap();
        let report = run(&file.join("data"), Backend::Epoll);
        let refusal = refuse_if_unfit(&file.join("data"), Backend::Epoll).unwrap_err().to_string();
        let failure = report.lines().iter().find(|line| line.status == Status::Fail).unwrap();
        assert!(refusal.contains(&failure.to_string()), "{refusal}");
    }

    #[test]
    fn advice_stands_below_its_line() {
        let line = Line::warning("thing", "is odd", "do this");
        assert_eq!(line.to_string(), "warning  thing: is odd\n         → do this");
    }
}
