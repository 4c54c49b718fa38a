//! The command line. Results go to standard output, progress to standard error.

use std::ops::{ControlFlow, Range};
use std::process::ExitCode;
use std::str::FromStr;
use std::time::{Duration, Instant};

use clap::{Args, Parser, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};
use ringlog_reactor::{print_line, say, stdio};

use crate::ci;
use crate::controls;
use crate::coverage::is_good;
use crate::log;
use crate::mutant::{Finder, Mutant};
use crate::mutants;
use crate::plan::Incident;
use crate::plans::draw::draw;
use crate::report;
use crate::run::{Order, RunOutcome};
use crate::swarm;

/// A run or a check has failed.
const FAILED: u8 = 1;

const AFTER_HELP: &str = "\
Exit codes:
  0  no failure was found
  1  an invariant is broken, a mutant or a control was not found, or a rare state was never reached
  2  the command line is invalid

Examples:
  cargo run --release -p ringlog-sim -- --seed 7                one run, and its rare states
  cargo run --release -p ringlog-sim -- --seeds 1..200          a range, without its end
  cargo run --release -p ringlog-sim -- --minutes 60            new seeds for an hour
  cargo run --release -p ringlog-sim -- controls                shows that every checker can fail
  cargo run --release -p ringlog-sim --features mutants -- mutants   shows that the mutants are found

docs/testing.md explains how to read a failure.";

/// Runs whole brokers and their clients in a simulation with faults, and checks the results
#[derive(Parser)]
#[command(name = "ringlog-sim", version, max_term_width = 110, arg_required_else_help = true, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: RunArgs,
    /// Number of threads; each does its own runs [default: one for each CPU]
    #[arg(long, global = true, value_name = "N")]
    jobs: Option<usize>,
}

#[derive(Args)]
struct RunArgs {
    /// Run this seed
    #[arg(long, value_name = "N", conflicts_with_all = ["seeds", "minutes"])]
    seed: Option<u64>,
    /// Run a range of seeds, without its end
    #[arg(long, value_name = "A..B", conflicts_with = "minutes")]
    seeds: Option<Seeds>,
    /// Run new seeds for this many minutes
    #[arg(long, value_name = "M")]
    minutes: Option<f64>,
    /// Run each seed twice, and compare the traces
    #[arg(long)]
    twice: bool,
    /// Run only the seeds that have a cluster of several brokers
    #[arg(long)]
    clusters: bool,
    /// Run only the seeds that have services: a consumer group whose members come and go
    #[arg(long)]
    services: bool,
    /// Run only the seeds that have a queue with workers and scheduled records
    #[arg(long)]
    queues: bool,
    /// Run only the seeds whose cluster has this incident
    #[arg(long, value_name = "NAME")]
    incident: Option<Incident>,
    /// Give every seed that incident, and leave out the faults before it: much faster
    #[arg(long, requires = "incident")]
    bare: bool,
    /// Switch a mutant on (needs --features mutants)
    #[arg(long, value_name = "NAME", value_parser = parse_mutant)]
    mutant: Option<&'static Mutant>,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
    /// Print how often each rare state was reached; always printed for a single seed
    #[arg(long)]
    reached: bool,
    /// Print this many of the last events of a failed run
    #[arg(long, value_name = "N", default_value_t = swarm::EVENTS)]
    events: usize,
    /// Add the brokers' log to these events, such as `info`; `info,history=debug` also adds what clients saw
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Switch on each mutant in turn, and print how many seeds found it
    Mutants {
        /// Seeds to run for each mutant, without the end
        #[arg(long, value_name = "A..B", default_value = "1..51")]
        seeds: Seeds,
        /// Run only this mutant
        #[arg(long, value_name = "NAME", value_parser = parse_mutant)]
        only: Option<&'static Mutant>,
    },
    /// Change one thing in a correct history, and check that its checker finds it
    Controls {
        /// The first seed to try
        #[arg(long, value_name = "N", default_value_t = 1)]
        seed: u64,
    },
    /// Run what every change must pass: past failures, twenty seeds twice, one mutant, new seeds
    Ci {
        /// Time budget in seconds
        #[arg(long, value_name = "S", default_value_t = 240)]
        budget: u64,
        /// The most new seeds, if the budget has time for them
        #[arg(long, value_name = "N", default_value_t = 3_000)]
        new_seeds: usize,
        /// The mutant [default: a different one each day]
        #[arg(long, value_name = "NAME", value_parser = parse_mutant)]
        mutant: Option<&'static Mutant>,
    },
}

