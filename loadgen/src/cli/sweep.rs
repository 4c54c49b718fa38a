//! `sweep`: increases the rate until the target saturates, and then narrows the gap.

use std::time::Duration;

use clap::Args;

use super::args::parse_positive_duration;
use super::session::{Session, void};
use crate::engine::{Books, Outcome};
use crate::result::{Command, Phase, RunResult};
use crate::workload::{Arrivals, Load};

/// The target handles a rate if at least this fraction of the records is complete in time.
const ENOUGH: f64 = 0.99;
/// The most steps, for targets that never saturate.
const MAX_STEPS: u32 = 40;

/// The options for the rates.
#[derive(Args, Clone, Debug)]
pub struct SweepArgs {
    /// The first rate, in records per second
    #[arg(long, value_name = "N", default_value = "1000", value_parser = super::args::parse_rate, help_heading = "Load")]
    from_rate: f64,
    /// The highest rate to try
    #[arg(long, value_name = "N", default_value = "1000000", value_parser = super::args::parse_rate, help_heading = "Load")]
    to_rate: f64,
    /// The factor from one rate to the next
    #[arg(long, value_name = "X", default_value = "2", value_parser = parse_factor, help_heading = "Load")]
    factor: f64,
    /// How many times to halve the gap between the last good rate and the first bad one
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(0..=20), help_heading = "Load")]
    bisections: u32,
    /// How long to measure each rate, after its own warm-up
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_positive_duration, help_heading = "Load")]
    step: Duration,
    /// How the records are distributed in time
    #[arg(long, value_name = "constant|poisson", default_value = "constant", value_parser = super::args::parse_arrivals, help_heading = "Load")]
    arrivals: Arrivals,
}

fn parse_factor(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(factor) if (1.05..=10.0).contains(&factor) => Ok(factor),
        _ => Err("expected a factor from 1.05 to 10".to_owned()),
    }
}

impl SweepArgs {
    /// Checks options that depend on each other.
    pub fn check(&self) -> Result<(), String> {
        if self.from_rate > self.to_rate {
            return Err(format!(
                "--from-rate {} with --to-rate {}: rates increase, so --to-rate must be higher",
                self.from_rate, self.to_rate
            ));
        }
        Ok(())
    }
}

/// Chooses the rates: multiplied by the factor until the target does not keep up, then the middle of the gap.
struct Search {
    good: Option<f64>,
    bad: Option<f64>,
    halvings: u32,
}

impl Search {
    fn next(&mut self, args: &SweepArgs) -> Option<f64> {
        match (self.good, self.bad) {
            (None, None) => Some(args.from_rate),
            (Some(good), None) if good >= args.to_rate => None,
            (Some(good), None) => Some((good * args.factor).min(args.to_rate)),
            // The target did not keep up with the first rate.
            (None, Some(_)) => None,
            (Some(_), Some(_)) if self.halvings == args.bisections => None,
            (Some(good), Some(bad)) => {
                self.halvings += 1;
                Some(((good * bad).sqrt()).round())
            }
        }
    }

    fn note(&mut self, rate: f64, kept_up: bool) {
        if kept_up { self.good = Some(rate) } else { self.bad = Some(rate) }
    }
}

/// Runs the sweep.
pub async fn run(session: &mut Session, args: &SweepArgs) -> Result<RunResult, String> {
    session.note("from_rate", args.from_rate);
    session.note("to_rate", args.to_rate);
    session.note("factor", args.factor);
    session.note("bisections", args.bisections);
    session.note("step_s", args.step.as_secs_f64());
    session.note("arrivals", args.arrivals.to_string());
    let mut search = Search { good: None, bad: None, halvings: 0 };
    let mut found = Found::default();
    let mut gave_out = None;
    for _ in 0..MAX_STEPS {
        let Some(rate) = search.next(args) else { break };
        let mut tried = found.measure(session, args, rate).await?;
        if tried.phase.void.is_some() && !tried.ended {
            // Tries a rate again, because the generator may have been disturbed only once.
            tried = found.measure(session, args, rate).await?;
        }
        let (ended, void) = (tried.ended, tried.phase.void.is_some());
        found.phases.push(tried.phase);
        if ended {
            break;
        }
        if void && !tried.kept_up {
            gave_out = Some(rate);
            break;
        }
        // A rate that the target kept up with counts even if the generator was late. Its latencies do not.
        search.note(rate, tried.kept_up);
    }
    let Found { phases, books, to_the_end, last } = found;
    let Some(last) = last else { return Err("no rate was tried".to_owned()) };
    // Every sweep ends with a rate that is too high, so this does not make the result partial.
    let mut result =
        session.result_of(Command::Sweep, Outcome { phases, books, to_the_end, overloaded: None, ..last });
    result.saturation = search.good;
    result.void = spoilt(&result.phases, gave_out);
    if search.good.is_none() && result.void.is_none() {
        let words = format!(
            "the broker did not keep up with the first rate, {} records/s: use a lower --from-rate",
            args.from_rate
        );
        result.reason.get_or_insert(words);
        result.complete = false;
    }
    Ok(result)
}

