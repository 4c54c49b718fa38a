//! Compares one figure of two sides: the ratio, how precise it is, and a verdict.

use super::side::{FIGURES, Side};
use crate::statistics;

/// One figure of both sides.
#[derive(Debug, Clone, PartialEq)]
pub struct Comparison {
    /// The figure's name.
    pub name: &'static str,
    /// The value of A, as text.
    pub a: String,
    /// The value of B, as text.
    pub b: String,
    /// B divided by A.
    pub ratio: f64,
    /// The interval of the ratio: from a bootstrap, or from the steps of a sweep.
    pub interval: Option<(f64, f64)>,
    /// The verdict.
    pub verdict: Verdict,
}

/// The verdict on a figure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// B is better.
    Better,
    /// B is worse, by no more than the bound.
    Worse,
    /// B is worse by more than the bound.
    WorseBeyondBound,
    /// The interval contains 1.
    NoDifferenceShown,
    /// Not judged, for this reason.
    NotJudged(String),
}

/// Compares all figures that both sides have, or only those in `names`. `seed` seeds the bootstrap draws.
pub fn compare(a: &Side, b: &Side, names: &[String], bound: f64, seed: u64) -> Vec<Comparison> {
    let wanted = FIGURES.iter().filter(|(name, _)| names.is_empty() || names.iter().any(|one| one == name));
    wanted
        .filter_map(|(name, figure)| {
            let (of_a, of_b) = (a.value(*figure, &a.whole())?, b.value(*figure, &b.whole())?);
            let too_little = a.too_little(*figure, "A").or_else(|| b.too_little(*figure, "B"));
            let interval = too_little.is_none().then(|| {
                statistics::seeded_interval(seed, |random| {
                    let drawn = a.value(*figure, &a.draw(random)).zip(b.value(*figure, &b.draw(random)));
                    drawn.map_or(f64::NAN, |(a, b)| b / a)
                })
            });
            let ratio = of_b / of_a;
            let verdict = match (too_little, interval) {
                (None, Some(interval)) => verdict(ratio, interval, figure.more_is_better(), bound),
                (why, _) => Verdict::NotJudged(why.unwrap_or_default()),
            };
            Some(Comparison { name, a: figure.text(of_a), b: figure.text(of_b), ratio, interval, verdict })
        })
        .collect()
}

/// The verdict for a ratio and its interval.
pub fn verdict(ratio: f64, interval: (f64, f64), more_is_better: bool, bound: f64) -> Verdict {
    let (low, high) = interval;
    if !(low > 1.0 || high < 1.0) {
        return Verdict::NoDifferenceShown;
    }
    let change = if more_is_better { 1.0 - ratio } else { ratio - 1.0 };
    match change {
        change if change > bound => Verdict::WorseBeyondBound,
        change if change > 0.0 => Verdict::Worse,
        _ => Verdict::Better,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_needs_the_interval_and_the_bound() {
        let lower_is_better = |ratio, interval| verdict(ratio, interval, false, 0.05);
        assert_eq!(lower_is_better(1.2, (1.1, 1.3)), Verdict::WorseBeyondBound);
        assert_eq!(lower_is_better(1.2, (0.99, 1.4)), Verdict::NoDifferenceShown);
        assert_eq!(lower_is_better(1.03, (1.01, 1.05)), Verdict::Worse);
        assert_eq!(lower_is_better(0.8, (0.7, 0.9)), Verdict::Better);
        assert_eq!(lower_is_better(1.0, (f64::NAN, f64::NAN)), Verdict::NoDifferenceShown);
    }

    #[test]
    fn more_throughput_is_better_and_less_is_worse() {
        assert_eq!(verdict(0.8, (0.7, 0.9), true, 0.05), Verdict::WorseBeyondBound);
        assert_eq!(verdict(1.2, (1.1, 1.3), true, 0.05), Verdict::Better);
    }
}
