//! Sorting and collecting for cold code, which runs rarely or on few items.
//!
//! The standard library compiles its whole sort again for each closure. A `collect` into a `BTreeMap` or a
//! `BTreeSet` sorts too, so each kind of iterator gets a further copy. One copy has about 8 KB. The methods
//! here give the same results without those copies. They are slower, so the path of a record does not use
//! them.

use std::cmp::Ordering;

/// Stable sorts that share one compiled body.
pub trait ColdSort<T> {
    /// Sorts as `sort_by` does.
    fn sort_cold_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Sorts as `sort_by_cached_key` does: `key` is called once for each item.
    fn sort_cold_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> ColdSort<T> for [T] {
    fn sort_cold_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let swaps = plan_swaps(self.len(), &|one, other| compare(&self[one], &self[other]));
        apply_swaps(self, &swaps);
    }

    fn sort_cold_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        let keys: Vec<K> = self.iter().map(key).collect();
        let swaps = plan_swaps(keys.len(), &|one, other| keys[one].cmp(&keys[other]));
        apply_swaps(self, &swaps);
    }
}

/// Sorts the indexes of `count` items, and returns the swaps that sort the items: in step `i`, item `i` is
/// swapped with the item at `result[i]`.
#[inline(never)]
fn plan_swaps(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut swaps: Vec<usize> = (0..count).collect();
    swaps.sort_by(|one, other| compare(*one, *other));
    // Earlier swaps move items, so these two tables map between an item's original and current index.
    let mut index_of_item: Vec<usize> = (0..count).collect();
    let mut item_at_index = index_of_item.clone();
    for (index, swap) in swaps.iter_mut().enumerate() {
        let other = index_of_item[*swap];
        let displaced = item_at_index[index];
        index_of_item[displaced] = other;
        item_at_index[other] = displaced;
        *swap = other;
    }
    swaps
}

fn apply_swaps<T>(items: &mut [T], swaps: &[usize]) {
    for (index, other) in swaps.iter().enumerate() {
        items.swap(index, *other);
    }
}

/// A `collect` into a `BTreeMap` or a `BTreeSet` that needs no sort.
pub trait ColdCollect: Iterator + Sized {
    /// Inserts one item after the other. Of equal keys, a map keeps the last value, as with `collect`.
    ///
    /// The bound `FromIterator` lets the compiler infer the type of the items.
    fn collect_cold<C: Default + Extend<Self::Item> + FromIterator<Self::Item>>(self) -> C {
        let mut all = C::default();
        all.extend(self);
        all
    }
}

impl<I: Iterator> ColdCollect for I {}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp::Reverse;
    use std::collections::BTreeMap;

    use super::*;

    /// Each list of up to five keys below five. The second number of an item is its index.
    fn short_lists() -> impl Iterator<Item = Vec<(u32, u32)>> {
        let list =
            |length, number: u32| Vec::from_iter((0..length).map(|at| (number / 5_u32.pow(at) % 5, at)));
        (0..=5).flat_map(move |length| (0..5_u32.pow(length)).map(move |number| list(length, number)))
    }

    #[test]
    fn a_cold_sort_has_the_result_of_a_stable_sort() {
        let long = Vec::from_iter((0..1000).map(|at| (at * 7919 % 101, at)));
        for list in short_lists().chain([long]) {
            let mut expected = list.clone();
            expected.sort_by_key(|(key, _)| Reverse(*key));
            let mut compared = list.clone();
            compared.sort_cold_by(|one, other| other.0.cmp(&one.0));
            assert_eq!(compared, expected);
            let mut by_key = list;
            by_key.sort_cold_by_key(|(key, _)| Reverse(*key));
            assert_eq!(by_key, expected);
        }
    }

    #[test]
    fn each_key_is_made_once() {
        let calls = Cell::new(0);
        [3, 1, 4, 1, 5, 9, 2].sort_cold_by_key(|item| {
            calls.set(calls.get() + 1);
            *item
        });
        assert_eq!(calls.get(), 7);
    }

    #[test]
    fn a_cold_collect_has_the_result_of_collect() {
        for list in short_lists() {
            assert_eq!(list.iter().copied().collect_cold::<BTreeMap<_, _>>(), BTreeMap::from_iter(list));
        }
    }
}
