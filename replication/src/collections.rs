//! Builds B-trees and sorts nodes with little machine code, for code that no record waits for.
//!
//! `collect` into a B-tree sorts its input first. So each kind of it compiles a whole sort, and so does each
//! call of `sort_by_key`. These functions have the same results.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// A map with these entries. Of two entries with the same key, the later one counts.
pub fn map_of<K: Ord, V>(entries: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    map.extend(entries);
    map
}

/// A set with these items.
pub fn set_of<T: Ord>(items: impl IntoIterator<Item = T>) -> BTreeSet<T> {
    let mut set = BTreeSet::new();
    set.extend(items);
    set
}

/// Sorts the numbers of nodes. Nodes with equal keys keep their order.
pub(crate) fn sort_nodes<K: Ord>(nodes: &mut [u32], key: impl Fn(u32) -> K) {
    sort_nodes_by(nodes, &|one, other| key(one).cmp(&key(other)));
}

#[inline(never)]
fn sort_nodes_by(nodes: &mut [u32], compare: &dyn Fn(u32, u32) -> Ordering) {
    nodes.sort_by(|one, other| compare(*one, *other));
}
