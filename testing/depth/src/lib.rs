//! Internal to Ringlog: the API of this crate changes without notice.
//!
//! The depth of the tests: how many seeds, rounds and kills each one tries. By default a test tries a few,
//! and always the same ones. With `RINGLOG_TEST_DEPTH=full` it tries all.
//!
//! Only repetition may depend on the depth. Each feature and each guard needs a test at the default depth.
#![forbid(unsafe_code)]

use std::cell::Cell;
use std::env;
use std::ffi::OsStr;
use std::ops::Range;

const VARIABLE: &str = "RINGLOG_TEST_DEPTH";

/// The distance between the points of a sample. Tests choose variants by the remainder of a seed after a
/// division by 2, 3, 4 or 12, and this step meets each remainder.
const SAMPLE_STEP: usize = 5;

thread_local! {
    static IS_RAISED: Cell<bool> = const { Cell::new(false) };
}

/// Whether tests run at their full depth.
///
/// # Panics
/// If `RINGLOG_TEST_DEPTH` has another value than `full`.
pub fn is_full() -> bool {
    means_full(&env::var_os(VARIABLE).unwrap_or_default()) || has_all_steps() || IS_RAISED.get()
}

/// Whether `RINGLOG_ALL_STEPS` is set, as it is before a release. Some tests then go beyond the full depth,
/// and take minutes.
pub fn has_all_steps() -> bool {
    env::var_os("RINGLOG_ALL_STEPS").is_some()
}

fn means_full(value: &OsStr) -> bool {
    assert!(value.is_empty() || value == "full", "{VARIABLE} is {value:?}: set it to `full`, or unset it");
    !value.is_empty()
}

/// The value for the current depth.
pub fn pick<T>(quick: T, full: T) -> T {
    if is_full() { full } else { quick }
}

/// All seeds at full depth, and otherwise only the last one. Seed 0 often means the simplest variant of a
/// test, such as one shard.
pub fn seeds(all: Range<u64>) -> Range<u64> {
    pick(all.end.saturating_sub(1).max(all.start)..all.end, all)
}

/// All points at full depth, and otherwise every fifth one. For seeds that choose a variant or the moment of
/// a crash.
pub fn sample<T>(all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    all.into_iter().step_by(pick(SAMPLE_STEP, 1))
}

/// Runs a search for a mutant at full depth, because any of the seeds may be the one that finds it.
pub fn in_full<T>(search: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_RAISED.set(self.0);
        }
    }
    let _restore = Restore(IS_RAISED.replace(true));
    search()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_full_depth_has_all_seeds_and_the_default_has_some() {
        let chosen = || (seeds(2..9), Vec::from_iter(sample(0..12)));
        let all = (2..9, Vec::from_iter(0..12));
        assert_eq!(in_full(chosen), all);
        assert_eq!(chosen(), pick((8..9, vec![0, 5, 10]), all));
    }

    #[test]
    fn a_search_that_panics_restores_the_depth() {
        assert!(std::panic::catch_unwind(|| in_full(|| panic!("found"))).is_err());
        assert!(!IS_RAISED.get());
    }

    #[test]
    #[should_panic(expected = "set it to `full`")]
    fn a_wrong_value_is_an_error() {
        means_full("ful".as_ref());
    }
}