/// A range of seeds, `A..B`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Seeds(Range<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Seeds, String> {
        let words = || format!("`{text}` is not a range of seeds; write A..B, for example 1..200");
        let (first, end) = text.split_once("..").ok_or_else(words)?;
        let (first, end) = (first.parse().map_err(|_| words())?, end.parse().map_err(|_| words())?);
        if first < end { Ok(Seeds(first..end)) } else { Err(words()) }
    }
}

fn parse_mutant(name: &str) -> Result<&'static Mutant, String> {
    let known = || mutants::all().map(|mutant| mutant.name).collect::<Vec<_>>().join(", ");
    mutants::find(name).ok_or_else(|| format!("there is no such mutant; the mutants are: {}", known()))
}

/// Runs the command line.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let jobs = cli.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    let good = match cli.command {
        None => run_seeds(&cli.run, jobs),
        Some(Command::Mutants { seeds, only }) => all_mutants(&seeds.0, only, jobs),
        Some(Command::Controls { seed }) => all_controls(seed),
        Some(Command::Ci { budget, new_seeds, mutant }) => {
            ci::run(Duration::from_secs(budget), new_seeds, mutant, jobs)
        }
    };
    if let Some(error) = stdio::output_failure() {
        say!("ringlog-sim: cannot write to standard output: {error}");
        return ExitCode::from(FAILED);
    }
    if good { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
}

fn run_seeds(args: &RunArgs, jobs: usize) -> bool {
    if let Some(filter) = &args.log {
        log::add_to_events(filter);
    }
    let (twice, mutant) = (args.twice, args.mutant.map(|mutant| mutant.name));
    let bare = args.incident.filter(|_| args.bare);
    let order = move |seed| Order { twice, mutant, bare, ..Order::of(seed) };
    let (clusters, services, queues, incident) = (args.clusters, args.services, args.queues, args.incident);
    let is_wanted = move |seed: &u64| match incident {
        _ if services && !draw(*seed).services || queues && draw(*seed).queue.is_none() => false,
        Some(incident) => bare.is_some() || draw(*seed).incidents.contains(&incident),
        None => !clusters || draw(*seed).nodes.len() > 1,
    };
    if let Some(seed) = args.seed {
        return run_all(std::iter::once(order(seed)), 1, 1, args, true);
    }
    if let Some(Seeds(seeds)) = &args.seeds {
        let (seeds, count) = (seeds.clone(), seeds.end - seeds.start);
        return run_all(seeds.filter(is_wanted).map(order), count, jobs, args, args.reached);
    }
    let end = Instant::now() + Duration::from_secs_f64(60.0 * args.minutes.unwrap_or(1.0).max(0.0));
    let seeds = new_seeds().take_while(move |_| Instant::now() < end);
    run_all(seeds.filter(is_wanted).map(order), 0, jobs, args, args.reached)
}

/// New random seeds.
pub fn new_seeds() -> impl Iterator<Item = u64> {
    // This thread is not a core, so the random numbers come from the system.
    std::iter::repeat_with(|| ringlog_reactor::random_u64() >> 16)
}

