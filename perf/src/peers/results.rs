//! The file of results: a JSON line for each broker, case and rate.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

use ringlog_loadgen::result::merge;
use serde::{Deserialize, Serialize};

use super::measured::{Comparison, Measured, Runs, percentile_us};
use crate::failure::Failure;
use crate::machine::Machine;

/// The default file.
pub const FILE: &str = "perf/results/peers.jsonl";
const PERCENTILES: [f64; 12] = [50.0, 80.0, 90.0, 95.0, 98.0, 99.0, 99.5, 99.8, 99.9, 99.95, 99.98, 99.99];

/// A line of the file. Lines of earlier versions lack the fields with defaults.
#[derive(Serialize, Deserialize)]
pub struct Line {
    /// When the command began. All its lines have the same time.
    pub at: String,
    pub machine: Machine,
    pub class: String,
    pub case: String,
    pub contender: String,
    /// The rate of an open loop.
    pub offered_per_second: Option<f64>,
    /// Whether the broker has reached that rate.
    #[serde(default)]
    pub kept_up: bool,
    /// Whether the generator itself was too late in a run.
    #[serde(default)]
    pub void: bool,
    /// Percentiles and their latencies, of the records of all runs together.
    #[serde(default)]
    pub percentiles_us: Vec<(f64, f64)>,
    #[serde(skip_deserializing)]
    runs: Vec<Measured>,
}

/// Writes the lines of one command.
pub struct Results {
    at: String,
    machine: Machine,
    path: PathBuf,
}

impl Results {
    pub fn new(machine: Machine, path: &Path) -> Results {
        Results { at: jiff::Timestamp::now().to_string(), machine, path: path.to_path_buf() }
    }

    pub fn append(&self, comparison: &Comparison) -> Result<(), Failure> {
        if let Some(folder) = self.path.parent() {
            fs::create_dir_all(folder)?;
        }
        let mut file = OpenOptions::new().create(true).append(true).open(&self.path)?;
        for runs in &comparison.all {
            let line = Line {
                at: self.at.clone(),
                machine: self.machine.clone(),
                class: comparison.class.name().to_owned(),
                case: comparison.case.title().to_owned(),
                contender: runs.name.to_owned(),
                offered_per_second: comparison.rate,
                kept_up: runs.kept_up(comparison.rate),
                void: runs.is_void(),
                percentiles_us: percentiles_us(runs)?,
                runs: runs.runs.clone(),
            };
            writeln!(file, "{}", serde_json::to_string(&line)?)?;
        }
        Ok(())
    }
}

/// Reads all lines of a file.
pub fn read(path: &Path) -> Result<Vec<Line>, Failure> {
    let name = path.display();
    let text = fs::read_to_string(path).map_err(|error| format!("cannot read {name}: {error}"))?;
    let parse = |(number, line)| {
        serde_json::from_str(line)
            .map_err(|error| format!("line {number} of {name} is not a result of `peers`: {error}").into())
    };
    (1..).zip(text.lines()).map(parse).collect()
}

/// The percentiles for which there are enough records: p99.9 needs a thousand.
fn percentiles_us(runs: &Runs) -> Result<Vec<(f64, f64)>, Failure> {
    let all = merge(runs.runs.iter().map(|run| &run.latency))?.ok_or("a broker has no runs")?;
    let known = PERCENTILES.into_iter().filter(|percent| all.len() as f64 >= one_in(*percent).round());
    Ok(known.map(|percent| (percent, percentile_us(&all, percent))).collect())
}

/// One of this many records is slower than the percentile.
pub fn one_in(percent: f64) -> f64 {
    100.0 / (100.0 - percent)
}