/// The results of all steps.
struct Found {
    phases: Vec<Phase>,
    books: Books,
    to_the_end: bool,
    last: Option<Outcome>,
}

/// The result of one step.
struct Tried {
    phase: Phase,
    kept_up: bool,
    /// Whether an error or the user has ended the sweep.
    ended: bool,
}

impl Default for Found {
    fn default() -> Found {
        Found { phases: Vec::new(), books: Books::default(), to_the_end: true, last: None }
    }
}

impl Found {
    async fn measure(&mut self, session: &mut Session, args: &SweepArgs, rate: f64) -> Result<Tried, String> {
        let mut outcome = step(session, args, rate).await?;
        self.books.accounts.append(&mut outcome.books.accounts);
        self.books.ledgers.append(&mut outcome.books.ledgers);
        self.to_the_end &= outcome.to_the_end;
        let mut phase = outcome.phases.pop().unwrap_or_default();
        phase.label = format!("{rate}");
        phase.void = void(&phase);
        let ended = outcome.reason.is_some() || session.is_interrupted();
        let kept_up = !ended && outcome.overloaded.is_none() && kept_up(&phase, args.step);
        self.last = Some(outcome);
        Ok(Tried { phase, kept_up, ended })
    }
}

/// The reason why the whole sweep is not valid.
fn spoilt(phases: &[Phase], gave_out: Option<f64>) -> Option<String> {
    if let Some(rate) = gave_out {
        return Some(format!(
            "at {rate} records/s the generator itself was too late, twice, so the saturation point is not known: the \
             broker handled all lower rates that were tried; use more --threads, or stop other programs on this machine"
        ));
    }
    let first = phases.first()?.void.clone();
    first.filter(|_| phases.iter().all(|phase| phase.void.is_some()))
}

async fn step(session: &mut Session, args: &SweepArgs, rate: f64) -> Result<Outcome, String> {
    session.next_run();
    let mut plan =
        session.plan(Load::Rate { per_second: rate, arrivals: args.arrivals }, Duration::from_secs(1));
    plan.duration = Some(args.step);
    plan.drain = args.step.min(Duration::from_secs(2));
    session.run(plan, &format!("sweep {rate}/s")).await
}

/// Whether nearly all due records were complete within the step, and all were sent.
fn kept_up(phase: &Phase, step: Duration) -> bool {
    // The count, not rate times duration: with random arrivals, the number of due records varies.
    let due = phase.sent as f64;
    let in_time = step.as_secs_f64() / phase.seconds.max(step.as_secs_f64());
    phase.acked > 0 && phase.acked as f64 * in_time >= ENOUGH * due
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args() -> SweepArgs {
        SweepArgs {
            from_rate: 1000.0,
            to_rate: 1e6,
            factor: 2.0,
            bisections: 6,
            step: Duration::from_secs(1),
            arrivals: Arrivals::Constant,
        }
    }

    fn search(args: &SweepArgs, saturation: f64) -> (Option<f64>, usize) {
        let mut search = Search { good: None, bad: None, halvings: 0 };
        let mut steps = 0;
        while let Some(rate) = search.next(args) {
            search.note(rate, rate <= saturation);
            steps += 1;
        }
        (search.good, steps)
    }

    #[test]
    fn the_gap_around_the_saturation_point_is_narrowed() {
        let (found, steps) = search(&args(), 11_300.0);
        assert!(found.is_some_and(|found| (11_000.0..=11_300.0).contains(&found)), "{found:?}");
        assert_eq!(steps, 5 + 6);
    }

    #[test]
    fn a_sweep_ends_if_every_rate_or_no_rate_is_too_high() {
        assert_eq!(search(&args(), f64::INFINITY).0, Some(1e6));
        assert_eq!(search(&args(), 10.0), (None, 1));
    }

    #[test]
    fn a_rate_is_kept_up_with_when_all_was_done_in_time() {
        let phase = |acked: u64, seconds| Phase { acked, sent: 10_000, seconds, ..Phase::default() };
        let step = Duration::from_secs(10);
        assert!(kept_up(&phase(10_000, 10.01), step));
        assert!(!kept_up(&phase(10_000, 11.0), step), "the last tenth came too late");
        assert!(!kept_up(&phase(9_800, 10.0), step), "too little was done");
    }
}
