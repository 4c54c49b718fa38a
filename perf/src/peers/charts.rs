//! Draws two charts from the results of the comparison: latency by percentile, and latency by load.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use ringlog_reactor::print_line;
use ringlog_reactor::units::grouped;

use super::case::Case;
use super::class::Class;
use super::contender::is_peer;
use super::plot::{Plot, Point, Series};
use super::results::{self, Line, one_in};
use crate::failure::Failure;

#[derive(Args, Debug)]
pub struct Options {
    /// The results of `peers`, with the cases `rate` and `loads`; the last ones are drawn
    #[arg(long, default_value = results::FILE)]
    results: PathBuf,
    /// The ack class to draw
    #[arg(long, value_enum, default_value_t = Class::Flushed)]
    class: Class,
    /// The folder for latency-by-percentile.svg and latency-by-load.svg
    #[arg(long, default_value = "perf/results")]
    out: PathBuf,
}

/// Writes both charts.
pub fn run(options: &Options) -> Result<(), Failure> {
    let (lines, class) = (results::read(&options.results)?, options.class);
    let last = |case| {
        last_of(&lines, class, case).ok_or_else(|| {
            let (file, class) = (options.results.display(), class.name());
            format!("{file} lacks an open loop: run `peers --class {class} --case eight,rate,loads`")
        })
    };
    let (at_one_rate, at_all_rates) = (last(Case::Rate)?, last(Case::Loads)?);
    write(&options.out.join("latency-by-percentile.svg"), &by_percentile(&at_one_rate, class))?;
    write(&options.out.join("latency-by-load.svg"), &by_load(&at_all_rates, class))
}

/// The lines of the last command that has measured this case. Only those can be compared with each other.
fn last_of(lines: &[Line], class: Class, case: Case) -> Option<Vec<&Line>> {
    let of_case = lines.iter().filter(|line| {
        line.class == class.name() && line.case == case.title() && line.offered_per_second.is_some()
    });
    let at = &of_case.clone().next_back()?.at;
    Some(of_case.filter(|line| line.at == *at).collect())
}

fn by_percentile(lines: &[&Line], class: Class) -> Plot {
    let rate = grouped(lines[0].offered_per_second.unwrap_or_default() as u64);
    Plot {
        title: format!("Latency by percentile, at {rate} records a second"),
        notes: notes(lines, class),
        x_title: "percentile",
        y_title: "time until the acknowledgement",
        x_ticks: [50.0, 90.0, 99.0, 99.9, 99.99]
            .map(|percent| (one_in(percent), format!("{percent} %")))
            .into(),
        series: series(lines, |line| {
            line.percentiles_us.iter().map(|(percent, us)| (one_in(*percent), *us)).collect()
        }),
    }
}

fn by_load(lines: &[&Line], class: Class) -> Plot {
    let mut rates: Vec<f64> = lines.iter().filter_map(|line| line.offered_per_second).collect();
    rates.dedup();
    let p99 = |line: &Line| {
        let (_, us) = line.percentiles_us.iter().find(|(percent, _)| *percent == 99.0)?;
        line.kept_up.then_some((line.offered_per_second?, *us))
    };
    Plot {
        title: "Latency by load; a line ends at the last rate that its broker has reached".to_owned(),
        notes: notes(lines, class),
        x_title: "records a second",
        y_title: "time until the acknowledgement, p99",
        x_ticks: rates.into_iter().map(|rate| (rate, grouped(rate as u64))).collect(),
        series: series(lines, |line| p99(line).into_iter().collect()),
    }
}

fn notes(lines: &[&Line], class: Class) -> Vec<String> {
    let promise = match class {
        Class::Memory => "in memory",
        Class::Flushed => "on stable storage (fsync)",
    };
    let load =
        format!("8 producers, records of 1 KiB, {promise} before the acknowledgement. Lower is better.");
    let mut notes = vec![load, lines[0].machine.line()];
    if lines.iter().any(|line| line.void) {
        notes.push("Hollow points include delays of the load generator itself.".to_owned());
    }
    notes
}

/// A series for each contender, with the points of all its lines.
fn series(lines: &[&Line], points: impl Fn(&Line) -> Vec<(f64, f64)>) -> Vec<Series> {
    let mut all: Vec<Series> = Vec::new();
    for line in lines {
        let name = &line.contender;
        let points = points(line).into_iter().map(|(x, us)| Point { x, us, is_hollow: line.void });
        match all.iter_mut().find(|series| series.name == *name) {
            Some(series) => series.points.extend(points),
            None => {
                all.push(Series { name: name.clone(), is_dashed: is_peer(name), points: points.collect() })
            }
        }
    }
    all
}

fn write(path: &Path, plot: &Plot) -> Result<(), Failure> {
    fs::write(path, plot.svg()).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    print_line!("{}", path.display());
    Ok(())
}
