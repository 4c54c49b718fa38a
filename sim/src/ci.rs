//! The checks that every change must pass, within a time budget: past failures, twenty seeds run twice, one
//! mutant, and new seeds.

use std::ops::ControlFlow;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ringlog_reactor::print_line;

use crate::coverage::is_good;
use crate::mutant::Mutant;
use crate::mutants;
use crate::report;
use crate::run::Order;
use crate::seeds;
use crate::swarm;
use crate::tally::Tally;

/// Seeds that are run twice.
const TWICE: std::ops::Range<u64> = 1..21;
/// Seeds in which a mutant must be found. Some mutants are found by one seed in fifty, and any change of the
/// code changes the runs of all seeds.
const MUTANT_SEEDS: usize = 300;

/// Runs all checks. Tries at most `new_seeds` new seeds, and fewer if the time budget ends first. Returns
/// false if a check fails.
pub fn run(budget: Duration, new_seeds: usize, mutant: Option<&'static Mutant>, jobs: usize) -> bool {
    let begin = Instant::now();
    let past = seeds::past();
    let known = past.into_iter().map(|past| Order::of(past.seed));
    if !step("past failures", known, jobs, false) {
        return false;
    }
    let twice = TWICE.map(|seed| Order { twice: true, ..Order::of(seed) });
    if !step("twenty seeds, twice each", twice, jobs, false) {
        return false;
    }
    if cfg!(feature = "mutants") {
        let mutant = mutant.unwrap_or_else(mutant_of_today);
        if !is_caught(mutant, jobs) {
            return false;
        }
    }
    let new = seeds_of_today().take(new_seeds).take_while(move |_| begin.elapsed() < budget);
    step("the new seeds of today", new.map(Order::of), jobs, true)
}

fn step(
    name: &str,
    orders: impl Iterator<Item = Order> + Send + 'static,
    jobs: usize,
    must_cover: bool,
) -> bool {
    let begin = Instant::now();
    let tally: Tally = swarm::run_all(orders, jobs, |outcome| {
        if outcome.violations.is_empty() {
            return ControlFlow::Continue(());
        }
        print_line!("{}\n", report::failure(&swarm::repeat(&outcome, swarm::EVENTS)));
        ControlFlow::Break(())
    });
    print_line!("{name}: {}", report::tally(&tally, begin.elapsed().as_secs_f64()));
    if must_cover { is_good(&tally) } else { tally.failed == 0 }
}

fn is_caught(mutant: &'static Mutant, jobs: usize) -> bool {
    let mut first = None;
    let seeds = mutant.seeds(1).take(MUTANT_SEEDS);
    let orders = seeds.map(|seed| Order { mutant: Some(mutant.name), ..Order::of(seed) });
    let tally = swarm::run_all(orders, jobs, |outcome| {
        if outcome.violations.is_empty() {
            return ControlFlow::Continue(());
        }
        first = Some(outcome.order.seed);
        ControlFlow::Break(())
    });
    match first {
        Some(seed) => print_line!("mutant {}: found by seed {seed}, in {} runs", mutant.name, tally.runs),
        None => print_line!("mutant {} NOT FOUND in {} runs: {}", mutant.name, tally.runs, mutant.what),
    }
    first.is_some()
}

/// The seeds change each day, but not during a day. So a failure can be repeated on the same day.
fn seeds_of_today() -> impl Iterator<Item = u64> + Send {
    today() << 20..
}

fn today() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs() / 86_400)
}

/// One of the mutants that whole nodes must find. It changes each day.
fn mutant_of_today() -> &'static Mutant {
    let found: Vec<_> = mutants::all().filter(|mutant| mutant.is_for_runs()).collect();
    found[today() as usize % found.len()]
}
