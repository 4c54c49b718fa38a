//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! Counts the instructions per message with callgrind, in code without I/O, and compares them with budgets.
//! Other programs on the machine do not affect the result. The broker is not a part of it, so it is built
//! quickly.
#![forbid(unsafe_code)]

mod budgets;
mod cases;
mod failure;
mod valgrind;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use ringlog_reactor::{print_line, say, stdio};

use budgets::{Budgets, Verdict};
use cases::CASES;
use failure::Failure;

/// Each case runs this many times, and once more with twice as many. The difference is the cost of the
/// messages, without the start of the program.
const MESSAGES: u64 = 500;

/// Counts the instructions per message with callgrind, and compares them with the budgets.
#[derive(Parser)]
#[command(
    version,
    after_help = "\
Examples:
  cargo run --release -p ringlog-instructions                     all cases
  cargo run --release -p ringlog-instructions -- --only append
  cargo run --release -p ringlog-instructions -- --update         after a change that is worth its cost"
)]
struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    /// Write new budgets from the present counts: after a change that is worth its cost, or to keep an
    /// improvement
    #[arg(long)]
    update: bool,
    /// Only cases with this text in their names
    #[arg(long, value_name = "TEXT", conflicts_with = "update")]
    only: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Run one case; used with callgrind
    #[command(hide = true)]
    Run {
        /// The case
        case: String,
        /// How many times to run it
        count: u64,
    },
}

fn main() -> ExitCode {
    let options = Options::parse();
    let done = match &options.command {
        Some(Command::Run { case, count }) => run_case(case, *count),
        None => run(&options),
    };
    let printed = stdio::output_failure()
        .map_or(Ok(()), |error| Err(format!("cannot write to standard output: {error}").into()));
    match done.and(printed) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Counts every case, and compares the counts with the budgets.
fn run(options: &Options) -> Result<(), Failure> {
    if !valgrind::is_installed() {
        print_line!("instructions: not counted, since valgrind is not installed (package valgrind)");
        return Ok(());
    }
    let path = Budgets::path();
    let budgets = if options.update { Budgets::default() } else { Budgets::read(&path)? };
    let mut counted = Budgets::default();
    let mut over = Vec::new();
    print_line!("{:<40} {:>12} {:>12} {:>9}", "instructions per message", "counted", "budget", "change");
    for case in CASES.iter().filter(|case| options.only.as_ref().is_none_or(|text| case.name.contains(text)))
    {
        let count = per_message(case.name)?;
        counted.set(case.name, count);
        let budget = budgets.get(case.name);
        let text = |value: Option<String>| value.unwrap_or_else(|| "-".into());
        let change = budget.map(|budget| format!("{:+.1} %", (count / budget as f64 - 1.0) * 100.0));
        let budget_text = text(budget.map(|budget| budget.to_string()));
        print_line!("{:<40} {count:>12.0} {budget_text:>12} {:>9}", case.name, text(change));
        if let Verdict::Over(why) = budgets.judge(case.name, count) {
            over.push(why);
        }
    }
    if options.update {
        counted.write(&path)?;
        print_line!("written: {}", path.display());
        return Ok(());
    }
    match over.as_slice() {
        [] => Ok(()),
        over => Err(format!(
            "more instructions than the budgets allow:\n  {}\n\
             If the change is worth it, or only the compiler has changed, write new budgets and explain that in the commit:\n  \
             cargo run --release -p ringlog-instructions -- --update",
            over.join("\n  ")
        )
        .into()),
    }
}

/// The instructions per message, without the cost of starting the program.
fn per_message(case: &str) -> Result<f64, Failure> {
    let once = valgrind::count(case, MESSAGES)?;
    let twice = valgrind::count(case, 2 * MESSAGES)?;
    let more = twice.checked_sub(once).ok_or("twice the messages took fewer instructions")?;
    match more {
        0 => Err(format!("no instructions were counted for \"{case}\"").into()),
        more => Ok(more as f64 / MESSAGES as f64),
    }
}

/// Runs a single case, under valgrind.
fn run_case(name: &str, count: u64) -> Result<(), Failure> {
    let case = CASES.iter().find(|case| case.name == name).ok_or_else(|| format!("no case \"{name}\""))?;
    (case.run)(count);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_case_runs() {
        for case in CASES {
            (case.run)(3);
        }
    }

    #[test]
    fn every_case_has_a_budget_and_every_budget_a_case() {
        let Ok(budgets) = Budgets::read(&Budgets::path()) else { return };
        let names: Vec<&str> = CASES.iter().map(|case| case.name).collect();
        assert_eq!(budgets.names().collect::<Vec<_>>(), names);
    }

    #[test]
    fn an_unknown_case_is_refused() {
        assert!(run_case("nothing", 1).is_err());
    }
}
