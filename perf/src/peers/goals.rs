//! The goals against other products, each a ratio of two brokers in one case.

use ringlog_loadgen::statistics::median;
use ringlog_reactor::print_line;

use super::case::Case;
use super::class::Class;
use super::contender::{AERON, AERON_IPC, AERON_POLLING, DEFAULT, KAFKA, NATS, POLLING, TOKIO};
use super::measured::{Comparison, Measured, Runs};

/// What is compared. A rate should be high, and a latency low.
#[derive(Clone, Copy, PartialEq)]
enum Figure {
    Rate,
    P50,
    P99,
}

/// A contender, the other contenders (it is compared with the best of them), and the limit of the ratio. A
/// ratio without a limit is only printed.
type Row = (&'static str, &'static [&'static str], Option<f64>);

const GOALS: [(Class, Case, Figure, &[Row]); 5] = [
    (
        Class::Flushed,
        Case::ThirtyTwo,
        Figure::Rate,
        &[(DEFAULT, &[TOKIO], Some(0.95)), (DEFAULT, &[NATS], Some(8.0)), (DEFAULT, &[KAFKA], Some(20.0))],
    ),
    (
        Class::Flushed,
        Case::One,
        Figure::P50,
        &[
            (DEFAULT, &[AERON], Some(1.0)),
            (POLLING, &[AERON_POLLING], Some(0.8)),
            (DEFAULT, &[AERON_POLLING], None),
            (POLLING, &[AERON_IPC], None),
        ],
    ),
    (
        Class::Flushed,
        Case::Shared,
        Figure::Rate,
        &[(DEFAULT, &[AERON, AERON_POLLING, AERON_IPC], Some(12.0))],
    ),
    (
        Class::Memory,
        Case::One,
        Figure::P50,
        &[(POLLING, &[AERON_POLLING], Some(1.0)), (POLLING, &[AERON_IPC], None)],
    ),
    (Class::Flushed, Case::Subscriber, Figure::P99, &[(DEFAULT, &[KAFKA, NATS, AERON], Some(0.5))]),
];

impl Figure {
    fn name(self) -> &'static str {
        match self {
            Figure::Rate => "records/s",
            Figure::P50 => "p50",
            Figure::P99 => "p99",
        }
    }

    fn of(self, run: &Measured) -> f64 {
        match self {
            Figure::Rate => run.per_second,
            Figure::P50 => run.p50_us,
            Figure::P99 => run.p99_us,
        }
    }

    /// The median of the ratios of the runs that were measured together.
    fn ratio(self, ours: &Runs, theirs: &Runs) -> f64 {
        let pairs = ours.runs.iter().zip(&theirs.runs);
        median(&pairs.map(|(ours, theirs)| self.of(ours) / self.of(theirs)).collect::<Vec<_>>())
    }

    fn is_worse(self, ratio: f64, other: f64) -> bool {
        if self == Figure::Rate { ratio < other } else { ratio > other }
    }
}

/// Prints the goals of the cases that were measured.
pub fn print(comparisons: &[Comparison]) {
    for (class, case, figure, rows) in GOALS {
        let Some(comparison) = comparisons.iter().find(|one| (one.class, one.case) == (class, case)) else {
            continue;
        };
        let title = format!("{}, {}, {}", class.name(), case.title(), figure.name());
        print_line!("\n{title:<60} {:>8} {:>8}", "goal", "ratio");
        rows.iter().for_each(|row| print_line!("  {}", judged(comparison, figure, row)));
    }
}

/// The line for a row: the two contenders, the limit, the ratio, and whether the goal is met.
fn judged(comparison: &Comparison, figure: Figure, &(name, others, limit): &Row) -> String {
    let sign = if figure == Figure::Rate { '≥' } else { '≤' };
    let goal = limit.map_or_else(String::new, |limit| format!("{sign} {limit:.2}"));
    let start = |other: &str| {
        let best_of =
            if others.len() > 1 { format!(", the best of {}", others.len()) } else { String::new() };
        format!("{:<58} {goal:>8}", format!("{name} / {other}{best_of}"))
    };
    let found = |name| comparison.of(name).ok_or(name);
    let all: Result<Vec<&Runs>, _> = [name].iter().chain(others).map(|name| found(*name)).collect();
    let all = match all {
        Ok(all) => all,
        Err(missing) => return format!("{} {:>8}  not measured: no {missing}", start(others[0]), "-"),
    };
    let ratios = all[1..].iter().map(|theirs| (*theirs, figure.ratio(all[0], theirs)));
    let (best, ratio) = ratios
        .reduce(|worst, next| if figure.is_worse(next.1, worst.1) { next } else { worst })
        .expect("a row names another contender");
    // A late generator only adds latency. So it can make Ringlog miss a goal, or make a peer seem slower.
    let verdict = match limit.map(|limit| figure.is_worse(ratio, limit)) {
        Some(true) if all[0].is_void() => "  VOID: missed, but the generator was late for Ringlog",
        Some(false) if all[1..].iter().any(|runs| runs.is_void()) => {
            "  VOID: met, but the generator was late for a peer"
        }
        Some(true) => "  MISSED",
        Some(false) => "  met",
        None => "",
    };
    format!("{} {ratio:>8.2}{verdict}", start(best.name))
}

#[cfg(test)]
mod tests {
    use hdrhistogram::Histogram;

    use super::*;

    /// Each contender has one run, with this number as its rate and its latency in nanoseconds.
    fn comparison(figures: &[(&'static str, u64)]) -> Comparison {
        let runs = |&(name, figure): &(&'static str, u64)| {
            let mut latencies = Histogram::new(3).unwrap();
            latencies.record(figure).unwrap();
            Runs { name, runs: vec![Measured::new(&latencies, figure as f64, 0.0, String::new()).unwrap()] }
        };
        Comparison {
            class: Class::Flushed,
            case: Case::One,
            rate: None,
            all: figures.iter().map(runs).collect(),
        }
    }

    fn words(comparison: &Comparison, figure: Figure, limit: f64) -> String {
        let line = judged(comparison, figure, &(DEFAULT, &[KAFKA, NATS], Some(limit)));
        line.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_best_peer_has_the_highest_rate_or_the_lowest_latency() {
        let all = comparison(&[(DEFAULT, 100), (KAFKA, 400), (NATS, 200)]);
        assert_eq!(
            words(&all, Figure::Rate, 0.3),
            "Ringlog (default) / Kafka, the best of 2 ≥ 0.30 0.25 MISSED"
        );
        assert_eq!(words(&all, Figure::P99, 0.5), "Ringlog (default) / NATS, the best of 2 ≤ 0.50 0.50 met");
    }

    #[test]
    fn a_goal_is_not_judged_without_all_its_peers() {
        let all = comparison(&[(DEFAULT, 100), (KAFKA, 400)]);
        assert!(words(&all, Figure::P99, 0.5).ends_with("not measured: no NATS"));
    }

    #[test]
    fn a_verdict_is_void_if_a_late_generator_may_have_caused_it() {
        let mut all = comparison(&[(DEFAULT, 100), (KAFKA, 400), (NATS, 200)]);
        all.all[2].runs[0].lateness_p99_us = Some(1.0);
        assert!(words(&all, Figure::P99, 0.5).contains("VOID: met"));
        assert!(words(&all, Figure::P99, 0.4).ends_with("MISSED"));
        all.all[0].runs[0].lateness_p99_us = Some(1.0);
        assert!(words(&all, Figure::P99, 0.4).contains("VOID: missed"));
    }
}
