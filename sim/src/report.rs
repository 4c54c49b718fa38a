//! The output: a failure with everything that is needed to understand it, and the summary of many runs.

use std::fmt::Write;

use clap::ValueEnum;

use crate::coverage;
use crate::run::RunOutcome;
use crate::tally::Tally;

/// Describes a failure.
pub fn failure(outcome: &RunOutcome) -> String {
    let order = outcome.order;
    let mut text = format!("seed {} FAILED\n", order.seed);
    for violation in &outcome.violations {
        let _ = writeln!(text, "  broken     {violation}");
    }
    let _ = writeln!(text, "{}", order.plan());
    if !outcome.events.is_empty() {
        let _ = writeln!(text, "the last {} events:", outcome.events.len());
        for event in &outcome.events {
            let _ = writeln!(text, "  {event}");
        }
    }
    let features = if order.mutant.is_some() { "--features mutants " } else { "" };
    let mutant = order.mutant.map(|name| format!(" --mutant {name}")).unwrap_or_default();
    let bare = order.bare.and_then(|incident| incident.to_possible_value());
    let bare = bare.map(|name| format!(" --incident {} --bare", name.get_name())).unwrap_or_default();
    let _ = write!(
        text,
        "to repeat it: cargo run --release -p ringlog-sim {features}-- --seed {}{mutant}{bare}",
        order.seed
    );
    text
}

/// Summarizes many runs.
pub fn tally(tally: &Tally, seconds: f64) -> String {
    let Tally { runs, failed, acked, read, .. } = tally;
    let rate = *runs as f64 / seconds.max(0.001);
    let mut text = format!(
        "{runs} runs, {failed} failed; {acked} records acknowledged, {read} read; {seconds:.1} s, {rate:.1} runs/s"
    );
    let missing = coverage::missing(tally);
    if !missing.is_empty() {
        let _ = write!(text, "\nnever reached: {}", missing.join(", "));
    }
    text
}

/// For each rare state, in how many runs it was reached, and how often in total.
pub fn reached(tally: &Tally) -> String {
    let mut reached: Vec<_> = tally.reached.iter().collect();
    reached.sort_by_key(|(mark, (runs, _))| (*runs, **mark));
    let lines = reached.iter().map(|(mark, (runs, times))| format!("  {runs:>6} runs {times:>10}  {mark}"));
    lines.collect::<Vec<_>>().join("\n")
}
