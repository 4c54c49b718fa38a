//! Bootstrap intervals, which show how precise a figure is. The draws have a seed, so the same measurements
//! give the same interval.

use ringlog_reactor::Random;

/// The number of draws. Tests use fewer, because they run without optimization.
const DRAWS: usize = if cfg!(test) { 400 } else { 2_000 };

/// The middle 95 % of the results of `figure`, over many draws. `figure` must draw the measurements with
/// replacement, with the given generator. If a draw has no result, it must return NaN, which is ignored.
pub fn interval(figure: impl FnMut(&Random) -> f64) -> (f64, f64) {
    seeded_interval(1, figure)
}

/// The interval of [`interval`], drawn with this seed.
pub fn seeded_interval(seed: u64, mut figure: impl FnMut(&Random) -> f64) -> (f64, f64) {
    let random = Random::new(seed);
    let mut figures: Vec<f64> = (0..DRAWS).map(|_| figure(&random)).filter(|one| one.is_finite()).collect();
    figures.sort_by(f64::total_cmp);
    let left_out = figures.len() / 40;
    let end = |index: usize| figures.get(index).copied().unwrap_or(f64::NAN);
    (end(left_out), end(figures.len().saturating_sub(1 + left_out)))
}

/// The median of some values; NaN if there are none.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => f64::NAN,
        odd if odd % 2 == 1 => sorted[middle],
        _ => (sorted[middle - 1] + sorted[middle]) / 2.0,
    }
}

/// The [`interval`] of the median of some values.
pub fn interval_of_median(values: &[f64]) -> (f64, f64) {
    let draw = |random: &Random| values[random.below(values.len() as u64) as usize];
    interval(|random| median(&values.iter().map(|_| draw(random)).collect::<Vec<f64>>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_leaves_a_fortieth_out_at_each_end() {
        let mut next = 0.0;
        let found = interval(|_| {
            next += 1.0;
            next
        });
        assert_eq!(found, (11.0, 390.0));
    }

    #[test]
    fn the_interval_holds_the_median() {
        let values: Vec<f64> = (0..21).map(f64::from).collect();
        let (low, high) = interval_of_median(&values);
        assert!(low <= median(&values) && median(&values) <= high);
        assert!(low > 0.0 && high < 20.0);
    }

    #[test]
    fn nothing_measured_is_no_number() {
        assert!(median(&[]).is_nan() && interval_of_median(&[]).0.is_nan());
    }
}