/// Runs all orders, prints failures when they happen, and prints a summary at the end.
fn run_all(
    orders: impl Iterator<Item = Order> + Send + 'static,
    count: u64,
    jobs: usize,
    args: &RunArgs,
    show_reached: bool,
) -> bool {
    let begin = Instant::now();
    let progress = progress(count);
    let tally = swarm::run_all(orders, jobs, |outcome| {
        progress.inc(1);
        progress.set_message(format!("seed {}", outcome.order.seed));
        if outcome.violations.is_empty() {
            return ControlFlow::Continue(());
        }
        progress.suspend(|| print_line!("{}\n", report::failure(&swarm::repeat(&outcome, args.events))));
        if args.keep_going { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    progress.finish_and_clear();
    if show_reached {
        print_line!("{}", report::reached(&tally));
    }
    print_line!("{}", report::tally(&tally, begin.elapsed().as_secs_f64()));
    is_good(&tally)
}

fn all_mutants(seeds: &Range<u64>, only: Option<&'static Mutant>, jobs: usize) -> bool {
    if cfg!(not(feature = "mutants")) {
        say!(
            "the mutants are not built in; use: cargo run --release -p ringlog-sim --features mutants -- mutants"
        );
        return false;
    }
    let count = seeds.end - seeds.start;
    print_line!("{:<34} {:>12} {:>10}  broken invariants", "mutant", "found by", "first");
    let mut good = true;
    for mutant in mutants::all().filter(|mutant| only.is_none_or(|only| only.name == mutant.name)) {
        let mut caught: Vec<RunOutcome> = Vec::new();
        let progress = progress(count);
        progress.set_message(mutant.name);
        let orders = mutant.seeds(seeds.start).take(count as usize);
        let orders = orders.map(move |seed| Order { mutant: Some(mutant.name), ..Order::of(seed) });
        swarm::run_all(orders, jobs, |outcome| {
            progress.inc(1);
            if !outcome.violations.is_empty() {
                caught.push(outcome);
            }
            ControlFlow::Continue(())
        });
        progress.finish_and_clear();
        good &= !caught.is_empty() || !mutant.is_for_runs();
        print_line!("{}", mutant_line(mutant, &caught, seeds));
    }
    good
}

fn mutant_line(mutant: &Mutant, caught: &[RunOutcome], seeds: &Range<u64>) -> String {
    let count = seeds.end - seeds.start;
    let Some(first) = caught.iter().map(|outcome| outcome.order.seed).min() else {
        let verdict = match mutant.finder {
            Finder::Nodes | Finder::Clusters | Finder::Services | Finder::Incident(_) => "NOT FOUND",
            Finder::Replication => "found by replication/tests/replication/mutants.rs",
            Finder::Queue => "found by queue/tests/queue/mutants.rs",
            Finder::Storage => "found by testing/storage/tests/storage/mutants.rs",
            Finder::Client => "found by the tests in client/src/",
            Finder::Broker => "found by the tests in broker/",
            Finder::Machine => "found on a real machine, by scripts/machine-mutants",
            Finder::Remote => "found by remote/src/tests/",
            Finder::Security => "found by security/tests/",
        };
        let caught = format!("0 of {count}");
        return format!("{:<34} {:>12} {:>10}  {verdict}: {}", mutant.name, caught, "-", mutant.what);
    };
    let mut broken: Vec<&str> =
        caught.iter().flat_map(|outcome| &outcome.violations).map(|v| v.invariant.name()).collect();
    broken.sort_unstable();
    broken.dedup();
    let caught = format!("{} of {count}", caught.len());
    format!("{:<34} {:>12} {:>10}  {}", mutant.name, caught, first - seeds.start + 1, broken.join(", "))
}

fn all_controls(seed: u64) -> bool {
    controls::run_all(seed, |control, result| {
        let (verdict, words) = match result {
            Ok(words) => ("found", words),
            Err(words) => ("NOT FOUND", words),
        };
        print_line!("{:<15} {:<62} {verdict} ({words})", control.invariant.name(), control.change);
    })
}

/// The progress bar. With `count` 0, the number of runs is unknown.
pub fn progress(count: u64) -> ProgressBar {
    let bar = if count > 0 { ProgressBar::new(count) } else { ProgressBar::new_spinner() };
    let template = if count > 0 {
        "{elapsed} {pos}/{len} runs, {per_sec}, {msg}"
    } else {
        "{elapsed} {pos} runs, {per_sec}, {msg}"
    };
    bar.with_style(ProgressStyle::with_template(template).expect("a good template"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_valid() {
        use clap::CommandFactory;
        Cli::command().debug_assert();
    }

    #[test]
    fn a_range_has_two_ends_in_their_order() {
        assert_eq!("1..51".parse(), Ok(Seeds(1..51)));
        for bad in ["", "1", "1..", "..2", "2..1", "1..1", "a..b"] {
            assert!(bad.parse::<Seeds>().is_err(), "{bad}");
        }
    }
}
